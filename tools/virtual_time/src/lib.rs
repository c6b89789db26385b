//! Runs a process and all its descendants on one virtual clock, without a change to their programs.
//!
//! The clock jumps to the next timer when every thread sleeps, and otherwise advances with the CPU time of the busiest
//! process. So waiting costs nothing, and time in which the machine does other work does not count. Threads still run
//! in any order.
//!
//! [`enter`] leaves a *tracer* behind, which follows the system calls that concern time. What it cannot follow is a
//! [`Refusal`]. Outside virtual time, the other functions do nothing.

#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
mod linux;
#[cfg(not(all(target_os = "linux", target_arch = "x86_64")))]
mod unsupported;

#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
use linux as system;
use serde::{Deserialize, Serialize};
#[cfg(unix)]
pub use system::watch_terminal;
pub use system::{enter, is_on, refusal};
#[cfg(not(all(target_os = "linux", target_arch = "x86_64")))]
use unsupported as system;

/// Why this machine has no virtual time.
#[derive(Debug, thiserror::Error)]
pub enum Unavailable {
    /// The operating system or the processor is another.
    #[error("it needs Linux on x86-64")]
    Platform,
    /// The system has refused this step.
    #[error("this system does not allow {0}: {1}")]
    Forbidden(&'static str, std::io::Error),
}

/// A process was about to depend on real time. It was killed, and the caller of [`enter`] has got SIGTERM.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Refusal {
    /// The name of the process.
    pub program: String,
    /// What it has tried.
    pub reason: Reason,
}

/// What virtual time cannot follow.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Reason {
    /// A system call or another feature, by its name.
    #[error("uses {0}, which virtual time cannot follow")]
    Feature(String),
    /// A connection to this address, where no traced process listens.
    #[error("connects to {0}, which runs in real time")]
    Peer(String),
}

/// While one of these exists, the clock does not jump: a sleep takes its real time.
#[derive(Debug)]
#[must_use]
pub struct RealSpeed {
    allows_peers: bool,
}

impl RealSpeed {
    /// For the time in which the caller of [`enter`] waits for a process outside. Only that caller may connect to one.
    pub fn begin() -> RealSpeed {
        system::count_guard(1, false);
        RealSpeed { allows_peers: false }
    }

    /// Keeps the clock at real speed, and lets all traced processes connect to the outside. Such a connection keeps that
    /// speed until it is closed.
    pub fn with_peers() -> RealSpeed {
        system::count_guard(1, true);
        RealSpeed { allows_peers: true }
    }
}

impl Drop for RealSpeed {
    fn drop(&mut self) {
        system::count_guard(-1, self.allows_peers);
    }
}
