//! Runs many seeds on several threads. The results don't depend on the number of threads.

use std::fmt::Debug;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};

use serde::de::{DeserializeOwned, Error};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::event_queue::EventQueue;
use crate::options::Options;
use crate::plan::Plan;
use crate::simulate_plan_in;
use crate::stats::Stats;

/// The number of seeds that a thread runs before it adds up its results.
const CHUNK: u64 = 64;

/// The number of seeds from which on the expected faults and situations must have occurred.
pub const ENOUGH_SEEDS: u64 = 1_000;

/// The same for those that a thousand seeds meet fewer than about twenty times, and may miss by chance.
pub const ENOUGH_FOR_RARE: u64 = 20_000;

/// What a simulator counts in its runs.
pub trait Statistics: Default + Send {
    /// What determines a run, apart from its seed.
    type Options: Copy + Debug + Default + Eq + Serialize + DeserializeOwned + Send + Sync;

    /// Whether stored results have no field for these options.
    fn leaves_out(_options: &Self::Options) -> bool {
        false
    }

    /// Adds the statistics of other runs.
    fn add(&mut self, other: &Self);

    /// The faults and situations that so many `runs` should have covered, but did not.
    fn not_covered(&self, options: &Self::Options, runs: u64) -> Vec<&'static str>;

    /// The fault that the options ask for, if no run has had it. That counts however few the runs.
    fn untried(&self, _options: &Self::Options) -> Option<&'static str> {
        None
    }

    /// Whether results of format 1 could count the fault or situation that
    /// [`not_covered`](Self::not_covered) calls `name`.
    fn is_in_format_1(_name: &str) -> bool {
        true
    }
}

/// The results of a range of seeds. They can be written as JSON and [merged](Results::merge) later.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Results<S: Statistics = Stats> {
    /// The version of this program. Another version may run a seed differently.
    pub version: String,
    #[serde(default, skip_serializing_if = "S::leaves_out")]
    pub options: S::Options,
    /// The seeds that were run.
    pub seeds: Range<u64>,
    /// How many of these seeds are missing between merged results.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub skipped: u64,
    /// The number of seeds that broke a property.
    pub failed: u64,
    /// The sum of the hashes of all runs. It only depends on the seeds, the options and the
    /// version.
    #[serde(flatten, serialize_with = "write_digest", deserialize_with = "read_digest")]
    pub digest: u64,
    /// The statistics over all runs.
    pub stats: S,
    /// The duration in milliseconds. Merging adds up the durations.
    pub elapsed_ms: u64,
}

fn is_zero(number: &u64) -> bool {
    *number == 0
}

/// Writes the digest in hexadecimal, because JavaScript would round the number.
fn write_digest<S: Serializer>(digest: &u64, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_map([("digest_hex", format!("{digest:016x}"))])
}

/// Reads the digest. Results that were stored up to 0.1.7 may have it only as a number.
fn read_digest<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
    #[derive(Deserialize)]
    struct Stored {
        digest_hex: Option<String>,
        digest: Option<u64>,
    }

    let Stored { digest_hex, digest } = Stored::deserialize(deserializer)?;
    let Some(hex) = digest_hex else {
        return digest.ok_or_else(|| Error::missing_field("digest_hex"));
    };
    u64::from_str_radix(&hex, 16)
        .map_err(|_| Error::custom(format!("the digest {hex:?} is not a hexadecimal number")))
}

/// Why results cannot be merged.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum MergeError {
    /// They come from different versions or options.
    #[error("seeds {first:?} and {second:?} were run by different versions or with other options")]
    Different {
        /// The seeds of one result.
        first: Range<u64>,
        /// The seeds of the other.
        second: Range<u64>,
    },
    /// Some seeds are missing or counted twice.
    #[error(
        "seeds {first:?} and {second:?} are not adjacent: give each seed once, and run those that are missing"
    )]
    NotAdjacent {
        /// The lower seeds.
        first: Range<u64>,
        /// The higher seeds.
        second: Range<u64>,
    },
}

impl<S: Statistics> Results<S> {
    fn none(options: S::Options, from: u64) -> Self {
        Results {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            options,
            seeds: from..from,
            skipped: 0,
            failed: 0,
            digest: 0,
            stats: S::default(),
            elapsed_ms: 0,
        }
    }

    /// Adds the run of the next seed.
    pub fn count(&mut self, has_failed: bool, digest: u64, stats: &S) {
        self.seeds.end += 1;
        self.failed += u64::from(has_failed);
        self.digest = self.digest.wrapping_add(digest);
        self.stats.add(stats);
    }

