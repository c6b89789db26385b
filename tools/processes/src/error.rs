//! The error of this crate.

use std::io;

use leasehold_test_servers::TestServerError;

/// Why a command or a run could not be played. Each text is complete, with its remedy.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The command cannot be executed, or an option cannot be used on this machine.
    #[error("{0}")]
    Unusable(String),
    /// One of the user's commands is broken. The text may quote its output, whose secrets are not masked.
    #[error("{0}")]
    Command(String),
    /// The system or a server has failed.
    #[error("{0}")]
    System(String),
    /// The order for a worker cannot be written or read.
    #[error("the result cannot be written as JSON: {0}; this is a bug, please report it")]
    Json(serde_json::Error),
}

impl From<TestServerError> for Error {
    fn from(error: TestServerError) -> Error {
        Error::System(error.to_string())
    }
}

/// Names what was being done when a system call failed, such as "starting a shell".
pub(crate) fn system(what: &'static str) -> impl FnOnce(io::Error) -> Error {
    move |error| TestServerError::System { what, error }.into()
}
