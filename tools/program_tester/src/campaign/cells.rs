//! What the scenarios add to the results besides verdicts: the table of faults, and the runs that `init` reads.

use super::scenarios::Scenario;
use super::tally::Tally;
use crate::results::{CellResult, Results};

/// Notes the result of each cell that was played, together with its follow-ups, and keeps the runs of experiments.
pub(super) fn report_cells(scenarios: &[Scenario], tallies: &[Tally], results: &mut Results) {
    let played = scenarios.iter().zip(tallies);
    for (cell, result) in &mut results.table {
        let mut own = played
            .clone()
            .filter(|(scenario, _)| scenario.cell == Some(*cell))
            .map(|(_, tally)| tally);
        let hazards = own.clone().flat_map(|tally| tally.seen.keys().copied()).collect();
        let plans = own.clone().count();
        let has_finding = own.clone().any(|tally| !tally.seen.is_empty());
        if has_finding || own.next().is_some_and(|tally| tally.hits() > 0) {
            *result = CellResult::Played { plans, hazards };
        }
    }
    for (scenario, tally) in played {
        let Some(experiment) = scenario.experiment else { continue };
        results.observed.extend(tally.observed.clone().map(|run| (experiment, run)));
        results.spoilt_experiments += usize::from(tally.is_spoilt());
    }
}
