//! Whether a command waits for the job that it queues. Only its exit tells that the job is done, because a worker may
//! be silent during a job, and may talk without one.
//!
//! The command runs twice, and the second time the worker is stopped. One that succeeds all the same does not wait.

use std::ffi::OsString;
use std::process::ExitStatus;
use std::time::Duration;

use leasehold_program_tester::{Endpoints, Order, Runtime};
use rustix::process::Signal;
use tokio::time::timeout;

use super::{FINISHING, Session, stop};
use crate::command;
use crate::daemon::{Daemon, Kind};
use crate::environment::{COPIES, Environment, Launch, shell};
use crate::error::{Error, system};
use crate::job::Job;
use crate::load::{self, Load};

impl Session {
    /// The first copy whose command does not wait.
    pub(super) async fn copy_that_leaves_its_job(
        &mut self,
        runtime: &Runtime,
        order: &Order,
    ) -> Result<Option<usize>, Error> {
        let limits = Times::at_most(Duration::from_micros(order.timeout as u64));
        let other = self.commands.other.as_deref().map(shell);
        for (copy, command) in [self.command.clone()].into_iter().chain(other).enumerate() {
            // The run that follows reports a command that fails.
            let Some(usual) = self.run_alone(&command, runtime, limits, false).await? else {
                continue;
            };
            if self.run_alone(&command, runtime, usual.with_margin(), true).await?.is_some() {
                return Ok(Some(copy));
            }
        }
        Ok(None)
    }

    /// Returns the times of a command that succeeds within the `limits`.
    async fn run_alone(
        &mut self,
        command: &[OsString],
        runtime: &Runtime,
        limits: Times,
        stops_worker: bool,
    ) -> Result<Option<Times>, Error> {
        self.restore(runtime, 1).await?;
        // The worker may still be tidying up when the command ends.
        self.was_cut_short = true;
        let signal_worker = |daemons: &[Daemon], signal| {
            let workers = daemons.iter().filter(|it| stops_worker && it.kind == Kind::Worker);
            workers.for_each(|worker| worker.job.send(signal));
        };
        signal_worker(&self.daemons.all, Signal::STOP);
        let index = self.hooks.len();
        self.hooks.push(start(command, &self.environment, runtime.endpoints(0))?);
        let copy = &mut self.hooks[index];
        let server = self.daemons.all.iter_mut().find(|daemon| daemon.kind == Kind::Server);
        let ended = await_end(copy, server, limits).await;
        signal_worker(&self.daemons.all, Signal::CONT);
        let finished = await_end(copy, None, Times::at_most(FINISHING)).await;
        stop(copy).await?;
        if !finished.is_some_and(|(status, _)| status.success()) {
            self.stop_workers().await?;
        }
        Ok(ended.filter(|(status, _)| status.success()).map(|(_, times)| times))
    }
}

/// The time that a command has taken.
#[derive(Clone, Copy, Default)]
struct Times {
    total: Duration,
    /// The part in which neither it nor a web server was running or ready to run. Load does not lengthen that.
    idle: Duration,
}

impl Times {
    fn at_most(limit: Duration) -> Times {
        Times { total: limit, idle: limit }
    }

    /// A command that usually takes these times, and has not ended after either of those returned, is waiting.
    fn with_margin(self) -> Times {
        Times {
            // It may wait in a busy loop.
            total: 5 * self.total + Duration::from_secs(5),
            idle: self.idle * 3 / 2 + Duration::from_millis(500),
        }
    }
}

/// Starts a copy outside any run. Its output is dropped.
fn start(
    command: &[OsString],
    environment: &Environment,
    endpoints: &Endpoints,
) -> Result<Job, Error> {
    let output = &tempfile::tempfile().map_err(system("creating a temporary file"))?;
    let launch = Launch { name: COPIES[0], command, instance: 0, endpoints, output, exits: None };
    environment.start(&launch).map_err(|error| command::cannot_execute(command, &error.to_string()))
}

/// `None` if the command exceeds one of the `limits`.
async fn await_end(
    copy: &mut Job,
    mut server: Option<&mut Daemon>,
    limits: Times,
) -> Option<(ExitStatus, Times)> {
    let mut load = Load::default();
    let mut times = Times::default();
    while times.total <= limits.total && times.idle <= limits.idle {
        let before = leasehold_test_servers::now();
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
