//! Turns a counterexample with abstract rivals into one of two real clients.
//!
//! Two real clients have too many states to search them all. So the first repeats the counterexample,
//! with the same answers, and only the second is free. After its end, both are.

use std::collections::{BTreeSet, VecDeque};
use std::hash::{BuildHasher, BuildHasherDefault};

use leasehold_protocol::{Answer, Ticks};
use leasehold_world::trace::Line;
use leasehold_world::{
    PortableHasher, Property, Role, Scope, Settings, Step, Trace, WorldTime, narrate, with_size,
};

use crate::control::Control;
use crate::model::TickWorld;

/// The search gives up after this many states.
const MAX_STATES: usize = 300_000;

/// Looks for a run of two real clients that does the harm which `trace` shows to be possible.
pub fn with_real_rival(trace: &Trace, control: &Control<'_>) -> Option<Trace> {
    // A rival that has denied a try needs another lease to meet the next, or to ask a node after its restart.
    let starts = trace.scope.role(0).starts;
    let asks_again = trace.scope.tasks().calls.retries_acquisition
        || trace.scope.settings().faults.crashes_losing > 0;
    with_rival(trace, starts, control)
        .or_else(|| asks_again.then(|| with_rival(trace, starts.saturating_add(1), control))?)
}

fn with_rival(trace: &Trace, starts: u8, control: &Control<'_>) -> Option<Trace> {
    let role = trace.scope.role(0);
    let roles = vec![role, Role { starts, renewals: 0, ..role }];
    let real =
        Scope::new(Settings { rivals: false, roles, ..trace.scope.settings().clone() }).ok()?;
    let property = trace.breaks?.for_real_clients();
    with_size!(real, [1 2, 3 2, 5 2], |N, C| search::<N, C>(trace, &real, property, control), None)
}

/// A step of the counterexample, and the answer of the node if it runs a command.
type Guide<const N: usize, const C: usize> = (Step<Ticks, N, C>, Option<Answer>);

fn guide<const N: usize, const C: usize>(trace: &Trace) -> Option<Vec<Guide<N, C>>> {
    let mut steps = Vec::new();
    for transition in TickWorld::<N, C>::new(&trace.scope).replay(trace) {
        let transition = transition.ok()?;
        let mut step = transition.step;
        if let Step::MeetRival { client, node, index } = step {
            step = Step::Run { client, node, index };
        } else if let Step::Advance { clients, .. } = &mut step {
            clients[1] = Ticks(1);
        } else if matches!(step, Step::LoadScripts(_)) {
            continue;
        }
        steps.push((step, transition.effects.executed.map(|it| it.answer)));
    }
    Some(steps)
}

struct Visit<const N: usize, const C: usize> {
    world: TickWorld<N, C>,
    /// The number of steps of the guide that were taken.
    done: usize,
    /// The visit before, and the step from there.
    parent: Option<(usize, Step<Ticks, N, C>)>,
}

fn search<const N: usize, const C: usize>(
    trace: &Trace,
    scope: &Scope,
    property: Property,
    control: &Control<'_>,
) -> Option<Trace> {
    let guide = guide::<N, C>(trace)?;
    let hasher = BuildHasherDefault::<PortableHasher>::new();
    let mut visits = vec![Visit { world: TickWorld::<N, C>::new(scope), done: 0, parent: None }];
    let (mut seen, mut steps) = (BTreeSet::new(), Vec::new());
    // The states after the end of the guide are so many that they have to wait for all others.
    let (mut guided, mut beyond) = (VecDeque::from([0]), VecDeque::new());
    while let Some(at) = guided.pop_front().or_else(|| beyond.pop_front()) {
        let Visit { world, done, .. } = visits[at];
        if visits.len() > MAX_STATES
            || at % 4_096 == 4_095 && !control.should_continue(visits.len())
        {
            break;
        }
        world.enabled(scope, &mut steps);
        // A late reply would only hold the rival back.
        if let Some(&reply) = steps.iter().find(|it| matches!(it, Step::Reply { client: 1, .. })) {
            steps = vec![reply];
        }
        for step in steps.drain(..) {
            let mut next = world;
            let answer = next.apply(scope, step).executed.map(|it| it.answer);
            let is_guided = guide.get(done) == Some(&(step, answer));
            let is_free =
                done == guide.len() || step.client() == Some(1) && next.faults == world.faults;
            if !is_guided && !is_free {
                continue;
            }
            next.to_origin(scope);
            let done = done + usize::from(is_guided);
            if !seen.insert((done, hasher.hash_one(next))) {
                continue;
            }
            let queue = if done < guide.len() { &mut guided } else { &mut beyond };
            queue.push_back(visits.len());
            visits.push(Visit { world: next, done, parent: Some((at, step)) });
            if !property.holds(&next, scope) {
                return Some(trace_to(&visits, scope, property));
            }
        }
    }
    None
}

/// The steps that lead to the last visit.
fn trace_to<const N: usize, const C: usize>(
    visits: &[Visit<N, C>],
    scope: &Scope,
    property: Property,
) -> Trace {
    let parents =
        std::iter::successors(visits.last().and_then(|it| it.parent), |(at, _)| visits[*at].parent);
    let steps: Vec<_> = parents.map(|(_, step)| step).collect();
    let mut world = TickWorld::<N, C>::new(scope);
    let line = |step: Step<Ticks, N, C>| {
        let note = narrate(&step, &world.apply(scope, step));
        Line { number: 0, step: step.to_line(scope), note }
    };
    let steps = steps.into_iter().rev().map(line).collect();
    Trace {
        unit: Ticks::UNIT.to_owned(),
        scope: scope.clone(),
        breaks: Some(property),
        seed: None,
        steps,
    }
}
