//! What a client does in one step.

use leasehold_proof::contract::Clause;
use leasehold_protocol::{Commands, NodeSet};

use crate::effects::Report;

/// What a client does in one step: the commands to send, the lease they belong to, and the report
/// to its user.
#[derive(Clone, Copy, Debug)]
pub struct Action<I> {
    /// The number of the lease.
    pub generation: u8,
    /// The commands to send.
    pub commands: Commands,
    /// Whether the `SET`s are exchanges.
    pub exchanges: bool,
    /// Whether the replies to earlier `SET`s no longer count, because another try follows.
    pub abandons_sets: bool,
    /// The report to the user.
    pub report: Option<Report<I>>,
    /// Whether the report is the result of a renewal.
    pub renewal_outcome: bool,
    /// Whether something other than the loss was reported first after `valid_until`.
    pub late_loss: bool,
    /// The nodes that may still store the value, if the lock is reported as free.
    pub uncleared: Option<NodeSet>,
    /// Whether the release was reported before it was acknowledged or timed out.
    pub early_release: bool,
    /// The clause of the contract that the state machine has broken.
    pub broken_clause: Option<Clause>,
}

impl<I> Action<I> {
    /// No action for lease `generation`.
    pub fn nothing(generation: u8) -> Self {
        Action {
            generation,
            commands: Commands::default(),
            exchanges: false,
            abandons_sets: false,
            report: None,
            renewal_outcome: false,
            late_loss: false,
            uncleared: None,
            early_release: false,
            broken_clause: None,
        }
    }
}
