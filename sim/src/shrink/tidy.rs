//! Reduces a counterexample of the checker. Its settings stay, so it remains a run that its search allows.

use leasehold_protocol::Ticks;
use leasehold_world::{Named, Property, Step, Trace, World, failure_of};

use super::attempt::{Unit, read_steps};
use super::described;
use super::schedule::Schedule;
use super::step_ref::{Lookup, StepRef};

/// Leaves out the steps that the failure of a trace in ticks does not need. Clients then start as late, and messages
/// arrive as early, as that failure allows. Any other trace is returned as it is.
pub fn tidied(trace: Trace) -> Trace {
    try_to_tidy(&trace).unwrap_or(trace)
}

fn try_to_tidy(trace: &Trace) -> Option<Trace> {
    let property = trace.breaks.filter(|_| Unit::of(trace) == Ok(Unit::Ticks))?;
    let goal = Goal { trace, property, named: failure_of(property, trace) };
    let mut best = goal.run(&read_steps(trace, property).ok()?.steps)?;
    while let Some(better) = goal.improve(&best) {
        best = better;
    }
    Some(described(goal.trace_of(&best), property).ok()?.0)
}

struct Goal<'a> {
    trace: &'a Trace,
    property: Property,
    named: Named,
}

/// Steps that end with the violation.
struct Run {
    steps: Vec<StepRef>,
    /// The messages in transit, summed over all steps.
    delays: usize,
}

impl Goal<'_> {
    /// Takes those of `steps` that are possible.
    fn run(&self, steps: &[StepRef]) -> Option<Run> {
        let scope = &self.trace.scope;
        let mut world = World::<Ticks, 5, 3>::new(scope);
        let mut run = Run { steps: Vec::new(), delays: 0 };
        for step in steps {
            let step = step.resolve(&world, scope, Lookup::ByMessage);
            let Some(step) = step.filter(|step| world.permits(scope, step)) else { continue };
            run.steps.push(StepRef::of(&step, &world, scope));
            world.apply(scope, step);
            run.delays += world.pipes.iter().flatten().map(|pipe| pipe.len()).sum::<usize>();
            if !self.property.holds(&world, scope) {
                return Some(run);
            }
        }
        None
    }

    fn improve(&self, best: &Run) -> Option<Run> {
        let runs = variants(&best.steps).filter_map(|steps| self.run(&steps));
        let mut simpler =
            runs.filter(|run| (run.steps.len(), run.delays) < (best.steps.len(), best.delays));
        simpler.find(|run| failure_of(self.property, &self.trace_of(run)) == self.named)
    }

    fn trace_of(&self, run: &Run) -> Trace {
        Schedule { scope: self.trace.scope.clone(), steps: run.steps.clone() }
            .trace(Unit::Ticks, self.trace)
    }
}

/// The steps without one of them, with a later start, or with an earlier arrival.
fn variants(steps: &[StepRef]) -> impl Iterator<Item = Vec<StepRef>> {
    steps.iter().enumerate().flat_map(move |(from, moved)| {
        let places = if matches!(moved.step, Step::Start(_)) {
            Vec::from_iter((from + 1..steps.len()).rev())
        } else if matches!(moved.step, Step::Run { .. } | Step::Reply { .. }) {
            Vec::from_iter(0..from)
        } else {
            Vec::new()
        };
        let others = [&steps[..from], &steps[from + 1..]].concat();
        let without = std::iter::once(others.clone());
        without.chain(
            places.into_iter().map(move |to| [&others[..to], &[*moved], &others[to..]].concat()),
        )
    })
}
