//! The code of the benches. `checker` measures the model checker and the simulator, `library`
//! ([`library`]) the lock on real Redis servers. Both compare with baselines.
//!
//! Every search runs in its own process ([`job`]), so that its CPU time and memory can be measured.
//! On a shared machine absolute numbers mean little. So the benches measure alternately what they
//! compare, and only the ratios have targets.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "a bench that cannot measure fails by panicking"
)]

pub mod held_model;
pub mod job;
pub mod library;
pub mod measure;
pub mod report;
pub mod scopes;
pub mod spin;
pub mod table;
pub mod turmoil_loop;
