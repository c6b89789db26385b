//! A client that is denied the lock pauses before its next try.
//!
//! - **Violated** if [`SPINS`] tries in a row come within [`NO_PAUSE`] of a denial. Noise can only lengthen that time.
//! - **Held** if a rival had the lock, and the program has paused or given up.
//! - **Unknown** if such tries come from several waiters that cannot be told apart.

use std::collections::BTreeMap;

use leasehold_history::words::duration;

use super::{Oracle, Violation};
use crate::Hazard;
use crate::analysis::Run;
use crate::analysis::activity::{Activity, LockRequest};
use crate::guesses::thresholds::{NO_PAUSE, SPINS};
use crate::log::{Micros, Request};
use crate::results::Outcome;

pub(super) struct BusyWait;

impl Oracle for BusyWait {
    fn hazards(&self) -> &[Hazard] {
        &[Hazard::RetriesWithoutPause]
    }

    /// Reports a waiter that retries without a pause. Tries that overlap in time come from several waiters, each of
    /// which may well pause, so those accuse nobody.
    fn violations(&self, run: &Run<'_>) -> Vec<Violation> {
        let spin = tries_by_waiter(run)
            .into_iter()
            .filter(|tries| is_one_waiter(tries))
            .find_map(|tries| spin(run, &tries));
        Vec::from_iter(spin)
    }

    /// Rapid tries that were not reported come from several waiters that cannot be told apart. One of them may spin, so
    /// the run does not rule the hazard out.
    fn unknown(&self, _: Hazard, run: &Run<'_>) -> Option<Outcome> {
        tries_by_waiter(run).iter().find_map(|tries| spin(run, tries))?;
        Some(Outcome::out_of_reach("its tries are frequent, but come from several waiters"))
    }
}

/// Groups the tries at each key and server by the waiter that seems to have sent them. Tries with the same arguments,
/// and so the same token, come from one waiter. All tries whose arguments never recur form one more group, since a
/// waiter may draw a new token for each try.
fn tries_by_waiter<'a>(run: &'a Run<'_>) -> Vec<Vec<&'a LockRequest<'a>>> {
    let attempts = || run.alone().into_iter().flat_map(Activity::attempts);
    let mut counts: BTreeMap<(usize, u64), usize> = BTreeMap::new();
    for attempt in attempts() {
        *counts.entry((attempt.request.node, attempt.request.arguments)).or_default() += 1;
    }
    let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for attempt in attempts() {
        let Request { node, ref key, arguments, .. } = *attempt.request;
        let recurring_arguments = (counts[&(node, arguments)] > 1).then_some(arguments);
        groups.entry((node, key, recurring_arguments)).or_default().push(attempt);
    }
    groups.into_values().collect()
}

/// Whether these tries can all come from one waiter, which sends no try before the previous one has run.
fn is_one_waiter(tries: &[&LockRequest<'_>]) -> bool {
    tries.windows(2).all(|pair| pair[0].at <= pair[1].request.arrived)
}

/// Reports a series of tries of which each has come right after the denial of the one before. A few do not count,
/// because some libraries begin each new series of tries at once. If several workers want the key, their tries add up,
/// so the series must be that many times as long and as fast.
fn spin(run: &Run<'_>, tries: &[&LockRequest<'_>]) -> Option<Violation> {
    let workers = run.profile.locks[tries[0].lock].contenders.max(1);
    let mut count = 0;
    for (before, retry) in tries.iter().zip(&tries[1..]) {
        let Some(denied) = before.request.replied.filter(|_| before.request.is_denied()) else {
            continue;
        };
        let pause = retry.request.arrived - denied;
        count = if pause * (workers as Micros) < NO_PAUSE { count + 1 } else { 0 };
        if count >= SPINS * workers {
            let text =
                format!("{count} tries in a row came within {} of a denial", duration(NO_PAUSE));
            return Some(Violation::at_request(Hazard::RetriesWithoutPause, retry, text));
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::oracles::test_case::Case;

    #[test]
    fn six_retries_without_a_pause_are_a_loop() {
        let case = Case::new(Hazard::RetriesWithoutPause);
        let tries = |count| format!("0 steal acquire#1{}", ", 0 acquire".repeat(count));
        case.violated(&tries(7), "6 tries in a row");
        case.held(&tries(6));
        case.held("0 steal acquire#1, 0..900 acquire");
        case.missed(&tries(0));
    }

    #[test]
    fn tries_that_overlap_come_from_several_waiters() {
        let tries = format!("0 steal acquire#1{}", ", 1 acquire sent=0".repeat(10));
        Case::new(Hazard::RetriesWithoutPause).unknown(&tries, "several waiters");
    }
}
