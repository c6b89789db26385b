//! Decides which message is held, changed or released, and when a run ends. No I/O.
//!
//! A run has one [`Scheduler`] for all its copies, so that it can order their messages. There are four: for
//! undisturbed runs, for faults, for schedules and for surveys.

pub(crate) mod faults;
mod message;
mod schedules;
mod state;
mod undisturbed;

use serde::{Deserialize, Serialize};

use crate::log::{End, MS, Micros};
use crate::play::Play;
use crate::{Harness, Schedule};
pub(crate) use message::{Decision, Message, Point, Rival, Tampering};
pub use state::Control;
pub(crate) use state::{Action, CopyState, Exit, Outage, RunState};

/// A stopped copy goes on this long after its request, so that it finds the reply before it reads its clock.
const HEAD_START: Micros = 15 * MS;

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

/// Delivers everything, before and after a run.
pub(crate) struct Idle;

impl Scheduler for Idle {
    fn tick(&mut self, _: &mut RunState, _: bool) -> Option<End> {
        None
    }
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
    /// What the user has put around the command.
    pub harness: Harness,
    /// Whether nothing is known about the program yet. Such a run has no other beside it.
    pub is_first: bool,
    /// `None`: the servers are plain ones.
    pub pose: Option<crate::Pose>,
}

impl Order {
    /// How many copies of the program it runs.
    pub fn copies(&self) -> usize {
        self.play.as_ref().map_or(1, |play| play.plan.others + 1)
    }

    /// Its schedule, if it has one.
    pub fn schedule(&self) -> Option<&Schedule> {
        self.play.as_ref()?.plan.schedule.as_ref()
    }

    /// Whether a copy is started only by [`Control::Restart`].
    pub fn defers(&self, copy: usize) -> bool {
        self.schedule().is_some_and(|schedule| schedule.defers(copy, &self.harness))
    }

    /// Whether the user's checks judge the run.
    pub fn is_checked(&self) -> bool {
        self.play.as_ref().is_some_and(Play::is_checked)
    }

    /// Whether `--verify` is to run before the copy. Without `--setup`, that shows if an earlier run has done the work.
    pub fn verifies_first(&self) -> bool {
        self.play.is_none() && !self.harness.has_setup
    }

    /// Whether it is repeated with a pose, if the client turns out to need one.
    pub fn may_need_pose(&self) -> bool {
        self.is_first && self.pose.is_none()
    }

    /// Whether it is repeated with a pose or with another one, if the client has got no further than in `log`.
    pub fn may_need_other_pose(&self, log: &crate::Log) -> bool {
        self.may_need_pose()
            || self.is_first && self.pose.as_ref().is_some_and(|pose| pose.lacks_a_name_in(log))
    }

    pub(crate) fn logs_calls(&self) -> bool {
        self.schedule().is_some() || self.play.is_none() && self.harness.has_check()
    }

    pub(crate) fn scheduler(&self) -> Box<dyn Scheduler> {
        match (&self.play, self.schedule()) {
            (None, _) => Box::new(undisturbed::Undisturbed {
                length: self.length,
                has_server: self.harness.has_server,
            }),
            (Some(play), Some(schedule)) => match &schedule.survey {
                Some(survey) => Box::new(schedules::Surveyor::new(play, schedule, survey)),
                None => Box::new(schedules::Interleaver::new(play, schedule)),
            },
            (Some(play), None) => Box::new(faults::Faults::new(play.clone(), self.keeps_traffic)),
        }
    }
}
