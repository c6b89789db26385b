//! What a run with faults is about.

use serde::{Deserialize, Serialize};

use crate::profile::{Lock, Profile};
use crate::{Fault, Hazard, Plan};

/// A run with faults, or with several copies.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Play {
    pub(crate) profile: Profile,
    /// The index of the lock to disturb.
    pub(crate) lock: usize,
    pub(crate) plan: Plan,
    /// The run ends once it has shown these. Without any, all hazards count.
    pub(crate) wanted: Vec<Hazard>,
}

impl Play {
    /// A run in which all hazards count.
    pub(crate) fn new(profile: &Profile, lock: usize, plan: Plan) -> Play {
        let mut profile = profile.clone();
        profile.harness.is_spread = plan.schedule.as_ref().is_some_and(|it| it.is_spread);
        Play { profile, lock, plan, wanted: Vec::new() }
    }

    /// The lock under test.
    pub(crate) fn target(&self) -> &Lock {
        &self.profile.locks[self.lock]
    }

    /// Whether the user's own checks judge it.
    pub(crate) fn is_checked(&self) -> bool {
        self.wanted.iter().any(|hazard| hazard.is_users_check())
    }

    /// Whether the run is to show that the work goes on after its faults. No rival then takes an expired key, and only
    /// the hazards that the run aims at are judged.
    pub(crate) fn tests_recovery(&self) -> bool {
        let is_wanted = |hazard| self.wanted.contains(&hazard);
        let awaits_renewer = is_wanted(Hazard::RenewerNeverStops) && self.plan.has(Fault::Overdue);
        self.plan.others == 0 && (is_wanted(Hazard::NeverRecovers) || awaits_renewer)
    }

    pub(crate) fn undisturbed(profile: &Profile) -> Play {
        Play::new(profile, 0, Plan::default())
    }
}
