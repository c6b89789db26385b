//! Runs many seeds on several threads. The results don't depend on the number of threads.

use std::ops::Range;

use leasehold_protocol::Mutant;
use serde::{Deserialize, Serialize};

use crate::plan::Plan;
use crate::run::simulate;
use crate::stats::Stats;

/// The number of seeds that a thread runs before it adds up its results.
const CHUNK: u64 = 16;

/// The results of a range of seeds.
pub type Results = leasehold_sim::Results<Stats>;

/// What determines a run, apart from its seed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Options {
    /// The defect in the state machine of every client, if any.
    #[serde(with = "leasehold_sim::mutant_by_name")]
    pub mutant: Option<Mutant>,
}

impl Options {
    /// The plan of a seed with these options.
    pub fn plan(self, seed: u64) -> Plan {
        Plan { mutant: self.mutant, ..Plan::from_seed(seed) }
    }
}

/// Runs `seeds` on several threads. `should_continue` is called with the results so far. If it returns
/// false, the campaign ends, with the results of a prefix of `seeds`.
pub fn campaign(
    seeds: Range<u64>,
    options: Options,
    threads: usize,
    should_continue: &(dyn Fn(&Results) -> bool + Sync),
) -> Results {
    let run = |seeds: Range<u64>, results: &mut Results| {
        for seed in seeds {
            let outcome = simulate(&options.plan(seed));
            results.count(!outcome.violations.is_empty(), outcome.digest, &outcome.stats);
        }
    };
    Results::collect(options, seeds, (CHUNK, threads), &run, should_continue)
}
