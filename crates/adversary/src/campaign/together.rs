//! Which plans to play with several copies.

use super::choice::{Choice, at_work, choose, first};
use super::scenarios::{Aim, Planner, SHOW_WORK, Scenario, no_work, open};
use crate::profile::{Exclusion, Sample};
use crate::verdict::Outcome;
use crate::{Fault, Hazard, Plan, Role, Step};

pub(super) fn plan(choice: Choice, steps: &[Step]) -> Plan {
    Plan { skip: choice.skip, ..Plan::together(steps) }
}

impl Planner<'_> {
    pub(super) fn together(&mut self) {
        let lock = self.lock;
        let pair = plan(first(lock), &[]);
        let (own_keys, overlap) = match &lock.exclusion {
            // Another lock of the program stands for this one.
            Exclusion::Untried => return,
            Exclusion::OwnKeys => {
                (open(), Err(Outcome::without_copies("each has keys of its own")))
            }
            Exclusion::Apart(reason) => {
                let unknown = Outcome::without_copies(reason);
                let own_keys = if lock.has_fresh_keys { unknown.clone() } else { Outcome::clean() };
                (Err(own_keys), Err(unknown))
            }
            Exclusion::Excluded => (Err(Outcome::clean()), self.sees_overlaps()),
        };
        self.aim_at(Hazard::KeyPerInstance, own_keys, pair.clone());
        self.aim_at(Hazard::TwoHolders, overlap.clone(), pair);
        if overlap.is_ok() {
            self.disturb_holder();
            self.disturb_waiters();
        }
    }

    fn sees_overlaps(&self) -> Aim {
        let work = &self.profile.work;
        if !self.lock.has_work() && !work.trails {
            Err(no_work(self.profile))
        } else if !self.profile.can_attribute(self.lock) {
            self.attributes().and_then(Err)
        } else if work.pace == 0 {
            Err(Outcome::not_checked("the work ends too soon", SHOW_WORK))
        } else {
            open()
        }
    }

    fn disturb_holder(&mut self) {
        let Some(&choice) = at_work(self.lock, 3 * self.profile.work.pace).first() else { return };
        let at_work = |fault| plan(choice, &[choice.step(fault, Role::Work)]);
        if self.lock.is_opaque {
            self.aim_at(Hazard::WorksAfterPause, open(), at_work(Fault::Pause));
            self.aim_at(Hazard::WorksAfterExpiry, open(), at_work(Fault::Partition));
        } else if self.waits().is_ok() {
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
            !self.agenda.scenarios.iter().any(|scenario| scenario.aims_at(**hazard))
                && self.agenda.outcomes.iter().all(|(known, _)| known != *hazard)
        };
        let unknown = Outcome::not_checked("only copies can test this form of lock", "");
        let rest: Vec<_> =
            Hazard::ALL.iter().filter(is_open).map(|hazard| (*hazard, unknown.clone())).collect();
        self.agenda.outcomes.extend(rest);
    }
}
