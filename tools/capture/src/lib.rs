//! Captures the commands of running Redis servers with `MONITOR`, for `leasehold diagnose --node`. Only for Unix.
//!
//! [`Deployment::find`] connects to the servers, and [`capture()`] records them. Nothing here prints.
//!
//! A server keeps what a monitor has not read, and evicts keys to make room for it. So each server has two
//! threads that never wait for the analysis, the terminal or a disk.
//!
//! # Reading order
//! 1. `deployment` finds the first servers, and `server` asks each for its state.
//! 2. `capture` starts the threads, and `control` tells them when to pause or end.
//! 3. For each server, `reader` empties the `MONITOR` connection. `watcher` polls `INFO` on another one, and
//!    disconnects when `guard` sees a danger.
//! 4. The main thread takes their messages from the `queue` and gives them to the `recorder`, which feeds the analysis.
//!    `save` writes them to [`saved_logs`].
//! 5. Further threads ask a `sentinel` or a `cluster` for new primaries and enter them in the `roster`, which also
//!    carries the `questions` of the analysis to the watchers.
#![warn(missing_docs)]

mod capture;
mod cluster;
mod control;
mod deployment;
mod error;
mod guard;
mod questions;
mod queue;
mod reader;
mod recorder;
mod roster;
mod save;
pub mod saved_logs;
mod sentinel;
mod server;
mod watcher;

use std::time::Instant;

pub use capture::{Captured, Progress, Settings, capture};
pub use deployment::{Deployment, Load};
pub use error::Error;

/// The caller's part in the texts of errors, caveats and saved logs.
#[derive(Clone, Copy)]
pub struct Wording {
    /// Adds a remedy to the error of a connection, such as the option that gives a certificate.
    pub with_remedy: fn(&str) -> String,
    /// Makes a text fit for a comment in a saved log: on one line, and without passwords.
    pub printable: fn(&str) -> String,
    /// Begins each caveat that says why the capture is incomplete.
    pub truncated: &'static str,
}

#[expect(clippy::disallowed_methods, reason = "real servers take real time")]
fn now() -> Instant {
    Instant::now()
}
