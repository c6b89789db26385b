//! Turns a path of the reduced state space into a trace of the unreduced world.
//!
//! In the reduced state space, the names of nodes and clients and the origin of time change from
//! state to state. So the path is followed in the unreduced world: in each state, a step is chosen
//! whose result has the next state of the path as its representative. Such a step always exists if
//! the reductions are sound, because equivalent states have equivalent successors.

use leasehold_protocol::Ticks;
use leasehold_world::trace::Line;
use leasehold_world::{Property, Step, Trace, World, WorldTime, narrate};

use crate::model::{TickWorld, WorldModel};

/// No sequence of steps in the unreduced world follows the path: a reduction merged states that are
/// not equivalent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "no step of the unreduced world leads from state {at} of the path to the next: a reduction is \
     unsound"
)]
pub struct UnsoundReduction {
    /// The index of the last state that could be reached.
    pub at: usize,
    /// The ticks that had passed by then.
    pub elapsed: i64,
}

/// Returns the trace that follows `path` and ends by breaking `property`.
///
/// # Errors
/// No step leads from one state of the path to the next.
pub fn concretize<const N: usize, const C: usize>(
    model: &WorldModel<N, C>,
    path: &[TickWorld<N, C>],
    property: Property,
) -> Result<Trace, UnsoundReduction> {
    Ok(Trace { breaks: Some(property), ..trace_of(model, path)? })
}

/// Returns the trace that follows `path`, which begins with the initial state of `model`.
///
/// # Errors
/// No step leads from one state of the path to the next.
pub fn trace_of<const N: usize, const C: usize>(
    model: &WorldModel<N, C>,
    path: &[TickWorld<N, C>],
) -> Result<Trace, UnsoundReduction> {
    let scope = &model.scope;
    let mut world: TickWorld<N, C> = World::new(scope);
    let mut lines = Vec::with_capacity(path.len());
    for (at, wanted) in path.iter().skip(1).enumerate() {
        let elapsed = world.clients[0].now.offset();
        let (step, next) =
            matching_step(model, &world, wanted).ok_or(UnsoundReduction { at, elapsed })?;
        let effects = world.apply(scope, step);
        world = next;
        let note = narrate(&step, &effects);
        lines.push(Line { number: 0, step: step.to_line(scope), note });
    }
    Ok(Trace {
        unit: Ticks::UNIT.to_owned(),
        scope: scope.clone(),
        breaks: None,
        seed: None,
        steps: lines,
    })
}

fn matching_step<const N: usize, const C: usize>(
    model: &WorldModel<N, C>,
    world: &TickWorld<N, C>,
    wanted: &TickWorld<N, C>,
) -> Option<(Step<Ticks, N, C>, TickWorld<N, C>)> {
    let mut steps = Vec::new();
    world.enabled(&model.scope, &mut steps);
    steps.into_iter().find_map(|step| {
        let mut next = *world;
        let _ = next.apply(&model.scope, step);
        let mut representative = next;
        model.canonicalize(&mut representative);
        (representative == *wanted).then_some((step, next))
    })
}
