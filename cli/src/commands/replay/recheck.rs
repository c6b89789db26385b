//! Finds out whether a lock still has the failure of an old run: from that run, or else by a search.

use std::path::{Path, PathBuf};

use leasehold_model::description::Description;
use leasehold_model::recheck::{Question, Sampled};
use leasehold_model::verdict::{Status, ensure_simulable};
use leasehold_sim::{DescribedLock, ENOUGH_SEEDS, Replayed, Results, shrink_keeping_durations};
use leasehold_world::{LockFailure, Named, Property, PropertySet, Trace, failure_of};

use super::answer::{Evidence, Reply};
use super::{ReplayArgs, cause};
use crate::exit::Failure;
use crate::layout::printable;
use crate::lock::{read_description, simulated, violation_in_seed};
use crate::playback::findings::Findings;
use crate::playback::source::{Run, record};
use crate::progress::progress_bar;
use crate::search::{LimitedSearcher, Limits};
use crate::seeds::parse_property;

/// The value of --property.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Wanted {
    pub(crate) failure: LockFailure,
    /// What the failure violates. `None` for the cause of a lost lease, which may violate nothing.
    pub(crate) property: Option<Property>,
}

impl Wanted {
    pub(crate) fn parse(name: &str) -> Result<Wanted, String> {
        let (failure, property) = match (parse_property(name), LockFailure::named(name)) {
            (Ok(property), named) => {
                let precise = named.filter(|it| property.failures().contains(it));
                (precise.unwrap_or(property.failure()), Some(property))
            }
            // Each of these takes the keys from a client that still relies on them.
            (_, Some(cause)) if Named::CAUSES.contains(&cause) => {
                (cause, Some(Property::ValidityBacked))
            }
            (_, Some(cause)) if cause::is_cause_of_loss(cause) => (cause, None),
            (_, Some(other)) => {
                return Err(format!(
                    "not a failure that a seed can end with; `leasehold explain {}` names the commands that find it",
                    other.id()
                ));
            }
            (Err(error), None) => return Err(error),
        };
        Ok(Wanted { failure, property })
    }

    fn is_only_a_cause(self) -> bool {
        self.property.is_none_or(|property| !property.failures().contains(&self.failure))
    }
}

/// What `replay` has to show.
#[expect(clippy::large_enum_variant, reason = "there is only one")]
pub(super) enum Loaded {
    /// The user has asked for no failure.
    Run(Run),
    /// The reply, and a run of the lock as it is now.
    Answered(Option<Run>, Reply),
}

/// The user's lock, and the question about it.
struct Asking<'a> {
    path: &'a Path,
    lock: &'a Description,
    question: Question<'a>,
    limits: &'a Limits,
    is_quiet: bool,
}

pub(super) fn load(args: &ReplayArgs, limits: &Limits) -> Result<Loaded, Failure> {
    let source = &args.source;
    match (source.seed(), &source.description, args.property) {
        (Some(seed), Some(path), Some(wanted)) => {
            of_described_seed(args, (seed, path), wanted, limits)
        }
        (Some(seed), None, Some(wanted)) if wanted.is_only_a_cause() => {
            cause::in_built_in_seed(args, seed, wanted.failure)
        }
        (.., wanted) => {
            // A cause gets here only with a file, which refuses any property.
            let property = wanted.map(|it| it.property.unwrap_or(Property::ValidityBacked));
            of_file(args, source.load(&args.seed_options, property)?, limits)
        }
    }
}

fn of_described_seed(
    args: &ReplayArgs,
    (seed, path): (u64, &Path),
    wanted: Wanted,
    limits: &Limits,
) -> Result<Loaded, Failure> {
    let lock = &read_description(path)?;
    let in_lost_leases =
        || cause::in_any_seed((path, lock), seed, wanted.failure, limits, args.json);
    let Some(property) = wanted.property else { return in_lost_leases() };
    let question = Question::new(lock, property);
    let name = args.source.title().unwrap_or_default().into();
    let loaded = Asking { path, lock, question, limits, is_quiet: args.json }.of_seed(
        name,
        seed,
        property,
        wanted.failure,
    )?;
    // A restart or a wrong clock can also end a lease whose holder notices that in time.
    let may_end_leases = wanted.is_only_a_cause()
        && cause::is_cause_of_loss(wanted.failure)
        && ensure_simulable(lock).is_ok();
    let is_absent =
        matches!(&loaded, Loaded::Answered(_, reply) if reply.result() == Status::Passes);
    if may_end_leases && is_absent {
        return in_lost_leases();
    }
    Ok(loaded)
}

/// Asks whether the described lock has the failure of `run`, if that is a saved one.
pub(super) fn of_file(args: &ReplayArgs, run: Run, limits: &Limits) -> Result<Loaded, Failure> {
    let (Some(path), Some(lock), true) = (&args.source.description, &run.lock, run.is_file) else {
        return Ok(Loaded::Run(run));
    };
    let replayed = Replayed::new(&run.trace)
        .map_err(|error| Failure::Replay { path: run.name.clone(), error })?;
    let main = replayed.failures.first().map(|main| main.property);
    let Some(property) = run.trace.breaks.or(main) else { return Ok(Loaded::Run(run)) };
    let question = Question::new(lock, property);
    Asking { path, lock, question, limits, is_quiet: args.json }.of_trace(&run, property)
}

