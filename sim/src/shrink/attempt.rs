//! Runs one attempt: replays the remaining steps of a schedule from the beginning.

use leasehold_protocol::{Micros, Ticks};
use leasehold_world::{
    Effects, Faults, Property, ReplayError, Report, Scope, Trace, Transition, Visitor, World,
    WorldTime, visit,
};

use super::clock_skew::ClockSkew;
use super::schedule::Schedule;
use super::step_ref::{Lookup, StepRef};

/// The time unit of a trace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Unit {
    Ticks,
    Micros,
}

impl Unit {
    pub(super) fn of(trace: &Trace) -> Result<Unit, ReplayError> {
        match trace.unit.as_str() {
            Ticks::UNIT => Ok(Unit::Ticks),
            Micros::UNIT => Ok(Unit::Micros),
            other => Err(ReplayError::Unit(other.to_owned())),
        }
    }

    /// The name used in trace files.
    pub(super) fn name(self) -> &'static str {
        match self {
            Unit::Ticks => Ticks::UNIT,
            Unit::Micros => Micros::UNIT,
        }
    }
}

/// Reads the steps of `trace`, and finds out when `property` breaks.
pub(super) fn read_steps(trace: &Trace, property: Property) -> Result<ReadSteps, ReplayError> {
    visit(&trace.scope, &trace.unit, Reader { trace, property })?
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ReadSteps {
    pub(super) steps: Vec<StepRef>,
    /// The number of steps until the property breaks for the first time.
    pub(super) first: Option<usize>,
    /// The number of steps until the property is broken and a client reports a failure in the same
    /// step.
    pub(super) first_reported: Option<usize>,
}

struct Reader<'a> {
    trace: &'a Trace,
    property: Property,
}

impl Visitor for Reader<'_> {
    type Output = Result<ReadSteps, ReplayError>;

    fn visit<I: WorldTime, const N: usize, const C: usize>(
        self,
        world: World<I, N, C>,
    ) -> Self::Output {
        let Reader { trace, property } = self;
        let scope = &trace.scope;
        let mut read = ReadSteps { steps: Vec::new(), first: None, first_reported: None };
        for transition in world.replay(trace) {
            let Transition { step, effects, before, after, .. } = transition?;
            let step_ref = StepRef::of(&step, &before, scope);
            // Skip advances of time by zero.
            if step_ref.resolve(&before, scope, Lookup::Verbatim).is_some() {
                read.steps.push(step_ref);
            }
            let taken = read.steps.len();
            for (first, needs_report) in
                [(&mut read.first, false), (&mut read.first_reported, true)]
            {
                if first.is_none() && is_reached(property, needs_report, &after, scope, &effects) {
                    *first = Some(taken);
                }
            }
        }
        Ok(read)
    }
}

/// The result of an attempt that reached the goal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct AttemptResult {
    /// The steps, up to and including the one that reaches the goal.
    pub(super) steps: Vec<StepRef>,
    /// How many times each fault could still have occurred.
    pub(super) faults_left: Faults,
    /// The remaining starts and renewals of each client.
    pub(super) roles_left: Vec<(u8, u8)>,
}

/// What the last step of a schedule must show.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Goal {
    /// The property that must be broken.
    pub(super) property: Property,
    /// How many nodes must remain.
    pub(super) fewest_nodes: u8,
    /// Whether a client must report "lock already taken" or a lost lease in the last step.
    pub(super) needs_report: bool,
    /// How much the rates of the clocks may differ.
    pub(super) clock_skew: ClockSkew,
    /// Whether a client must be able to renew. Otherwise, work would outlast its lease for no reason.
    pub(super) needs_renewer: bool,
    /// Whether a server's clock must not become the cause. Without its pause, a suspended client
    /// would look like a jump.
    pub(super) rules_out_jump: bool,
}

impl Goal {
    /// Whether the settings and clocks of `schedule` can show the same failure.
    pub(super) fn allows(self, schedule: &Schedule, unit: Unit) -> bool {
        self.property.applies(&schedule.scope)
            && schedule.scope.config.nodes() >= self.fewest_nodes
            && (unit == Unit::Ticks || self.clock_skew.allows(schedule))
            && (schedule.scope.renews() || !self.needs_renewer)
    }
}

/// Whether `property` is broken and, if `needs_report` is set, the step reports a failure.
fn is_reached<I: WorldTime, const N: usize, const C: usize>(
    property: Property,
    needs_report: bool,
    world: &World<I, N, C>,
    scope: &Scope,
    effects: &Effects<I>,
) -> bool {
    let reported = || matches!(effects.report, Some(Report::AlreadyTaken | Report::Lost(_)));
    !property.holds(world, scope) && (!needs_report || reported())
}

/// Replays the steps of `schedule` that are possible, up to the one that reaches `goal`; `None` if
/// none does.
pub(super) fn attempt(
    schedule: &Schedule,
    unit: Unit,
    goal: Goal,
    lookup: Lookup,
) -> Option<AttemptResult> {
    if !goal.allows(schedule, unit) {
        return None;
    }
    visit(&schedule.scope, unit.name(), Attempt { schedule, goal, lookup }).ok()?
}

struct Attempt<'a> {
    schedule: &'a Schedule,
    goal: Goal,
    lookup: Lookup,
}

impl Visitor for Attempt<'_> {
    type Output = Option<AttemptResult>;

    fn visit<I: WorldTime, const N: usize, const C: usize>(
        self,
        mut world: World<I, N, C>,
    ) -> Self::Output {
        let Attempt { schedule: Schedule { scope, steps }, goal, lookup } = self;
        let mut taken = Vec::with_capacity(steps.len());
        for step_ref in steps {
            let Some(step) = step_ref.resolve(&world, scope, lookup) else { continue };
            if !world.permits(scope, &step) {
                continue;
            }
            taken.push(StepRef::of(&step, &world, scope));
            let effects = world.apply(scope, step);
            if is_reached(goal.property, goal.needs_report, &world, scope, &effects) {
                let left =
                    world.clients.iter().map(|client| (client.starts_left, client.renewals_left));
                let (roles_left, faults_left) = (left.collect(), world.faults);
                return Some(AttemptResult { steps: taken, faults_left, roles_left });
            }
        }
        None
    }
}
