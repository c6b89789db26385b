//! `leasehold conform`: replays recorded client sessions through the state machine.

mod recording;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use leasehold_record::EXTENSION;
use leasehold_world::{counted, judge};
use serde::Serialize;

use crate::exit::{ExitStatus, Failure};
use crate::input::{InputKind, read_history};
use crate::layout::printable;
use crate::report::{Level, Report};

/// Options of `leasehold conform`.
#[derive(clap::Args, Debug)]
pub(crate) struct ConformArgs {
    /// A recording, or a directory with recordings
    #[arg(value_name = "FILE|DIR", required = true)]
    paths: Vec<PathBuf>,
    /// Print JSON instead of text
    #[arg(long)]
    json: bool,
}

#[derive(Debug, Default, Serialize)]
struct Checked {
    file: PathBuf,
    /// Why the recording does not conform, if it does not.
    error: Option<String>,
    /// Whether the client closed the recording. Otherwise its last steps may be missing.
    complete: bool,
    leases: u64,
    steps: u64,
    /// Number of leases that the model followed to their end.
    paths: u64,
    /// Number of leases by the event that the model does not have. They were followed up to it.
    not_modelled: BTreeMap<&'static str, u64>,
}

/// Runs the command.
pub(crate) fn run(args: &ConformArgs) -> Result<ExitStatus, Failure> {
    let mut files = Vec::new();
    for path in &args.paths {
        files.extend(recordings(path)?);
    }
    let checked =
        files.iter().map(|file| read_history(file, "\"begin\"", |text| check(file, text)));
    let checked = checked.collect::<Result<Vec<_>, Failure>>()?;
    report(&checked).print(args.json)?;
    let conform = checked.iter().all(|recording| recording.error.is_none());
    Ok(if conform { ExitStatus::Success } else { ExitStatus::Failed })
}

/// The recordings in `path` if it is a directory, otherwise `path` itself.
fn recordings(path: &Path) -> Result<Vec<PathBuf>, Failure> {
    if !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let failed = |error| Failure::Read { path: path.to_owned(), error };
    let entries = fs::read_dir(path).map_err(failed)?;
    let files: Result<Vec<PathBuf>, _> = entries.map(|entry| Ok(entry?.path())).collect();
    let mut files = files.map_err(failed)?;
    files.retain(|file| {
        file.extension().is_some_and(|extension| extension.eq_ignore_ascii_case(EXTENSION))
    });
    files.sort();
    if files.is_empty() {
        let message = format!(
            "{}: no recordings (*.{EXTENSION}) in this directory; name the one in \
                 LEASEHOLD_RECORD or Builder::record",
            path.display()
        );
        return Err(Failure::Argument(message));
    }
    Ok(files)
}

fn check(file: &Path, text: &str) -> Result<Checked, Failure> {
    let file = file.to_owned();
    let invalid = |failure| InputKind::Recording.or_neighbour(&file, failure);
    let upgraded = recording::upgrade(text)
        .map_err(|reason| invalid(Failure::Input { path: file.clone(), reason }))?;
    let judged = match judge(upgraded.as_deref().unwrap_or(text).as_bytes()) {
        Ok(judged) => judged,
        Err(error) => return Err(invalid(Failure::Recording { path: file.clone(), error })),
    };
    let checked = Checked { file, complete: judged.complete, ..Checked::default() };
    Ok(match judged.outcome {
        Ok((conformity, followed)) => Checked {
            leases: conformity.leases,
            steps: conformity.steps,
            paths: followed.leases,
            not_modelled: followed.beyond,
            ..checked
        },
        Err(error) => Checked { error: Some(error.to_string()), ..checked },
    })
}

fn report(checked: &[Checked]) -> Report<&[Checked]> {
    let mut report = Report::new(checked);
    for Checked { file, error, complete, .. } in checked {
        let file = printable(&file.to_string_lossy());
        if let Some(error) = error {
            report.finding(Level::Error, format!("{file}: {error}"), "");
        }
        if !complete {
            let text = format!(
                "{file}: the client did not end normally, so its last steps may be missing"
            );
            report.finding(Level::Note, text, "");
        }
    }
    let conform = checked.iter().filter(|recording| recording.error.is_none()).count();
    let sum = |count: fn(&Checked) -> u64| checked.iter().map(count).sum::<u64>();
    report.text(format!(
        "{conform} of {} {}: replayed {} with {}; the model followed {} to the end.",
        counted(checked.len(), "recording"),
        if conform == 1 || checked.len() == 1 { "conforms" } else { "conform" },
        counted(sum(|recording| recording.leases), "lease"),
        counted(sum(|recording| recording.steps), "step"),
        counted(sum(|recording| recording.paths), "lease")
    ));
    let mut not_modelled: BTreeMap<&str, u64> = BTreeMap::new();
    for (what, count) in checked.iter().flat_map(|recording| &recording.not_modelled) {
        *not_modelled.entry(what).or_default() += count;
    }
    let row = |(what, count): (&str, u64)| [what.to_owned(), count.to_string()];
    report
        .table(["event that the model does not have", "leases"], not_modelled.into_iter().map(row));
    report
}
