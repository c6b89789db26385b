//! What the user claims that the program survives. Each is tried at every message, and judged by the user's check.
//!
//! To add one, copy `lose_lock.rs`, list it below, and give it an option.

mod lose_lock;

use serde::{Deserialize, Serialize};

use crate::scheduler::RunState;
use crate::{Profile, Schedule};

/// A way to disturb a schedule. Its name in JSON is that of its count.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Disturbance {
    /// `--lose-lock`.
    #[serde(rename = "lost_keys")]
    LoseLock,
}

impl Disturbance {
    /// All of them.
    pub const ALL: &[Disturbance] = &[Disturbance::LoseLock];

    pub(crate) fn behaviour(self) -> &'static dyn Behaviour {
        match self {
            Disturbance::LoseLock => &lose_lock::LoseLock,
        }
    }

    /// What results say about it.
    pub fn words(self) -> Words {
        self.behaviour().words()
    }
}

/// The wording of a disturbance.
#[derive(Clone, Copy, Debug)]
pub struct Words {
    /// What it stands for, such as "a lost key".
    pub event: &'static str,
    /// What a schedule does, such as "remove the lock's key".
    pub(crate) action: &'static str,
    /// In a timeline.
    pub(crate) moment: &'static str,
    pub(crate) remedy: &'static str,
}

pub(crate) trait Behaviour {
    fn words(&self) -> Words;

    /// Whether to try it at a hold that has counted. `keys` are the patterns of `--key`.
    fn applies(&self, has_lease: bool, profile: &Profile, keys: &[String]) -> bool;

    /// Does it to a copy whose message is held, and logs that.
    fn strike(&self, copy: usize, schedule: &Schedule, run: &mut RunState);

    /// Whether it explains that the copy fails. Otherwise, that may be due to a wait which the scheduler has caused.
    fn explains_failure(&self) -> bool;

    /// Why nothing is checked if it has never happened, and what to do.
    fn without_effect(&self, keys: &[String]) -> (&'static str, &'static str);
}
