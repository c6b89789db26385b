//! When a capture ends or pauses.

use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Arc, OnceLock, PoisonError, RwLock, RwLockReadGuard};
use std::time::{Duration, Instant};
use std::{io, thread};

use humantime::format_duration;
use leasehold_libc::signal_set::hang_up;
use signal_hook::consts::{SIGINT, SIGSTOP, SIGTERM, SIGTSTP, SIGTTIN, SIGTTOU};
use signal_hook::flag;

use crate::guard::POLL_INTERVAL;
use crate::now;

/// Shared by the threads of all servers.
pub(crate) struct Control {
    started: Instant,
    duration: Duration,
    /// Why it has ended early.
    reason: OnceLock<String>,
    is_interrupted: Arc<AtomicBool>,
    is_suspending: Arc<AtomicBool>,
    /// Each monitor holds it for reading. The process suspends itself while it holds it for writing.
    monitors: Arc<RwLock<()>>,
}

impl Control {
    /// Takes over Ctrl-C and Ctrl-Z for the rest of the process. A second Ctrl-C ends it at once.
    pub(crate) fn start(duration: Duration) -> io::Result<Control> {
        let control = Control {
            started: now(),
            duration,
            reason: OnceLock::new(),
            is_interrupted: Arc::default(),
            is_suspending: Arc::default(),
            monitors: Arc::default(),
        };
        for signal in [SIGINT, SIGTERM] {
            flag::register_conditional_shutdown(
                signal,
                128 + signal,
                Arc::clone(&control.is_interrupted),
            )?;
            flag::register(signal, Arc::clone(&control.is_interrupted))?;
        }
        // A terminal and its shell both send a hang-up, so a second one must not hurry.
        if let Some(signal) = hang_up() {
            flag::register(signal, Arc::clone(&control.is_interrupted))?;
        }
        for signal in [SIGTSTP, SIGTTIN, SIGTTOU] {
            flag::register(signal, Arc::clone(&control.is_suspending))?;
        }
        let is_suspending = Arc::clone(&control.is_suspending);
        let monitors = Arc::clone(&control.monitors);
        thread::spawn(move || {
            loop {
                thread::sleep(POLL_INTERVAL);
                if is_suspending.load(SeqCst) {
                    let _all_closed = monitors.write();
                    // This fails only for an invalid signal.
                    let _ = signal_hook::low_level::raise(SIGSTOP);
                    is_suspending.store(false, SeqCst);
                }
            }
        });
        Ok(control)
    }

    /// Ctrl-Z waits until the result is dropped.
    pub(crate) fn delay_suspension(&self) -> RwLockReadGuard<'_, ()> {
        self.monitors.read().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn is_suspending(&self) -> bool {
        self.is_suspending.load(SeqCst)
    }

    pub(crate) fn has_ended(&self) -> bool {
        if self.is_interrupted.load(SeqCst) {
            self.end_early("it was interrupted");
        }
        self.reason.get().is_some() || self.started.elapsed() >= self.duration
    }

    /// Ends the capture of all servers. The first reason counts.
    pub(crate) fn end_early(&self, reason: &str) {
        let seconds = self.started.elapsed().as_secs_f64();
        let planned = format_duration(self.duration);
        self.reason.get_or_init(|| {
            format!("the capture ended after {seconds:.1}s of {planned}: {reason}")
        });
    }

    pub(crate) fn reason(&self) -> Option<String> {
        self.reason.get().cloned()
    }
}
