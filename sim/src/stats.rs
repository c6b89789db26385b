//! Statistics of one run, or the sum over several runs.

use std::collections::BTreeMap;

use leasehold_protocol::LossCause;
use leasehold_world::{Property, Report};
use serde::{Deserialize, Serialize};
use strum::{IntoStaticStr, VariantArray};

use crate::campaign::Statistics;
use crate::cause::Cause;
use crate::coverage::not_covered;
use crate::fault::Fault;
use crate::options::Options;

/// The kind of a [`Report`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[derive(IntoStaticStr, VariantArray)]
pub enum ReportKind {
    /// The lock was acquired.
    #[strum(serialize = "acquired")]
    Acquired,
    /// The lock was not acquired.
    #[strum(serialize = "denied")]
    Denied,
    /// A renewal succeeded.
    #[strum(serialize = "extended")]
    Extended,
    /// A renewal failed because too few nodes answered.
    #[strum(serialize = "renewal failed")]
    RenewalFailed,
    /// The error "lock already taken".
    #[strum(serialize = "lock already taken")]
    AlreadyTaken,
    /// The lease expired before a renewal succeeded.
    #[strum(serialize = "lost: expired")]
    LostExpired,
    /// A quorum of nodes no longer stores the key.
    #[strum(serialize = "lost: gone")]
    LostGone,
    /// A quorum of nodes no longer stores the key, and another client's value was seen.
    #[strum(serialize = "lost: taken")]
    LostTaken,
    /// The lock was released.
    #[strum(serialize = "released")]
    Released,
    /// The lock was released, but not every node acknowledged it in time.
    #[strum(serialize = "released, unsettled")]
    Unsettled,
    /// The lease was handed over.
    #[strum(serialize = "handed over")]
    HandedOver,
}

impl ReportKind {
    /// What output calls it.
    pub fn name(self) -> &'static str {
        self.into()
    }

    pub fn of<I>(report: &Report<I>) -> ReportKind {
        match report {
            Report::Acquired { .. } => ReportKind::Acquired,
            Report::Denied { .. } => ReportKind::Denied,
            Report::Extended { .. } => ReportKind::Extended,
            Report::RenewalFailed => ReportKind::RenewalFailed,
            Report::AlreadyTaken => ReportKind::AlreadyTaken,
            Report::Lost(LossCause::Expired | LossCause::HeldTooLong) => ReportKind::LostExpired,
            Report::Lost(LossCause::Gone) => ReportKind::LostGone,
            Report::Lost(LossCause::Taken) => ReportKind::LostTaken,
            Report::Released { unsettled } if unsettled.is_empty() => ReportKind::Released,
            Report::Released { .. } => ReportKind::Unsettled,
            Report::HandedOver => ReportKind::HandedOver,
        }
    }

    /// Whether the report says that a lease was lost. Only the library's protocol reports this.
    pub fn is_loss(self) -> bool {
        matches!(self, ReportKind::LostExpired | ReportKind::LostGone | ReportKind::LostTaken)
    }
}

/// How often something happened.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Count {
    pub times: u64,
    /// The lowest seed in which it happened.
    pub first_seed: u64,
}

/// Counts by kind. Kinds that never happened are absent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Counter<K: Ord>(BTreeMap<K, Count>);

impl<K: Ord> Default for Counter<K> {
    fn default() -> Self {
        Counter(BTreeMap::new())
    }
}

impl<K: Ord + Copy> Counter<K> {
    /// Counts one more `kind`, in `seed`.
    pub fn count(&mut self, kind: K, seed: u64) {
        self.0.entry(kind).or_insert(Count { times: 0, first_seed: seed }).times += 1;
    }

    /// How often `kind` happened.
    pub fn of(&self, kind: K) -> u64 {
        self.0.get(&kind).map_or(0, |count| count.times)
    }

    /// All counts, in the order of the kinds.
    pub fn iter(&self) -> impl Iterator<Item = (K, Count)> + '_ {
        self.0.iter().map(|(&kind, &count)| (kind, count))
    }

    /// Adds the counts of other seeds.
    pub fn add(&mut self, other: &Counter<K>) {
        for (kind, count) in other.iter() {
            let sum = self.0.entry(kind).or_insert(Count { times: 0, ..count });
            sum.times = sum.times.saturating_add(count.times);
            sum.first_seed = sum.first_seed.min(count.first_seed);
        }
    }
}

/// Statistics of one run, or the sum over several runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Stats {
    pub steps: u64,
    /// The virtual time, in microseconds.
    pub virtual_us: u64,
    /// The injected faults.
    pub faults: Counter<Fault>,
    /// What clients reported to their users.
    pub reports: Counter<ReportKind>,
    /// For each property, the runs in which the situation that endangers it occurred.
    pub coverage: Counter<Property>,
    /// The runs that broke each property.
    pub broken: Counter<Property>,
    /// The root causes of "lock already taken" errors.
    pub already_taken: Counter<Cause>,
    /// The root causes of lost leases.
    pub lost: Counter<Cause>,
    /// Whether the calm phase of some run had too many steps, and was cut off.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_unfinished_calm: bool,
}

impl Statistics for Stats {
    type Options = Options;

    fn not_covered(&self, options: &Options, runs: u64) -> Vec<&'static str> {
        not_covered(self, options, runs)
    }

    fn untried(&self, options: &Options) -> Option<&'static str> {
        options.profile.main_fault().filter(|fault| self.faults.of(*fault) == 0).map(Fault::name)
    }

    fn add(&mut self, other: &Stats) {
        self.steps = self.steps.saturating_add(other.steps);
        self.virtual_us = self.virtual_us.saturating_add(other.virtual_us);
        self.faults.add(&other.faults);
        self.reports.add(&other.reports);
        self.coverage.add(&other.coverage);
        self.broken.add(&other.broken);
        self.already_taken.add(&other.already_taken);
        self.lost.add(&other.lost);
        self.has_unfinished_calm |= other.has_unfinished_calm;
    }
}
