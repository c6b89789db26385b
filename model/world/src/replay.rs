//! Replays traces: parses the steps and applies them to a world of the right size.

use leasehold_failures::counted;
use leasehold_protocol::{Micros, Ticks};
use strum::VariantArray;

use crate::effects::Effects;
use crate::narrate::narrate;
use crate::properties::Property;
use crate::scope::Scope;
use crate::step::{ParseStepError, Step};
use crate::time::WorldTime;
use crate::trace::{Line, Trace};
use crate::world::World;

/// Why a trace cannot be replayed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ReplayError {
    /// A line is not a step.
    #[error("line {line}: {error}")]
    Step { line: usize, error: ParseStepError },
    /// A step is impossible in its state.
    #[error(
        "line {line}: \"{step}\" is not enabled there; an earlier step was changed or removed: put \
         it back, or remove this one too"
    )]
    NotEnabled { line: usize, step: String },
    /// There are more nodes or clients than supported.
    #[error(
        "{} and {} are too many: at most 5 nodes and 3 clients are \
         possible in ticks, and 9 nodes and 64 clients in microseconds",
        counted(nodes, "node"),
        counted(clients, "client")
    )]
    Size { nodes: u8, clients: usize },
    /// The unit is neither ticks nor microseconds.
    #[error("unit {0:?}: it must be \"ticks\" or \"us\"")]
    Unit(String),
    /// Rivals exist only in the model checker.
    #[error("a scope with rivals needs the unit \"ticks\"")]
    Rivals,
}

/// Evaluates an expression with the numbers of nodes and clients of a scope as constants:
/// `with_size!(scope, [3 1, 3 2], |N, C| f::<N, C>(args), otherwise)`. The code is compiled once for
/// each size in the list. It gets the first size with the scope's clients that has room for its nodes.
#[macro_export]
macro_rules! with_size {
    (
        $scope:expr, [$($nodes:literal $clients:literal),+],
        |$n:ident, $c:ident| $body:expr, $otherwise:expr
    ) => {
        $crate::with_size!(@ $scope, $n, $c, $body, $otherwise; $($nodes $clients),+)
    };
    (@ $scope:expr, $n:ident, $c:ident, $body:expr, $otherwise:expr;
        $($nodes:literal $clients:literal),+) => {
        match ($scope.config.nodes(), $scope.clients()) {
            $((..=$nodes, $clients) => {
                const $n: usize = $nodes;
                const $c: usize = $clients;
                $body
            })+
            _ => $otherwise,
        }
    };
}

/// Code that works for worlds of any size. The size and the unit of time are type parameters, but a
/// trace contains them as values; [`visit`] converts them.
pub trait Visitor {
    type Output;

    /// Called once with the initial state.
    fn visit<I: WorldTime, const N: usize, const C: usize>(
        self,
        world: World<I, N, C>,
    ) -> Self::Output;
}

/// Calls `visitor` with the initial state for `scope`, with clocks in `unit`. The world may have
/// room for more nodes and clients than the scope has.
///
/// # Errors
/// An unknown unit, or more nodes or clients than supported.
pub fn visit<V: Visitor>(scope: &Scope, unit: &str, visitor: V) -> Result<V::Output, ReplayError> {
    let (nodes, clients) = (scope.config.nodes(), scope.clients());
    // Only a few sizes, because every visitor is compiled for each of them.
    Ok(match (unit, nodes, clients) {
        (Micros::UNIT, ..) if scope.settings().rivals => return Err(ReplayError::Rivals),
        (Ticks::UNIT, ..=5, ..=3) => visitor.visit(World::<Ticks, 5, 3>::new(scope)),
        (Micros::UNIT, ..=5, ..=3) => visitor.visit(World::<Micros, 5, 3>::new(scope)),
        (Micros::UNIT, ..=9, ..=3) => visitor.visit(World::<Micros, 9, 3>::new(scope)),
        (Micros::UNIT, ..=9, ..=64) => visitor.visit(World::<Micros, 9, 64>::new(scope)),
        (Ticks::UNIT | Micros::UNIT, ..) => return Err(ReplayError::Size { nodes, clients }),
        (other, ..) => return Err(ReplayError::Unit(other.to_owned())),
    })
}

/// Observes the steps of a run or replay.
pub trait Observer {
    /// Called after every step with the new state.
    fn after<I: WorldTime, const N: usize, const C: usize>(
        &mut self,
        world: &World<I, N, C>,
        scope: &Scope,
        step: &Step<I, N, C>,
        effects: &Effects<I>,
    );
}

/// Replays `trace` and passes every step to `observer`.
///
/// # Errors
/// The first line that is not a step, or is not enabled in its state.
pub fn observe(trace: &Trace, observer: &mut impl Observer) -> Result<(), ReplayError> {
    visit(&trace.scope, &trace.unit, Observed { trace, observer })?
}

struct Observed<'a, O> {
    trace: &'a Trace,
    observer: &'a mut O,
}

impl<O: Observer> Visitor for Observed<'_, O> {
    type Output = Result<(), ReplayError>;

    fn visit<I: WorldTime, const N: usize, const C: usize>(
        self,
        world: World<I, N, C>,
    ) -> Self::Output {
        for transition in world.replay(self.trace) {
            let Transition { step, effects, after, .. } = transition?;
            self.observer.after(&after, &self.trace.scope, &step, &effects);
        }
        Ok(())
    }
}

