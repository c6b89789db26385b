//! Confirms the findings that scenarios have shown once without aiming at them. That costs runs, and one mistake shows in
//! many cells, so only those are confirmed that would add to the result.

use std::collections::BTreeMap;

use leasehold_history::Severity;

use super::Campaign;
use super::parallel::in_parallel;
use super::scenarios::Scenario;
use super::tally::{ROUNDS, Tally};
use crate::{Finding, Form, Hazard, Profile};

/// Findings of the same kind take the same place in the result.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Kind {
    hazard: Hazard,
    is_allowed: bool,
    is_error: bool,
}

fn kind(hazard: Hazard, finding: &Finding) -> Kind {
    Kind { hazard, is_allowed: finding.is_allowed, is_error: finding.severity == Severity::Error }
}

impl Campaign<'_> {
    /// A cell's finding is confirmed unless its kind is found already: first in the best cell, and if it does not recur
    /// there, in the others. That of another scenario is also confirmed if it follows a likelier event. For example, two
    /// holders after a SIGTERM are still confirmed if the known ones need a long pause.
    pub(super) fn confirm_incidental_findings(
        &self,
        profile: &Profile,
        undisturbed: &Tally,
        scenarios: &[Scenario],
        tallies: &mut [Tally],
    ) {
        let best_cells = best_cells(scenarios, tallies);
        for is_first_round in [true, false] {
            let seen = tallies.iter().chain([undisturbed]).flat_map(|tally| &tally.seen);
            let found = seen.filter(|(_, (_, count))| *count > 1);
            let found = Vec::from_iter(
                found.map(|(hazard, (it, _))| (kind(*hazard, it), it.plan.trigger().0)),
            );
            let is_due = |index: usize, hazard: Hazard, finding: &Finding| {
                let (kind, is_cell) = (kind(hazard, finding), scenarios[index].cell.is_some());
                let mut alike = found.iter().filter(|(known, _)| *known == kind);
                let is_found =
                    alike.any(|(_, after)| is_cell || *after <= finding.plan.trigger().0);
                let comes_first = !is_cell || best_cells.get(&kind) == Some(&index);
                !scenarios[index].aims_at(hazard) && !is_found && comes_first == is_first_round
            };
            in_parallel(tallies.iter_mut().enumerate(), self.options.jobs, |(index, tally)| {
                let due =
                    tally.seen.iter().filter(|(it, (finding, _))| is_due(index, **it, finding));
                let due = Vec::from_iter(due.map(|(hazard, _)| *hazard));
                self.confirm(profile, tally, ROUNDS, |hazard| due.contains(&hazard));
            });
        }
        drop_further_work_within_lease(tallies);
    }
}

/// Once work within a refused lease has recurred, the scenarios that have seen it once add nothing. They would seem to
/// be in doubt about the worse form of its hazard.
fn drop_further_work_within_lease(tallies: &mut [Tally]) {
    let mut seen = tallies.iter().flat_map(|tally| tally.seen.values());
    if seen.any(|(finding, count)| finding.form == Form::WithinLease && *count > 1) {
        for tally in tallies {
            tally.seen.retain(|_, (it, count)| it.form != Form::WithinLease || *count > 1);
        }
    }
}

/// For each kind of finding, the index of the cell that has shown it with the likeliest and shortest plan.
fn best_cells(scenarios: &[Scenario], tallies: &[Tally]) -> BTreeMap<Kind, usize> {
    let cells = tallies.iter().enumerate().filter(|(index, _)| scenarios[*index].cell.is_some());
    let mut seen = Vec::from_iter(cells.flat_map(|(index, tally)| {
        tally.seen.iter().map(move |(hazard, (finding, _))| (index, *hazard, finding))
    }));
    seen.sort_by_key(|(.., finding)| (finding.plan.trigger().0, finding.plan.steps.len()));
    let mut best = BTreeMap::new();
    for (index, hazard, finding) in seen {
        best.entry(kind(hazard, finding)).or_insert(index);
    }
    best
}
