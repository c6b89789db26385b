//! The hidden subcommands with which `run` starts this program again.

use std::ffi::OsString;
use std::process::ExitCode;
use std::time::Duration;

use leasehold_processes::job::{child, suspend};

/// Options of the hidden subcommand.
#[derive(clap::Args, Debug)]
pub(crate) struct ChildArgs {
    /// The process id of `run`
    #[arg(long)]
    parent: u32,
    /// The command and its arguments
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<OsString>,
}

/// Options of the hidden subcommand `run-waker`.
#[derive(clap::Args, Debug)]
pub(crate) struct WakerArgs {
    /// The process id of `run`
    parent: u32,
    /// The time after which it is continued
    microseconds: u64,
}

pub(crate) fn become_command(args: &ChildArgs) -> ExitCode {
    child::become_command(args.parent, &args.command, super::report_failed_start)
}

pub(crate) fn wake_parent(args: &WakerArgs) -> ExitCode {
    suspend::wake_parent(args.parent, Duration::from_micros(args.microseconds))
}
