//! `leasehold validate`: replays traces on real Redis servers, and shows on them what happens when
//! an assumption of the lock is violated. With `--node`, it tests servers that are already running.

mod files;
mod nodes;
mod suite;

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use leasehold_test_servers::Program;
use leasehold_validate::replay::{Replayer, ServerReplay, breaks_a_script};
use leasehold_world::{Named, Property, Trace, counted, failure_of};
use serde::Serialize;

pub use self::suite::Validation;
use super::replay::Wanted;
use crate::ci::{TestCase, publishing};
use crate::duration::positive_duration;
use crate::exit::{ExitStatus, Failure, print_warning};
use crate::help::RESEARCH;
use crate::lock::lanes;
use crate::playback::timeline::{settings, time, time_unit};
use crate::progress::stop_on_signal;
use crate::report::{Level, Report};
use crate::servers::connection::ConnectionArgs;

const COMMAND: &str = "leasehold validate";

/// The options for servers that the command starts itself.
const NOT_WITH_NODES: [&str; 2] = ["server", "from"];

/// Options of `leasehold validate`.
#[derive(clap::Args, Debug)]
#[command(mut_arg("node_timeout", |arg| arg.help(
    "With --node: how long an attempt or a renewal waits for a server [default: --timeout]")))]
#[command(mut_arg("connect_timeout", |arg| arg.help(
    "With --node: how long to wait for connections [default: three times --timeout]")))]
pub(crate) struct ValidateArgs {
    /// Runs that `check` or `sim` has saved, as files or directories, or seeds of `sim` [default: the built-in ones;
    /// without --node, all those of a checkout if run in one, and runs that break an assumption of
    /// the lock]
    #[arg(value_name = "TRACE")]
    traces: Vec<PathBuf>,
    /// For a seed: the file that `sim` has read
    #[arg(long, value_name = "FILE", requires = "traces")]
    description: Option<PathBuf>,
    /// For a seed: the failure to repeat, such as two_holders [default: its first error]
    #[arg(long, value_parser = Wanted::parse, requires = "description")]
    property: Option<Wanted>,
    /// Test these running servers of a lock, instead of starting servers. Several URLs may follow
    #[arg(long = "node", value_name = "URL")]
    #[arg(conflicts_with_all = NOT_WITH_NODES)]
    nodes: Vec<String>,
    /// With --node: the beginning of every key, for a Redis user that may only use certain keys; a
    /// random part follows
    #[arg(long, value_name = "TEXT", default_value = "leasehold-validate:")]
    #[arg(requires = "nodes", conflicts_with_all = NOT_WITH_NODES)]
    prefix: String,
    /// With --node: how long to wait for each answer; at most 10s [default: 5s, or a longer
    /// --node-timeout]
    #[arg(long, value_name = "TIME", value_parser = positive_duration)]
    #[arg(requires = "nodes", conflicts_with_all = NOT_WITH_NODES)]
    timeout: Option<Duration>,
    /// Without --node, the server to start: redis or valkey [default: redis; without TRACE also
    /// valkey, if it is installed]
    #[arg(long, value_name = "PROGRAM", value_parser = parse_program)]
    server: Option<Program>,
    /// Also write the results to FILE as JUnit XML
    #[arg(long, value_name = "FILE")]
    junit: Option<PathBuf>,
    /// Show the exact steps, with each reply and key
    #[arg(long, short)]
    verbose: bool,
    /// Print JSON instead of text
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connection: ConnectionArgs,
    /// The directory `reports` of a checkout, to repeat all traces of that checkout
    #[arg(long, value_name = "DIR", help_heading = RESEARCH)]
    from: Option<PathBuf>,
}

fn parse_program(name: &str) -> Result<Program, &'static str> {
    match name {
        "redis" | "redis-server" => Ok(Program::Redis),
        "valkey" | "valkey-server" => Ok(Program::Valkey),
        _ => Err("unknown server; choose redis or valkey"),
    }
}

/// Runs the command.
pub(crate) fn run(args: &ValidateArgs) -> Result<ExitStatus, Failure> {
    publishing(COMMAND, args.junit.as_deref(), args.json, |tests| validate(args, tests))
}

