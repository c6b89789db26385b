//! Receives signals such as SIGSEGV when another process sends them.
//!
//! They cannot have a handler: after a real fault, it would return to the instruction that has failed.
//! So they are blocked, and a thread waits for them. A real fault still ends the process.

use std::{io, thread};

use leasehold_libc::signal_set::SignalSet;
use libc::{SIGBUS, SIGFPE, SIGILL, SIGSEGV, SIGSYS, SIGTRAP};
use tokio::sync::mpsc::UnboundedSender;

/// A command must begin with these signals unblocked.
pub(super) fn signals() -> SignalSet {
    SignalSet::of(&[SIGBUS, SIGFPE, SIGILL, SIGSEGV, SIGSYS, SIGTRAP])
}

/// Sends the number of each such signal to `numbers`. Call it before other threads that do not
/// block them are started.
pub(super) fn listen(numbers: UnboundedSender<i32>) -> io::Result<()> {
    signals().block();
    let forward = move || {
        while signals().wait().is_ok_and(|number| numbers.send(number).is_ok()) {}
    };
    thread::Builder::new().name("fault signals".to_owned()).spawn(forward).map(drop)
}
