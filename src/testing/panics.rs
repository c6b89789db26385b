//! Panics during a run. Tokio catches those of tasks, so only the panic hook learns of them.

use std::cell::RefCell;
use std::panic::PanicHookInfo;
use std::sync::{Arc, Once};

use tokio::sync::Notify;

thread_local! {
    /// The panics of the run on this thread; `None` if there is no run.
    static PANICS: RefCell<Option<Vec<String>>> = const { RefCell::new(None) };
    /// Is notified of each of them.
    static ALARM: RefCell<Option<Arc<Notify>>> = const { RefCell::new(None) };
}

/// Calls `run` and returns its result with the messages of all panics that occurred on this thread.
/// They are not printed.
pub fn collect<T>(run: impl FnOnce() -> T) -> (T, Vec<String>) {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let previous = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            if !keep(panic) {
                previous(panic);
            }
        }));
    });
    PANICS.set(Some(Vec::new()));
    let result = run();
    (result, PANICS.take().unwrap_or_default())
}

/// Like [`collect`], but lets `run` learn of a panic at once.
pub(super) fn collect_with_alarm<T>(
    alarm: &Arc<Notify>,
    run: impl FnOnce() -> T,
) -> (T, Vec<String>) {
    ALARM.set(Some(Arc::clone(alarm)));
    let collected = collect(run);
    ALARM.set(None);
    collected
}

/// Returns false if there is no run on this thread.
fn keep(panic: &PanicHookInfo<'_>) -> bool {
    ALARM.with_borrow(|alarm| alarm.iter().for_each(|alarm| alarm.notify_one()));
    PANICS.with_borrow_mut(|panics| {
        panics.as_mut().map(|panics| panics.push(panic.to_string())).is_some()
    })
}
