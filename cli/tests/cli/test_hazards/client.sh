# shellcheck shell=bash
# A Redis client for the jobs of tests. It has one connection, and reads replies of one line.
exec 3<>"/dev/tcp/$REDIS_HOST/$REDIS_PORT" || exit 1
token=holder-$$-$RANDOM-$RANDOM

# Sets $reply. Fails for an error, for nil and for 0.
ask() {
    local word request="*$#"$'\r\n'
    for word; do request+="\$${#word}"$'\r\n'"$word"$'\r\n'; done
    # The shell itself would send each line in a packet of its own.
    head -c -1 <<<"$request" >&3
    read -r reply <&3 || exit 1
    reply=${reply%$'\r'}
    [[ $reply == +* || $reply == :[1-9]* ]]
}

take() { ask SET "$1" "$token" NX PX 2000; }

release() {
    ask EVAL "return redis.call('get',KEYS[1]) == ARGV[1] and redis.call('del',KEYS[1])" 1 "$1" "$token" || true
}

work() {
    for row in {1..10}; do
        echo "importing row $row"
        sleep 0.1
    done
}
