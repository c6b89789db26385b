//! The inputs, outputs and phases of a [`Lease`](super::Lease).

use super::super::answer::{Answer, Command};
use super::super::node_set::NodeSet;
use super::super::round::Round;

/// The phase of a lease.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[cfg_attr(
    feature = "serde",
    derive(serde::Serialize, serde::Deserialize),
    serde(rename_all = "snake_case")
)]
pub enum Phase {
    /// Not started.
    #[default]
    Idle,
    /// `SET` was sent to the nodes, and the round is not decided.
    Acquiring,
    /// Held until `valid_until`.
    Held,
    /// The user has stopped the lease. The client no longer believes that it holds the lock, and no
    /// renewal starts.
    Stopping,
    /// Releasing, with an earlier command of the lease still pending at some node.
    Draining,
    /// Releasing, with only the releases pending.
    Releasing,
    /// Reported to the user as released or denied. Nodes may still have to be cleaned up.
    Released,
    /// Reported to the user as lost. Nodes may still have to be cleaned up.
    Lost,
}

impl Phase {
    /// Whether the end of the lease has been reported. Only the clean-up may be left.
    #[inline]
    pub fn is_over(self) -> bool {
        match self {
            Phase::Released | Phase::Lost => true,
            Phase::Idle
            | Phase::Acquiring
            | Phase::Held
            | Phase::Stopping
            | Phase::Draining
            | Phase::Releasing => false,
        }
    }

    /// Whether releases may be sent in this phase.
    #[inline]
    pub fn sends_releases(self) -> bool {
        match self {
            Phase::Draining | Phase::Releasing | Phase::Released | Phase::Lost => true,
            Phase::Idle | Phase::Acquiring | Phase::Held | Phase::Stopping => false,
        }
    }
}

/// Why a lease was lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[cfg_attr(
    feature = "serde",
    derive(serde::Serialize, serde::Deserialize),
    serde(rename_all = "snake_case")
)]
pub enum LossCause {
    /// `valid_until` passed without a successful renewal.
    Expired,
    /// [`max_hold`](crate::Settings::max_hold) was reached.
    HeldTooLong,
    /// The key is missing at so many nodes that no quorum can store it. No other value was seen.
    Gone,
    /// So many nodes no longer store the token that no quorum can, and at least one of them stores
    /// another value.
    Taken,
}

/// An event to report to the user.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(
    feature = "serde",
    derive(serde::Serialize, serde::Deserialize),
    serde(rename_all = "snake_case", deny_unknown_fields)
)]
pub enum Event<I> {
    /// The lease is held.
    Acquired {
        /// When the acquisition's round began.
        began: I,
        /// When the lease ends, on the client's own clock.
        valid_until: I,
    },
    /// The acquisition failed. Keys that it may have set are being released in the background.
    Denied(Round<I>),
    /// A renewal succeeded.
    Extended {
        /// When the renewal's round began.
        began: I,
        /// When the lease ends now, on the client's own clock. Never earlier than before.
        valid_until: I,
    },
    /// A renewal failed, or left less than [`min_validity`](crate::Settings::min_validity). The
    /// lease is still held.
    RenewalFailed(Round<I>),
    /// The lease ended without a request of the user.
    Lost {
        /// The cause.
        cause: LossCause,
        /// The renewal that was in progress, if any.
        round: Round<I>,
    },
    /// The release has completed or timed out, or the lease was
    /// [handed over](super::Lease::is_handed_over).
    Released {
        /// Nodes that are not cleaned up yet. The lease goes on trying.
        unsettled: NodeSet,
    },
}

