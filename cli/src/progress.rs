//! What long commands share: a clock, a progress bar, and a stop that keeps their results.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Instant;

use indicatif::ProgressBar;
use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::flag;

use crate::layout::bar;

/// Returns a flag that Ctrl-C, SIGTERM and a hang-up set. A second Ctrl-C ends the program at once.
pub fn stop_on_signal() -> Arc<AtomicBool> {
    let stop = Arc::new(AtomicBool::new(false));
    set_on_interrupt(&stop);
    // A second SIGTERM must not hurry: `timeout` sends one to the process and one to its group.
    let _ = flag::register(SIGTERM, Arc::clone(&stop));
    // Only the commands for servers have folders and processes to clean up.
    #[cfg(servers)]
    if let Some(signal) = leasehold_libc::signal_set::hang_up() {
        let _ = flag::register(signal, Arc::clone(&stop));
    }
    stop
}

/// Lets Ctrl-C set a flag. If that is set already, Ctrl-C ends the program at once.
pub(crate) fn set_on_interrupt(is_set: &Arc<AtomicBool>) {
    // Without a handler, the signal ends the program. Files are written atomically, so none is
    // incomplete. The actions run in this order.
    let _ = flag::register_conditional_shutdown(SIGINT, 130, Arc::clone(is_set));
    let _ = flag::register(SIGINT, Arc::clone(is_set));
}

/// The clock for progress bars, time limits and durations. No verdict depends on it.
#[expect(clippy::disallowed_methods, reason = "for display and time limits only")]
pub fn now() -> Instant {
    Instant::now()
}

/// A progress bar over `total` searches or similar items.
pub fn progress_bar(total: u64, hidden: bool) -> ProgressBar {
    bar(total, "{bar:10} {pos}/{len}  {time}  {prefix}  {msg}", hidden)
}

/// A progress bar over `total` units of work that mean nothing to the user. Its prefix says how far
/// the work is.
pub(crate) fn work_bar(total: u64, hidden: bool) -> ProgressBar {
    bar(total, "{bar:10} {prefix}  {time}  {msg}", hidden)
}
