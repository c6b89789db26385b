//! Fencing tokens: numbers that grow from each holder of a lock to the next. A storage that rejects
//! numbers smaller than the greatest it has seen is safe from clients that write after their lease has
//! ended.
//!
//! Every node has a counter, which never decreases: the last id of a Redis stream.
//!
//! 1. After each `SET`, the node counts. The counter becomes the node's time, or one more than before
//!    if that is greater. The token is the greatest count of the quorum.
//! 2. A renewal follows at once. After each extend, the node raises its counter to the token. When a
//!    quorum has done so while it stored the key, the token can be used. If the renewal fails, it is
//!    repeated once, because it has asked only the nodes that had answered by then. After that, the
//!    attempt to acquire the lock has failed.
//!
//! The next lease needs a node of that quorum too. Its `SET` runs there after the key is gone, so it
//! gets a greater count. Without the second round, the counter of that node could be behind. One node
//! is a quorum, so there the first round is enough.
//!
//! If one address hides several shards, a node may count before it runs the `SET`, even before the
//! previous holder has counted. So [`Fencing::with_recount`] adds a renewal between the two steps, in which
//! the nodes count again. They do so while the lease is held, in whatever order they run its commands.
//!
//! A node that has lost its counter starts again with its time. The restart guard ignores it for
//! [`max_ttl`](crate::Settings::max_ttl), so it must not be further behind the clocks of other nodes.

use super::config::Config;
use super::instant::Instant;
use super::lease::Event;
use super::renewal::Schedule;

/// How many tokens there are per millisecond. So they stay below 2^53 until the year 2248, and are
/// exact as numbers of JSON and Lua. Lua's `tostring` and `cjson` round them.
const TOKENS_PER_MS: u64 = 1_024;

/// The state of a node's counter: the id of an entry in a Redis stream.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Count {
    /// Usually the node's time, in milliseconds since 1970.
    pub ms: u64,
    /// Distinguishes counts with equal times.
    pub sequence: u64,
}

impl Count {
    /// The lowest count that belongs to this token. All higher ones belong to greater tokens.
    pub fn of(token: u64) -> Count {
        Count { ms: token / TOKENS_PER_MS, sequence: token % TOKENS_PER_MS }
    }

    /// The token that belongs to this count.
    fn token(self) -> u64 {
        self.ms.saturating_mul(TOKENS_PER_MS).saturating_add(self.sequence)
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
enum Stage {
    /// Until a quorum has granted the lease.
    #[default]
    Counting,
    /// The same, if a recount follows.
    BeforeRecount,
    /// Until a quorum has counted while the lease was held.
    Recounting,
    /// The same, after the first renewal has failed.
    RecountingAgain,
    /// Until a quorum has stored the token.
    Storing,
    /// The same, after the first renewal has failed.
    StoringAgain,
    Usable,
}

/// The fencing token of one lease.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Fencing {
    stage: Stage,
    highest: Count,
    /// Whether the last recount was below `highest`, as it can be after a failover.
    is_behind: bool,
}

impl Fencing {
    /// For nodes that may run commands on different keys out of order.
    pub fn with_recount() -> Fencing {
        Fencing { stage: Stage::BeforeRecount, ..Fencing::default() }
    }

    /// Whether a lease that has not started yet is sure to need a renewal for its token.
    pub fn needs_renewal(&self, config: &Config) -> bool {
        self.stage == Stage::BeforeRecount || config.quorum() > 1
    }

    /// Whether a node must count after an extend, too.
    pub fn is_recounting(&self) -> bool {
        matches!(self.stage, Stage::Recounting | Stage::RecountingAgain)
    }

    /// Call it when a node has counted after a command of the lease, before the lease handles the reply.
    pub fn counted(&mut self, count: Count) {
        if matches!(self.stage, Stage::Counting | Stage::BeforeRecount) || self.is_recounting() {
            self.is_behind = self.is_recounting() && count < self.highest;
            self.highest = self.highest.max(count);
        }
    }

    /// The count that a node must reach after an extend, if it matters.
    pub fn to_store(&self) -> Option<Count> {
        let is_storing = matches!(self.stage, Stage::Storing | Stage::StoringAgain);
        is_storing.then(|| Count::of(self.highest.token()))
    }

    /// The token, once it can be used.
    pub fn token(&self) -> Option<u64> {
        (self.stage == Stage::Usable).then(|| self.highest.token())
    }

