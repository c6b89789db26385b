# A program for `test`. Its arguments are its steps.
ask() { redis-cli -u "$REDIS_URL" "$@"; }
data() { redis-cli -u "${DATA_URL:-$REDIS_URL}" "$@"; }
try() { ask SET lock:job "token-of-$$" NX PX "${TTL:-600000}" | grep -q OK; }
lock() { until try; do sleep 0.05; done; }
lock_or_go_on() { for _ in 1 2 3 4 5 6 7 8; do try && return; sleep 0.1; done; }
unlock() {
    ask EVAL "if redis.call('get', KEYS[1]) == ARGV[1] then redis.call('del', KEYS[1]) end" \
        1 lock:job "token-of-$$" >/dev/null
}
load() { count=$(data GET count); }
store() { data SET count $((count + 1)) >/dev/null; }
charge() { echo "charged order 7"; }
check_then_set() { ask GET mutex | grep -q 1 && exit; ask SETEX mutex 3 1 >/dev/null; }
work() { for step in $(seq 15); do echo "step $step"; sleep 0.1; done; }
delete() { ask DEL mutex >/dev/null; }
request() { exec 3<>"/dev/tcp/127.0.0.1/$LEASEHOLD_PORT"; echo >&3; cat <&3; }
reset() { data SET count 0 >/dev/null; }
count_is_2() { test "$(data GET count)" = 2; }

# These fail unless `test` has prepared what the project file asks for.
find_primary() { ask SENTINEL MASTERS | grep -qx shop || exit 1; }
need_variables() {
    test "$BROKER $KEPT" = "$REDIS_URL/1 \${HOME}" || exit 1
    test "$SPRING_DATA_REDIS_URL $SPRING_REDIS_URL" = "$REDIS_URL $REDIS_URL" || exit 1
    test "$SPRING_DATA_REDIS_HOST:$SPRING_DATA_REDIS_PORT" = "$REDIS_HOST:$REDIS_PORT" || exit 1
    test "$SPRING_REDIS_HOST:$SPRING_REDIS_PORT" = "$REDIS_HOST:$REDIS_PORT" || exit 1
}
prepare_state() { touch "$LEASEHOLD_STATE/prepared"; }
need_results() {
    test -e "$LEASEHOLD_STATE/prepared" && test "$LEASEHOLD_EXITS" = "0 0" || exit 1
    grep -q charged "$LEASEHOLD_LOGS/A.out" && grep -q charged "$LEASEHOLD_LOGS/B.out" || exit 1
}

for step; do "$step"; done
