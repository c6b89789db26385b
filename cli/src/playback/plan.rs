//! Replays and shrinks the plans of `sim --client`.

use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;

use leasehold_client_sim::{Outcome, Plan, replay, shrink, shrink_predicted, simulate};
use leasehold_world::counted;
use serde::Serialize;

use super::client_run::{self, reduced};
use crate::exit::{ExitStatus, Failure, print_line};
use crate::input::{InputKind, read_json};
use crate::layout::{bar, shell_word};
use crate::output::write;
use crate::progress::stop_on_signal;
use crate::report::Report;
use crate::seeds::SeedOptions;

/// The extension of files with plans.
pub(crate) const EXTENSION: &str = "json";

/// A plan, and where it comes from.
pub(crate) struct NamedPlan {
    plan: Plan,
    /// What messages call the plan: "seed 7", or the name of a file.
    name: String,
    /// Whether the plan comes from a seed, and so has much that a failure does not need.
    is_of_seed: bool,
}

/// Returns the plan of a seed if `is_seed`, or of a file with the extension of plans; `None` if `source`
/// is not meant for this simulation.
pub(crate) fn load(
    source: &str,
    is_seed: bool,
    options: &SeedOptions,
) -> Result<Option<NamedPlan>, Failure> {
    let path = PathBuf::from(source);
    if path.extension().is_some_and(|extension| extension.eq_ignore_ascii_case(EXTENSION)) {
        let remedy = "`leasehold replay --client 0 --save example.json` writes a valid one";
        let plan: Plan = read_json(&path, "plan", remedy)
            .map_err(|it| InputKind::ClientPlan.or_neighbour(&path, it))?;
        plan.validate().map_err(|error| Failure::Input { path, reason: error.to_string() })?;
        return Ok(Some(NamedPlan { plan, name: source.to_owned(), is_of_seed: false }));
    }
    if !is_seed {
        return Ok(None);
    }
    match source.parse() {
        Ok(seed) => {
            let plan = options.of_client()?.plan(seed);
            Ok(Some(NamedPlan { plan, name: format!("seed {seed}"), is_of_seed: true }))
        }
        Err(_) => Err(Failure::Argument(format!(
            "--client needs a seed or a plan (*.{EXTENSION}), and {source} is neither"
        ))),
    }
}

#[derive(Serialize)]
struct Replayed<'a> {
    plan: &'a Plan,
    outcome: &'a Outcome,
}

/// Runs `leasehold replay` for a plan.
pub(crate) fn replay_plan(
    NamedPlan { plan, name, is_of_seed }: &NamedPlan,
    save: Option<&Path>,
    verbose: bool,
    json: bool,
) -> Result<ExitStatus, Failure> {
    if let Some(save) = save {
        write(save, &format!("{plan}\n"))?;
    }
    let outcome = replay(plan);
    let mut report = Report::new(Replayed { plan, outcome: &outcome });
    if verbose {
        client_run::add_whole(&mut report, name, plan, &outcome);
    } else if !json {
        let main = outcome.main_violation().filter(|_| *is_of_seed);
        let reduced = main.map(|violation| reduced(plan, violation.kind, &stop_on_signal()));
        client_run::add_summary(&mut report, name, plan, &outcome, reduced.as_ref());
    }
    report.print(json)?;
    Ok(ExitStatus::of(outcome.violations.is_empty(), false))
}

/// Runs `leasehold shrink` for a plan: reduces its main violation, or else the first predicted one.
pub(crate) fn shrink_plan(
    NamedPlan { plan, name, .. }: NamedPlan,
    save: Option<&Path>,
    attempts: Option<u64>,
    json: bool,
) -> Result<ExitStatus, Failure> {
    let outcome = simulate(&plan);
    let predicted = outcome.predicted.first().map(|it| (it.violation.kind, Some(it.cause)));
    let Some((kind, cause)) = outcome.main_violation().map(|it| (it.kind, None)).or(predicted)
    else {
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
    let plan = match cause {
        None => shrink(&plan, kind, &mut should_continue),
        Some(cause) => shrink_predicted(&plan, kind, cause, &mut should_continue),
    };
    bar.finish_and_clear();
    // The shrunk plan still has the violation, which is not a failure of this command.
    let shrunk = NamedPlan { plan, name: format!("{name}, reduced,"), is_of_seed: false };
    replay_plan(&shrunk, save, false, json)?;
    if let Some(save) = save.filter(|_| !json) {
        print_line(format!("To replay it: leasehold replay {}", shell_word(save)));
    }
    Ok(if finished { ExitStatus::Success } else { ExitStatus::Incomplete })
}
