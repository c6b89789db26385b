//! Counts what happened in one run or in many.

use leasehold_sim::{Counter, ENOUGH_FOR_RARE, ENOUGH_SEEDS, Statistics};
use serde::{Deserialize, Serialize};
use strum::{IntoStaticStr, VariantArray};

use crate::campaign::Options;
use crate::deployment::history::Cause;
use crate::fault::FaultKind;
use crate::monitor::ViolationKind;

/// What happened to a request or a client. A campaign must cover all of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[derive(IntoStaticStr, VariantArray)]
pub enum Situation {
    #[strum(serialize = "lock acquired")]
    Acquired,
    #[strum(serialize = "several keys acquired at once")]
    SeveralAcquired,
    #[strum(serialize = "fencing token used")]
    Fenced,
    #[strum(serialize = "single attempt denied")]
    Denied,
    #[strum(serialize = "lock in use within the client")]
    Occupied,
    #[strum(serialize = "not acquired in time")]
    TimedOut,
    #[strum(serialize = "client ended before the lock was acquired")]
    Closed,
    #[strum(serialize = "lock renewed by its holder")]
    Extended,
    #[strum(serialize = "lock not renewed by its holder")]
    ExtendFailed,
    #[strum(serialize = "lock lost")]
    Lost,
    #[strum(serialize = "lock released")]
    Released,
    #[strum(serialize = "release not acknowledged by all nodes")]
    Unsettled,
    #[strum(serialize = "guard dropped")]
    Dropped,
    #[strum(serialize = "future dropped")]
    Cancelled,
    #[strum(serialize = "work finished under with_lock")]
    Finished,
    #[strum(serialize = "work stopped under with_lock")]
    Stopped,
    #[strum(serialize = "client could not connect at first")]
    Unreachable,
    #[strum(serialize = "client process paused")]
    Paused,
    #[strum(serialize = "client shut down")]
    Shutdown,
    #[strum(serialize = "client process killed")]
    Crashed,
    #[strum(serialize = "client checked after the faults")]
    Checked,
    #[strum(serialize = "run with Sentinels")]
    Sentinel,
    #[strum(serialize = "run with a cluster")]
    Cluster,
    #[strum(serialize = "run in which clients wait for replicas")]
    Wait,
    #[strum(serialize = "lock handed over")]
    HandedOver,
    #[strum(serialize = "lock released instead of handed over")]
    NotHandedOver,
    #[strum(serialize = "ticket adopted")]
    Adopted,
    #[strum(serialize = "ticket not adopted")]
    NotAdopted,
    #[strum(serialize = "race for a free lock")]
    Race,
    #[strum(serialize = "outage after a grant by a bare majority")]
    BareMajority,
    #[strum(serialize = "ticket tried again after an outage")]
    CutOffAdopter,
    #[strum(serialize = "ticket tried during a slot move")]
    AdoptionInSlotMove,
    #[strum(serialize = "lease missing after a failover")]
    LossyFailover,
    #[strum(serialize = "lease missing after a restart")]
    LossyRestart,
    #[strum(serialize = "new primary without enough replicas")]
    NoReplicas,
}

impl Situation {
    /// What output calls it.
    pub fn name(self) -> &'static str {
        self.into()
    }
}

/// What a thousand seeds may miss by chance.
const RARE: [Situation; 4] =
    [Situation::Unreachable, Situation::NotHandedOver, Situation::ExtendFailed, Situation::Stopped];

/// The statistics of one run, or the sum over several runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Stats {
    /// The virtual time, in milliseconds.
    pub virtual_ms: u64,
    /// The injected faults.
    pub faults: Counter<FaultKind>,
    /// What happened to requests and clients.
    pub situations: Counter<Situation>,
    /// The runs with each kind of violation.
    pub violations: Counter<ViolationKind>,
    /// The runs with two holders that the documentation predicts, by cause.
    #[serde(default)]
    pub predicted_overlaps: Counter<Cause>,
    /// The same for fencing tokens that were repeated or decreased.
    #[serde(default)]
    pub predicted_tokens: Counter<Cause>,
}

impl Statistics for Stats {
    type Options = Options;

    fn leaves_out(options: &Options) -> bool {
        *options == Options::default()
    }

    fn add(&mut self, other: &Stats) {
        self.virtual_ms = self.virtual_ms.saturating_add(other.virtual_ms);
        self.faults.add(&other.faults);
        self.situations.add(&other.situations);
        self.violations.add(&other.violations);
        self.predicted_overlaps.add(&other.predicted_overlaps);
        self.predicted_tokens.add(&other.predicted_tokens);
    }

    fn not_covered(&self, _: &Options, runs: u64) -> Vec<&'static str> {
        if runs < ENOUGH_SEEDS {
            return Vec::new();
        }
        let faults = FaultKind::VARIANTS.iter().copied().filter(|kind| kind.is_assumed());
        let faults = faults.filter(|&kind| self.faults.of(kind) == 0).map(FaultKind::name);
        // Results without any episode come from a release that had none.
        let (earlier, of_episodes) = Situation::VARIANTS.split_at(Situation::Race as usize);
        let has_episodes = of_episodes.iter().any(|&situation| self.situations.of(situation) > 0);
        let expected = if has_episodes { Situation::VARIANTS } else { earlier };
        let situations = expected.iter().copied().filter(|&it| self.situations.of(it) == 0);
        let situations = situations.filter(|it| runs >= ENOUGH_FOR_RARE || !RARE.contains(it));
        faults.chain(situations.map(Situation::name)).collect()
    }

    fn is_in_format_1(name: &str) -> bool {
        // Both tables grow only at their ends.
        let faults = &FaultKind::VARIANTS[..=FaultKind::Jump as usize];
        let situations = &Situation::VARIANTS[..=Situation::Checked as usize];
        faults.iter().any(|fault| fault.name() == name)
            || situations.iter().any(|situation| situation.name() == name)
    }
}
