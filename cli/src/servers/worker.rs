//! Worker processes. Other commands start this program again to run them.

use std::ffi::OsString;

use crate::exit::Failure;

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
pub(crate) enum WorkerKind {
    /// A process with the tasks of `soak`.
    Soak,
    /// The lock holder that `validate` pauses.
    Holder,
}

/// The command line that starts a worker, without the arguments of the worker itself.
pub(crate) fn worker_command(kind: WorkerKind) -> Result<Vec<OsString>, Failure> {
    let kind = match kind {
        WorkerKind::Soak => "soak",
        WorkerKind::Holder => "holder",
    };
    Ok(vec![this_program()?, "worker".into(), kind.into()])
}

/// The path of the running program.
pub fn this_program() -> Result<OsString, Failure> {
    let failed = |error| Failure::Read { path: "the path of this program".into(), error };
    std::env::current_exe().map(OsString::from).map_err(failed)
}
