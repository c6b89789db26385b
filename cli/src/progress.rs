//! What long commands share: a clock, a progress bar, and a stop that keeps their results.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use indicatif::ProgressBar;

use crate::layout::bar;

/// Returns a flag that Ctrl-C and SIGTERM set. A second Ctrl-C ends the program at once.
pub fn stop_on_signal() -> Arc<AtomicBool> {
    let stop = Arc::new(AtomicBool::new(false));
    let flag = Arc::clone(&stop);
    let handler = move || {
        if flag.swap(true, Ordering::Relaxed) {
            std::process::exit(130);
        }
    };
    // Without a handler, the signal ends the program. Files are written atomically, so none is
    // incomplete.
    let _ = ctrlc::set_handler(handler);
    // A second SIGTERM must not hurry: `timeout` sends one to the process and one to its group.
    let _ = signal_hook::flag::register(signal_hook::consts::SIGTERM, Arc::clone(&stop));
    stop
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
