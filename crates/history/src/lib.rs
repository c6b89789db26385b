//! What happened to locks, reconstructed from the commands that Redis servers ran. No I/O, and no knowledge
//! of any lock library.
//!
//! 1. [`monitor`] reads the output of `MONITOR` as [`Request`]s: a command, or a script with its calls.
//! 2. `classify` turns a request into operations: acquire, renew, release. There are no replies, but the
//!    calls of a script stand for one: a read and then a write has succeeded, a read alone was refused.
//!    The outcome of a plain command is unknown.
//! 3. `shadow` keeps what each node must be storing, which decides unknown outcomes. It joins the nodes by
//!    token into leases.
//! 4. `judge` names what went wrong with a lease, and `tally` adds that up to a [`Report`].
//! 5. [`advice()`] says what to change, and [`CaveatInput::caveats`] what limits the verdict.
//!
//! Caches and rate limiters also use `SET NX`. So a key counts as a lock only if a token is presented again,
//! if its name says "lock" and it gets deleted, or if [`Options`] say so.
//!
//! Times are in microseconds. Memory is bounded: old leases are judged and forgotten.

mod advice;
mod cause;
mod caveats;
mod classify;
mod judge;
pub mod monitor;
mod names;
mod note;
mod recording;
mod redact;
mod reply;
mod report;
mod request;
mod shadow;
mod tally;
mod verb;
pub mod words;

pub use advice::{advice, remedy};
pub use cause::{Cause, Severity};
pub use caveats::{Caveat, CaveatInput, SAVED_CAVEAT, collect_saved_caveat};
pub use names::Token;
pub use note::Note;
pub use recording::{RECORDING, RECORDING_VERSION, Recorder};
pub use redact::Redactor;
pub use reply::Reply;
pub use report::{
    Evidence, Finding, Incident, KeyStats, LeaseEnd, LeaseSummary, Mark, Meaning, NodeStats,
    NodeSummary, Report, SecondHolder, Spread, Unclassified,
};
pub use request::{Command, Request};
pub use shadow::{Event, History, MAX_NODES, Options};

/// Never iterated where the order shows.
type Map<K, V> = hashbrown::HashMap<K, V, foldhash::fast::FixedState>;

/// Identifies a client, a script or a token in memory. Never shown: it differs between platforms.
fn fingerprint(value: impl std::hash::Hash) -> u64 {
    std::hash::BuildHasher::hash_one(&foldhash::quality::FixedState::default(), value)
}

/// When a key without a TTL expires. Small enough to add times to it.
const NEVER: i64 = i64::MAX / 4;
