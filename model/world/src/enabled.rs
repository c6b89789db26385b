//! Which steps are possible in a state.

use crate::client::Client;
use crate::message::Link;
use crate::scope::Scope;
use crate::step::{Step, TaskMove};
use crate::time::WorldTime;
use crate::world::{World, spend};

impl<I: WorldTime, const N: usize, const C: usize> World<I, N, C> {
    /// Appends every possible step, in a fixed order. Time passes in single ticks, with one clock
    /// slower or faster if the budgets for clock slips allow it: this function is for the checker.
    pub fn enabled(&self, scope: &Scope, steps: &mut Vec<Step<I, N, C>>) {
        for c in 0..scope.clients() as u8 {
            self.client_steps(scope, c, steps);
        }
        self.message_steps(scope, steps);
        self.fault_steps(scope, steps);
        self.rival_steps(scope, steps);
        if !self.is_urgent(scope) {
            self.time_steps(scope, steps);
        }
    }

    /// Whether `step` is possible. Except for [`Step::Advance`], this is the same as being in
    /// [`enabled`](Self::enabled). Time may pass by any amount, as long as no client's clock runs
    /// back and no deadline is missed. In ticks, the budgets for clock slips apply as well.
    pub fn permits(&self, scope: &Scope, step: &Step<I, N, C>) -> bool {
        if let Step::Advance { nodes, clients } = step {
            return !self.is_urgent(scope) && self.permits_advance(scope, nodes, clients);
        }
        let mut steps = Vec::new();
        self.similar_steps(scope, step, &mut steps);
        steps.contains(step)
    }

    /// Appends the possible steps of the same kind as `step`, including `step` itself if it is
    /// possible. Does nothing for [`Step::Advance`].
    pub fn similar_steps(
        &self,
        scope: &Scope,
        step: &Step<I, N, C>,
        steps: &mut Vec<Step<I, N, C>>,
    ) {
        match *step {
            Step::Start(client)
            | Step::Tick(client)
            | Step::Stop(client)
            | Step::HandOver(client)
            | Step::Adopt(client)
            | Step::Task(client, _)
            | Step::Stall(client)
            | Step::Pause(client)
            | Step::Resume(client) => self.client_steps(scope, client, steps),
            Step::Run { client, node, .. }
            | Step::Reply { client, node, .. }
            | Step::Connect { client, node } => self.pipe_steps(scope, client, node, steps),
            Step::Reset { .. }
            | Step::Crash { .. }
            | Step::Restart(_)
            | Step::FailOver(_)
            | Step::Promote(_)
            | Step::Follow { .. }
            | Step::Replicate(_)
            | Step::Resend { .. }
            | Step::Refuse { .. }
            | Step::LoseScripts(_)
            | Step::Heal(_) => self.fault_steps(scope, steps),
            Step::MeetRival { .. } | Step::LoadScripts(_) => self.rival_steps(scope, steps),
            Step::Advance { .. } => {}
        }
    }

    /// Whether a client must take a step before time can pass.
    pub fn is_urgent(&self, scope: &Scope) -> bool {
        self.clients.iter().any(|client| client.is_urgent(scope)) || self.is_draining(scope)
    }

    /// Whether all faults have ended and a step of [`healing_steps`](Self::healing_steps) is left.
    fn is_draining(&self, scope: &Scope) -> bool {
        if self.recovery.survivor().is_none() {
            return false;
        }
        let mut steps = Vec::new();
        self.healing_steps(scope, &mut steps);
        !steps.is_empty()
    }

    /// Appends the steps that must happen before time passes, once all faults have ended: messages
    /// are delivered, servers restart, and the remaining client does what it can. Does nothing
    /// before that.
    pub fn healing_steps(&self, scope: &Scope, steps: &mut Vec<Step<I, N, C>>) {
        let Some(survivor) = self.recovery.survivor() else { return };
        self.message_steps(scope, steps);
        if self.waiter(scope).is_some() {
            (0..scope.clients() as u8).for_each(|c| self.client_steps(scope, c, steps));
        } else {
            self.client_steps(scope, survivor, steps);
            steps
                .retain(|step| !matches!(step, Step::Stop(_) | Step::HandOver(_) | Step::Stall(_)));
        }
        let down = (0..scope.config.nodes()).filter(|&node| self.nodes[usize::from(node)].down);
        steps.extend(down.map(Step::Restart));
    }