impl Asking<'_> {
    fn of_seed(
        &self,
        name: PathBuf,
        seed: u64,
        property: Property,
        failure: LockFailure,
    ) -> Result<Loaded, Failure> {
        let reply = Reply::new(self.path, self.lock, failure);
        if ensure_simulable(self.lock).is_err() {
            return self.search(reply, None);
        }
        let run = |property| record(name.clone(), seed, (self.path, self.lock), Some(property));
        let old = run(property)?;
        let shown = match self.question.pick(violated_in(&old)) {
            None => return self.search(reply, Some(old)),
            Some(found) if found == property => old,
            Some(found) => run(found)?,
        };
        let reply = reply.shown_by(&shown.trace);
        Ok(Loaded::Answered(Some(shown), reply))
    }

    fn of_trace(&self, old: &Run, property: Property) -> Result<Loaded, Failure> {
        let asked = failure_of(property.for_real_clients(), &old.trace).failure;
        let mut reply = Reply::new(self.path, self.lock, asked);
        let fitting = self.question.refit(&old.trace).or_else(|| self.with_same_seed(&old.trace));
        let Some(trace) = fitting else {
            reply.differences = self.question.differences(&old.trace);
            return self.search(reply, None);
        };
        let reply = reply.shown_by(&trace);
        let run = Run { is_file: true, ..Run::showing(old.name.clone(), trace, self.lock) };
        Ok(Loaded::Answered(Some(run), reply))
    }

    /// A trace of the simulator, if its seed still gives these steps, whole or reduced. Its own settings
    /// cannot tell whether it fits: a reduction simplifies them, and they say nothing about the clocks.
    fn with_same_seed(&self, old: &Trace) -> Option<Trace> {
        let property = self.question.pick(PropertySet::of(&[old.breaks?]))?;
        let lock = simulated(self.path, self.lock).ok()?;
        let whole = lock.record_breaking(old.seed?, property)?;
        let is_same = |new: &Trace| {
            let steps =
                |trace: &Trace| Vec::from_iter(trace.steps.iter().map(|it| it.step.clone()));
            new.unit == old.unit && steps(new) == steps(old)
        };
        if is_same(&whole) {
            return Some(whole);
        }
        Some(shrink_keeping_durations(&whole, &mut |_| true).ok()?.trace).filter(is_same)
    }

    /// `old` is the run of the user's seed, which does not have the failure.
    fn search(&self, mut reply: Reply, old: Option<Run>) -> Result<Loaded, Failure> {
        let searcher = LimitedSearcher::new(self.limits, self.is_quiet);
        let answer = self.question.answer(&searcher, || {
            searcher.clear_progress();
            self.simulate(&simulated(self.path, self.lock)?)
        })?;
        let violated = old.iter().map(violated_in).fold(answer.violated, PropertySet::or);
        reply.other_errors = self.question.other_errors(violated);
        let new = answer.found.as_ref().and_then(|found| found.trace.clone()).map(|trace| {
            let name = format!("a new run of {}", printable(&self.path.to_string_lossy()));
            Run { is_new: true, ..Run::showing(name.into(), trace, self.lock) }
        });
        reply.evidence = Evidence::Search(Box::new(answer));
        Ok(Loaded::Answered(new.or(old), reply))
    }

    fn simulate(&self, lock: &DescribedLock) -> Result<Sampled, Failure> {
        let results = run_usual_seeds(lock, self.limits, self.is_quiet);
        let violated = results.stats.broken.iter().map(|(property, _)| property).collect();
        let wanted = self.question.pick(violated);
        let first = results.stats.broken.iter().find(|(property, _)| Some(*property) == wanted);
        let found = first.map(|(property, count)| {
            violation_in_seed(self.lock, lock, (count.first_seed, property), &self.limits.stop)
                .map_err(|error| Failure::Shrink { path: self.path.to_owned(), error })
        });
        let seeds = results.runs();
        let unseen_progress = lock.unseen_progress(&results.stats);
        Ok(Sampled {
            seeds,
            unseen_progress,
            truncated: seeds < ENOUGH_SEEDS,
            violated,
            found: found.transpose()?,
        })
    }
}

fn violated_in(seed: &Run) -> PropertySet {
    seed.findings.as_ref().map(Findings::properties).unwrap_or_default()
}

/// Runs the seeds that `sim` runs by default.
pub(super) fn run_usual_seeds(lock: &DescribedLock, limits: &Limits, is_quiet: bool) -> Results {
    let bar = progress_bar(ENOUGH_SEEDS, is_quiet).with_prefix("seeds");
    let results = lock.campaign(0..ENOUGH_SEEDS, limits.threads, &|results| {
        bar.set_position(results.runs());
        !limits.is_stopped()
    });
    bar.finish_and_clear();
    results
}
