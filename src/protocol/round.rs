//! A round: one command sent to N nodes, and their replies.

use core::hash::{Hash, Hasher};

use super::answer::Answer;
use super::instant::{Instant, Span};
use super::node_set::NodeSet;

/// The size of a quorum of `nodes` nodes. It is a majority, so that any two quorums share a node.
pub fn quorum(nodes: u8) -> u8 {
    nodes / 2 + 1
}

/// The state of a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Verdict {
    /// Undecided: a quorum can still be reached.
    Pending,
    /// A quorum replied [`Answer::Done`].
    Won,
    /// A quorum can no longer be reached.
    Lost,
}

/// The nodes by their reply to one round. A node that has not replied is in none of the sets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(
    feature = "serde",
    derive(serde::Serialize, serde::Deserialize),
    serde(deny_unknown_fields)
)]
pub struct Tally {
    /// Replied [`Answer::Done`].
    #[cfg_attr(
        feature = "serde",
        serde(default, skip_serializing_if = "crate::serde_impls::is_default")
    )]
    pub done: NodeSet,
    /// Replied [`Answer::Missing`].
    #[cfg_attr(
        feature = "serde",
        serde(default, skip_serializing_if = "crate::serde_impls::is_default")
    )]
    pub missing: NodeSet,
    /// Replied [`Answer::Foreign`].
    #[cfg_attr(
        feature = "serde",
        serde(default, skip_serializing_if = "crate::serde_impls::is_default")
    )]
    pub foreign: NodeSet,
    /// Cannot grant this round for another reason: the command was refused, not sent, not confirmed
    /// by enough replicas, or skipped because an earlier one is still pending there, or the
    /// connection failed.
    #[cfg_attr(
        feature = "serde",
        serde(default, skip_serializing_if = "crate::serde_impls::is_default")
    )]
    pub failed: NodeSet,
}

/// Always inlined, like that of a round: the checker hashes every state it visits.
impl Hash for Tally {
    #[inline(always)]
    fn hash<H: Hasher>(&self, state: &mut H) {
        let Tally { done, missing, foreign, failed } = self;
        done.hash(state);
        missing.hash(state);
        foreign.hash(state);
        failed.hash(state);
    }
}

impl Tally {
    /// Nodes that are in any of the sets, so that the round does not wait for them.
    #[inline]
    pub fn counted(&self) -> NodeSet {
        self.done.or(self.missing).or(self.foreign).or(self.failed)
    }

    /// Nodes that do not store the token.
    #[inline]
    pub fn without_token(&self) -> NodeSet {
        self.missing.or(self.foreign)
    }
}

/// One command sent to N nodes, and their replies.
///
/// Only the first reply of each node counts, and only if the command was sent to that node. So a
/// late reply to an earlier round cannot change this one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(
    feature = "serde",
    derive(serde::Serialize, serde::Deserialize),
    serde(deny_unknown_fields)
)]
pub struct Round<I> {
    /// The client's clock when the round started, read **before** the first command was sent.
    pub t0: I,
    /// The nodes to which the command was sent.
    #[cfg_attr(
        feature = "serde",
        serde(default, skip_serializing_if = "crate::serde_impls::is_default")
    )]
    pub asked: NodeSet,
    /// The replies so far.
    pub tally: Tally,
}

impl<I: Hash> Hash for Round<I> {
    #[inline(always)]
    fn hash<H: Hasher>(&self, state: &mut H) {
        let Round { t0, asked, tally } = self;
        t0.hash(state);
        asked.hash(state);
        tally.hash(state);
    }
}

impl<I: Instant> Round<I> {
    /// Starts a round among `nodes` nodes at `t0`. The command is sent only to the nodes in
    /// `asked`.
    pub fn begin(t0: I, nodes: u8, asked: NodeSet) -> Self {
        let skipped = NodeSet::all(nodes).without(asked);
        Round { t0, asked, tally: Tally { failed: skipped, ..Tally::default() } }
    }

    /// Whether a round is in progress: false for the default value.
    pub fn is_open(&self) -> bool {
        !self.asked.is_empty() || !self.tally.failed.is_empty()
    }

    /// Whether the command was sent to `node` and a reply is missing.
    pub fn awaits(&self, node: u8) -> bool {
        self.asked.contains(node) && !self.tally.counted().contains(node)
    }

    /// Whether no reply has been counted yet.
    pub fn is_unanswered(&self) -> bool {
        self.tally.counted().and(self.asked).is_empty()
    }

