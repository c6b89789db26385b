# A program for `test`. Its arguments are its steps.
key=lock:job
ask() { redis-cli -u "$REDIS_URL" "$@"; }
try() { ask SET "$key" "token-of-$$" NX PX "${TTL:-600000}" | grep -q OK; }
lock() { until try; do waited=1; sleep 0.05; done; }
unlock() {
    ask EVAL "if redis.call('get', KEYS[1]) == ARGV[1] then redis.call('del', KEYS[1]) end" \
        1 "$key" "token-of-$$" >/dev/null
}
delete() { ask DEL "$key" >/dev/null; }
use_a() { key=lock:a; }
use_b() { key=lock:b; }
work() { sleep 0.3; }
fail_if_waited() { exit "${waited:-0}"; }

load() { count=$(ask GET count); }
store() { ask SET count $((count + 1)) >/dev/null; }
count_is_3() { test "$(ask GET count)" = 3; }
charge_if_first() { test -n "$count" || echo charged; }

bank() { redis-cli -h "$BANK_HOST" -p "$BANK_PORT" "$@"; }
reset() { bank DEL payments >/dev/null; }
pay_if_first() { test -n "$count" || bank INCR payments >/dev/null || { unlock; exit 1; }; }
paid_once() { test "$(bank GET payments)" = 1; }

queue() { ask LPUSH jobs $$ >/dev/null; ask BRPOP "done:$$" 0 >/dev/null; }
consume() {
    while id=$(ask BRPOP jobs 0 | tail -n 1); do
        bash job.sh load lock charge_if_first store unlock
        ask RPUSH "done:$id" 1 >/dev/null
    done
}
consume_two() { consume & consume; }
worker_charged_once() { test "$(grep -c charged "$LEASEHOLD_LOGS/worker.log")" = 1; }

for step; do "$step"; done
