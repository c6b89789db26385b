//! The simulation of the complete client, for `sim`, `replay` and `shrink`.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use indicatif::HumanCount;
use leasehold_client_sim::{
    Cause, FaultKind, Outcome, Plan, Results, Situation, Stats, ViolationKind, campaign, replay,
    shrink, shrink_predicted, simulate,
};
use leasehold_world::counted;
use serde::Serialize;

use super::report::count;
use super::results::Stamped;
use super::{Output, SimArgs};
use crate::exit::{ExitStatus, Failure, print_line};
use crate::input::read_json;
use crate::layout::bar;
use crate::output::write;
use crate::progress::stop_on_signal;
use crate::report::{Level, Report};

/// The extension of files with plans.
const EXTENSION: &str = "json";

/// Runs `leasehold sim --client`.
pub(super) fn run(args: &SimArgs, stop: &AtomicBool) -> Result<ExitStatus, Failure> {
    let results = super::simulate(args, stop, |seeds, threads, progress| {
        campaign(seeds, threads, &|results| progress(results.runs(), results.failed))
    })?;
    print_and_save(&results, &args.output, stop)
}

/// Prints the results and saves failing seeds.
pub(super) fn print_and_save(
    stamped: &Stamped<Stats>,
    output: &Output,
    stop: &AtomicBool,
) -> Result<ExitStatus, Failure> {
    report(stamped).print(output.json)?;
    if let Some(folder) = output.folder(&stamped.stamp, stamped.results.failed > 0) {
        save(stamped, folder, output.json, stop)?;
    }
    Ok(stamped.status())
}

fn report(stamped: &Stamped<Stats>) -> Report<&Stamped<Stats>> {
    let results = &stamped.results;
    let Results { seeds, failed, stats, elapsed_ms, .. } = results;
    let mut report = Report::new(stamped);
    report.heading(1, format!("Seeds {}..{} of the complete client", seeds.start, seeds.end));
    count(&mut report, "Faults injected", &stats.faults, FaultKind::name);
    count(&mut report, "Situations covered", &stats.situations, Situation::name);
    let id = |cause: Cause| cause.failure().id();
    count(&mut report, "Predicted: two_holders", &stats.predicted_overlaps, id);
    count(&mut report, "Predicted: fencing_token_too_small", &stats.predicted_tokens, id);
    count(&mut report, "Failures", &stats.violations, |kind| kind.failure().id());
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

fn success(has_predicted: bool) -> &'static str {
    if has_predicted {
        "no violation was found but those that are predicted for the deployment"
    } else {
        "no violation was found"
    }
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

/// Returns the plan of a seed if `is_seed`, or of a file with the extension of plans; `None` if `source`
/// is not meant for this simulation.
pub(crate) fn load(source: &str, is_seed: bool) -> Result<Option<Plan>, Failure> {
    let path = PathBuf::from(source);
    if path.extension().is_some_and(|extension| extension.eq_ignore_ascii_case(EXTENSION)) {
        let remedy = "`leasehold replay --client 0 --save example.json` writes a valid one";
        let plan: Plan = read_json(&path, "plan", remedy)?;
        plan.validate().map_err(|error| Failure::Input { path, reason: error.to_string() })?;
        return Ok(Some(plan));
    }
    if !is_seed {
        return Ok(None);
    }
    match source.parse() {
        Ok(seed) => Ok(Some(Plan::from_seed(seed))),
        Err(_) => Err(Failure::Argument(format!(
            "--client needs a seed or a plan (*.{EXTENSION}), and {source} is neither"
        ))),
    }
}

#[derive(Serialize)]
struct Replayed<'a> {
    plan: &'a Plan,
    outcome: Outcome,
}

/// Runs `leasehold replay` for a plan.
pub(crate) fn replay_plan(
    plan: &Plan,
    save: Option<&Path>,
    json: bool,
) -> Result<ExitStatus, Failure> {
    if let Some(save) = save {
        write(save, &format!("{plan}\n"))?;
    }
    let outcome = replay(plan);
    let failed = !outcome.violations.is_empty();
    replay_report(Replayed { plan, outcome }).print(json)?;
    Ok(if failed { ExitStatus::Failed } else { ExitStatus::Success })
}

fn replay_report(replayed: Replayed<'_>) -> Report<Replayed<'_>> {
    let timeline = replayed.outcome.timeline.iter().map(ToString::to_string).collect::<Vec<_>>();
    let plan = replayed.plan.to_string();
    let mut kinds: Vec<ViolationKind> =
        replayed.outcome.violations.iter().map(|violation| violation.kind).collect();
    kinds.sort_unstable();
    kinds.dedup();
    let predicted = BTreeSet::from_iter(
        replayed.outcome.predicted.iter().map(|it| (it.violation.kind, it.cause)),
    );
    let mut report = Report::new(replayed);
    report.heading(1, "Plan");
    report.verbatim(plan);
    report.heading(1, "Timeline, in seconds");
    report.code(timeline.join("\n"));
    for (kind, cause) in &predicted {
        report.text(format!(
            "Predicted: {} Cause: {}\n→ {}",
            kind.failure().labelled(),
            cause.failure().labelled(),
            cause.failure().remedy()
        ));
    }
    for kind in &kinds {
        report.finding(Level::Error, kind.failure().labelled(), kind.failure().remedy());
    }
    if kinds.is_empty() {
        report.finding(Level::Ok, success(!predicted.is_empty()), "");
    }
    let worst = kinds.first().map(|kind| kind.failure());
    if let Some(failure) = worst.or(predicted.first().map(|(_, cause)| cause.failure())) {
        report.text(failure.hint());
    }
    report
}

/// Runs `leasehold shrink` for a plan: reduces its first violation, or else the first predicted one.
pub(crate) fn shrink_plan(
    plan: &Plan,
    save: Option<&Path>,
    attempts: Option<u64>,
    json: bool,
) -> Result<ExitStatus, Failure> {
    let Outcome { violations, predicted, .. } = simulate(plan);
    let predicted = predicted.first().map(|it| (it.violation.kind, Some(it.cause)));
    let Some((kind, cause)) = violations.first().map(|it| (it.kind, None)).or(predicted) else {
        let text = "there is no violation to shrink; `leasehold sim --client` finds seeds with one";
        return Err(Failure::Argument(text.to_owned()));
    };
    let (stop, mut runs) = (stop_on_signal(), 0);
    let bar = bar(0, "{elapsed}  {msg}", json);
    let mut finished = true;
    let mut should_continue = |plan: &Plan| {
        let faults = counted(plan.faults.len(), "fault");
        let clients = counted(plan.clients.len(), "client");
        bar.set_message(format!("{faults}, {clients} left, {}", counted(runs, "run")));
        finished = !stop.load(Ordering::Relaxed) && attempts.is_none_or(|most| runs < most);
        runs += 1;
        finished
    };
    let shrunk = match cause {
        None => shrink(plan, kind, &mut should_continue),
        Some(cause) => shrink_predicted(plan, kind, cause, &mut should_continue),
    };
    bar.finish_and_clear();
    // The shrunk plan still has the violation, which is not a failure of this command.
    replay_plan(&shrunk, save, json)?;
    Ok(if finished { ExitStatus::Success } else { ExitStatus::Truncated })
}
