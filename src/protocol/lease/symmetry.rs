//! Transformations of a lease that do not change its behaviour, and its hash.
//!
//! The checker merges states that differ only in the origin of the clock, the numbering of the
//! nodes or the name of the client. Tests show that each transformation commutes with
//! [`Lease::handle`].

use core::hash::{Hash, Hasher};

use super::super::instant::{Instant, Span};
use super::super::node_set::NodeSet;
use super::super::round::{Tally, bits_of};
use super::{Lease, Phase};

/// Hashes every field, with four node sets per word: the checker hashes every state it visits.
impl<I: Hash, V: Hash> Hash for Lease<I, V> {
    #[inline(always)]
    fn hash<H: Hasher>(&self, state: &mut H) {
        let Lease { phase, token, valid_until, timeout_at, hold_until, round, .. } = self;
        let Tally { done, missing, foreign, failed } = round.tally;
        let (pending, disconnected, owed, releasing) =
            (self.pending, self.disconnected, self.owed, self.releasing);
        state.write_u64(NodeSet::in_one_word([pending, disconnected, owed, releasing]));
        state.write_u64(NodeSet::in_one_word([done, missing, foreign, failed]));
        round.asked.hash(state);
        self.pending_set.hash(state);
        state.write_u8(
            *phase as u8 | (self.transfer as u8) << 4 | u8::from(hold_until.is_some()) << 7,
        );
        hold_until.as_ref().unwrap_or(valid_until).hash(state);
        token.hash(state);
        valid_until.hash(state);
        timeout_at.hash(state);
        round.t0.hash(state);
    }
}

impl<I: Instant, V: Copy> Lease<I, V> {
    /// The same lease on a clock that shows `by` more, with every moment before `oldest` replaced
    /// by `oldest`. It behaves the same as long as `oldest` is more than a TTL in the past.
    #[must_use]
    pub fn shift(mut self, by: Span, oldest: I) -> Self {
        if self.has_timeout() {
            self.timeout_at = self.timeout_at.plus(by).max(oldest);
        }
        if self.phase == Phase::Held {
            // The cause of a loss depends on whether these two are equal.
            let apart = Span::from(self.hold_until != Some(self.valid_until));
            self.valid_until = self.valid_until.plus(by).max(oldest);
            self.hold_until = self.hold_until.map(|at| at.plus(by).max(oldest.plus(apart)));
        }
        self.round = self.round.shift(by, oldest);
        self
    }

    /// Whether `timeout_at` is set.
    fn has_timeout(&self) -> bool {
        self.deadline().is_some() && !self.may_renew()
    }

    /// The same lease with the nodes renumbered: node `i` of the result is node `order[i]` of
    /// `self`.
    #[inline(always)]
    #[must_use]
    pub fn permute(self, order: &[u8]) -> Self {
        Lease {
            round: self.round.permute(order),
            pending: self.pending.permute(order),
            pending_set: self.pending_set.permute(order),
            disconnected: self.disconnected.permute(order),
            owed: self.owed.permute(order),
            releasing: self.releasing.permute(order),
            ..self
        }
    }

    /// The same lease with another token.
    #[must_use]
    pub fn relabel(mut self, token: V) -> Self {
        self.token = token;
        self
    }

    /// The state of one node in this lease, as bits. Two nodes with equal bits are interchangeable.
    pub fn view_of(&self, node: u8) -> u16 {
        let sets = [self.pending, self.pending_set, self.disconnected, self.owed, self.releasing];
        self.round.view_of(node) << 5 | bits_of(&sets, node)
    }
}
