//! Replication: a node can be a primary with replicas, one of which takes over in a failover.
//!
//! Replication is asynchronous. In the worst case, the replica that lags most takes over, so the
//! model has only the data of that one: it receives nothing until [`Step::Replicate`]. All other
//! replicas receive everything immediately. A client can wait until some or all replicas have
//! confirmed a command (`WAIT`).
//!
//! A *planned* failover leaves the old primary running:
//!
//! 1. [`Step::Promote`]: the replica becomes a second primary. From now on, each of the two lacks
//!    the confirmation of one replica. In the worst case, all other replicas confirm for both.
//! 2. [`Step::Follow`]: a client leaves the old primary, at any time or never.
//! 3. [`Step::Replicate`]: when all have left, the old primary becomes a replica.
//!
//! Only a replica with all data is promoted. One that lags is the same as one that was promoted
//! when it last had all data, while no client knew.
//!
//! [`Step::Replicate`]: crate::Step::Replicate
//! [`Step::Promote`]: crate::Step::Promote
//! [`Step::Follow`]: crate::Step::Follow

use std::hash::{Hash, Hasher};
use std::mem;

use leasehold_protocol::{Answer, Command};

use crate::effects::Effects;
use crate::message::{Link, Value};
use crate::node::Node;
use crate::scope::Scope;
use crate::step::Step;
use crate::time::WorldTime;
use crate::world::{World, spend};

/// The data of a replica.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Replica<I> {
    /// The value of the key.
    pub key: Value,
    /// When the key expires, on the clock of the node; the origin if there is no key.
    pub gone_at: I,
    /// Whether this is the primary from before a planned failover, and not yet a replica.
    pub is_old_primary: bool,
}

/// The flag takes no room: clients have numbers below 64, so their highest bit is free.
impl<I: Hash> Hash for Replica<I> {
    #[inline]
    fn hash<H: Hasher>(&self, state: &mut H) {
        let client = self.key.client() | u8::from(self.is_old_primary) << 7;
        Value::new(client, self.key.generation()).hash(state);
        self.gone_at.hash(state);
    }
}

impl<I: WorldTime> Replica<I> {
    pub(crate) fn expire(&mut self, now: I) {
        if !self.key.is_none() && now >= self.gone_at {
            self.clear();
        }
    }

    fn clear(&mut self) {
        self.key = Value::NONE;
        self.gone_at = I::default();
    }
}

impl<I: WorldTime> Node<I> {
    /// Whether all replicas have everything that the node stores.
    pub fn is_replicated(&self) -> bool {
        self.replica == self.copy()
    }

    fn copy(&self) -> Replica<I> {
        Replica { key: self.key, gone_at: self.gone_at, is_old_primary: false }
    }

    fn swap_data(&mut self) {
        mem::swap(&mut self.key, &mut self.replica.key);
        mem::swap(&mut self.gone_at, &mut self.replica.gone_at);
    }

    /// Continues with the data and the clock of the replica.
    fn take_over(&mut self, scope: &Scope) {
        (self.key, self.gone_at) = (self.replica.key, self.replica.gone_at);
        if !self.key.is_none() {
            // Redis replicates the time of day at which a key expires.
            self.gone_at = self.gone_at.plus(-scope.settings().replica_clock_ahead);
            self.expire();
        }
        self.restart(0);
    }

    /// The `answer` to a client that waits for replicas.
    pub(crate) fn confirm(&self, scope: &Scope, command: Command, answer: Answer) -> Answer {
        let lagging = u8::from(!self.is_replicated());
        let confirmed = scope.settings().replicas.saturating_sub(lagging);
        answer.with_replicas(command, confirmed.into(), scope.settings().confirmations)
    }
}

impl<I: WorldTime, const N: usize, const C: usize> World<I, N, C> {
    /// Appends the possible steps of a running node with replicas.
    pub(crate) fn replication_steps(
        &self,
        scope: &Scope,
        node: u8,
        steps: &mut Vec<Step<I, N, C>>,
    ) {
        let is_replicated = self.nodes[usize::from(node)].is_replicated();
        if !is_replicated && self.clients_of_old_primary(node).next().is_none() {
            steps.push(Step::Replicate(node));
        }
        // Also a paused client: the old primary closes its connections when it is demoted.
        steps.extend(self.clients_of_old_primary(node).map(|client| Step::Follow { client, node }));
        if self.faults.failovers > 0 {
            if !scope.settings().planned_failovers {
                steps.push(Step::FailOver(node));
            } else if is_replicated {
                steps.push(Step::Promote(node));
            }
        }
    }

    fn clients_of_old_primary(&self, node: u8) -> impl Iterator<Item = u8> {
        let link = move |c: u8| self.pipes[usize::from(c)][usize::from(node)].link;
        (0..C as u8).filter(move |&c| link(c) == Link::OldPrimary)
    }

    /// The last replica receives everything, which confirms the commands that wait for it.
    pub(crate) fn replicate(&mut self, node: u8) {
        let node = usize::from(node);
        self.nodes[node].replica = self.nodes[node].copy();
        self.pipes.iter_mut().for_each(|pipes| pipes[node].confirm());
    }

    /// The node fails, and continues with the data of its replica.
    pub(crate) fn fail_over(&mut self, scope: &Scope, node: u8, effects: &mut Effects<I>) {
        self.faults.failovers = spend(self.faults.failovers);
        let failed = &mut self.nodes[usize::from(node)];
        failed.take_over(scope);
        // The restart guard sees a promotion, and waits as after a restart. While the old primary keeps running, it
        // also needs witnesses, which only the model of tenure has.
        failed.restart(scope.guarded_for());
        failed.replica = failed.copy();
        self.process_ended(scope, node, effects);
    }

    /// The replica becomes a second primary. All clients stay with the first.
    pub(crate) fn promote(&mut self, scope: &Scope, node: u8) {
        self.faults.failovers = spend(self.faults.failovers);
        let node = usize::from(node);
        self.nodes[node].take_over(scope);
        self.nodes[node].replica.is_old_primary = true;
        for pipes in &mut self.pipes[..scope.clients()] {
            if pipes[node].link.is_up() {
                pipes[node].link = Link::OldPrimary;
            }
        }
    }

    /// A client leaves the old primary. Its next connection is to the new one.
    pub(crate) fn follow(&mut self, scope: &Scope, c: u8, node: u8, effects: &mut Effects<I>) {
        self.pipes[usize::from(c)][usize::from(node)].die();
        if self.clients_of_old_primary(node).next().is_none() {
            // Nobody reads its key any more, so states that differ only in it become equal.
            self.nodes[usize::from(node)].replica.clear();
        }
        self.connection_failed(scope, c, node, effects);
    }

    #[cold]
    pub(crate) fn run_at_old_primary(
        &mut self,
        scope: &Scope,
        c: u8,
        node: u8,
        index: u8,
        effects: &mut Effects<I>,
    ) {
        self.nodes[usize::from(node)].swap_data();
        self.run(scope, c, node, index, effects);
        self.nodes[usize::from(node)].swap_data();
    }
}
