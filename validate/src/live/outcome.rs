//! The results of checks on running servers.

use std::path::PathBuf;

use leasehold::ConnectError;
use leasehold_test_servers::TestServerError;
use leasehold_world::ReplayError;
use serde::Serialize;

#[derive(Debug, Serialize)]
pub struct Validation {
    /// The beginning of every key, including the random part.
    pub prefix: String,
    /// The servers; of a cluster, the primary of each shard.
    pub servers: Vec<TestedServer>,
    /// The checks, including the skipped ones.
    pub checks: Vec<Check>,
    /// Whether the run was stopped before its end.
    pub truncated: bool,
}

/// A server that was tested.
#[derive(Debug, Serialize)]
pub struct TestedServer {
    /// Its URL without user and password.
    pub name: String,
    /// The number of the database.
    pub database: i64,
    /// Such as `redis 7.0.15`; `None` if the server does not tell.
    pub version: Option<String>,
    /// Why keys may be left until they expire; `None` if all were removed.
    pub cleanup_error: Option<String>,
}

#[derive(Clone, Debug, Serialize)]
pub struct Check {
    pub group: Group,
    /// What was checked.
    pub name: String,
    /// The name of the server; `None` if the check uses all nodes together.
    pub server: Option<String>,
    pub outcome: Outcome,
    /// Why the check did not pass.
    pub reason: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Group {
    /// The replies to the library's commands, and what they store.
    Commands,
    /// Keys expire neither early nor late.
    Expiry,
    /// Clients of the library compete for a lock.
    Contention,
    /// Traces of the model.
    Traces,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Outcome {
    /// The server behaved as the library expects.
    Passed,
    /// It did not.
    Failed,
    /// The connection failed, or was too slow for a verdict.
    Undecided,
    /// The check cannot run on these servers.
    Skipped,
}

/// Why a check did not pass. See [`Outcome`].
#[derive(Debug, thiserror::Error)]
pub(super) enum Problem {
    #[error("{0}")]
    Failed(String),
    #[error("{0}")]
    Undecided(String),
    #[error("{0}")]
    Skipped(String),
    #[error("stopped")]
    Stopped,
}

impl Problem {
    pub(super) fn skipped(why: &str) -> Problem {
        Problem::Skipped(why.to_owned())
    }

    pub(super) fn too_slow() -> Problem {
        let text = "the replies were too slow for a verdict; run this closer to the server";
        Problem::Undecided(text.to_owned())
    }
}

impl Check {
    /// `None` if the check was stopped.
    pub(super) fn new(
        group: Group,
        name: &str,
        server: Option<String>,
        result: Result<(), Problem>,
    ) -> Option<Check> {
        let outcome = match result {
            Ok(()) => Outcome::Passed,
            Err(Problem::Failed(_)) => Outcome::Failed,
            Err(Problem::Undecided(_)) => Outcome::Undecided,
            Err(Problem::Skipped(_)) => Outcome::Skipped,
            Err(Problem::Stopped) => return None,
        };
        let reason = result.err().map(|problem| problem.to_string());
        Some(Check { group, name: name.to_owned(), server, outcome, reason })
    }
}

/// Why no check could run.
#[derive(Debug, thiserror::Error)]
pub enum LiveError {
    /// A server cannot be reached, or refuses the user.
    #[error("{server}: {why}")]
    Unusable {
        /// Its URL without user and password.
        server: String,
        /// The reason and the remedy.
        why: String,
    },
    /// The prefix has a hash tag, and the node is a cluster.
    #[error("a hash tag would put all keys on one shard of the cluster; remove the braces")]
    HashTag,
    /// The library does not accept the nodes.
    #[error(transparent)]
    Connect(#[from] ConnectError),
    /// The model does not allow a step of a trace.
    #[error("{}: {error}", path.display())]
    Trace {
        /// The name of the trace.
        path: PathBuf,
        error: ReplayError,
    },
    /// A system call failed.
    #[error(transparent)]
    System(#[from] TestServerError),
}
