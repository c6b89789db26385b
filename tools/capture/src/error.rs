//! The error of this crate.

use std::io;
use std::path::PathBuf;

/// Why a capture could not begin, or could not be saved.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The nodes cannot be captured as they are named: two are the same server, or there are too many.
    #[error("{0}")]
    Nodes(String),
    /// A server cannot be reached, refuses a monitor, or cannot bear one.
    #[error("{0}")]
    Server(String),
    /// The handlers for Ctrl-C and Ctrl-Z cannot be installed.
    #[error("cannot handle signals: {0}")]
    Signals(io::Error),
    /// A log cannot be saved.
    #[error("cannot write {}: {error}", path.display())]
    Write {
        /// The file of the log.
        path: PathBuf,
        /// The first error in creating or writing it.
        error: io::Error,
    },
}
