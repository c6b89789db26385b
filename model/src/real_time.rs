//! Gives a counterexample in ticks the real durations of its description.
//!
//! Ticks keep the order of the durations, but not their sums, so they allow runs that no real lock has. The search here
//! is in microseconds. It tries the steps of the counterexample first, and then runs that depart further and further
//! from them. Time advances only to the moments at which something is due or expires, and to just before those. So a
//! run that is found is real, but finding none proves nothing.

use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap};
use std::hash::{BuildHasher, BuildHasherDefault};

use leasehold_protocol::{Answer, Instant, Micros, Span};
use leasehold_world::trace::Line;
use leasehold_world::{
    PortableHasher, Property, Scope, Settings, Step, Trace, World, WorldTime, narrate,
};

use crate::model::TickWorld;

/// The search gives up after this many states.
const MAX_STATES: usize = 200_000;

/// How long before a deadline a step may still take place. Servers count in milliseconds.
const JUST_BEFORE: Span = 1_000;

// The largest search of a description.
const NODES: usize = 5;
const CLIENTS: usize = 2;

type RealWorld = World<Micros, NODES, CLIENTS>;
type RealStep = Step<Micros, NODES, CLIENTS>;

/// What has become of a counterexample with the real durations.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RealRun {
    /// Its own steps violate the property, in their order and with the same answers.
    SameSteps(Trace),
    /// Its own steps do not, but these do.
    OtherSteps(Trace),
    /// No run was found that violates the property.
    NotFound,
}

/// Looks for a run with the durations of `real` that violates the same property as `trace`, which is in ticks.
///
/// `None` if microseconds cannot express the trace: it has a clock slip, or rivals and a restart guard.
pub fn with_real_durations(trace: &Trace, real: &Settings) -> Option<RealRun> {
    let in_ticks = trace.scope.settings();
    let counts_ticks = in_ticks.faults.node_slips | in_ticks.faults.client_slips > 0
        || Property::ClosedStaysEmpty.applies(&trace.scope);
    if counts_ticks || trace.scope.clients() > CLIENTS {
        return None;
    }
    let scope = Scope::new(with_durations_of(in_ticks, real)).ok()?;
    Some(search(&guide(trace, &scope)?, &scope, trace.breaks?))
}

fn with_durations_of(in_ticks: &Settings, real: &Settings) -> Settings {
    let mut settings = Settings { drift_ppm: real.drift_ppm, ..in_ticks.clone() };
    let mut real = real.clone();
    let durations = real.durations();
    for (field, span) in settings.durations() {
        if let Some((_, micros)) = durations.iter().find(|(name, _)| *name == field) {
            *span = **micros;
        }
    }
    settings
}

/// A step of the counterexample, and the answer of the node if it runs a command.
type Guide = (RealStep, Option<Answer>);

/// The steps of `trace` in which no time passes.
fn guide(trace: &Trace, scope: &Scope) -> Option<Vec<Guide>> {
    let mut steps = Vec::new();
    for transition in TickWorld::<NODES, 3>::new(&trace.scope).replay(trace) {
        let transition = transition.ok()?;
        if !matches!(transition.step, Step::Advance { .. }) {
            let step = Step::parse(&transition.step.to_line(scope), scope).ok()?;
            steps.push((step, transition.effects.executed.map(|it| it.answer)));
        }
    }
    Some(steps)
}

/// How many steps a run has added to the guide or left out. Timers count least, because other durations move them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Departures {
    others: u8,
    of_timers: u8,
}

impl Departures {
    fn with(mut self, step: &RealStep) -> Departures {
        let is_timer = matches!(step, Step::Task(..) | Step::Tick(_) | Step::Stall(_));
        let count = if is_timer { &mut self.of_timers } else { &mut self.others };
        *count = count.saturating_add(1);
        self
    }
}

struct Visit {
    world: RealWorld,
    /// The number of steps of the guide that were taken or left out.
    done: usize,
    /// The visit before, and the step from there, unless one of the guide was left out.
    parent: Option<(usize, Option<RealStep>)>,
}

