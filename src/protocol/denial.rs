//! When a denied attempt may be reported to the user.
//!
//! An attempt is denied as soon as it cannot win, so some nodes may not have replied yet. If one of them has
//! granted it, the vote is split: the other values may belong to attempts that have failed too, and nobody
//! holds the lock. So before a request gives up because of other values, it waits for the remaining replies.
//! The releases do not wait.

use super::answer::Answer;
use super::config::Config;
use super::instant::Instant;
use super::lease::Input;
use super::round::Round;

/// A denied attempt, with the replies that have come since.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Denial<I> {
    round: Round<I>,
    at: I,
    deadline: I,
}

impl<I: Instant> Denial<I> {
    /// `round` was denied at `now`. `is_last` is whether the retry policy allows no other attempt.
    pub fn new(config: &Config, round: Round<I>, now: I, is_last: bool) -> Self {
        let timeout_at = round.t0.plus(config.settings().node_timeout);
        Denial { round, at: now, deadline: if is_last { timeout_at } else { now } }
    }

    /// Call this with each later input of the lease.
    pub fn handle<V>(&mut self, input: &Input<V>) {
        let (node, answer) = match *input {
            Input::Answer { node, command, answer } if command.is_of_round() => (node, answer),
            Input::Reset { node } => (node, Answer::Unknown),
            Input::Answer { .. }
            | Input::Start(_)
            | Input::Renew
            | Input::Tick
            | Input::Stop
            | Input::Connected { .. } => return,
        };
        if self.round.awaits(node) {
            self.round.count(node, answer);
        }
    }

    /// Whether it is time to pass the round to [`Attempts::denied`](crate::Attempts::denied).
    pub fn is_final(&self, now: I) -> bool {
        now >= self.deadline || !self.round.may_become_split()
    }

    /// When it is final at the latest.
    pub fn deadline(&self) -> I {
        self.deadline
    }

    /// The attempt, with the late replies.
    pub fn round(&self) -> &Round<I> {
        &self.round
    }

    /// When the attempt was denied, and its releases were sent.
    pub fn at(&self) -> I {
        self.at
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Command, Micros, NodeSet, Settings};

    const TIMEOUT: Micros = Micros(500_000);

    /// Of three nodes, the first has another value, and the third is down.
    fn denial(is_last: bool) -> Denial<Micros> {
        let config = Config::new(Settings::defaults(3, 10_000_000)).unwrap();
        let mut round = Round::begin(Micros(0), 3, NodeSet::all(2));
        round.count(0, Answer::Foreign);
        Denial::new(&config, round, Micros(1), is_last)
    }

    fn reply(command: Command, answer: Answer) -> Input<u32> {
        Input::Answer { node: 1, command, answer }
    }

    #[test]
    fn only_the_last_attempt_waits_and_no_longer_than_its_round() {
        assert!(denial(false).is_final(Micros(1)));
        assert!(!denial(true).is_final(TIMEOUT.plus(-1)));
        assert!(denial(true).is_final(TIMEOUT));
    }

    #[test]
    fn a_late_reply_to_the_set_decides_whether_the_vote_is_split() {
        for (input, is_final, is_split) in [
            (reply(Command::Set, Answer::Done), true, true),
            (reply(Command::Set, Answer::Foreign), true, false),
            (Input::Reset { node: 1 }, true, false),
            (reply(Command::Release, Answer::Done), false, false),
        ] {
            let mut denial = denial(true);
            denial.handle(&input);
            let found = (denial.is_final(Micros(2)), denial.round().is_split());
            assert_eq!(found, (is_final, is_split), "{input:?}");
        }
    }
}
