//! Decides which message is held, changed or released, and when a run ends. No I/O.
//!
//! A run has one [`Scheduler`] for all its copies, so that it can order their messages. There are four: for
//! undisturbed runs, for faults, for schedules and for surveys.

pub(crate) mod faults;
pub(crate) mod limits;
mod message;
mod schedules;
mod state;
mod undisturbed;

use serde::{Deserialize, Serialize};

use crate::log::{End, MS, Micros};
use crate::profile::play::Play;
use crate::{Finding, Harness, Schedule};
pub(crate) use message::{Decision, Message, Point, Rival, Tampering};
pub use state::Control;
pub(crate) use state::{Action, CopyState, Exit, Outage, RunState};

/// A stopped copy goes on this long after its request, so that it finds the reply before it reads its clock.
const HEAD_START: Micros = 15 * MS;

/// Steers one run. The runtime calls these methods, and then carries out the actions that they have added to `run`.
pub(crate) trait Scheduler {
    /// The copies are about to start.
    fn start(&mut self, _run: &mut RunState) {}

    /// Decides what becomes of a request or its reply. While one message is held, other connections go on.
    fn decide(&mut self, _message: &Message<'_>, _run: &mut RunState) -> Decision {
        Decision::Deliver
    }

    /// The runtime has added the entry with this index to the log.
    fn logged(&mut self, _entry: usize, _run: &mut RunState) {}

    /// A connection has ended, so nothing more is asked about its messages.
    fn disconnected(&mut self, _copy: usize, _connection: u32) {}

    /// Is called at a time that was asked for with [`RunState::wake_at`].
    fn wake(&mut self, _run: &mut RunState) {}

    /// Is called soon after each event, and at the [deadline](RunState::deadline). Returns how the run ends, once it
    /// does. No message passes meanwhile, so read the whole log only if `may_analyse`.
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
    /// The faults or the schedule. `None` for an undisturbed run, from which the program is learned.
    pub play: Option<Play>,
    /// How long after its first connection an undisturbed run gets SIGTERM.
    pub length: Option<Micros>,
    /// When the run is ended at the latest.
    pub timeout: Micros,
    /// Whether the timeout grows with the TTLs that the run shows, because none is known yet.
    #[serde(default)]
    pub timeout_grows: bool,
    /// Whether the log is to have the run's traffic.
    pub keeps_traffic: bool,
    /// What the user has put around the command.
    pub harness: Harness,
    /// Whether nothing is known about the program yet. Such a run has no other beside it.
    pub is_first: bool,
    /// The cluster or Sentinel that the servers pretend to be. With `None`, they are plain servers.
    pub pose: Option<crate::Pose>,
}

impl Order {
    /// The order for another run like that of a finding, given this one for an undisturbed run and the test's time limit.
    pub fn repeating(&self, finding: &Finding, timeout: Micros) -> Order {
        let play = finding.play.as_deref().cloned();
        let has_own_instances =
            play.as_ref().is_some_and(|play| play.profile.harness.has_own_instances());
        Order {
            play,
            timeout: timeout + self.length.unwrap_or(0),
            keeps_traffic: false,
            harness: self.harness.with_own_instances(has_own_instances),
            is_first: false,
            ..self.clone()
        }
    }

    /// How many copies of the program take part in the run.
    pub fn copies(&self) -> usize {
        self.play.as_ref().map_or(1, |play| play.plan.others + 1)
    }

    pub fn schedule(&self) -> Option<&Schedule> {
        self.play.as_ref()?.plan.schedule.as_ref()
    }

    /// Whether a copy is left out at the start of the run, because its schedule starts it later with
    /// [`Control::Restart`].
    pub fn defers(&self, copy: usize) -> bool {
        self.schedule().is_some_and(|schedule| schedule.defers(copy, &self.harness))
    }

    /// Whether the user's checks, `--verify` and `--once`, judge the run.
    pub fn is_checked(&self) -> bool {
        self.play.as_ref().is_some_and(Play::is_checked)
    }

    /// Whether `--verify` is also to run before the program, which it does in undisturbed runs without `--setup`.
    /// Nothing resets the data then, so a check that already passes shows that an earlier run has done the work.
    pub fn verifies_first(&self) -> bool {
        self.play.is_none() && !self.harness.has_setup
    }

    /// Whether this is the first run and has plain servers. If the client turns out to need a cluster or a Sentinel,
    /// the run is repeated with servers that pose as one.
    pub fn may_need_pose(&self) -> bool {
        self.is_first && self.pose.is_none()
    }

    /// Whether this first run may be repeated with other servers, given its `log` so far. Either its servers are plain
    /// ones, or they pose as a Sentinel that does not list the primary which the client has asked for.
    pub fn may_need_other_pose(&self, log: &crate::Log) -> bool {
        self.may_need_pose()
            || self.is_first && self.pose.as_ref().is_some_and(|pose| pose.lacks_a_name_in(log))
    }

    /// Whether the log also gets each request for data as it is sent on, to Redis or another server. Schedules need
    /// that, and so do the undisturbed runs from which the schedules for the user's checks are chosen.
    pub(crate) fn logs_calls(&self) -> bool {
        self.schedule().is_some() || self.play.is_none() && self.harness.has_check()
    }

    /// The scheduler for this kind of run: an undisturbed run, a survey, a schedule, or a plan of faults.
    pub(crate) fn scheduler(&self) -> Box<dyn Scheduler> {
        match (&self.play, self.schedule()) {
            (None, _) => Box::new(undisturbed::Undisturbed {
                length: self.length,
                has_instances: self.harness.has_instances(),
            }),
            (Some(play), Some(schedule)) => match &schedule.survey {
                Some(survey) => Box::new(schedules::Surveyor::new(play, schedule, survey)),
                None => Box::new(schedules::Interleaver::new(play, schedule)),
            },
            (Some(play), None) => Box::new(faults::Faults::new(play.clone(), self.keeps_traffic)),
        }
    }
}
