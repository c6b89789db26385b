//! Tests of trace files, of recordings, and of the state machine in the model.
#![allow(clippy::unwrap_used, clippy::panic, reason = "these are tests")]

mod invariants;
mod one_machine;
mod recordings;
mod trace_files;
