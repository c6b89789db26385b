//! Removes steps.

use super::search::Search;

/// Combinations of steps are only tried in schedules of up to this length.
const MAX_STEPS_FOR_COMBINATIONS: usize = 100;

/// Removes chunks of steps, starting with halves. Single steps are tried until none can be removed.
pub(super) fn chunks(search: &mut Search<'_>) {
    let mut size = search.smallest().steps.len();
    while size > 0 {
        let removed = remove_chunks(search, size);
        if !(size == 1 && removed) {
            size /= 2;
        }
    }
}

/// Tries to remove every chunk of one size, last chunk first, so that the consequences of a step
/// are removed before the step.
fn remove_chunks(search: &mut Search<'_>, size: usize) -> bool {
    let mut removed = false;
    let mut to = search.smallest().start_of_long_calm().unwrap_or(search.smallest().steps.len());
    while to > 0 {
        let from = to.saturating_sub(size);
        let candidate = search.smallest().without(from, to);
        removed |= search.try_candidate(&candidate);
        to = from.min(search.smallest().steps.len());
    }
    removed
}

/// Removes steps that can only be removed together: every range of steps, and every pair.
pub(super) fn combinations(search: &mut Search<'_>) {
    if search.smallest().steps.len() > MAX_STEPS_FOR_COMBINATIONS {
        return;
    }
    let mut from = 0;
    while from < search.smallest().steps.len() {
        let mut to = from + 2;
        while to <= search.smallest().steps.len() {
            let candidate = search.smallest().without(from, to);
            if !search.try_candidate(&candidate) {
                to += 1;
            }
        }
        from += 1;
    }
    let mut first = 0;
    while first < search.smallest().steps.len() {
        let mut second = first + 1;
        while second < search.smallest().steps.len() {
            let candidate = search.smallest().without(second, second + 1).without(first, first + 1);
            if !search.try_candidate(&candidate) {
                second += 1;
            }
        }
        first += 1;
    }
}
