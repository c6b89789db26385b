//! Collects the statistics of one run step by step, and checks all properties.

use std::hash::{Hash, Hasher};

use leasehold_world::calm::Waiter;
use leasehold_world::{
    Effects, Observer, PortableHasher, Property, PropertySet, Scope, Step, World, WorldTime,
    affected, affected_covers, affected_properties, covered,
};

use crate::cause_tracker::CauseTracker;
use crate::fault::Fault;
use crate::lease_stats::LeaseStats;
use crate::outcome::{Broken, Outcome};
use crate::plan::Plan;
use crate::stats::{ReportKind, Stats};

pub(crate) struct RunStats {
    seed: u64,
    steps: u32,
    hasher: PortableHasher,
    stats: Stats,
    causes: CauseTracker,
    broken: Vec<Broken>,
    /// The properties that apply to this scope and have not broken yet.
    unbroken: PropertySet,
    /// The dangerous situations that have not occurred yet.
    uncovered: PropertySet,
}

impl RunStats {
    pub(crate) fn new(plan: &Plan) -> RunStats {
        let mut hasher = PortableHasher::default();
        hasher.write_u64(plan.seed);
        let can_occur = |property: &Property| {
            let is_special = matches!(
                property,
                Property::StopEnds
                    | Property::BoundedStop
                    | Property::Claimed
                    | Property::ClosedStaysEmpty
                    | Property::QuietHandOver
                    | Property::AdoptedOnce
                    | Property::Succession
            );
            property.situation().is_some() && (!is_special || property.applies(&plan.scope))
        };
        RunStats {
            seed: plan.seed,
            steps: 0,
            hasher,
            stats: Stats::default(),
            causes: CauseTracker::default(),
            broken: Vec::new(),
            unbroken: PropertySet::of_scope(&plan.scope),
            uncovered: PropertySet::ALL.without(PropertySet::PROGRESS).filter(can_occur).collect(),
        }
    }

    pub(crate) fn steps(&self) -> u32 {
        self.steps
    }

    pub(crate) fn count_fault(&mut self, fault: Fault) {
        self.stats.faults.count(fault, self.seed);
    }

    fn count_broken(&mut self, property: Property, step: u32) {
        self.unbroken.remove(property);
        self.stats.broken.count(property, self.seed);
        self.broken.push(Broken { property, step });
    }

    /// Checks the properties of the calm phase after its step `number`.
    pub(crate) fn after_calm_step<I: WorldTime, const N: usize, const C: usize>(
        &mut self,
        world: &World<I, N, C>,
        scope: &Scope,
        number: u32,
    ) {
        for property in self.unbroken.and(PropertySet::PROGRESS) {
            if !property.holds(world, scope) {
                self.count_broken(property, self.steps + number);
            }
        }
    }

    pub(crate) fn cut_off_calm(&mut self) {
        self.stats.has_unfinished_calm = true;
    }

    /// Counts a calm phase as evidence if it has come to a result.
    pub(crate) fn end_calm(&mut self, waiter: Waiter, scope: &Scope) {
        for property in [Property::Recovery, Property::MajoritySuffices] {
            if waiter.has_result() && property.applies(scope) {
                self.stats.coverage.count(property, self.seed);
            }
        }
    }

    pub(crate) fn finish(self, plan: &Plan, virtual_us: u64, leases: LeaseStats) -> Outcome {
        let RunStats { seed, steps, hasher, stats, broken, .. } = self;
        Outcome {
            seed,
            settings: plan.scope.settings().clone(),
            steps,
            hash: hasher.finish(),
            broken,
            stats: Stats { steps: steps.into(), virtual_us, ..stats },
            leases,
        }
    }
}

impl Observer for RunStats {
    fn after<I: WorldTime, const N: usize, const C: usize>(
        &mut self,
        world: &World<I, N, C>,
        scope: &Scope,
        step: &Step<I, N, C>,
        effects: &Effects<I>,
    ) {
        self.steps += 1;
        step.hash(&mut self.hasher);
        if let Some(report) = &effects.report {
            self.stats.reports.count(ReportKind::of(report), self.seed);
        }
        self.causes.after(world, scope, step, effects);
        for failure in self.causes.failures() {
            let lost = failure.report.is_loss();
            let causes = if lost { &mut self.stats.lost } else { &mut self.stats.already_taken };
            causes.count(failure.cause, self.seed);
        }
        let among = affected(step, effects);
        let near = self.uncovered.and(affected_covers(step, effects));
        for property in covered(near, among.clients, world, scope) {
            self.uncovered.remove(property);
            self.stats.coverage.count(property, self.seed);
        }
        for property in self.unbroken.and(affected_properties(step, effects, world.violations)) {
            if !property.holds_among(among, world, scope) {
                self.count_broken(property, self.steps);
            }
        }
    }
}
