//! Reads and writes the files that hold the steps of a run.

use std::path::Path;

use leasehold_world::Trace;

use crate::exit::Failure;
use crate::input::read_history;
use crate::output::write;
use crate::root_causes;

/// Reads a trace file.
pub(crate) fn read(path: &Path) -> Result<Trace, Failure> {
    let text = read_history(path)?;
    text.parse().map_err(|error| Failure::Trace { path: path.to_owned(), error })
}

/// The name of a trace file, without the extension.
pub(crate) fn trace_name(name: &str) -> String {
    // Artifact stores and some file systems refuse these.
    let is_unsafe = |letter: char| letter.is_control() || "/\\ \":<>|*?".contains(letter);
    name.replace(',', "").replace(is_unsafe, "-")
}

/// Writes a trace and its diagram.
pub(crate) fn write_trace(folder: &Path, name: &str, trace: &Trace) -> Result<(), Failure> {
    let name = trace_name(name);
    let path = folder.join(name.clone() + ".trace");
    write(&path, &trace.to_string())?;
    let diagram = root_causes::diagram(trace)
        .map_err(|error| Failure::Replay { path: path.clone(), error })?;
    write(&folder.join(name + ".svg"), &diagram)
}
