//! Recordings of clients: every input and output of their state machines (feature `record`).
//!
//! A client is recorded with `Builder::record`; with the environment variable [`VARIABLE`], every
//! client of a process is. The client writes one line per call of
//! [`Lease::handle`](leasehold_protocol::Lease::handle) and one per event of a connection.
//! [`conform`] replays the recorded leases through the same state machine and compares the outputs.
//! It also checks that the inputs are possible, such as a reply to a command that was sent.
//!
//! A recording is a file with one JSON value per line; the repository describes it in
//! `docs/internals/recordings.md`. It contains tokens: with the token of a lease, anyone can release it.
#![deny(missing_docs)]

mod cluster;
mod config;
mod conform;
mod connections;
mod describe;
mod line;
mod reader;
mod writer;

pub use conform::{Mismatch, MismatchKind, ReplayStats, conform};
pub use line::{
    After, Begin, ClusterLine, End, LeaseStart, Line, NodeEvent, NodeLine, RecordedToken, Step,
};
pub use reader::{Recording, RecordingError, RecordingErrorKind, is_blank_or_comment};
pub use writer::Recorder;

/// The format version that this program writes.
pub const VERSION: u32 = 3;

/// The oldest version that it reads.
const OLDEST_VERSION: u32 = 2;

/// The environment variable with a directory. Every client of the process is recorded there, in a
/// separate file.
pub const VARIABLE: &str = "LEASEHOLD_RECORD";

/// The file name extension of recordings.
pub const EXTENSION: &str = "jsonl";
