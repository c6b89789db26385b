//! What the user has put around the command.

use serde::{Deserialize, Serialize};

use crate::{Disturbance, Hazard};

/// The options that reset, serve and check a program. Their commands stay with whoever runs the processes.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Harness {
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
    /// The copies are clients of `--serve` or `--worker`, whose programs live through all runs.
    pub has_server: bool,
    /// The copies queue jobs for `--worker`.
    #[serde(default)]
    pub has_worker: bool,
    /// `--port` gives all copies the same address.
    pub has_fixed_port: bool,
    /// What the program is claimed to survive.
    #[serde(default)]
    pub disturbances: Vec<Disturbance>,
    /// The value of `--copies`.
    #[serde(default)]
    pub copies: Option<usize>,
    /// `--instances 1` says that there is only one web server or worker in production.
    #[serde(default)]
    pub is_single_instance: bool,
    /// Whether each copy has a web server or worker of its own in this run. The run's schedule decides that.
    #[serde(default)]
    pub is_spread: bool,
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

    /// What a message calls the program that works for the copies.
    pub fn server_name(&self) -> &'static str {
        if self.has_worker { "worker" } else { "web server" }
    }

    /// Whether runs may share data outside Redis, so that only one can go on at a time.
    pub fn takes_turns(&self) -> bool {
        self.has_check() || self.has_setup || self.has_server
    }

    /// Whether the requests of all copies come through one proxy. They are then all logged for the first.
    pub fn shares_proxy(&self) -> bool {
        self.has_server && !self.is_spread || self.has_fixed_port
    }

    /// Whether a copy can be started, and then kept back at its first request. The heartbeats of a web server would be
    /// taken for that request, and behind a shared proxy a request does not show its copy.
    pub(crate) fn has_gates(&self) -> bool {
        !self.has_server && !self.has_fixed_port
    }

    /// Whether some runs are to give each copy a web server or worker of its own.
    pub fn may_spread(&self) -> bool {
        self.has_server && !self.is_single_instance
    }

    /// Whether this run must decide which of several workers gets each job.
    pub(crate) fn steers_jobs(&self) -> bool {
        self.has_worker && !self.shares_proxy()
    }
}
