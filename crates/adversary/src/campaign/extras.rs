//! More moments for faults. These plans may find any hazard, and make none clean.

use super::choice::{at_renewal, first};
use super::scenarios::{Planner, Scenario};
use crate::log::Micros;
use crate::plan::SLOW_PERCENT;
use crate::profile::Sample;
use crate::{Fault, Hazard, Outcome, Plan, Role, Step};

/// So many later leases of a lock are disturbed at most.
const LATER_LEASES: usize = 3;
/// So many later keys of a group are denied at most.
const LATER_KEYS: usize = 7;

impl Planner<'_> {
    pub(super) fn add_extra(&mut self, plan: Plan) {
        if self.agenda.scenarios.iter().all(|known| known.plans[0] != plan) {
            self.agenda.scenarios.push(Scenario::extra(self.index, plan));
        }
    }

    pub(super) fn extras(&mut self) {
        let lock = self.lock;
        self.at_later_keys();
        if self.program.shows_work().is_err() {
            return;
        }
        let skip = first(lock).skip;
        // A waiter may trust that a key which was gone is still gone.
        let tries = [Fault::Busy, Fault::Steal].map(|fault| Step::first(fault, Role::Acquire));
        self.add_extra(Plan::alone(skip, &tries));
        if !self.profile.data_nodes.is_empty() {
            self.add_extra(Plan::alone(skip, &[Step::first(Fault::Outage, Role::Acquire)]));
        }
        let Some(ttl) = lock.ttl.filter(|_| self.program.expires_in_time().is_ok()) else { return };
        let notice = self.profile.work.time_to_notice();
        let partition = Step::first(Fault::Partition, Role::Renew);
        let slow = |role| Step::first(Fault::SlowReply, role);
        // A client that counts from the reply believes in its lease for too long.
        let excess =
            lock.longest(|lease| lease.last_step) + ttl * SLOW_PERCENT / 100 - ttl - notice;
        if excess.abs() < self.profile.work.pace / 2 && lock.interval.is_none() {
            // Milliseconds would decide whether enough steps are late.
            let reason = "the job ends just when its work after a slow reply would begin to show";
            let outcome = Outcome::not_checked(reason, "let it take two more steps");
            let outcome = Outcome { is_out_of_reach: true, ..outcome };
            self.agenda.outcomes.push((Hazard::WorksAfterExpiry, outcome));
        } else if excess > 0 {
            let steps = [slow(Role::Acquire), partition];
            self.add_extra(Plan::alone(skip, &steps[..1 + usize::from(lock.interval.is_some())]));
        }
        let (Some(choice), Some(interval)) =
            (at_renewal(lock, notice).first().copied(), lock.interval)
        else {
            return self.at_later_leases(notice, None);
        };
        self.add_extra(Plan::alone(
            choice.skip,
            &[choice.step(Fault::SlowReply, Role::Renew), partition],
        ));
        // A timer may not be set again, so the last renewal whose loss the work outlasts gets a fault too.
        let spare = lock
            .leases()
            .map(|lease| lease.last_step - ttl - notice)
            .filter(|spare| *spare > 0)
            .min();
        let number = choice.number.max((spare.unwrap_or(0) / interval.max(1)) as u32 + 1);
        let late = |fault| Step { number: Some(number), ..Step::first(fault, Role::Renew) };
        self.add_extra(Plan::alone(choice.skip, &[late(Fault::Partition)]));
        self.add_extra(Plan::alone(choice.skip, &[choice.step(Fault::Outage, Role::Renew)]));
        self.at_later_leases(notice, Some(ttl + notice));
    }

    /// Of the keys that a job holds together, any may be the one that is denied.
    fn at_later_keys(&mut self) {
        let Some(run) = self.lock.samples.first().filter(|_| !self.profile.is_service()) else {
            return;
        };
        let mut later =
            (0..run.len()).filter(|index| run[*index].is_nested && run[*index].is_released);
        for skip in later.by_ref().take(LATER_KEYS) {
            self.add_extra(Plan::alone(skip, &[Step::first(Fault::Steal, Role::Acquire)]));
        }
        if later.next().is_some() {
            let reason = format!(
                "only the first {} of the keys that it holds together were denied",
                LATER_KEYS + 1
            );
            self.agenda.outcomes.push((Hazard::KeyLeft, Outcome::out_of_reach(reason)));
        }
    }

    /// Later leases may come from other code. `renewed` is how long work must last to outlive a failed renewal.
    fn at_later_leases(&mut self, notice: Micros, renewed: Option<Micros>) {
        let lock = self.lock;
        let Some(run) = lock.samples.first().filter(|_| lock.is_steady() && !lock.is_concurrent)
        else {
            return;
        };
        let lasts = |lease: &Sample| lease.last_step - lease.first_step >= notice;
        let long: Vec<usize> = (0..run.len()).filter(|index| lasts(&run[*index])).collect();
        let is_new = |position: &usize| {
            let is_alike = |earlier: &usize| {
                run[*earlier].phases.keys().eq(run[long[*position]].phases.keys())
            };
            *position + 1 == long.len() || !long[..*position].iter().any(is_alike)
        };
        for skip in (1..long.len()).filter(is_new).take(LATER_LEASES).map(|position| long[position])
        {
            self.add_extra(Plan::alone(skip, &[Step::first(Fault::Pause, Role::Work)]));
            if renewed.is_some_and(|needed| run[skip].last_step > needed && run[skip].renewals > 0)
            {
                self.add_extra(Plan::alone(skip, &[Step::first(Fault::Partition, Role::Renew)]));
            }
        }
    }
}
