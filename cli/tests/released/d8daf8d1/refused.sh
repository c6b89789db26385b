# A program for `test` that fails after an error of Redis.
redis-cli -u "$REDIS_URL" NO-SUCH-COMMAND
exit 1
