//! The error of this crate.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::ExitStatus;

use leasehold::{AcquireError, ConnectError};

use crate::TIMEOUT;
use crate::proxy::RuleError;

/// An error of a server, a proxy, a replay or a test schedule.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TestServerError {
    /// A program is not installed.
    #[error("{program} is missing; install it: {advice}")]
    Missing {
        /// The name of the program.
        program: &'static str,
        /// The command that installs it.
        advice: &'static str,
    },
    /// An environment variable names a server program that does not run.
    #[error(
        "{variable}={value:?} does not run: {why}; set it to the path of {program}, or unset it"
    )]
    Misconfigured {
        /// The name of the variable.
        variable: &'static str,
        /// Its value.
        value: PathBuf,
        /// What happened when it was run.
        why: String,
        /// The name of the program.
        program: &'static str,
    },
    /// A server exited before it answered its first command.
    #[error("{program} exited during startup ({status}): {log}")]
    Ended {
        /// The name of the server program.
        program: &'static str,
        /// Its exit status.
        status: ExitStatus,
        /// The contents of its log file.
        log: String,
    },
    /// Never returned: the traces of home-made locks are replayed, too.
    #[error(
        "the trace has the commands of a home-made lock, and only this library's are replayed; try \
         that lock on real servers with `leasehold test`"
    )]
    HomeMade,
    /// Something did not happen within [`TIMEOUT`].
    #[error("timed out after {} s: {what}", TIMEOUT.as_secs())]
    Timeout {
        /// What was waited for.
        what: &'static str,
    },
    /// A system call failed.
    #[error("{what}: {error}")]
    System {
        /// The operation that failed.
        what: &'static str,
        /// The error of the operating system.
        error: io::Error,
    },
    /// A server replied to a command with an error, or did not reply.
    #[error("{command}: {error}")]
    Query {
        /// The command.
        command: String,
        /// The error of the Redis client.
        error: redis::RedisError,
    },
    /// A server closed a connection.
    #[error("the server closed the connection")]
    Closed,
    /// A server or a worker process sent something that was not expected.
    #[error("unexpected answer: {0}")]
    Unexpected(String),
    /// A proxy cannot listen on its address.
    #[error(
        "cannot listen on {address}: {error}; choose another address, or port 0 for a free one"
    )]
    Listen {
        /// The address.
        address: SocketAddr,
        /// The error of the operating system.
        error: io::Error,
    },
    /// A proxy cannot forward to this URL.
    #[error("cannot forward to \"{url}\": {why}")]
    Upstream {
        /// The URL.
        url: String,
        /// The accepted forms of a URL.
        why: &'static str,
    },
    /// A fault rule of a proxy is malformed.
    #[error(transparent)]
    Rule(#[from] RuleError),
    /// A trace cannot be replayed. This has the model's error, since this crate does not depend on the model.
    #[error(transparent)]
    Replay(Box<dyn std::error::Error + Send + Sync>),
    /// A client could not connect.
    #[error(transparent)]
    Connect(#[from] ConnectError),
    /// A client could not acquire a lock that was free.
    #[error(transparent)]
    Acquire(#[from] AcquireError),
    /// A test schedule did not take the intended course, so its result means nothing.
    #[error("the test could not be set up: {0}")]
    Setup(String),
    /// A lock library to compare cannot be built or run.
    #[error("{library} is not available: {why}")]
    Library {
        /// The name of the library.
        library: &'static str,
        /// The reason.
        why: String,
    },
    /// The clocks of servers cannot be controlled on this platform.
    #[error(
        "the clock of a server can only be controlled on Linux with glibc, on x86-64 and ARM64"
    )]
    NoClock,
}

impl TestServerError {
    /// For `map_err`: wraps an I/O error with the operation that failed.
    pub fn system(what: &'static str) -> impl FnOnce(io::Error) -> TestServerError {
        move |error| TestServerError::System { what, error }
    }
}
