//! The threads of a campaign. They mostly wait for runs of the program.

use std::sync::{Mutex, PoisonError};
use std::thread;

use super::runner::locked;

#[cfg(test)]
thread_local! {
    /// Set by the simulation. Without further threads, the order of the runs follows from its seed.
    pub(crate) static IS_SINGLE_THREADED: std::cell::Cell<bool> = const { std::cell::Cell::new(false) };
}

/// Whether all work must stay on this thread. Only the simulation asks for that, so that its seed decides the order of
/// the runs.
fn is_single_threaded() -> bool {
    #[cfg(test)]
    return IS_SINGLE_THREADED.get();
    #[cfg(not(test))]
    false
}

/// Maps `items` on up to `threads` threads, and returns the results in the order of the items. The items are also begun
/// in that order, so the caller can put the longest first.
pub(crate) fn in_parallel<T, R: Send>(
    items: impl IntoIterator<Item = T, IntoIter: ExactSizeIterator + Send>,
    threads: usize,
    map: impl Fn(T) -> R + Sync,
) -> Vec<R> {
    let items = items.into_iter();
    if is_single_threaded() {
        return items.map(map).collect();
    }
    let threads = threads.min(items.len());
    let queue = Mutex::new(items.enumerate());
    let results = Mutex::new(Vec::new());
    thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(|| {
                loop {
                    let Some((index, item)) = locked(&queue).next() else { return };
                    let result = map(item);
                    locked(&results).push((index, result));
                }
            });
        }
    });
    let mut results = results.into_inner().unwrap_or_else(PoisonError::into_inner);
    results.sort_by_key(|(index, _)| *index);
    results.into_iter().map(|(_, result)| result).collect()
}

/// Calls two functions at the same time, and returns both results. In the simulation, they are called in turn.
pub(crate) fn both<A: Send, B>(
    one: impl FnOnce() -> A + Send,
    other: impl FnOnce() -> B,
) -> (A, B) {
    if is_single_threaded() {
        return (one(), other());
    }
    thread::scope(|scope| {
        let one = scope.spawn(one);
        let other = other();
        (one.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)), other)
    })
}
