//! What schedules add to a log: the requests to all servers, and the result of the check.

use serde::{Deserialize, Serialize};

use super::{Access, Key, Micros, RequestId};
use crate::Role;

/// The name of all private servers.
pub(crate) const REDIS: &str = "Redis";
/// The commands with which a client begins to listen on a channel.
pub(crate) const SUBSCRIPTIONS: [&str; 3] = ["SUBSCRIBE", "PSUBSCRIBE", "SSUBSCRIBE"];
/// The label of every request over TLS.
pub(crate) const ENCRYPTED: &str = "(encrypted)";

/// A request to Redis or to a server of `--via`, without its values. Logins and the like are none.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Call {
    /// Finds the request again in another run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<RequestId>,
    /// `Redis`, or the variable of `--via`.
    pub server: String,
    /// What stays the same between runs, such as `GET order:*`, `COMMIT` or `(encrypted)`.
    pub label: String,
    /// What the request does to a known lock.
    pub role: Option<Role>,
    /// What the request does to Redis keys.
    pub uses: Vec<KeyUse>,
    /// What the request does to the data of its server.
    #[serde(default)]
    pub access: Access,
    /// The number of its connection, among those of its copy.
    #[serde(default)]
    pub connection: u32,
    /// Whether Redis may keep its reply back, as for `BRPOP`.
    #[serde(default)]
    pub blocks: bool,
    /// Only followed at the servers of `--via`.
    pub answer: Answer,
    /// How long the client has waited for a server of `--via`. `None` if it still waits, or has left without the answer.
    #[serde(default)]
    pub latency: Option<Micros>,
    /// Whether a transaction is open after the request, if the database has said so in its reply.
    #[serde(default)]
    pub leaves_transaction_open: Option<bool>,
}

impl Call {
    pub(crate) fn verb(&self) -> &str {
        self.label.split(' ').next().unwrap_or_default()
    }

    pub(crate) fn is_readable(&self) -> bool {
        is_readable(&self.label)
    }

    /// Whether the request only prepares a statement, which a later request executes.
    pub(crate) fn is_preparation(&self) -> bool {
        self.verb() == "PREPARE"
    }

    /// The server and the label, which together identify a kind of request across runs.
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
    /// The server has answered, or a connection without TLS has ended.
    #[default]
    Given,
    Pending,
    /// The request was encrypted, and the connection has ended without an answer: a goodbye.
    Unwanted,
}

/// What a command does to a key, by its name.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct KeyUse {
    pub key: Key,
    /// The digests of the fields of a hash that it names. Without any, it concerns the whole key.
    pub fields: Vec<u64>,
    pub operation: Operation,
}

/// How a command uses a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Operation {
    /// The command changes nothing.
    Read,
    /// The command stores a value whatever the key has, like a plain `SET`.
    Overwrite,
    /// Any other write, such as `INCR`, `SET NX` or a script.
    Update,
}

impl Operation {
    /// The operation of a request with this [signature](super::Request::signature). `None` if it only concerns the TTL.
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
    pub code: i32,
    /// The last lines that the check has printed.
    pub output: Vec<String>,
}
