//! A replayed seed on one screen: its verdict, and the steps that lead to its main failure.

use std::collections::BTreeSet;

use leasehold_model::description::{Description, Severity};
use leasehold_model::verdict::summary;
use leasehold_sim::{Explanation, shrink_keeping_durations};
use leasehold_world::{Trace, counted};

use crate::exit::ExitStatus;
use crate::lock::{by_cause, pass_word, same_cause, short_story};
use crate::playback::findings::Findings;
use crate::playback::source::Run;
use crate::playback::timeline::settings;
use crate::report::{Level, Report, coloured};
use crate::root_causes;

/// The most steps to print, so that the whole report fits on one screen.
const MOST_LINES: usize = 20;

/// The steps that lead to the main failure, if the run has one to show. The terminal, the page and the
/// picture all show these.
pub(super) fn reduced(run: &Run, findings: &Findings) -> Option<Trace> {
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
        pass_word(run.lock.as_ref().is_some_and(Description::has_assumptions))
    } else {
        coloured(Level::Error, "FAILS")
    };
    let lock = run.lock.as_ref().map_or_else(|| settings(&run.trace), summary);
    report.heading(1, format!("{} {verdict}: {lock}", run.name.display()));

    let groups = by_cause(findings.shown(), |it| (it.severity, it.named));
    for (index, (first, group)) in groups.into_iter().enumerate() {
        let steps = reduced.filter(|_| index == 0);
        let remedy = if steps.is_some() { first.remedy.as_str() } else { "" };
        report.finding(first.level(), first.text() + &same_cause(&group), remedy);
        if let Some(trace) = steps {
            let clients = counted(trace.scope.clients(), "client");
            let nodes = counted(trace.scope.config.nodes(), "node");
            let story = short_story(trace, MOST_LINES).join("\n");
            report.code(format!(
                "Reduced to the steps that matter, with {clients} and {nodes}:\n{story}"
            ));
        }
    }
    if run.ends_with_lost_lease() {
        let last_step = explained.partition_point(|it| it.step < run.trace.steps.len());
        report.code(root_causes::text(&explained[last_step..]));
    }
    if run.is_new {
        return report;
    }
    if findings.status() == ExitStatus::Success {
        let causes: BTreeSet<_> = explained.iter().map(|it| it.failure.id()).collect();
        if !causes.is_empty() {
            let causes = Vec::from_iter(causes).join(", ");
            report.finding(Level::Note, format!("causes of lost leases and errors: {causes}"), "");
        }
    }
    let steps = counted(run.trace.steps.len(), "step");
    let others =
        if findings.shown().count() > 1 { ", and --property NAME another failure" } else { "" };
    report.text(format!("--verbose shows all {steps}{others}."));
    report
}
