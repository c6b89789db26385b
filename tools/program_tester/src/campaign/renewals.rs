//! The scenarios in which a renewal races with the release.
//!
//! A job that is much shorter than its TTL sends no renewal. A *stall* then makes one due: the program is stopped until
//! its lease has nearly ended.

use super::choice::{Choice, choose};
use super::scenarios::{Planner, Scenario};
use crate::log::Micros;
use crate::profile::{Lock, Sample};
use crate::{Experiment, Fault, Hazard, Plan, Role, Step};

/// The plans that show whether a lock is renewed at all, if its jobs are too short to tell. Each stalls the program
/// until its lease has nearly ended, when any renewer must act. There are none if the answer is known, if the TTL is
/// too long to wait for, or if no step of work shows at which to stall.
pub(super) fn stalls_to_find_renewals(lock: &Lock, longest_ttl: Micros) -> Vec<Plan> {
    let can_wait = lock.ttl.is_some_and(|ttl| ttl <= longest_ttl);
    let is_unknown = !lock.is_renewed() && !lock.outlasts_renewal();
    let has_work = |lease: &Sample| lease.steps > 0 && lease.first_step < lease.length;
    let Some(first) = choose(lock, |_| true, has_work).filter(|_| can_wait && is_unknown) else {
        return Vec::new();
    };
    // At the first step, the renewer's thread may not have set its timer yet. So another plan stalls in the middle.
    let steps = lock.samples.iter().filter_map(|run| Some(run.get(first.skip)?.steps as u32));
    let middle = steps.min().map(|steps| u32::midpoint(2, steps)).filter(|middle| *middle > 1);
    let choices = [first].into_iter().chain(middle.map(|number| Choice { number, ..first }));
    choices.map(|it| Plan::alone(it.skip, &[it.step(Fault::Stall, Role::Work)])).collect()
}

impl Planner<'_> {
    /// Delays a renewal until the release, to see whether the release waits for the renewer: once within the lease, and
    /// once for long enough to end a wait with a timeout. Two other hazards of a renewer show in the undisturbed runs.
    pub(super) fn race_renewal_with_release(&mut self) {
        self.without_fault(Hazard::RenewerNeverStops);
        self.without_fault(Hazard::ExpiresDespiteRenewals);
        let (choice, mut plans) = self.plans_that_hold_a_renewal();
        let brief = self.scenario(vec![self.aim(Hazard::RenewalAfterOwnRelease)], choice, &plans);
        if brief.aims.is_empty() {
            return;
        }
        let read_as = |fault, scenario| Scenario {
            experiment: Some(Experiment::LastRenewal(fault)),
            ..scenario
        };
        self.agenda.scenarios.push(read_as(Fault::Hold, brief));
        plans.retain(|steps| steps.iter().all(|step| step.number.is_some()));
        plans
            .iter_mut()
            .filter_map(|steps| steps.last_mut())
            .for_each(|hold| hold.fault = Fault::LongHold);
        let long = read_as(Fault::LongHold, self.scenario(Vec::new(), choice, &plans));
        self.agenda.scenarios.extend((!self.profile.ignores_work).then_some(long));
    }

    /// Plans in which a renewal is still on its way when the work ends, with the one most likely to hit first. The
    /// renewal must be one of the last, or the lease would expire while it is held.
    fn plans_that_hold_a_renewal(&self) -> (Choice, Vec<Vec<Step>>) {
        let lock = self.lock;
        let is_renewed =
            |lease: &Sample| lease.is_released && (lease.renewals > 0 || lock.renews_after_stall);
        let skip = choose(lock, is_renewed, |_| true).map_or(0, |choice| choice.skip);
        let (late_step, last_renewal) = self.end_of_job(skip);
        let hold = |number| Step { number, ..Step::first(Fault::Hold, Role::Renew) };
        let stall =
            |number| Step { number: Some(number), ..Step::first(Fault::ShortStall, Role::Work) };
        let hold_after_stall = |step| vec![stall(step), hold(Some(1))];
        let hold_last = || vec![hold(Some(last_renewal))];
        let hold_each = || vec![hold(None)];
        let (hits, plans) = if lock.is_released_at_shutdown() && lock.interval.is_some() {
            // A leader gets SIGTERM as soon as a renewal is held, so any renewal will do.
            (1, vec![vec![hold(Some(1))]])
        } else if lock.renews_after_stall {
            // The job is too short for a renewal, unless a stall makes one due.
            (1, vec![hold_after_stall(late_step.unwrap_or(1))])
        } else if lock.is_steady() {
            // A stall just before the end of the job makes a renewal due at the best moment.
            let stalled = late_step.map(hold_after_stall);
            (1, stalled.into_iter().chain([hold_last(), hold_each()]).collect())
        } else {
            // If jobs vary in length, any renewal may be the last.
            (2, vec![hold_each(), hold_last(), hold_each()])
        };
        (Choice { skip, number: 1, hits }, plans)
    }

    /// For the lease after `skip` others: the number of one of its last steps of work, and that of its last renewal.
    /// Every undisturbed run with that lease has reached both, except that the renewal's number is at least 1. There is
    /// no such step if several keys are held at once and the steps name none, since they cannot then be counted for one
    /// lease.
    fn end_of_job(&self, skip: usize) -> (Option<u32>, u32) {
        let lock = self.lock;
        let leases = lock.samples.iter().filter_map(|run| {
            // Of jobs that run side by side, only the longest reaches its last step and its last renewal.
            if lock.is_concurrent {
                run.iter().max_by_key(|lease| lease.length)
            } else {
                run.get(skip)
            }
        });
        let late_step = leases.clone().map(|lease| lease.late_step).min().flatten();
        let last_renewal = leases.map(|lease| lease.renewals).min().unwrap_or(0).max(1);
        (late_step.filter(|_| self.profile.can_attribute(lock)), last_renewal)
    }
}
