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
use crate::inference::thresholds::{NO_PAUSE, SPINS};
use crate::log::{Micros, Request};
use crate::verdict::Outcome;

pub(super) struct BusyWait;

impl Oracle for BusyWait {
    fn hazards(&self) -> &[Hazard] {
        &[Hazard::RetriesWithoutPause]
    }

    fn violations(&self, run: &Run<'_>) -> Vec<Violation> {
        let spin = waiters(run)
            .into_iter()
            .filter(|tries| is_one_waiter(tries))
            .find_map(|tries| spin(run, &tries));
        Vec::from_iter(spin)
    }

    fn unknown(&self, _: Hazard, run: &Run<'_>) -> Option<Outcome> {
        waiters(run).iter().find_map(|tries| spin(run, tries))?;
        Some(Outcome::out_of_reach("its tries are frequent, but come from several waiters"))
    }
}

/// The tries of each waiter at each key and server. Arguments that recur stand for one waiter, and the rest for another.
fn waiters<'a>(run: &'a Run<'_>) -> Vec<Vec<&'a LockRequest<'a>>> {
    let attempts = || run.alone().into_iter().flat_map(Activity::attempts);
    let mut counts: BTreeMap<(usize, u64), usize> = BTreeMap::new();
    attempts()
        .for_each(|ran| *counts.entry((ran.request.node, ran.request.arguments)).or_default() += 1);
    let mut waiters: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for ran in attempts() {
        let Request { node, ref key, arguments, .. } = *ran.request;
        waiters
            .entry((node, key, (counts[&(node, arguments)] > 1).then_some(arguments)))
            .or_default()
            .push(ran);
    }
    waiters.into_values().collect()
}

/// One waiter sends no try before the last is answered.
fn is_one_waiter(tries: &[&LockRequest<'_>]) -> bool {
    tries.windows(2).all(|pair| pair[0].at <= pair[1].request.arrived)
}

fn spin(run: &Run<'_>, tries: &[&LockRequest<'_>]) -> Option<Violation> {
    let workers = run.profile.locks[tries[0].lock].contenders.max(1);
    let mut count = 0;
    for (before, ran) in tries.iter().zip(&tries[1..]) {
        let Some(denied) = before.request.replied.filter(|_| before.request.is_denied()) else {
            continue;
        };
        count = if (ran.request.arrived - denied) * (workers as Micros) < NO_PAUSE {
            count + 1
        } else {
            0
        };
        if count >= SPINS * workers {
            let text =
                format!("{count} tries in a row came within {} of a denial", duration(NO_PAUSE));
            return Some(Violation::at_request(Hazard::RetriesWithoutPause, ran, text));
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
