//! `leasehold sim`: simulates clients and servers under random faults, in virtual time.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use indicatif::HumanCount;
use leasehold_sim::{Options, Profile, Results, campaign, record_breaking, shrink};
use leasehold_world::{Lifecycle, Property};

mod args;
#[cfg(feature = "servers")]
pub(crate) mod client;
mod file;
mod report;

#[cfg(feature = "servers")]
pub(crate) use args::OPTION_NAMES;
pub(crate) use args::{SeedOptions, Seeds, lifecycle_help, parse_property};

use crate::check::{now, stop_on_ctrl_c};
use crate::ci::{self, TestCase};
use crate::duration::positive_duration;
use crate::exit::{ExitStatus, Failure, check_writable, print_line, write};
use crate::input::read_json;
use crate::layout::bar;

/// Where failing seeds are saved without --save.
const DEFAULT_FOLDER: &str = "reports/seeds";

/// Options of `leasehold sim`.
#[derive(clap::Args, Debug)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct SimArgs {
    /// The description of your lock, as `leasehold init` writes it; without one, each seed draws
    /// its own settings
    #[arg(conflicts_with_all = args::OPTION_NAMES)]
    file: Vec<PathBuf>,
    /// Print all details for FILE: traces and remedies of warnings, and statistics
    #[arg(long, short, requires = "file")]
    verbose: bool,
    /// The seeds to simulate, from A to B - 1 [default: 0..1000]
    #[arg(long, value_name = "A..B")]
    seeds: Option<Seeds>,
    /// Stop after this time: 30s, 10m; without --seeds, simulate as many seeds as possible
    #[arg(long = "for", value_name = "TIME", value_parser = positive_duration)]
    duration: Option<Duration>,
    /// Simulate the complete library on simulated Redis nodes, not the model of the model checker
    #[cfg(feature = "servers")]
    #[arg(long, conflicts_with_all = OPTION_NAMES, conflicts_with = "file")]
    client: bool,
    #[command(flatten)]
    seed_options: SeedOptions,
    /// Number of threads; the results don't depend on it [default: one per core]
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=1024))]
    threads: Option<u16>,
    #[command(flatten)]
    output: Output,
    #[command(subcommand)]
    merge: Option<Merge>,
}

#[derive(clap::Subcommand, Debug)]
enum Merge {
    /// Merge the results of adjacent ranges of seeds, each from `leasehold sim --json`
    Merge {
        #[arg(required = true, value_name = "FILE")]
        files: Vec<PathBuf>,
        #[command(flatten)]
        output: Output,
    },
}

/// Options for the output.
#[derive(clap::Args, Debug)]
struct Output {
    /// Save the first seed that violated each property in DIR, reduced to what causes the violation.
    /// Without this option, violations that must not occur are saved in reports/seeds, and the
    /// failures of a FILE in `counterexamples`
    #[arg(long, value_name = "DIR")]
    save: Option<PathBuf>,
    /// Also write the results to FILE as JUnit XML
    #[arg(long, value_name = "FILE")]
    junit: Option<PathBuf>,
    /// Print JSON instead of tables
    #[arg(long)]
    json: bool,
}

/// Runs the command.
pub(crate) fn run(args: &SimArgs) -> Result<ExitStatus, Failure> {
    let output = args.merge.as_ref().map_or(&args.output, |Merge::Merge { output, .. }| output);
    ci::publishing("leasehold sim", output.junit.as_deref(), output.json, |tests| {
        dispatch(args, tests)
    })
}

fn dispatch(args: &SimArgs, tests: &mut Vec<TestCase>) -> Result<ExitStatus, Failure> {
    let stop = stop_on_ctrl_c();
    if let Some(Merge::Merge { files, output }) = &args.merge {
        return print_and_save(&merge(files)?, output, &stop, tests);
    }
    if let Some(folder) = &args.output.save {
        check_writable(folder)?;
    }
    #[cfg(feature = "servers")]
    if args.client {
        return client::run(args, &stop);
    }
    if let [first, second, ..] = &args.file[..] {
        return Err(Failure::Argument(format!(
            "{} and {}: sim takes one description; run it once for each, or put `merge` right after `sim`",
            first.display(),
            second.display()
        )));
    }
    if let [path] = &args.file[..] {
        return file::run(args, path, &stop, tests);
    }
    let options = args.seed_options.options();
    let (results, elapsed_ms) = simulate(args, &stop, |seeds, threads, progress| {
        campaign(seeds, &options, threads, &|results| progress(results.runs(), results.failed))
    });
    let results = Results { elapsed_ms, ..results };
    finish(args, &stop, results.runs(), || print_and_save(&results, &args.output, &stop, tests))
}

/// Prints the results of a campaign, which may have been interrupted.
fn finish(
    args: &SimArgs,
    stop: &AtomicBool,
    runs: u64,
    print: impl FnOnce() -> Result<ExitStatus, Failure>,
) -> Result<ExitStatus, Failure> {
    let truncated = stop.load(Ordering::Relaxed);
    let status = print()?;
    if truncated && !args.output.json {
        print_line(format!("TRUNCATED: stopped after {runs} seeds"));
    }
    Ok(if truncated && status == ExitStatus::Success { ExitStatus::Truncated } else { status })
}

