//! What the user has put around the command.

use serde::{Deserialize, Serialize};

use crate::log::Micros;
use crate::{Disturbance, Hazard};

/// What does the work of a copy. An *instance* is a web server or worker, which lives through many runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum ProgramKind {
    /// The command does its job and exits.
    #[default]
    Job,
    /// The command has not exited in the undisturbed runs, and gets SIGTERM after this time of `--for`.
    Service(Micros),
    /// The command is a client of `--serve`.
    Server(Layout),
    /// The command queues a job for `--worker`, by itself or through `--serve`.
    Worker(Layout),
}

/// How the copies of a run are assigned to instances.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Layout {
    /// `--instances 1` says that production has only one, so no run has more.
    Single,
    /// All copies use one instance.
    Shared,
    /// Each copy has an instance of its own.
    PerCopy,
}

/// The options that reset, serve and check a program. Their commands stay with whoever runs the processes.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Harness {
    /// What does the work of a copy.
    pub kind: ProgramKind,
    /// `--setup` resets the data before each run.
    pub has_setup: bool,
    /// `--verify` checks the data after each schedule.
    pub has_verify: bool,
    /// The value of `--once`.
    pub once: Option<String>,
    /// The variables of `--via`.
    pub via: Vec<String>,
    /// The second copy has the command of `--other`.
    pub has_other: bool,
    /// `--port` gives all copies the same address.
    pub has_fixed_port: bool,
    /// What the program is claimed to survive.
    #[serde(default)]
    pub disturbances: Vec<Disturbance>,
    /// The value of `--copies`.
    #[serde(default)]
    pub copies: Option<usize>,
}

impl Harness {
    /// How many copies run in each schedule that the user's checks judge.
    pub fn copies(&self) -> usize {
        self.copies.unwrap_or(2)
    }

    /// The hazards that the user's own checks decide.
    pub fn hazards(&self) -> Vec<Hazard> {
        let verify = self.has_verify.then_some(Hazard::VerifyFailed);
        verify.into_iter().chain(self.once.as_ref().map(|_| Hazard::RanTwice)).collect()
    }

    /// Whether the user has said what must hold.
    pub fn has_check(&self) -> bool {
        self.has_verify || self.once.is_some()
    }

    fn layout(&self) -> Option<Layout> {
        match self.kind {
            ProgramKind::Job | ProgramKind::Service(_) => None,
            ProgramKind::Server(layout) | ProgramKind::Worker(layout) => Some(layout),
        }
    }

    /// This harness for a run in which the copies have instances of their own, if they may, or else share one.
    pub(crate) fn with_own_instances(&self, are_own: bool) -> Harness {
        let mut harness = self.clone();
        if let ProgramKind::Server(layout) | ProgramKind::Worker(layout) = &mut harness.kind
            && *layout != Layout::Single
        {
            *layout = if are_own { Layout::PerCopy } else { Layout::Shared };
        }
        harness
    }

    /// Whether an instance works for the copies. The exit of a copy then does not end its work, a signal to the copy does
    /// not reach that work, and some requests belong to no copy.
    pub fn has_instances(&self) -> bool {
        self.layout().is_some()
    }

    /// Whether each copy has an instance of its own in this run.
    pub fn has_own_instances(&self) -> bool {
        self.layout() == Some(Layout::PerCopy)
    }

    /// Whether production may have more than one instance.
    pub(crate) fn may_scale_out(&self) -> bool {
        self.layout().is_some_and(|layout| layout != Layout::Single)
    }

    /// Whether a queue stands between a copy and its work. It has keys, locks and waits of its own.
    pub(crate) fn has_queue(&self) -> bool {
        matches!(self.kind, ProgramKind::Worker(_))
    }

    /// What a message calls an instance.
    pub(crate) fn instance_name(&self) -> &'static str {
        if self.has_queue() { "worker" } else { "web server" }
    }

    /// Whether runs may share data outside Redis, so that only one can go on at a time.
    pub fn takes_turns(&self) -> bool {
        self.has_check() || self.has_setup || self.has_instances()
    }

    /// Whether the requests of all copies come through one proxy. They are then all logged for the first.
    pub(crate) fn shares_proxy(&self) -> bool {
        matches!(self.layout(), Some(Layout::Single | Layout::Shared)) || self.has_fixed_port
    }

    /// Whether a request is sent by the work of the copy that it is logged for. Behind a queue it need not be: the client
    /// polls while the job runs, and one worker may release the lock that another copy's client has taken.
    pub(crate) fn request_shows_copy(&self) -> bool {
        !self.shares_proxy() && !self.has_queue()
    }

    /// Whether the program may wait for Redis because it has nothing to do.
    pub(crate) fn waits_when_idle(&self) -> bool {
        matches!(self.kind, ProgramKind::Service(_) | ProgramKind::Worker(_))
    }

    /// Whether a copy can be started, and then kept back at its first request. The heartbeats of a web server would be
    /// taken for that request, and behind a shared proxy a request does not show its copy.
    pub(crate) fn has_gates(&self) -> bool {
        !self.has_instances() && !self.has_fixed_port
    }

    /// Whether this run must decide which of several workers gets each job.
    pub(crate) fn routes_jobs(&self) -> bool {
        self.has_queue() && !self.shares_proxy()
    }
}
