//! `leasehold worker`: a process that `soak` or `validate` has started.

use leasehold_validate::soak::run_worker;
use leasehold_validate::violations::hold_and_write;

use crate::exit::{ExitStatus, Failure};
use crate::servers::worker::WorkerKind;

/// Arguments of the hidden command `worker`.
#[derive(clap::Args, Debug)]
pub struct WorkerArgs {
    kind: WorkerKind,
    arguments: Vec<String>,
}

/// Runs the worker in this process.
pub fn run(args: &WorkerArgs) -> Result<ExitStatus, Failure> {
    let result = match args.kind {
        WorkerKind::Soak => run_worker(&args.arguments),
        WorkerKind::Holder => args.arguments.iter().try_for_each(|url| hold_and_write(url)),
    };
    result.map(|()| ExitStatus::Success).map_err(Failure::from)
}
