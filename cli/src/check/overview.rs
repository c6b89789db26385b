//! What a bare `leasehold check` shows first: go-redsync #158, and the ways in which people try to fix it.

use leasehold_model::description::Severity;
use leasehold_world::Property;
use serde::Serialize;

use super::files::{Checked, check_built_in};
use super::search::Limits;
use crate::exit::{ExitStatus, Failure};
use crate::lock::story;
use crate::report::Report;

const LOCK: &str = "nodes = 3\nttl = '8s'\nrenew_every = '2s'";

/// Each lifecycle with its library, its field in a description, and whether it must pass.
const LIFECYCLES: [(&str, &str, &str, bool); 5] = [
    ("cancel, release (detached)", "go-redsync", "lifecycle = 'detached'", false),
    ("cancel, sleep, release (sleep)", "go-redsync", "lifecycle = 'sleep'", false),
    ("check a flag first (double_check)", "go-redsync", "lifecycle = 'double_check'", false),
    (
        "cancel, wait for the renewer, release",
        "go-redsync",
        "lifecycle.stop = ['cancel', 'join', 'release']",
        true,
    ),
    ("Leasehold (joined)", "leasehold", "", true),
];

/// Printed last.
pub(super) const NEXT: &str =
    "Check your own lock: leasehold init --library go-redsync && leasehold check lock.toml";

/// The verdicts on the lifecycles; none if the command is not a bare `check`.
#[derive(Debug, Default, Serialize)]
pub(super) struct Overview(Vec<Row>);

#[derive(Debug, Serialize)]
struct Row {
    lifecycle: &'static str,
    must_pass: bool,
    #[serde(flatten)]
    checked: Checked,
}

impl Overview {
    pub(super) fn search(limits: &Limits, quiet: bool) -> Result<Overview, Failure> {
        let rows = LIFECYCLES.into_iter().map(|(lifecycle, library, field, must_pass)| {
            let checked =
                check_built_in(&format!("library = '{library}'\n{LOCK}\n{field}"), limits, quiet)?;
            Ok(Row { lifecycle, must_pass, checked })
        });
        rows.collect::<Result<_, _>>().map(Overview)
    }

    pub(super) fn is_truncated(&self) -> bool {
        self.0.iter().any(|row| row.checked.outcome.truncated)
    }

    pub(super) fn mismatches(&self) -> impl Iterator<Item = String> {
        self.0.iter().filter_map(|Row { lifecycle, must_pass, checked }| {
            match checked.outcome.status() {
                ExitStatus::Success if !must_pass => {
                    Some(format!("{lifecycle}: passes, expected a failure"))
                }
                ExitStatus::Failed if *must_pass => {
                    Some(format!("{lifecycle}: fails, expected it to pass"))
                }
                ExitStatus::Success
                | ExitStatus::Failed
                | ExitStatus::Truncated
                | ExitStatus::Unsuitable => None,
            }
        })
    }

    pub(super) fn report(&self) -> Report<()> {
        let mut report = Report::new(());
        let mut findings = self.0.iter().flat_map(|row| &row.checked.outcome.findings);
        if let Some(trace) = findings
            .find(|it| it.property == Property::NoStrayMessage)
            .and_then(|it| it.trace.as_ref())
        {
            report.heading(1, "\"lock already taken\", but nobody took it (go-redsync #158). Client c0 holds a lock on node n0:");
            let race = story(trace)
                .into_iter()
                .skip_while(|line| !line.contains("wakes up") && !line.contains("stops"));
            report.code(race.collect::<Vec<_>>().join("\n"));
        }
        let rows =
            self.0.iter().map(|Row { lifecycle, checked: Checked { outcome, .. }, .. }| {
                let names = |severity| {
                    outcome
                        .with(severity)
                        .map(|it| it.property.name())
                        .collect::<Vec<_>>()
                        .join(", ")
                };
                [
                    (*lifecycle).to_owned(),
                    outcome.verdict(),
                    names(Severity::Error),
                    names(Severity::Warning),
                ]
            });
        report
            .table(["how the client stops", "verdict", "violates", "limits of the library"], rows);
        let searches = self.0.iter().rev().take(1).flat_map(|row| &row.checked.searches);
        let names: Vec<&str> = searches.map(|search| search.name.as_str()).collect();
        report.text(format!("Scope: a pass covers {}. TTL 8s, renewed every 2s. Any message may be late or lost, and a renewer may stall.", names.join("; ")));
        report
    }
}
