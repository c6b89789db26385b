//! The hidden subcommand that plays the runs of `test` in a process of their own.

use std::ffi::OsString;
use std::process::ExitCode;

/// Options of the hidden subcommand.
#[derive(clap::Args, Debug)]
pub(crate) struct RunArgs {
    /// Run in virtual time
    #[arg(long)]
    virtual_time: bool,
    /// The command and its arguments
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<OsString>,
}

pub(crate) fn play_one_run(args: &RunArgs) -> ExitCode {
    leasehold_processes::worker::run(&args.command, args.virtual_time)
}
