//! The report on a campaign.

use std::time::Duration;

use indicatif::HumanCount;
use leasehold_sim::{
    Cause, Counter, Fault, ReportKind, Results, Stats, record_breaking, shrink_keeping_durations,
};
use leasehold_world::{Property, counted};
use serde::Serialize;

use super::results::Stamped;
use crate::ci::{TestCase, TestResult};
use crate::lock::lanes;
use crate::report::{Level, Report};
use crate::seeds::command_line;

/// Takes the place of the tables in a pass.
pub(super) const STATISTICS: &str =
    "`sim --verbose` and --json count the faults and the situations that occurred.";

pub(super) fn report(
    stamped: &Stamped<Stats>,
    verbose: bool,
    json: bool,
) -> Report<&Stamped<Stats>> {
    let results = &stamped.results;
    let Results { options, seeds, failed, stats, .. } = results;
    let arguments = command_line(options);
    let options = if arguments.is_empty() { String::new() } else { format!(" with{arguments}") };
    let mut report = Report::new(stamped);
    report.heading(1, format!("Seeds {}..{}{options}", seeds.start, seeds.end));
    if !json {
        add_worst_failure(&mut report, results);
    }
    if verbose {
        statistics(&mut report, stats);
    } else {
        report.text(STATISTICS);
    }
    report.text(speed(results));
    report.text("These are runs of Leasehold's built-in lock. For yours: leasehold sim lock.toml");
    stamped.add_to(&mut report);
    if *failed == 0 {
        let level =
            if results.options.mutant.is_some() { Level::Note } else { stamped.level_of_success() };
        report.finding(level, "no failure", "");
    } else {
        let label = format!("{failed} of {} had a failure: ", counted(results.runs(), "seed"));
        report.names(Level::Error, &label, worst_first(stats).map(|(it, _)| it.failure().id()));
    }
    report
}

/// The violated properties, each with its first seed.
fn worst_first(stats: &Stats) -> impl Iterator<Item = (Property, u64)> {
    let mut broken = Vec::from_iter(stats.broken.iter().map(|(it, count)| (it, count.first_seed)));
    broken.sort_by_key(|(it, _)| (*it != Property::NoStrayMessage, !it.harms_users()));
    broken.into_iter()
}

fn add_worst_failure<T: Serialize>(report: &mut Report<T>, results: &Results) {
    let Some((property, seed)) = worst_first(&results.stats).next() else { return };
    let failure = property.failure();
    report.finding(Level::Error, failure.labelled(), "");
    // Merged results can come from a build that runs the seed differently.
    if let Some(trace) = record_breaking(seed, &results.options, property) {
        let shrunk = shrink_keeping_durations(&trace, &mut |_| true);
        report.code(lanes(&shrunk.map_or(trace, |shrunk| shrunk.trace)));
    }
    report.advice(failure.remedy());
    report.code(replay_command(results, property, seed));
    report.text(failure.hint());
}

/// Adds the tables of what happened.
pub(super) fn statistics<T: Serialize>(report: &mut Report<T>, stats: &Stats) {
    count(report, "Faults injected", &stats.faults, Fault::name);
    count(report, "Results reported to users", &stats.reports, ReportKind::name);
    let situation = |property: Property| property.situation().unwrap_or_default();
    count(report, "Situations covered", &stats.coverage, situation);
    let taken = "Root causes of \"lock already taken\"";
    count(report, taken, &stats.already_taken, cause_of_taken);
    count(report, "Root causes of lost leases", &stats.lost, |cause| cause.failure().id());
    count(report, "Failures", &stats.broken, |property| property.failure().id());
}

/// The counts do not tell a renewal that its release has overtaken from other late commands.
fn cause_of_taken(cause: Cause) -> &'static str {
    if cause == Cause::LateOrRepeatedCommand {
        "late_or_repeated_command, or renewal_after_own_release sent before the stop"
    } else {
        cause.failure().id()
    }
}

/// Adds a table of what happened at least once.
pub(super) fn count<T: Serialize, K: Ord + Copy>(
    report: &mut Report<T>,
    title: &str,
    counter: &Counter<K>,
    name: fn(K) -> &'static str,
) {
    let rows = counter.iter().map(|(kind, count)| {
        [name(kind).to_owned(), HumanCount(count.times).to_string(), count.first_seed.to_string()]
    });
    report.table([title, "times", "first seed"], rows);
}

fn replay_command(results: &Results, property: Property, seed: u64) -> String {
    format!(
        "leasehold replay {seed}{} --property {}",
        command_line(&results.options),
        property.failure().id()
    )
}

/// A failed test for each violated property.
pub(super) fn failures(results: &Results) -> impl Iterator<Item = TestCase> {
    results.stats.broken.iter().map(|(property, count)| TestCase {
        suite: "leasehold sim".to_owned(),
        file: None,
        line: None,
        subject: None,
        name: property.failure().id().to_owned(),
        result: TestResult::Failed,
        message: format!(
            "{} In {} of {}. Remedy: {}",
            property.failure().labelled(),
            count.times,
            counted(results.runs(), "seed"),
            property.failure().remedy()
        ),
        details: vec![replay_command(results, property, count.first_seed)],
    })
}

fn speed(results: &Results) -> String {
    let elapsed = Duration::from_millis(results.elapsed_ms.max(1)).as_secs_f64();
    let rate = |sum: u64| HumanCount((sum as f64 / elapsed) as u64);
    let (steps, virtual_s) = (results.stats.steps, results.stats.virtual_us / 1_000_000);
    format!(
        "{} and {} in {elapsed:.1} s: {} seeds/s, {} steps/s, {} virtual s/s",
        counted(HumanCount(results.runs()), "seed"),
        counted(HumanCount(steps), "step"),
        rate(results.runs()),
        rate(steps),
        rate(virtual_s),
    )
}
