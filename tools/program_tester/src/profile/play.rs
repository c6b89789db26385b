//! What a run with faults is about.

use serde::{Deserialize, Serialize};

use crate::log::Micros;
use crate::profile::{Lock, Profile};
use crate::{Fault, Hazard, Plan, Role, Step};

/// A run with faults, or with several copies.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Play {
    pub profile: Profile,
    /// The index of the lock to disturb.
    pub lock: usize,
    pub plan: Plan,
    /// The run ends once it has shown these. Without any, all hazards count.
    pub(crate) wanted: Vec<Hazard>,
    /// Whether the run is in the table of faults. The hazards that are not wanted then count too.
    #[serde(default)]
    pub(crate) is_cell: bool,
    /// How long `just_in_time` may delay a reply, once an earlier run has shown that the program gives up.
    #[serde(default)]
    pub(crate) longest_reply: Option<Micros>,
    /// Whether the run gets a timeline even if it has no finding.
    #[serde(default)]
    pub(crate) keeps_timeline: bool,
}

impl Play {
    /// A run in which all hazards count.
    pub(crate) fn new(profile: &Profile, lock: usize, plan: Plan) -> Play {
        let mut profile = profile.clone();
        let are_own = plan.schedule.as_ref().is_some_and(|it| it.has_own_instances);
        profile.harness = profile.harness.with_own_instances(are_own);
        Play {
            profile,
            lock,
            plan,
            wanted: Vec::new(),
            is_cell: false,
            longest_reply: None,
            keeps_timeline: false,
        }
    }

    /// The lock under test.
    pub(crate) fn target(&self) -> &Lock {
        &self.profile.locks[self.lock]
    }

    /// Whether the user's own checks judge it.
    pub(crate) fn is_checked(&self) -> bool {
        self.wanted.iter().any(|hazard| hazard.is_users_check())
    }

    /// Whether the run is to show this hazard again, as the replay of a saved plan is. What it finds then keeps that
    /// name, even where a cell of the table would choose another.
    pub(crate) fn asks_for(&self, hazard: Hazard) -> bool {
        !self.is_cell && self.wanted.contains(&hazard)
    }

    /// Whether the run is to show that the work goes on after its faults. No rival then takes an expired key.
    pub(crate) fn tests_recovery(&self) -> bool {
        let is_wanted = |hazard| self.wanted.contains(&hazard);
        let awaits_renewer = is_wanted(Hazard::RenewerNeverStops) && self.plan.has_late_attempt();
        self.plan.others == 0 && (is_wanted(Hazard::NeverRecovers) || awaits_renewer)
    }

    /// Whether the run says nothing about work without a lease, and is judged only for the hazards that it aims at.
    pub(crate) fn tests_only_recovery(&self) -> bool {
        self.tests_recovery() && !self.is_cell
    }

    /// Whether the run is to show what a single copy does if all servers deny it the lock for good.
    pub(crate) fn watches_denial(&self) -> bool {
        let is_denial = self.plan.steps == [Step::first(Fault::Steal, Role::Acquire)];
        is_denial && self.plan.others == 0 && self.wanted.contains(&Hazard::WorksAfterDenial)
    }

    /// For how long this run watches its denied copy, if that is longer than the patience.
    pub(crate) fn long_watch(&self) -> Option<Micros> {
        let Profile { long_watch, patience, ignores_work, .. } = self.profile;
        long_watch.filter(|time| *time > patience && !ignores_work && self.watches_denial())
    }

    pub fn undisturbed(profile: &Profile) -> Play {
        Play::new(profile, 0, Plan::default())
    }
}
