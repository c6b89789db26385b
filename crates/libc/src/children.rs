//! What a process needs in order to start another one, and cannot do in safe Rust.

use std::io;
use std::os::fd::{FromRawFd, OwnedFd, RawFd};
use std::os::unix::process::CommandExt;
use std::process::Command;

use crate::signal_set::SignalSet;

/// Lets the command begin with these signals unblocked. It would otherwise inherit the mask of this thread.
pub fn unblock_signals(command: &mut Command, signals: SignalSet) {
    let unblock = move || {
        signals.unblock();
        Ok(())
    };
    // SAFETY: `pthread_sigmask` may be called between `fork` and `exec`.
    unsafe { command.pre_exec(unblock) };
}

/// Lets Linux kill the command when the *thread* that starts it ends, unless the command changes its user. On other
/// systems, this does nothing.
pub fn kill_with_parent(command: &mut Command) {
    #[cfg(target_os = "linux")]
    {
        let parent = std::process::id();
        let request = move || {
            // SAFETY: the call takes only integers. If the system refuses it, the command starts without it.
            unsafe { libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL as libc::c_ulong) };
            if std::os::unix::process::parent_id() == parent {
                Ok(())
            } else {
                // The parent has died before the request was made.
                Err(io::Error::from_raw_os_error(libc::ESRCH))
            }
        };
        // SAFETY: the closure makes two system calls, and allocates nothing.
        unsafe { command.pre_exec(request) };
    }
    #[cfg(not(target_os = "linux"))]
    let _ = command;
}

/// Takes a descriptor that the parent has left open for this process. Later commands do not inherit it.
///
/// # Errors
/// The descriptor is closed, is a standard stream, was opened by this process, or has been taken already.
pub fn take_inherited(descriptor: RawFd) -> io::Result<OwnedFd> {
    // SAFETY: the calls take only integers, and fail for a descriptor that is not open.
    let was_inherited = descriptor > libc::STDERR_FILENO
        && unsafe {
            libc::fcntl(descriptor, libc::F_GETFD) == 0
                && libc::fcntl(descriptor, libc::F_SETFD, libc::FD_CLOEXEC) == 0
        };
    if !was_inherited {
        return Err(io::Error::from_raw_os_error(libc::EBADF));
    }
    // SAFETY: Rust opens every descriptor with `FD_CLOEXEC`, so nothing in this process owns one that lacked it.
    Ok(unsafe { OwnedFd::from_raw_fd(descriptor) })
}