/// Is called with the number of seeds so far and how many of them failed. Returns whether to go on.
type Progress<'a> = &'a (dyn Fn(u64, u64) -> bool + Sync);

/// Calls `campaign` with the seeds and the number of threads. It ends when all seeds are done, the
/// time is over, or `stop` is set. Also returns the duration in milliseconds.
fn simulate<R>(
    args: &SimArgs,
    stop: &AtomicBool,
    campaign: impl FnOnce(Range<u64>, usize, Progress<'_>) -> R,
) -> (R, u64) {
    let last = if args.duration.is_some() { u64::MAX } else { 1_000 };
    let seeds = args.seeds.as_ref().map_or(0..last, |seeds| seeds.0.clone());
    let limit = args.duration.unwrap_or(Duration::MAX);
    let cores = || std::thread::available_parallelism().map_or(1, usize::from);
    let threads = args.threads.map_or_else(cores, usize::from);
    let template = "{elapsed}  {human_pos} seeds  {per_sec}  {msg}";
    let (bar, started) = (bar(seeds.end - seeds.start, template, args.output.json), now());
    let results = campaign(seeds, threads, &|runs, failed| {
        bar.set_position(runs);
        bar.set_message(format!("{} failed", HumanCount(failed)));
        !stop.load(Ordering::Relaxed) && started.elapsed() < limit
    });
    bar.finish_and_clear();
    (results, u64::try_from(started.elapsed().as_millis()).unwrap_or(u64::MAX))
}

/// Merges the results in these files, which may be given in any order.
fn merge(files: &[PathBuf]) -> Result<Results, Failure> {
    let read = |path: &PathBuf| {
        read_json::<Results>(
            path,
            "results",
            "merge takes the output of `leasehold sim --json` of this version, without a FILE; run its seeds again",
        )
    };
    let mut all = files.iter().map(read).collect::<Result<Vec<_>, _>>()?;
    all.sort_by_key(|results| results.seeds.start);
    let mut all = all.into_iter();
    let first = all
        .next()
        .ok_or_else(|| Failure::Argument("no files to merge; name at least one".to_owned()))?;
    Ok(all.try_fold(first, |sum, next| sum.merge(&next))?)
}

/// Prints the results and saves failing seeds.
fn print_and_save(
    results: &Results,
    output: &Output,
    stop: &AtomicBool,
    tests: &mut Vec<TestCase>,
) -> Result<ExitStatus, Failure> {
    tests.extend(report::failures(results));
    report::report(results).print(output.json)?;
    let unexpected = results.failed > 0 && must_hold(&results.options);
    let folder = output.save.as_deref().or_else(|| unexpected.then_some(Path::new(DEFAULT_FOLDER)));
    if let Some(folder) = folder {
        save(results, folder, output.json, stop)?;
    }
    let as_expected = results.failed == 0 && results.not_covered().is_empty();
    Ok(if as_expected { ExitStatus::Success } else { ExitStatus::Failed })
}

/// Whether every property must hold under these options.
fn must_hold(options: &Options) -> bool {
    let Options { profile, lifecycle, mutant, .. } = *options;
    lifecycle == Lifecycle::Joined && mutant.is_none() && profile.is_assumed()
}

/// Writes the first seed that violated each property as a trace file, to a folder named after the
/// options. Once `stop` is set, the remaining traces are written without being shrunk.
fn save(results: &Results, folder: &Path, silent: bool, stop: &AtomicBool) -> Result<(), Failure> {
    let folder = folder.join(folder_name(&results.options));
    for (property, count) in results.stats.broken.iter() {
        let path = folder.join(file_name(count.first_seed, property));
        let trace = record_breaking(count.first_seed, &results.options, property)
            .ok_or_else(|| Failure::NotReproduced { path: path.clone() })?;
        let shrunk = shrink(&trace, &mut |_| !stop.load(Ordering::Relaxed))
            .map_err(|error| Failure::Shrink { path: path.clone(), error })?;
        write(&path, &shrunk.trace.to_string())?;
        if !silent {
            let (before, after) = (shrunk.before.steps, shrunk.after.steps);
            print_line(format!("Saved {} ({after} of {before} steps)", path.display()));
        }
    }
    Ok(())
}

fn folder_name(options: &Options) -> String {
    let Options { profile, lifecycle, extend, transport, mutant, nodes, clients } = *options;
    let mut words = vec![lifecycle.to_string(), extend.to_string(), transport.to_string()];
    if profile != Profile::default() {
        words.push(profile.to_string());
    }
    words.extend(mutant.map(|mutant| mutant.name().to_owned()));
    words.extend(nodes.map(|nodes| format!("{nodes}-nodes")));
    words.extend(clients.map(|clients| format!("{clients}-clients")));
    words.join("-")
}

fn file_name(seed: u64, property: Property) -> String {
    format!("{seed}-{}.trace", property.name().replace(' ', "-"))
}
