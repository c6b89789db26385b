//! Which plans to play with several copies.

use super::choice::{Choice, at_work, first};
use super::scenarios::{Aim, Planner, SHOW_WORK, no_work, open};
use crate::profile::Company;
use crate::verdict::Outcome;
use crate::{Fault, Hazard, Plan, Role, Step};

impl Planner<'_> {
    pub(super) fn together(&mut self) {
        let lock = self.lock;
        let own_keys = match &lock.company {
            Company::OwnKeys => {
                let aims = vec![(Hazard::KeyPerInstance, open())];
                self.add_together(aims, first(lock), &[], false);
                self.agenda.outcomes.push((
                    Hazard::TwoHolders,
                    Outcome::without_copies("each has keys of its own"),
                ));
                return;
            }
            // Another lock of the program stands for this one.
            Company::Untried => return,
            Company::Apart(reason) if lock.has_fresh_keys => Outcome::without_copies(reason),
            Company::Apart(_) | Company::Excluded => Outcome::clean(),
        };
        self.agenda.outcomes.push((Hazard::KeyPerInstance, own_keys));
        let work = &self.profile.work;
        let aim = match &lock.company {
            Company::Apart(reason) => Err(Outcome::without_copies(reason)),
            _ if !lock.has_work() && !work.trails => Err(no_work(self.profile)),
            _ if !self.profile.can_attribute(lock) => self.attributes().and_then(Err),
            _ if work.pace == 0 => Err(Outcome::not_checked("the work ends too soon", SHOW_WORK)),
            _ => open(),
        };
        self.add_together(vec![(Hazard::TwoHolders, aim.clone())], first(lock), &[], false);
        if aim.is_err() {
            return;
        }
        let choice = at_work(lock, 3 * work.pace).first().copied();
        let start = first(lock);
        if lock.is_opaque {
            let choice = choice.unwrap_or(start);
            for (hazard, fault) in [
                (Hazard::WorksAfterPause, Fault::Pause),
                (Hazard::WorksAfterExpiry, Fault::Partition),
            ] {
                self.add_together(
                    vec![(hazard, open())],
                    choice,
                    &[choice.step(fault, Role::Work)],
                    false,
                );
            }
        } else {
            self.add_together(
                Vec::new(),
                start,
                &[Step::first(Fault::Reset, Role::Acquire).of(1)],
                true,
            );
            if let Some(choice) = choice.filter(|_| self.waits().is_ok()) {
                for fault in [Fault::Pause, Fault::Blackout] {
                    self.add_together(Vec::new(), choice, &[choice.step(fault, Role::Work)], true);
                }
            }
            if self.profile.servers > lock.nodes.len() {
                // A waiter that cannot reach the servers of the lock may turn to a spare one.
                let outage = Step::first(Fault::Outage, Role::Start).at(lock.nodes.iter().copied());
                self.add_together(Vec::new(), start, &[outage.of(1)], true);
            }
        }
        if let Some(choice) = choice {
            self.add_together(Vec::new(), choice, &[choice.step(Fault::Term, Role::Work)], true);
        }
        let lag = Step::first(Fault::Lag, Role::Start);
        self.add_together(Vec::new(), start, &[lag.of(1), lag.of(2)], true);
    }

    fn add_together(
        &mut self,
        aims: Vec<(Hazard, Aim)>,
        choice: Choice,
        steps: &[Step],
        is_extra: bool,
    ) {
        let plan = Plan { skip: choice.skip, ..Plan::together(steps) };
        if is_extra {
            return self.add_extra(plan);
        }
        let count = self.agenda.scenarios.len();
        self.add(aims, Choice { hits: 1, ..choice }, &[steps]);
        for scenario in &mut self.agenda.scenarios[count..] {
            scenario.plans = vec![plan.clone()];
        }
    }

    /// What needs to understand single requests.
    pub(super) fn without_leases(&mut self) {
        let is_open = |hazard: &&Hazard| {
            let mut aims = self.agenda.scenarios.iter().flat_map(|scenario| &scenario.aims);
            !aims.any(|(aim, _)| aim == *hazard)
                && self.agenda.outcomes.iter().all(|(known, _)| known != *hazard)
        };
        let unknown = Outcome::not_checked("only copies can test this form of lock", "");
        let rest: Vec<_> =
            Hazard::ALL.iter().filter(is_open).map(|hazard| (*hazard, unknown.clone())).collect();
        self.agenda.outcomes.extend(rest);
    }
}
