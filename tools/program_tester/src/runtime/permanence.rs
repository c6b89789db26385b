//! Whether a lock that a crash has left behind can ever become free.

use super::Runtime;

/// How many keys the server has, or -1 if one may expire. Besides a TTL, any timestamp can end a lease, and so can
/// whatever this cannot read.
const COUNT: &[u8] = b"\
local readers = {
  string = function(key) return {redis.call('get', key)} end,
  set = function(key) return redis.call('smembers', key) end,
  hash = function(key) return redis.call('hgetall', key) end,
  list = function(key) return redis.call('lrange', key, 0, -1) end,
  zset = function(key) return redis.call('zrange', key, 0, -1, 'withscores') end,
}
local unix_time = '%f[%d]' .. redis.call('time')[1]:sub(1, 1) .. '%.?' .. ('%d'):rep(7)
local function may_be_time(text)
  return text:find(unix_time) or text:find('%d:%d%d') or text:find('%d%d%d%d%-%d%d%-') or text:find('%c')
end
local count = 0
for database = 0, 15 do
  redis.call('select', database)
  for _, key in ipairs(redis.call('keys', '*')) do
    local kind = redis.call('type', key).ok
    if not readers[kind] or redis.call('pttl', key) ~= -1 or may_be_time(key) then return -1 end
    for _, value in ipairs(readers[kind](key)) do
      local ttl_of_field = kind == 'hash' and redis.pcall('hpttl', key, 'FIELDS', 1, value)[1] or -1
      if may_be_time(value) or ttl_of_field >= 0 then return -1 end
    end
    count = count + 1
  end
end
return count";

impl Runtime {
    pub(super) async fn are_keys_permanent(&self) -> bool {
        let replies = self.ask_all(&[b"EVAL", COUNT, b"0"]).await.unwrap_or_default();
        let counts = replies
            .into_iter()
            .map(|reply| u64::try_from(redis::from_redis_value::<i64>(reply).ok()?).ok());
        counts.sum::<Option<u64>>() > Some(0)
    }
}
