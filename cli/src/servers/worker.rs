//! Worker processes. Other commands start this program again to run them.

use std::ffi::OsString;

use crate::exit::Failure;

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
pub(crate) enum WorkerKind {
    /// A process with the tasks of `soak`.
    Soak,
    /// This library's part of `validate --libraries`.
    Library,
    /// The lock holder that `validate` pauses.
    Holder,
}

/// The command line that starts a worker, without the arguments of the worker itself.
pub(crate) fn worker_command(kind: WorkerKind) -> Result<Vec<OsString>, Failure> {
    let path = std::env::current_exe();
    let path =
        path.map_err(|error| Failure::Read { path: "the path of this program".into(), error })?;
    let kind = match kind {
        WorkerKind::Soak => "soak",
        WorkerKind::Library => "library",
        WorkerKind::Holder => "holder",
    };
    Ok(vec![path.into(), "worker".into(), kind.into()])
}
