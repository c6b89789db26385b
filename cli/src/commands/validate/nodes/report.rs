//! The verdict of `validate --node`, and its results on one screen.

use std::collections::{BTreeMap, BTreeSet};

use leasehold_validate::live::{Check, Group, Outcome, TTL, Validation};
use leasehold_world::{LockFailure, Named, counted};
use serde::Serialize;

use crate::report::{Level, Report, coloured};

const GROUPS: [(Group, &str); 4] = [
    (Group::Commands, "commands"),
    (Group::Expiry, "expiry"),
    (Group::Contention, "contention"),
    (Group::Traces, "traces"),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Verdict {
    Passed,
    Failed,
    Truncated,
    /// A check has no result, or keys could not be removed.
    Undecided,
    /// All checks of one group were skipped on a server.
    Unchecked,
}

impl Verdict {
    pub(super) fn of(validation: &Validation) -> Verdict {
        let Validation { checks, servers, truncated, .. } = validation;
        let any = |outcome| checks.iter().any(|check| check.outcome == outcome);
        let is_checked = |server: &String| {
            let passed = checks.iter().filter(|it| it.outcome == Outcome::Passed);
            let passed = passed.filter(|it| it.server.as_ref().is_none_or(|name| name == server));
            passed.map(|check| check.group).collect::<BTreeSet<_>>().len() == GROUPS.len()
        };
        if any(Outcome::Failed) {
            Verdict::Failed
        } else if *truncated {
            Verdict::Truncated
        } else if any(Outcome::Undecided) || servers.iter().any(|it| it.cleanup_error.is_some()) {
            Verdict::Undecided
        } else if servers.iter().all(|server| is_checked(&server.name)) {
            Verdict::Passed
        } else {
            Verdict::Unchecked
        }
    }

    fn sentence(self) -> String {
        let (level, text) = match self {
            Verdict::Passed => (Level::Ok, "PASSED: the servers behave as the library expects."),
            Verdict::Failed => {
                (Level::Error, "FAILED: the servers do not behave as the library expects.")
            }
            Verdict::Truncated => (Level::Warning, "TRUNCATED: stopped before the end."),
            Verdict::Undecided => (Level::Error, "UNDECIDED: the run could not be completed."),
            Verdict::Unchecked => (
                Level::Error,
                "UNCHECKED: every trace was skipped on a server; repeat them without --node.",
            ),
        };
        coloured(level, text)
    }
}

/// What is printed as JSON.
#[derive(Serialize)]
pub(super) struct Results<'a> {
    verdict: Verdict,
    /// The failures of the user's traces that the servers have repeated.
    reproduced: Vec<serde_json::Value>,
    #[serde(flatten)]
    validation: &'a Validation,
}

/// `failures` are those of the user's own traces, by file.
pub(super) fn report(
    validation: &Validation,
    verdict: Verdict,
    mut failures: Vec<(String, Named)>,
) -> Report<Results<'_>> {
    failures.retain(|(file, _)| {
        let mut checks = validation.checks.iter().filter(|check| check.group == Group::Traces);
        checks.any(|check| check.name == *file && check.outcome == Outcome::Passed)
    });
    let reproduced = failures.iter().map(|(file, Named { failure, cause })| {
        serde_json::json!({ "file": file, "failure": failure.id(), "cause": cause.map(LockFailure::id) })
    });
    let mut report = Report::new(Results { verdict, reproduced: reproduced.collect(), validation });
    let mut shown = BTreeSet::new();
    for (file, named) in failures.iter().filter(|(_, it)| shown.insert((it.failure, it.cause))) {
        report.text(format!(
            "{} {file}: {}",
            coloured(Level::Error, "REPRODUCED"),
            named.labelled()
        ));
    }
    for (number, server) in (1..).zip(&validation.servers) {
        let version = server.version.as_deref().unwrap_or("unknown version");
        report.text(format!("{number}  {}, database {}, {version}", server.name, server.database));
    }
    for (group, name) in GROUPS {
        add_group(&mut report, validation, group, name);
    }
    add_skipped(&mut report, validation);
    add_cleanup(&mut report, validation);
    report.text(
        "--json lists every check. `leasehold doctor --node URL` checks the servers' settings.",
    );
    report.text(verdict.sentence());
    if verdict == Verdict::Passed && !failures.is_empty() {
        report
            .text("These servers allow what is reproduced above: it is the lock that needs a fix.");
    }
    report
}

/// Adds the counts of a group, and its first problem: the others mostly have the same cause.
fn add_group(report: &mut Report<Results>, validation: &Validation, group: Group, name: &str) {
    let with = |outcome| {
        validation.checks.iter().filter(move |it| it.group == group && it.outcome == outcome)
    };
    let passed = with(Outcome::Passed).count();
    let problems: Vec<&Check> = with(Outcome::Failed).chain(with(Outcome::Undecided)).collect();
    let counts = format!("{name}: {passed} of {} passed", passed + problems.len());
    match problems.first() {
        None if passed == 0 => report.finding(Level::Warning, format!("{name}: not checked"), ""),
        None => report.finding(Level::Ok, counts, ""),
        Some(first) => {
            let place = place(validation, &problems).map(|place| format!("; problems on {place}"));
            let reason = first.reason.as_deref().unwrap_or_default();
            let example = format!("\"{}\": {reason}", first.name);
            report.finding(Level::Error, counts + &place.unwrap_or_default(), example);
        }
    }
}

/// Adds a line for each reason to skip checks.
fn add_skipped(report: &mut Report<Results>, validation: &Validation) {
    let mut by_reason: BTreeMap<_, Vec<&Check>> = BTreeMap::new();
    for check in validation.checks.iter().filter(|check| check.outcome == Outcome::Skipped) {
        let reason = check.reason.as_deref().unwrap_or_default();
        by_reason.entry((check.group, reason)).or_default().push(check);
    }
    for ((group, reason), checks) in by_reason {
        let names: BTreeSet<&str> = checks.iter().map(|check| check.name.as_str()).collect();
        let what = if group == Group::Traces {
            counted(names.len(), "trace")
        } else {
            Vec::from_iter(names).join(", ")
        };
        let place = place(validation, &checks).map(|it| format!(" on {it}")).unwrap_or_default();
        report.text(format!("skipped: {what}{place}: {reason}"));
    }
}

fn add_cleanup(report: &mut Report<Results>, validation: &Validation) {
    let Validation { prefix, servers, .. } = validation;
    if servers.iter().all(|server| server.cleanup_error.is_none()) {
        report.text(format!("All keys {prefix}* were removed."));
    }
    for (number, server) in (1..).zip(servers) {
        if let Some(error) = &server.cleanup_error {
            let text = format!("keys {prefix}* may be left on server {number}: {error}");
            report.finding(Level::Warning, text, format!("their TTL is at most {TTL:?}"));
        }
    }
}

/// The servers of these checks, such as `servers 1, 3`. `None` for all servers.
fn place(validation: &Validation, checks: &[&Check]) -> Option<String> {
    let numbers: Vec<String> = (1..)
        .zip(&validation.servers)
        .filter(|(_, server)| checks.iter().any(|it| it.server.as_ref() == Some(&server.name)))
        .map(|(number, _): (usize, _)| number.to_string())
        .collect();
    let noun = if numbers.len() == 1 { "server" } else { "servers" };
    let is_subset = (1..validation.servers.len()).contains(&numbers.len());
    is_subset.then(|| format!("{noun} {}", numbers.join(", ")))
}
