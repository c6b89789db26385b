//! Options of a search.

/// Threads, progress and limits of a search.
#[derive(Clone, Copy)]
pub struct Control<'a> {
    pub threads: usize,
    /// Called from time to time with the number of states visited so far. If it returns false, the
    /// search stops and its result is marked as truncated.
    pub progress: &'a (dyn Fn(usize) -> bool + Sync),
    /// The breadth-first search double-checks results with up to this many states.
    pub cross_check_up_to: usize,
}

impl Control<'_> {
    /// Reports progress. Returns whether to continue.
    pub fn should_continue(&self, states: usize) -> bool {
        (self.progress)(states)
    }
}
