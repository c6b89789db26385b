//! Simulated Redis servers on TCP ports, to test code that uses locks, in any language.
//!
//! [`Servers`] puts the simulated servers of [`leasehold::testing::server`] behind sockets and lets
//! them run in real time. The command `FAKE`, which clients send like any other, causes faults.
//! [`LockReport`] tells who held which lock when.

mod commands;
mod delays;
mod observer;
mod refusals;
mod report;
mod servers;
mod summary;

pub use report::{
    Finding, KeyLeft, LateRenewal, LeaseEnd, LeaseReport, LockReport, NodeLease, Overlap, Refused,
    Step, Unclassified,
};
pub use servers::{Servers, StartError};
