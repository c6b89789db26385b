//! Finds out whether a lock still has the failure of an old run: from that run, or else by a search.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use leasehold_model::description::Description;
use leasehold_model::recheck::{Question, Sampled};
use leasehold_model::verdict::ensure_simulable;
use leasehold_sim::{DescribedLock, ENOUGH_SEEDS, Replayed, shrink_keeping_durations};
use leasehold_world::{LockFailure, Property, PropertySet, Trace, failure_of};

use super::ReplayArgs;
use super::answer::{Evidence, Reply};
use crate::exit::Failure;
use crate::layout::printable;
use crate::lock::{read_description, simulated, violation_in_seed};
use crate::playback::findings::Findings;
use crate::playback::source::{Run, record};
use crate::progress::{progress_bar, stop_on_signal};
use crate::search::{LimitedSearcher, Limits};
use crate::seeds::parse_property;

/// The value of --property.
#[derive(Clone, Copy, Debug)]
pub(super) struct Wanted {
    property: Property,
    /// The user's name for it, if that is one of the property's failures.
    failure: Option<LockFailure>,
}

impl Wanted {
    pub(super) fn parse(name: &str) -> Result<Wanted, String> {
        let property = parse_property(name)?;
        let failure = LockFailure::named(name).filter(|it| property.failures().contains(it));
        Ok(Wanted { property, failure })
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
    is_quiet: bool,
}

pub(super) fn load(args: &ReplayArgs) -> Result<Loaded, Failure> {
    let source = &args.source;
    if let (Some(seed), Some(path), Some(wanted)) =
        (source.seed(), &source.description, args.property)
    {
        let lock = &read_description(path)?;
        let question = Question::new(lock, wanted.property);
        let name = source.title().unwrap_or_default().into();
        return Asking { path, lock, question, is_quiet: args.json }.of_seed(name, seed, wanted);
    }
    let run = source.load(&args.seed_options, args.property.map(|wanted| wanted.property))?;
    let (Some(path), Some(lock), true) = (&source.description, &run.lock, run.is_file) else {
        return Ok(Loaded::Run(run));
    };
    let replayed = Replayed::new(&run.trace)
        .map_err(|error| Failure::Replay { path: run.name.clone(), error })?;
    let main = replayed.failures.first().map(|main| main.property);
    let Some(property) = run.trace.breaks.or(main) else { return Ok(Loaded::Run(run)) };
    let question = Question::new(lock, property);
    Asking { path, lock, question, is_quiet: args.json }.of_trace(&run, property)
}

impl Asking<'_> {
    fn of_seed(&self, name: PathBuf, seed: u64, wanted: Wanted) -> Result<Loaded, Failure> {
        let Wanted { property, failure } = wanted;
        let reply = Reply::new(self.path, self.lock, failure.unwrap_or(property.failure()));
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
        let stop = stop_on_signal();
        let limits = Limits::until(stop.clone());
        let searcher = LimitedSearcher::new(&limits, self.is_quiet);
        let answer = self.question.answer(&searcher, || {
            searcher.clear_progress();
            self.simulate(&simulated(self.path, self.lock)?, &stop)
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

    /// Runs the seeds that `sim` runs by default.
    fn simulate(&self, lock: &DescribedLock, stop: &AtomicBool) -> Result<Sampled, Failure> {
        let bar = progress_bar(ENOUGH_SEEDS, self.is_quiet).with_prefix("seeds");
        let threads = std::thread::available_parallelism().map_or(1, usize::from);
        let results = lock.campaign(0..ENOUGH_SEEDS, threads, &|results| {
            bar.set_position(results.runs());
            !stop.load(Ordering::Relaxed)
        });
        bar.finish_and_clear();
        let violated = results.stats.broken.iter().map(|(property, _)| property).collect();
        let wanted = self.question.pick(violated);
        let first = results.stats.broken.iter().find(|(property, _)| Some(*property) == wanted);
        let found = first.map(|(property, count)| {
            violation_in_seed(self.lock, lock, (count.first_seed, property), stop)
                .map_err(|error| Failure::Shrink { path: self.path.to_owned(), error })
        });
        let seeds = results.runs();
        Ok(Sampled { seeds, truncated: seeds < ENOUGH_SEEDS, violated, found: found.transpose()? })
    }
}

fn violated_in(seed: &Run) -> PropertySet {
    seed.findings.as_ref().map(Findings::properties).unwrap_or_default()
}
