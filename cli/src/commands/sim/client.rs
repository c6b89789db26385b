//! `leasehold sim --client`: the simulation of the complete client.

use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use indicatif::HumanCount;
use leasehold_client_sim::{
    Cause, FaultKind, Plan, Results, Situation, Stats, ViolationKind, campaign, simulate,
};
use leasehold_world::counted;

use super::report::{STATISTICS, count};
use super::results::Stamped;
use super::{Output, SimArgs};
use crate::ci::{TestCase, TestResult};
use crate::exit::{ExitStatus, Failure};
use crate::layout::shell_word;
use crate::output::results::{self, unless_unasked};
use crate::playback::client_run::{add_reduced_failure, reduced, success};
use crate::playback::plan::EXTENSION;
use crate::report::{Level, Report};

/// The first seed with a kind of violation.
struct Failing {
    kind: ViolationKind,
    seed: u64,
    /// The reduced plan of the seed, if the plan is shown or saved.
    plan: Option<Plan>,
    /// Where that plan was saved.
    path: Option<PathBuf>,
}

/// Runs `leasehold sim --client`.
pub(super) fn run(
    args: &SimArgs,
    stop: &AtomicBool,
    tests: &mut Vec<TestCase>,
) -> Result<ExitStatus, Failure> {
    let options = args.seed_options.of_client()?;
    let results = super::simulate(args, stop, |seeds, threads, progress| {
        campaign(seeds, options, threads, &|results| progress(results.runs(), results.failed))
    })?;
    print_and_save(&results, &args.output, args.verbose, stop, tests)
}

/// Prints the results and saves failing seeds.
pub(super) fn print_and_save(
    stamped: &Stamped<Stats>,
    output: &Output,
    verbose: bool,
    stop: &AtomicBool,
    tests: &mut Vec<TestCase>,
) -> Result<ExitStatus, Failure> {
    let results = &stamped.results;
    let mut failing = failing(results);
    tests.extend(failing.iter().map(|it| test_case(results, it)));
    let folder = output.folder(&stamped.stamp, results.failed > 0);
    let shown = usize::from(!output.json);
    for it in failing.iter_mut().take(if folder.is_some() { usize::MAX } else { shown }) {
        let plan = results.options.plan(it.seed);
        // Merged results can come from a build that runs the seed differently.
        let fails = simulate(&plan).violations.iter().any(|violation| violation.kind == it.kind);
        it.plan = fails.then(|| reduced(&plan, it.kind, stop));
    }
    // The results are printed even if a plan cannot be written.
    let saved = folder.map_or(Ok(()), |folder| save(stamped, &mut failing, folder));
    report(stamped, &failing, verbose).print(output.json)?;
    unless_unasked(saved, output.save.as_deref())?;
    if let Some(mutant) = results.options.mutant
        && stamped.status() == ExitStatus::Success
        && stamped.stamp.is_whole()
    {
        return Err(Failure::unnoticed(mutant.name(), "more seeds"));
    }
    Ok(stamped.status())
}

/// One for each kind of violation, the worst first.
fn failing(results: &Results) -> Vec<Failing> {
    let first_seeds = results.stats.violations.iter().map(|(kind, count)| (kind, count.first_seed));
    let failing = first_seeds.map(|(kind, seed)| Failing { kind, seed, plan: None, path: None });
    let mut failing = Vec::from_iter(failing);
    failing.sort_by_key(|it| it.kind.rank());
    failing
}

fn report<'a>(
    stamped: &'a Stamped<Stats>,
    failing: &[Failing],
    verbose: bool,
) -> Report<&'a Stamped<Stats>> {
    let results = &stamped.results;
    let Results { seeds, failed, stats, elapsed_ms, options, .. } = results;
    let mut report = Report::new(stamped);
    let mutant = options.mutant.map_or(String::new(), |it| format!(", mutant {}", it.name()));
    let title = format!("Seeds {}..{} of the complete client{mutant}", seeds.start, seeds.end);
    report.heading(1, title);
    if let Some(worst) = failing.first() {
        worst.plan.iter().for_each(|plan| add_reduced_failure(&mut report, plan, worst.kind));
        report.text("To replay the seed, and the reduced plan if that was saved:");
        report.code(replay_command(results, worst.seed));
        for path in
            failing.iter().take(if verbose { usize::MAX } else { 1 }).flat_map(|it| &it.path)
        {
            report.code(format!("leasehold replay {}", shell_word(path)));
        }
    }
    if verbose {
        count(&mut report, "Faults injected", &stats.faults, FaultKind::name);
        count(&mut report, "Situations covered", &stats.situations, Situation::name);
        let id = |cause: Cause| cause.failure().id();
        count(&mut report, "Predicted: two_holders", &stats.predicted_overlaps, id);
        count(&mut report, "Predicted: fencing_token_too_small", &stats.predicted_tokens, id);
        count(&mut report, "Failures", &stats.violations, |kind| kind.failure().id());
    } else {
        report.text(STATISTICS);
    }
    let elapsed = Duration::from_millis((*elapsed_ms).max(1)).as_secs_f64();
    let rate = |sum: u64| HumanCount((sum as f64 / elapsed) as u64);
    report.text(format!(
        "{} in {elapsed:.1} s: {} seeds/s, {} virtual s/s",
        counted(HumanCount(results.runs()), "seed"),
        rate(results.runs()),
        rate(stats.virtual_ms / 1_000),
    ));
    stamped.add_to(&mut report);
    if *failed == 0 {
        let mut predicted = stats.predicted_overlaps.iter().chain(stats.predicted_tokens.iter());
        let level = if options.mutant.is_some() { Level::Note } else { stamped.level_of_success() };
        report.finding(level, success(predicted.next().is_some()), "");
    } else {
        let label = format!("{failed} of {} had a violation: ", counted(results.runs(), "seed"));
        report.names(Level::Error, &label, failing.iter().map(|it| it.kind.failure().id()));
    }
    report
}

fn replay_command(results: &Results, seed: u64) -> String {
    let mutant = results.options.mutant.map(|it| format!(" --mutant {}", it.name()));
    format!("leasehold replay --client {seed}{}", mutant.unwrap_or_default())
}

fn test_case(results: &Results, failing: &Failing) -> TestCase {
    let failure = failing.kind.failure();
    let times = results.stats.violations.of(failing.kind);
    let seeds = counted(results.runs(), "seed");
    let command = replay_command(results, failing.seed);
    TestCase {
        suite: "leasehold sim".to_owned(),
        name: failure.id().to_owned(),
        result: TestResult::Failed,
        message: format!("{} In {times} of {seeds}. To see it: {command}", failure.labelled()),
        ..TestCase::default()
    }
}

/// Writes the reduced plans.
fn save(stamped: &Stamped<Stats>, failing: &mut [Failing], folder: &Path) -> Result<(), Failure> {
    let mutant = stamped.results.options.mutant.map(|it| format!("-{}", it.name()));
    let folder = folder.join(format!("client{}", mutant.unwrap_or_default()));
    for it in failing {
        let name = format!("{}-{}", it.seed, it.kind.failure().id());
        let Some(plan) = &it.plan else {
            stamped.not_reproduced(folder.join(format!("{name}.{EXTENSION}")))?;
            continue;
        };
        let files = [(EXTENSION, &*format!("{plan}\n"))];
        it.path = Some(results::save(&folder, &name, "sim --client", &files)?);
    }
    Ok(())
}
