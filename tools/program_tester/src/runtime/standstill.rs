//! What the copies of a schedule are waiting for when it is cut off.

use super::Runtime;
use crate::log::{MS, Micros, Standstill};

/// The shortest TTL of any key in milliseconds, or nil.
const SHORTEST_TTL: &[u8] = b"\
local shortest = false
for database = 0, 15 do
  redis.call('select', database)
  for _, key in ipairs(redis.call('keys', '*')) do
    local ttl = redis.call('pttl', key)
    if ttl >= 0 then shortest = math.min(shortest or ttl, ttl) end
  end
end
return shortest";

impl Runtime {
    /// `None` if a server does not tell when its keys expire.
    pub(super) async fn standstill(&self) -> Option<Standstill> {
        let mut standstill = Standstill::default();
        for (proxy, _) in &self.proxies {
            let copy = self.driver.run.borrow().number_of(proxy.id);
            for (connection, wire) in proxy.wires.borrow().iter() {
                let Some(wire) = wire.upgrade() else { continue };
                standstill.blocked.extend(wire.may_be_blocked().then_some((copy, *connection)));
                standstill.subscribers.extend(wire.is_subscribed().then_some(copy));
            }
        }
        let replies = self.ask_all(&[b"EVAL", SHORTEST_TTL, b"0"]).await.ok()?;
        let ttls: Vec<Option<Micros>> =
            redis::from_redis_value(redis::Value::Array(replies)).ok()?;
        standstill.shortest_ttl =
            ttls.into_iter().flatten().min().map(|ttl| ttl.saturating_mul(MS));
        Some(standstill)
    }
}
