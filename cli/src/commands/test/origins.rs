//! Chooses the findings whose source lines are worth further runs.

use std::thread;

use leasehold_processes::origins;
use leasehold_program_tester::{Player, Progress, Results, Verdict};

use super::player::Workers;
use super::summary::Summary;
use crate::exit::ExitStatus;
use crate::report::Level;

/// Adds origins to the first finding and the first error of a failed test, or with `--verbose` to all findings.
pub(super) fn locate(workers: &Workers<'_>, summary: &Summary<'_>) -> Results {
    let found = || summary.with(Verdict::Found);
    let first = found().take(1).chain(found().find(|entry| entry.level() == Level::Error));
    let first = first.filter(|_| summary.status() == ExitStatus::Failed);
    let chosen = Vec::from_iter(
        first.chain(found().filter(|_| summary.args.verbose)).map(|it| (it.hazard, it.scope)),
    );
    let mut results = summary.results.clone();
    let outcomes = results
        .outcomes
        .iter_mut()
        .filter(|(key, _)| cfg!(target_os = "linux") && chosen.contains(key));
    let mut findings =
        Vec::from_iter(outcomes.filter_map(|(_, outcome)| outcome.finding.as_deref_mut()));
    let Some(undisturbed) = workers.undisturbed_order().filter(|_| !findings.is_empty()) else {
        return results;
    };

    let is_serial = undisturbed.harness.takes_turns()
        || summary.results.runs_collide
        || summary.test.settings.jobs() == 1;
    workers.show(Progress::Phase("source lines", findings.len()));
    for batch in findings.chunks_mut(if is_serial { 1 } else { 2 }) {
        thread::scope(|scope| {
            for finding in batch {
                let order = undisturbed.repeating(finding, summary.results.timeout);
                scope.spawn(move || {
                    origins::locate(finding, is_serial, |requests, needs_more| {
                        workers.inquire(&order, requests, needs_more);
                    });
                    workers.show(Progress::Done);
                });
            }
        });
    }
    results
}
