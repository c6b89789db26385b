//! The clocks of the model.

use leasehold_protocol::validity::key_ttl_ms;
use leasehold_protocol::{Instant, Micros, Span, Ticks};

/// A clock: ticks for the checker, microseconds for the simulator.
pub trait WorldTime: Instant + Send + Sync + 'static {
    /// The name of the unit in trace files.
    const UNIT: &'static str;

    /// Whether the unit is a tick. Then clocks slip by whole ticks, and only within a budget.
    const IN_TICKS: bool;

    /// The first moment at which a server may have deleted a key that is set now for a lease of
    /// `ttl`.
    ///
    /// Redis stores the expiry in absolute milliseconds. Redis 8 may delete the key when that
    /// millisecond begins, and other servers do so when it ends. Nodes of the model always delete it
    /// at the earlier moment, which is worse for the lock; the later one has the same effect as a
    /// slower clock. In ticks, which count only guaranteed time, a key lives exactly `ttl`.
    fn key_gone_at(self, ttl: Span) -> Self;

    /// The moment `span` after the origin.
    fn at(span: Span) -> Self;

    /// The expiry of a key without a TTL.
    fn never() -> Self {
        Self::at(Span::MAX)
    }

    /// The time from the origin to this moment.
    fn offset(self) -> Span {
        self.since(Self::at(0))
    }
}

impl WorldTime for Ticks {
    const UNIT: &'static str = "ticks";
    const IN_TICKS: bool = true;

    #[inline]
    fn key_gone_at(self, ttl: Span) -> Self {
        self.plus(ttl)
    }

    #[inline]
    fn at(span: Span) -> Self {
        Ticks::default().plus(span)
    }
}

impl WorldTime for Micros {
    const UNIT: &'static str = "us";
    const IN_TICKS: bool = false;

    #[inline]
    fn key_gone_at(self, ttl: Span) -> Self {
        const MILLI: i64 = 1000;
        let set_ms = self.0.div_euclid(MILLI);
        Micros(set_ms.saturating_add(key_ttl_ms(ttl)).saturating_mul(MILLI))
    }

    #[inline]
    fn at(span: Span) -> Self {
        Micros(span)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_lives_at_most_a_millisecond_longer_than_its_ttl() {
        for set in [0, 1, 999, 1000, 123_456] {
            let life = Micros(set).key_gone_at(5_000).0 - set;
            assert!(life > 5_000 && life <= 6_000, "set at {set}: {life}");
        }
    }
}
