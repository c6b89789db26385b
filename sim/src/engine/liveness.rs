//! The end of a run: all faults end, and the lock must work again.

use leasehold_world::{Property, Step, Violation, WorldTime};

use super::Engine;
use crate::clock::{NANOS, TrueTime};

/// The maximum number of steps from the end of all faults until the last client holds the lock.
const MAX_STEPS_AFTER_FAULTS: u32 = 20_000;

impl<I: WorldTime, const N: usize, const C: usize> Engine<'_, I, N, C> {
    /// Runs the [calm phase](leasehold_world::calm) of a described lock. Its steps count neither for the digest nor
    /// for the statistics.
    pub(super) fn test_progress(&mut self) {
        let scope = &self.plan.scope;
        if scope.settings().calm.is_none() || self.has_outgrown_model() {
            return;
        }
        let mut step = Step::Heal(self.clients() - 1);
        for number in 1..=MAX_STEPS_AFTER_FAULTS {
            debug_assert!(self.permits(&step), "seed {}: {step}", self.plan.seed);
            self.world.apply(scope, step);
            if self.world.violations.contains(Violation::PipeFull) {
                return;
            }
            self.stats.after_calm_step(&self.world, scope, number);
            if let Some(steps) = &mut self.recording {
                steps.push(step.to_line(scope));
            }
            let Some(next) = self.next_calm_step() else {
                return self.stats.end_calm(self.world.recovery.waiter, scope);
            };
            step = next;
        }
        self.stats.cut_off_calm();
    }

    fn next_calm_step(&mut self) -> Option<Step<I, N, C>> {
        self.choices.clear();
        self.world.healing_steps(&self.plan.scope, &mut self.choices);
        if !self.choices.is_empty() {
            return Some(self.choices[self.rng.below(self.choices.len() as i64) as usize]);
        }
        let by = I::at(self.world.next_pause_in_calm(&self.plan.scope)?);
        Some(Step::Advance { nodes: [by; N], clients: [by; C] })
    }

    /// Tests the liveness of the built-in lock: all faults end, all clients but one die, and the network delivers its
    /// remaining messages. Then the last client must acquire the lock within a bound.
    pub(super) fn test_liveness(&mut self) {
        if self.world.faults.heals == 0 {
            return;
        }
        let survivor = usize::from(self.clients() - 1);
        self.client_clocks[survivor].is_stopped = false;
        self.take(Step::Heal(survivor as u8));
        let last_step = self.stats.steps() + MAX_STEPS_AFTER_FAULTS;
        let mut ticks_left = 4 * self.plan.scope.config.ttl();
        while self.stats.steps() < last_step {
            self.choices.clear();
            self.world.healing_steps(&self.plan.scope, &mut self.choices);
            if !self.choices.is_empty() {
                let step = self.choices[self.rng.below(self.choices.len() as i64) as usize];
                self.take(step);
            } else if I::IN_TICKS && ticks_left > 0 {
                ticks_left -= 1;
                self.advance_to(self.end_of_instant());
            } else if I::IN_TICKS
                || self.world.clients[survivor].ghost.served
                || !Property::BoundedAcquire.holds(&self.world, &self.plan.scope)
            {
                return;
            } else {
                self.advance_to(self.next_change(survivor));
            }
        }
    }

    /// Returns when the last client should try again: when a key expires, or when a restart guard
    /// or a deadline ends.
    fn next_change(&self, survivor: usize) -> TrueTime {
        let scope = &self.plan.scope;
        let client = &self.world.clients[survivor];
        let keys = self.world.nodes.iter().zip(&self.node_clocks);
        let keys = keys
            .filter(|(node, _)| !node.key.is_none())
            .map(|(node, clock)| clock.until(node.gone_at.since(node.now)));
        let own = self.world.guarded_until[survivor].iter().copied().chain(client.next_due(scope));
        let own = own.map(|at| self.client_clocks[survivor].until(at.since(client.now)));
        let soonest = keys.chain(own).filter(|&after| after > 0).min();
        self.now + soonest.unwrap_or(scope.config.ttl() * NANOS)
    }
}
