//! Writes the tables, counterexamples and diagrams of `check`.

use std::path::{Path, PathBuf};

use leasehold_model::Control;
use leasehold_model::inclusion::{self, check_small_scopes};
use leasehold_model::scopes::ScopeName;
use leasehold_sim::{Plan, record_plan};
use leasehold_world::Property;

use super::verdict::{BrokenProperty, Verdict};
use crate::exit::Failure;
use crate::layout::shell_word;
use crate::output::write;
use crate::trace_file::{trace_name, write_trace};

/// Refuses to write the report on a scope of which searches were left out or changed.
pub(super) fn check_whole(is_whole_scope: bool) -> Result<(), Failure> {
    let message = "--write needs a complete scope: use --scope quick, ci or nightly, \
                   without options that leave out or change searches";
    if is_whole_scope { Ok(()) } else { Err(Failure::Argument(message.to_owned())) }
}

/// Writes the report on a complete scope, or on the settings in a file, and its counterexamples. Returns
/// a message with their paths. A truncated report gets another file name, so that it never replaces a
/// complete one.
pub(super) fn write_all(
    scope: Option<ScopeName>,
    folder: &Path,
    report: &str,
    verdicts: &[Verdict],
    truncated: bool,
) -> Result<String, Failure> {
    let stem = match scope {
        Some(ScopeName::Quick) => "verdicts",
        Some(ScopeName::Ci) => "ci",
        Some(ScopeName::Nightly | ScopeName::Only(_)) => "nightly",
        None => "settings",
    };
    let traces = folder.join("counterexamples");
    save(&traces, verdicts.iter().filter(|verdict| verdict.must_hold || !truncated))?;
    if truncated {
        let path = folder.join(format!("{stem}.truncated.md"));
        write(&path, report)?;
        return Ok(format!("Partial results written to {}", path.display()));
    }
    let table = folder.join(format!("{stem}.md"));
    write(&table, report)?;
    if scope == Some(ScopeName::Quick) {
        write(&folder.join("drift.md"), &leasehold_sim::threshold::report()?)?;
    } else if scope == Some(ScopeName::Ci) {
        write(&folder.join("simulated_states.md"), &simulated_states()?)?;
    }
    Ok(format!("Written: {}, {}", table.display(), traces.display()))
}

/// Checks that the model checker has visited every state that the simulator visits, and returns a
/// report.
fn simulated_states() -> Result<String, Failure> {
    let simulate = |seed, scope| record_plan(&Plan::in_ticks(seed, scope)).1;
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    let control = Control { threads, progress: &|_| true, cross_check_up_to: 0 };
    let results = check_small_scopes(&simulate, &control);
    let results = results.map_err(|(scope, error)| Failure::Inclusion { scope, error })?;
    Ok(inclusion::report(&results))
}

/// Writes the counterexamples of `verdicts`. If there are any, says how to replay the first.
pub(super) fn save<'a>(
    folder: &Path,
    verdicts: impl Iterator<Item = &'a Verdict>,
) -> Result<Option<String>, Failure> {
    let mut paths = Vec::new();
    for verdict in verdicts {
        paths.extend(write_counterexamples(folder, verdict)?);
    }
    Ok(paths.first().map(|path| {
        format!(
            "Traces and diagrams are in {}. To see one:\n    leasehold replay {}",
            shell_word(folder),
            shell_word(path)
        )
    }))
}

/// Writes the shortest counterexample of each hazard in this case. If only other properties are
/// violated, writes the shortest of their counterexamples.
fn write_counterexamples(folder: &Path, verdict: &Verdict) -> Result<Vec<PathBuf>, Failure> {
    let mut selected: Vec<&BrokenProperty> = verdict
        .broken
        .iter()
        .filter(|it| it.is_hazard() || it.property == Property::Contract.name())
        .collect();
    if selected.is_empty() {
        selected.extend(verdict.broken.iter().min_by_key(|broken| broken.steps));
    }
    let mut paths = Vec::new();
    for broken in selected {
        if let Some(trace) = &broken.trace {
            let name = format!("{} {}", verdict.case, broken.property);
            write_trace(folder, &name, trace)?;
            paths.push(folder.join(trace_name(&name) + ".trace"));
        }
    }
    Ok(paths)
}
