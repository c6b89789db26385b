//! Reads logs from files and pipes.

use std::fs::File;
use std::io::{self, IsTerminal, Read};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use indicatif::{ProgressBar, ProgressFinish};
use leasehold_history::monitor::{EXAMPLE, LineCounts, Logs};
use leasehold_history::{MAX_NODES, Options, collect_saved_caveat};
use leasehold_world::counted;

use super::Observation;
use super::lines::{Lines, MAX_LINE_MIB};
use crate::exit::{Failure, print_warning};
use crate::layout::bar;

const CAPTURE: &str = "redis-cli monitor > node0.log";
/// So many bytes of all logs together are searched for the offsets of their clocks.
const PREVIEW: usize = 3 << 20;

static IS_INTERRUPTED: AtomicBool = AtomicBool::new(false);

/// The log with which the tutorial begins.
pub(super) fn example(options: Options) -> Observation {
    let (report, counts) = Logs::read(&[EXAMPLE.as_bytes()], options);
    Observation { report, counts, names: vec!["example.log".to_owned()], caveats: Vec::new() }
}

/// Reads one log for each node, side by side.
pub(super) fn files(paths: &[PathBuf], options: Options) -> Result<Observation, Failure> {
    check_paths(paths)?;
    let size: Option<u64> = paths.iter().map(|path| size(path)).sum();
    let is_pasted = paths.iter().any(|path| is_stdin(path)) && io::stdin().is_terminal();
    if is_pasted {
        print_warning("reading from the terminal: paste the log, then press Ctrl-D");
    } else if size.is_none() {
        outlive_first_interrupt();
    }
    let template = match size {
        Some(_) => "reading {wide_bar} {bytes} of {total_bytes}, {eta} left",
        None => "reading: {bytes} in {elapsed}",
    };
    let progress =
        bar(size.unwrap_or(u64::MAX), template, is_pasted).with_finish(ProgressFinish::AndClear);
    let opened = paths.iter().map(|path| {
        open(path, &progress, PREVIEW / paths.len()).map_err(|error| failure(path, error))
    });
    let (mut lines, starts): (Vec<Lines>, Vec<Vec<u8>>) = opened.collect::<Result<_, _>>()?;

    let mut logs = Logs::new(&starts.iter().map(Vec::as_slice).collect::<Vec<_>>(), options);
    let mut caveats = Vec::new();
    while let Some(node) = logs.next_node() {
        let read = |line: &[u8]| {
            collect_saved_caveat(line, &mut caveats);
            logs.line(node, line);
        };
        match lines[node].read(read) {
            Ok(true) => {}
            Ok(false) => logs.end(node),
            Err(error) => return Err(failure(&paths[node], error)),
        }
    }
    let (report, counts) = logs.finish();
    check_records(paths, &counts, &starts)?;

    let names: Vec<String> = paths.iter().map(|path| name(path)).collect();
    let copy = (0..paths.len()).filter(|&node| counts[node].records > 0).find_map(|node| {
        let original = starts[..node].iter().position(|start| *start == starts[node])?;
        Some((&names[node], &names[original]))
    });
    if let Some((copy, original)) = copy {
        caveats.push(format!("{copy} looks like a copy of {original}, but counts as a server"));
    }
    let too_long: u64 = lines.iter().map(|lines| lines.too_long).sum();
    if too_long > 0 {
        caveats.push(format!("{} over the limit of {MAX_LINE_MIB} MiB", counted(too_long, "line")));
    }
    if IS_INTERRUPTED.load(Ordering::Relaxed) {
        caveats.push("Ctrl-C was pressed: the verdict covers what had arrived".to_owned());
    }
    Ok(Observation { report, counts, names, caveats })
}

pub(super) fn is_same_file(a: &Path, b: &Path) -> bool {
    a == b || matches!((a.canonicalize(), b.canonicalize()), (Ok(a), Ok(b)) if a == b)
}

fn is_stdin(path: &Path) -> bool {
    path.as_os_str() == "-"
}

