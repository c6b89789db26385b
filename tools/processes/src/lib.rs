//! Starts, watches, signals and inspects the user's processes, for `leasehold run`, `fake` and `test`. Only for Unix.
//!
//! Nothing here parses options or prints for the user: results are values, [`worker::Message`]s or an [`Error`].
//!
//! # Terms
//! - A *job* is a command together with all processes that it starts.
//! - A *run* is one execution of the user's program under one plan of faults. `leasehold-program-tester` orders and judges it.
//! - A *copy* is one of the instances of the command that compete in a run.
//! - A *daemon* is the program of `--serve` or `--worker`, which outlives a run.
//! - A *worker*, as in [`worker`], is a process of our own program that plays runs and cleans up after them.
//!
//! # Reading order
//! 1. [`job`] starts a job, finds its processes and signals them. [`command`] gives it the addresses of servers. For
//!    `run`, a [`job::guardian`] stands between this process and the command.
//! 2. [`worker`] receives orders, and `session` plays each of them: it runs the [`hooks`], and starts each `copy` and
//!    `daemon` in an `environment`, with a `port`.
//! 3. During a run, `terminal` and [`live_output`] get the output as it is written, `load` tells whether a job is busy,
//!    and `termination` sends it SIGTERM.
//! 4. [`address`] reads the addresses in [`variables`]. With it, [`via`] redirects a database to a proxy, and
//!    [`other_servers`] finds the servers that a test could harm.
//! 5. [`origins`] asks a runtime which line of the user's code has sent a request.
//!
//! # Hidden subcommands
//! Three parts start the current program again. It must pass these arguments on:
//!
//! | arguments | function |
//! |---|---|
//! | `run-guardian SOCKET` | [`job::guardian::guard`] |
//! | `run-waker ID MICROSECONDS` | [`job::suspend::wake_parent`] |
//! | `test-run [--virtual-time] -- COMMAND` | [`worker::run`] |
#![warn(missing_docs)]

pub mod address;
pub mod command;
mod copy;
mod daemon;
mod environment;
mod error;
pub mod hooks;
pub mod job;
pub mod live_output;
mod load;
pub mod origins;
pub mod other_servers;
mod port;
mod session;
mod terminal;
mod termination;
mod this_program;
pub mod variables;
pub mod via;
pub mod worker;

pub use error::Error;
