//! Blocks signals in a thread, and waits for them. `rustix` leaves this to the C library.

use std::{io, mem, ptr};

use libc::{c_int, sigset_t};

/// A set of signals.
pub struct SignalSet(sigset_t);

impl SignalSet {
    /// The signals with these numbers.
    pub fn of(numbers: &[c_int]) -> SignalSet {
        // SAFETY: a set consists of integers, and outlives the calls.
        unsafe {
            let mut set = mem::zeroed();
            libc::sigemptyset(&mut set);
            for number in numbers {
                libc::sigaddset(&mut set, *number);
            }
            SignalSet(set)
        }
    }

    /// All signals.
    pub fn all() -> SignalSet {
        let mut all = SignalSet::of(&[]);
        // SAFETY: the set outlives the call.
        unsafe { libc::sigfillset(&mut all.0) };
        all
    }

    /// Blocks the signals in this thread, and in those that it starts from now on.
    pub fn block(&self) {
        self.change_mask(libc::SIG_BLOCK);
    }

    /// Unblocks the signals in this thread.
    pub fn unblock(&self) {
        self.change_mask(libc::SIG_UNBLOCK);
    }

    fn change_mask(&self, how: c_int) {
        // SAFETY: the set outlives the call, and the last argument may be null. Only an invalid `how` fails.
        unsafe { libc::pthread_sigmask(how, &self.0, ptr::null_mut()) };
    }

    /// Waits for one of the signals, which must be blocked, and returns its number.
    pub fn wait(&self) -> io::Result<c_int> {
        let mut number = 0;
        // SAFETY: both arguments outlive the call.
        match unsafe { libc::sigwait(&self.0, &mut number) } {
            0 => Ok(number),
            error => Err(io::Error::from_raw_os_error(error)),
        }
    }
}

impl AsRef<sigset_t> for SignalSet {
    fn as_ref(&self) -> &sigset_t {
        &self.0
    }
}

/// SIGHUP, unless this process ignores it. A handler for it would undo `nohup`.
pub fn hang_up() -> Option<c_int> {
    // SAFETY: the action consists of integers, and outlives the call, which only reads the present one.
    let handler = unsafe {
        let mut action: libc::sigaction = mem::zeroed();
        libc::sigaction(libc::SIGHUP, ptr::null(), &mut action);
        action.sa_sigaction
    };
    (handler != libc::SIG_IGN).then_some(libc::SIGHUP)
}
