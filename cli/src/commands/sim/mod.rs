//! `leasehold sim`: simulates clients and servers under random faults, in virtual time.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use indicatif::HumanCount;
use leasehold_sim::{
    MutantCampaign, Options, Profile, Results, Statistics, Stats, campaign, record_breaking, shrink,
};
use leasehold_world::{Lifecycle, counted};

#[cfg(servers)]
mod client;
mod file;
mod report;
mod results;

use crate::ci::{self, TestCase};
use crate::duration::positive_duration;
use crate::exit::{ExitStatus, Failure, print_line, print_warning};
use crate::help::OUTPUT;
use crate::output::check_folder;
use crate::output::results::{self as result_files, unless_unasked};
use crate::progress::{now, stop_on_signal, work_bar};
use crate::seeds::{OPTION_NAMES, SeedOptions, Seeds, command_line};
use crate::shard::args::{MergeArgs, Output};
use crate::shard::parts::{Kind, Part, Parts};
use crate::shard::{Shard, Stamp};
use results::Stamped;

/// Where failing seeds are saved without --save.
const DEFAULT_FOLDER: &str = "reports/seeds";

/// The progress is measured in so many parts of the whole.
const PARTS: u64 = 1_000_000;

/// Options of `leasehold sim`.
#[derive(clap::Args, Debug)]
pub(crate) struct SimArgs {
    /// The description of your lock, as `leasehold init` writes it. Without one, each run draws its
    /// own settings
    #[arg(conflicts_with_all = OPTION_NAMES)]
    file: Vec<PathBuf>,
    /// Simulate one run for each seed from A to B - 1 [default: 0..1000]
    #[arg(long, value_name = "A..B")]
    seeds: Option<Seeds>,
    /// Stop after this time, such as 30s or 10m. Without --seeds, simulate as many runs as
    /// possible; with it, the result is then marked TRUNCATED
    #[arg(long = "for", value_name = "TIME", value_parser = positive_duration)]
    duration: Option<Duration>,
    /// Simulate only part I of N of the seeds, from 1/N to N/N. `leasehold merge` joins the outputs
    /// of --json
    #[arg(long, value_name = "I/N")]
    shard: Option<Shard>,
    /// The number of threads, which does not change the results [default: one per core]
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=1024), value_name = "N")]
    threads: Option<u16>,
    /// Show everything: the steps and remedies of warnings, and statistics
    #[arg(long, short, help_heading = OUTPUT)]
    verbose: bool,
    #[command(flatten)]
    output: Output,
    /// Simulate Leasehold's complete library, with simulated servers, instead of a model of it
    #[cfg(servers)]
    #[arg(long, conflicts_with_all = crate::seeds::NOT_OF_CLIENT, conflicts_with = "file")]
    #[arg(help_heading = crate::help::LIBRARY)]
    client: bool,
    #[command(flatten)]
    seed_options: SeedOptions,
}

impl Output {
    /// Where to save failing seeds, if anywhere. Without --save, a shard leaves that to the merge.
    fn folder(&self, stamp: &Stamp, is_unexpected: bool) -> Option<&Path> {
        let by_default = is_unexpected && stamp.shard.is_none();
        self.save.as_deref().or(by_default.then_some(Path::new(DEFAULT_FOLDER)))
    }
}

/// Runs the command.
pub(crate) fn run(args: &SimArgs) -> Result<ExitStatus, Failure> {
    let Output { junit, json, .. } = &args.output;
    ci::publishing("leasehold sim", junit.as_deref(), *json, |tests| dispatch(args, tests))
}

fn dispatch(args: &SimArgs, tests: &mut Vec<TestCase>) -> Result<ExitStatus, Failure> {
    let stop = stop_on_signal();
    if let Some(folder) = &args.output.save {
        check_folder(folder)?;
    }
    #[cfg(servers)]
    if args.client {
        return client::run(args, &stop, tests);
    }
    if let [first, second, ..] = &args.file[..] {
        return Err(Failure::Argument(format!(
            "{} and {}: sim takes one description; run it once for each, or use `leasehold merge` for results",
            first.display(),
            second.display()
        )));
    }
    if let [path] = &args.file[..] {
        return file::run(args, path, &stop, tests);
    }
    let options = args.seed_options.options()?;
    let results = simulate(args, &stop, |seeds, threads, progress| {
        campaign(seeds, &options, threads, &|results| progress(results.runs(), results.failed))
    })?;
    let status = print_and_save(&results, &args.output, args.verbose, &stop, tests);
    if options == Options::default() && !args.output.json && Path::new("lock.toml").exists() {
        print_warning("lock.toml was not simulated; name it: leasehold sim lock.toml");
    }
    status
}

/// Runs `leasehold merge` for results of simulations.
pub(crate) fn merge(
    kind: Kind,
    args: &MergeArgs,
    parts: &Parts,
    tests: &mut Vec<TestCase>,
) -> Result<ExitStatus, Failure> {
    let (stop, output, wanted) = (stop_on_signal(), &args.output, args.seeds.as_ref());
    match kind {
        Kind::SimFile => file::merge(args, parts, &stop, tests),
        #[cfg(servers)]
        Kind::SimClient => client::print_and_save(
            &results::sum(parts, wanted, Part::parse)?,
            output,
            false,
            &stop,
            tests,
        ),
        #[cfg(not(servers))]
        Kind::SimClient => Err(Failure::Argument(
            "results of `sim --client` need a build on Unix, without --no-default-features"
                .to_owned(),
        )),
        Kind::Sim | Kind::Check => {
            print_and_save(&results::sum(parts, wanted, Part::parse)?, output, false, &stop, tests)
        }
    }
}

