//! Runs seeds until one fails, and reduces its faults.

use std::sync::Arc;

use super::failure::{FailedRun, Failure, Problem};
use super::fault::Fault;
use super::run::Outcome;
use super::watchdog::Progress;
use super::{Coverage, Seeds, Sim, TestResult, draw};
use crate::protocol::Config;

/// How often a failure must recur. One that depends on the toss of a coin does so once in 1,024 times.
const REPETITIONS: usize = 10;

pub(super) struct Search<F> {
    pub(super) seeds: Seeds,
    pub(super) config: Config,
    pub(super) progress: Arc<Progress>,
    pub(super) test: F,
    #[cfg(all(unix, feature = "testing-data"))]
    pub(super) sockets: Arc<super::sockets::Sockets>,
}

impl<F: Fn(Sim) -> R, R: Future<Output = TestResult>> Search<F> {
    pub(super) fn new(seeds: Seeds, config: Config, progress: Arc<Progress>, test: F) -> Search<F> {
        Search {
            seeds,
            config,
            progress,
            test,
            #[cfg(all(unix, feature = "testing-data"))]
            sockets: Arc::default(),
        }
    }

    pub(super) fn check(&self, replayed: Option<u64>) -> Result<Coverage, Failure> {
        let mut coverage = Coverage::new(&self.seeds, &self.config);
        let all = self.seeds.range.start..=self.seeds.range.end - 1;
        for seed in replayed.map_or(all, |seed| seed..=seed) {
            let calm = self.passes(seed, Vec::new())?;
            let faults = draw::faults(seed, &self.seeds, &self.config, &calm);
            coverage.add(&self.passes(seed, faults)?);
        }
        let reason = if coverage.leases() == 0 {
            "the test never acquired a lock under faults; take one with the client of a `Sim::process`"
        } else if coverage.faults() == 0 && replayed.is_none() {
            "no fault began before the test ended; run more seeds, or switch fewer kinds off"
        } else {
            return Ok(coverage);
        };
        Err(Failure::NotTested(reason.to_owned()))
    }

    fn passes(&self, seed: u64, faults: Vec<Fault>) -> Result<Outcome, Failure> {
        let outcome = self.run(seed, &faults);
        let Some(problem) = outcome.problem.clone() else { return Ok(outcome) };
        if matches!(problem, Problem::Thread | Problem::Sockets(_)) {
            // Neither depends on the faults, and the next run would be different.
            return Err(Failure::NotTested(format!("in seed {seed}, {problem}")));
        }
        let injected = outcome.injected.len();
        let report = |run: Outcome, is_repeatable| {
            Failure::Failed(Box::new(FailedRun {
                seed,
                problem: run.problem.unwrap_or(problem.clone()),
                at_ms: run.end_ms,
                faults: run.injected,
                injected,
                history: run.history,
                is_repeatable,
            }))
        };
        // A run that ends at a limit is slow.
        let repetitions = if problem.is_limit() { 0 } else { REPETITIONS };
        if (0..repetitions).any(|_| self.run(seed, &faults) != outcome) {
            return Err(report(outcome, false));
        }
        let (faults, reduced) = self.reduce(seed, &problem, faults, outcome);
        announce_last_run(seed);
        let is_repeatable = self.run(seed, &faults) == reduced;
        Err(report(reduced, is_repeatable))
    }

    /// Leaves out faults until the test needs each of the others to fail in the same way.
    fn reduce(
        &self,
        seed: u64,
        problem: &Problem,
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
                let outcome = self.run(seed, &fewer);
                outcome.problem.as_ref()?.is_like(problem).then_some((fewer, outcome))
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
