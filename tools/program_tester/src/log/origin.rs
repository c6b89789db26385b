//! Which request is meant, and where in the program it comes from. No verdict depends on either.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Names a request such that another run with the same plan has it too.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RequestId {
    /// A digest of the request's copy, server, role and label, and of how many leases that copy has had.
    pub(crate) kind: u64,
    /// How many requests of that kind have come before.
    pub(crate) number: u32,
}

/// The code that has sent a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Origin {
    /// The innermost frame in the user's own code.
    Line {
        /// The path, as far as the runtime knows it.
        file: String,
        /// Counted from 1.
        line: usize,
    },
    /// A thread or task of a library, for which none of the user's code waits.
    Library,
}

impl Origin {
    /// The file and the line, unless a library has sent the request.
    pub fn line(&self) -> Option<(&str, usize)> {
        if let Origin::Line { file, line } = self { Some((file, *line)) } else { None }
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Origin::Line { file, line } => {
                write!(f, "{}:{line}", file.rsplit('/').next().unwrap_or(file))
            }
            Origin::Library => f.write_str("a library's thread"),
        }
    }
}
