//! Reads traces from files and directories.

use std::path::PathBuf;

use leasehold_world::Trace;

use crate::exit::Failure;
use crate::trace_file::{list, read};

/// Reads the files of [`list_all`].
pub(super) fn read_all(paths: &[PathBuf]) -> Result<Vec<(PathBuf, Trace)>, Failure> {
    read_each(list_all(paths)?)
}

/// Reads the files of [`list`].
pub(super) fn read_directories(directories: &[PathBuf]) -> Result<Vec<(PathBuf, Trace)>, Failure> {
    read_each(list(directories)?)
}

fn read_each(files: Vec<PathBuf>) -> Result<Vec<(PathBuf, Trace)>, Failure> {
    files.into_iter().map(|file| read(&file).map(|trace| (file, trace))).collect()
}

/// These files, and the traces in these directories. Each directory must have one.
pub(super) fn list_all(paths: &[PathBuf]) -> Result<Vec<PathBuf>, Failure> {
    let mut traces = Vec::new();
    for path in paths {
        if path.is_dir() {
            traces.extend(list(std::slice::from_ref(path))?);
        } else {
            traces.push(path.clone());
        }
    }
    Ok(traces)
}
