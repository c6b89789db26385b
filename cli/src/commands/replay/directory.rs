//! `leasehold replay DIRECTORY`: one line for each saved trace.

use std::path::{Path, PathBuf};

use leasehold_model::description::Description;
use leasehold_sim::Replayed;
use leasehold_world::{Trace, counted};
use serde::Serialize;
use serde_json::{Value, json};

use super::ReplayArgs;
use super::answer::Reply;
use super::recheck::{self, Loaded};
use crate::ci::TestCase;
use crate::exit::{ExitStatus, Failure};
use crate::layout::printable;
use crate::lock::read_description;
use crate::playback::findings::Findings;
use crate::playback::source::Run;
use crate::report::{Level, Report};
use crate::search::Limits;
use crate::trace_file;

/// The result for one trace.
#[derive(Serialize)]
struct Entry {
    /// The files that have this trace.
    files: Vec<String>,
    passed: bool,
    findings: Value,
    answer: Value,
    #[serde(skip)]
    status: ExitStatus,
    #[serde(skip)]
    sentence: (Level, String),
    #[serde(skip)]
    remarks: Vec<(Level, String)>,
}

pub(super) fn run(
    args: &ReplayArgs,
    limits: &Limits,
    tests: &mut Vec<TestCase>,
) -> Result<ExitStatus, Failure> {
    refuse_options_of_one_run(args)?;
    let lock = args.source.description.as_deref().map(read_description).transpose()?;
    let mut invalid = Vec::new();
    let mut entries = Vec::new();
    for (trace, files) in distinct_traces(args.source.name.as_ref(), &mut invalid)? {
        match replay(args, lock.as_ref(), trace, &files, limits) {
            Ok(entry) => entries.push(entry),
            Err(failure) => invalid.push(failure),
        }
    }
    let status =
        entries.iter().map(|entry| entry.status).fold(ExitStatus::Success, ExitStatus::and);
    let errors: Vec<String> = invalid.iter().map(|it| printable(&it.to_string())).collect();
    let passed = status == ExitStatus::Success && invalid.is_empty();
    let mut report = Report::new(
        json!({ "version": 1, "passed": passed, "traces": entries, "invalid": errors }),
    );
    let passing = entries.iter().filter(|entry| entry.passed).count();
    let all = counted(entries.len() + invalid.len(), "trace");
    let mut remarks = Vec::new();
    for Entry { files, sentence: (level, sentence), remarks: own, status, .. } in &entries {
        tests.push(TestCase::of_run("leasehold replay", &files[0], *status, sentence));
        report.finding(*level, format!("{sentence}\n{}", printable(&files[0])), "");
        for remark in own.iter().filter(|(level, _)| *level != Level::Note) {
            if !remarks.contains(&remark) {
                remarks.push(remark);
            }
        }
    }
    remarks.into_iter().for_each(|(level, text)| report.finding(*level, text, ""));
    // The first invalid file ends the command, and is printed then.
    errors.iter().skip(1).for_each(|error| report.finding(Level::Error, error, ""));
    report.text("Name one trace for its details. `leasehold check` also looks for failures that are not saved here.");
    let level = if invalid.is_empty() { status.into() } else { Level::Error };
    report.finding(
        level,
        format!("{}: {passing} of {all} passed", printable(&args.source.name)),
        "",
    );
    report.print(args.json)?;
    invalid.into_iter().next().map_or(Ok(status), Err)
}

fn refuse_options_of_one_run(args: &ReplayArgs) -> Result<(), Failure> {
    let options = [
        ("--html", args.html.is_some()),
        ("--svg", args.svg.is_some()),
        ("--save", args.save.is_some()),
        ("--property", args.property.is_some()),
    ];
    let Some((option, _)) = options.into_iter().find(|(_, is_given)| *is_given) else {
        return Ok(());
    };
    Err(Failure::Argument(format!(
        "{option} is about one run, and {} is a directory; leave it out, or name one run",
        args.source.name
    )))
}

/// Each trace with the files that have it. A file that cannot be read does not keep the others from being replayed.
fn distinct_traces(
    directory: &Path,
    invalid: &mut Vec<Failure>,
) -> Result<Vec<(Trace, Vec<PathBuf>)>, Failure> {
    let mut traces: Vec<(Trace, Vec<PathBuf>)> = Vec::new();
    for file in trace_file::list(&[directory.to_owned()])? {
        match trace_file::read(&file) {
            Ok(trace) => match traces.iter_mut().find(|(known, _)| *known == trace) {
                Some((_, files)) => files.push(file),
                None => traces.push((trace, vec![file])),
            },
            Err(failure) => invalid.push(failure),
        }
    }
    Ok(traces)
}

fn replay(
    args: &ReplayArgs,
    lock: Option<&Description>,
    trace: Trace,
    files: &[PathBuf],
    limits: &Limits,
) -> Result<Entry, Failure> {
    let saved = Run::of_file(files[0].clone(), trace, lock.cloned());
    let (run, reply) = match recheck::of_file(args, saved, limits)? {
        Loaded::Run(run) => (Some(run), None),
        Loaded::Answered(run, reply) => (run, Some(reply)),
    };
    let mut findings = None;
    if let Some(Run { name, trace, .. }) = run {
        let replayed =
            Replayed::new(&trace).map_err(|error| Failure::Replay { path: name, error })?;
        findings = Some(Findings::of(&trace, &replayed.replay, lock));
    }
    let statuses = findings.iter().map(Findings::status).chain(reply.iter().map(Reply::status));
    let status = statuses.fold(ExitStatus::Success, ExitStatus::and);
    let worst = findings.iter().flat_map(Findings::shown).min_by_key(|found| found.severity);
    let sentence = match (&reply, worst) {
        (Some(reply), _) if reply.status() == status => {
            (reply.level(), reply.sentence_about_file() + ".")
        }
        (_, Some(found)) => (found.level(), found.text()),
        (_, None) => (Level::Ok, "no failure in this run".to_owned()),
    };
    Ok(Entry {
        files: files.iter().map(|file| file.display().to_string()).collect(),
        passed: status == ExitStatus::Success,
        findings: findings.as_ref().map_or(json!([]), Findings::json),
        answer: reply.as_ref().map_or(Value::Null, Reply::json),
        status,
        sentence,
        remarks: reply.as_ref().map(Reply::remarks).unwrap_or_default(),
    })
}
