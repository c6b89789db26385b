//! Runs many seeds on several threads. The results don't depend on the number of threads.

use std::ops::Range;

use crate::plan::Plan;
use crate::run::simulate;
use crate::stats::Stats;

/// The number of seeds that a thread runs before it adds up its results.
const CHUNK: u64 = 16;

/// The results of a range of seeds.
pub type Results = leasehold_sim::Results<Stats>;

/// Runs `seeds` on several threads. `should_continue` is called with the results so far. If it returns
/// false, the campaign ends, with the results of a prefix of `seeds`.
pub fn campaign(
    seeds: Range<u64>,
    threads: usize,
    should_continue: &(dyn Fn(&Results) -> bool + Sync),
) -> Results {
    let run = |seeds: Range<u64>, results: &mut Results| {
        for seed in seeds {
            let outcome = simulate(&Plan::from_seed(seed));
            results.count(!outcome.violations.is_empty(), outcome.digest, &outcome.stats);
        }
    };
    Results::collect((), seeds, (CHUNK, threads), &run, should_continue)
}
