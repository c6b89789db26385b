//! Reads traces from files and directories.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use leasehold_world::Trace;

use crate::exit::Failure;
use crate::trace_file::read;

/// Reads the files of [`list_all`].
pub(super) fn read_all(paths: &[PathBuf]) -> Result<Vec<(PathBuf, Trace)>, Failure> {
    read_each(list_all(paths)?)
}

/// Reads the files of [`list_directories`].
pub(super) fn read_directories(directories: &[PathBuf]) -> Result<Vec<(PathBuf, Trace)>, Failure> {
    read_each(list_directories(directories)?)
}

fn read_each(files: Vec<PathBuf>) -> Result<Vec<(PathBuf, Trace)>, Failure> {
    files.into_iter().map(|file| read(&file).map(|trace| (file, trace))).collect()
}

/// These files, and the traces in these directories. Each directory must have one.
pub(super) fn list_all(paths: &[PathBuf]) -> Result<Vec<PathBuf>, Failure> {
    let mut traces = Vec::new();
    for path in paths {
        if path.is_dir() {
            traces.extend(list_directories(std::slice::from_ref(path))?);
        } else {
            traces.push(path.clone());
        }
    }
    Ok(traces)
}

/// The traces in these directories and their subdirectories. There must be at least one.
fn list_directories(directories: &[PathBuf]) -> Result<Vec<PathBuf>, Failure> {
    let mut traces = Vec::new();
    for directory in directories {
        collect(directory, &mut BTreeSet::new(), &mut traces)?;
    }
    if traces.is_empty() {
        let names: Vec<String> = directories.iter().map(|it| it.display().to_string()).collect();
        return Err(Failure::Argument(format!(
            "{}: no file ends with .trace, so nothing would be checked; name a directory with \
             traces, or none for the built-in ones",
            names.join(", ")
        )));
    }
    Ok(traces)
}

fn collect(
    directory: &Path,
    visited: &mut BTreeSet<PathBuf>,
    traces: &mut Vec<PathBuf>,
) -> Result<(), Failure> {
    let failed = |error| Failure::Read { path: directory.to_owned(), error };
    // Symbolic links may form a cycle.
    if !visited.insert(directory.canonicalize().map_err(failed)?) {
        return Ok(());
    }
    let entries = fs::read_dir(directory).map_err(failed)?;
    let paths: Result<Vec<PathBuf>, _> = entries.map(|entry| Ok(entry?.path())).collect();
    let mut paths = paths.map_err(failed)?;
    paths.sort();
    for path in paths {
        if path.is_dir() {
            collect(&path, visited, traces)?;
        } else if path.extension().is_some_and(|extension| extension == "trace") {
            traces.push(path);
        }
    }
    Ok(())
}
