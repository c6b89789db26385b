//! The hidden subcommands with which `run` starts this program again.

use std::process::ExitCode;
use std::time::Duration;

use leasehold_processes::job::{guardian, suspend};

/// Options of the hidden subcommand `run-guardian`.
#[derive(clap::Args, Debug)]
pub(crate) struct GuardianArgs {
    /// The descriptor of the socket to `run`
    socket: i32,
}

/// Options of the hidden subcommand `run-waker`.
#[derive(clap::Args, Debug)]
pub(crate) struct WakerArgs {
    /// The process id of `run`
    parent: u32,
    /// The time after which it is continued
    microseconds: u64,
}

pub(crate) fn guard(args: &GuardianArgs) -> ExitCode {
    guardian::guard(args.socket)
}

pub(crate) fn wake_parent(args: &WakerArgs) -> ExitCode {
    suspend::wake_parent(args.parent, Duration::from_micros(args.microseconds))
}
