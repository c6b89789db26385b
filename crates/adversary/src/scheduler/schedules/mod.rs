//! The schedulers that follow a [`Schedule`]. They only delay messages, so a wrong guess that a copy waits can miss a
//! bug, but cannot invent one.
//!
//! `serial`, `lockstep`, `hold` and `attempt` have one kind each. `pair` starts and ends their two copies, and
//! `follower` tells when the one that is not held waits.

mod attempt;
mod follower;
mod hold;
mod lockstep;
mod pair;
mod serial;

use super::Scheduler;
use crate::Schedule;
use crate::log::{MS, Micros};
use crate::play::Play;
use crate::schedule::Turns;

/// So much more silence than usual means that a copy waits.
const QUIET: Micros = 250 * MS;

pub(super) fn scheduler(play: &Play, schedule: &Schedule) -> Box<dyn Scheduler> {
    let pair = pair::Pair::new(play.clone(), schedule.clone());
    match &schedule.order {
        Turns::Serial => Box::new(serial::Serial(pair)),
        Turns::Lockstep => Box::new(lockstep::Lockstep::new(pair)),
        Turns::HoldAttempt => Box::new(attempt::HoldAttempt::new(pair)),
        Turns::HoldRequest(id) | Turns::HoldReply(id) => {
            Box::new(hold::Hold::new(pair, id.clone()))
        }
    }
}