fn validate(args: &ValidateArgs, tests: &mut Vec<TestCase>) -> Result<ExitStatus, Failure> {
    if args.description.is_some() && args.traces.iter().all(|it| files::seed(args, it).is_none()) {
        print_warning(
            "--description is ignored, as is any --property: they are for seeds, and a trace has its own settings; `leasehold replay` confirms a fix",
        );
    }
    if args.nodes.is_empty() && args.connection.is_given() {
        return Err(Failure::Argument(
            "TLS files, --map-address, --node-timeout and --connect-timeout apply only to running \
             servers; add --node URL, or remove them"
                .to_owned(),
        ));
    }
    if !args.nodes.is_empty() {
        return nodes::run(args);
    }
    if args.traces.iter().any(|argument| nodes::is_url(argument)) {
        return Err(Failure::Argument(
            "an argument is not a file, and looks like a URL; to test a running server, write \
             `leasehold validate --node URL`"
                .to_owned(),
        ));
    }
    let stop = stop_on_signal();
    if args.traces.is_empty() { run_suite(args, &stop) } else { replay(args, &stop, tests) }
}

/// Does what `validate --from FOLDER` does, and prints its summary.
pub fn validate_checkout(reports: &Path) -> Result<Validation, Failure> {
    let options = suite::Options { server: None, from: Some(reports), quiet: false };
    let validation = suite::run(&options, &stop_on_signal())?;
    suite::summary(&validation).print(false)?;
    Ok(validation)
}

/// Replays all known traces, and runs the schedules that violate an assumption.
fn run_suite(args: &ValidateArgs, stop: &AtomicBool) -> Result<ExitStatus, Failure> {
    let from = args.from.as_deref();
    let options = suite::Options { server: args.server, from, quiet: args.json };
    let validation = suite::run(&options, stop)?;
    let shown = if args.verbose { validation.report() } else { suite::summary(&validation) };
    shown.print(args.json)?;
    let status = validation.status();
    if !args.json {
        let mut verdict = Report::new(());
        let text = match status {
            ExitStatus::Success => "the servers behaved as expected in every run",
            ExitStatus::Incomplete => "not every run was repeated",
            ExitStatus::Failed | ExitStatus::Unsuitable => {
                "the servers did not behave as expected; see above"
            }
        };
        verdict.finding(status.into(), text, "");
        verdict.print(false)?;
    }
    Ok(status)
}

#[derive(Serialize)]
struct Replayed {
    file: PathBuf,
    /// Whether the servers behaved as in the trace.
    confirmed: bool,
    #[serde(flatten)]
    replay: ServerReplay,
    #[serde(skip)]
    trace: Trace,
}

impl Replayed {
    fn title(&self, args: &ValidateArgs) -> String {
        match files::seed(args, &self.file).zip(args.description.as_ref()) {
            Some((seed, lock)) => format!("seed {seed} of {}", lock.display()),
            None => self.file.display().to_string(),
        }
    }

    fn status(&self) -> ExitStatus {
        ExitStatus::of(self.confirmed, false)
    }

    fn verdict(&self) -> String {
        match &self.replay.difference {
            Some(difference) => difference.to_string(),
            None if self.confirmed => {
                format!("the servers behaved as in the trace{}", reproduces(&self.trace))
            }
            None => "the trace does not violate the property that it names".to_owned(),
        }
    }
}

