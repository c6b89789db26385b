//! A run of `sim --client` in words: on one screen, or with every event.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};

use leasehold_client_sim::{
    Entry, Outcome, Plan, Situation, Violation, ViolationKind, replay, shrink,
};
use leasehold_world::counted;
use serde::Serialize;

use crate::layout::{bar, fitted};
use crate::report::{Level, Report, coloured};

/// The rows for the faults of a run, alone or beside a violation, and for the lease that a violation concerns.
const ROWS_OF_FAULTS: usize = 15;
const ROWS_OF_FEW_FAULTS: usize = 5;
const ROWS_OF_LEASE: usize = 12;

/// The columns of an indented block on a screen of 80.
const COLUMNS: usize = 76;

pub(crate) fn success(has_predicted: bool) -> &'static str {
    if has_predicted {
        "no violation was found but those that are predicted for the deployment"
    } else {
        "no violation was found"
    }
}

/// The plan without what a violation of this kind does not need. Once `stop` is set, nothing more is removed.
pub(crate) fn reduced(plan: &Plan, kind: ViolationKind, stop: &AtomicBool) -> Plan {
    let bar = bar(0, "{elapsed}  {msg}", false);
    let plan = shrink(plan, kind, &mut |plan| {
        let (seed, faults) = (plan.seed, counted(plan.faults.len(), "fault"));
        bar.set_message(format!("reducing seed {seed}: {faults} left"));
        !stop.load(Ordering::Relaxed)
    });
    bar.finish_and_clear();
    plan
}

/// Adds the verdict on a run, its faults, and its main failure. That is shown in the `reduced` plan, if there is one.
pub(crate) fn add_summary<T: Serialize>(
    report: &mut Report<T>,
    name: &str,
    plan: &Plan,
    outcome: &Outcome,
    reduced: Option<&Plan>,
) {
    add_title(report, name, plan, outcome);
    match (outcome.main_violation(), reduced) {
        (Some(main), Some(reduced)) => add_reduced_failure(report, reduced, main.kind),
        (Some(main), None) => add_failure(report, plan, outcome, main),
        (None, _) => {
            let rows =
                if outcome.predicted.is_empty() { ROWS_OF_FAULTS } else { ROWS_OF_FEW_FAULTS };
            add_faults(report, plan, rows);
            report.text(activity(outcome));
            add_predictions(report, outcome, 1);
        }
    }
    let events = counted(outcome.timeline.len(), "event");
    report.text(format!("`replay --verbose` shows the plan and all {events}."));
    add_verdict(report, outcome);
}

/// Adds the verdict on a run with all its faults, events and failures.
pub(crate) fn add_whole<T: Serialize>(
    report: &mut Report<T>,
    name: &str,
    plan: &Plan,
    outcome: &Outcome,
) {
    add_title(report, name, plan, outcome);
    add_faults(report, plan, usize::MAX);
    report.heading(1, "Plan");
    report.verbatim(plan.to_string());
    report.heading(1, "Timeline, in seconds");
    report.code(rows(&outcome.timeline, usize::MAX));
    add_predictions(report, outcome, usize::MAX);
    for kind in kinds(outcome) {
        report.finding(Level::Error, kind.failure().labelled(), kind.failure().remedy());
    }
    outcome.main_violation().into_iter().for_each(|main| report.text(main.kind.failure().hint()));
    add_verdict(report, outcome);
}

/// Adds the violation of this kind that a [`reduced`] plan has.
pub(crate) fn add_reduced_failure<T: Serialize>(
    report: &mut Report<T>,
    plan: &Plan,
    kind: ViolationKind,
) {
    let outcome = replay(plan);
    if let Some(violation) = outcome.violations.iter().find(|it| it.kind == kind) {
        report.text(format!("Reduced to what its failure needs: {}.", plan.in_words()));
        add_failure(report, plan, &outcome, violation);
    }
}

fn add_title<T: Serialize>(report: &mut Report<T>, name: &str, plan: &Plan, outcome: &Outcome) {
    let verdict = if outcome.violations.is_empty() {
        coloured(Level::Ok, "passes")
    } else {
        coloured(Level::Error, "FAILS")
    };
    report.heading(1, format!("{name} {verdict}: {}", plan.in_words()));
}

