//! The job of `run`, which a [guardian](super::guardian) kills if this process dies or misses a deadline.

use std::ffi::OsString;
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::ExitStatusExt;
use std::process::{Command, ExitStatus};
use std::time::Duration;

use rustix::io::{FdFlags, fcntl_setfd};
use rustix::process::{Pid, Signal};

use super::guardian::{Channel, NAME, Order, Report};
use super::tree::Entry;
use super::{Job, leftovers};
use crate::this_program::this_program;

/// A job with its guardian. Dropping it kills the job, unless it is [let go](Self::let_go).
pub struct GuardedJob {
    job: Job,
    channel: Channel,
}

/// What has become of a guarded job.
#[derive(Clone, Copy, Debug)]
pub enum Change {
    /// The command itself has ended.
    CommandEnded(ExitStatus),
    /// After that, no process of the job is left in the session. Daemons may remain.
    NoLeftovers,
    /// The deadline has passed, and the guardian kills the job.
    Overdue,
    /// The guardian was killed.
    Unguarded,
}

impl GuardedJob {
    /// Starts the command, which is killed after `time_left` unless [`set_time_left`](Self::set_time_left) gives it
    /// more. `prepare` sets the environment, which must contain the text `mark`.
    pub async fn start(
        command: &[OsString],
        mark: String,
        time_left: Duration,
        prepare: impl FnOnce(&mut Command),
    ) -> io::Result<GuardedJob> {
        let (own_end, other_end) = UnixStream::pair()?;
        fcntl_setfd(&other_end, FdFlags::empty())?;
        // Under our own name, `pkill -9 -f leasehold` would kill the guardian together with `run`.
        let mut guardian = this_program("lock-guardian")?;
        guardian.args([NAME, &other_end.as_raw_fd().to_string()]);
        prepare(&mut guardian);
        let job = Job::spawn(mark, |_| Ok((guardian.spawn()?, false)))?;
        drop(other_end);
        let mut guarded = GuardedJob { job, channel: Channel::new(own_end)? };
        guarded.channel.send(&Order { command: command.to_vec(), time_left }).await;
        match guarded.channel.receive().await {
            Some(Report::Started { command, leads_group }) => {
                let command = Pid::from_raw(command).ok_or(io::ErrorKind::InvalidData)?;
                guarded.job.follow(command, leads_group);
                Ok(guarded)
            }
            Some(Report::NotStarted(number)) => Err(io::Error::from_raw_os_error(number)),
            Some(_) | None => Err(io::Error::other("the process that guards it has ended")),
        }
    }

    /// Moves the deadline at which the guardian kills the job.
    pub fn set_time_left(&self, time_left: Duration) {
        self.channel.send_without_waiting(&time_left);
    }

    /// Waits for the next change. After [`Change::NoLeftovers`], there is none to wait for. This is cancel safe.
    pub async fn changed(&mut self) -> Change {
        match self.channel.receive().await {
            Some(Report::Ended(status)) => {
                let status = ExitStatus::from_raw(status);
                self.job.status = Some(status);
                Change::CommandEnded(status)
            }
            Some(Report::NoLeftovers) => Change::NoLeftovers,
            Some(Report::Overdue) => Change::Overdue,
            Some(Report::Started { .. } | Report::NotStarted(_)) | None => Change::Unguarded,
        }
    }

    /// Whether the command or a process that it has started still exists.
    pub fn is_running(&mut self) -> bool {
        self.job.is_running()
    }

    /// Whether the system can find the descendants of the command at all.
    pub fn knows_descendants(&self) -> bool {
        self.job.knows_descendants()
    }

    /// The processes of the job, as far as the system lists them.
    pub fn processes(&self) -> Vec<Entry> {
        self.job.processes()
    }

    /// Those of the [`processes`](Self::processes) that have not left the session.
    pub fn leftovers(&self) -> Vec<Entry> {
        leftovers::among(self.processes())
    }

    /// Sends a signal to every process of the job, once.
    pub fn send(&self, signal: Signal) {
        self.job.send(signal);
    }

    /// See [`Job::forward`].
    pub fn forward(&self, signal: Signal, from_terminal: bool) {
        self.job.forward(signal, from_terminal);
    }

    /// Ends the guardian, so that what remains of the job goes on.
    pub fn let_go(mut self) {
        self.job.dismiss_guardian();
    }
}
