//! A replayed run on one screen: its verdict, and the steps that lead to its main failure.

use std::collections::BTreeSet;

use leasehold_model::description::Severity;
use leasehold_model::verdict::{fewer_servers, summary};
use leasehold_sim::{Explanation, shrink_keeping_durations};
use leasehold_world::{Trace, counted};

use crate::exit::ExitStatus;
use crate::lock::{by_cause, lanes, same_cause};
use crate::playback::findings::Findings;
use crate::playback::source::Run;
use crate::playback::timeline::settings;
use crate::report::{Level, Report, coloured};
use crate::root_causes;

/// The steps that lead to the main failure, if the run has one to show. The terminal, the page and the
/// picture all show these.
pub(super) fn reduced(run: &Run, findings: &Findings) -> Option<Trace> {
    if run.is_file {
        return Some(run.trace.clone());
    }
    let main = findings.shown().next();
    let main = main.filter(|main| main.severity == Severity::Error || run.is_cut_on_request)?;
    let steps = run.trace.steps[..main.step].to_vec();
    let failing = Trace { breaks: Some(main.property), steps, ..run.trace.clone() };
    if run.is_new {
        // Searches give only the steps that matter.
        return Some(failing);
    }
    // The verdict stands even if the run cannot be shrunk.
    Some(shrink_keeping_durations(&failing, &mut |_| true).map_or(failing, |shrunk| shrunk.trace))
}

pub(super) fn report(
    run: &Run,
    findings: &Findings,
    reduced: Option<&Trace>,
    explained: &[Explanation],
) -> Report<()> {
    let mut report = Report::new(());
    let verdict = if findings.status() == ExitStatus::Success {
        if run.is_never_acquired {
            coloured(Level::Warning, "NOT CHECKED")
        } else {
            coloured(Level::Ok, "passes")
        }
    } else {
        coloured(Level::Error, "FAILS")
    };
    let lock = run.lock.as_ref().map_or_else(|| settings(&run.trace), summary);
    report.heading(1, format!("{} {verdict}: {lock}", run.name.display()));

    let groups = by_cause(findings.shown(), |it| (it.severity, it.named));
    let fails = findings.status() != ExitStatus::Success;
    let mut steps = reduced;
    let mut others = Vec::new();
    for (first, group) in groups {
        let is_detailed = steps.is_some() || first.severity == Severity::Error;
        if fails && !is_detailed {
            others.push(first);
            continue;
        }
        report.finding(first.level(), first.text() + &same_cause(&group), "");
        steps.take().into_iter().for_each(|trace| report.code(lanes(trace)));
        if is_detailed {
            report.advice(&first.remedy);
        }
    }
    // A saved run is shown even if nothing fails in it.
    steps.into_iter().for_each(|trace| report.code(lanes(trace)));
    for (level, label) in [(Level::Warning, ""), (Level::Note, "allowed by the file: ")] {
        report.names(
            level,
            label,
            others.iter().filter(|it| it.level() == level).map(|it| it.named.failure.id()),
        );
    }
    let nodes = run.lock.as_ref().map_or(&run.trace.scope, |lock| &lock.scope).config.nodes();
    reduced
        .and_then(|trace| fewer_servers(trace, nodes))
        .into_iter()
        .for_each(|text| report.text(text));
    if run.ends_with_lost_lease() {
        let last_step = explained.partition_point(|it| it.step < run.trace.steps.len());
        report.code(root_causes::text(&explained[last_step..]));
    }
    if run.is_new {
        return report;
    }
    if run.is_file && findings.shown().next().is_none() && !explained.is_empty() {
        // A saved run without a failure is about its lost leases.
        report.code(root_causes::text(explained));
    } else if !fails || run.is_file {
        let is_new =
            |it: &&Explanation| findings.shown().all(|found| found.named.root() != it.failure);
        let causes: BTreeSet<_> =
            explained.iter().filter(is_new).map(|it| it.failure.id()).collect();
        if !causes.is_empty() {
            let causes = Vec::from_iter(causes).join(", ");
            report.finding(Level::Note, format!("causes of lost leases and errors: {causes}"), "");
        }
    }
    let steps = counted(run.trace.steps.len(), "step");
    let others = if findings.shown().count() > 1 && !run.is_file {
        ", and --property NAME another failure"
    } else {
        ""
    };
    report.text(format!("--verbose shows all {steps}{others}."));
    report
}
