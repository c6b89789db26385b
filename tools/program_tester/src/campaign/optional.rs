//! Optional scenarios, which play faults at further moments. They can find any hazard, but cannot make one clean.

use super::choice::{at_work, first};
use super::scenarios::{Planner, Scenario, at_attempt};
use crate::{Fault, Hazard, Lock, Outcome, Plan, Role, Step};

/// So many later keys of a group are denied at most.
const LATER_KEYS: usize = 7;

/// The plan for one copy in which no refused renewal can stop the work, if `plan` only pauses the holder of a lock that
/// is renewed.
///
/// A job without a deadline stops only when a renewal is refused. After a pause, that renewal is mostly overdue, so the
/// job stops at once. It works on beside the next holder only if the answer is slow.
pub(super) fn with_late_renewer(lock: &Lock, plan: &Plan) -> Option<Plan> {
    let [pause @ Step { fault: Fault::Pause, copy: 0, .. }] = plan.steps[..] else { return None };
    let unanswered = Step::first(Fault::Partition, Role::Renew);
    lock.is_renewed().then(|| Plan::alone(plan.skip, &[pause, unanswered]))
}

impl Planner<'_> {
    /// Adds an optional scenario, unless another scenario already begins with the same plan.
    pub(super) fn add_optional(&mut self, plan: Plan) {
        if self.agenda.scenarios.iter().all(|known| known.plans[0] != plan) {
            self.agenda.scenarios.push(Scenario::optional(self.index, plan));
        }
    }

    /// Adds the optional scenarios for one copy. All but the first kind look for work without a lease, and so need
    /// steps of work. Those that let a lease expire also need a TTL that is short enough to wait for.
    pub(super) fn optional_scenarios(&mut self) {
        let lock = self.lock;
        self.deny_later_keys();
        if self.program.shows_work().is_err() {
            return;
        }
        // A rival that leaves and comes back catches a waiter which ignores the answer to its second try.
        self.add_optional(Plan::alone(
            first(lock).skip,
            &[Fault::Busy, Fault::Steal].map(at_attempt),
        ));
        if lock.ttl.is_none() || self.program.expires_in_time().is_err() {
            return;
        }
        for choice in at_work(lock, self.profile.work.time_to_notice()) {
            let pause = Plan::alone(choice.skip, &[choice.step(Fault::Pause, Role::Work)]);
            if let Some(plan) = with_late_renewer(lock, &pause) {
                self.add_optional(plan);
            }
        }
        for skip in Vec::from_iter(self.later_leases().into_iter().map(|(skip, _)| skip)) {
            self.add_optional(Plan::alone(skip, &[Step::first(Fault::Pause, Role::Work)]));
        }
    }

    /// For a job that holds several keys of this lock together: denies each key after the first in turn, to see whether
    /// the job releases those that it already has. If it holds too many to try them all, `key_left` is not checked. A
    /// service is left out, since a forgotten key shows only at an exit.
    fn deny_later_keys(&mut self) {
        let Some(run) = self.lock.samples.first().filter(|_| !self.profile.is_service()) else {
            return;
        };
        let mut later =
            (0..run.len()).filter(|index| run[*index].is_nested && run[*index].is_released);
        for skip in later.by_ref().take(LATER_KEYS) {
            self.add_optional(Plan::alone(skip, &[at_attempt(Fault::Steal)]));
        }
        if later.next().is_some() {
            let reason = format!(
                "only the first {} of the keys that it holds together were denied",
                LATER_KEYS + 1
            );
            self.agenda.outcomes.push((Hazard::KeyLeft, Outcome::out_of_reach(reason)));
        }
    }
}
