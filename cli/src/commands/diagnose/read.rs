//! Reads logs from files, directories and pipes.

use std::io::{self, IsTerminal};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock};

use indicatif::ProgressFinish;
use leasehold_history::Options;
use leasehold_history::monitor::{self, EXAMPLE, Input, Layout, Logs, ReadError, Reading};
use leasehold_history::words::list;

use super::source::{Source, is_stdin, name};
use crate::exit::{Failure, print_warning};
use crate::input::InputKind;
use crate::layout::bar;
use crate::progress::set_on_interrupt;

/// In a directory, these are no logs, although they may quote records.
const DOCUMENTS: [&str; 4] = ["html", "md", "svg", "toml"];

static IS_INTERRUPTED: LazyLock<Arc<AtomicBool>> = LazyLock::new(Arc::default);

/// The log with which the tutorial begins.
pub(super) fn example(options: Options) -> Reading {
    let (report, counts) = Logs::read(&[EXAMPLE.as_bytes()], options);
    let names = vec!["example.log".to_owned()];
    Reading { report, counts, names, warnings: Vec::new(), layout: Layout::default() }
}

/// Reads the logs of all servers.
pub(super) fn files(arguments: &[PathBuf], options: Options) -> Result<Reading, Failure> {
    check_paths(arguments)?;
    let (mut paths, mut skipped) = (Vec::new(), Vec::new());
    for path in arguments {
        if !is_stdin(path) && path.is_dir() {
            paths.extend(directory(path, &mut skipped)?);
        } else {
            paths.push((path.clone(), false));
        }
    }
    let size: Option<u64> = paths.iter().map(|(path, _)| size(path)).sum();
    let is_pasted = arguments.iter().any(|path| is_stdin(path)) && io::stdin().is_terminal();
    if is_pasted {
        print_warning("reading from the terminal: paste the log, then press Ctrl-D");
    } else if size.is_none() {
        outlive_first_interrupt();
    }
    let template = match size {
        Some(_) => "reading {bar:10} {bytes} of {total_bytes}  {time}",
        None => "reading: {bytes} in {elapsed}",
    };
    let progress =
        bar(size.unwrap_or(u64::MAX), template, is_pasted).with_finish(ProgressFinish::AndClear);
    let sources = paths.iter().map(|(path, is_optional)| {
        Source::new(path, *is_optional, &progress).map_err(|error| failure(name(path), error))
    });
    let sources: Vec<Source> = sources.collect::<Result<_, _>>()?;
    let inputs: Vec<&dyn Input> = sources.iter().map(|source| source as &dyn Input).collect();
    let Reading { report, counts, names, mut warnings, mut layout } =
        monitor::read(&inputs, options).map_err(|ReadError { name, error }| {
            InputKind::Log.or_neighbour(name.as_ref(), failure(name.clone(), error))
        })?;

    if !skipped.is_empty() {
        layout.notes.push(format!("not read: {}", list(skipped, 8)));
    }
    for source in sources.iter().filter(|source| source.is_cut.get()) {
        warnings.push(format!("{} is cut off: the verdict covers what it has", source.name()));
    }
    if IS_INTERRUPTED.load(Ordering::Relaxed) {
        warnings.push("Ctrl-C was pressed: the verdict covers what had arrived".to_owned());
    }
    Ok(Reading { report, counts, names, warnings, layout })
}

/// The files of a directory by name, each with whether it may be skipped if it is no log. Adds the names of
/// subdirectories, hidden files, documents and devices to `skipped`.
fn directory(path: &Path, skipped: &mut Vec<String>) -> Result<Vec<(PathBuf, bool)>, Failure> {
    let entries =
        path.read_dir().and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
    let mut entries: Vec<PathBuf> = entries.map_err(|error| failure(name(path), error))?;
    entries.sort();
    let mut files = Vec::new();
    for entry in entries {
        let file_name = entry.file_name().unwrap_or_default().to_string_lossy();
        let is_document =
            DOCUMENTS.iter().any(|extension| entry.extension() == Some(extension.as_ref()));
        if !entry.is_file() || file_name.starts_with('.') || is_document {
            skipped.push(name(&entry));
        } else {
            files.push((entry, true));
        }
    }
    if files.is_empty() {
        let reason = "no log is in this directory, and subdirectories are not read; name the logs";
        return Err(invalid(name(path), reason));
    }
    Ok(files)
}

pub(super) fn is_same_file(a: &Path, b: &Path) -> bool {
    a == b || matches!((a.canonicalize(), b.canonicalize()), (Ok(a), Ok(b)) if a == b)
}

/// `None` for a pipe.
fn size(path: &Path) -> Option<u64> {
    let path = if is_stdin(path) { Path::new("/dev/stdin") } else { path };
    path.metadata().ok().filter(|it| it.is_file()).map(|it| it.len())
}

/// Ctrl-C is how `redis-cli monitor | leasehold diagnose -` ends, and the verdict comes after it.
fn outlive_first_interrupt() {
    set_on_interrupt(&IS_INTERRUPTED);
    // A handler cannot print, and only Unix lets a thread wait for a signal.
    #[cfg(unix)]
    if let Ok(mut signals) = signal_hook::iterator::Signals::new([signal_hook::consts::SIGINT]) {
        std::thread::spawn(move || {
            signals.forever().next();
            print_warning("waiting for the end of the input; press Ctrl-C again to quit");
        });
    }
}

fn invalid(name: String, reason: impl Into<String>) -> Failure {
    Failure::Input { path: name.into(), reason: reason.into() }
}

fn failure(name: String, error: io::Error) -> Failure {
    if error.kind() == io::ErrorKind::InvalidData {
        invalid(name, error.to_string())
    } else {
        Failure::Read { path: name.into(), error }
    }
}

fn check_paths(paths: &[PathBuf]) -> Result<(), Failure> {
    if paths.is_empty() {
        let text = "no log given; capture one with `redis-cli monitor > node0.log` and name it, or try --example";
        return Err(Failure::Argument(text.to_owned()));
    }
    for (index, path) in paths.iter().enumerate() {
        // It is not quoted, because it may have a password.
        if path.to_string_lossy().contains("://") && !path.exists() {
            let text = format!("file {} is a URL; name a server with --node URL", index + 1);
            return Err(Failure::Argument(text));
        }
        let is_pipe = is_stdin(path) || path.exists() && !path.is_file() && !path.is_dir();
        if is_pipe && paths[..index].iter().any(|earlier| is_same_file(earlier, path)) {
            return Err(invalid(name(path), "it is named twice, but can be read only once"));
        }
    }
    Ok(())
}
