//! Symmetry reduction: states that differ only in names or in the origin of time have the same
//! canonical state.
//!
//! - **Time.** Only differences between moments on one clock matter. So every clock is set to the
//!   origin, and all moments are shifted with it. Moments more than a TTL in the past have the same
//!   effect and become equal.
//! - **Nodes.** No rule depends on the number of a node. Everything about one node (its key, its
//!   messages, and its state in every client) is a *column*, and the columns are sorted.
//! - **Clients.** If all clients have the same role, they are interchangeable. The smallest state
//!   of all permutations is taken.
//!
//! The messages of a connection pool have no order and are sorted. Fields that are not read any
//! more are reset.

use std::cmp::Ordering;

use leasehold_protocol::NodeSet;

use crate::client::{Client, Ghost};
use crate::message::{Pipe, Value};
use crate::program::{ClientProgram, with_program};
use crate::scope::Scope;
use crate::time::WorldTime;
use crate::world::World;

impl<I: WorldTime, const N: usize, const C: usize> World<I, N, C> {
    #[must_use]
    pub fn canonical(mut self, scope: &Scope) -> Self {
        self.make_canonical(scope);
        self
    }

    /// Replaces the state by the canonical one.
    pub fn make_canonical(&mut self, scope: &Scope) {
        self.to_origin(scope);
        self.reset_unused(scope);
        if !scope.ordered() {
            self.pipes.iter_mut().flatten().for_each(Pipe::sort);
        }
        self.sort_nodes(scope);
        if C == 1 || !scope.clients_alike() {
            return;
        }
        let mut order: [u8; C] = std::array::from_fn(|c| c as u8);
        let mut least = *self;
        while next_permutation(&mut order) {
            let mut renamed = self.with_clients(&order);
            renamed.sort_nodes(scope);
            least = least.min(renamed);
        }
        *self = least;
    }

    /// Sets every clock to the origin.
    pub fn to_origin(&mut self, scope: &Scope) {
        let origin = I::default();
        let stays = |gone_at: I| scope.tasks().calls.sets_ttl_separately && gone_at == I::never();
        for node in self.nodes.iter_mut().filter(|node| node.now != origin) {
            if !node.key.is_none() && !stays(node.gone_at) {
                node.gone_at = node.gone_at.plus(-node.now.offset());
            }
            if !node.replica.key.is_none() && !stays(node.replica.gone_at) {
                node.replica.gone_at = node.replica.gone_at.plus(-node.now.offset());
            }
            let still_ignored = node.young_until > node.now;
            node.young_until =
                if still_ignored { node.young_until.plus(-node.now.offset()) } else { origin };
            node.now = origin;
        }
        // A renewal times out by its age, which may exceed the TTL.
        let timeout = scope.settings().renewal_timeout.unwrap_or(0);
        // For work that waits, the age of the acquisition decides when the first two renewals are due.
        let two_turns =
            if scope.tasks().calls.suspends_work { 2 * scope.settings().renew_every } else { 0 };
        let oldest = I::at(-timeout.max(two_turns).max(scope.longest_ttl() + 1));
        for (client, guards) in self.clients.iter_mut().zip(&mut self.guarded_until) {
            if client.now == origin {
                continue;
            }
            let by = -client.now.offset();
            for until in guards {
                *until = if *until > client.now { until.plus(by) } else { origin };
            }
            client.now = origin;
            with_program!(&mut client.program, it => *it = it.shift(by, oldest));
        }
    }

    /// Resets fields that are not read any more, such as the time of a stopped timer.
    fn reset_unused(&mut self, scope: &Scope) {
        for client in &mut self.clients {
            with_program!(&mut client.program, it => *it = it.without_dead(scope, client.renewals_left));
        }
    }

    /// Sorts the columns. Insertion sort is fast here, because a step changes only one column.
    /// Nodes that the scope does not use stay last.
    fn sort_nodes(&mut self, scope: &Scope) {
        let used = usize::from(scope.config.nodes());
        let mut order: [u8; N] = std::array::from_fn(|n| n as u8);
        let mut sorted = true;
        for end in 1..N.min(used) {
            let mut at = end;
            while at > 0 && self.compare_columns(order[at], order[at - 1]) == Ordering::Less {
                order.swap(at, at - 1);
                at -= 1;
                sorted = false;
            }
        }
        if !sorted {
            self.rename_nodes(&order);
        }
    }

