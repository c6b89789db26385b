//! Any number of other clients, without a state of their own.
//!
//! One real client can notice others in only two ways: a node that stores none of its values may store
//! a rival's when it runs a command, and a rival may load the scripts that a node has lost. So the
//! rivals are just these two steps.
//!
//! A node is *closed* while it is down, and for [`Scope::closed_for`] after its restart. A lease has a
//! *claim* on a node that stores its value, or that lost it in a crash and has been closed since. Each
//! client has three obligations:
//!
//! 1. While it believes, it has a claim on a majority ([`Property::Claimed`]).
//! 2. It creates no key at a closed node ([`Property::ClosedStaysEmpty`]).
//! 3. It changes no key of another lease ([`Property::OwnKeysOnly`]).
//!
//! [`leasehold_proof::rivals`] proves that they imply exclusion. The converse is false: rivals can do
//! more than real clients, so a violation here is only possible.
//!
//! [`Property::Claimed`]: crate::Property::Claimed
//! [`Property::ClosedStaysEmpty`]: crate::Property::ClosedStaysEmpty
//! [`Property::OwnKeysOnly`]: crate::Property::OwnKeysOnly

use leasehold_protocol::Command;

use crate::effects::{Effects, Violation};
use crate::message::Value;
use crate::node::Node;
use crate::properties::majority;
use crate::scope::Scope;
use crate::step::Step;
use crate::time::WorldTime;
use crate::world::World;

/// Ghost variables of a node about its last crash. Kept only in scopes with rivals.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Closure {
    /// The value that it lost, while it is closed and that lease may still be held.
    pub lost: Value,
    /// For how many more ticks of true time it stays closed.
    pub ticks: u8,
}

impl<I> Node<I> {
    /// Whether no client may create a key here.
    #[inline]
    pub fn is_closed(&self) -> bool {
        self.down || self.closure.ticks > 0
    }
}

impl<I: WorldTime, const N: usize, const C: usize> World<I, N, C> {
    /// Appends the possible steps of the rivals.
    pub(crate) fn rival_steps(&self, scope: &Scope, steps: &mut Vec<Step<I, N, C>>) {
        if !scope.settings().rivals {
            return;
        }
        for ((server, pipe), node) in self.nodes.iter().zip(&self.pipes[0]).zip(0..) {
            if server.down {
                continue;
            }
            if server.scripts_lost {
                steps.push(Step::LoadScripts(node));
            }
            for (message, index) in pipe.iter().zip(0..).filter(|_| server.key.is_none()) {
                if message.command() != Command::Kill && pipe.may_run(index.into(), scope.ordered())
                {
                    steps.push(Step::MeetRival { client: 0, node, index });
                }
            }
        }
    }

    /// Runs a command while the node stores a rival's value, which is gone afterwards.
    pub(crate) fn meet_rival(
        &mut self,
        scope: &Scope,
        c: u8,
        n: u8,
        index: u8,
        effects: &mut Effects<I>,
    ) {
        let node = &mut self.nodes[usize::from(n)];
        // No extend of this client sets that expiry, so every change shows.
        let foreign = (Value::RIVAL, node.now.plus(scope.longest_ttl() + 1));
        (node.key, node.gone_at) = foreign;
        self.run(scope, c, n, index, effects);
        let node = &mut self.nodes[usize::from(n)];
        if (node.key, node.gone_at) != foreign {
            self.violations.insert(Violation::ForeignKeyTouched);
        }
        if node.key == Value::RIVAL {
            (node.key, node.gone_at) = (Value::NONE, I::default());
        }
    }

    /// Updates the closure of each node after `step`.
    pub(crate) fn observe_closures(&mut self, scope: &Scope, step: &Step<I, N, C>) {
        if let Step::Restart(node) = *step {
            self.nodes[usize::from(node)].closure.ticks = scope.closed_for();
        }
        for node in &mut self.nodes {
            if matches!(step, Step::Advance { .. }) {
                node.closure.ticks = node.closure.ticks.saturating_sub(1);
            }
            let lost = node.closure.lost;
            if lost.is_none() {
                continue;
            }
            // Giving up a claim early is always sound, and saves states.
            let owner = &self.clients[usize::from(lost.client())];
            let is_over =
                owner.generation != lost.generation() || owner.stopped() || owner.only_cleans_up();
            if is_over || !node.is_closed() {
                node.closure.lost = Value::NONE;
            }
        }
    }

    /// The number of nodes on which the current lease of a client has a claim.
    pub(crate) fn claims(&self, c: u8) -> u8 {
        let value = self.clients[usize::from(c)].value(c);
        let is_claimed = |node: &&Node<I>| node.key == value || node.closure.lost == value;
        if value.is_none() { 0 } else { self.nodes.iter().filter(is_claimed).count() as u8 }
    }

    /// Whether the claims of a client leave a majority to a rival.
    pub(crate) fn rival_may_believe(&self, scope: &Scope, c: u8) -> bool {
        let nodes = scope.config.nodes();
        scope.settings().rivals && nodes - self.claims(c) >= majority(nodes)
    }
}
