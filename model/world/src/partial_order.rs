//! Partial-order reduction: invisible steps are taken at once, so that the checker does not search
//! their interleavings.
//!
//! When the end of a lease has been reported, its client only cleans up. Two kinds of its steps
//! then commute with every step of other clients, lead to no state that other orders cannot reach,
//! and cannot break a property by coming early:
//!
//! - **Receiving a reply.** It only removes a node from the clean-up and, in a pool, sends the
//!   release that waited for the reply, which the network can still delay. An error reply also
//!   restores the node's scripts, which changes the node, but only while they are lost. At any
//!   time, this applies to replies that the program ignores as well.
//! - **Running a command that cannot change its node.** This is a release, or a `touch` before it,
//!   at a node that does not store the value and never will again, because no `SET` or
//!   `touch_or_set` of the lease is in transit to it.
//!
//! These steps are visible if a connection or server can still fail, if scripts are or can be lost,
//! if commands can be refused, if a node can have two primaries, or if the client is paused. Then
//! none is taken early. A `touch` that could run *after* a release
//! is never taken early either, because a property is about that order.
//!
//! Described lifecycles have [further reductions](crate::described_order).

use leasehold_protocol::{Command, Extend};

use crate::effects::Effects;
use crate::message::{Message, Value};
use crate::scope::Scope;
use crate::time::WorldTime;
use crate::world::World;

impl<I: WorldTime, const N: usize, const C: usize> World<I, N, C> {
    /// Takes all invisible steps. This makes paths shorter, so it must not be used when the length
    /// of a path matters.
    pub fn take_invisible_steps(&mut self, scope: &Scope) {
        self.take_steps_early(scope);
        if scope.is_custom() {
            self.forget_what_is_over(scope);
        }
    }

    fn take_steps_early(&mut self, scope: &Scope) {
        let refuses = scope.settings().faults.refusals > 0;
        if self.faults_that_need_late_steps(scope).may_disconnect()
            || refuses
            || scope.settings().planned_failovers
            || self.nodes.iter().any(|node| node.scripts_lost)
        {
            return;
        }
        let violations = self.violations;
        for c in 0..C as u8 {
            let client = &self.clients[usize::from(c)];
            // Whether work counts as outlasting its lease can depend on the replies that it still awaits.
            if !client.paused && client.may_have_invisible_steps() && !client.overruns(scope) {
                for n in 0..N as u8 {
                    while self.take_invisible_step(scope, c, n) {}
                }
            }
        }
        self.violations = violations;
    }

    #[inline]
    fn take_invisible_step(&mut self, scope: &Scope, c: u8, n: u8) -> bool {
        let client = &self.clients[usize::from(c)];
        let pipe = &self.pipes[usize::from(c)][usize::from(n)];
        if pipe.is_empty() {
            return false;
        }
        let is_invisible = |&(index, is_reply): &(u8, bool)| {
            pipe.get(index.into()).is_some_and(|message| {
                if is_reply {
                    client.only_cleans_up()
                        || client.ignores(scope, message.command())
                        || message.is_abandoned()
                        || self.only_acknowledges(scope, c, message)
                } else {
                    client.only_cleans_up() && self.changes_nothing(scope, c, n, message)
                        || self.is_last_release(scope, c, n, message)
                }
            })
        };
        let Some((index, is_reply)) = pipe.deliverable(scope.ordered()).find(is_invisible) else {
            return false;
        };
        if is_reply {
            self.reply(scope, c, n, index, &mut Effects::default());
        } else {
            self.run(scope, c, n, index, &mut Effects::default());
        }
        true
    }

    /// Whether running `message` is invisible, now and later.
    fn changes_nothing(&self, scope: &Scope, c: u8, n: u8, message: Message) -> bool {
        let generation = message.generation();
        let node = &self.nodes[usize::from(n)];
        let compares = scope.mutant.is_none_or(|mutant| mutant.compares(message.command()))
            && scope.tasks().calls.are_atomic_and_compare();
        if node.down || node.key == Value::new(c, generation) || !compares {
            return false;
        }
        let pipe = &self.pipes[usize::from(c)][usize::from(n)];
        let of_lease = || pipe.iter().filter(|other| other.generation() == generation);
        let not_run = |command| {
            of_lease().any(|other| other.command() == command && other.answer().is_none())
        };
        if not_run(Command::Set) {
            return false;
        }
        match message.command() {
            Command::Release => !not_run(Command::Extend),
            Command::Extend => {
                // The commands run in order, and the release follows on the same connection.
                let in_order = scope.ordered() && of_lease().all(|other| other.age() == 0);
                let released = self.clients[usize::from(c)].ghost.released
                    [usize::from(generation % 2)]
                .contains(n);
                scope.script_extends_by(c) == Extend::Touch && in_order && !released
            }
            Command::Set | Command::Kill => false,
        }
    }
}