    /// Compares the columns of the nodes `a` and `b`.
    fn compare_columns(&self, a: u8, b: u8) -> Ordering {
        let (m, n) = (usize::from(a), usize::from(b));
        let edges = |c: usize| {
            let client = &self.clients[c];
            let pipes = &self.pipes[c];
            let guards = &self.guarded_until[c];
            pipes[m]
                .cmp(&pipes[n])
                .then_with(|| client.view_of(a).cmp(&client.view_of(b)))
                .then_with(|| guards[m].cmp(&guards[n]))
        };
        let all = || (0..C).map(edges).find(|order| order.is_ne()).unwrap_or(Ordering::Equal);
        self.nodes[m].cmp(&self.nodes[n]).then_with(all)
    }

    /// The same state with the nodes renumbered: node `i` of the result is node `order[i]` of
    /// `self`.
    #[must_use]
    pub fn with_nodes(&self, order: &[u8; N]) -> Self {
        let mut world = *self;
        world.rename_nodes(order);
        world
    }

    #[inline(always)]
    fn rename_nodes(&mut self, order: &[u8; N]) {
        fn permute<T: Copy, const N: usize>(items: &mut [T; N], order: &[u8; N]) {
            *items = std::array::from_fn(|new| items[usize::from(order[new])]);
        }
        permute(&mut self.nodes, order);
        for c in 0..C {
            permute(&mut self.pipes[c], order);
            permute(&mut self.guarded_until[c], order);
            self.clients[c].permute(order);
        }
    }

    /// The same state with the clients renumbered: client `i` of the result is client `order[i]` of
    /// `self`.
    #[must_use]
    pub fn with_clients(&self, order: &[u8; C]) -> Self {
        let mut world = *self;
        for (new, &old) in order.iter().enumerate() {
            if self.recovery.survivor() == Some(old) {
                world.recovery = self.recovery.relabel(new as u8);
            }
            let old = usize::from(old);
            world.pipes[new] = self.pipes[old];
            world.guarded_until[new] = self.guarded_until[old];
            world.clients[new] = self.clients[old].relabel(new as u8);
            for (node, before) in world.nodes.iter_mut().zip(&self.nodes) {
                let is_old = |key: Value| !key.is_none() && usize::from(key.client()) == old;
                if is_old(before.key) {
                    node.key = before.key.relabel(new as u8);
                }
                if is_old(before.replica.key) {
                    node.replica.key = before.replica.key.relabel(new as u8);
                }
            }
        }
        world
    }
}

impl<I: WorldTime> Client<I> {
    /// Inlined down to each set, so that the number of nodes is a constant.
    #[inline(always)]
    fn permute(&mut self, order: &[u8]) {
        with_program!(&mut self.program, it => *it = it.permute(order));
        let Ghost { released: [even, odd], extended_after_release, .. } = &mut self.ghost;
        for nodes in [even, odd, extended_after_release] {
            *nodes = nodes.permute(order);
        }
    }

    fn relabel(&self, number: u8) -> Self {
        let mut client = *self;
        with_program!(&mut client.program, it => *it = it.relabel(number));
        client
    }

    /// The state of one node in this client and its ghost variables.
    fn view_of(&self, node: u8) -> (u32, u8) {
        let view = with_program!(&self.program, it => it.view_of(node));
        let bit = |set: NodeSet| u8::from(set.contains(node));
        let [even, odd] = self.ghost.released;
        (view, bit(self.ghost.extended_after_release) << 2 | bit(even) << 1 | bit(odd))
    }
}

/// Replaces `order` by the next permutation in lexicographic order. Returns false after the last
/// one.
fn next_permutation(order: &mut [u8]) -> bool {
    let Some(pivot) = order.windows(2).rposition(|pair| pair[0] < pair[1]) else { return false };
    if let Some(swap) = order.iter().rposition(|&item| item > order[pivot]) {
        order.swap(pivot, swap);
    }
    order[pivot + 1..].reverse();
    true
}
