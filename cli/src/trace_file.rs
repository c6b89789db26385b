//! Reads and writes the files that hold the steps of a run.

use std::path::{Path, PathBuf};

use leasehold_world::Trace;

use crate::exit::Failure;
use crate::input::{InputKind, files_below, read_history};
use crate::output::{results, write};
use crate::root_causes;

/// Reads a trace file.
pub(crate) fn read(path: &Path) -> Result<Trace, Failure> {
    read_history(path, "leasehold trace ", |text| {
        text.parse().map_err(|error| {
            InputKind::Trace.or_neighbour(path, Failure::Trace { path: path.to_owned(), error })
        })
    })
}

/// The name of a trace file, without the extension.
pub fn trace_name(name: &str) -> String {
    // Artifact stores and some file systems refuse these.
    let is_unsafe = |letter: char| letter.is_control() || "/\\ \":<>|*?".contains(letter);
    name.replace(',', "").replace(is_unsafe, "-")
}

/// Writes a trace and its diagram for a report, in place of any earlier ones. Returns the path of the trace.
pub fn write_trace(folder: &Path, name: &str, trace: &Trace) -> Result<PathBuf, Failure> {
    let path = folder.join(trace_name(name) + ".trace");
    write(&path, &trace.to_string())?;
    write(&path.with_extension("svg"), &diagram(&path, trace)?)?;
    Ok(path)
}

/// Saves a trace and its diagram as [`results`] of `source`. Returns the path of the trace.
pub(crate) fn save_trace(
    folder: &Path,
    name: &str,
    source: &str,
    trace: &Trace,
) -> Result<PathBuf, Failure> {
    let name = trace_name(name);
    let diagram = diagram(&folder.join(name.clone() + ".trace"), trace)?;
    results::save(folder, &name, source, &[("trace", &trace.to_string()), ("svg", &diagram)])
}

fn diagram(path: &Path, trace: &Trace) -> Result<String, Failure> {
    root_causes::diagram(trace).map_err(|error| Failure::Replay { path: path.to_owned(), error })
}

/// The traces in these directories and their subdirectories. There must be at least one.
pub(crate) fn list(directories: &[PathBuf]) -> Result<Vec<PathBuf>, Failure> {
    let mut traces = Vec::new();
    for directory in directories {
        traces.extend(files_below(directory, "trace")?);
    }
    if traces.is_empty() {
        let names: Vec<String> = directories.iter().map(|it| it.display().to_string()).collect();
        return Err(Failure::Argument(format!(
            "{}: no file ends with .trace, so nothing would be checked; name a directory with \
             traces that `check` or `sim` has saved",
            names.join(", ")
        )));
    }
    Ok(traces)
}
