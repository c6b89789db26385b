//! What the user claims that the program survives. Each is tried at every message, and judged by the user's check.
//!
//! To add one, copy `lose_lock.rs`, list it below, and give it an option.

mod crash;
mod fail_requests;
mod lose_lock;

use serde::{Deserialize, Serialize};

use crate::analysis::interleaving::Interleaving;
use crate::log::Until;
use crate::schedule::Target;
use crate::scheduler::{Decision, RunState};
use crate::{Profile, Schedule};

/// A way to disturb a schedule. Its name in JSON is that of its count.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Disturbance {
    /// `--lose-lock`.
    #[serde(rename = "lost_keys")]
    LoseLock,
    /// `--crash`.
    #[serde(rename = "crashes")]
    Crash,
    /// `--fail-requests`.
    #[serde(rename = "failed_requests")]
    FailRequests,
}

impl Disturbance {
    pub const ALL: &[Disturbance] =
        &[Disturbance::LoseLock, Disturbance::Crash, Disturbance::FailRequests];

    pub(crate) fn behaviour(self) -> &'static dyn Behaviour {
        match self {
            Disturbance::LoseLock => &lose_lock::LoseLock,
            Disturbance::Crash => &crash::Crash,
            Disturbance::FailRequests => &fail_requests::FailRequests,
        }
    }

    pub fn words(self) -> Words {
        self.behaviour().words()
    }

    /// How long its message is held.
    pub(crate) fn until(self) -> Until {
        if self.behaviour().loss().is_some() { Until::Lost } else { Until::AllWait }
    }
}

/// The wording of a disturbance.
#[derive(Clone, Copy, Debug)]
pub struct Words {
    /// The option's name, without its dashes.
    pub option: &'static str,
    /// What the disturbance stands for, such as "a lost key".
    pub event: &'static str,
    /// What a schedule does, such as "remove the lock's key".
    pub(crate) action: &'static str,
    /// Before its message in a timeline.
    pub(crate) moment: &'static str,
    pub(crate) remedy: &'static str,
}

/// Why a run or a whole disturbance has checked nothing, and what to do.
pub(crate) type Obstacle = (&'static str, &'static str);

/// A disturbance explains that its copy fails, so that is not taken for a timeout.
pub(crate) trait Behaviour {
    fn words(&self) -> Words;

    /// The messages at which to try it, for a hold that has counted. `keys` are the patterns of `--key`.
    fn targets(
        &self,
        held: &Target,
        has_lease: bool,
        profile: &Profile,
        keys: &[String],
    ) -> Vec<Target>;

    /// How its message is lost, while the copies run in turn. `None`: it is held, and the others run meanwhile.
    fn loss(&self) -> Option<Decision> {
        None
    }

    /// What else the disturbance does to the copy at that message.
    fn strike(&self, _copy: usize, _: &Schedule, _: &mut RunState) {}

    /// The copy has ended, with this code unless by a signal. Returns whether it is started once more.
    fn prepare_restart(&self, _code: Option<i32>, _: &mut RunState) -> bool {
        false
    }

    /// Why a run in which it has happened proves nothing.
    fn obstacle(&self, _: &Interleaving<'_>) -> Option<Obstacle> {
        None
    }

    /// What to tell the user if the disturbance has never happened.
    fn without_effect(&self, keys: &[String]) -> Obstacle;
}

/// A request and its reply. The hold of a reply adds nothing to that of its request.
fn before_and_after(held: &Target) -> Vec<Target> {
    let Target::Request(id) = held else { return Vec::new() };
    vec![held.clone(), Target::Reply(id.clone())]
}
