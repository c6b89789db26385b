//! Saves the counterexamples of built-in searches, each with its diagram.

use std::path::{Path, PathBuf};

use leasehold_world::{Property, Trace};

use super::verdict::{BrokenProperty, Verdict};
use crate::exit::Failure;
use crate::layout::shell_word;

/// Writes a trace with this name to a folder, and returns its path.
type WriteTrace = fn(&Path, &str, &Trace) -> Result<PathBuf, Failure>;

/// Writes the counterexamples of `verdicts`. If there are any, says how to replay the first.
pub fn save_counterexamples<'a>(
    folder: &Path,
    verdicts: impl Iterator<Item = &'a Verdict>,
    write: WriteTrace,
) -> Result<Option<String>, Failure> {
    let mut paths = Vec::new();
    for verdict in verdicts {
        paths.extend(write_counterexamples(folder, verdict, write)?);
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
fn write_counterexamples(
    folder: &Path,
    verdict: &Verdict,
    write: WriteTrace,
) -> Result<Vec<PathBuf>, Failure> {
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
            paths.push(write(folder, &name, trace)?);
        }
    }
    Ok(paths)
}
