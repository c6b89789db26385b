//! The restart guard: how long the replies of a restarted node are ignored.
//!
//! A node that restarts without its data has forgotten to whom it granted a lock. If its replies
//! counted at once, it could help a second client to a quorum while the first one still believes
//! that it holds the lock. So they count only when every lease that it may have forgotten has
//! expired: when the process has been up for the longest TTL that **any** client uses. The client's
//! own TTL is not enough. For example, A holds a lease of 60 s on the nodes {x, y}, and x restarts.
//! B, with a TTL of 5 s, would wait 5 s and then count x.
//!
//! A client reads the uptime when it connects, before it sends anything else. A later process of
//! the same node needs a new connection, so the uptime always belongs to the process that replies.
//!
//! An uptime that cannot be true counts as 0 ([`process`](super::process)). That happens after a
//! failover to another server, and if the server's clock was set after its start. A client notices
//! it only if it was connected before. For its first connection to a node, this assumes that the
//! uptime is not overestimated, and in any case that all clients use the same `max_ttl`.
//! [`tenure`](super::tenure) extends the guard to failovers and evictions.

use super::instant::{Instant, Span};
use super::tenure::{Confirmation, Purpose, Rule, Tenure};

/// When the replies of a node start to count, on the client's clock. Its process had been up for
/// `uptime` at `now`. This is the rule of [tenure](super::tenure) without witnesses.
pub fn counts_from<I: Instant>(now: I, uptime: Span, max_ttl: Span) -> I {
    let started = now.plus(-uptime);
    let confirmation = Confirmation { since: started, until: now };
    let tenure = Tenure { intact_since: started, confirmation };
    Rule { term: 0, lasts: 0 }.counts_from(&tenure, Purpose::Grant(max_ttl)).max(now)
}

/// The minimum uptime, in seconds, of a process that reports `reported_s`. Redis subtracts two
/// times that are both rounded down to seconds, so the result may be almost a second too long.
pub fn certain_uptime_s(reported_s: i64) -> i64 {
    reported_s.saturating_sub(1).max(0)
}

/// When the replies of a quorum count, if those of each node count after one of `waits`; `None` if
/// there are fewer nodes than a quorum. Sorts `waits`.
pub fn quorum_counts_in<T: Copy + Ord>(waits: &mut [T], quorum: u8) -> Option<T> {
    waits.sort_unstable();
    waits.get(usize::from(quorum).checked_sub(1)?).copied()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Micros;

    #[test]
    fn one_second_is_subtracted_from_the_reported_uptime() {
        assert_eq!([-1, 0, 1, 2].map(certain_uptime_s), [0, 0, 0, 1]);
    }

    #[test]
    fn the_wait_is_that_of_the_quorum_th_node() {
        assert_eq!(quorum_counts_in(&mut [9, 0, 5], 2), Some(5));
        assert_eq!(quorum_counts_in(&mut [9], 2), None);
    }

    #[test]
    fn a_node_counts_when_it_is_older_than_any_lease() {
        assert_eq!(counts_from(Micros(100), 0, 60), Micros(160));
        assert_eq!(counts_from(Micros(100), 45, 60), Micros(115));
        assert_eq!(counts_from(Micros(100), 3600, 60), Micros(100));
    }
}