    /// Returns what an event of the lease means to the user, for whom the lease is not acquired before
    /// the token can be used. Call it after [`Schedule::note`]: it schedules the renewal that stores
    /// the token. If it returns [`Event::Denied`] and the lease is still held, stop the lease.
    pub fn handle<I: Instant>(
        &mut self,
        config: &Config,
        now: I,
        event: Event<I>,
        schedule: &mut Schedule<I>,
    ) -> Option<Event<I>> {
        match (self.stage, event) {
            (Stage::BeforeRecount, Event::Acquired { .. }) => {
                self.stage = Stage::Recounting;
                schedule.renew_now(now);
                None
            }
            (Stage::Counting, Event::Acquired { began, valid_until })
            | (
                Stage::Recounting | Stage::RecountingAgain,
                Event::Extended { began, valid_until },
            ) => {
                let is_stored = config.quorum() == 1
                    && !self.is_behind
                    && Count::of(self.highest.token()) == self.highest;
                if is_stored {
                    self.stage = Stage::Usable;
                    return Some(Event::Acquired { began, valid_until });
                }
                self.stage = Stage::Storing;
                schedule.renew_now(now);
                None
            }
            (Stage::Storing | Stage::StoringAgain, Event::Extended { began, valid_until }) => {
                self.stage = Stage::Usable;
                Some(Event::Acquired { began, valid_until })
            }
            (Stage::Recounting | Stage::Storing, Event::RenewalFailed(_)) => {
                self.stage =
                    if self.is_recounting() { Stage::RecountingAgain } else { Stage::StoringAgain };
                // Also if the user wants no renewals.
                if schedule.next().is_none() {
                    schedule.renew_now(now.plus(config.settings().renew_retry));
                }
                None
            }
            (Stage::RecountingAgain | Stage::StoringAgain, Event::RenewalFailed(round)) => {
                *schedule = Schedule::default();
                Some(Event::Denied(round))
            }
            (
                Stage::Recounting | Stage::RecountingAgain | Stage::Storing | Stage::StoringAgain,
                Event::Lost { round, .. },
            ) => Some(Event::Denied(round)),
            _ => Some(event),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::round::Round;
    use crate::{LossCause, Micros, NodeSet, Settings};

    const ACQUIRED: Event<Micros> =
        Event::Acquired { began: Micros(0), valid_until: Micros(100_000) };

    fn handle(nodes: u8, fencing: &mut Fencing, event: Event<Micros>) -> (bool, Option<Micros>) {
        let settings = Settings { renew_every: None, ..Settings::defaults(nodes, 100_000) };
        let (config, mut schedule) = (Config::new(settings).unwrap(), Schedule::default());
        let reported = fencing.handle(&config, Micros(1), event, &mut schedule);
        (reported == Some(ACQUIRED), schedule.next())
    }

    #[test]
    fn the_lease_is_acquired_when_a_renewal_has_stored_the_highest_count() {
        let mut fencing = Fencing::default();
        let counts = [(5, 1), (7, 0), (6, 9)].map(|(ms, sequence)| Count { ms, sequence });
        counts.into_iter().for_each(|count| fencing.counted(count));
        assert_eq!(fencing.to_store(), None);
        assert_eq!(handle(3, &mut fencing, ACQUIRED), (false, Some(Micros(1))));
        fencing.counted(Count { ms: 8, sequence: 0 });
        assert_eq!(fencing.to_store(), Some(counts[1]));
        let failed = handle(3, &mut fencing, Event::RenewalFailed(Round::default()));
        assert!(matches!(failed, (false, Some(retry)) if retry > Micros(1)), "{failed:?}");
        assert_eq!(fencing.token(), None);
        let extended = Event::Extended { began: Micros(0), valid_until: Micros(100_000) };
        assert_eq!(handle(3, &mut fencing, extended), (true, None));
        assert_eq!((fencing.token(), fencing.to_store()), (Some(7 * 1_024), None));
    }

    #[test]
    fn one_node_needs_no_second_round_unless_its_clock_has_stopped() {
        for (sequence, is_usable) in [(1_023, true), (1_024, false)] {
            let mut fencing = Fencing::default();
            fencing.counted(Count { ms: 5, sequence });
            assert_eq!(handle(1, &mut fencing, ACQUIRED).0, is_usable);
            assert_eq!(fencing.to_store().is_none(), is_usable);
        }
    }

    #[test]
    fn an_attempt_that_cannot_store_its_token_is_denied_after_the_second_renewal() {
        let config = Config::new(Settings::defaults(3, 100_000)).unwrap();
        let (mut fencing, mut schedule) = (Fencing::default(), Schedule::default());
        let round = Round::begin(Micros(1), 3, NodeSet::all(2));
        let mut handle = |event| fencing.handle(&config, Micros(1), event, &mut schedule);
        assert_eq!(handle(ACQUIRED), None);
        assert_eq!(handle(Event::RenewalFailed(Round::default())), None);
        assert_eq!(handle(Event::RenewalFailed(round)), Some(Event::Denied(round)));
        assert_eq!((fencing.token(), schedule.next()), (None, None));
    }

    #[test]
    fn a_lease_that_is_lost_before_the_token_is_stored_was_not_acquired() {
        let (config, mut schedule) =
            (Config::new(Settings::defaults(3, 100_000)).unwrap(), Schedule::default());
        let mut fencing = Fencing::default();
        let _ = handle(3, &mut fencing, ACQUIRED);
        let lost = Event::Lost { cause: LossCause::Expired, round: Round::default() };
        let reported = fencing.handle(&config, Micros(1), lost, &mut schedule);
        assert_eq!(reported, Some(Event::Denied(Round::default())));
    }

    #[test]
    fn a_recount_needs_no_storing_only_if_it_is_the_highest_count_of_the_only_node() {
        let extended = Event::Extended { began: Micros(0), valid_until: Micros(100_000) };
        for (nodes, ms, to_store) in [(1, 6, None), (1, 4, Some(5)), (3, 6, Some(6))] {
            let mut fencing = Fencing::with_recount();
            fencing.counted(Count { ms: 5, sequence: 0 });
            assert_eq!(handle(nodes, &mut fencing, ACQUIRED), (false, Some(Micros(1))));
            assert!(!handle(nodes, &mut fencing, Event::RenewalFailed(Round::default())).0);
            fencing.counted(Count { ms, sequence: 0 });
            assert_eq!(handle(nodes, &mut fencing, extended).0, to_store.is_none());
            assert_eq!(fencing.to_store().map(|count| count.ms), to_store);
        }
    }

    proptest! {
        #[test]
        fn a_count_above_that_of_a_token_belongs_to_a_greater_token(
            token in 0..1_u64 << 53, ms in 0..1_u64 << 43, sequence in 0..1_u64 << 60,
        ) {
            let stored = Count::of(token);
            prop_assert_eq!(stored.token(), token);
            for count in [Count { ms, sequence }, Count { ms: stored.ms, sequence }] {
                prop_assert!(count <= stored || count.token() > token);
            }
        }
    }
}
