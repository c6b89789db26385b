//! Whether a command waits for the job that it queues. Only its exit tells that the job is done, because a worker may
//! be silent during a job, and may talk without one.
//!
//! The command runs twice, and the second time the worker is stopped. One that succeeds all the same does not wait.

use std::ffi::OsString;
use std::process::ExitStatus;
use std::time::Duration;

use leasehold_adversary::Endpoints;
use tokio::time::timeout;

use super::daemon::Daemon;
use super::environment::{COPIES, Environment, Launch};
use super::load::{self, Load};
use super::worker::system;
use crate::exit::Failure;
use crate::servers::command;
use crate::servers::job::Job;

/// The time that a command has taken.
#[derive(Clone, Copy, Default)]
pub(super) struct Times {
    total: Duration,
    /// The part in which neither it nor a web server was running or ready to run. Load does not lengthen that.
    idle: Duration,
}

impl Times {
    pub(super) fn at_most(limit: Duration) -> Times {
        Times { total: limit, idle: limit }
    }

    /// A command that usually takes these times, and has not ended after either of those returned, is waiting.
    pub(super) fn with_margin(self) -> Times {
        Times {
            // It may wait in a busy loop.
            total: 5 * self.total + Duration::from_secs(5),
            idle: self.idle * 3 / 2 + Duration::from_millis(500),
        }
    }
}

/// Starts a copy outside any run. Its output is dropped.
pub(super) fn start(
    command: &[OsString],
    environment: &Environment,
    endpoints: &Endpoints,
) -> Result<Job, Failure> {
    let output = &tempfile::tempfile().map_err(system("creating a temporary file"))?;
    let launch = Launch { name: COPIES[0], command, endpoints, output, exits: None };
    environment.start(&launch).map_err(|error| command::cannot_execute(command, &error.to_string()))
}

/// `None` if the command exceeds one of the `limits`.
pub(super) async fn await_end(
    copy: &mut Job,
    mut server: Option<&mut Daemon>,
    limits: Times,
) -> Option<(ExitStatus, Times)> {
    let mut load = Load::default();
    let mut times = Times::default();
    while times.total <= limits.total && times.idle <= limits.idle {
        let before = leasehold_rig::now();
        let ended = timeout(load::INTERVAL, copy.command_ended()).await;
        let of_server = server.as_mut().map(|server| server.busy_time()).unwrap_or_default();
        let busy = load.busy_time(copy).max(of_server);
        times.total += before.elapsed();
        times.idle += before.elapsed().saturating_sub(busy);
        if let Ok(status) = ended {
            return Some((status, times));
        }
    }
    None
}
