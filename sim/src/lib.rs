//! The simulator runs the world of [`leasehold_world`] in virtual time.
//!
//! A seed is expanded into a [`Plan`], the constants of one run. The engine also draws every event
//! from the seed. So the same seed gives the same steps on every machine. [`record`] returns these
//! steps as a trace, in the format that the model checker uses for counterexamples.
//! [`explain`](explain()) finds the root cause of a failure in a trace, and [`shrink`](shrink())
//! reduces the trace to the steps that matter.
//!
//! This crate does no I/O and reads no clock.

pub mod advise;
mod campaign;
mod cause;
mod cause_tracker;
mod clock;
mod coverage;
mod described;
mod engine;
mod event_log;
mod event_queue;
mod evidence;
mod explain;
mod fault;
mod lease_stats;
mod mutation;
mod notes;
mod options;
mod outcome;
mod plan;
mod quantiles;
mod replayed;
mod rng;
mod run_stats;
pub mod shrink;
mod stats;
mod ticks;
pub mod worst_case;

pub use campaign::{
    ENOUGH_FOR_RARE, ENOUGH_SEEDS, MergeError, Results, Statistics, campaign, for_each_chunk,
};
pub use cause::Cause;
pub use coverage::not_covered;
pub use described::DescribedLock;
pub use explain::{Explanation, Reason, cause_of, explain, main_violation, up_to_cause};
pub use fault::{Fault, FaultPlan, FaultRate, Profile, UnknownProfile};
pub use lease_stats::LeaseStats;
pub use mutation::{Kill, MutantCampaign, mutant_campaigns};
pub use notes::{Note, notes};
pub use options::{MAX_CLIENTS, MAX_NODES, Options, mutant_by_name};
pub use outcome::{Broken, Outcome};
pub use plan::{Clocks, Latency, LongRun, Plan, Workload};
pub use quantiles::{Quantiles, QuantilesError};
pub use replayed::{Replayed, TraceFailure, failures};
pub use shrink::{ShrinkError, Shrunk, shrink, shrink_keeping_durations, tidied};
pub use stats::{Count, Counter, ReportKind, Stats};

use leasehold_protocol::{Micros, Ticks};
use leasehold_world::trace::Line;
use leasehold_world::{Property, Trace, Visitor, World, WorldTime, visit};

use engine::Engine;
use event_queue::EventQueue;
use outcome::Recording;

/// Runs one seed.
pub fn simulate(seed: u64, options: &Options) -> Outcome {
    simulate_plan(&Plan::from_seed(seed, options))
}

/// Runs a plan, which may differ from the one that its seed gives.
pub fn simulate_plan(plan: &Plan) -> Outcome {
    simulate_plan_in(plan, &mut EventQueue::default())
}

/// Runs a plan, reusing the memory of an earlier run.
fn simulate_plan_in(plan: &Plan, queue: &mut EventQueue) -> Outcome {
    dispatch(plan, queue, false).outcome
}

/// Runs a plan and returns all of its steps. Those of a calm phase end with its last failure.
pub fn record_plan(plan: &Plan) -> (Outcome, Trace) {
    let Recording { outcome, steps } = dispatch(plan, &mut EventQueue::default(), true);
    let unit = if plan.in_ticks { Ticks::UNIT } else { Micros::UNIT };
    let line = |step| Line { number: 0, step, note: String::new() };
    let mut trace = Trace {
        unit: unit.to_owned(),
        scope: plan.scope.clone(),
        breaks: None,
        seed: Some(plan.seed),
        steps: steps.into_iter().map(line).collect(),
    };
    let length = outcome.broken.iter().map(|broken| broken.step).fold(outcome.steps, u32::max);
    trace.truncate(length as usize);
    (outcome, trace)
}

/// Runs one seed and returns its steps. If a property breaks, the trace ends there. A "lock already
/// taken" error that is false takes precedence over other broken properties, of which the first
/// counts.
pub fn record(seed: u64, options: &Options) -> (Outcome, Trace) {
    let (outcome, trace) = record_plan(&Plan::from_seed(seed, options));
    let of = |property| outcome.broken.iter().find(|broken| broken.property == property);
    let broken =
        of(Property::NoStrayMessage).or(of(Property::TrueCause)).or(outcome.broken.first());
    let trace = match broken {
        Some(broken) => up_to(trace, *broken),
        None => trace,
    };
    (outcome, trace)
}

/// Runs one seed and returns its steps up to the first that breaks `property`; `None` if no step
/// does.
pub fn record_breaking(seed: u64, options: &Options, property: Property) -> Option<Trace> {
    record_plan_breaking(&Plan::from_seed(seed, options), property)
}

fn record_plan_breaking(plan: &Plan, property: Property) -> Option<Trace> {
    let (outcome, trace) = record_plan(plan);
    let broken = outcome.broken.into_iter().find(|broken| broken.property == property)?;
    Some(up_to(trace, broken))
}

fn up_to(mut trace: Trace, broken: Broken) -> Trace {
    trace.truncate(broken.step as usize);
    trace.breaks = Some(broken.property);
    trace
}

/// Runs a plan in a world of the required size.
fn dispatch(plan: &Plan, queue: &mut EventQueue, records: bool) -> Recording {
    let unit = if plan.in_ticks { Ticks::UNIT } else { Micros::UNIT };
    match visit(&plan.scope, unit, Run { plan, queue, records }) {
        Ok(recording) => recording,
        Err(error) => unreachable!("no plan is made for {error}"),
    }
}

struct Run<'a> {
    plan: &'a Plan,
    queue: &'a mut EventQueue,
    records: bool,
}

impl Visitor for Run<'_> {
    type Output = Recording;

    fn visit<I: WorldTime, const N: usize, const C: usize>(
        self,
        _: World<I, N, C>,
    ) -> Self::Output {
        Engine::<I, N, C>::run(self.plan, self.queue, self.records)
    }
}
