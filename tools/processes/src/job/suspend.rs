//! Suspends `run` for a limited time.
//!
//! After Ctrl-Z, a shell waits until `run` is suspended, too. But then nothing renews the lease, and
//! `fg` would continue the command without the lock. So another process wakes `run` in time.

use std::io;
use std::os::unix::process::{CommandExt, parent_id};
use std::process::{ExitCode, Stdio};
use std::thread::sleep;
use std::time::Duration;

use rustix::process::{Signal, getppid, kill_process};

use crate::this_program::this_program;

/// Suspends this process until it receives SIGCONT, but at most for `limit`.
pub fn suspend_for(limit: Duration) -> io::Result<()> {
    let mut waker = this_program("leasehold")?;
    waker.arg("run-waker").arg(std::process::id().to_string()).arg(limit.as_micros().to_string());
    waker.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    // In its own group, the terminal does not suspend it.
    let mut waker = waker.process_group(0).spawn()?;
    let suspended = signal_hook::low_level::raise(Signal::STOP.as_raw());
    waker.kill()?;
    waker.wait()?;
    suspended
}

/// Continues the parent process after the given time.
pub fn wake_parent(expected_parent: u32, after: Duration) -> ExitCode {
    sleep(after);
    // Repeated, because the parent may not be suspended yet.
    while let Some(parent) = getppid().filter(|_| parent_id() == expected_parent) {
        if kill_process(parent, Signal::CONT).is_err() {
            return ExitCode::FAILURE;
        }
        sleep(Duration::from_millis(5));
    }
    ExitCode::SUCCESS
}
