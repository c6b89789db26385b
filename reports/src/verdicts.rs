//! `verdicts.md`, `ci.md` and `nightly.md`: the verdicts on a scope of the model checker, with their counterexamples.

use std::path::{Path, PathBuf};

use leasehold_cli::{
    ExitStatus, Failure, Limits, Report, ScopeResults, Verdict, save_counterexamples, search_scope,
};
use leasehold_model::scopes::ScopeName;
use leasehold_world::{Property, PropertySet};
use serde::Serialize;
use serde_json::Value;

use crate::write_report;

/// The scopes that have a report.
#[derive(Clone, Copy, Debug, clap::ValueEnum)]
pub(crate) enum Scope {
    /// verdicts.md
    Quick,
    /// ci.md
    Ci,
    /// nightly.md
    Nightly,
}

/// Searches a scope, and writes its report.
pub(crate) fn run(scope: Scope, limits: Limits, folder: &Path) -> Result<ExitStatus, Failure> {
    let scope = match scope {
        Scope::Quick => ScopeName::Quick,
        Scope::Ci => ScopeName::Ci,
        Scope::Nightly => ScopeName::Nightly,
    };
    write(&search_scope(scope, limits)?, folder)
}

/// Writes the report on a scope that was searched in shards.
pub(crate) fn merge(files: &[PathBuf], folder: &Path) -> Result<ExitStatus, Failure> {
    write(&ScopeResults::of_shard_files(files)?, folder)
}

/// A truncated report gets another file name, so that it never replaces a complete one.
fn write(results: &ScopeResults, folder: &Path) -> Result<ExitStatus, Failure> {
    let stem = match results.scope.filter(|_| results.is_whole_scope) {
        Some(ScopeName::Quick) => "verdicts",
        Some(ScopeName::Ci) => "ci",
        Some(ScopeName::Nightly) => "nightly",
        Some(ScopeName::Only(_)) | None => {
            return Err(Failure::Argument(
                "a report needs a complete scope: use --scope quick, ci or nightly, without options \
                 that leave out or change searches"
                    .to_owned(),
            ));
        }
    };
    let mut conclusion = Report::new(Value::Null);
    results.conclude(&mut conclusion, "as expected");
    conclusion.print(false)?;

    let is_truncated = results.is_truncated();
    let saved = results.verdicts.iter().filter(|verdict| verdict.must_hold || !is_truncated);
    save_counterexamples(&folder.join("counterexamples"), saved, leasehold_cli::write_trace)?;
    let mut report = results.tables();
    results.conclude(&mut report, "as expected");
    add_explanations(&mut report, &results.verdicts);
    let extension = if is_truncated { "truncated.md" } else { "md" };
    write_report(&folder.join(stem).with_extension(extension), &report.markdown())?;
    results.exit_status()
}

/// Adds the section that only the written report has: the meaning of the properties.
fn add_explanations<T: Serialize>(report: &mut Report<T>, verdicts: &[Verdict]) {
    let of_built_in_scopes = PropertySet::ALL
        .without(PropertySet::PROGRESS)
        .filter(|it| *it != Property::NoAbandonedRenewer);
    report.heading(2, "Properties");
    report.table(
        ["property", "violated if"],
        of_built_in_scopes.map(|property| [property.name(), property.verdict()]),
    );
    let is_any_stopped = verdicts.iter().any(|verdict| verdict.truncated);
    let not_stopped = if is_any_stopped { " that was not stopped" } else { "" };
    report.text(
        format!(
            "Every search{not_stopped} covers all reachable states of its scope, unless two of them \
             have the same 64-bit fingerprint; with n states, the probability of that is n²/2⁶⁴. Any \
             message may be lost or delayed for any time. Every other fault occurs at most as often as \
             stated. The lifecycles `detached`, `sleep` and `double_check` neither report a lost lease \
             nor limit the time of a release, so these two properties are not checked for them."
        ),
    );
}
