//! `replay --property CAUSE`: finds a run in which a lease is lost, or a lock fails, for that cause.

use std::path::Path;

use leasehold_model::description::Description;
use leasehold_model::recheck::Answer;
use leasehold_sim::{Cause, ENOUGH_SEEDS, Plan, Stats, record_plan, up_to_cause};
use leasehold_world::{LockFailure, Trace, replay};
use strum::VariantArray;

use super::ReplayArgs;
use super::answer::{Evidence, Reply};
use super::recheck::{Loaded, run_usual_seeds};
use crate::exit::Failure;
use crate::layout::printable;
use crate::lock::simulated;
use crate::playback::findings::Findings;
use crate::playback::source::{self, Run};
use crate::search::Limits;

/// Whether `sim` names it as the root cause of a lost lease, or of "lock already taken".
pub(super) fn is_cause_of_loss(failure: LockFailure) -> bool {
    Cause::VARIANTS.iter().any(|cause| cause.failure() == failure)
}

/// A seed of the built-in lock, up to its first failure with this cause.
pub(super) fn in_built_in_seed(
    args: &ReplayArgs,
    seed: u64,
    cause: LockFailure,
) -> Result<Loaded, Failure> {
    let run = args.source.load(&args.seed_options, None)?;
    let plan = Plan::from_seed(seed, &args.seed_options.options()?);
    let trace = record(&plan, cause, &run.name)?.ok_or_else(|| {
        Failure::Argument(format!(
            "seed {seed} does not have {}; leave --property out to replay it anyway, or add --description FILE if it is a seed of your own lock",
            cause.id()
        ))
    })?;
    // A lost lease is no failure, but the seed may have one later.
    let whole =
        replay(&run.trace).map_err(|error| Failure::Replay { path: run.name.clone(), error })?;
    let findings = trace.breaks.is_none().then(|| Findings::of(&run.trace, &whole, None));
    Ok(Loaded::Run(Run { trace, findings, is_cut_on_request: true, ..run }))
}

/// The user's seed if it has this cause, or else the first of the usual seeds that does.
pub(super) fn in_any_seed(
    (path, description): (&Path, &Description),
    mut seed: u64,
    cause: LockFailure,
    limits: &Limits,
    is_quiet: bool,
) -> Result<Loaded, Failure> {
    let lock = simulated(path, description)?;
    let mut reply = Reply::new(path, description, cause);
    let mut trace = record(&lock.plan(seed), cause, path)?;
    if trace.is_none() {
        let results = run_usual_seeds(&lock, limits, is_quiet);
        let seeds = results.runs();
        let truncated = seeds < ENOUGH_SEEDS;
        let answer = Answer { seeds, truncated, is_only_sampled: true, ..Answer::default() };
        reply.evidence = Evidence::Search(Box::new(answer));
        if let Some(first) = first_seed_with(&results.stats, cause) {
            seed = first;
            trace = record(&lock.plan(seed), cause, path)?;
        }
    }
    let Some(trace) = trace else { return Ok(Loaded::Answered(None, reply)) };
    reply.evidence = Evidence::LostLease { seed };
    let name = format!("seed {seed} of {}", printable(&path.to_string_lossy()));
    // The verdict is that of the whole seed, which may fail after the steps that are shown.
    let whole = source::record(name.into(), seed, (path, description), None)?;
    let shown = Run { trace: Trace { breaks: None, ..trace }, is_cut_on_request: true, ..whole };
    Ok(Loaded::Answered(Some(shown), reply))
}

fn first_seed_with(stats: &Stats, cause: LockFailure) -> Option<u64> {
    let counts = stats.already_taken.iter().chain(stats.lost.iter());
    counts.filter(|(it, _)| it.failure() == cause).map(|(_, count)| count.first_seed).min()
}

fn record(plan: &Plan, cause: LockFailure, name: &Path) -> Result<Option<Trace>, Failure> {
    up_to_cause(&record_plan(plan).1, cause)
        .map_err(|error| Failure::Replay { path: name.to_owned(), error })
}