fn name(path: &Path) -> String {
    if is_stdin(path) { "stdin".to_owned() } else { path.to_string_lossy().into_owned() }
}

/// `None` for a pipe.
fn size(path: &Path) -> Option<u64> {
    let path = if is_stdin(path) { Path::new("/dev/stdin") } else { path };
    path.metadata().ok().filter(|it| it.is_file()).map(|it| it.len())
}

/// Ctrl-C is how `redis-cli monitor | leasehold diagnose -` ends, and the verdict comes after it.
fn outlive_first_interrupt() {
    // Without the handler, Ctrl-C only has its usual effect.
    let _ = ctrlc::set_handler(|| {
        if IS_INTERRUPTED.swap(true, Ordering::Relaxed) {
            std::process::exit(130);
        }
        print_warning("waiting for the end of the input; press Ctrl-C again to quit");
    });
}

fn open(path: &Path, progress: &ProgressBar, preview: usize) -> io::Result<(Lines, Vec<u8>)> {
    let source: Box<dyn Read> =
        if is_stdin(path) { Box::new(io::stdin()) } else { Box::new(File::open(path)?) };
    Lines::new(progress.wrap_read(source), preview)
}

fn invalid(path: &Path, reason: impl Into<String>) -> Failure {
    Failure::Input { path: name(path).into(), reason: reason.into() }
}

fn failure(path: &Path, error: io::Error) -> Failure {
    if error.kind() == io::ErrorKind::InvalidData {
        invalid(path, error.to_string())
    } else {
        Failure::Read { path: name(path).into(), error }
    }
}

fn check_paths(paths: &[PathBuf]) -> Result<(), Failure> {
    if paths.is_empty() {
        return Err(Failure::Argument(format!(
            "no log given; capture one with `{CAPTURE}` and name it, or try --example"
        )));
    }
    if paths.len() > MAX_NODES {
        return Err(Failure::Argument(format!(
            "{} files, but each stands for a server and the limit is {MAX_NODES}; join the parts of \
             one server's log with cat",
            paths.len()
        )));
    }
    for (index, path) in paths.iter().enumerate() {
        // It is not quoted, because it may have a password.
        if path.to_string_lossy().contains("://") && !path.exists() {
            let text = format!("file {} is a URL; name a server with --node URL", index + 1);
            return Err(Failure::Argument(text));
        }
        if !is_stdin(path) && path.is_dir() {
            let logs = path.join("*.log");
            let reason = format!("it is a directory; name the logs in it: {}", logs.display());
            return Err(invalid(path, reason));
        }
        if paths[..index].iter().any(|earlier| is_same_file(earlier, path)) {
            let reason = "it is named twice, but each file stands for a server; name it once";
            return Err(invalid(path, reason));
        }
    }
    Ok(())
}

/// An empty log among others may be that of an idle server. A file with other text is a mistake, and
/// would change what a majority is.
fn check_records(
    paths: &[PathBuf],
    counts: &[LineCounts],
    starts: &[Vec<u8>],
) -> Result<(), Failure> {
    let has_no_record = counts.iter().all(|it| it.records == 0);
    let other_text = counts.iter().position(|it| it.records == 0 && it.unreadable > 0);
    let Some(node) = other_text.or(has_no_record.then_some(0)) else {
        return Ok(());
    };
    let start = String::from_utf8_lossy(&starts[node]);
    let refusals = ["NOAUTH", "WRONGPASS", "NOPERM", "ERR unknown command"];
    let remedy = match refusals.iter().find(|it| start.contains(**it)) {
        Some(refusal) => {
            format!("the server said {refusal}: capture as a user who may run MONITOR")
        }
        None if has_no_record => format!("run `{CAPTURE}` while your program uses its locks"),
        None => "each file stands for a server, so leave this one out".to_owned(),
    };
    let lines = counted(counts[node].lines, "line");
    let record = r#"1700000000.123456 [0 10.0.0.1:5000] "GET" "k""#;
    Err(invalid(&paths[node], format!("no record like `{record}` in {lines}; {remedy}")))
}
