//! A replayed seed on one screen: its verdict, and the steps that lead to its main failure.

use std::collections::BTreeSet;

use leasehold_model::description::Severity;
use leasehold_model::verdict::summary;
use leasehold_sim::{Explanation, Shrunk, shrink_keeping_durations};
use leasehold_world::{Trace, counted};

use super::findings::{Findings, Found};
use super::source::Run;
use crate::exit::ExitStatus;
use crate::lock::{by_cause, same_cause, short_story};
use crate::report::{Level, Report, coloured};

/// The most steps to print, so that the whole report fits on one screen.
const MOST_LINES: usize = 20;

pub(super) fn report(run: &Run, findings: &Findings, explained: &[Explanation]) -> Report<()> {
    let mut report = Report::new(());
    let verdict = if findings.status() == ExitStatus::Success {
        coloured(Level::Ok, "passes")
    } else {
        coloured(Level::Error, "FAILS")
    };
    let lock = run.lock.as_ref().map_or_else(|| super::settings(&run.trace, None), summary);
    report.heading(1, format!("{} {verdict}: {lock}", run.name.display()));

    let groups = by_cause(findings.shown(), |it| (it.severity, it.named));
    for (index, (first, group)) in groups.into_iter().enumerate() {
        let is_main = index == 0 && (first.severity == Severity::Error || run.is_cut_on_request);
        let remedy = if is_main { first.remedy.as_str() } else { "" };
        report.finding(first.level(), first.text() + &same_cause(&group), remedy);
        if is_main {
            add_steps(&mut report, run, first);
        }
    }
    if findings.status() == ExitStatus::Success {
        let causes: BTreeSet<_> = explained.iter().map(|it| it.failure.id()).collect();
        if !causes.is_empty() {
            let causes = Vec::from_iter(causes).join(", ");
            report.finding(Level::Note, format!("causes of lost leases and errors: {causes}"), "");
        }
        report.finding(Level::Ok, "no failure", "");
    }
    let steps = counted(run.trace.steps.len(), "step");
    let others =
        if findings.shown().count() > 1 { ", and --property NAME another failure" } else { "" };
    report.text(format!("--verbose shows all {steps}{others}."));
    report
}

fn add_steps(report: &mut Report<()>, run: &Run, found: &Found) {
    let steps = run.trace.steps[..found.step].to_vec();
    let failing = Trace { breaks: Some(found.property), steps, ..run.trace.clone() };
    // The verdict stands even if the run cannot be shrunk.
    let (title, trace) = match shrink_keeping_durations(&failing, &mut |_| true) {
        Ok(Shrunk { trace, after, .. }) => {
            let (clients, nodes) = (counted(after.clients, "client"), counted(after.nodes, "node"));
            (format!("Reduced to the steps that matter, with {clients} and {nodes}:"), trace)
        }
        Err(_) => ("Its last steps:".to_owned(), failing),
    };
    report.code(format!("{title}\n{}", short_story(&trace, MOST_LINES).join("\n")));
}