fn add_failure<T: Serialize>(
    report: &mut Report<T>,
    plan: &Plan,
    outcome: &Outcome,
    violation: &Violation,
) {
    add_faults(report, plan, ROWS_OF_FEW_FAULTS);
    let failure = violation.kind.failure();
    report.finding(Level::Error, failure.labelled(), "");
    let mut story = outcome.story_of(violation);
    let what = violation.text.clone();
    story.push(Entry { at_ms: violation.at_ms, who: "FAILURE".to_owned(), what });
    report.code(rows(&story, ROWS_OF_LEASE));
    report.advice(failure.remedy());
    report.text(failure.hint());
}

fn add_faults<T: Serialize>(report: &mut Report<T>, plan: &Plan, most_rows: usize) {
    let faults = plan.faults_in_words();
    if faults.is_empty() {
        report.text("No fault is planned.");
    } else {
        report.text("Faults, with their times in seconds:");
        report.code(rows(&faults, most_rows));
    }
}

/// The entries, one below the other. If they need more rows, those after the first give way to those at the end.
fn rows(entries: &[Entry], most_rows: usize) -> String {
    let mut lines = Vec::from_iter(entries.iter().map(ToString::to_string));
    let height = |line: &String| fitted(line, COLUMNS).lines().count();
    if lines.len() > 2 && lines.iter().map(height).sum::<usize>() > most_rows {
        let mut free = most_rows.saturating_sub(height(&lines[0]) + 1);
        let fitting = lines[1..].iter().rev().map_while(|line| {
            free = free.checked_sub(height(line))?;
            Some(())
        });
        let left_out = 1..lines.len() - fitting.count().max(1);
        let gap = format!("{:8}  ({} more)", "", left_out.len());
        lines.splice(left_out, [gap]);
    }
    lines.join("\n")
}

/// What the tasks of the plan have achieved.
fn activity(outcome: &Outcome) -> String {
    let times = |situation| outcome.stats.situations.of(situation);
    let failed = [Situation::Denied, Situation::Occupied, Situation::TimedOut].map(times);
    format!(
        "Its tasks acquired {}, lost {} of them, and gave up {}. Afterwards, {} worked as without faults.",
        counted(times(Situation::Acquired), "lock"),
        times(Situation::Lost),
        counted(failed.iter().sum::<u64>(), "time"),
        counted(times(Situation::Checked), "client"),
    )
}

/// Adds the violations that no client can prevent. Those after the first `explained` are only named.
fn add_predictions<T: Serialize>(report: &mut Report<T>, outcome: &Outcome, explained: usize) {
    let predicted =
        BTreeSet::from_iter(outcome.predicted.iter().map(|it| (it.violation.kind, it.cause)));
    for (kind, cause) in predicted.iter().take(explained) {
        let (failure, cause) = (kind.failure(), cause.failure());
        report.text(format!("Predicted: {} Cause: {}", failure.labelled(), cause.labelled()));
        report.advice(cause.remedy());
    }
    let others = predicted
        .iter()
        .skip(explained)
        .map(|(kind, cause)| format!("{} by {}", kind.failure().id(), cause.failure().id()));
    report.names(Level::Note, "also predicted: ", others);
    if let Some((_, cause)) = predicted.first().filter(|_| outcome.violations.is_empty()) {
        report.text(cause.failure().hint());
    }
}

/// The kinds of violation in a run, the worst first.
fn kinds(outcome: &Outcome) -> Vec<ViolationKind> {
    let mut kinds = Vec::from_iter(outcome.violations.iter().map(|violation| violation.kind));
    kinds.sort_by_key(|kind| kind.rank());
    kinds.dedup();
    kinds
}

fn add_verdict<T: Serialize>(report: &mut Report<T>, outcome: &Outcome) {
    let names = kinds(outcome).into_iter().map(|kind| kind.failure().id());
    report.names(Level::Error, "this run fails with ", names);
    if outcome.violations.is_empty() {
        report.finding(Level::Ok, success(!outcome.predicted.is_empty()), "");
    }
}
