//! When a server was last promoted, or has last evicted a key.
//!
//! Redis tells neither time. It only shows that something has happened, in `master_replid2` and `evicted_keys`. So a
//! client takes the moment at which it first saw these values. Clients share that moment in a *marker* on the server,
//! so that later ones wait only for the rest.

use crate::instant::{Instant, Micros, Span};

/// What a server reports about its keys. `P` is the type of its ids.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Epoch<P> {
    /// The `run_id`.
    pub process: Option<P>,
    /// The `master_replid`, if the server has been a replica. Otherwise that id changes for harmless reasons.
    pub promotion: Option<P>,
    /// The `evicted_keys`.
    pub evictions: u64,
}

/// Why a server may lack keys that it has once stored, or that its predecessor has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Cause {
    /// The server has started, or its clock has jumped ahead.
    Restart,
    /// The server has taken over from another one.
    Failover,
    /// The server has evicted keys.
    Eviction,
}

/// The reports of the server behind one node. Moments are on the client's clock.
#[derive(Clone, Debug, Default)]
pub struct History<P> {
    epoch: Option<Epoch<P>>,
    /// The latest moments at which these can have happened; `None` if they have not.
    promoted_by: Option<Micros>,
    evicted_by: Option<Micros>,
    /// When witnesses were first known to name the server after its promotion.
    confirmed_by: Option<Micros>,
}

impl<P: PartialEq> History<P> {
    /// Handles a report that has arrived at `now`. Returns what has happened since the one before, if there was one.
    pub fn read(&mut self, epoch: Epoch<P>, now: Micros) -> Option<Cause> {
        let is_first = self.epoch.is_none();
        let before = self.epoch.take().filter(|before| before.process == epoch.process);
        let has_restarted = before.is_none();
        if has_restarted {
            (self.promoted_by, self.evicted_by, self.confirmed_by) = (None, None, None);
        }
        let (promotion, evictions) = before.map_or((None, 0), |it| (it.promotion, it.evictions));
        let was_promoted = epoch.promotion.is_some() && epoch.promotion != promotion;
        let has_evicted = epoch.evictions != evictions;
        if was_promoted {
            (self.promoted_by, self.confirmed_by) = (Some(now), None);
        }
        if has_evicted {
            self.evicted_by = Some(now);
        }
        self.epoch = Some(epoch);
        let causes = [
            (was_promoted, Cause::Failover),
            (has_restarted, Cause::Restart),
            (has_evicted, Cause::Eviction),
        ];
        causes.into_iter().find(|(applies, _)| *applies && !is_first).map(|(_, cause)| cause)
    }

    /// The latest report.
    pub fn epoch(&self) -> Option<&Epoch<P>> {
        self.epoch.as_ref()
    }

    /// The later of the promotion and the last eviction, if there was either.
    pub fn last_loss(&self) -> Option<(Micros, Cause)> {
        let promotion = self.promoted_by.map(|at| (at, Cause::Failover));
        promotion.max(self.evicted_by.map(|at| (at, Cause::Eviction)))
    }

    /// Call this when witnesses name the server who do not tell since when, as in a cluster. Returns that moment, or
    /// `None` if the server was never promoted, so that they have named it since its start.
    pub fn confirmed(&mut self, now: Micros) -> Option<Micros> {
        self.promoted_by?;
        self.confirmed_by = Some(self.confirmed_by.map_or(now, |at| at.min(now)));
        self.confirmed_by
    }

    /// A marker of the present epoch was this old at `now`; the age is negative if it was written later. In a cluster,
    /// only a client that had a confirmation may have written it.
    pub fn marker_read(&mut self, age: Span, now: Micros) {
        let seen_at = now.plus(age.saturating_neg());
        for moment in [&mut self.promoted_by, &mut self.evicted_by].into_iter().flatten() {
            *moment = seen_at.min(*moment);
        }
        self.confirmed_by = Some(self.confirmed_by.map_or(seen_at, |own| own.min(seen_at)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn epoch(process: char, promotion: Option<char>, evictions: u64) -> Epoch<char> {
        Epoch { process: Some(process), promotion, evictions }
    }

    #[test]
    fn each_change_starts_a_wait_and_nothing_else_does() {
        let mut history = History::default();
        let steps = [
            (epoch('a', None, 0), None, None),
            (epoch('a', None, 3), Some(Cause::Eviction), Some((1, Cause::Eviction))),
            (epoch('a', None, 3), None, Some((1, Cause::Eviction))),
            (epoch('a', Some('x'), 3), Some(Cause::Failover), Some((3, Cause::Failover))),
            // The server has freed its backlog, and no longer shows that it was a replica.
            (epoch('a', None, 3), None, Some((3, Cause::Failover))),
            // The uptime covers a restart.
            (epoch('b', None, 0), Some(Cause::Restart), None),
            (epoch('c', Some('y'), 0), Some(Cause::Failover), Some((6, Cause::Failover))),
        ];
        for ((report, news, last_loss), now) in steps.into_iter().zip(0..) {
            assert_eq!(history.read(report, Micros(now)), news, "{now}");
            assert_eq!(history.last_loss(), last_loss.map(|(at, cause)| (Micros(at), cause)));
        }
    }

    /// The client may have read the server's clock before the eviction.
    #[test]
    fn a_marker_is_never_older_than_its_event() {
        let mut history = History::default();
        history.read(epoch('a', None, 0), Micros(100));
        history.read(epoch('a', None, 1), Micros(150));
        history.marker_read(-40, Micros(100));
        assert_eq!(history.last_loss(), Some((Micros(140), Cause::Eviction)));
    }

    #[test]
    fn a_marker_only_shortens_the_wait() {
        let mut history = History::default();
        assert_eq!(history.read(epoch('a', Some('x'), 0), Micros(100)), None);
        history.marker_read(30, Micros(110));
        history.marker_read(-5, Micros(120));
        assert_eq!(history.last_loss(), Some((Micros(80), Cause::Failover)));
        assert_eq!(history.confirmed(Micros(130)), Some(Micros(80)));
    }
}