/// Is called with the number of seeds so far and how many of them failed. Returns whether to go on.
type Progress<'a> = &'a (dyn Fn(u64, u64) -> bool + Sync);

/// Calls `campaign` with the seeds and the number of threads. It ends when all seeds are done, the
/// time is over, or `stop` is set.
fn simulate<S: Statistics>(
    args: &SimArgs,
    stop: &AtomicBool,
    campaign: impl FnOnce(Range<u64>, usize, Progress<'_>) -> Results<S>,
) -> Result<Stamped<S>, Failure> {
    let last = if args.duration.is_some() { u64::MAX } else { 1_000 };
    let all = args.seeds.as_ref().map_or(0..last, |seeds| seeds.0.clone());
    let seeds = match args.shard {
        Some(_) if args.seeds.is_none() && args.duration.is_some() => {
            let text = "--shard divides a range of seeds; with --for, also give --seeds A..B";
            return Err(Failure::Argument(text.to_owned()));
        }
        Some(shard) => shard.seeds(&all)?,
        None => all.clone(),
    };
    let limit = args.duration.unwrap_or(Duration::MAX);
    let cores = || std::thread::available_parallelism().map_or(1, usize::from);
    let threads = args.threads.map_or_else(cores, usize::from);
    let (bar, started) = (work_bar(PARTS, args.output.json), now());
    let count = seeds.end - seeds.start;
    let total = if all.end == u64::MAX { String::new() } else { format!("/{}", HumanCount(count)) };
    let mut results = campaign(seeds.clone(), threads, &|runs, failed| {
        // The seeds or the time may end first.
        let share = (runs as f64 / count as f64).max(started.elapsed().div_duration_f64(limit));
        bar.set_prefix(format!("{}{total} seeds", HumanCount(runs)));
        bar.set_position((share * PARTS as f64) as u64);
        bar.set_message(format!("{} failed", HumanCount(failed)));
        !stop.load(Ordering::Relaxed) && started.elapsed() < limit
    });
    bar.finish_and_clear();
    results.elapsed_ms = u64::try_from(started.elapsed().as_millis()).unwrap_or(u64::MAX);
    // Without a last seed, --for is meant to end the campaign.
    let needs_all = args.shard.is_some() || all.end < u64::MAX;
    let truncated = results.seeds != seeds && (needs_all || stop.load(Ordering::Relaxed));
    Ok(Stamped { stamp: Stamp::new(args.shard, format!("seeds {all:?}"), truncated), results })
}

/// Prints the results and saves failing seeds.
fn print_and_save(
    stamped: &Stamped<Stats>,
    output: &Output,
    verbose: bool,
    stop: &AtomicBool,
    tests: &mut Vec<TestCase>,
) -> Result<ExitStatus, Failure> {
    let results = &stamped.results;
    tests.extend(report::failures(results));
    report::report(stamped, verbose, output.json).print(output.json)?;
    if let Some(folder) =
        output.folder(&stamped.stamp, results.failed > 0 && must_hold(&results.options))
    {
        unless_unasked(save(stamped, folder, output.json, stop), output.save.as_deref())?;
    }
    if let Some(mutant) = results.options.mutant
        && stamped.status() == ExitStatus::Success
        && stamped.stamp.is_whole()
        && !stamped.stamp.comes_from_format_1()
    {
        let options = command_line(&MutantCampaign::of(mutant).options);
        return Err(Failure::unnoticed(
            mutant.name(),
            &format!("more seeds of `leasehold sim{options}`"),
        ));
    }
    Ok(stamped.status())
}

/// Whether every property must hold under these options.
fn must_hold(options: &Options) -> bool {
    let Options { profile, lifecycle, mutant, .. } = *options;
    lifecycle == Lifecycle::Joined && mutant.is_none() && profile.is_assumed()
}

/// Writes the first seed that violated each property as a trace file, to a folder named after the
/// options. Once `stop` is set, the remaining traces are written without being shrunk.
fn save(
    stamped: &Stamped<Stats>,
    folder: &Path,
    silent: bool,
    stop: &AtomicBool,
) -> Result<(), Failure> {
    let results = &stamped.results;
    let folder = folder.join(folder_name(&results.options));
    for (property, count) in results.stats.broken.iter() {
        let name = format!("{}-{}", count.first_seed, property.name());
        let path = folder.join(format!("{name}.trace"));
        let Some(trace) = record_breaking(count.first_seed, &results.options, property) else {
            stamped.not_reproduced(path)?;
            continue;
        };
        let shrunk = shrink(&trace, &mut |_| !stop.load(Ordering::Relaxed))
            .map_err(|error| Failure::Shrink { path: path.clone(), error })?;
        let files = [("trace", &*shrunk.trace.to_string())];
        let path = result_files::save(&folder, &name, "sim", &files)?;
        if !silent {
            let (before, after) = (counted(shrunk.before.steps, "step"), shrunk.after.steps);
            print_line(format!("Saved {} ({after} of {before})", path.display()));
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
