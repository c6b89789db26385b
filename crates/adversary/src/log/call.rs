//! What schedules add to a log: the requests to all servers, and the result of the check.

use serde::{Deserialize, Serialize};

use super::Key;
use crate::Role;
use crate::inference::template::mask;

/// The name of all private servers.
pub(crate) const REDIS: &str = "Redis";
/// The label of every request over TLS.
pub(crate) const ENCRYPTED: &str = "(encrypted)";

/// A request to Redis or to a server of `--via`, without its values. Logins and the like are none.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Call {
    /// `Redis`, or the variable of `--via`.
    pub server: String,
    /// What stays the same between runs, such as `GET order:*`, `COMMIT` or `(encrypted)`.
    pub label: String,
    /// What it does to a known lock.
    pub role: Option<Role>,
    /// What it does to Redis keys.
    pub uses: Vec<KeyUse>,
    /// Only followed at the servers of `--via`.
    pub answer: Answer,
}

impl Call {
    pub(crate) fn verb(&self) -> &str {
        self.label.split(' ').next().unwrap_or_default()
    }

    pub(crate) fn is_readable(&self) -> bool {
        is_readable(&self.label)
    }

    /// The keys, the table or the path that it names, each with whether it may change that.
    pub(crate) fn subjects(&self) -> Vec<(String, bool)> {
        let label = self.label.to_lowercase();
        let mut words = label.split([' ', '(']);
        let verb = words.clone().next().unwrap_or_default();
        let path = words.clone().nth(1).filter(|word| word.starts_with('/'));
        let table = words.find(|word| ["from", "into", "update"].contains(word)).and(words.next());
        let name = path.or(table).filter(|_| self.server != REDIS);
        let is_write = ["insert", "update", "delete", "replace", "merge", "post", "put", "patch"]
            .contains(&verb);
        let keys =
            self.uses.iter().map(|used| (mask(&used.key, '*'), used.operation != Operation::Read));
        let subjects = keys.chain(name.map(|name| (name.to_owned(), is_write)));
        subjects.map(|(name, is_write)| (format!("{} {name}", self.server), is_write)).collect()
    }

    /// Its server and its label.
    pub(crate) fn kind(&self) -> String {
        format!("{} {}", self.server, self.label)
    }
}

/// Whether a label tells its request from others.
pub(crate) fn is_readable(label: &str) -> bool {
    !label.starts_with('(')
}

/// Whether a server has answered a request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    /// It has, or a connection without TLS has ended.
    #[default]
    Given,
    /// Not yet.
    Pending,
    /// It was encrypted, and the connection has ended without an answer: a goodbye.
    Unwanted,
}

/// What a command does to a key, by its name.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct KeyUse {
    /// The key.
    pub key: Key,
    /// The digests of the fields of a hash that it names. Without any, it concerns the whole key.
    pub fields: Vec<u64>,
    /// What it does.
    pub operation: Operation,
}

/// See [`KeyUse`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Operation {
    /// It changes nothing.
    Read,
    /// It stores a value whatever the key has, like a plain `SET`.
    Overwrite,
    /// Any other write, such as `INCR`, `SET NX` or a script.
    Update,
}

impl Operation {
    /// That of a request with this [signature](super::Request::signature). `None` if it only concerns the TTL.
    pub(crate) fn of(signature: &str, is_write: bool, is_conditional: bool) -> Option<Operation> {
        let verb = signature.split(' ').next().unwrap_or_default();
        match verb {
            "WATCH" | "PERSIST" => None,
            _ if verb.contains("EXPIRE") => None,
            _ if !is_write || verb == "GETEX" => Some(Operation::Read),
            _ if is_conditional || signature.contains(" GET") => Some(Operation::Update),
            "SET" | "SETEX" | "PSETEX" | "MSET" | "HSET" | "HMSET" => Some(Operation::Overwrite),
            _ => Some(Operation::Update),
        }
    }
}

/// What `--verify` has said.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Verified {
    /// Its exit code.
    pub code: i32,
    /// The last lines that it has printed.
    pub output: Vec<String>,
}