/// Replays the given traces. An invalid one does not stop the others, but decides the exit code.
fn replay(
    args: &ValidateArgs,
    stop: &AtomicBool,
    tests: &mut Vec<TestCase>,
) -> Result<ExitStatus, Failure> {
    let files = files::list_all(&args.traces)?;
    let mut replayer = None;
    let (mut replayed, mut invalid) = (Vec::new(), Vec::new());
    for file in &files {
        let result = replay_file(args, file, &mut replayer);
        // On a terminal, Ctrl-C also ends the servers, so this result may be an error.
        if stop.load(Ordering::Relaxed) {
            break;
        }
        match result {
            Ok(result) => replayed.push(result),
            Err(failure) if files.len() == 1 || matches!(failure, Failure::Server(_)) => {
                return Err(failure);
            }
            Err(failure) => invalid.push(failure),
        }
    }
    let truncated = replayed.len() + invalid.len() < files.len();
    let confirmed = replayed.iter().all(|replayed| replayed.confirmed);
    let mut report = Report::new(&replayed);
    for replayed in &replayed {
        tests.push(TestCase::of_run(
            COMMAND,
            &replayed.title(args),
            replayed.status(),
            &replayed.verdict(),
        ));
        // A directory may have hundreds of traces.
        if replayed.confirmed && !args.traces.contains(&replayed.file) {
            report.finding(
                Level::Ok,
                format!("{}{}", replayed.file.display(), reproduces(&replayed.trace)),
                "",
            );
        } else {
            add_replay(&mut report, replayed, args);
        }
    }
    for failure in &invalid {
        report.finding(Level::Error, format!("not repeated: {failure}"), "");
    }
    if files.len() > 1 {
        let good = replayed.iter().filter(|replayed| replayed.confirmed).count();
        report.text(format!("The servers confirmed {good} of {} traces.", files.len()));
    }
    if truncated {
        let (done, all) = (replayed.len(), counted(files.len(), "trace"));
        report.finding(Level::Warning, format!("TRUNCATED: {done} of {all} repeated"), "");
    }
    report.print(args.json)?;
    invalid.into_iter().next().map_or(Ok(ExitStatus::of(confirmed, truncated)), Err)
}

/// Starts the servers when the first trace needs them.
fn replay_file(
    args: &ValidateArgs,
    file: &Path,
    replayer: &mut Option<Replayer>,
) -> Result<Replayed, Failure> {
    let trace = files::load(args, file)?;
    let replayer = match replayer {
        Some(replayer) => replayer,
        None => replayer.insert(Replayer::start(args.server.unwrap_or(Program::Redis))?),
    };
    let replay =
        replayer.replay(&trace).map_err(|error| crate::servers::replay_failure(file, error))?;
    Ok(Replayed { file: file.to_owned(), confirmed: replay.confirms(&trace), replay, trace })
}

/// The main failure of a valid trace, if it has any.
fn main_failure(trace: &Trace) -> Option<Named> {
    let replayed = leasehold_world::replay(trace).ok()?;
    Some(leasehold_sim::failures(trace, &replayed).first()?.named)
}

/// A bare "ok" would read as if the lock were safe.
fn reproduces(trace: &Trace) -> String {
    main_failure(trace).map_or(String::new(), |it| format!(": reproduced {}", it.failure.id()))
}

fn add_replay<T: Serialize>(report: &mut Report<T>, replayed: &Replayed, args: &ValidateArgs) {
    let Replayed { replay, trace, .. } = replayed;
    report.heading(1, replayed.title(args));
    report.text(format!("{}; on {}", settings(trace), replay.server));
    // The lanes have the model's replies, so they are true only if the servers gave the same.
    if args.verbose || !replayed.confirmed {
        add_steps(report, replay, trace);
    } else {
        report.code(lanes(trace));
        main_failure(trace).into_iter().for_each(|named| report.text(named.labelled()));
    }
    if replay.difference.is_some() && breaks_a_script(&trace.scope) {
        report.finding(
            Level::Note,
            "the trace assumes a defect in a script, and the servers run the correct one",
            "",
        );
    }
    report.finding(replayed.status().into(), replayed.verdict(), "");
}

fn add_steps<T: Serialize>(report: &mut Report<T>, replay: &ServerReplay, trace: &Trace) {
    let header = ["step", time_unit(trace), "what happens", "reply", "stored"];
    let notes = leasehold_sim::notes(trace).unwrap_or_default();
    let rows = replay.steps.iter().enumerate().map(|(index, step)| {
        let note = notes.get(index).map_or(&step.note, |note| &note.text).clone();
        [
            (index + 1).to_string(),
            time(trace, step.elapsed),
            note,
            step.reply.clone(),
            step.stored.clone(),
        ]
    });
    report.table(header, rows);
    for (step, property) in &replay.violations {
        let named = Property::named(property).map(|property| failure_of(property, trace));
        let text = named.map_or((*property).to_owned(), Named::labelled);
        report.finding(Level::Note, format!("step {step}: {text}"), "");
    }
}
