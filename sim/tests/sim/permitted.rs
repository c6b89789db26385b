//! Checks that the simulator only takes steps that the world permits, and that every trace breaks
//! the property it names.

use leasehold_protocol::{Extend, Transport};
use leasehold_sim::{Options, Plan, Profile, record, record_plan};
use leasehold_world::{
    ClientSet, Effects, Lifecycle, Observer, Property, PropertySet, Scope, Step, Trace, World,
    WorldTime, affected, affected_covers, affected_properties, covered, observe, replay,
};
use strum::VariantArray;

/// Checks every property and every coverage condition after each step, and records those that the
/// simulator's shortcut would have missed: it only checks what the step can have affected.
#[derive(Default)]
struct PropertyChecker {
    broken: Vec<Property>,
    seen: PropertySet,
    missed: Vec<String>,
}

impl Observer for PropertyChecker {
    fn after<I: WorldTime, const N: usize, const C: usize>(
        &mut self,
        world: &World<I, N, C>,
        scope: &Scope,
        step: &Step<I, N, C>,
        effects: &Effects<I>,
    ) {
        let possibly_broken = affected_properties(step, effects, world.violations);
        let near = affected_covers(step, effects);
        let among = affected(step, effects);
        let met = covered(near, among.clients, world, scope);
        let broken = Property::VARIANTS
            .iter()
            .copied()
            .filter(|property| !property.holds(world, scope))
            .collect();
        let seen = covered(PropertySet::ALL, ClientSet::ALL, world, scope);
        let before =
            (std::mem::replace(&mut self.broken, broken), std::mem::replace(&mut self.seen, seen));
        for &property in Property::VARIANTS {
            let broke = self.broken.contains(&property) && !before.0.contains(&property);
            let occurred = self.seen.contains(property) && !before.1.contains(property);
            let noticed =
                possibly_broken.contains(property) && !property.holds_among(among, world, scope);
            if broke && !noticed || occurred && !met.contains(property) {
                self.missed.push(format!("{}: {}", step.to_line(scope), property.name()));
            }
        }
    }
}

/// Replays a trace. Returns what the simulator would have missed.
fn missed_by_the_simulator(trace: &Trace) -> Vec<String> {
    let mut checker = PropertyChecker::default();
    observe(trace, &mut checker).unwrap();
    checker.missed
}

/// Cycles through the combinations of transport and extend operation.
fn options(profile: Profile, lifecycle: Lifecycle, seed: u64) -> Options {
    let transport = if seed % 2 < 1 { Transport::Fifo } else { Transport::Pooled };
    let extend = if seed % 4 < 2 { Extend::Touch } else { Extend::TouchOrSet };
    Options { profile, lifecycle, transport, extend, ..Options::default() }
}

#[test]
#[ignore = "slow"]
fn every_step_of_every_profile_is_permitted() {
    let (mut runs, mut steps) = (0, 0);
    for profile in Profile::all() {
        for lifecycle in Lifecycle::ALL {
            for seed in 0..40 {
                let options = options(profile, lifecycle, seed);
                let trace = record_plan(&Plan::from_seed(seed, &options)).1;
                runs += 1;
                steps += trace.steps.len();
                assert_eq!(missed_by_the_simulator(&trace), [""; 0], "seed {seed} of {options:?}");
            }
        }
    }
    assert!(runs >= 3_360 && steps > 50 * runs, "{steps} steps in {runs} runs");
}

#[test]
#[ignore = "slow"]
fn every_trace_breaks_the_named_property() {
    let mut broken = 0;
    for profile in Profile::all() {
        for lifecycle in Lifecycle::ALL {
            for seed in 0..12 {
                let options = options(profile, lifecycle, seed);
                let (outcome, trace) = record(seed, &options);
                assert_eq!(outcome.broken.is_empty(), trace.breaks.is_none());
                broken += usize::from(trace.breaks.is_some());
                let read: Trace = trace.to_string().parse().unwrap();
                assert_eq!((&read.scope, read.breaks), (&trace.scope, trace.breaks));
                let last = replay(&read).unwrap().broken.pop().map(|(step, _)| step);
                assert!(trace.breaks.is_none() || last == Some(read.steps.len()), "{options:?}");
            }
        }
    }
    assert!(broken > 100, "{broken}");
}
