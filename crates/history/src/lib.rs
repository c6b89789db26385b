//! What happened to locks, reconstructed from the commands that Redis servers ran. No I/O, and no knowledge
//! of any lock library, except for the format of `leasehold`'s labels.
//!
//! 1. [`monitor`] reads the output of `MONITOR` as [`Request`]s: a command, or a script with its calls.
//! 2. `classify` turns a request into operations: acquire, renew, release. A [`Reply`] tells the outcome. Without
//!    one, the calls of a script stand for it: a read and then a write has succeeded, a read alone was
//!    refused. The outcome of a plain command is then unknown.
//! 3. `shadow` keeps what each node must be storing, which decides unknown outcomes. It joins the nodes by
//!    token into leases, and the denied attempts of each client into a wait.
//! 4. `judge` names what went wrong with a lease, or else checks that it was healthy. `tally` adds that up to
//!    a [`Report`].
//! 5. [`advice()`] says what to change, and [`Summary`] puts the findings and their limits into words.
//!
//! Caches and rate limiters also use `SET NX`. `shadow/signs.rs` says what makes a key a lock, and `judge/ending.rs`
//! what has cost a lease its key.
//!
//! | term | meaning |
//! |---|---|
//! | node | a server, or its log |
//! | mark | a line of a log: its node, its time and its command |
//! | lease | one attempt to acquire a lock, and all that follows from it; one that was denied holds nothing |
//! | copy | a lease at one node |
//! | slot | a key at one node: who is stored in it |
//! | view | a slot at the time of a command, with all that the command may change |
//! | holder | a lease that a slot stores |
//! | former holder | a lease that has lost its key, and whose client has not released it |
//! | occupant | a value in the key that belongs to no lease: data, or a key from before the log |
//! | silence | a time in which a node has run nothing; a stall if clients have waited for it |
//! | certainty | how sure it is that a copy is stored: guessed, likely or proved |
//! | role, habits | what a script is for, and what it has done in earlier runs |
//! | loss | what removed a key before its TTL ended |
//! | failure | a holder has come back and not found its token |
//! | problems | what only few copies have, such as a loss or a failure |
//! | wait | the time from a client's first denied attempt, or *try*, to its grant, its last try, or the end of the log |
//! | vacancy | a period in which clients ask for the lock and nobody holds it |
//! | gap | a place in a log where commands may be missing |
//! | incident, finding | one cause in one lease, and all incidents of one cause and key |
//!
//! Times are in microseconds. Memory is bounded: old leases are judged and forgotten.

mod advice;
mod cause;
mod caveats;
mod classify;
mod client;
mod doubt;
mod gaps;
mod hidden_keys;
mod judge;
mod label;
mod lateness;
pub mod monitor;
mod names;
mod note;
mod recording;
mod redact;
mod reply;
mod report;
mod request;
mod shadow;
mod stated_time;
mod summary;
mod tally;
mod verb;
mod verdict;
mod waits;
pub mod words;

pub use advice::{advice, remedy};
pub use cause::{Cause, Clue, Severity};
pub use caveats::{Caveat, CaveatInput, POSSIBLE_LOCK, SAVED_CAVEAT, collect_saved_caveat};
pub use gaps::{Allowed, GAPS};
pub use hidden_keys::{HiddenKeys, ReadableKeys};
pub use lateness::{Comeback, Difference, Lateness};
pub use leasehold_failures::LockFailure;
pub use names::{Token, says_lock};
pub use note::Note;
pub use recording::{RECORDING, RECORDING_VERSION, Recorder};
pub use redact::Redactor;
pub use reply::Reply;
pub use report::{
    Assumption, BlindSpot, Evidence, Finding, Incident, KeyStats, LeaseEnd, LeaseSummary, Mark,
    Meaning, NodeStats, NodeSummary, Reason, Report, SecondHolder, Spread, Unexplained,
};
pub use request::{ChangedKey, Command, Request};
pub use shadow::{Event, History, MAX_NODES, Options};
pub use summary::{Group, KEY_COLUMNS, Summary, SummaryOptions};
pub use waits::Waits;

/// Never iterated where the order shows.
type Map<K, V> = hashbrown::HashMap<K, V, foldhash::fast::FixedState>;

/// Identifies a client, a script or a token in memory. Never shown: it differs between platforms.
fn fingerprint(value: impl std::hash::Hash) -> u64 {
    std::hash::BuildHasher::hash_one(&foldhash::quality::FixedState::default(), value)
}

/// When a key without a TTL expires. Small enough to add times to it.
const NEVER: i64 = i64::MAX / 4;
