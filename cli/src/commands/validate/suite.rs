//! Replays all traces of a checkout or the built-in ones, and runs schedules that violate an
//! assumption of the lock.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use indicatif::ProgressBar;
use leasehold_test_servers::Program;
use leasehold_validate::built_in_traces;
use leasehold_validate::replay::{Replayer, ServerReplay, breaks_a_script};
use leasehold_validate::violations::{CASES, Case, Outcome, Setup};
use leasehold_world::{Trace, counted};
use serde::Serialize;

use super::files;
use crate::exit::{ExitStatus, Failure};
use crate::progress::progress_bar;
use crate::report::{Level, Report, coloured};
use crate::servers::worker::{WorkerKind, worker_command};

/// The directories with traces, relative to --from.
const DIRECTORIES: [&str; 4] = ["counterexamples", "mutants", "seeds", "../tests/scenarios"];

/// The most schedules, and the most traces, that the screen of a failure names.
const MOST_UNEXPECTED: usize = 3;

pub(super) struct Options<'a> {
    /// The only kind of server to start, instead of all that are installed.
    pub(super) server: Option<Program>,
    /// The directory `reports` of a checkout.
    pub(super) from: Option<&'a Path>,
    /// Whether the progress bar is hidden.
    pub(super) quiet: bool,
}

/// How real servers have behaved in all traces and schedules.
#[derive(Default, Serialize)]
pub struct Validation {
    /// The names and versions of the servers.
    servers: Vec<String>,
    /// Whether the traces are those in the program, and not those of a checkout.
    built_in: bool,
    traces: Vec<TraceResult>,
    violations: Vec<CaseResult>,
    /// Whether it was stopped before its end.
    pub truncated: bool,
}

/// The result of one trace on one kind of server.
#[derive(Serialize)]
struct TraceResult {
    trace: String,
    /// Whether the trace assumes a defect in a script of the library. Real servers run the correct
    /// script, so they must then differ from the trace.
    breaks_a_script: bool,
    as_expected: bool,
    result: String,
}

/// The result of one schedule on one kind of server.
#[derive(Serialize)]
struct CaseResult {
    case: &'static str,
    #[serde(skip)]
    done: &'static str,
    violation: &'static str,
    expected: bool,
    #[serde(flatten)]
    outcome: Outcome,
}

impl Validation {
    /// Whether everything was run, and was as expected.
    pub fn status(&self) -> ExitStatus {
        let as_expected = self.traces.iter().all(|it| it.as_expected)
            && self.violations.iter().all(is_as_expected);
        ExitStatus::of(as_expected, self.truncated)
    }

    /// The report with every trace.
    pub fn report(&self) -> Report<&Validation> {
        report(self)
    }
}

fn is_as_expected(result: &CaseResult) -> bool {
    result.outcome.happened == result.expected
}

/// Runs everything on every kind of server.
pub(super) fn run(options: &Options<'_>, stop: &AtomicBool) -> Result<Validation, Failure> {
    let programs = match options.server {
        Some(program) => vec![program],
        None if Program::Valkey.path()?.is_some() => vec![Program::Redis, Program::Valkey],
        None => vec![Program::Redis],
    };
    // Read all files first, so that an unreadable one is reported at once.
    let from = options.from.unwrap_or(Path::new("reports"));
    let directories = DIRECTORIES.map(|directory| from.join(directory));
    let built_in = options.from.is_none() && !directories.iter().all(|it| it.is_dir());
    let traces = if built_in { built_in_traces()? } else { files::read_directories(&directories)? };
    let mut validation = Validation { built_in, ..Validation::default() };
    let total = programs.len() * (traces.len() + CASES.len());
    let bar = progress_bar(total as u64, options.quiet);
    for program in programs {
        validation.truncated |= !run_on(program, &traces, &mut validation, stop, &bar)?;
    }
    bar.finish_and_clear();
    Ok(validation)
}

/// Runs everything on one kind of server. Returns false if `stop` was set before the end.
fn run_on(
    program: Program,
    traces: &[(PathBuf, Trace)],
    validation: &mut Validation,
    stop: &AtomicBool,
    bar: &ProgressBar,
) -> Result<bool, Failure> {
    bar.set_prefix(program.name());
    let mut replayer = Replayer::start(program)?;
    validation.servers.push(replayer.version().to_owned());
    for (path, trace) in traces {
        let name = name(path);
        bar.set_message(name.clone());
        let replay = replayer.replay(trace);
        // On a terminal, Ctrl-C also ends the servers, so this result may be an error.
        if stop.load(Ordering::Relaxed) {
            return Ok(false);
        }
        let replay = replay.map_err(|error| crate::servers::replay_failure(path, error))?;
        validation.traces.push(trace_result(name, trace, &replay));
        bar.inc(1);
    }
    let setup = Setup { program, holder: worker_command(WorkerKind::Holder)? };
    for case in CASES {
        bar.set_message(case.name);
        let outcome = case.run(&setup);
        if stop.load(Ordering::Relaxed) {
            return Ok(false);
        }
        let outcome =
            outcome.map_err(|error| Failure::Server(format!("{}: {error}", case.name)))?;
        let Case { name, done, violation, expected, .. } = case;
        validation.violations.push(CaseResult { case: name, done, violation, expected, outcome });
        bar.inc(1);
    }
    Ok(true)
}

