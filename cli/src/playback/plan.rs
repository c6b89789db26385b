//! Replays and shrinks the plans of `sim --client`.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;

use leasehold_client_sim::{
    Outcome, Plan, ViolationKind, replay, shrink, shrink_predicted, simulate,
};
use leasehold_world::counted;
use serde::Serialize;

use crate::exit::{ExitStatus, Failure};
use crate::input::{InputKind, read_json};
use crate::layout::bar;
use crate::output::write;
use crate::progress::stop_on_signal;
use crate::report::{Level, Report};

/// The extension of files with plans.
pub(crate) const EXTENSION: &str = "json";

pub(crate) fn success(has_predicted: bool) -> &'static str {
    if has_predicted {
        "no violation was found but those that are predicted for the deployment"
    } else {
        "no violation was found"
    }
}

/// Returns the plan of a seed if `is_seed`, or of a file with the extension of plans; `None` if `source`
/// is not meant for this simulation.
pub(crate) fn load(source: &str, is_seed: bool) -> Result<Option<Plan>, Failure> {
    let path = PathBuf::from(source);
    if path.extension().is_some_and(|extension| extension.eq_ignore_ascii_case(EXTENSION)) {
        let remedy = "`leasehold replay --client 0 --save example.json` writes a valid one";
        let plan: Plan = read_json(&path, "plan", remedy)
            .map_err(|it| InputKind::ClientPlan.or_neighbour(&path, it))?;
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
    let worst = kinds.first().map(|kind| kind.failure());
    if let Some(failure) = worst.or(predicted.first().map(|(_, cause)| cause.failure())) {
        report.text(failure.hint());
    }
    report.names(
        Level::Error,
        "this run fails with ",
        kinds.iter().map(|kind| kind.failure().id()),
    );
    if kinds.is_empty() {
        report.finding(Level::Ok, success(!predicted.is_empty()), "");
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
