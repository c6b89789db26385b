# A program for `test`. Its arguments are its steps.
ask() { redis-cli -u "$REDIS_URL" "$@"; }
lock() { until ask SET lock:job "token-of-$$" NX PX "${TTL:-600000}" | grep -q OK; do sleep 0.05; done; }
unlock() {
    ask EVAL "if redis.call('get', KEYS[1]) == ARGV[1] then redis.call('del', KEYS[1]) end" \
        1 lock:job "token-of-$$" >/dev/null
}
delete() { ask DEL lock:job >/dev/null; }
load() { count=$(ask GET count); }
store() { ask SET count $((count + 1)) >/dev/null; }
count_is_2() { test "$(ask GET count)" = 2; }

for step; do "$step"; done
