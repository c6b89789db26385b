//! When a client tries again to acquire a lock, and when it gives up. The random number is an argument.

use super::instant::{Instant, Span};
use super::node_set::NodeSet;
use super::round::Round;

/// A retry policy: a maximum number of attempts, with a random delay between them.
///
/// The Redlock description asks for "a random delay ... in order to try to desynchronize multiple
/// clients trying to acquire the lock for the same resource at the same time".
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Retry {
    /// The maximum number of attempts, including the first; `None` for no limit.
    pub attempts: Option<u32>,
    /// The shortest delay.
    pub delay_min: Span,
    /// The longest delay.
    pub delay_max: Span,
}

impl Retry {
    /// A single attempt.
    pub const NEVER: Retry = Retry { attempts: Some(1), delay_min: 0, delay_max: 0 };

    /// The delay after the failed attempt number `attempt`, starting at 1, or `None` if it was the
    /// last. `jitter` must be uniform over all of `u32`; equal jitter gives equal delays.
    pub fn delay(&self, attempt: u32, jitter: u32) -> Option<Span> {
        if self.attempts.is_some_and(|limit| attempt >= limit) {
            return None;
        }
        let width = i128::from(self.delay_max.max(self.delay_min)) - i128::from(self.delay_min);
        let within = ((width + 1) * i128::from(jitter)) >> 32;
        Some(self.delay_min + within as Span)
    }
}

/// The shortest delay between two attempts, in microseconds. Without it, a policy without delays would
/// repeat attempts in a busy loop while no node is connected, because such attempts fail at once.
const DELAY_MIN: Span = 1_000;

/// After this many attempts, a request for a lock that is taken uses the shorter half of its delays.
/// Otherwise it would never have a better chance than a new request, however long it has waited.
const PRIORITY_AFTER: u32 = 5;

/// If a majority of the nodes refuses every attempt for this long, in microseconds, for instance because
/// it is out of memory or read-only, the request fails instead of trying forever. A failover is usually
/// faster.
const REFUSED_MAX: Span = 30_000_000;

/// So many nodes refuse to grant any lock that no majority is left.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// That may end by itself.
    Temporary,
    /// Until someone changes the settings.
    Permanent,
}

/// The denied attempts of one request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Attempts<I> {
    count: u32,
    /// How many of the last ones ended in a split vote.
    split_votes: u32,
    /// The nodes that granted one of those, and the nodes that had another value in one.
    split_nodes: (NodeSet, NodeSet),
    /// Since when every attempt was refused.
    refused_since: Option<I>,
}

impl<I: Instant> Attempts<I> {
    /// How many there were.
    pub fn count(&self) -> u32 {
        self.count
    }

    /// Whether the attempt in progress is the last that `retry` allows.
    pub fn is_at_last(&self, retry: &Retry) -> bool {
        retry.delay(self.count.saturating_add(1), 0).is_none()
    }

    /// Counts an attempt that was denied at `now`, with the result `round`. Returns the delay before the
    /// next one, or `None` if the request has failed. `jitter` must be uniform over all of `u32`.
    pub fn denied(
        &mut self,
        retry: &Retry,
        now: I,
        round: &Round<I>,
        refusal: Option<Refusal>,
        jitter: u32,
    ) -> Option<Span> {
        self.count = self.count.saturating_add(1);
        self.split_votes = if round.is_split() { self.split_votes + 1 } else { 0 };
        let (granted, taken) = self.split_nodes;
        self.split_nodes = match round.is_split() {
            true => (granted.or(round.tally.done), taken.or(round.tally.foreign)),
            false => Default::default(),
        };
        self.refused_since = refusal.and(self.refused_since.or(Some(now)));
        let refused_for = self.refused_since.map_or(0, |since| now.since(since));
        if refusal == Some(Refusal::Permanent) || refused_for >= REFUSED_MAX {
            return None;
        }
        let took = now.since(round.t0);
        let after_split = delay_after_split_vote(self.split_votes, took, jitter);
        let in_race =
            self.is_in_race().then(|| delay_after_split_vote(SPLIT_VOTES_MAX, took, jitter));
        let has_priority = self.count >= PRIORITY_AFTER && !round.tally.foreign.is_empty();
        let jitter = if has_priority { jitter / 2 } else { jitter };
        let delay = after_split.or_else(|| retry.delay(self.count, jitter)).or(in_race.flatten())?;
        Some(delay.max(DELAY_MIN))
    }

    /// Whether a node has changed sides during the split votes. A holder keeps its nodes, so rivals are
    /// still competing, and to give up now could leave the lock to nobody.
    fn is_in_race(&self) -> bool {
        let (granted, taken) = self.split_nodes;
        self.split_votes <= RACE_VOTES_MAX && !granted.and(taken).is_empty()
    }
}

/// How often in a row a request repeats an attempt after a split vote.
const SPLIT_VOTES_MAX: u32 = 6;