fn search(guide: &[Guide], scope: &Scope, property: Property) -> RealRun {
    let hasher = BuildHasherDefault::<PortableHasher>::new();
    let mut visits: Vec<Visit> = Vec::new();
    let mut seen = BTreeSet::new();
    // A move is made only when its turn comes, because most moves never get one.
    let mut moves = vec![None];
    let mut queue = BinaryHeap::from([Reverse((Departures::default(), 0))]);
    let mut steps = Vec::new();
    while let Some(Reverse((departures, number))) = queue.pop() {
        let Some(visit) = make(moves[number], &visits, guide, scope) else { continue };
        let Visit { world, done, .. } = visit;
        if !seen.insert((done, hasher.hash_one(world))) {
            continue;
        }
        let at = visits.len();
        visits.push(visit);
        let follows_guide = departures == Departures::default();
        if !property.holds(&world, scope) && (done == guide.len() || !follows_guide) {
            let trace = trace_to(&visits, scope, property);
            return if follows_guide {
                RealRun::SameSteps(trace)
            } else {
                RealRun::OtherSteps(trace)
            };
        }
        if visits.len() >= MAX_STATES {
            break;
        }
        let mut add = |departures, next| {
            queue.push(Reverse((departures, moves.len())));
            moves.push(Some((at, next)));
        };
        world.enabled(scope, &mut steps);
        for step in steps.drain(..).filter(|step| !matches!(step, Step::Advance { .. })) {
            if guide.get(done).is_some_and(|(guided, _)| *guided == step) {
                add(departures, Move::Follow);
            }
            add(departures.with(&step), Move::Take(step));
        }
        if let Some(advance) = next_advance(&world, scope) {
            add(departures, Move::Take(advance));
        }
        if let Some((step, _)) = guide.get(done) {
            add(departures.with(step), Move::LeaveOut);
        }
    }
    RealRun::NotFound
}

#[derive(Clone, Copy)]
enum Move {
    /// The next step of the guide.
    Follow,
    /// The next step of the guide is not taken.
    LeaveOut,
    /// A step that is not in the guide.
    Take(RealStep),
}

/// The visit after a move from an earlier one, or the first without a move. `None` if a node does not answer as in the guide.
fn make(
    next: Option<(usize, Move)>,
    visits: &[Visit],
    guide: &[Guide],
    scope: &Scope,
) -> Option<Visit> {
    let Some((from, next)) = next else {
        return Some(Visit { world: World::new(scope), done: 0, parent: None });
    };
    let Visit { mut world, done, .. } = visits[from];
    let (step, done_after) = match next {
        Move::Follow => (Some(guide[done].0), done + 1),
        Move::LeaveOut => (None, done + 1),
        Move::Take(step) => (Some(step), done),
    };
    let answer = step.and_then(|step| world.apply(scope, step).executed).map(|it| it.answer);
    if matches!(next, Move::Follow) && answer != guide[done].1 {
        return None;
    }
    Some(Visit { world, done: done_after, parent: Some((from, step)) })
}

/// Lets time pass until the next moment at which something is due or expires, or until just before it.
fn next_advance(world: &RealWorld, scope: &Scope) -> Option<RealStep> {
    let now = world.clients[0].now;
    let of_nodes =
        world.nodes.iter().flat_map(|it| [it.gone_at, it.replica.gone_at, it.young_until]);
    let of_clients = world.clients.iter().flat_map(|client| client.deadlines(scope));
    let guards = world.guarded_until.iter().flatten().copied();
    let moments = of_nodes.chain(of_clients).chain(guards).filter(|at| *at != Micros::never());
    let spans = moments.map(|at| at.since(now)).flat_map(|span| [span - JUST_BEFORE, span]);
    Some(advance(spans.filter(|span| *span > 0).min()?)).filter(|step| world.permits(scope, step))
}

fn advance(by: Span) -> RealStep {
    Step::Advance { nodes: [Micros(by); NODES], clients: [Micros(by); CLIENTS] }
}

/// The steps that lead to the last visit. Advances in a row become one.
fn trace_to(visits: &[Visit], scope: &Scope, property: Property) -> Trace {
    let parents =
        std::iter::successors(visits.last().and_then(|it| it.parent), |(at, _)| visits[*at].parent);
    let mut steps: Vec<RealStep> = Vec::new();
    for step in parents.filter_map(|(_, step)| step) {
        match (steps.last_mut(), step) {
            (Some(Step::Advance { clients: later, .. }), Step::Advance { clients, .. }) => {
                let both = advance(later[0].0 + clients[0].0);
                steps.pop();
                steps.push(both);
            }
            _ => steps.push(step),
        }
    }
    let mut world = RealWorld::new(scope);
    let line = |step: RealStep| {
        let note = narrate(&step, &world.apply(scope, step));
        Line { number: 0, step: step.to_line(scope), note }
    };
    Trace {
        unit: Micros::UNIT.to_owned(),
        scope: scope.clone(),
        breaks: Some(property),
        seed: None,
        steps: steps.into_iter().rev().map(line).collect(),
    }
}
