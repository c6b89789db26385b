//! Checks that simulated runs only visit states that the model checker has visited.
//!
//! The model checker and the simulator use the same world. So a simulated run in ticks must stay
//! within the states of an exhaustive search. The share of these states that the runs visit shows
//! how good a sample the simulator is.

use std::sync::atomic::{AtomicU64, Ordering};

use leasehold_protocol::Ticks;
use leasehold_world::{Scope, Step, Trace, World, with_size};

use crate::bfs::{self, Until};
use crate::case::CaseError;
use crate::control::Control;
use crate::model::{Reduction, TickWorld, WorldModel};

/// How many of the model checker's states the simulated runs visited.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Inclusion {
    /// The number of states of the exhaustive search, after [`Reduction::Names`].
    pub states: usize,
    /// The number of steps of all runs.
    pub steps: u64,
    /// The number of states that the runs visited.
    pub visited: usize,
}

/// Why the comparison failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum InclusionError {
    /// The checker is not compiled for this number of nodes and clients.
    #[error(transparent)]
    Size(#[from] CaseError),
    /// The search was stopped.
    #[error("the search was stopped before it was complete")]
    Stopped,
    /// The last step of this trace leads to a state that the checker did not visit.
    #[error("a simulated run leads to a state that the model checker did not visit:\n{0}")]
    Outside(Box<Trace>),
}

/// Searches `scope` exhaustively and looks up every state of the runs `0..runs`. `simulate` returns
/// a run as a trace in ticks.
///
/// # Errors
/// A run visits a state that the search did not, or the search was not complete.
pub fn check_inclusion(
    scope: &Scope,
    runs: u64,
    simulate: &(dyn Fn(u64) -> Trace + Sync),
    control: &Control<'_>,
) -> Result<Inclusion, InclusionError> {
    let size = CaseError::Size { nodes: scope.config.nodes(), clients: scope.clients() };
    with_size!(
        scope,
        [1 1, 2 1, 3 1, 1 2, 2 2],
        |N, C| check::<N, C>(scope, runs, simulate, control),
        Err(InclusionError::Size(size))
    )
}

fn check<const N: usize, const C: usize>(
    scope: &Scope,
    runs: u64,
    simulate: &(dyn Fn(u64) -> Trace + Sync),
    control: &Control<'_>,
) -> Result<Inclusion, InclusionError> {
    // `Reduction::Order` skips states that a run may visit.
    let model = WorldModel::<N, C>::new(scope.clone(), Reduction::Names);
    let search = bfs::search(&model, &Until::Exhausted, control);
    if search.outcome != bfs::Outcome::Exhausted {
        return Err(InclusionError::Stopped);
    }
    let next = AtomicU64::new(0);
    let sample = || {
        let mut visited = vec![false; search.unique()];
        let mut steps = 0;
        loop {
            let run = next.fetch_add(1, Ordering::Relaxed);
            if run >= runs {
                return Ok((steps, visited));
            }
            let trace = simulate(run);
            steps += trace.steps.len() as u64;
            mark_visited(&model, &search, &trace, &mut visited)?;
        }
    };
    let samples: Vec<Result<_, InclusionError>> = std::thread::scope(|scope| {
        let work: Vec<_> = (0..control.threads.max(1)).map(|_| scope.spawn(sample)).collect();
        let resume = |panic| std::panic::resume_unwind(panic);
        work.into_iter().map(|thread| thread.join().unwrap_or_else(resume)).collect()
    });
    let (mut steps, mut all) = (0, vec![false; search.unique()]);
    for sample in samples {
        let (taken, visited) = sample?;
        steps += taken;
        all.iter_mut().zip(visited).for_each(|(all, visited)| *all |= visited);
    }
    let visited = all.iter().filter(|&&visited| visited).count();
    Ok(Inclusion { states: search.unique(), steps, visited })
}

/// Replays one run and marks every state that it visits.
fn mark_visited<const N: usize, const C: usize>(
    model: &WorldModel<N, C>,
    search: &bfs::Search<N, C>,
    trace: &Trace,
    visited: &mut [bool],
) -> Result<(), InclusionError> {
    let scope = &trace.scope;
    let mut world: TickWorld<N, C> = World::new(scope);
    for (index, line) in trace.steps.iter().enumerate() {
        let step = line.step.parse::<Step<Ticks, N, C>>().ok();
        let number = step.filter(|step| world.permits(scope, step)).and_then(|step| {
            let _ = world.apply(scope, step);
            let mut state = world;
            model.canonicalize(&mut state);
            search.number_of(&state)
        });
        let Some(number) = number else {
            let steps = trace.steps[..=index].to_vec();
            return Err(InclusionError::Outside(Box::new(Trace { steps, ..trace.clone() })));
        };
        visited[number] = true;
    }
    Ok(())
}
