//! A client that is denied the lock pauses before its next try.
//!
//! - **Violated** if [`SPINS`] tries in a row come within [`NO_PAUSE`] of a denial. Noise can only lengthen that time.
//! - **Held** if a rival had the lock, and the program has paused or given up.

use std::collections::BTreeMap;

use leasehold_history::words::duration;

use super::{Oracle, Violation};
use crate::Hazard;
use crate::analysis::Run;
use crate::analysis::activity::LockRequest;
use crate::inference::thresholds::{NO_PAUSE, SPINS};
use crate::log::Micros;

pub(super) struct BusyWait;

impl Oracle for BusyWait {
    fn hazards(&self) -> &[Hazard] {
        &[Hazard::RetriesWithoutPause]
    }

    fn violations(&self, run: &Run<'_>) -> Vec<Violation> {
        let Some(copy) = run.alone() else { return Vec::new() };
        // For each key at each server: when the last try was denied, and how many in a row had no pause.
        let mut retries: BTreeMap<(usize, &str), (Option<Micros>, usize)> = BTreeMap::new();
        for ran @ LockRequest { request, .. } in copy.attempts() {
            let workers = run.profile.locks[ran.lock].contenders.max(1);
            let (denied, count) = retries.entry((request.node, &request.key)).or_default();
            let pause = denied.map(|denied| request.arrived - denied);
            *denied = request.replied.filter(|_| request.is_denied());
            let Some(pause) = pause else { continue };
            *count = if pause * (workers as Micros) < NO_PAUSE { *count + 1 } else { 0 };
            if *count >= SPINS * workers {
                let text = format!(
                    "{count} tries in a row came within {} of a denial",
                    duration(NO_PAUSE)
                );
                return vec![Violation::at_request(Hazard::RetriesWithoutPause, ran, text)];
            }
        }
        Vec::new()
    }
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
}
