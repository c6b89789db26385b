//! Runs of a user's own lock: its settings are given, and the seed draws clients, clocks and faults.

use std::ops::Range;

use leasehold_protocol::{Drift, Span};
use leasehold_world::calm::Calm;
use leasehold_world::lifecycle::WorkEnds;
use leasehold_world::{Faults, Property, Role, Scope, Settings, Skew, Trace};
use strum::VariantArray;

use crate::campaign::{Results, campaign_of};
use crate::fault::{Fault, FaultPlan, Frequency, Profile};
use crate::options::Options;
use crate::plan::{Clocks, Latency, Plan, Workload};
use crate::record_plan_breaking;
use crate::rng::Rng;
use crate::stats::{ReportKind, Stats};
use crate::worst_case::{Rounding, worst_case};

/// The faults that only make messages late or lost.
const OF_MESSAGES: [Fault; 4] = [Fault::Delay, Fault::Loss, Fault::Partition, Fault::Freeze];

/// The share of seeds in which clients keep competing while many messages are late for longer than a
/// lease. Milder seeds seldom reach long timeouts, or a holder that is cut off while another waits.
const ROUGH_PPM: u32 = 400_000;

/// The share of seeds with the worst case for a given drift. Its window is too short to hit by chance.
const WORST_DRIFT_PPM: u32 = 20_000;

/// In one of so many seeds, a minority of the nodes stays silent in the calm phase.
const SILENT_EVERY: u64 = 4;

/// A lock with exact durations, in microseconds. All clients are like the first one of its scope, and
/// every fault with a budget occurs in some seeds.
#[derive(Clone, Debug)]
pub struct DescribedLock {
    pub scope: Scope,
    /// The errors of the clocks. Without any, they drift only as far as the margin allows.
    pub skew: Option<Skew>,
}

impl DescribedLock {
    /// Runs `seeds`, like [`campaign`](crate::campaign()).
    pub fn campaign(
        &self,
        seeds: Range<u64>,
        threads: usize,
        should_continue: &(dyn Fn(&Results) -> bool + Sync),
    ) -> Results {
        let Scope { lifecycle, config, .. } = self.scope;
        let options = Options {
            lifecycle,
            extend: config.extend(),
            transport: config.transport(),
            nodes: Some(config.nodes()),
            ..Options::default()
        };
        campaign_of(&|seed| self.plan(seed), seeds, &options, threads, should_continue)
    }

    /// The steps of `seed` up to the first that violates `property`, if one does.
    pub fn record_breaking(&self, seed: u64, property: Property) -> Option<Trace> {
        record_plan_breaking(&self.plan(seed), property)
    }

    /// What should have happened in a campaign with these statistics, and did not.
    pub fn unseen(&self, stats: &Stats) -> Vec<String> {
        let renews = self.scope.renews();
        let events = [
            (stats.reports.of(ReportKind::Acquired) == 0, "no client acquired the lock"),
            (stats.reports.of(ReportKind::Denied) == 0, "no client was denied the lock"),
            (renews && stats.reports.of(ReportKind::Extended) == 0, "no renewal succeeded"),
            (
                renews && stats.coverage.of(Property::NoRenewalAfterStop) == 0,
                "no stop met a renewal",
            ),
        ];
        let events =
            events.into_iter().filter(|(unseen, _)| *unseen).map(|(_, text)| text.to_owned());
        let faults = self.faults().filter(|fault| stats.faults.of(*fault) == 0);
        events
            .chain(faults.map(|fault| format!("the fault {:?} never happened", fault.name())))
            .collect()
    }

    /// Why these seeds do not show whether the lock works again.
    pub fn unseen_progress(&self, stats: &Stats) -> Vec<String> {
        let mut unseen = Vec::new();
        if stats.has_unfinished_calm {
            let text = "a renewer went on after its work for more steps than a seed has; to see whether it \
                        ever ends, raise renew_every";
            unseen.push(text.to_owned());
        }
        if stats.coverage.of(Property::Recovery) == 0 {
            unseen.push("no seed showed whether the lock works again after its faults".to_owned());
        }
        if self.scope.config.nodes() >= 3 && stats.coverage.of(Property::MajoritySuffices) == 0 {
            unseen.push("no seed showed whether the lock works with a silent server".to_owned());
        }
        unseen
    }

    pub fn faults(&self) -> impl Iterator<Item = Fault> {
        let mut budgets = self.scope.settings().faults;
        Fault::VARIANTS.iter().copied().filter(move |fault| {
            // A suspend only shares its budget with pauses.
            OF_MESSAGES.contains(fault)
                || *fault == Fault::Jump && self.jump().is_some()
                || *fault != Fault::Suspend
                    && fault.budget_in(&mut budgets).is_some_and(|it| *it > 0)
        })
    }

