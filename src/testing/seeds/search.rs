//! Runs seeds until one fails, and reduces its faults.

use std::cell::Cell;
use std::sync::{Arc, Mutex, OnceLock};

use super::difference::Difference;
use super::draw::Lock;
use super::failure::{FailedRun, Failure, Problem};
use super::fault::Fault;
use super::run::Outcome;
use super::watchdog::Progress;
use super::{Coverage, Seeds, Sim, TestResult, clocks, draw};
use crate::protocol::Config;

/// How often a failure must recur. One that depends on the toss of a coin does so once in 1,024 times.
const REPETITIONS: usize = 10;

/// So many seeds show whether a test ever takes the client of a process.
const SURVEYED_SEEDS: u64 = 20;

pub(super) struct Search<F> {
    pub(super) seeds: Seeds,
    pub(super) config: Config,
    pub(super) progress: Arc<Progress>,
    /// Runs may have threads of their own.
    pub(super) test: Mutex<F>,
    pub(super) has_seeded_clocks: bool,
    uses_client: OnceLock<bool>,
    #[cfg(all(unix, feature = "testing-data"))]
    pub(super) sockets: Arc<super::sockets::Sockets>,
}

impl<F: Fn(Sim) -> R + Send, R: Future<Output = TestResult>> Search<F> {
    pub(super) fn new(seeds: Seeds, config: Config, progress: Arc<Progress>, test: F) -> Search<F> {
        Search {
            seeds,
            config,
            progress,
            test: Mutex::new(test),
            has_seeded_clocks: clocks::are_seeded(),
            uses_client: OnceLock::new(),
            #[cfg(all(unix, feature = "testing-data"))]
            sockets: Arc::default(),
        }
    }

    pub(super) fn check(&self, replayed: Option<u64>) -> Result<Coverage, Failure> {
        let mut coverage = Coverage::new(&self.seeds, &self.config);
        let all = self.seeds.range.start..=self.seeds.range.end - 1;
        for seed in replayed.map_or(all, |seed| seed..=seed) {
            let calm = self.passes(seed, Lock::Client, &[])?;
            let lock = self.lock_of(&calm);
            let faults = draw::faults(seed, &self.seeds, &self.config, lock, &calm);
            let outcome = self.passes(seed, lock, &faults)?;
            if coverage.seeds() == 0 {
                let again = self.passes(seed, lock, &faults)?;
                coverage.difference = Difference::between(&outcome, &again).map(|it| (seed, it));
            }
            coverage.add(&outcome);
        }
        let reason = if !coverage.has_lock() {
            "the test never acquired a lock under faults; take one with the client of a `Sim::process`, \
             or leave that client alone and let a process store a key with a TTL"
        } else if coverage.faults() == 0 && replayed.is_none() {
            "no fault began before the test ended; run more seeds, or switch fewer kinds off"
        } else {
            return Ok(coverage);
        };
        Err(Failure::NotTested(reason.to_owned()))
    }

    /// A test with Leasehold's lock may have a cache, and take no lock in some of its seeds.
    fn lock_of(&self, calm: &Outcome) -> Lock {
        let survey =
            || (0..SURVEYED_SEEDS).any(|seed| self.run(seed, Lock::Client, &[]).uses_client);
        if calm.uses_client || calm.ttls.is_empty() || *self.uses_client.get_or_init(survey) {
            Lock::Client
        } else {
            Lock::Other
        }
    }

    fn passes(&self, seed: u64, lock: Lock, faults: &[Fault]) -> Result<Outcome, Failure> {
        let outcome = self.run(seed, lock, faults);
        let Some(problem) = outcome.problem.clone() else { return Ok(outcome) };
        if matches!(problem, Problem::Thread | Problem::Sockets(_) | Problem::RealClient) {
            // None depends on the faults, and the next run would be different.
            return Err(Failure::NotTested(format!("in seed {seed}, {problem}")));
        }
        let mut difference = None;
        // Whether the words of the failure differ from run to run.
        let has_ids = Cell::new(false);
        let mut recurs = |run: &Outcome, faults: &[Fault]| {
            let again = self.run(seed, lock, faults);
            has_ids.set(
                has_ids.get() || again.problem.as_ref().is_some_and(|it| !it.is_like(&problem)),
            );
            difference = difference.take().or_else(|| Difference::between(run, &again));
            run.recurs_in(&again).then_some(again)
        };
        // A run that ends at a limit is slow.
        let repetitions = if problem.is_limit() { 1 } else { REPETITIONS };
        let is_steady = (0..repetitions).all(|_| recurs(&outcome, faults).is_some());
        let reduced = is_steady.then(|| {
            let is_same = |other: &Problem| {
                other.is_like(&problem) || (has_ids.get() && other.has_source_of(&problem))
            };
            let (fewer, reduced) = self.reduce(seed, is_same, faults.to_vec(), outcome.clone());
            announce_last_run(seed);
            recurs(&reduced, &fewer)
        });
        let reduced = reduced.flatten();
        let (injected, is_reduced) = (outcome.injected.len(), reduced.is_some());
        let run = reduced.unwrap_or(outcome);
        Err(Failure::Failed(Box::new(FailedRun {
            seed,
            problem: run.problem.unwrap_or(problem),
            at_ms: run.end_ms,
            faults: run.injected,
            injected,
            history: run.history,
            is_repeatable: is_steady,
            is_reduced,
            difference,
        })))
    }

    /// Leaves out faults until the test needs each of the others to fail in the same way.
    fn reduce(
        &self,
        seed: u64,
        is_same: impl Fn(&Problem) -> bool,
        mut faults: Vec<Fault>,
        mut outcome: Outcome,
    ) -> (Vec<Fault>, Outcome) {
        while faults.len() > 1 {
            // Any fault shifts the timing of what follows, which can make it seem needed. So try each
            // alone first.
            let alone = faults.iter().map(|fault| vec![fault.clone()]);
            let all_but_one =
                (0..faults.len()).map(|at| [&faults[..at], &faults[at + 1..]].concat());
            let smaller = alone.chain(all_but_one).find_map(|fewer| {
                let outcome = self.run(seed, outcome.lock, &fewer);
                is_same(outcome.problem.as_ref()?).then_some((fewer, outcome))
            });
            let Some(smaller) = smaller else { break };
            (faults, outcome) = smaller;
        }
        (faults, outcome)
    }
}

#[expect(clippy::print_stdout, reason = "it belongs between the lines that the test prints")]
fn announce_last_run(seed: u64) {
    println!("--- the reported run of seed {seed} starts here ---");
}
