//! Plays the pins, and then runs seeds until one fails.

use std::cell::Cell;
use std::ops::RangeInclusive;
use std::sync::{Arc, Mutex, OnceLock};

use super::difference::Difference;
use super::draw::Lock;
use super::failure::{FailedRun, Failure, Problem};
use super::fault::Fault;
use super::limits::Limits;
use super::pin::{Pin, PinResult};
use super::requests::RequestKind;
use super::run::Outcome;
use super::user_code::Test;
use super::watchdog::Progress;
use super::{Coverage, Seeds, clocks, draw};
use crate::protocol::Config;

/// How often a failure must recur. One that depends on the toss of a coin does so once in 1,024 times.
const REPETITIONS: usize = 10;

/// So many seeds show whether a test ever takes the client of a process.
const SURVEYED_SEEDS: u64 = 20;

pub(super) struct Search {
    pub(super) seeds: Seeds,
    pub(super) config: Config,
    pub(super) progress: Arc<Progress>,
    /// Runs may have threads of their own.
    pub(super) test: Mutex<Test>,
    pub(super) has_seeded_clocks: bool,
    uses_client: OnceLock<bool>,
    /// The rows of the [table](super::table), in their order.
    pub(super) rows: OnceLock<Vec<RequestKind>>,
    #[cfg(all(unix, feature = "testing-data"))]
    pub(super) sockets: Arc<super::sockets::Sockets>,
}

impl Search {
    pub(super) fn new(seeds: Seeds, config: Config, progress: Arc<Progress>, test: Test) -> Search {
        Search {
            seeds,
            config,
            progress,
            test: Mutex::new(test),
            has_seeded_clocks: clocks::are_seeded(),
            uses_client: OnceLock::new(),
            rows: OnceLock::new(),
            #[cfg(all(unix, feature = "testing-data"))]
            sockets: Arc::default(),
        }
    }

    /// `is_replay` is for a single seed that the user has chosen, which need not have a fault.
    pub(super) fn check(
        &self,
        pins: &[Pin],
        seeds: RangeInclusive<u64>,
        is_replay: bool,
    ) -> Result<Coverage, Failure> {
        let mut coverage = Coverage::new(&self.seeds);
        for (number, pin) in (1..).zip(pins) {
            match self.play_pin(pin) {
                PinResult::Passed => coverage.played_pins += 1,
                PinResult::Missed => coverage.missed_pins.push(number),
                PinResult::Failed { seed, faults, outcome } => {
                    return Err(self.report(seed, &faults, *outcome, Some(number)));
                }
            }
        }
        for seed in seeds {
            let calm = self.passes(seed, Lock::Client, &[])?;
            let lock = self.lock_of(&calm);
            let limits = Limits::new(&self.seeds, &self.config, lock, &calm);
            let faults = limits.as_ref().map_or_else(Vec::new, |limits| draw::faults(seed, limits));
            let outcome = self.passes(seed, lock, &faults)?;
            if coverage.seeds() == 0 {
                let again = self.passes(seed, lock, &faults)?;
                coverage.difference = Difference::between(&outcome, &again).map(|it| (seed, it));
            }
            coverage.add(&outcome);
            if let Some(limits) = limits {
                self.play_aimed(seed, limits, &mut coverage)?;
            }
        }
        let reason = if !coverage.has_lock() {
            "the test never acquired a lock under faults; take one with the client of a `Sim::process`, \
             or leave that client alone and let a process store a key with a TTL"
        } else if !coverage.aimed.has_requests() {
            "the test has called `Sim::end_faults` before its first request; call it after the work has begun"
        } else if !coverage.has_faults() && !is_replay {
            "no fault began before the test ended; run more seeds, or switch fewer kinds off"
        } else {
            return Ok(coverage);
        };
        Err(Failure::NotTested(reason.to_owned()))
    }

    /// A test with Leasehold's lock may have a cache, and take no lock in some of its seeds.
    pub(super) fn lock_of(&self, calm: &Outcome) -> Lock {
        let survey =
            || (0..SURVEYED_SEEDS).any(|seed| self.run(seed, Lock::Client, &[]).uses_client);
        if calm.uses_client || calm.ttls.is_empty() || *self.uses_client.get_or_init(survey) {
            Lock::Client
        } else {
            Lock::Other
        }
    }

    pub(super) fn passes(
        &self,
        seed: u64,
        lock: Lock,
        faults: &[Fault],
    ) -> Result<Outcome, Failure> {
        let outcome = self.run(seed, lock, faults);
        if outcome.problem.is_none() {
            Ok(outcome)
        } else {
            Err(self.report(seed, faults, outcome, None))
        }
    }

    /// Repeats and reduces a run that has a problem.
    fn report(
        &self,
        seed: u64,
        faults: &[Fault],
        outcome: Outcome,
        from_pin: Option<usize>,
    ) -> Failure {
        let Some(problem) = outcome.problem.clone() else { unreachable!("the run has failed") };
        if matches!(problem, Problem::Thread | Problem::Sockets(_) | Problem::RealClient) {
            // None depends on the faults, and the next run would be different.
            return Failure::NotTested(format!("in seed {seed}, {problem}"));
        }
        let mut difference = None;
        // Whether the words of the failure differ from run to run.
        let has_ids = Cell::new(false);
        let mut recurs = |run: &Outcome, faults: &[Fault]| {
            let again = self.run(seed, run.lock, faults);
            has_ids.set(
                has_ids.get() || again.problem.as_ref().is_some_and(|it| !it.is_like(&problem)),
            );
            difference = difference.take().or_else(|| Difference::between(run, &again));
            run.recurs_in(&again).then_some(again)
        };
        // A run that ends at a limit is slow.
        let repetitions = if problem.is_limit() { 1 } else { REPETITIONS };
        let is_steady = (0..repetitions).all(|_| recurs(&outcome, faults).is_some());
        let calm =
            if faults.is_empty() { outcome.clone() } else { self.run(seed, Lock::Client, &[]) };
        // A pin has been reduced already.
        let reduced = (is_steady && from_pin.is_none()).then(|| {
            let is_same = |other: &Problem| {
                other.is_like(&problem) || (has_ids.get() && other.has_source_of(&problem))
            };
            let reduced = self.reduce(seed, &is_same, &calm, faults.to_vec(), outcome.clone());
            announce_last_run(seed);
            // In a run without any request, a fault has none to be stated by.
            let pin = reduced.pin.filter(|pin| pin.to_string().parse::<Pin>().is_ok());
            Some((recurs(&reduced.outcome, &reduced.faults)?, pin))
        });
        let reduced = reduced.flatten();
        let (injected, is_reduced) = (outcome.injected.len(), reduced.is_some());
        let (mut run, pin) = reduced.unwrap_or((outcome, None));
        // A key that a fault has left without its TTL is still a lock.
        run.history.leases.extend(calm.history.leases);
        Failure::Failed(Box::new(FailedRun {
            seed,
            from_pin,
            pin,
            problem: run.problem.unwrap_or(problem),
            at_ms: run.end_ms,
            faults: run.injected,
            injected,
            history: run.history,
            is_repeatable: is_steady,
            is_reduced,
            difference,
        }))
    }
}

#[expect(clippy::print_stdout, reason = "it belongs between the lines that the test prints")]
fn announce_last_run(seed: u64) {
    println!("--- the reported run of seed {seed} starts here ---");
}
