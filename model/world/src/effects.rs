//! The effects of a step, for descriptions and for properties. They do not influence the model.

use leasehold_proof::contract::Clause;
use leasehold_protocol::{Answer, Command, Commands, LossCause, NodeSet};

use crate::message::Value;
use crate::two_commands::Half;

/// What a client reports to its user.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Report<I> {
    /// The lock was acquired.
    Acquired {
        /// When the lease ends, on the client's clock.
        valid_until: I,
    },
    /// The lock was not acquired.
    Denied {
        /// Whether a node stored another value.
        taken: bool,
    },
    /// A renewal succeeded.
    Extended {
        /// When the lease ends now, on the client's clock.
        valid_until: I,
    },
    /// A renewal failed, but a quorum may still store the value.
    RenewalFailed,
    /// "lock already taken". A `TaskClient` reports this if a quorum of nodes does not store its
    /// value, whatever the reason.
    AlreadyTaken,
    /// The lease is lost. Only reported by the library's state machine.
    Lost(LossCause),
    /// The lock was released.
    Released {
        /// Nodes that have not acknowledged the release.
        unsettled: NodeSet,
    },
    /// The value of the lease is a ticket now.
    HandedOver,
}

/// A command that a node has run in this step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Executed {
    /// The client that sent it.
    pub client: u8,
    pub node: u8,
    pub command: Command,
    /// The value of the command's lease.
    pub value: Value,
    /// The value that it had to replace; none unless it is an exchange.
    pub ticket: Value,
    /// The result.
    pub answer: Answer,
    /// Whether it is a stray: the client has given up the connection on which it was sent.
    pub stray: bool,
    /// Whether it ran at the primary from before a planned failover.
    pub at_old_primary: bool,
}

/// The effects of a step, apart from the changed state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Effects<I> {
    /// The commands that were sent.
    pub sent: Commands,
    /// The command that a node has run.
    pub executed: Option<Executed>,
    /// The reply that a client has received.
    pub heard: Option<(Command, Answer)>,
    /// Whether the `SET`s that were sent, run or answered are exchanges.
    pub exchanges: bool,
    /// What was run or answered, if it is one of the two commands of a call.
    pub half: Option<Half>,
    /// The same for what was sent.
    pub sent_half: Option<Half>,
    pub report: Option<Report<I>>,
    /// Nodes whose value was changed by a command or by time, or that restart guards count again.
    pub changed: NodeSet,
    /// The clause of the contract that the state machine has broken.
    pub broken_clause: Option<Clause>,
    /// Whether the caller of another library has abandoned its acquisition.
    pub cancels_acquisition: bool,
    /// The nodes that stay silent, if the step begins a [calm phase](crate::calm).
    pub calm: Option<NodeSet>,
}

impl<I> Default for Effects<I> {
    fn default() -> Self {
        let (sent, changed) = (Commands::default(), NodeSet::EMPTY);
        Effects {
            sent,
            executed: None,
            heard: None,
            exchanges: false,
            half: None,
            sent_half: None,
            report: None,
            changed,
            broken_clause: None,
            cancels_acquisition: false,
            calm: None,
        }
    }
}

/// Something that must never happen in a single step. See [`crate::properties`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Violation {
    /// An extend was sent after the stop.
    RenewalAfterStop,
    /// An extend ran at a node after a release of the same lease.
    ExtendAfterRelease,
    /// The result of a renewal was reported after the stop.
    ReportAfterStop,
    /// A `SET` stored the value of a lease at a node where its release had already run.
    Orphan,
    /// An extend created the key of a lease at a node where its release had already run.
    Zombie,
    /// A release or extend changed a key that held another value.
    ForeignKeyTouched,
    /// The lock was reported as taken, but no node had replied that it stores another value.
    FalseCause,
    /// "lock already taken" was reported only because the client's own release had run first.
    StrayMessage,
    /// Something other than the loss was reported first at or after `valid_until`.
    LateLoss,
    /// A release was reported that was not complete, although its time limit had not passed or a
    /// node was not named.
    FalseRelease,
    /// A pipe was full: the model is too small for this scope.
    PipeFull,
    /// An extend that the renewer still waits for created the key after the release had run.
    Revival,
    /// A call of the state machine broke the contract that the proof assumes.
    Contract,
    /// A command created a key at a node that is [closed](crate::rivals).
    StoredWhileClosed,
    /// A command that can create or delete the key ran after its lease was handed over.
    AfterHandOver,
    /// A lease was reported as acquired when it was over.
    LateGrant,
}

/// The violations in the last step only: states that differ in older violations are the same.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Violations(u16);

impl Violations {
    #[inline]
    pub fn insert(&mut self, violation: Violation) {
        self.0 |= 1 << violation as u16;
    }

    #[inline]
    pub fn is_empty(self) -> bool {
        self.0 == 0
    }

    #[inline]
    pub fn contains(self, violation: Violation) -> bool {
        self.0 & (1 << violation as u16) != 0
    }
}
