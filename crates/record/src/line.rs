//! The lines of a recording.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use leasehold_protocol::{Answer, Config, Input, Lease, Micros, Moment, NodeSet, Output, Phase};

/// A token: the 16 characters that are the value of the lease's keys.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize,
)]
#[serde(try_from = "String", into = "String")]
pub struct RecordedToken(pub [u8; 16]);

impl fmt::Display for RecordedToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&String::from_utf8_lossy(&self.0))
    }
}

impl From<RecordedToken> for String {
    fn from(mark: RecordedToken) -> String {
        format!("{mark}")
    }
}

impl FromStr for RecordedToken {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<RecordedToken, &'static str> {
        text.as_bytes().try_into().map(RecordedToken).map_err(|_| "a token has 16 characters")
    }
}

impl TryFrom<String> for RecordedToken {
    type Error = &'static str;

    fn try_from(text: String) -> Result<RecordedToken, &'static str> {
        text.parse()
    }
}

/// A line of a recording.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Line {
    /// The first line, with the version and the nodes.
    Begin(Begin),
    /// A new lease. Its steps follow.
    Lease(LeaseStart),
    /// One call of [`Lease::handle`].
    Step(Step),
    /// An event of a connection.
    Node(NodeLine),
    /// An event that only the client of a cluster has.
    Cluster(ClusterLine),
    /// The last line: the client has ended. It is missing if the process was killed.
    End(End),
}

/// The version and the nodes of a recording.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Begin {
    /// The format version, [`VERSION`](super::VERSION).
    pub version: u32,
    /// The names of the nodes, in the order of their numbers.
    pub nodes: Vec<String>,
}

/// A new lease.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LeaseStart {
    /// Its number, which this client uses only once.
    pub lease: u64,
    /// Its key, or several keys separated by commas.
    pub key: String,
    /// Its configuration.
    #[serde(with = "crate::config")]
    pub config: Config,
}

/// One call of [`Lease::handle`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Step {
    /// The number of the lease.
    pub lease: u64,
    /// The time and the state of the nodes.
    pub moment: Moment<Micros>,
    /// The input.
    pub input: Input<RecordedToken>,
    /// Whether a start adopts a ticket, or a stop hands the lease over.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub transfers: bool,
    /// The output.
    pub output: Output<Micros>,
    /// The state of the lease after the call.
    pub after: After,
}

impl Step {
    /// Repeats the call on `lease`.
    pub fn replay(
        &self,
        lease: &mut Lease<Micros, RecordedToken>,
        config: &Config,
    ) -> Output<Micros> {
        if self.transfers && self.input == Input::Stop {
            lease.hand_over_on_stop();
        } else if self.transfers {
            lease.adopt_on_start();
        }
        lease.handle(config, self.moment, self.input)
    }
}

/// The visible state of a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct After {
    /// [`Lease::phase`].
    pub phase: Phase,
    /// [`Lease::valid_until`], in microseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<i64>,
    /// [`Lease::deadline`], in microseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub due: Option<i64>,
    /// [`Lease::pending`].
    #[serde(default, skip_serializing_if = "is_empty")]
    pub unresolved: NodeSet,
    /// [`Lease::owed`].
    #[serde(default, skip_serializing_if = "is_empty")]
    pub owed: NodeSet,
}

fn is_empty(nodes: &NodeSet) -> bool {
    *nodes == NodeSet::EMPTY
}

impl After {
    /// The visible state of `lease`.
    pub fn of<V: Copy>(lease: &Lease<Micros, V>) -> After {
        After {
            phase: lease.phase(),
            until: lease.valid_until().map(|until| until.0),
            due: lease.deadline().map(|at| at.0),
            unresolved: lease.pending(),
            owed: lease.owed(),
        }
    }
}

/// An event of the connection to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NodeLine {
    /// The number of the node.
    pub node: u8,
    /// The time on the client's clock, in microseconds.
    pub now: i64,
    /// The event.
    pub what: NodeEvent,
}

/// An event in a cluster. To a lease, its shard is node 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum ClusterLine {
    /// An event of the connection to a shard.
    Shard {
        /// The number of the shard.
        shard: usize,
        /// The time on the client's clock, in microseconds.
        now: i64,
        /// The event.
        what: NodeEvent,
    },
    /// Where a lease is from now on.
    Placed {
        /// The number of the lease.
        lease: u64,
        /// The number of the shard.
        shard: usize,
        /// Whether the shard only imports the slot.
        importer: bool,
    },
    /// The importer has granted a `SET`, and the owner of the slot is asked to confirm it.
    Confirming {
        /// The number of the lease.
        lease: u64,
    },
}

/// An event of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum NodeEvent {
    /// A connection is established.
    Up {
        /// Whether the server is known to be another process than before.
        new_process: bool,
    },
    /// The connection has failed.
    Down,
    /// This number of `CLIENT KILL` commands was sent, before any other command.
    Kills(u32),
    /// One of them was answered.
    Killed(Answer),
    /// Releases that the server answered with an error are sent again.
    #[serde(rename = "try_again")]
    RetryReleases,
}

/// The end of a recording.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct End {
    /// The number of lines before this one.
    pub lines: u64,
}
