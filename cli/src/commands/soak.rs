//! `leasehold soak`: runs the library on real servers under random faults.

use std::path::PathBuf;
use std::sync::atomic::Ordering;
use std::time::Duration;

use leasehold_test_servers::Program;
use leasehold_validate::soak::{KEYS, NODES, Soak, SoakResult, TASKS, TTL, WORKERS};
use leasehold_world::{LockFailure, counted};

use crate::duration::positive_duration;
use crate::exit::{ExitStatus, Failure};
use crate::layout::bar;
use crate::progress::stop_on_signal;
use crate::report::{Level, Report};
use crate::servers::worker::{WorkerKind, worker_command};

/// Options of `leasehold soak`.
#[derive(clap::Args, Debug)]
pub struct SoakArgs {
    /// Duration of the test: 30s, 10m
    #[arg(long = "for", value_name = "TIME", default_value = "2m",
        value_parser = positive_duration)]
    duration: Duration,
    /// The seed of faults and workloads. Their timing depends on the computer, so no two runs are
    /// equal
    #[arg(long, default_value_t = 0)]
    seed: u64,
    /// Use Valkey instead of Redis
    #[arg(long)]
    valkey: bool,
    /// Test the test: the servers' clocks run four times too fast, so that two tasks hold the same
    /// lock. The command must detect that and exit with 1
    #[arg(long)]
    fast_clocks: bool,
    /// Save recordings that do not conform in DIR
    #[arg(long, value_name = "DIR")]
    save: Option<PathBuf>,
    /// Print JSON instead of text
    #[arg(long)]
    json: bool,
}

/// Runs the command.
pub(crate) fn run(args: &SoakArgs) -> Result<ExitStatus, Failure> {
    run_soak(args).map(|(status, _)| status)
}

/// Runs the soak and prints its report. Also returns that as Markdown.
pub fn run_soak(args: &SoakArgs) -> Result<(ExitStatus, String), Failure> {
    // A signal before its handler would leave the folder behind.
    let stop = stop_on_signal();
    let temporary = tempfile::tempdir();
    let temporary =
        temporary.map_err(|error| Failure::Write { path: std::env::temp_dir(), error })?;
    let directory = args.save.clone().unwrap_or(temporary.path().to_owned());
    let failed = |error| Failure::Write { path: directory.clone(), error };
    std::fs::create_dir_all(&directory).map_err(failed)?;
    let bar = bar(args.duration.as_secs(), "{bar:10} {pos}/{len} s  {time}", args.json);
    let soak = Soak {
        duration: args.duration,
        seed: args.seed,
        program: if args.valkey { Program::Valkey } else { Program::Redis },
        worker: worker_command(WorkerKind::Soak)?,
        fast_clocks: args.fast_clocks,
        directory,
    };
    let result = soak.run(&mut |elapsed| {
        bar.set_position(elapsed.as_secs());
        !stop.load(Ordering::Relaxed)
    });
    bar.finish_and_clear();
    let result = result?;
    let report = report(args, &result);
    report.print(args.json)?;
    let status = match () {
        () if !result.is_correct() => ExitStatus::Failed,
        () if !result.complete => ExitStatus::Incomplete,
        () if !result.is_meaningful() => ExitStatus::Failed,
        () => ExitStatus::Success,
    };
    Ok((status, report.markdown()))
}

fn report<'a>(args: &SoakArgs, result: &'a SoakResult) -> Report<&'a SoakResult> {
    let mut report = Report::new(result);
    let SoakResult { server, seconds, workers, recordings, overlaps, .. } = result;
    report.heading(1, format!("Soak of {seconds} s"));
    let valkey = if args.valkey { " --valkey" } else { "" };
    let fast_clocks = if args.fast_clocks { " --fast-clocks" } else { "" };
    let duration = humantime::format_duration(args.duration).to_string().replace(' ', "");
    let seed = args.seed;
    report.code(format!("leasehold soak --for {duration} --seed {seed}{valkey}{fast_clocks}"));
    let tasks = TASKS as usize * WORKERS;
    report.text(format!(
        "{tasks} tasks in {WORKERS} processes at a time ({workers} in total), {KEYS} locks with a \
         TTL of {TTL:?}, {NODES} servers ({server}), Leasehold {}.",
        env!("CARGO_PKG_VERSION")
    ));
    let faults =
        result.faults.iter().map(|(fault, times)| [(*fault).to_owned(), times.to_string()]);
    report.table(["fault", "times"], faults);
    let row = |(what, times): (String, u64)| [what, times.to_string()];
    let ended = result.ended.iter().map(|(how, times)| (format!("ended: {how}"), *times));
    let denied = result.denied.iter().map(|(why, times)| (format!("not acquired: {why}"), *times));
    let acquired = ("acquired".to_owned(), result.acquired);
    let renewed = ("renewals seen by the holder".to_owned(), result.renewals);
    let rows = [acquired, renewed].into_iter().chain(ended).chain(denied);
    report.table(["locks", "times"], rows.map(row));
    report.text(format!(
        "{}: replayed {} with {}; the model followed {} to the end.",
        counted(recordings.files, "recording"),
        counted(recordings.leases, "lease"),
        counted(recordings.steps, "step"),
        counted(recordings.paths, "lease")
    ));

    let level = |is_correct| if is_correct { Level::Ok } else { Level::Error };
    let gap = result
        .shortest_gap_us
        .map(|us| format!("; shortest time between two holders of a lock: {us} us"));
    let text = format!("{}{}", counted(overlaps.len(), "overlap"), gap.unwrap_or_default());
    report.finding(level(overlaps.is_empty()), text, "");
    for overlap in overlaps.iter().take(20) {
        let ([one, other], us) = (overlap.workers, overlap.duration_us);
        let text = format!(
            "{} {} was held by processes {one} and {other} for {us} us",
            LockFailure::TwoHolders.labelled(),
            overlap.key
        );
        report.finding(Level::Error, text, "");
    }
    let left = format!("{} left", counted(result.keys_left, "key"));
    if result.keys_left == 0 {
        report.finding(Level::Ok, left, "");
    } else {
        report.finding(Level::Error, format!("{} {left}", LockFailure::KeyLeft.labelled()), "");
    }
    for error in result.errors.iter().take(20) {
        report.finding(Level::Error, error, "");
    }
    if !result.complete {
        report.finding(Level::Warning, "TRUNCATED: stopped before the end", "");
    } else if !result.is_meaningful() {
        let text = "Nothing checked: no fault happened, or no lease was released and recorded.";
        report.finding(Level::Error, text, "Give --for more time.");
    }
    if !overlaps.is_empty() {
        report.text(LockFailure::TwoHolders.hint());
    } else if result.keys_left > 0 {
        report.text(LockFailure::KeyLeft.hint());
    }
    report
}
