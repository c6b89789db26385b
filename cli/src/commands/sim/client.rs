//! `leasehold sim --client`: the simulation of the complete client.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use indicatif::HumanCount;
use leasehold_client_sim::{
    Cause, FaultKind, Plan, Results, Situation, Stats, campaign, shrink, simulate,
};
use leasehold_world::counted;

use super::report::{STATISTICS, count};
use super::results::Stamped;
use super::{Output, SimArgs};
use crate::exit::{ExitStatus, Failure, print_line};
use crate::output::write;
use crate::playback::plan::{EXTENSION, success};
use crate::report::{Level, Report};

/// Runs `leasehold sim --client`.
pub(super) fn run(args: &SimArgs, stop: &AtomicBool) -> Result<ExitStatus, Failure> {
    let results = super::simulate(args, stop, |seeds, threads, progress| {
        campaign(seeds, threads, &|results| progress(results.runs(), results.failed))
    })?;
    print_and_save(&results, &args.output, args.verbose, stop)
}

/// Prints the results and saves failing seeds.
pub(super) fn print_and_save(
    stamped: &Stamped<Stats>,
    output: &Output,
    verbose: bool,
    stop: &AtomicBool,
) -> Result<ExitStatus, Failure> {
    report(stamped, verbose).print(output.json)?;
    if let Some(folder) = output.folder(&stamped.stamp, stamped.results.failed > 0) {
        save(stamped, folder, output.json, stop)?;
    }
    Ok(stamped.status())
}

fn report(stamped: &Stamped<Stats>, verbose: bool) -> Report<&Stamped<Stats>> {
    let results = &stamped.results;
    let Results { seeds, failed, stats, elapsed_ms, .. } = results;
    let mut report = Report::new(stamped);
    report.heading(1, format!("Seeds {}..{} of the complete client", seeds.start, seeds.end));
    if verbose || stamped.status() != ExitStatus::Success {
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
        report.finding(stamped.level_of_success(), success(predicted.next().is_some()), "");
    } else {
        let text = format!("{failed} of {} had a violation", counted(results.runs(), "seed"));
        report.finding(Level::Error, text, "replay one of them:");
        if let Some((kind, count)) =
            stats.violations.iter().min_by_key(|(_, count)| count.first_seed)
        {
            report.code(format!("leasehold replay --client {}", count.first_seed));
            report.text(kind.failure().hint());
        }
    }
    report
}

/// Writes the first seed with each kind of violation as a plan. Once `stop` is set, the remaining plans
/// are written without being shrunk.
fn save(
    stamped: &Stamped<Stats>,
    folder: &Path,
    silent: bool,
    stop: &AtomicBool,
) -> Result<(), Failure> {
    for (kind, count) in stamped.results.stats.violations.iter() {
        let name = kind.name().replace(' ', "-");
        let path = folder.join(format!("client/{}-{name}.{EXTENSION}", count.first_seed));
        let plan = Plan::from_seed(count.first_seed);
        if simulate(&plan).violations.iter().all(|violation| violation.kind != kind) {
            stamped.not_reproduced(path)?;
            continue;
        }
        let plan = shrink(&plan, kind, &mut |_| !stop.load(Ordering::Relaxed));
        write(&path, &format!("{plan}\n"))?;
        if !silent {
            print_line(format!("Saved {}", path.display()));
        }
    }
    Ok(())
}