    fn jump(&self) -> Option<Span> {
        self.skew.map(|skew| skew.jump).filter(|jump| *jump > 0)
    }

    /// A slow holder gets no renewal through, and another client asks as soon as fast servers let it.
    fn worst_drift(&self, drift_ppm: u32) -> Plan {
        let settings = Settings {
            roles: vec![Role { starts: 1, ..Role::default() }; 2],
            faults: Faults::default(),
            // The other seeds show whether work outlasts its lease.
            work_ends: Some(WorkEnds::AtExpiry),
            ..self.scope.settings().clone()
        };
        worst_case(valid(settings), drift_ppm.into(), Rounding::Least)
    }

    /// Such a holder would be wronged by the worst case, which has no renewer to suspend its work.
    fn suspends_work_in_time(&self, drift_ppm: u32) -> bool {
        self.scope.tasks().calls.suspends_work
            && !Skew { drift_ppm, jump: 0 }.exceeds_margin_of(self.scope.settings())
    }

    pub fn plan(&self, seed: u64) -> Plan {
        let rng = &mut Rng::new(seed);
        let drift_ppm = self.skew.map(|skew| skew.drift_ppm);
        if let Some(drift_ppm @ 1..) = drift_ppm
            && rng.chance(WORST_DRIFT_PPM)
            && !self.suspends_work_in_time(drift_ppm)
        {
            return Plan { seed, ..self.worst_drift(drift_ppm) };
        }
        let given = self.scope.settings();
        let ttl = given.ttl;
        let frequency = |fault| {
            if self.faults().any(|it| it == fault) {
                Frequency::Sometimes
            } else {
                Frequency::Never
            }
        };
        let mut faults = FaultPlan::draw_with(frequency, ttl, rng);
        // No sleep is so long that a stall could not be longer.
        faults[Fault::Stall].max_duration +=
            2 * self.scope.tasks().sleep.unwrap_or(given.renew_every);
        if self.jump().is_some() {
            // Two jumps would add up to more than the given size.
            faults[Fault::Jump].max_count = 1;
            faults[Fault::Jump].ppm = rng.between(10_000, 200_000) as u32;
        }
        let is_rough = rng.chance(ROUGH_PPM);
        if is_rough {
            faults[Fault::Delay].ppm = rng.between(50_000, 400_000) as u32;
            faults[Fault::Delay].max_duration = rng.between(ttl / 2, 3 * ttl);
        }
        let clients = rng.pick(if is_rough { [2, 2, 3, 3] } else { [1, 2, 2, 3] });
        let (fewest, most) = if is_rough { (30, 60) } else { (1, 10) };
        let role = |_| Role { starts: rng.between(fewest, most) as u8, ..self.scope.role(0) };
        // Drawing this would change the runs that released seeds stand for.
        let has_silence = seed % SILENT_EVERY == SILENT_EVERY - 1;
        let silent_nodes = if has_silence { (given.nodes - 1) / 2 } else { 0 };
        let settings = Settings {
            calm: Some(Calm { silent_nodes }),
            roles: (0..clients).map(role).collect(),
            faults: Faults { heals: 0, ..faults.budgets() },
            ..given.clone()
        };
        let patience = given.node_timeout.min(given.renewal_timeout.unwrap_or(ttl)).min(ttl / 10);
        let fastest = rng.between(30, 1_000).min(patience / 8);
        let spread = patience / rng.pick([4, 20, 100]);
        let slowest = fastest + rng.between(10, spread);
        // Clocks show whole microseconds, which uses up a little of the allowance.
        let drift = Drift { factor_ppm: given.drift_ppm, floor: given.drift_floor - 4 };
        let tolerated_ppm = (drift.tolerated_ppb(given.max_ttl.unwrap_or(ttl)) / 1_000).max(0);
        let drift_ppm = drift_ppm.map_or(tolerated_ppm, i64::from);
        Plan {
            seed,
            scope: valid(settings),
            clocks: Clocks {
                jump: self.jump(),
                ..Clocks::draw_within(Profile::Swarm, drift_ppm, rng)
            },
            latency: Latency::Uniform(fastest, slowest),
            faults,
            workload: Workload::draw(ttl, 4 * slowest, rng),
            faults_end: rng.between(ttl, 30 * ttl),
            first_starts_ns: Vec::new(),
            long_run: None,
            in_ticks: false,
        }
    }
}

fn valid(settings: Settings) -> Scope {
    Scope::new(settings)
        .unwrap_or_else(|_| unreachable!("the durations are those of a valid scope"))
}
