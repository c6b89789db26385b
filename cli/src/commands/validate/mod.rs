//! `leasehold validate`: replays traces on real Redis servers, and shows on them what happens when
//! an assumption of the lock is violated. With `--node`, it tests servers that are already running.

mod files;
mod libraries;
mod nodes;
mod suite;

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use leasehold_rig::Program;
use leasehold_rig::replay::{Replayer, ServerReplay, breaks_a_script};
use leasehold_world::{Named, Property, Trace, counted, failure_of};
use serde::Serialize;

use crate::duration::positive_duration;
use crate::exit::{ExitStatus, Failure, print_line};
use crate::help::RESEARCH;
use crate::output::{check_folder, write};
use crate::playback::timeline::{settings, time, time_unit};
use crate::progress::stop_on_signal;
use crate::report::{Level, Report};
use crate::servers::connection::ConnectionArgs;

/// The options for servers that the command starts itself.
const NOT_WITH_NODES: [&str; 7] =
    ["server", "from", "write", "libraries", "trial", "interop", "built"];

/// Options of `leasehold validate`.
#[derive(clap::Args, Debug)]
#[command(mut_arg("node_timeout", |arg| arg.help(
    "With --node: how long an attempt or a renewal waits for a server [default: --timeout]")))]
#[command(mut_arg("connect_timeout", |arg| arg.help(
    "With --node: how long to wait for connections [default: three times --timeout]")))]
pub(crate) struct ValidateArgs {
    /// Runs that `check` or `sim` has saved, as files or directories [default: the built-in ones;
    /// without --node, all those of a checkout if run in one, and runs that break an assumption of
    /// the lock]
    #[arg(value_name = "TRACE")]
    traces: Vec<PathBuf>,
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
    /// Print JSON instead of text
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connection: ConnectionArgs,
    /// The directory `reports` of a checkout, to repeat all traces of that checkout
    #[arg(long, value_name = "DIR", help_heading = RESEARCH)]
    from: Option<PathBuf>,
    /// Write the report to DIR, or to `reports`
    #[arg(long, value_name = "DIR", num_args = 0..=1, default_missing_value = "reports",
        conflicts_with = "traces")]
    #[arg(help_heading = RESEARCH)]
    write: Option<PathBuf>,
    /// Run this library and other lock libraries under the same faults, instead of repeating runs
    #[arg(long, conflicts_with_all = ["traces", "server"], help_heading = RESEARCH)]
    libraries: bool,
    /// With --libraries: the duration of each trial
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = positive_duration)]
    #[arg(help_heading = RESEARCH)]
    trial: Duration,
    /// With --libraries: the directory with the programs that use the other libraries
    #[arg(long, value_name = "DIR", default_value = "tests/interop", help_heading = RESEARCH)]
    interop: PathBuf,
    /// With --libraries: the directory in which these programs are built
    #[arg(long, value_name = "DIR", default_value = "target/interop", help_heading = RESEARCH)]
    built: PathBuf,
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
    if args.nodes.is_empty() && args.connection.is_given() {
        return Err(Failure::Argument(
            "TLS files, --map-address, --node-timeout and --connect-timeout apply only to running \
             servers; add --node URL, or remove them"
                .to_owned(),
        ));
    }
    if args.libraries {
        return libraries::run(args);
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
    if args.traces.is_empty() { run_suite(args, &stop) } else { replay(args, &stop) }
}

/// Replays all known traces, and runs the schedules that violate an assumption.
fn run_suite(args: &ValidateArgs, stop: &AtomicBool) -> Result<ExitStatus, Failure> {
    if let Some(folder) = &args.write {
        check_folder(folder)?;
    }
    let validation = suite::run(args, stop)?;
    suite::report(&validation, false).print(args.json)?;
    let name = if validation.truncated { "validation.truncated.md" } else { "validation.md" };
    write_report(args, name, &suite::report(&validation, true))?;
    Ok(ExitStatus::of(validation.is_as_expected(), validation.truncated))
}

/// Writes a report if --write is given.
fn write_report<T: Serialize>(
    args: &ValidateArgs,
    name: &str,
    report: &Report<T>,
) -> Result<(), Failure> {
    let Some(folder) = &args.write else { return Ok(()) };
    let path = folder.join(name);
    write(&path, &report.markdown())?;
    if !args.json {
        print_line(format!("Written: {}", path.display()));
    }
    Ok(())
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

/// Replays the given traces. An invalid one does not stop the others, but decides the exit code.
fn replay(args: &ValidateArgs, stop: &AtomicBool) -> Result<ExitStatus, Failure> {
    let files = files::list_all(&args.traces)?;
    let mut replayer = None;
    let (mut replayed, mut invalid) = (Vec::new(), Vec::new());
    for file in &files {
        let result = replay_file(file, args.server.unwrap_or(Program::Redis), &mut replayer);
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
        // A directory may have hundreds of traces.
        if replayed.confirmed && !args.traces.contains(&replayed.file) {
            report.finding(
                Level::Ok,
                format!("{}{}", replayed.file.display(), reproduces(&replayed.trace)),
                "",
            );
        } else {
            add_replay(&mut report, replayed);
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
    file: &Path,
    program: Program,
    replayer: &mut Option<Replayer>,
) -> Result<Replayed, Failure> {
    let trace = crate::trace_file::read(file)?;
    let replayer = match replayer {
        Some(replayer) => replayer,
        None => replayer.insert(Replayer::start(program)?),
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

fn add_replay<T: Serialize>(report: &mut Report<T>, replayed: &Replayed) {
    let Replayed { file, replay, trace, .. } = replayed;
    report.heading(1, Path::display(file).to_string());
    report.text(format!("{}; on {}", settings(trace), replay.server));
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
    match &replay.difference {
        Some(difference) if breaks_a_script(&trace.scope) => {
            let why = "the trace assumes a defect in a script, and the servers run the correct one";
            report.finding(Level::Error, difference.to_string(), why);
        }
        Some(difference) => report.finding(Level::Error, difference.to_string(), ""),
        None if replayed.confirmed => {
            report.finding(
                Level::Ok,
                format!("the servers behaved as in the trace{}", reproduces(trace)),
                "",
            );
        }
        None => report.finding(
            Level::Error,
            "the trace does not violate the property that it names",
            "",
        ),
    }
}