/// An input of the state machine. `V` is the type of tokens.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(
    feature = "serde",
    derive(serde::Serialize, serde::Deserialize),
    serde(rename_all = "snake_case", deny_unknown_fields)
)]
pub enum Input<V> {
    /// Acquire the lock with this token, which must never have been used before. Only in
    /// [`Phase::Idle`].
    Start(V),
    /// A node replied to a command of this lease, or it is known that no reply will come.
    Answer {
        /// The number of the node.
        node: u8,
        /// The command.
        command: Command,
        /// The reply.
        answer: Answer,
    },
    /// Renew now. Has no effect if the lease is not held or a renewal is in progress.
    Renew,
    /// [`Lease::deadline`](super::Lease::deadline) has passed. Has no effect before that.
    Tick,
    /// The user stops the lease.
    Stop,
    /// The connection to `node` failed. Commands that were pending on it may have run or may still
    /// run.
    Reset {
        /// The number of the node.
        node: u8,
    },
    /// A new connection to `node` is established.
    Connected {
        /// The number of the node.
        node: u8,
        /// Whether the server is a different process than before. If so, nothing sent on the old
        /// connection can still run, and its client id is meaningless.
        new_process: bool,
    },
}

/// The time and the state of the nodes when an input is handled.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(
    feature = "serde",
    derive(serde::Serialize, serde::Deserialize),
    serde(deny_unknown_fields)
)]
pub struct Moment<I> {
    /// The client's own clock, read **after** the cause of the input and **before** any command is
    /// sent for it.
    pub now: I,
    /// Nodes with a connection. Commands are sent to no others.
    pub reachable: NodeSet,
    /// Nodes that may have restarted without their data (see
    /// [`restart_guard`](crate::restart_guard)). They take part in no round, but do get releases.
    /// A node where the user [lacks a permission](crate::permissions::Needs::restrict) counts as one of them.
    #[cfg_attr(
        feature = "serde",
        serde(default, skip_serializing_if = "crate::serde_impls::is_default")
    )]
    pub guarded: NodeSet,
}

/// The nodes to which each command is sent. The order of the fields is the order of sending.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(
    feature = "serde",
    derive(serde::Serialize, serde::Deserialize),
    serde(deny_unknown_fields)
)]
pub struct Commands {
    /// [`Command::Kill`], before anything else on that connection.
    #[cfg_attr(
        feature = "serde",
        serde(default, skip_serializing_if = "crate::serde_impls::is_default")
    )]
    pub kill: NodeSet,
    /// [`Command::Set`].
    #[cfg_attr(
        feature = "serde",
        serde(default, skip_serializing_if = "crate::serde_impls::is_default")
    )]
    pub set: NodeSet,
    /// [`Command::Extend`].
    #[cfg_attr(
        feature = "serde",
        serde(default, skip_serializing_if = "crate::serde_impls::is_default")
    )]
    pub extend: NodeSet,
    /// [`Command::Release`].
    #[cfg_attr(
        feature = "serde",
        serde(default, skip_serializing_if = "crate::serde_impls::is_default")
    )]
    pub release: NodeSet,
}

impl Commands {
    /// All nodes that are sent a command.
    pub fn to(&self) -> NodeSet {
        self.in_order().into_iter().fold(NodeSet::EMPTY, |to, (_, nodes)| to.or(nodes))
    }

    /// The commands with their nodes, in the order of sending.
    pub fn in_order(&self) -> [(Command, NodeSet); 4] {
        let Commands { kill, set, extend, release } = *self;
        [
            (Command::Kill, kill),
            (Command::Set, set),
            (Command::Extend, extend),
            (Command::Release, release),
        ]
    }
}

/// What to do after one input.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[must_use]
#[cfg_attr(
    feature = "serde",
    derive(serde::Serialize, serde::Deserialize),
    serde(deny_unknown_fields)
)]
pub struct Output<I> {
    /// The commands to send now.
    #[cfg_attr(
        feature = "serde",
        serde(rename = "send", default, skip_serializing_if = "crate::serde_impls::is_default")
    )]
    pub commands: Commands,
    /// The event to report to the user.
    #[cfg_attr(feature = "serde", serde(rename = "tell", skip_serializing_if = "Option::is_none"))]
    pub event: Option<Event<I>>,
}

impl<I> Output<I> {
    pub(super) const NOTHING: Output<I> = Output {
        commands: Commands {
            kill: NodeSet::EMPTY,
            set: NodeSet::EMPTY,
            extend: NodeSet::EMPTY,
            release: NodeSet::EMPTY,
        },
        event: None,
    };
}
