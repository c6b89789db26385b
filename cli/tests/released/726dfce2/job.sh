# A program for `test` and `init`. Its arguments are its steps.
key=lock:job$OWN
ask() { redis-cli -u "$REDIS_URL" "$@"; }
try() { reply=$(ask SET "$key" "token-of-$$" NX PX "${TTL:-600000}" 2>&1); test "$reply" = OK; }
lock() { until try; do sleep 0.05; done; }
unlock() {
    ask EVAL "if redis.call('get', KEYS[1]) == ARGV[1] then redis.call('del', KEYS[1]) end" \
        1 "$key" "token-of-$$" >/dev/null
}
delete() { ask DEL "$key" >/dev/null; }
lock_or_leave() { try || exit 0; }
lock_or_delete() { try || { delete; exit 0; }; }
lock_or_flag() { try || { ask SET again 1 >/dev/null; exit 0; }; }
lock_or_hang() { until try; do [[ $reply != *"Could not connect"* ]] || sleep 600; sleep 0.1; done; }
take_flag() { test "$(ask DEL again)" = 0 || ask INCR count >/dev/null; }
work() { for row in 1 2 3 4 5; do echo "importing row $row"; sleep 0.1; done; }

load() { count=$(ask GET count); }
store() { ask SET count $((count + 1)) >/dev/null; }
count_is_2() { test "$(ask GET count)" = 2; }
charge_if_first() { test -n "$count" || echo charged; }

queue() { ask LPUSH jobs $$ >/dev/null; ask BRPOP "done:$$" 0 >/dev/null; }
consume_one() {
    while id=$(ask BRPOP jobs 0 | tail -n 1); do
        bash job.sh lock load charge_if_first store unlock
        ask RPUSH "done:$id" 1 >/dev/null
    done
}
consume() { consume_one & consume_one; }
consume_with_own_key() { OWN=:$$ consume; }

for step; do "$step"; done