    fn client_steps(&self, scope: &Scope, c: u8, steps: &mut Vec<Step<I, N, C>>) {
        let client = &self.clients[usize::from(c)];
        if client.paused {
            if self.may_resume(c) {
                steps.push(Step::Resume(c));
            }
            return;
        }
        let is_calm = self.waiter(scope).is_some();
        let starts = match self.recovery.survivor() {
            None => client.starts_left > 0,
            Some(_) if is_calm => self.starts_in_calm(scope, c),
            Some(_) => self.retries_now(c) && !client.ghost.served,
        };
        let role = scope.role(c);
        if starts && client.may_start(self.faults.overlaps > 0) {
            if !role.adopts || self.recovery.survivor().is_some() {
                steps.push(Step::Start(c));
            } else if !self.tickets.last.is_none() {
                steps.push(Step::Adopt(c));
            }
        }
        if role.hands_over && client.may_believe() {
            steps.push(Step::HandOver(c));
        }
        let stops = if is_calm { self.stops_in_calm(scope, c) } else { role.stops };
        // The built-in lifecycles of go-redsync do not say what a cancelled acquisition does.
        let may_cancel =
            self.faults.cancels > 0 && (scope.is_custom() || client.leasehold().is_some());
        if stops && client.may_stop(may_cancel) {
            steps.push(Step::Stop(c));
        }
        let tasks = client.tasks();
        let may_run = |task: &TaskMove| client.may_run(scope, *task);
        steps.extend(tasks.iter().filter(|task| may_run(task)).map(|&task| Step::Task(c, task)));
        let in_mid_step = || TaskMove::OF_TURN.iter().any(may_run);
        if self.faults.stalls > 0 && !client.is_stalled() && in_mid_step() {
            steps.push(Step::Stall(c));
        }
        let renews = client.may_renew(scope) && self.recovery.survivor().is_none();
        if tasks.is_empty() && (renews || client.is_urgent(scope)) {
            steps.push(Step::Tick(c));
        }
        if self.faults.pauses > 0 && client.generation > 0 {
            steps.push(Step::Pause(c));
        }
    }

    fn message_steps(&self, scope: &Scope, steps: &mut Vec<Step<I, N, C>>) {
        pairs(scope).for_each(|(client, node)| self.pipe_steps(scope, client, node, steps));
    }

    fn pipe_steps(&self, scope: &Scope, client: u8, node: u8, steps: &mut Vec<Step<I, N, C>>) {
        let ordered = scope.ordered();
        let pipe = &self.pipes[usize::from(client)][usize::from(node)];
        let is_silent = self.waiter(scope).is_some() && scope.silent_nodes().contains(node);
        let up = !self.nodes[usize::from(node)].down && !is_silent;
        let is_paused = self.clients[usize::from(client)].paused;
        for (index, is_reply) in pipe.deliverable(ordered) {
            if is_reply && !is_paused {
                steps.push(Step::Reply { client, node, index });
            } else if !is_reply && up {
                steps.push(Step::Run { client, node, index });
            }
        }
        let is_settled = matches!(pipe.link, Link::Up | Link::OldPrimary);
        if up && !is_settled && !is_paused {
            steps.push(Step::Connect { client, node });
        }
    }

    fn fault_steps(&self, scope: &Scope, steps: &mut Vec<Step<I, N, C>>) {
        if self.faults.resets > 0 && (scope.ordered() || scope.is_custom()) {
            for (client, node) in pairs(scope) {
                let up = self.pipes[usize::from(client)][usize::from(node)].link.is_up();
                if up && !self.clients[usize::from(client)].paused {
                    steps.push(Step::Reset { client, node });
                }
            }
        }
        if self.faults.resends > 0 {
            for (client, node) in pairs(scope) {
                let pipe = &self.pipes[usize::from(client)][usize::from(node)];
                let again = (0..pipe.len()).filter(|&index| pipe.may_resend(index));
                let step = |index| Step::Resend { client, node, index: index as u8 };
                steps.extend(again.map(step));
            }
        }
        if self.faults.refusals > 0 {
            for (client, node) in pairs(scope) {
                let pipe = &self.pipes[usize::from(client)][usize::from(node)];
                let up = !self.nodes[usize::from(node)].down;
                let next = (0..pipe.len()).filter(|&at| up && pipe.may_refuse(at, scope.ordered()));
                steps.extend(next.map(|at| Step::Refuse { client, node, index: at as u8 }));
            }
        }
        if self.faults.heals > 0 || self.may_begin_calm(scope) {
            // Any client may be the remaining one: with equal roles, the checker may have swapped
            // their numbers.
            steps.extend((0..scope.clients() as u8).map(Step::Heal));
        }
        for node in 0..scope.config.nodes() {
            let present = &self.nodes[usize::from(node)];
            if present.down {
                if present.may_restart() {
                    steps.push(Step::Restart(node));
                }
                continue;
            }
            if self.faults.script_losses > 0 && !present.scripts_lost {
                steps.push(Step::LoseScripts(node));
            }
            if scope.settings().replicas > 0 {
                self.replication_steps(scope, node, steps);
            }
            for (budget, keeps) in
                [(self.faults.crashes_keeping, true), (self.faults.crashes_losing, false)]
            {
                if budget > 0 {
                    steps.push(Step::Crash { node, keeps });
                }
            }
        }
    }

