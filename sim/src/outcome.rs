//! The outcome of one run.

use leasehold_world::{Property, Settings};

use crate::lease_stats::LeaseStats;
use crate::stats::Stats;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Broken {
    pub property: Property,
    /// The first step that broke the property, counted from 1.
    pub step: u32,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    pub seed: u64,
    /// The settings of the world.
    pub settings: Settings,
    pub steps: u32,
    /// A hash of the seed and all steps.
    pub hash: u64,
    /// The broken properties, in the order in which they broke.
    pub broken: Vec<Broken>,
    pub stats: Stats,
    /// How long leases were held, in a [long run](crate::LongRun).
    pub leases: LeaseStats,
}

/// A run with its steps, as written to trace files.
pub(crate) struct Recording {
    pub(crate) outcome: Outcome,
    pub(crate) steps: Vec<String>,
}
