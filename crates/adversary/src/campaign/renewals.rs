//! The scenarios with a fault at a renewal.
//!
//! A job that is much shorter than its TTL sends no renewal. A *stall* then makes one due: the program is stopped until
//! its lease has nearly ended.

use super::choice::{Choice, at_renewal, at_work, choose, first};
use super::scenarios::Planner;
use crate::log::Micros;
use crate::oracles::requirements::Aim;
use crate::profile::{Lock, Sample};
use crate::{Fault, Hazard, Plan, Role, Step};

/// The renewal that a fault is to meet.
#[derive(Clone, Copy)]
enum Renewal {
    /// A renewal that the job sends by itself.
    Regular(Choice),
    /// The first renewal after a stall at this step of work. With `has_fallback`, a later step will do too.
    AfterStall { step: Choice, has_fallback: bool },
}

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
    /// Delays a renewal until the release, to see whether the release waits for the renewer. A renewer that never stops
    /// needs no fault, because the undisturbed runs show it.
    pub(super) fn race_renewal_with_release(&mut self) {
        let (choice, plans) = self.plans_that_hold_a_renewal();
        self.add_alternatives(vec![self.aim(Hazard::RenewalAfterOwnRelease)], choice, &plans);
        self.without_fault(Hazard::RenewerNeverStops);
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

    /// Lets a renewal fail in four ways: a rival has taken the key, the server is silent, it answers with an error, or
    /// it has lost the key. Whether the work then stops shows only in a job that would outlast its lease. Without such
    /// a job, those hazards are not checked, but any renewal still shows whether it changes a rival's key, as by
    /// extending its TTL, or creates a lost one.
    pub(super) fn fail_renewals(&mut self) {
        let outlasted = self.renewals_that_work_outlasts();
        let any = [self.any_renewal()];
        let renewals = if outlasted.is_empty() { &any[..] } else { &outlasted[..] };
        let needed = self.lock.ttl.unwrap_or(0) + self.profile.work.time_to_notice();
        let aim_if = |has_job: bool, hazard| {
            self.aim_unless(hazard, (!has_job).then(|| self.program.too_short(needed)))
        };
        let ignores_refusal = aim_if(!outlasted.is_empty(), Hazard::WorksAfterRefusedRenewal);
        let ignores_expiry = aim_if(!outlasted.is_empty(), Hazard::WorksAfterExpiry);
        // After a stall, a renewer has no time for a second try, so it would only seem dead.
        let has_regular = outlasted.iter().any(|it| matches!(it, Renewal::Regular(_)));
        let dies = aim_if(has_regular, Hazard::RenewerDies);

        let renews_rival = self.aim(Hazard::RenewsAnothersLock);
        self.fail_each(Fault::Steal, renewals, &[renews_rival, ignores_refusal]);
        if self.lock.is_renewed() {
            self.repeat_without_majority(Fault::Steal);
        }
        self.fail_each(Fault::Partition, renewals, &[ignores_expiry]);
        self.fail_each(Fault::Refusal, renewals, &[dies]);
        self.fail_each(Fault::Amnesia, &any, &[self.aim(Hazard::RenewalRecreatesKey)]);
        self.without_fault(Hazard::ExpiresDespiteRenewals);
    }

    /// Renewals after whose failure the work would outlast its lease for long enough to be noticed: at most one for
    /// each phase of the job. If no job is so long, a stall first uses up most of the lease, provided that the TTL is
    /// short enough to wait for.
    fn renewals_that_work_outlasts(&self) -> Vec<Renewal> {
        let lock = self.lock;
        let notice = self.profile.work.time_to_notice();
        let regular = at_renewal(lock, notice);
        if !regular.is_empty() || self.program.expires_in_time().is_err() {
            return regular.into_iter().map(Renewal::Regular).collect();
        }
        let rest = lock.stall_margin() + notice;
        let with_two_spare_steps = at_work(lock, rest + 2 * self.profile.work.gap);
        let after_stall =
            |step| Renewal::AfterStall { step, has_fallback: with_two_spare_steps.contains(&step) };
        at_work(lock, rest).into_iter().map(after_stall).collect()
    }

    /// A renewal for a fault that needs no work after it: the first one of a renewed lease. If the lock is renewed only
    /// after a stall, the program is stalled at its first step.
    fn any_renewal(&self) -> Renewal {
        let lock = self.lock;
        let with_work = choose(lock, |lease| lease.steps > 0, |_| true);
        if let Some(step) = with_work.filter(|_| lock.renews_after_stall) {
            return Renewal::AfterStall { step, has_fallback: true };
        }
        Renewal::Regular(choose(lock, |lease| lease.renewals > 0, |_| true).unwrap_or(first(lock)))
    }

    /// Adds a scenario with this fault for each of the `renewals`. A stall at one of the first steps may come before
    /// the renewer has set its timer, and then makes no renewal due. So where the job allows it, an alternative plan
    /// stalls two steps later.
    fn fail_each(&mut self, fault: Fault, renewals: &[Renewal], aims: &[(Hazard, Aim)]) {
        let after_stall =
            |at: Choice| vec![at.step(Fault::Stall, Role::Work), Step::first(fault, Role::Renew)];
        for &renewal in renewals {
            let (choice, plans) = match renewal {
                Renewal::Regular(choice) => (choice, vec![vec![choice.step(fault, Role::Renew)]]),
                Renewal::AfterStall { step, has_fallback: false } => {
                    (step, vec![after_stall(step)])
                }
                Renewal::AfterStall { step, has_fallback: true } => {
                    let later = Choice { number: step.number + 2, ..step };
                    (step, vec![after_stall(step), after_stall(later)])
                }
            };
            self.add_alternatives(aims.to_vec(), choice, &plans);
        }
    }
}
