//! What a bare `leasehold check` shows first: go-redsync #158, and the ways in which people try to fix it.

use leasehold_model::description::Severity;
use leasehold_world::{LockFailure, Property};
use serde::Serialize;

use super::files::{Checked, check_built_in};
use crate::exit::{ExitStatus, Failure};
use crate::lock::lanes;
use crate::report::Report;
use crate::search::Limits;

/// The failure of the issue.
pub(super) const ISSUE_158: LockFailure = LockFailure::RenewalAfterOwnRelease;

const LOCK: &str = "nodes = 3\nttl = '8s'\nrenew_every = '2s'";

/// The code of the issue and its variants. It works on whatever happens to its lease.
const GO: &str = "library = 'go-redsync'\nlifecycle.work_ends = 'never'";

/// Each lifecycle with its fields in a description, whether it has #158, and whether it must pass.
const LIFECYCLES: [(&str, [&str; 2], bool, bool); 6] = [
    ("cancel, release (detached)", [GO, "lifecycle.stop = ['cancel', 'release']"], true, false),
    (
        "cancel, sleep, release (sleep)",
        [GO, "lifecycle.stop = ['cancel', 'sleep', 'release']"],
        true,
        false,
    ),
    (
        "check a flag first (double_check)",
        [GO, "lifecycle.renewer = ['check_flag', 'extend']"],
        true,
        false,
    ),
    ("cancel, wait for the renewer, release", [GO, JOIN], false, false),
    ("the same, TryLock, work ends at expiry", [RECIPE, JOIN], false, true),
    (
        "Leasehold (joined)",
        ["library = 'leasehold'", "lifecycle.work_ends = 'at_expiry'"],
        false,
        true,
    ),
];
const JOIN: &str = "lifecycle.stop = ['cancel', 'join', 'release']";
const RECIPE: &str = "library = 'go-redsync'\noptions.tries = 1\nlifecycle.on_failure = 'stop'\nlifecycle.work_ends = 'at_expiry'";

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
    #[serde(skip)]
    must_have_158: bool,
    #[serde(flatten)]
    checked: Checked,
}

impl Row {
    fn violates(&self, property: Property) -> bool {
        self.checked.outcome.with(Severity::Error).any(|finding| finding.property == property)
    }

    /// The steps of #158, if this lifecycle has it.
    fn race(&self) -> Option<Report<()>> {
        let mut findings = self.checked.outcome.findings.iter();
        let trace = findings.find(|it| it.property == Property::NoStrayMessage)?.trace.as_ref()?;
        let mut report = Report::new(());
        report.heading(1, "\"lock already taken\", but nobody took it (go-redsync #158):");
        report.code(lanes(trace));
        report.text(ISSUE_158.labelled());
        Some(report)
    }
}

impl Overview {
    /// Searches all lifecycles. Unless `quiet`, prints the race as soon as the first has shown it, and
    /// then the table.
    pub(super) fn search(limits: &Limits, quiet: bool) -> Result<Overview, Failure> {
        let mut overview = Overview::default();
        for (lifecycle, fields, must_have_158, must_pass) in LIFECYCLES {
            let checked = check_built_in(&format!("{LOCK}\n{}", fields.join("\n")), limits, quiet)?;
            let row = Row { lifecycle, must_pass, must_have_158, checked };
            if let Some(race) = row.race().filter(|_| overview.0.is_empty() && !quiet) {
                race.print(false)?;
            }
            overview.0.push(row);
        }
        if !quiet {
            overview.table().print(false)?;
        }
        Ok(overview)
    }

    pub(super) fn is_truncated(&self) -> bool {
        self.0.iter().any(|row| row.checked.outcome.truncated)
    }

    pub(super) fn mismatches(&self) -> impl Iterator<Item = String> {
        self.0.iter().filter_map(|row @ Row { lifecycle, must_pass, must_have_158, checked }| {
            let has_158 = row.violates(Property::NoStrayMessage);
            match checked.outcome.status() {
                ExitStatus::Failed if has_158 != *must_have_158 && !checked.outcome.truncated => {
                    Some(format!(
                        "{lifecycle}: #158 {}, expected the opposite",
                        if has_158 { "occurs" } else { "is fixed" }
                    ))
                }
                ExitStatus::Success if !must_pass => {
                    Some(format!("{lifecycle}: passes, expected a failure"))
                }
                ExitStatus::Failed if *must_pass => {
                    Some(format!("{lifecycle}: fails, expected it to pass"))
                }
                ExitStatus::Success
                | ExitStatus::Failed
                | ExitStatus::Incomplete
                | ExitStatus::Unsuitable => None,
            }
        })
    }

    fn table(&self) -> Report<()> {
        let mut report = Report::new(());
        let rows = self.0.iter().map(|row| {
            let has_two_holders =
                row.violates(Property::WindowExclusion) || row.violates(Property::WorkExclusion);
            let if_complete = |word| if row.checked.outcome.truncated { "unknown" } else { word };
            [
                row.lifecycle.to_owned(),
                if row.violates(Property::NoStrayMessage) {
                    "occurs"
                } else {
                    if_complete("fixed")
                }
                .to_owned(),
                if has_two_holders { "possible" } else { if_complete("no") }.to_owned(),
                row.checked.outcome.verdict(),
            ]
        });
        if self.is_truncated() {
            report.text("TRUNCATED: the table shows only what was found so far.");
        }
        report.table(["how the client stops", "#158", "two holders", "verdict"], rows);
        report.text(
            "Scope: any number of clients on 3 nodes, TTL 8s, renewed every 2s. Any message may be late or lost, a \
             connection may fail, and a renewer may stall. Waiting for the renewer fixes only #158: the work can \
             outlast its lease, and go-redsync's Lock can delete its own key.",
        );
        report
    }
}
