//! The systems that have only real time.

use crate::{Refusal, Unavailable};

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

pub(crate) fn count_guard(_change: i64, _allows_peers: bool) {}