    fn time_steps(&self, scope: &Scope, steps: &mut Vec<Step<I, N, C>>) {
        let used = usize::from(scope.config.nodes());
        let even = ([I::at(1); N], [I::at(1); C]);
        steps.push(Step::Advance { nodes: even.0, clients: even.1 });
        for by in [I::at(0), I::at(2)] {
            if self.faults.node_slips > 0 {
                for node in 0..used {
                    let mut nodes = even.0;
                    nodes[node] = by;
                    steps.push(Step::Advance { nodes, clients: even.1 });
                }
            }
            if self.faults.client_slips > 0 {
                for client in 0..C {
                    let (mut nodes, mut clients) = even;
                    clients[client] = by;
                    // As in a parsed step, clocks that are not in use move like that of the first client.
                    nodes[used..].fill(clients[0]);
                    steps.push(Step::Advance { nodes, clients });
                }
            }
        }
    }

    fn permits_advance(&self, scope: &Scope, nodes: &[I; N], clients: &[I; C]) -> bool {
        // Except in ticks, the wall clock of a node may jump back. The clock of a client never
        // does.
        let forward = |by: &I| by.offset() >= 0;
        if I::IN_TICKS && !nodes.iter().all(forward) || !clients.iter().all(forward) {
            return false;
        }
        if I::IN_TICKS {
            let (nodes, clients) = used_clocks(scope, nodes, clients);
            let (slipped_nodes, slipped_clients) = (slips(nodes), slips(clients));
            let steady = |by: &I| (0..=2).contains(&by.offset());
            return nodes.iter().all(steady)
                && clients.iter().all(steady)
                && slipped_nodes + slipped_clients <= 1
                && slipped_nodes <= self.faults.node_slips
                && slipped_clients <= self.faults.client_slips;
        }
        let (of_nodes, of_clients) = used_clocks(scope, nodes, clients);
        let clocks_agree = || of_nodes.iter().chain(of_clients).all(|by| *by == clients[0]);
        if self.waiter(scope).is_some() && !clocks_agree() {
            return false;
        }
        let keeps_deadline = |client: &Client<I>, by: I| {
            let due = client.next_due(scope).filter(|_| !client.paused);
            due.is_none_or(|at| by.offset() <= at.since(client.now)) || client.is_stalled()
        };
        self.clients.iter().zip(clients).all(|(client, &by)| keeps_deadline(client, by))
    }

    /// Subtracts the clock slips of one advance from the budgets.
    pub(crate) fn spend_slips(&mut self, scope: &Scope, nodes: &[I; N], clients: &[I; C]) {
        if I::IN_TICKS {
            let (nodes, clients) = used_clocks(scope, nodes, clients);
            for _ in 0..slips(nodes) {
                self.faults.node_slips = spend(self.faults.node_slips);
            }
            for _ in 0..slips(clients) {
                self.faults.client_slips = spend(self.faults.client_slips);
            }
        }
    }
}

/// The clocks that are in use: the world may have room for more nodes and clients.
fn used_clocks<'a, I>(scope: &Scope, nodes: &'a [I], clients: &'a [I]) -> (&'a [I], &'a [I]) {
    (&nodes[..usize::from(scope.config.nodes())], &clients[..scope.clients()])
}

/// The number of clocks that do not move by exactly one tick.
fn slips<I: WorldTime>(clocks: &[I]) -> u8 {
    clocks.iter().filter(|by| by.offset() != 1).count() as u8
}

/// All pairs of a client and a node.
fn pairs(scope: &Scope) -> impl Iterator<Item = (u8, u8)> {
    let nodes = scope.config.nodes();
    (0..scope.clients() as u8).flat_map(move |client| (0..nodes).map(move |node| (client, node)))
}
