//! A lease on several keys: to the [`Lease`](crate::Lease), they are one.

use crate::answer::{Answer, Command};
use crate::lease::{Commands, Input, Phase};
use crate::node_set::NodeSet;

/// The answer to an extend or release that was sent once for each key.
///
/// It has succeeded only if it has for all keys. An answer that leaves the state of a key open wins against
/// one that denies it: otherwise a release would count as acknowledged although a key is left.
#[must_use]
pub fn combine(first: Answer, second: Answer) -> Answer {
    core::cmp::max_by_key(first, second, |answer| match answer {
        Answer::Done => 0,
        Answer::Missing => 1,
        Answer::Foreign => 2,
        Answer::Refused => 3,
        Answer::NotSent => 4,
        Answer::Unconfirmed => 5,
        Answer::Unknown => 6,
    })
}

/// The nodes that were sent a `SET` because they had lost a key. If it fails, they may still have the
/// other keys, so they need a release.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Repairs(NodeSet);

impl Repairs {
    /// Call this after each step, with the new phase.
    #[inline]
    pub fn sent(&mut self, commands: Commands, phase: Phase) {
        if phase == Phase::Held {
            self.0 = self.0.or(commands.set);
        }
    }

    /// Call this before each step.
    pub fn correct<V>(self, input: &mut Input<V>) {
        if let Input::Answer { node, command: Command::Set, answer } = input
            && self.0.contains(*node)
        {
            *answer = answer.for_partial_repair();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Answer::*;
    use super::*;

    #[test]
    fn a_combined_answer_claims_only_what_holds_for_both_keys() {
        let all = [Done, Missing, Foreign, Refused, NotSent, Unknown, Unconfirmed];
        let is_released = |answer: Answer| answer == Done || answer.denies();
        for (a, b) in all.into_iter().flat_map(|a| all.map(|b| (a, b))) {
            let both = combine(a, b);
            assert_eq!(both, combine(b, a));
            assert_eq!(both == Done, a == Done && b == Done);
            assert_eq!(is_released(both), is_released(a) && is_released(b));
            assert_eq!(both == Unknown, a == Unknown || b == Unknown);
        }
    }
}
