//! Tests of the model checker: verdicts, reductions and sweeps.
#![allow(clippy::unwrap_used, clippy::panic, reason = "these are tests")]

mod agreement;
mod backoff;
mod calls;
mod descriptions;
mod failovers;
mod fencing;
mod plain_stateright;
mod progress;
mod reductions;
mod rivals;
mod slot_moves;
mod tenure;
mod verdicts;
