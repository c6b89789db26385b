//! Decides which message is held, changed or released, and when a run ends. No I/O.
//!
//! A run has one [`Scheduler`] for all its copies, so that it can order their messages. To add one, copy
//! `undisturbed.rs`, and choose it in [`Order::scheduler`].

pub(crate) mod faults;
mod message;
mod state;
mod undisturbed;

use serde::{Deserialize, Serialize};

use crate::log::{End, Micros};
use crate::play::Play;
pub(crate) use message::{Decision, Message, Point, Rival, Tampering};
pub use state::Control;
pub(crate) use state::{Action, CopyState, Exit, Outage, RunState};

/// The runtime calls these, and then carries out what they have asked of `run`.
pub(crate) trait Scheduler {
    /// The copies are about to start.
    fn start(&mut self, _run: &mut RunState) {}

    /// What becomes of a request or its reply. While one is held, other connections go on.
    fn decide(&mut self, _message: &Message<'_>, _run: &mut RunState) -> Decision {
        Decision::Deliver
    }

    /// The runtime has added the entry with this index to the log.
    fn logged(&mut self, _entry: usize, _run: &mut RunState) {}

    /// A connection has ended, so nothing more is asked about its messages.
    fn disconnected(&mut self, _copy: usize, _connection: u32) {}

    /// A time of [`RunState::wake_at`] has come.
    fn wake(&mut self, _run: &mut RunState) {}

    /// Is called many times a second. Returns how the run ends, once it does. No message passes meanwhile, so read
    /// the whole log only if `may_analyse`.
    fn tick(&mut self, run: &mut RunState, may_analyse: bool) -> Option<End>;
}

/// What one run is to do.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Order {
    /// `None`: only watch, to learn the program.
    pub play: Option<Play>,
    /// How long after its first connection an undisturbed run gets SIGTERM.
    pub length: Option<Micros>,
    /// When the run is ended at the latest.
    pub timeout: Micros,
    /// Whether the log is to have the run's traffic.
    pub keeps_traffic: bool,
}

impl Order {
    /// How many copies of the program it runs.
    pub fn copies(&self) -> usize {
        self.play.as_ref().map_or(1, |play| play.plan.others + 1)
    }

    pub(crate) fn scheduler(&self) -> Box<dyn Scheduler> {
        match &self.play {
            None => Box::new(undisturbed::Undisturbed { length: self.length }),
            Some(play) => Box::new(faults::Faults::new(play.clone(), self.keeps_traffic)),
        }
    }
}
