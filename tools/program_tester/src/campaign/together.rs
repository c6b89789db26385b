//! Which plans to play with several copies.

use strum::IntoEnumIterator;

use super::Campaign;
use super::choice::{Choice, at_work, choose, first};
use super::scenarios::{Planner, Scenario};
use super::tally::Tally;
use crate::log::Admission;
use crate::oracles::failed_waiter::{can_show_failed_waiter, have_all_succeeded};
use crate::oracles::requirements::{Aim, ONLY_COPIES, checkable};
use crate::profile::play::Play;
use crate::profile::{Exclusion, Sample};
use crate::results::Outcome;
use crate::schedule::Target;
use crate::{Fault, Hazard, Plan, Profile, Role, Schedule, Step};

/// A plan with these faults for two copies, or for as many as the faults name, at the lease of `choice`.
pub(super) fn plan_for_copies(choice: Choice, steps: &[Step]) -> Plan {
    Plan { skip: choice.skip, ..Plan::together(steps) }
}

impl Campaign<'_> {
    /// Takes back a finding of `fails_after_waiting` if the wait is not its cause. The two copies are run once more,
    /// one after the other. If one fails then too, it fails because another has run before it, whether or not it has
    /// waited.
    pub(super) fn rule_out_failure_without_waiting(
        &self,
        profile: &Profile,
        lock: usize,
        tally: &mut Tally,
    ) {
        if tally.seen.contains_key(&Hazard::FailsAfterWaiting) {
            let serial = Plan::scheduled(Schedule::new(Admission::Serial, 0));
            if !have_all_succeeded(&self.runner.run(Some(&Play::new(profile, lock, serial)))) {
                tally.dismiss(Hazard::FailsAfterWaiting);
            }
        }
    }
}

