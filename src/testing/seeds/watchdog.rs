//! Fails a test that blocks its thread. Virtual time cannot, because it stands still then.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use super::failure::Failure;
use super::history::Recorder;

/// The limit is counted in parts, so that a stop in a debugger uses up only one.
const CHECKS: u32 = 20;

/// As for a main thread. Unoptimized futures are large.
const STACK_SIZE: usize = 8 << 20;

/// What the thread of the runs tells the watchdog.
#[derive(Default)]
pub(super) struct Progress {
    seed: AtomicU64,
    has_advanced: AtomicBool,
    recorder: Mutex<Option<Arc<Recorder>>>,
}

impl Progress {
    /// The recorder of the present run.
    pub(super) fn recorder(&self) -> MutexGuard<'_, Option<Arc<Recorder>>> {
        self.recorder.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn advance(&self, seed: u64) {
        self.seed.store(seed, Ordering::Relaxed);
        self.has_advanced.store(true, Ordering::Relaxed);
    }
}

/// A thread for runs.
pub(super) fn thread() -> std::thread::Builder {
    std::thread::Builder::new().stack_size(STACK_SIZE)
}

/// Lets `code` log to the subscriber of this thread, wherever it runs.
pub(super) fn with_subscriber<T>(code: impl FnOnce() -> T) -> impl FnOnce() -> T {
    let subscriber = tracing::dispatcher::get_default(Clone::clone);
    move || {
        // Without a subscriber so far, the test may still install a global one.
        let _subscriber = (!subscriber.is::<tracing::subscriber::NoSubscriber>())
            .then(|| tracing::dispatcher::set_default(&subscriber));
        code()
    }
}

/// Runs `search` on another thread, which is abandoned if it makes no progress for `limit`.
pub(super) fn supervise<T: Send + 'static>(
    limit: Duration,
    search: impl FnOnce(Arc<Progress>) -> Result<T, Failure> + Send + 'static,
) -> Result<T, Failure> {
    let progress = Arc::new(Progress::default());
    let reported = Arc::clone(&progress);
    let (running, ended) = mpsc::channel::<()>();
    let thread = thread().spawn(with_subscriber(move || {
        let _running = running;
        search(reported)
    }));
    let thread =
        thread.map_err(|error| Failure::NotTested(format!("cannot start a thread: {error}")))?;
    let mut idle_checks = 0;
    while ended.recv_timeout(limit / CHECKS) == Err(RecvTimeoutError::Timeout) {
        let has_advanced = progress.has_advanced.swap(false, Ordering::Relaxed);
        idle_checks = if has_advanced { 0 } else { idle_checks + 1 };
        if idle_checks == CHECKS {
            let seed = progress.seed.load(Ordering::Relaxed);
            let history =
                progress.recorder().as_ref().map(|it| it.take_history()).unwrap_or_default();
            return Err(Failure::Blocked { seed, limit, history });
        }
    }
    thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}
