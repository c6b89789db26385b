//! Finds the servers that a command may use beside those of the test. None of them is contacted.
//!
//! Before the command starts, a [`Source`] finds them in its variables. During a run, a [`Watch`] finds them among its
//! connections.

mod configured;
mod variable;
mod watch;

use std::fmt;

use crate::address::Address;
pub use configured::{Source, env_files, parse_env_file};
pub use variable::Wanted;
pub use watch::Watch;

/// A server that `test` has not started, and that no option allows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OtherServer {
    /// Where the server is. The host is empty for a Unix socket, or if the address cannot be read.
    pub address: Address,
    /// `None` if it was seen as a connection.
    pub variable: Option<String>,
    /// The `.env` that has the variable.
    pub file: Option<String>,
    /// Whether its port, its URL or the name of its variable shows that it is Redis.
    pub is_redis: bool,
}

impl fmt::Display for OtherServer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.variable, &self.file) {
            (Some(variable), Some(file)) => write!(f, "{} ({variable} in {file})", self.address),
            (Some(variable), None) => write!(f, "{} ({variable})", self.address),
            (None, _) => write!(f, "{} (connected)", self.address),
        }
    }
}
