//! The verdicts on a scope on one screen: a row for each group of searches, and details of what was unexpected.

use indicatif::HumanCount;
use leasehold_model::scopes::Group;
use leasehold_world::{Property, counted, failure_of};

use super::results::Results;
use super::verdict::Verdict;
use crate::exit::ExitStatus;
use crate::lock::lanes;
use crate::report::{Level, Report, coloured};

/// The most groups, and the most mismatches, that the screen of a failure has room for.
const MOST_UNEXPECTED: usize = 3;

/// The searches of one group.
struct Row<'a> {
    group: Group,
    verdicts: Vec<&'a Verdict>,
    is_unexpected: bool,
}

impl Row<'_> {
    fn text(&self) -> String {
        let result = if self.is_unexpected {
            coloured(Level::Error, "UNEXPECTED")
        } else if self.verdicts.iter().any(|verdict| verdict.truncated) {
            coloured(Level::Warning, "TRUNCATED")
        } else {
            coloured(Level::Ok, "as expected")
        };
        let (name, subject) = (self.group.name(), self.group.subject());
        format!("{name:<10} {subject:<43} {:>8}  {result}", self.verdicts.len())
    }
}

fn rows(results: &Results) -> Vec<Row<'_>> {
    let row = |group: Group| {
        let all = results.cases.iter().zip(&results.verdicts);
        let verdicts = all.filter(|(case, _)| case.group == group).map(|(_, verdict)| verdict);
        let verdicts = Vec::from_iter(verdicts);
        let is_unexpected = verdicts.iter().any(|it| results.mismatches_of(it).next().is_some());
        Row { group, verdicts, is_unexpected }
    };
    Group::ALL.into_iter().map(row).filter(|row| !row.verdicts.is_empty()).collect()
}

/// The report of `check --scope` without `--verbose`.
pub(super) fn report(results: &Results) -> Report<()> {
    let Results { verdicts, mismatches, stamp, .. } = results;
    let mut report = Report::new(());
    let states = HumanCount(verdicts.iter().map(|verdict| verdict.states as u64).sum());
    let searches = if verdicts.len() == 1 { "search" } else { "searches" };
    let scope = results.scope.map_or(String::new(), |scope| format!("Scope {scope}: "));
    report
        .heading(1, format!("{scope}{} {searches}, {}", verdicts.len(), counted(states, "state")));

    let mut rows = rows(results);
    let groups = rows.len();
    if !mismatches.is_empty() {
        rows.retain(|row| row.is_unexpected);
    }
    let unexpected_groups = rows.len();
    rows.truncate(if mismatches.is_empty() { groups } else { MOST_UNEXPECTED });
    if !rows.is_empty() {
        report.code(format!("{:<10} {:<43} searches", "group", "what happens in it"));
        rows.iter().for_each(|row| report.code(row.text()));
    }

    let has_lanes = add_worst_violation(&mut report, verdicts);
    let explained = mismatches.iter().take(if has_lanes { 1 } else { MOST_UNEXPECTED });
    explained.for_each(|mismatch| report.finding(Level::Error, mismatch, ""));
    let failing = verdicts.iter().filter(|it| !it.must_hold && !it.broken.is_empty()).count();
    if mismatches.is_empty() && failing > 0 {
        report.text(format!(
            "{failing} of them must find a failure, as of another lock or with a broken assumption."
        ));
    }
    report.text("--verbose shows each search, with its bounds and its verdict.");
    stamp.add_to(&mut report);
    let truncated = verdicts.iter().filter(|verdict| verdict.truncated).count();
    if truncated > 0 {
        let text = format!("TRUNCATED: searches stopped early: {truncated} of {}", verdicts.len());
        report.finding(Level::Warning, text, "");
    }
    if !mismatches.is_empty() {
        let results = counted(mismatches.len(), "unexpected result");
        let text = format!("{results}, in {unexpected_groups} of {}", counted(groups, "group"));
        report.finding(Level::Error, text, "");
    } else if matches!(results.exit_status(), Ok(ExitStatus::Success)) {
        report.finding(Level::Ok, "as expected", "");
    }
    report
}

/// Draws the shortest run that violates what must hold, of those that harm users if there are any. Returns whether
/// there is one.
fn add_worst_violation(report: &mut Report<()>, verdicts: &[Verdict]) -> bool {
    let forbidden = verdicts.iter().filter(|verdict| verdict.must_hold).flat_map(|it| &it.broken);
    let drawable = forbidden.filter_map(|broken| {
        let trace = broken.trace.as_ref().filter(|trace| !trace.scope.settings().rivals)?;
        Some((Property::named(&broken.property)?, trace))
    });
    let worst =
        drawable.min_by_key(|(property, trace)| (!property.harms_users(), trace.steps.len()));
    let Some((property, trace)) = worst else { return false };
    report.finding(Level::Error, failure_of(property, trace).labelled(), "");
    report.code(lanes(trace));
    true
}
