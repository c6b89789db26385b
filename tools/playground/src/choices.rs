//! The steps and faults with which a trace can continue.

use leasehold_model::case::MAX_TICKS;
use leasehold_world::trace::Line;
use leasehold_world::{
    Faults, ReplayError, Scope, Step, Trace, Visitor, World, WorldTime, narrate, visit,
};
use serde::Serialize;

use crate::Error;

/// The budgets that a user may exceed. The choice of such a fault raises its budget in the trace.
const FAULTS: [fn(&mut Faults) -> &mut u8; 7] = [
    |it| &mut it.stalls,
    |it| &mut it.pauses,
    |it| &mut it.resets,
    |it| &mut it.resends,
    |it| &mut it.crashes_keeping,
    |it| &mut it.crashes_losing,
    |it| &mut it.failovers,
];

/// A step that is enabled.
#[derive(Serialize)]
pub(crate) struct Choice {
    step: String,
    note: String,
    is_fault: bool,
    /// Whether the given trace continues with it.
    is_next: bool,
    /// The trace that ends with it.
    trace: String,
}

/// What can follow the first `after` steps of `trace`.
pub(crate) fn choices(mut trace: Trace, after: usize) -> Result<Vec<Choice>, Error> {
    let next = trace.steps.get(after).map(|line| line.step.clone());
    trace.steps.truncate(after);
    trace.steps.iter_mut().for_each(|line| line.note.clear());
    trace.breaks = None;
    trace.seed = None;
    let mut choices = enabled(&trace)?;
    for budget in FAULTS {
        let mut settings = trace.scope.settings().clone();
        let budget = budget(&mut settings.faults);
        *budget = budget.saturating_add(1);
        // Not every lock can have every fault.
        let Ok(scope) = Scope::new(settings) else { continue };
        for choice in enabled(&Trace { scope, ..trace.clone() }).unwrap_or_default() {
            if choices.iter().all(|it| it.step != choice.step) {
                choices.push(choice);
            }
        }
    }
    choices.iter_mut().for_each(|it| it.is_next = next.as_ref() == Some(&it.step));
    Ok(choices)
}

fn enabled(trace: &Trace) -> Result<Vec<Choice>, ReplayError> {
    visit(&trace.scope, &trace.unit, Enabled(trace))?
}

struct Enabled<'a>(&'a Trace);

impl Visitor for Enabled<'_> {
    type Output = Result<Vec<Choice>, ReplayError>;

    fn visit<I: WorldTime, const N: usize, const C: usize>(
        self,
        mut world: World<I, N, C>,
    ) -> Self::Output {
        let scope = &self.0.scope;
        for transition in world.replay(self.0) {
            world = transition?.after;
        }
        let mut steps = Vec::new();
        world.enabled(scope, &mut steps);
        // Those are single ticks, also of clocks that this scope does not use.
        steps.retain(|step| !matches!(step, Step::Advance { .. }));
        steps.extend(advances(&world, scope));
        let choice = |step: Step<I, N, C>| {
            let mut after = world;
            let note = narrate(&step, &after.apply(scope, step));
            let line = step.to_line(scope);
            let mut trace = self.0.clone();
            trace.steps.push(Line { number: 0, step: line.clone(), note: String::new() });
            let is_fault = is_fault(&step);
            Choice { step: line, note, is_fault, is_next: false, trace: trace.to_string() }
        };
        Ok(steps.into_iter().map(choice).collect())
    }
}

/// Steps that move all clocks alike: by a tick, or else by a millisecond and up to the next deadline.
fn advances<I: WorldTime, const N: usize, const C: usize>(
    world: &World<I, N, C>,
    scope: &Scope,
) -> Vec<Step<I, N, C>> {
    let advance = |by: i64| Step::Advance { nodes: [I::at(by); N], clients: [I::at(by); C] };
    let permits = |by: i64| world.permits(scope, &advance(by));
    let mut amounts = if I::IN_TICKS {
        // Every deadline must fit into a clock.
        let longest = scope.settings().clone().durations().into_iter().map(|(_, it)| *it).max();
        let has_room = world.clients[0].now.offset() + longest.unwrap_or(0) + 1 < MAX_TICKS;
        Vec::from_iter(has_room.then_some(1))
    } else {
        let (mut low, mut high) = (0, scope.longest_ttl());
        while low < high {
            let middle = high - (high - low) / 2;
            if permits(middle) { low = middle } else { high = middle - 1 }
        }
        vec![low.min(1_000), low]
    };
    amounts.dedup();
    amounts.into_iter().filter(|&by| by > 0 && permits(by)).map(advance).collect()
}

fn is_fault<I, const N: usize, const C: usize>(step: &Step<I, N, C>) -> bool {
    matches!(
        step,
        Step::Stall(_)
            | Step::Pause(_)
            | Step::Reset { .. }
            | Step::Resend { .. }
            | Step::Refuse { .. }
            | Step::Crash { .. }
            | Step::FailOver(_)
            | Step::Promote(_)
            | Step::LoseScripts(_)
    )
}
