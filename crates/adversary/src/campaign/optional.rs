//! Optional scenarios, which play faults at further moments. They can find any hazard, but cannot make one clean.

use super::choice::{Choice, at_renewal, first};
use super::scenarios::{Planner, Scenario, at_attempt};
use crate::log::Micros;
use crate::plan::SLOW_PERCENT;
use crate::profile::Sample;
use crate::{Fault, Hazard, Outcome, Plan, Role, Step};

/// So many later leases of a lock are disturbed at most.
const LATER_LEASES: usize = 3;
/// So many later keys of a group are denied at most.
const LATER_KEYS: usize = 7;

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
        self.fail_attempts();
        let Some(ttl) = lock.ttl.filter(|_| self.program.expires_in_time().is_ok()) else { return };
        self.slow_down_grant(ttl);
        let notice = self.profile.work.time_to_notice();
        let outlasted_renewal = at_renewal(lock, notice).first().copied().zip(lock.interval);
        if let Some((choice, interval)) = outlasted_renewal {
            self.disturb_renewals(choice, ttl, interval);
        }
        self.disturb_later_leases(outlasted_renewal.map(|_| ttl + notice));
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

    /// Lets attempts fail in two more ways. A rival that leaves and comes back catches a waiter which ignores the
    /// answer to its second try. And if the program keeps data in Redis, the usual fault `down` spares the requests for
    /// that, so a full outage is played too.
    fn fail_attempts(&mut self) {
        let skip = first(self.lock).skip;
        self.add_optional(Plan::alone(skip, &[Fault::Busy, Fault::Steal].map(at_attempt)));
        if !self.profile.data_nodes.is_empty() {
            self.add_optional(Plan::alone(skip, &[at_attempt(Fault::Outage)]));
        }
    }

    /// Slows down the reply to a grant, to catch a client that counts its TTL from the reply and so believes in its
    /// lease for too long. A renewal would hide that, so the first one gets no answer. The scenario is played only if
    /// the job then outlasts its real lease for long enough to be noticed. If that is a close call and the lock has no
    /// regular renewals, `works_after_expiry` is not checked instead.
    fn slow_down_grant(&mut self, ttl: Micros) {
        let lock = self.lock;
        let work = &self.profile.work;
        let end_of_work = ttl * SLOW_PERCENT / 100 + lock.longest(|lease| lease.last_step);
        let excess = end_of_work - ttl - work.time_to_notice();
        if excess.abs() < work.pace / 2 && lock.interval.is_none() {
            // Milliseconds would decide whether enough steps are late, so no verdict is given.
            let reason = "the job ends just when its work after a slow reply would begin to show";
            let outcome = Outcome::not_checked(reason, "let it take two more steps");
            let outcome = Outcome { is_out_of_reach: true, ..outcome };
            self.agenda.outcomes.push((Hazard::WorksAfterExpiry, outcome));
        } else if excess > 0 {
            let mut steps = vec![at_attempt(Fault::SlowReply)];
            steps.extend(lock.interval.map(|_| Step::first(Fault::Partition, Role::Renew)));
            self.add_optional(Plan::alone(first(lock).skip, &steps));
        }
    }

    /// Lets a lease expire in three more ways, each of which catches a client that survives a plain partition. `choice`
    /// is a renewal whose failure the work outlasts.
    fn disturb_renewals(&mut self, choice: Choice, ttl: Micros, interval: Micros) {
        // A client may count its TTL from the reply to a renewal.
        let slow = choice.step(Fault::SlowReply, Role::Renew);
        let partition = Step::first(Fault::Partition, Role::Renew);
        self.add_optional(Plan::alone(choice.skip, &[slow, partition]));
        // A client may not restart its expiry timer after a renewal. So the last renewal whose failure the work still
        // outlasts gets a partition too.
        let notice = self.profile.work.time_to_notice();
        let spare_times = self.lock.leases().map(|lease| lease.last_step - ttl - notice);
        let spare = spare_times.filter(|spare| *spare > 0).min().unwrap_or(0);
        let late =
            Choice { number: choice.number.max((spare / interval.max(1)) as u32 + 1), ..choice };
        self.add_optional(Plan::alone(choice.skip, &[late.step(Fault::Partition, Role::Renew)]));
        // A client may handle timeouts, but not refused connections.
        self.add_optional(Plan::alone(choice.skip, &[choice.step(Fault::Outage, Role::Renew)]));
    }

    /// Pauses the program in a few of its later leases, because those may be taken by other code with mistakes of its
    /// own. A lease whose work lasts for `outlasts_renewal` also gets a partition at its first renewal.
    fn disturb_later_leases(&mut self, outlasts_renewal: Option<Micros>) {
        let lock = self.lock;
        // A plan finds a lease by its position, so all runs must have the same leases in the same order.
        let Some(run) = lock.samples.first().filter(|_| lock.is_steady() && !lock.is_concurrent)
        else {
            return;
        };
        for skip in later_leases(run, self.profile.work.time_to_notice()) {
            self.add_optional(Plan::alone(skip, &[Step::first(Fault::Pause, Role::Work)]));
            let lease = &run[skip];
            if lease.renewals > 0 && outlasts_renewal.is_some_and(|needed| lease.last_step > needed)
            {
                self.add_optional(Plan::alone(skip, &[Step::first(Fault::Partition, Role::Renew)]));
            }
        }
    }
}

/// The positions of a few later leases in a `run` that may come from other code than the first. Only leases whose work
/// lasts for `notice` count, and the first of those has scenarios already. A later one is chosen if its kinds of steps
/// differ from those of each earlier one, or if it is the last.
fn later_leases(run: &[Sample], notice: Micros) -> Vec<usize> {
    let lasts = |lease: &Sample| lease.last_step - lease.first_step >= notice;
    let long: Vec<usize> = (0..run.len()).filter(|index| lasts(&run[*index])).collect();
    let is_chosen = |position: &usize| {
        let has_same_steps =
            |earlier: &usize| run[*earlier].phases.keys().eq(run[long[*position]].phases.keys());
        *position + 1 == long.len() || !long[..*position].iter().any(has_same_steps)
    };
    (1..long.len()).filter(is_chosen).take(LATER_LEASES).map(|position| long[position]).collect()
}
