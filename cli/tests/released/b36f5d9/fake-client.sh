# A client for `fake`: it renews one lock after its release, and never releases another.
exec 3<>"/dev/tcp/$REDIS_HOST/$REDIS_PORT"
ask() {
    { printf '*%d\r\n' $#; for word; do printf '$%d\r\n%s\r\n' ${#word} "$word"; done; } >&3
    read -r _ <&3
}
if_held="if redis.call('GET', KEYS[1]) ~= ARGV[1] then return 0 end"
renew="$if_held return redis.call('PEXPIRE', KEYS[1], 600000)"
ask SET k a NX PX 600000
ask EVAL "$renew" 1 k a
ask EVAL "$if_held return redis.call('DEL', KEYS[1])" 1 k a
ask EVAL "$renew" 1 k a
ask SET k b NX PX 600000
