//! Starts real Redis servers and controls their processes, their clocks and the network in front of
//! them.
//!
//! - [`Server`]: a server on a unix socket in its own directory, killed when it is dropped.
//! - [`Clock`]: the wall clock of a server. It can be frozen, so that real Redis runs in virtual
//!   time.
//! - [`Replica`]: a replica whose replication can be interrupted.
//! - [`Proxy`]: a TCP proxy that injects network faults between clients and a server.
//! - [`processes`]: child processes that end with their parent.

mod clock;
mod connection;
mod error;
pub mod processes;
mod program;
pub mod proxy;
mod replica;
pub mod rng;
mod server;

pub use clock::{Clock, monotonic_us};
pub use connection::Connection;
pub use error::TestServerError;
pub use program::{Program, try_to_run};
pub use proxy::Proxy;
pub use replica::Replica;
pub use server::{Server, version};

use std::thread;
use std::time::{Duration, Instant};

use tokio::runtime::Runtime;

/// How long to wait for a server or a process before giving up.
pub const TIMEOUT: Duration = Duration::from_secs(20);

/// Polls `holds` until it returns true. Returns false after [`TIMEOUT`].
pub fn eventually(mut holds: impl FnMut() -> bool) -> bool {
    let started = now();
    while started.elapsed() < TIMEOUT {
        if holds() {
            return true;
        }
        thread::sleep(Duration::from_millis(2));
    }
    false
}

/// Reads the monotonic clock.
#[expect(clippy::disallowed_methods, reason = "real servers take real time")]
pub fn now() -> Instant {
    Instant::now()
}

/// Runs `future` to completion on this thread.
///
/// # Errors
/// The error of `future`, or [`TestServerError::System`] if no tokio runtime can be created.
pub fn block_on<T>(
    future: impl Future<Output = Result<T, TestServerError>>,
) -> Result<T, TestServerError> {
    runtime()?.block_on(future)
}

/// A tokio runtime for this thread.
///
/// # Errors
/// [`TestServerError::System`] if it cannot be created.
pub fn runtime() -> Result<Runtime, TestServerError> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(TestServerError::system("creating a tokio runtime"))
}
