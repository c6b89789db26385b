//! Runs a process and all its descendants on one virtual clock, without a change to their programs.
//!
//! The clock jumps to the next timer when every thread sleeps, and otherwise advances as if each thread had a core of
//! its own. So waiting costs nothing, and time in which the machine does other work does not count. Threads still run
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
pub use system::{enter, hindrances, is_on, refusal, skipped, with_virtual_counter};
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

/// What has kept the clock from jumping, for a second or more in all.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Hindrance {
    /// A guard of [`RealSpeed::for_server`].
    Server,
    /// A guard of [`RealSpeed::with_peers`].
    Command,
    /// A thread has waited for the lock of a file.
    FileLock,
    /// A thread has waited for a socket that leads to this address outside.
    Peer(String),
}

/// Why a [`RealSpeed`] exists.
#[derive(Clone, Copy, Debug)]
enum Guard {
    Own,
    Server,
    Command,
}

/// While one of these exists, the clock does not jump: a sleep takes its real time.
#[derive(Debug)]
#[must_use]
pub struct RealSpeed(Guard);

impl RealSpeed {
    fn new(guard: Guard) -> RealSpeed {
        system::count_guard(guard, 1);
        RealSpeed(guard)
    }

    /// For the time in which the caller of [`enter`] waits for a process outside. Only that caller may connect to one.
    pub fn begin() -> RealSpeed {
        RealSpeed::new(Guard::Own)
    }

    /// Like [`begin`](Self::begin), if that process is a server of the user's.
    pub fn for_server() -> RealSpeed {
        RealSpeed::new(Guard::Server)
    }

    /// Keeps the clock at real speed, and lets all traced processes connect to the outside. Such a connection keeps that
    /// speed whenever a thread waits for it.
    pub fn with_peers() -> RealSpeed {
        RealSpeed::new(Guard::Command)
    }
}

impl Drop for RealSpeed {
    fn drop(&mut self) {
        system::count_guard(self.0, -1);
    }
}
