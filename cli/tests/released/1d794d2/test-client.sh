# A program for `test`: it takes a lock, writes to another key, and releases without its token.
ask() { redis-cli -u "$REDIS_URL" "$@"; }
[ "$(ask SET lock:a "token-$RANDOM$RANDOM$$" NX PX 400)" = OK ] || exit 1
for _ in 1 2 3; do ask INCR charged >/dev/null; done
ask DEL lock:a >/dev/null
