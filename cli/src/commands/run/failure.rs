//! The errors and exit codes of `leasehold run`.

use std::ffi::OsString;
use std::fmt;
use std::io;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;
use std::time::Duration;

use leasehold::{AcquireError, ConnectError, Loss, Votes};
use rustix::process::Pid;
use signal_hook::low_level::signal_name;

use super::nesting::VARIABLE;
use crate::servers::connection::{with_option_names, with_shell_remedy};

/// Why the command did not run, or was stopped.
#[derive(Debug)]
pub(super) enum Failure {
    Connect(ConnectError),
    Acquire(AcquireError),
    Interrupted(i32),
    Start {
        command: OsString,
        error: io::Error,
    },
    /// `last` is the last renewal, if it failed.
    Lost {
        key: String,
        cause: Cause,
        stop: Stop,
        last: Option<Votes>,
    },
    /// The command has ended, but these processes could not be stopped.
    Survivors(String),
    /// An enclosing `run` holds the lock.
    Nested {
        key: String,
        holder: Pid,
    },
    Argument(String),
    Grace {
        grace: Duration,
        ttl: Duration,
    },
    System(io::Error),
}

/// Why the command must be stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cause {
    Lost(Loss),
    Expiring,
    Suspended,
    MaxHold(Duration),
    /// `run` has received a signal that would have ended it.
    Signal(i32),
    /// The guardian was killed, so nothing would stop the job if `run` were killed too.
    Unguarded,
}

/// What came of stopping the command.
#[derive(Debug)]
pub(super) enum Stop {
    Complete,
    /// The lease ended before the last process did.
    Late,
    /// This system cannot find the descendants of the command.
    CommandOnly,
    /// These processes still exist after SIGKILL.
    Survivors(String),
}

const SURVIVORS: &str = "these processes could not be stopped and may run beside the next holder";
const SURVIVORS_REMEDY: &str = "end them as their user, or check for I/O that hangs";

impl Failure {
    pub(super) fn code(&self) -> u8 {
        match self {
            Failure::Connect(ConnectError::Unreachable { .. }) => 69,
            Failure::Connect(_) | Failure::Grace { .. } | Failure::Argument(_) => 2,
            Failure::Acquire(AcquireError::Settings(_)) => 2,
            Failure::Nested { .. } => 73,
            Failure::Acquire(error) if error.is_taken() => 73,
            Failure::Acquire(_) | Failure::System(_) => 69,
            Failure::Interrupted(signal) => signal_code(*signal),
            Failure::Start { error, .. } => start_code(error),
            Failure::Lost {
                cause: Cause::Signal(signal),
                stop: Stop::Complete | Stop::CommandOnly,
                ..
            } => signal_code(*signal),
            Failure::Lost { .. } | Failure::Survivors(_) => 75,
        }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Failure::Connect(error) => f.write_str(&with_shell_remedy(error)),
            Failure::Acquire(error) => f.write_str(&with_option_names(&error.to_string())),
            Failure::Interrupted(signal) => {
                write!(f, "ended by signal {signal} while waiting for the lock")
            }
            Failure::Start { command, error } => {
                let command = command.to_string_lossy();
                write!(f, "cannot execute {command}: {error}; check its path and permissions")
            }
            Failure::Argument(problem) => f.write_str(problem),
            Failure::Nested { key, holder } => write!(
                f,
                "lock {key} is held by the `leasehold run` that started this one (process \
                 {holder}), so each would wait for the other; remove one of them, or start this \
                 one in the background with `setsid env -u {VARIABLE}`"
            ),
            Failure::Survivors(names) => write!(f, "{SURVIVORS}: {names}; {SURVIVORS_REMEDY}"),
            Failure::Lost { key, cause, stop, last } => {
                match cause {
                    Cause::Lost(loss) => write!(f, "lock {key} was lost ({loss})"),
                    Cause::Expiring => write!(f, "lock {key} was about to expire"),
                    Cause::Suspended => {
                        write!(f, "lock {key} was about to expire while the job was suspended")
                    }
                    Cause::MaxHold(time) => {
                        write!(f, "lock {key} was about to reach --max-hold {time:?}")
                    }
                    Cause::Unguarded => f.write_str("the process that guards the job was killed"),
                    Cause::Signal(signal) => match signal_name(*signal) {
                        Some(name) => write!(f, "received {name}"),
                        None => write!(f, "received signal {signal}"),
                    },
                }?;
                let stopped = "so the command was stopped";
                match stop {
                    Stop::Complete => write!(f, ", {stopped}"),
                    Stop::Late => write!(f, ", {stopped}, but perhaps only after the lease ended"),
                    Stop::CommandOnly => write!(
                        f,
                        ", {stopped}, but processes that it started may still run; on this system \
                         they are found only if standard input is not a terminal"
                    ),
                    Stop::Survivors(names) => {
                        write!(f, ", but {SURVIVORS}: {names}; {SURVIVORS_REMEDY}")
                    }
                }?;
                match last {
                    Some(votes) => write!(f, "; last renewal: {votes}"),
                    None => Ok(()),
                }
            }
            Failure::Grace { grace, ttl } => write!(
                f,
                "--grace {grace:?} is more than half of --ttl {ttl:?}: the command would be \
                 stopped before a renewal could fail; choose a shorter --grace or a longer --ttl"
            ),
            Failure::System(error) => write!(f, "system error: {error}"),
        }
    }
}

/// The exit code of `run` for a command that ended with `status`.
pub(super) fn exit_code(status: ExitStatus) -> u8 {
    match (status.code(), status.signal()) {
        (Some(code), _) => u8::try_from(code & 255).unwrap_or(1),
        (None, Some(signal)) => signal_code(signal),
        (None, None) => 1,
    }
}

/// The exit code that shells use for a process that a signal has ended.
fn signal_code(signal: i32) -> u8 {
    u8::try_from(128 + signal).unwrap_or(255)
}

/// The exit code that shells use for a command that cannot be executed.
fn start_code(error: &io::Error) -> u8 {
    if error.kind() == io::ErrorKind::NotFound { 127 } else { 126 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exit_codes_are_those_of_shells() {
        assert_eq!(exit_code(ExitStatus::from_raw(9)), 137);
        assert_eq!(exit_code(ExitStatus::from_raw(3 << 8)), 3);
    }
}
