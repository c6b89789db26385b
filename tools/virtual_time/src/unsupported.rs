//! The systems that have only real time.

use std::time::Duration;

use crate::{Guard, Hindrance, Refusal, Unavailable};

/// Always fails on this system.
pub fn enter() -> Result<(), Unavailable> {
    Err(Unavailable::Platform)
}

/// Always false on this system.
pub fn is_on() -> bool {
    false
}

/// Always `None` on this system.
pub fn refusal() -> Option<Refusal> {
    None
}

/// Does nothing on this system.
#[cfg(unix)]
pub fn watch_terminal(_master: std::os::fd::BorrowedFd<'_>) -> std::io::Result<()> {
    Ok(())
}

/// Always empty on this system.
pub fn hindrances() -> Vec<Hindrance> {
    Vec::new()
}

/// Always zero on this system.
pub fn skipped() -> Duration {
    Duration::ZERO
}

/// Only calls `start` on this system.
pub fn with_virtual_counter<T>(start: impl FnOnce() -> T) -> T {
    start()
}

pub(crate) fn count_guard(_guard: Guard, _change: i64) {}