fn trace_result(name: String, trace: &Trace, replay: &ServerReplay) -> TraceResult {
    let breaks_a_script = breaks_a_script(&trace.scope);
    let is_named =
        |(_, property): &&(usize, &str)| trace.breaks.is_none_or(|named| named.name() == *property);
    let result = match (&replay.difference, replay.violations.iter().find(is_named)) {
        (Some(difference), _) => difference.to_string(),
        (None, Some((step, property))) => format!("violates \"{property}\" in step {step}"),
        (None, None) => "violates nothing".to_owned(),
    };
    let as_expected = match breaks_a_script {
        true => replay.difference.is_some(),
        false => replay.confirms(trace),
    };
    TraceResult { trace: name, breaks_a_script, as_expected, result }
}

/// The directory and name of a trace, such as `mutants/no-drift`.
fn name(path: &Path) -> String {
    let directory = path.parent().and_then(Path::file_name).unwrap_or_default();
    Path::new(directory).join(path.file_stem().unwrap_or_default()).display().to_string()
}

/// The result on one screen: a row for each schedule, and the first traces with an unexpected result.
pub(super) fn summary(validation: &Validation) -> Report<&Validation> {
    let mut report = Report::new(validation);
    let servers = validation.servers.join(" and ");
    report.heading(1, format!("The library on {servers}; A and B are clients"));
    let row = |done: &str, shown: &str| format!("{done:<37}  {shown}");
    report.code(row("what was done", "what the servers showed"));
    let results = validation.violations.iter();
    let results = results.map(|it| (it.case, it.done, &it.outcome.evidence, is_as_expected(it)));
    let results = distinct(results);
    for (_, done, evidence, is_expected) in &results {
        let level = if *is_expected { Level::Note } else { Level::Error };
        report.code(row(done, &coloured(level, evidence)));
    }
    let cases = results.iter().filter(|(.., is_expected)| !is_expected).map(|(case, ..)| *case);
    report.names(Level::Error, "unexpected: ", cases.take(MOST_UNEXPECTED));
    let traces = validation.traces.iter().filter(|it| !it.as_expected);
    for it in traces.take(MOST_UNEXPECTED) {
        report.finding(Level::Error, format!("{}: {}", it.trace, it.result), "");
    }
    add_counts(&mut report, validation);
    report.text("--verbose lists the traces. For your own servers: leasehold validate --node URL");
    report
}

fn report(validation: &Validation) -> Report<&Validation> {
    let mut report = Report::new(validation);
    let Validation { servers, built_in, traces, violations, .. } = validation;
    report.heading(1, "Traces and violations on real servers");
    report.text(format!(
        "Servers: {}. Leasehold {}.",
        servers.join(" and "),
        env!("CARGO_PKG_VERSION")
    ));
    report.text(if *built_in {
        "The built-in traces were replayed on servers that were started for this. To test your own \
         servers: `leasehold validate --node URL`."
    } else {
        "Written by `leasehold validate`. Every trace was replayed on real servers. Each reply and \
         each stored key must be the same as in the trace."
    });
    add_counts(&mut report, validation);

    report.heading(2, "Violations with the library itself");
    report.text(
        "Each of these schedules violates an assumption of the lock, and is followed by the same \
         schedule without that. A and B are clients.",
    );
    let yes_or_no = |yes| if yes { "yes" } else { "no" }.to_owned();
    let rows = violations.iter().map(|it| {
        let (happened, evidence) = (yes_or_no(it.outcome.happened), it.outcome.evidence.clone());
        [it.case.to_owned(), evidence, yes_or_no(it.expected), happened]
    });
    report.table(["schedule", "what the servers showed", "must fail", "failed"], distinct(rows));

    report.heading(2, "Traces");
    let rows = traces.iter().map(|it| [it.trace.clone(), it.result.clone()]);
    report.table(["trace", "on real servers"], distinct(rows));
    report
}

fn add_counts(report: &mut Report<&Validation>, validation: &Validation) {
    let Validation { traces, violations, truncated, .. } = validation;
    for (broken, text) in [
        (false, "traces: the servers behaved as in the trace"),
        (true, "traces of a defective script: the real script differs, as it must"),
    ] {
        let traces = || traces.iter().filter(|it| it.breaks_a_script == broken);
        let (good, count) = (traces().filter(|it| it.as_expected).count(), traces().count());
        let level = if good == count { Level::Ok } else { Level::Error };
        report.finding(level, format!("{good} of {count} {text}"), "");
    }
    let good = violations.iter().filter(|it| is_as_expected(it)).count();
    let level = if good == violations.len() { Level::Ok } else { Level::Error };
    let text = format!(
        "{good} of {}: the lock failed only where it was expected to",
        counted(violations.len(), "schedule")
    );
    report.finding(level, text, "");
    if *truncated {
        report.finding(Level::Warning, "TRUNCATED: stopped before the end", "");
    }
}

/// Removes duplicate rows, which come from several kinds of servers with the same result.
fn distinct<Row: PartialEq>(rows: impl Iterator<Item = Row>) -> Vec<Row> {
    rows.fold(Vec::new(), |mut rows, row| {
        if !rows.contains(&row) {
            rows.push(row);
        }
        rows
    })
}
