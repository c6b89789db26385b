//! Connections that fail and are opened again, and servers that crash.

use leasehold_protocol::{Input, restart_guard};

use crate::effects::Effects;
use crate::message::Link;
use crate::program::{ClientProgram, Program, with_program};
use crate::scope::Scope;
use crate::time::WorldTime;
use crate::world::{World, spend};

impl<I: WorldTime, const N: usize, const C: usize> World<I, N, C> {
    pub(crate) fn connection_failed(
        &mut self,
        scope: &Scope,
        c: u8,
        node: u8,
        effects: &mut Effects<I>,
    ) {
        let context = self.context(scope, c);
        let client = &mut self.clients[usize::from(c)];
        if client.leasehold().is_none() {
            // Other libraries reconnect at once, and do not stop the commands of the old connection.
            self.pipes[usize::from(c)][usize::from(node)].link = Link::Up;
        }
        let actions =
            with_program!(&mut client.program, it => it.connection_failed(&context, node));
        for action in actions {
            self.apply_action(scope, c, action, effects);
        }
    }

    pub(crate) fn connect(&mut self, scope: &Scope, c: u8, node: u8, effects: &mut Effects<I>) {
        let pipe = &mut self.pipes[usize::from(c)][usize::from(node)];
        let new_process = pipe.link == Link::DownWithServer;
        pipe.link = Link::Up;
        if new_process && let Some(max_ttl) = scope.config_of(c).max_ttl() {
            let uptime = self.nodes[usize::from(node)].uptime(scope.guarded_for());
            let now = self.clients[usize::from(c)].now;
            self.guarded_until[usize::from(c)][usize::from(node)] =
                restart_guard::counts_from(now, uptime, max_ttl);
        }
        let context = self.context(scope, c);
        if let Program::Leasehold(leasehold) = &mut self.clients[usize::from(c)].program {
            // The library loads its script on every new connection.
            self.nodes[usize::from(node)].scripts_lost = false;
            let input = Input::Connected { node, new_process };
            for action in leasehold.connection_changed(&context, input) {
                self.apply_action(scope, c, action, effects);
            }
        }
    }

    pub(crate) fn crash(&mut self, scope: &Scope, node: u8, keeps: bool, effects: &mut Effects<I>) {
        let budget =
            if keeps { &mut self.faults.crashes_keeping } else { &mut self.faults.crashes_losing };
        *budget = spend(*budget);
        let crashed = &mut self.nodes[usize::from(node)];
        if scope.settings().rivals && !keeps && !crashed.key.is_none() {
            crashed.closure.lost = crashed.key;
        }
        crashed.closure.ticks = 0;
        crashed.crash(keeps, scope.settings().restart_delay);
        self.process_ended(scope, node, effects);
    }

    /// All connections to a node fail, and what was sent on them is lost.
    pub(crate) fn process_ended(&mut self, scope: &Scope, node: u8, effects: &mut Effects<I>) {
        for c in 0..scope.clients() as u8 {
            let pipe = &mut self.pipes[usize::from(c)][usize::from(node)];
            let connected = pipe.link.is_up();
            pipe.die();
            // All connections of a pool fail at once.
            if connected {
                self.connection_failed(scope, c, node, effects);
            }
        }
    }
}
