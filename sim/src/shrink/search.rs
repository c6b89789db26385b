//! Searches for the smallest schedule, one attempt after another.

use leasehold_world::Trace;
use strum::IntoStaticStr;

use super::attempt::{AttemptResult, Goal, Unit, attempt};
use super::schedule::Schedule;
use super::sizes::Durations;
use super::step_ref::Lookup;
use super::{root_cause, sizes, steps, times};
use crate::cause::Cause;

/// A kind of simplification.
#[derive(Clone, Copy, Debug, PartialEq, Eq, IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub enum Pass {
    /// Remove steps.
    Steps,
    /// Remove and simplify time.
    #[strum(serialize = "time")]
    Times,
    /// Remove clients and nodes.
    #[strum(serialize = "clients and nodes")]
    Sizes,
    /// Simplify the settings.
    Constants,
    /// Remove several steps at once.
    #[strum(serialize = "several steps at once")]
    Combinations,
}

impl Pass {
    /// The name shown in the progress display.
    pub fn name(self) -> &'static str {
        self.into()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Progress {
    /// The current kind of simplification.
    pub pass: Pass,
    /// The number of attempts so far.
    pub attempts: u64,
    /// The number of steps in the smallest schedule so far.
    pub steps: usize,
    /// Its number of clients.
    pub clients: usize,
    /// Its number of nodes.
    pub nodes: u8,
}

/// A search in progress.
pub(super) struct Search<'a> {
    smallest: Schedule,
    unit: Unit,
    goal: Goal,
    cause: Option<Cause>,
    like: &'a Trace,
    progress: &'a mut dyn FnMut(&Progress) -> bool,
    pass: Pass,
    attempts: u64,
    stopped: bool,
}

impl<'a> Search<'a> {
    pub(super) fn new(
        whole: Schedule,
        unit: Unit,
        (goal, cause): (Goal, Option<Cause>),
        like: &'a Trace,
        progress: &'a mut dyn FnMut(&Progress) -> bool,
    ) -> Self {
        Search {
            smallest: whole,
            unit,
            goal,
            cause,
            like,
            progress,
            pass: Pass::Steps,
            attempts: 0,
            stopped: false,
        }
    }

    /// Simplifies the schedule until nothing changes any more.
    pub(super) fn run(&mut self, durations: Durations) {
        loop {
            let before = self.smallest.complexity();
            for pass in [Pass::Steps, Pass::Times, Pass::Sizes, Pass::Constants] {
                self.run_pass(pass, durations);
            }
            if self.smallest.complexity() == before {
                // The slowest pass runs only if the others have changed nothing.
                self.run_pass(Pass::Combinations, durations);
            }
            if self.stopped || self.smallest.complexity() == before {
                return;
            }
        }
    }

    fn run_pass(&mut self, pass: Pass, durations: Durations) {
        self.pass = pass;
        match pass {
            Pass::Steps => steps::chunks(self),
            Pass::Times if self.smallest.start_of_long_calm().is_some() => {}
            Pass::Times => times::times(self),
            Pass::Sizes => sizes::sizes(self),
            Pass::Constants => sizes::constants(self, durations),
            Pass::Combinations => {
                steps::combinations(self);
                if durations == Durations::Simplified {
                    sizes::other_constants(self);
                }
            }
        }
    }

    /// The smallest schedule so far.
    pub(super) fn smallest(&self) -> &Schedule {
        &self.smallest
    }

    pub(super) fn into_smallest(self) -> Schedule {
        self.smallest
    }

    pub(super) fn attempts(&self) -> u64 {
        self.attempts
    }

    pub(super) fn finished(&self) -> bool {
        !self.stopped
    }

    pub(super) fn unit(&self) -> Unit {
        self.unit
    }

    /// Replays the smallest schedule, to find out which limits of the settings it uses up.
    pub(super) fn replay_smallest(&self) -> Option<AttemptResult> {
        attempt(&self.smallest, self.unit, self.goal, Lookup::Verbatim)
    }

    /// Replays `candidate` without the steps that are impossible. Accepts the result if it is
    /// simpler than the smallest schedule and shows the same failure.
    pub(super) fn try_candidate(&mut self, candidate: &Schedule) -> bool {
        let lookups: &[Lookup] = match self.unit {
            Unit::Ticks => &[Lookup::ByMessage, Lookup::Verbatim],
            Unit::Micros => &[Lookup::ByMessage, Lookup::ByDeadline, Lookup::Verbatim],
        };
        lookups.iter().any(|&lookup| self.try_with(candidate, lookup, |_| true))
    }

    /// As [`try_candidate`](Self::try_candidate), but deadlines may move with the settings, and the
    /// result must have fewer steps.
    pub(super) fn try_for_fewer_steps(&mut self, candidate: &Schedule) -> bool {
        let most = self.smallest.steps.len();
        self.try_with(candidate, Lookup::ByDeadline, |simpler| simpler.steps.len() < most)
    }

    fn try_with(
        &mut self,
        candidate: &Schedule,
        lookup: Lookup,
        suits: impl Fn(&Schedule) -> bool,
    ) -> bool {
        let progress = Progress {
            pass: self.pass,
            attempts: self.attempts,
            steps: self.smallest.steps.len(),
            clients: self.smallest.scope.clients(),
            nodes: self.smallest.scope.config.nodes(),
        };
        self.stopped = self.stopped || !(self.progress)(&progress);
        if self.stopped {
            return false;
        }
        self.attempts += 1;
        let Some(taken) = attempt(candidate, self.unit, self.goal, lookup) else { return false };
        let simpler = Schedule { scope: candidate.scope.clone(), steps: taken.steps };
        if simpler.complexity() >= self.smallest.complexity()
            || !suits(&simpler)
            || !self.goal.allows(&simpler, self.unit)
            || !self.has_same_cause(&simpler)
        {
            return false;
        }
        self.smallest = simpler;
        true
    }

    fn has_same_cause(&self, schedule: &Schedule) -> bool {
        let trace = schedule.trace(self.unit, self.like);
        if self.goal.rules_out_jump && root_cause::blames_clock(&trace, self.goal.property) {
            return false;
        }
        let last = root_cause::reported_last(&trace);
        last.is_ok_and(|last| last.map(|explained| explained.cause) == self.cause)
    }
}