    /// Adds the results of other seeds. The range grows by their number.
    fn add(&mut self, other: &Self) {
        self.seeds.end = self.seeds.end.saturating_add(other.runs());
        self.failed = self.failed.saturating_add(other.failed);
        self.digest = self.digest.wrapping_add(other.digest);
        self.stats.add(&other.stats);
        self.elapsed_ms = self.elapsed_ms.saturating_add(other.elapsed_ms);
    }

    /// The number of seeds that were run.
    pub fn runs(&self) -> u64 {
        self.seeds.end.saturating_sub(self.seeds.start).saturating_sub(self.skipped)
    }

    /// Adds the results of higher seeds. Those in between count as [`skipped`](Self::skipped).
    ///
    /// # Errors
    /// The versions or options differ, or the seeds overlap.
    pub fn merge(mut self, next: &Self) -> Result<Self, MergeError> {
        let (first, second) = (self.seeds.clone(), next.seeds.clone());
        if (&self.version, &self.options) != (&next.version, &next.options) {
            return Err(MergeError::Different { first, second });
        }
        if first.end > second.start || second.is_empty() {
            return Err(MergeError::NotAdjacent { first, second });
        }
        self.add(next);
        self.skipped = self.skipped.saturating_add(second.end - self.seeds.end);
        self.seeds.end = second.end;
        Ok(self)
    }

    /// Returns the faults, reports and dangerous situations that these seeds should have covered,
    /// but did not. Returns nothing if a run failed, because failing runs end early.
    pub fn not_covered(&self) -> Vec<&'static str> {
        if self.failed == 0 {
            self.stats.not_covered(&self.options, self.runs())
        } else {
            Vec::new()
        }
    }

    /// Passes `seeds` to `run` in chunks of this size, on several threads. `run` [counts](Self::count)
    /// each seed. If `should_continue` returns false, the results are those of a prefix of `seeds`.
    pub fn collect(
        options: S::Options,
        seeds: Range<u64>,
        (size, threads): (u64, usize),
        run: &(dyn Fn(Range<u64>, &mut Self) + Sync),
        should_continue: &(dyn Fn(&Self) -> bool + Sync),
    ) -> Self {
        let total = Mutex::new(Self::none(options, seeds.start));
        for_each_chunk(seeds, size, threads, &|seeds| {
            let mut chunk = Self::none(options, seeds.start);
            run(seeds, &mut chunk);
            let mut total = total.lock().unwrap_or_else(PoisonError::into_inner);
            total.add(&chunk);
            should_continue(&total)
        });
        total.into_inner().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Runs `seeds` on several threads. `should_continue` is called with the results so far.
/// If it returns false, the campaign ends, with the results of a prefix of `seeds`.
pub fn campaign(
    seeds: Range<u64>,
    options: &Options,
    threads: usize,
    should_continue: &(dyn Fn(&Results) -> bool + Sync),
) -> Results {
    campaign_of(&|seed| Plan::from_seed(seed, options), seeds, options, threads, should_continue)
}

/// The same with the plans that `plan` makes of the seeds.
pub(crate) fn campaign_of(
    plan: &(dyn Fn(u64) -> Plan + Sync),
    seeds: Range<u64>,
    options: &Options,
    threads: usize,
    should_continue: &(dyn Fn(&Results) -> bool + Sync),
) -> Results {
    let run = |seeds: Range<u64>, results: &mut Results| {
        let mut queue = EventQueue::default();
        for seed in seeds {
            let outcome = simulate_plan_in(&plan(seed), &mut queue);
            results.count(!outcome.broken.is_empty(), outcome.hash, &outcome.stats);
        }
    };
    Results::collect(*options, seeds, (CHUNK, threads), &run, should_continue)
}

/// Divides `seeds` into chunks of this size and passes them to `run`, on several threads. Once `run`
/// returns false, no more chunks are started. Those that were started are a prefix of `seeds`, and all
/// of them are finished.
pub fn for_each_chunk(
    seeds: Range<u64>,
    size: u64,
    threads: usize,
    run: &(dyn Fn(Range<u64>) -> bool + Sync),
) {
    let (next, over) = (AtomicU64::new(0), AtomicBool::new(false));
    let work = || {
        while !over.load(Ordering::Relaxed) {
            let before = next.fetch_add(1, Ordering::Relaxed).saturating_mul(size);
            let from = seeds.start.saturating_add(before);
            let to = seeds.end.min(from.saturating_add(size));
            if from >= to {
                break;
            }
            if !run(from..to) {
                over.store(true, Ordering::Relaxed);
            }
        }
    };
    std::thread::scope(|scope| {
        (1..threads).for_each(|_| {
            scope.spawn(work);
        });
        work();
    });
}