/// It does so twice more while the delays stay below this, in microseconds. A short attempt says little about
/// how long the keys of a rival stay.
const SHORT_SPLIT_DELAY: Span = 500_000;

/// How often it does so at most, if it would otherwise give up in the middle of a race.
const RACE_VOTES_MAX: u32 = 12;

/// The delay after a split vote: each of several clients has set the key on a minority of the nodes,
/// so none has the lock, although it is free. `votes` is how many there were in a row, and `took` the
/// duration of the last attempt. Without any, or after too many, it returns `None`, and the normal
/// [`Retry`] policy applies: another client may hold the lock on a bare majority.
///
/// The range of delays doubles each time, so soon one client is ahead of the others.
fn delay_after_split_vote(votes: u32, took: Span, jitter: u32) -> Option<Span> {
    let range = took.max(1).checked_shl(votes)?;
    let most = SPLIT_VOTES_MAX + if range <= SHORT_SPLIT_DELAY { 2 } else { 0 };
    if !(1..=most).contains(&votes) {
        return None;
    }
    Some(((i128::from(range) * i128::from(jitter)) >> 32) as Span)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Answer, Micros};

    #[test]
    fn the_delays_after_split_votes_double_and_end() {
        let longest = |votes| delay_after_split_vote(votes, 1_000, u32::MAX);
        assert_eq!([longest(1), longest(2), longest(6)], [1_999, 3_999, 63_999].map(Some));
        assert_eq!([longest(0), longest(8), longest(9)], [None, Some(255_999), None]);
        assert_eq!(delay_after_split_vote(7, 10_000, 0), None);
        assert_eq!(delay_after_split_vote(1, 1_000, 0), Some(0));
    }

    #[test]
    fn a_single_attempt_is_repeated_for_longer_while_nodes_change_sides() {
        let attempts_made = |granting: fn(u32) -> u8| {
            let mut attempts = Attempts::default();
            loop {
                let node = granting(attempts.count());
                let mut round = Round::begin(Micros(0), 3, NodeSet::all(2));
                round.count(node, Answer::Done);
                round.count(1 - node, Answer::Foreign);
                if attempts.denied(&Retry::NEVER, Micros(10_000), &round, None, 0).is_none() {
                    return attempts.count();
                }
            }
        };
        assert_eq!(attempts_made(|_| 0), 7);
        assert_eq!(attempts_made(|count| u8::from(count == 3)), 13);
    }

    #[test]
    fn a_request_fails_after_half_a_minute_of_refusals_or_at_once() {
        let retry = Retry { attempts: None, delay_min: 0, delay_max: 0 };
        let mut attempts = Attempts::default();
        let mut denied = |now_s: i64, refusal| {
            let now = Micros(now_s * 1_000_000);
            attempts.denied(&retry, now, &Round::default(), refusal, 0)
        };
        let temporary = Some(Refusal::Temporary);
        for (now_s, refusal, delay) in [
            (1, temporary, Some(DELAY_MIN)),
            (30, temporary, Some(DELAY_MIN)),
            // A majority could have granted the lock.
            (31, None, Some(DELAY_MIN)),
            (32, temporary, Some(DELAY_MIN)),
            (61, temporary, Some(DELAY_MIN)),
            (62, temporary, None),
            (63, None, Some(DELAY_MIN)),
            (64, Some(Refusal::Permanent), None),
        ] {
            assert_eq!(denied(now_s, refusal), delay, "after {now_s} s");
        }
        assert_eq!(attempts.count(), 8);
    }

    #[test]
    fn a_request_that_has_waited_long_retries_sooner_unless_the_nodes_fail() {
        let retry = Retry { attempts: None, delay_min: 50_000, delay_max: 250_000 };
        let longest_delays_ms = |answer| {
            let mut round = Round::begin(Micros(0), 1, NodeSet::all(1));
            round.count(0, answer);
            let mut attempts = Attempts::default();
            let mut denied = || attempts.denied(&retry, Micros(0), &round, None, u32::MAX);
            [(); 6].map(|()| denied().unwrap() / 1_000)
        };
        assert_eq!(longest_delays_ms(Answer::Foreign), [250, 250, 250, 250, 150, 150]);
        assert_eq!(longest_delays_ms(Answer::Unknown), [250; 6]);
    }

    #[test]
    fn jitter_covers_exactly_the_range_of_delays() {
        let retry = Retry { attempts: Some(3), delay_min: 50, delay_max: 250 };
        assert_eq!(retry.delay(1, 0), Some(50));
        assert_eq!(retry.delay(2, u32::MAX), Some(250));
        assert_eq!(retry.delay(3, 0), None);
        assert_eq!(Retry::NEVER.delay(1, 7), None);
    }

    #[test]
    fn without_a_limit_there_is_always_another_attempt() {
        let retry = Retry { attempts: None, delay_min: 1, delay_max: 1 };
        assert_eq!(retry.delay(u32::MAX, u32::MAX), Some(1));
    }
}
