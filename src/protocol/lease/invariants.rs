//! Asserts the [invariants](crate#invariants) for the steps of a hand-over or an adoption. The property
//! tests check them for all other steps.
//!
//! Each assertion compares the lease before and after one step. So it holds for any input, and also for
//! a lease whose fields a [`Mutant`](super::Mutant) has changed between two steps.

use super::{Commands, Input, Instant, Lease, NodeSet, Phase, Step, Transport};

impl<I: Instant, V: Copy> Lease<I, V> {
    /// Panics if the step from `before` to this lease has broken an invariant.
    pub(super) fn assert_invariants(&self, before: &Self, input: Input<V>, step: &Step<'_, I>) {
        let Commands { set, extend, release, .. } = step.output.commands;
        let asked = set.or(extend);
        let answered = if let Input::Answer { node, .. } = input {
            NodeSet::only(node)
        } else {
            NodeSet::EMPTY
        };

        let is_starting = matches!(before.phase, Phase::Idle | Phase::Acquiring);
        let is_alive = is_starting || before.believes(step.moment.now);
        if !is_alive || matches!(input, Input::Stop) {
            assert!(self.phase != Phase::Held, "a lease is held after its stop or its end");
            assert!(asked.is_empty(), "a SET or extend is sent after the stop or the end");
        }

        let still_pending = before.pending.without(answered);
        assert!(asked.and(still_pending).is_empty(), "two commands are pending at one node");

        if !self.is_handed_over() {
            let may_store = before.owed.without(answered).or(set);
            let forgotten = may_store.without(self.owed);
            assert!(forgotten.is_empty(), "a node that may store the token is owed no release");
        }

        // On a single connection, the driver keeps the order of the commands.
        if step.config.transport() == Transport::Pooled {
            assert!(release.and(self.pending).is_empty(), "a release can overtake a command");
        }
    }
}
