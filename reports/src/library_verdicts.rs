//! `library_verdicts.md`: the verdicts on every library that a description can name.

use std::path::Path;

use indicatif::HumanCount;
use leasehold_cli::{Checked, ExitStatus, Failure, Level, Limits, Report, check_built_in};
use leasehold_model::description::{Library, Severity, Usage};
use strum::VariantArray;

use crate::write_report;

struct Row {
    library: &'static str,
    usage: &'static str,
    /// The violated properties that `test` also finds in a real program with this usage.
    confirmed: Vec<&'static str>,
    checked: Checked,
}

/// Checks every usage of every library, and writes the report.
pub(crate) fn run(limits: &Limits, folder: &Path) -> Result<ExitStatus, Failure> {
    let mut rows = Vec::new();
    for usage in Usage::all() {
        let checked = check_built_in(&usage.text(), limits, false)?;
        // The real programs have a shorter TTL, and so may show more.
        let violated = checked.outcome.findings.iter().map(|finding| finding.property.name());
        let confirmed =
            violated.filter(|name| usage.confirmed.iter().any(|known| known == name)).collect();
        rows.push(Row { library: &usage.library, usage: &usage.name, confirmed, checked });
    }
    let mut report = report(&rows);
    let is_truncated = rows.iter().any(|row| row.checked.outcome.truncated);
    if is_truncated {
        report.finding(
            Level::Warning,
            "TRUNCATED: stopped before the end; no report is written",
            "",
        );
    }
    report.print(false)?;
    if !is_truncated {
        write_report(&folder.join("library_verdicts.md"), &report.markdown())?;
    }
    // The table exists to show the failures of the others.
    let statuses = rows.iter().map(|Row { library, checked: Checked { outcome, .. }, .. }| {
        let counts = *library == Library::Leasehold.name() || !outcome.unchecked.is_empty();
        if counts { outcome.status() } else { ExitStatus::Success }
    });
    Ok(statuses.fold(
        if is_truncated { ExitStatus::Incomplete } else { ExitStatus::Success },
        ExitStatus::and,
    ))
}

fn report(rows: &[Row]) -> Report<()> {
    let mut report = Report::new(());
    report.heading(1, "Verdicts per library");
    report.text(
        "From `leasehold-reports library-verdicts`. Each row is the check of a description with a TTL of 8s, a \
         renewal every 2s unless another library times it, default options, and 3 nodes if the library \
         takes several. Messages may be late or lost, a connection may fail, and a renewer may stall; no \
         server fails. With a lifecycle of its own, the work ends only when it is done, except in recipes, \
         in custom locks and where the row says so. \"Confirmed\": `leasehold test` finds the same failure in a real \
         program with this usage and a TTL of 2s. It finds none there that the row denies.",
    );
    let cells = rows.iter().map(|Row { library, usage, confirmed, checked }| {
        let names = |severity| {
            let names = checked.outcome.with(severity).map(|finding| {
                let is_confirmed = confirmed.contains(&finding.property.name());
                let evidence = if is_confirmed { "confirmed" } else { "model only" };
                format!("{} ({evidence})", finding.named.failure.id())
            });
            names.collect::<Vec<_>>().join(", ")
        };
        let states = HumanCount(checked.searches.iter().map(|it| it.states as u64).sum());
        [
            (*library).to_owned(),
            (*usage).to_owned(),
            checked.outcome.verdict(),
            names(Severity::Error),
            names(Severity::Warning),
            states.to_string(),
        ]
    });
    report.table(["library", "usage", "verdict", "failures", "known limits", "states"], cells);
    let presets = Library::VARIANTS.iter().map(|library| library.preset());
    report.table(
        ["the model follows", "not checked, and can give two holders", "also left out"],
        presets.map(|it| [it.source.clone(), it.risks.join("; "), it.leaves_out.join("; ")]),
    );
    report
}
