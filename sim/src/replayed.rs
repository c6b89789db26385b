//! A trace with all that its replay shows: what the program and the playground print and draw.

use leasehold_world::{
    LockFailure, Named, Property, Replay, ReplayError, Trace, failure_of, replay,
};

use crate::explain::{Explanation, explain, main_violation};

/// A trace that has been replayed and explained.
#[derive(Debug)]
pub struct Replayed<'a> {
    pub trace: &'a Trace,
    /// The steps of the trace and all violated properties.
    pub replay: Replay,
    /// Every "lock already taken" error and every lost lease.
    pub explained: Vec<Explanation>,
    /// Its [`failures`].
    pub failures: Vec<TraceFailure>,
}

/// Where a failure happens first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TraceFailure {
    /// The step, counted from 1.
    pub step: usize,
    /// The property that it violates.
    pub property: Property,
    /// The failure and its cause.
    pub named: Named,
}

/// Each failure of a trace once, the [main one](main_violation) first. Neither the steps that lead to a
/// failure nor its misleading error are further failures.
pub fn failures(trace: &Trace, replay: &Replay) -> Vec<TraceFailure> {
    let is_further = |&(step, property): &(usize, Property)| {
        let is_error_of_158 = property == Property::TrueCause
            && replay.broken.contains(&(step, Property::NoStrayMessage));
        // Such a client's key lacks its TTL for a moment in every trace.
        let is_before_expire =
            property == Property::Residue && trace.scope.tasks().calls.sets_ttl_separately;
        !property.is_intermediate() && !is_error_of_158 && !is_before_expire
    };
    let further = replay.broken.iter().copied().filter(is_further);
    let mut failures: Vec<TraceFailure> = Vec::new();
    for (step, property) in main_violation(trace, replay).into_iter().chain(further) {
        let named = failure_of(property, trace);
        if failures.iter().all(|known| known.named.failure != named.failure) {
            failures.push(TraceFailure { step, property, named });
        }
    }
    failures
}

impl<'a> Replayed<'a> {
    /// Replays and explains `trace`.
    ///
    /// # Errors
    /// A line is not a step, or the step is not permitted there.
    pub fn new(trace: &'a Trace) -> Result<Replayed<'a>, ReplayError> {
        let replay = replay(trace)?;
        let failures = failures(trace, &replay);
        Ok(Replayed { trace, replay, explained: explain(trace)?, failures })
    }

    /// The explanation of what a client reports in the step of the main failure, or else in the last
    /// step. Without a failure, the last explanation.
    pub fn root_cause(&self) -> Option<&Explanation> {
        let Some(main) = self.failures.first() else { return self.explained.last() };
        let explained_in = |step| self.explained.iter().rfind(|explained| explained.step == step);
        explained_in(main.step).or_else(|| explained_in(self.trace.steps.len()))
    }

    /// The root cause, unless it is the main failure itself.
    pub fn cause(&self) -> Option<LockFailure> {
        let main = self.failures.first().map(|main| main.named);
        let explained = self.root_cause().map(|explained| explained.failure);
        let cause = main.and_then(|main| main.cause).or(explained)?;
        main.is_none_or(|main| main.failure != cause).then_some(cause)
    }

    /// The failures that happen first in `step`, counted from 1.
    pub fn failures_in(&self, step: usize) -> impl Iterator<Item = LockFailure> {
        let found = self.failures.iter().filter(move |found| found.step == step);
        found.map(|found| found.named.failure)
    }

    /// The trace with a note beside each step that says what it did.
    pub fn with_notes(&self) -> Trace {
        let steps = self.replay.frames.iter().map(|frame| frame.line.clone()).collect();
        Trace { steps, ..self.trace.clone() }
    }
}
