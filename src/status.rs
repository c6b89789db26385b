//! Whether a key is locked, according to a majority of the nodes.

use std::fmt;
use std::time::Duration;

use crate::client::Shared;
use crate::error::Holder;
use crate::lookup::Lookup;
use crate::protocol::quorum;
use crate::protocol::restart_guard::quorum_counts_in;
use crate::votes::rounded;

/// The result of [`Client::status`](crate::Client::status).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct KeyStatus {
    /// What follows from the answers of the nodes.
    pub state: KeyState,
    /// The name and answer of each node, in the order given to the builder.
    pub nodes: Vec<(String, KeyAtNode)>,
}

/// Whether a key is locked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyState {
    /// A majority of the nodes does not have the key.
    Free,
    /// So many nodes have the key that the others are no majority.
    #[non_exhaustive]
    Locked {
        /// For how long the nodes that have answered prevent a majority, unless the key is renewed
        /// or released. `None` if they do so forever, because it has no TTL.
        expires_in: Option<Duration>,
        /// See [`Holder::lease_id`]. `None` unless a majority has shown the same string.
        lease_id: Option<String>,
        /// See [`Holder::label`]. `None` unless a majority has shown the same lease, with a label.
        label: Option<String>,
    },
    /// It depends on nodes that have not answered, or may have forgotten the key.
    Unknown,
}

/// What one node says about a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyAtNode {
    /// The key does not exist.
    Free,
    /// The key exists.
    Taken(Holder),
    /// The node has not answered or has refused to; or it lacks the key, but the
    /// [restart guard](crate::Builder::restart_guard) ignores it.
    Unknown {
        /// The reason, for people.
        why: String,
    },
}

impl KeyAtNode {
    /// Who has the key, if it is known to exist.
    pub fn holder(&self) -> Option<&Holder> {
        match self {
            KeyAtNode::Taken(holder) => Some(holder),
            KeyAtNode::Free | KeyAtNode::Unknown { .. } => None,
        }
    }

    pub(crate) fn unknown(why: impl Into<String>) -> KeyAtNode {
        KeyAtNode::Unknown { why: why.into() }
    }
}

impl KeyStatus {
    pub(crate) async fn ask(shared: &Shared, key: &str) -> KeyStatus {
        let names = &shared.node_names;
        let lookups: Vec<_> =
            (0..names.len()).map(|node| Lookup::start(shared, node, key)).collect();
        let mut answers = Vec::new();
        for lookup in lookups {
            answers.push(lookup.answer().await);
        }
        KeyStatus {
            state: KeyState::of(&answers),
            nodes: names.iter().cloned().zip(answers).collect(),
        }
    }
}

impl KeyState {
    fn of(answers: &[KeyAtNode]) -> KeyState {
        const FOREVER: Duration = Duration::MAX;
        let majority = quorum(u8::try_from(answers.len()).unwrap_or(u8::MAX));
        if answers.iter().filter(|answer| **answer == KeyAtNode::Free).count() >= majority.into() {
            return KeyState::Free;
        }
        // `None`, for a node that may be free now, sorts before every time.
        let wait = |answer: &KeyAtNode| Some(answer.holder()?.expires_in.unwrap_or(FOREVER));
        let mut waits: Vec<_> = answers.iter().map(wait).collect();
        let Some(wait) = quorum_counts_in(&mut waits, majority).flatten() else {
            return KeyState::Unknown;
        };
        let holders = answers.iter().filter_map(KeyAtNode::holder);
        let leases = holders.filter(|holder| !holder.is_other_type);
        let has_majority = |holder: &&Holder| {
            let copies = leases.clone().filter(|other| other.lease_id == holder.lease_id);
            copies.count() >= majority.into()
        };
        let holder = leases.clone().find(has_majority);
        KeyState::Locked {
            expires_in: (wait != FOREVER).then_some(wait),
            lease_id: holder.map(|holder| holder.lease_id.clone()),
            label: holder.and_then(|holder| holder.label.clone()),
        }
    }
}

impl fmt::Display for KeyState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            KeyState::Free => f.write_str("free"),
            KeyState::Locked { expires_in, label, .. } => {
                f.write_str("locked")?;
                if let Some(label) = label {
                    write!(f, " by {label:?}")?;
                }
                match expires_in {
                    Some(time) => write!(f, " for {} unless renewed or released", rounded(*time)),
                    None => write!(f, " forever: the key has no TTL; {NO_TTL_REMEDY}"),
                }
            }
            KeyState::Unknown => f.write_str("unknown: too few nodes can tell"),
        }
    }
}

/// Every lease has a TTL, so such a key may be the data of an application.
pub(crate) const NO_TTL_REMEDY: &str = "choose another key, or delete this one if nothing needs it";

impl fmt::Display for KeyAtNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            KeyAtNode::Free => f.write_str("free"),
            KeyAtNode::Taken(holder) => holder.fmt(f),
            KeyAtNode::Unknown { why } => write!(f, "unknown: {why}"),
        }
    }
}
