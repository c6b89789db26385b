//! Counts what happened in one run or in many.

use leasehold_sim::{Counter, ENOUGH_FOR_RARE, ENOUGH_SEEDS, Statistics};
use leasehold_world::enum_table;
use serde::{Deserialize, Serialize};
use strum::VariantArray;

use crate::campaign::Options;
use crate::deployment::history::Cause;
use crate::fault::FaultKind;
use crate::monitor::ViolationKind;

enum_table! {
    /// What happened to a request or a client. A campaign must cover all of them.
    Situation;

    Acquired "lock acquired";
    SeveralAcquired "several keys acquired at once";
    Fenced "fencing token used";
    Denied "single attempt denied";
    Occupied "lock in use within the client";
    TimedOut "not acquired in time";
    Closed "client ended before the lock was acquired";
    Extended "lock renewed by its holder";
    ExtendFailed "lock not renewed by its holder";
    Lost "lock lost";
    Released "lock released";
    Unsettled "release not acknowledged by all nodes";
    Dropped "guard dropped";
    Cancelled "future dropped";
    Finished "work finished under with_lock";
    Stopped "work stopped under with_lock";
    Unreachable "client could not connect at first";
    Paused "client process paused";
    Shutdown "client shut down";
    Crashed "client process killed";
    Checked "client checked after the faults";
    Sentinel "run with Sentinels";
    Cluster "run with a cluster";
    Wait "run in which clients wait for replicas";
    HandedOver "lock handed over";
    NotHandedOver "lock released instead of handed over";
    Adopted "ticket adopted";
    NotAdopted "ticket not adopted";
    Race "race for a free lock";
    BareMajority "outage after a grant by a bare majority";
    CutOffAdopter "ticket tried again after an outage";
    AdoptionInSlotMove "ticket tried during a slot move";
    LossyFailover "lease missing after a failover";
    LossyRestart "lease missing after a restart";
    NoReplicas "new primary without enough replicas";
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
        let (earlier, of_episodes) = Situation::ALL.split_at(Situation::Race as usize);
        let has_episodes = of_episodes.iter().any(|&situation| self.situations.of(situation) > 0);
        let expected = if has_episodes { &Situation::ALL } else { earlier };
        let situations = expected.iter().copied().filter(|&it| self.situations.of(it) == 0);
        let situations = situations.filter(|it| runs >= ENOUGH_FOR_RARE || !RARE.contains(it));
        faults.chain(situations.map(Situation::name)).collect()
    }

    fn is_in_format_1(name: &str) -> bool {
        // Both tables grow only at their ends.
        let faults = &FaultKind::VARIANTS[..=FaultKind::Jump as usize];
        let situations = &Situation::ALL[..=Situation::Checked as usize];
        faults.iter().any(|fault| fault.name() == name)
            || situations.iter().any(|situation| situation.name() == name)
    }
}
