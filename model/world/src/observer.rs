//! Updates the ghost variables, and checks the properties about single steps. No program reads the
//! results.

use leasehold_protocol::Command;

use crate::effects::Violation;
use crate::message::{Message, Value};
use crate::scope::Scope;
use crate::time::WorldTime;
use crate::world::World;

impl<I: WorldTime, const N: usize, const C: usize> World<I, N, C> {
    /// Records the violations of a command that has run at a node.
    pub(crate) fn check_execution(
        &mut self,
        scope: &Scope,
        c: u8,
        n: u8,
        (message, value): (Message, Value),
        (before, changed_others): (Value, bool),
    ) {
        let command = message.command();
        let calls = &scope.tasks().calls;
        let stores = self.nodes[usize::from(n)].key == value;
        let compares = matches!(command, Command::Extend | Command::Release);
        if compares && changed_others && !before.is_none() {
            self.violations.insert(Violation::ForeignKeyTouched);
        }
        let creates = stores && before != value;
        if value == self.tickets.last
            && (creates || command == Command::Set || command == Command::Release)
        {
            self.violations.insert(Violation::AfterHandOver);
        }
        let client = &mut self.clients[usize::from(c)];
        let present = value.generation() == client.generation;
        // The release of a failed try does not end the lease that a later try gets.
        let may_go_on = (calls.retries_acquisition || calls.retries_renewal)
            && present
            && client.task_client().is_some_and(|tasks| !tasks.has_released());
        let Some(released) = client.released_at(value.generation()) else { return };
        match command {
            Command::Release if may_go_on => {}
            Command::Release => released.insert(n),
            Command::Set if stores && released.contains(n) => {
                self.violations.insert(Violation::Orphan);
            }
            Command::Extend if released.contains(n) => {
                self.violations.insert(Violation::ExtendAfterRelease);
                if present {
                    client.ghost.extended_after_release.insert(n);
                }
                // If a late `SET` has stored the value before, it is an orphan and not a zombie.
                if stores && before.is_none() {
                    // The release by a failed renewal is not that of the stop.
                    let has_stopped = !present || client.is_past_stop(scope);
                    let is_awaited = scope.is_custom() && present && client.renewing();
                    let is_abandoned = calls.cancel_abandons_renewal && message.age() == 0;
                    self.violations.insert(if has_stopped && (is_awaited || is_abandoned) {
                        Violation::Revival
                    } else {
                        Violation::Zombie
                    });
                }
            }
            Command::Set | Command::Extend | Command::Kill => {}
        }
    }

    /// Updates the ghost variables after a step.
    pub(crate) fn observe(&mut self, scope: &Scope) {
        let believes: [bool; C] = std::array::from_fn(|c| self.clients[c].believes());
        let believers: u32 = believes.iter().map(|&believes| u32::from(believes)).sum();
        let rival_may_believe = self.rival_may_believe(scope, 0);
        for (c, client) in self.clients.iter_mut().enumerate() {
            let over = !client.may_believe();
            let releasing = client.releasing();
            let other = rival_may_believe || believers > u32::from(believes[c]);
            let ghost = &mut client.ghost;
            if self.recovery.survivor() == Some(c as u8)
                && believes[c]
                && scope.settings().calm.is_none()
            {
                ghost.served = true;
                self.recovery.waited = I::default();
            }
            // Clear the flags when the lease is over, because they can no longer matter.
            ghost.believed = !over && (ghost.believed || believes[c]);
            ghost.other_believed =
                !over && (ghost.other_believed || ghost.believed && !believes[c] && other);
            if !releasing {
                ghost.releasing_for = I::default();
            }
        }
    }
}