impl Planner<'_> {
    /// Adds the scenarios with several copies: one that holds a copy before its first attempt, to find a read before
    /// the lock, and plain runs of two copies, to see whether they lock the same key and keep each other out. If an
    /// overlap of their work would show, further scenarios play lockstep, and disturb the holder and the waiters. A
    /// lock at which no copies have met, because another stands for it, gets only the first scenario.
    pub(super) fn with_copies(&mut self) {
        let hold_attempt = Plan::scheduled(Schedule::hold(Target::Attempt, 0));
        self.aim_at(Hazard::ReadBeforeLock, self.program.aim(Hazard::ReadBeforeLock), hold_attempt);
        if self.lock.exclusion == Exclusion::Untried {
            // Copies have met at another lock of the program, which stands for this one.
            return;
        }
        let pair = plan_for_copies(first(self.lock), &[]);
        let overlap = self.program.aim(Hazard::TwoHolders);
        self.aim_at(Hazard::KeyPerInstance, self.program.aim(Hazard::KeyPerInstance), pair.clone());
        self.aim_at(Hazard::TwoHolders, overlap.clone(), pair);
        if self.lock.is_opaque && overlap.is_ok() {
            // The TTL of an opaque lock cannot be read. Only a takeover after a crash shows that it has one.
            let crash = Plan::together(&[Step::first(Fault::Kill, Role::Work)]);
            self.aim_at(Hazard::NoTtl, checkable(), crash);
        }
        // In lockstep, both copies ask at once. That catches a lock that is checked and then set, and makes one wait.
        let lockstep = Plan::scheduled(Schedule::new(Admission::Lockstep, 0));
        if overlap.is_ok() && self.profile.work.pace > 0 {
            self.add_optional(lockstep);
            self.disturb_holder();
            self.disturb_waiters();
        } else if can_show_failed_waiter(self.profile, self.lock) {
            self.add_optional(lockstep);
        }
    }

    /// Disturbs the holder while another copy waits, to see whether both then work at once. The holder is sent SIGTERM.
    /// Where the lock allows it, other scenarios pause the holder, cut it off from its servers, or reset its connection
    /// at a renewal. That catches, for example, a shutdown that releases while the work drains. Nothing is added unless
    /// a job goes on for three more steps.
    fn disturb_holder(&mut self) {
        let phases = at_work(self.lock, 3 * self.profile.work.pace);
        let Some(&choice) = phases.first() else { return };
        let at_work = |fault| plan_for_copies(choice, &[choice.step(fault, Role::Work)]);
        if self.lock.is_opaque {
            // Without known leases, only an overlap shows these two hazards, so their scenarios are not optional.
            let aim = self.program.aim(Hazard::TwoHolders);
            self.aim_at(Hazard::WorksAfterPause, aim.clone(), at_work(Fault::Pause));
            self.aim_at(Hazard::WorksAfterExpiry, aim, at_work(Fault::Partition));
        } else if self.program.expires_in_time().is_ok() {
            let later = self.later_leases().into_iter().map(|(skip, _)| Choice {
                skip,
                number: 1,
                hits: 1,
            });
            for phase in Vec::from_iter(phases.into_iter().chain(later)) {
                self.add_optional(plan_for_copies(phase, &[phase.step(Fault::Pause, Role::Work)]));
            }
            self.add_optional(at_work(Fault::Blackout));
        }
        self.add_optional(at_work(Fault::Term));
        let is_renewed = |lease: &Sample| lease.renewals > 0 && !self.lock.is_opaque;
        if let Some(choice) = choose(self.lock, is_renewed, |_| true) {
            self.add_optional(plan_for_copies(choice, &[Step::first(Fault::Reset, Role::Renew)]));
        }
    }

    /// Disturbs the copies that wait for the lock, to see whether one then works beside the holder. Two waiters with
    /// slow requests race each other when the lock becomes free. And a waiter whose attempt is lost with its connection
    /// may take the error for a grant, or delete the holder's key.
    fn disturb_waiters(&mut self) {
        let lock = self.lock;
        let lag = Step::first(Fault::Lag, Role::Start);
        self.add_optional(plan_for_copies(first(lock), &[lag.of(1), lag.of(2)]));
        if lock.is_opaque {
            return;
        }
        let reset = Step::first(Fault::Reset, Role::Acquire);
        self.add_optional(plan_for_copies(first(lock), &[reset.of(1)]));
        if self.profile.servers > lock.nodes.len() {
            // A waiter that cannot reach the servers of the lock may turn to a spare one.
            let outage = Step::first(Fault::Outage, Role::Start).at(lock.nodes.iter().copied());
            self.add_optional(plan_for_copies(first(lock), &[outage.of(1)]));
        }
    }

    /// Adds a scenario with this plan for one hazard. If `aim` says that no run can show the hazard, records that
    /// outcome instead.
    fn aim_at(&mut self, hazard: Hazard, aim: Aim, plan: Plan) {
        match aim {
            Ok(outcome) => {
                let aims = vec![(hazard, outcome)];
                let scenario = Scenario { aims, ..Scenario::optional(self.index, plan) };
                self.agenda.scenarios.push(scenario);
            }
            Err(outcome) => self.agenda.outcomes.push((hazard, outcome)),
        }
    }

    /// For an opaque lock: marks each hazard as not checked that has neither a scenario nor an outcome so far. Those
    /// hazards need to know what single requests do to the lock. The user's own checks do not, and are left alone.
    pub(super) fn leave_the_rest_unchecked(&mut self) {
        let is_left = |hazard: &Hazard| {
            !hazard.is_users_check()
                && !self.agenda.scenarios.iter().any(|scenario| scenario.aims_at(*hazard))
                && self.agenda.outcomes.iter().all(|(known, _)| known != hazard)
        };
        let unknown = Outcome::not_checked(ONLY_COPIES, self.profile.more_evidence());
        let rest: Vec<_> =
            Hazard::iter().filter(is_left).map(|hazard| (hazard, unknown.clone())).collect();
        self.agenda.outcomes.extend(rest);
    }
}