impl<I: WorldTime, const N: usize, const C: usize> World<I, N, C> {
    /// Returns an iterator that applies the steps of `trace`, up to the first error.
    pub fn replay(self, trace: &Trace) -> Transitions<'_, I, N, C> {
        let lines = trace.steps.iter().enumerate();
        Transitions { world: self, scope: &trace.scope, lines, broken: Vec::new() }
    }
}

/// An iterator that applies the steps of a trace. See [`World::replay`].
#[derive(Clone, Debug)]
pub struct Transitions<'a, I, const N: usize, const C: usize> {
    world: World<I, N, C>,
    scope: &'a Scope,
    lines: std::iter::Enumerate<std::slice::Iter<'a, Line>>,
    /// The properties that were violated so far.
    broken: Vec<Property>,
}

/// A step of a trace, with the states before and after it.
#[derive(Clone, Debug)]
pub struct Transition<I, const N: usize, const C: usize> {
    /// The number of the step, starting at 1.
    pub number: usize,
    pub step: Step<I, N, C>,
    pub effects: Effects<I>,
    pub before: World<I, N, C>,
    pub after: World<I, N, C>,
    /// The properties that are violated for the first time.
    pub broken: Vec<Property>,
}

impl<I: WorldTime, const N: usize, const C: usize> Iterator for Transitions<'_, I, N, C> {
    type Item = Result<Transition<I, N, C>, ReplayError>;

    fn next(&mut self) -> Option<Self::Item> {
        let (index, line) = self.lines.next()?;
        Some(self.apply(index + 1, line))
    }
}

impl<I: WorldTime, const N: usize, const C: usize> Transitions<'_, I, N, C> {
    fn apply(&mut self, number: usize, line: &Line) -> Result<Transition<I, N, C>, ReplayError> {
        let step = Step::parse(&line.step, self.scope)
            .map_err(|error| ReplayError::Step { line: line.number, error })?;
        if !self.world.permits(self.scope, &step) {
            return Err(ReplayError::NotEnabled { line: line.number, step: line.step.clone() });
        }
        let before = self.world;
        let effects = self.world.apply(self.scope, step);
        let is_new = |property: &Property| {
            !self.broken.contains(property)
                && property.applies(self.scope)
                && !property.holds(&self.world, self.scope)
        };
        let broken: Vec<Property> = Property::VARIANTS.iter().copied().filter(is_new).collect();
        self.broken.extend(&broken);
        Ok(Transition { number, step, effects, before, after: self.world, broken })
    }
}

/// A replayed trace, as text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Replay {
    pub frames: Vec<Frame>,
    /// The violated properties, each with the number of the first step that violates it, starting
    /// at 1.
    pub broken: Vec<(usize, Property)>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Frame {
    /// The time since the beginning, on the clock of the first client.
    pub elapsed: i64,
    /// The step with its comment.
    pub line: Line,
    /// The clients that believe they hold the lock, and the value of every node.
    pub state: String,
}

/// Replays `trace`.
///
/// # Errors
/// The first line that is not a step, or is not enabled in its state.
pub fn replay(trace: &Trace) -> Result<Replay, ReplayError> {
    visit(&trace.scope, &trace.unit, Describe(trace))?
}

struct Describe<'a>(&'a Trace);

impl Visitor for Describe<'_> {
    type Output = Result<Replay, ReplayError>;

    fn visit<I: WorldTime, const N: usize, const C: usize>(
        self,
        world: World<I, N, C>,
    ) -> Self::Output {
        let mut replay = Replay { frames: Vec::new(), broken: Vec::new() };
        for (transition, line) in world.replay(self.0).zip(&self.0.steps) {
            let Transition { number, step, effects, after, broken, .. } = transition?;
            replay.broken.extend(broken.into_iter().map(|property| (number, property)));
            replay.frames.push(Frame {
                elapsed: after.clients[0].now.offset(),
                line: Line { note: narrate(&step, &effects), ..line.clone() },
                state: describe(&after, self.0.scope.config.nodes().into())
                    + &overruns(&after, &self.0.scope),
            });
        }
        Ok(replay)
    }
}

/// Names the clients that work although their lease has ended.
fn overruns<I: WorldTime, const N: usize, const C: usize>(
    world: &World<I, N, C>,
    scope: &Scope,
) -> String {
    let late = world.clients.iter().enumerate().filter(|(_, client)| client.overruns(scope));
    late.map(|(c, _)| format!(" c{c} works on")).collect()
}

/// One short line with the values of the first `nodes` nodes and the clients that believe they hold
/// the lock.
pub fn describe<I: WorldTime, const N: usize, const C: usize>(
    world: &World<I, N, C>,
    nodes: usize,
) -> String {
    let mut words = Vec::with_capacity(N + C);
    for node in world.nodes.iter().take(nodes) {
        words.push(if node.down {
            "down".to_owned()
        } else if node.key.is_none() {
            "-".to_owned()
        } else {
            format!("{:?}", node.key)
        });
    }
    words.push("|".to_owned());
    for (c, client) in world.clients.iter().enumerate() {
        words.push(if client.believes() { format!("c{c} believes") } else { String::new() });
    }
    words.retain(|word| !word.is_empty());
    words.join(" ")
}
