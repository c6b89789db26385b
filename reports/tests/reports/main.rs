//! Tests of `leasehold-reports`, and of the code behind its reports.
#![allow(clippy::unwrap_used, clippy::panic, reason = "these are tests")]

mod counting;
mod drift;
mod libraries;
mod libraries_counted;
#[cfg(target_os = "linux")]
mod logs;
mod program;
mod real_servers;
mod simulated_states;
mod sweeps;
mod verdicts;