    /// Whether some nodes stored the key for this client and others for someone else.
    pub fn is_split(&self) -> bool {
        !self.tally.done.is_empty() && !self.tally.foreign.is_empty()
    }

    /// The nodes that were asked and have not replied.
    pub(crate) fn awaited(&self) -> NodeSet {
        self.asked.without(self.tally.counted())
    }

    /// Whether a reply that is missing may still show that the vote is [split](Self::is_split).
    pub fn may_become_split(&self) -> bool {
        self.tally.done.is_empty() && !self.tally.foreign.is_empty() && !self.awaited().is_empty()
    }

    /// Counts the reply of a node that this round [`awaits`](Self::awaits).
    pub fn count(&mut self, node: u8, answer: Answer) {
        let kind = match answer {
            Answer::Done => &mut self.tally.done,
            Answer::Missing => &mut self.tally.missing,
            Answer::Foreign => &mut self.tally.foreign,
            Answer::Refused | Answer::NotSent | Answer::Unknown | Answer::Unconfirmed => {
                &mut self.tally.failed
            }
        };
        kind.insert(node);
    }

    /// The same round on a clock that shows `by` more, with a start before `oldest` replaced by
    /// `oldest`.
    #[must_use]
    pub fn shift(mut self, by: Span, oldest: I) -> Self {
        if self.is_open() {
            self.t0 = self.t0.plus(by).max(oldest);
        }
        self
    }

    /// The same round with the nodes renumbered: node `i` of the result is node `order[i]` of
    /// `self`.
    #[inline(always)]
    #[must_use]
    pub fn permute(self, order: &[u8]) -> Self {
        let Tally { done, missing, foreign, failed } = self.tally;
        Round {
            t0: self.t0,
            asked: self.asked.permute(order),
            tally: Tally {
                done: done.permute(order),
                missing: missing.permute(order),
                foreign: foreign.permute(order),
                failed: failed.permute(order),
            },
        }
    }

    /// The state of one node in this round, as five bits.
    pub fn view_of(&self, node: u8) -> u16 {
        let Tally { done, missing, foreign, failed } = self.tally;
        bits_of(&[self.asked, done, missing, foreign, failed], node)
    }

    /// The state of the round, for a quorum of `quorum` nodes.
    pub fn verdict(&self, quorum: u8) -> Verdict {
        let done = self.tally.done.len();
        let waiting = self.awaited().len();
        if done >= quorum {
            Verdict::Won
        } else if done + waiting < quorum {
            Verdict::Lost
        } else {
            Verdict::Pending
        }
    }

    /// Whether the replies prove that the token is not stored by a quorum: too many of the `nodes`
    /// nodes have no key or another value.
    pub fn rules_out_quorum(&self, nodes: u8, quorum: u8) -> bool {
        nodes - self.tally.without_token().len().min(nodes) < quorum
    }
}

/// Tells which of `sets` contain `node`, with one bit per set.
#[inline]
pub fn bits_of(sets: &[NodeSet], node: u8) -> u16 {
    sets.iter().fold(0, |bits, set| bits << 1 | u16::from(set.contains(node)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Ticks;

    fn round_of(nodes: u8) -> Round<Ticks> {
        Round::begin(Ticks(0), nodes, NodeSet::all(nodes))
    }

    #[test]
    fn a_missing_reply_leaves_the_round_undecided() {
        let mut round = round_of(3);
        round.count(0, Answer::Done);
        round.count(1, Answer::Foreign);
        assert_eq!(round.verdict(2), Verdict::Pending);
        round.count(2, Answer::Done);
        assert_eq!(round.verdict(2), Verdict::Won);
    }

    #[test]
    fn a_skipped_node_counts_as_failed() {
        let mut round = Round::begin(Ticks(0), 3, NodeSet::only(0));
        assert_eq!(round.verdict(2), Verdict::Lost);
        assert!(!round.awaits(1));
        round.count(0, Answer::Done);
        assert_eq!(round.verdict(2), Verdict::Lost);
    }

    #[test]
    fn failures_lose_the_round_but_do_not_prove_that_the_key_is_gone() {
        let mut round = round_of(3);
        round.count(0, Answer::Unknown);
        round.count(1, Answer::Refused);
        assert_eq!(round.verdict(2), Verdict::Lost);
        assert!(!round.rules_out_quorum(3, 2));
        let mut round = round_of(3);
        round.count(0, Answer::Missing);
        assert!(!round.rules_out_quorum(3, 2));
        round.count(1, Answer::Foreign);
        assert!(round.rules_out_quorum(3, 2));
    }
}
