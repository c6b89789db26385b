//! Which plans to play with several copies.

use super::Campaign;
use super::choice::{Choice, at_work, choose, first};
use super::runner::Player;
use super::scenarios::{Planner, Scenario};
use super::tally::Tally;
use crate::log::Admission;
use crate::oracles::failed_waiter::{can_show_failed_waiter, have_all_succeeded};
use crate::oracles::requirements::{Aim, ONLY_COPIES, checkable};
use crate::play::Play;
use crate::profile::{Exclusion, Sample};
use crate::schedule::Target;
use crate::verdict::Outcome;
use crate::{Fault, Hazard, Plan, Profile, Role, Schedule, Step};

pub(super) fn plan(choice: Choice, steps: &[Step]) -> Plan {
    Plan { skip: choice.skip, ..Plan::together(steps) }
}

impl<P: Player> Campaign<'_, P> {
    /// A copy that also fails when it starts after another has ended does not fail because it has waited.
    pub(super) fn rule_out_failure_without_waiting(
        &self,
        profile: &Profile,
        lock: usize,
        tally: &mut Tally,
    ) {
        if tally.seen.contains_key(&Hazard::FailsAfterWaiting) {
            let serial = Plan::scheduled(Schedule::new(Admission::Serial, 0));
            if !have_all_succeeded(&self.runner.run(Some(&Play::new(profile, lock, serial)))) {
                tally.seen.remove(&Hazard::FailsAfterWaiting);
            }
        }
    }
}

impl Planner<'_> {
    pub(super) fn together(&mut self) {
        self.aim_at(
            Hazard::ReadBeforeLock,
            self.program.aim(Hazard::ReadBeforeLock),
            Plan::scheduled(Schedule::hold(Target::Attempt, 0)),
        );
        if self.lock.exclusion == Exclusion::Untried {
            // Another lock of the program stands for this one.
            return;
        }
        let pair = plan(first(self.lock), &[]);
        let overlap = self.program.aim(Hazard::TwoHolders);
        self.aim_at(Hazard::KeyPerInstance, self.program.aim(Hazard::KeyPerInstance), pair.clone());
        self.aim_at(Hazard::TwoHolders, overlap.clone(), pair);
        if self.lock.is_opaque && overlap.is_ok() {
            self.aim_at(
                Hazard::NoTtl,
                checkable(),
                Plan::together(&[Step::first(Fault::Kill, Role::Work)]),
            );
        }
        if overlap.is_ok() && self.profile.work.pace > 0 {
            self.add_extra(Plan::scheduled(Schedule::new(Admission::Lockstep, 0)));
            self.disturb_holder();
            self.disturb_waiters();
        } else if can_show_failed_waiter(self.profile, self.lock) {
            self.add_extra(Plan::scheduled(Schedule::new(Admission::Lockstep, 0)));
        }
    }

    fn disturb_holder(&mut self) {
        let Some(&choice) = at_work(self.lock, 3 * self.profile.work.pace).first() else { return };
        let at_work = |fault| plan(choice, &[choice.step(fault, Role::Work)]);
        if self.lock.is_opaque {
            // Only an overlap shows these two.
            let aim = self.program.aim(Hazard::TwoHolders);
            self.aim_at(Hazard::WorksAfterPause, aim.clone(), at_work(Fault::Pause));
            self.aim_at(Hazard::WorksAfterExpiry, aim, at_work(Fault::Partition));
        } else if self.program.expires_in_time().is_ok() {
            self.add_extra(at_work(Fault::Pause));
            self.add_extra(at_work(Fault::Blackout));
        }
        self.add_extra(at_work(Fault::Term));
        let is_renewed = |lease: &Sample| lease.renewals > 0 && !self.lock.is_opaque;
        if let Some(choice) = choose(self.lock, is_renewed, |_| true) {
            self.add_extra(plan(choice, &[Step::first(Fault::Reset, Role::Renew)]));
        }
    }

    fn disturb_waiters(&mut self) {
        let lock = self.lock;
        let lag = Step::first(Fault::Lag, Role::Start);
        self.add_extra(plan(first(lock), &[lag.of(1), lag.of(2)]));
        if lock.is_opaque {
            return;
        }
        self.add_extra(plan(first(lock), &[Step::first(Fault::Reset, Role::Acquire).of(1)]));
        if self.profile.servers > lock.nodes.len() {
            // A waiter that cannot reach the servers of the lock may turn to a spare one.
            let outage = Step::first(Fault::Outage, Role::Start).at(lock.nodes.iter().copied());
            self.add_extra(plan(first(lock), &[outage.of(1)]));
        }
    }

    fn aim_at(&mut self, hazard: Hazard, aim: Aim, plan: Plan) {
        match aim {
            Ok(outcome) => {
                let aims = vec![(hazard, outcome)];
                self.agenda.scenarios.push(Scenario { aims, ..Scenario::extra(self.index, plan) });
            }
            Err(outcome) => self.agenda.outcomes.push((hazard, outcome)),
        }
    }

    /// What needs to understand single requests.
    pub(super) fn without_leases(&mut self) {
        let is_open = |hazard: &&Hazard| {
            !hazard.is_users_check()
                && !self.agenda.scenarios.iter().any(|scenario| scenario.aims_at(**hazard))
                && self.agenda.outcomes.iter().all(|(known, _)| known != *hazard)
        };
        let unknown = Outcome::not_checked(ONLY_COPIES, self.profile.more_evidence());
        let rest: Vec<_> =
            Hazard::ALL.iter().filter(is_open).map(|hazard| (*hazard, unknown.clone())).collect();
        self.agenda.outcomes.extend(rest);
    }
}
