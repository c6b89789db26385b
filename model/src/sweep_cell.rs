//! Searches one cell of a sweep: a small scope, whose result is compared with the prediction of the theory.
//!
//! The sweeps themselves are in `reports`. The search is here, so that its generic code is compiled only once.

use leasehold_protocol::Span;
use leasehold_world::{
    Client, Faults, Property, Scope, ScopeError, Settings, Trace, WorldTime, with_size,
};

use crate::bfs::{self, Outcome, Until};
use crate::case::{CaseError, shortest};
use crate::concretize::concretize;
use crate::control::Control;
use crate::dfs;
use crate::model::{Reduction, TickWorld, WorldModel};
use crate::tenure;

/// One combination of the constants.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SweepCell {
    /// The column.
    pub x: usize,
    /// The row, counted from the bottom.
    pub y: usize,
    pub searched: Searched,
    /// The prediction of the theory.
    pub expected: Expected,
}

/// The model that decides a cell, with its constants.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Searched {
    /// The whole lock.
    World(Box<Settings>),
    /// One node under the rule of tenure. Only exclusion is searched, and there is no trace.
    Tenure(tenure::Scope),
}

impl From<Settings> for Searched {
    fn from(settings: Settings) -> Searched {
        Searched::World(Box::new(settings))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expected {
    /// Every property holds.
    Holds,
    /// The lock has two holders.
    Breaks,
    /// Every property holds, and the longest release takes this many ticks.
    HoldsFor(Span),
    /// Whether the lock never has two holders. No other property is searched.
    Exclusion(bool),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Found {
    /// The number of distinct states, after reduction.
    pub states: usize,
    pub broken: Vec<Property>,
    /// A shortest trace that leads to two holders, if there is one.
    pub counterexample: Option<Trace>,
    /// The duration of the longest release in ticks, if every property holds.
    pub longest_release: Option<Span>,
    /// Whether one client held the lock after the lease of another had expired or, if only exclusion
    /// was searched, after all faults and while another could still acquire it. Without this,
    /// exclusion would hold vacuously. Always true with one client; false if a property broke.
    pub succeeded: bool,
    /// Whether a search was stopped before it was complete.
    pub truncated: bool,
}

impl Found {
    /// The length of the shortest trace that leads to two holders, if there is one.
    pub fn steps(&self) -> Option<usize> {
        self.counterexample.as_ref().map(|trace| trace.steps.len())
    }

    /// Whether two clients believed at the same time that they held the lock.
    pub fn two_holders(&self) -> bool {
        self.broken.contains(&Property::WindowExclusion)
    }

    /// Whether the result is as expected. Always false if the search was stopped.
    pub fn matches(&self, expected: Expected) -> bool {
        let holds = self.broken.is_empty() && self.succeeded;
        !self.truncated
            && match expected {
                Expected::Holds => holds,
                Expected::Breaks => self.two_holders(),
                Expected::HoldsFor(ticks) => holds && self.longest_release == Some(ticks),
                Expected::Exclusion(true) => holds,
                Expected::Exclusion(false) => self.two_holders(),
            }
    }
}

/// Why a cell has no result.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SweepError {
    /// The settings are invalid.
    #[error(transparent)]
    Scope(#[from] ScopeError),
    /// The cell could not be checked.
    #[error(transparent)]
    Case(#[from] CaseError),
}

impl SweepCell {
    /// Searches the cell completely.
    ///
    /// # Errors
    /// The settings are invalid, or the two searches contradict each other.
    pub fn search(&self, control: &Control<'_>) -> Result<Found, SweepError> {
        let scope = match &self.searched {
            Searched::World(settings) => Scope::new(Settings::clone(settings))?,
            Searched::Tenure(scope) => return Ok(check_tenure(*scope, control)),
        };
        let size =
            || Err(CaseError::Size { nodes: scope.config.nodes(), clients: scope.clients() });
        if let Expected::Exclusion(_) = self.expected {
            return Ok(with_size!(
                scope,
                [1 2, 3 2, 5 2],
                |N, C| check_exclusion::<N, C>(scope, control),
                size()
            )?);
        }
        Ok(
            with_size!(scope, [1 1, 3 1, 1 2, 2 2, 3 2], |N, C| check::<N, C>(&scope, control), size())?,
        )
    }
}

fn check_tenure(scope: tenure::Scope, control: &Control<'_>) -> Found {
    let found = tenure::search(scope, control);
    Found {
        // The number of states before a violation depends on the threads, so it is not reported.
        states: if found.has_two_holders { 0 } else { found.states },
        broken: if found.has_two_holders { vec![Property::WindowExclusion] } else { Vec::new() },
        counterexample: None,
        longest_release: None,
        succeeded: found.grants_again,
        truncated: found.truncated,
    }
}

fn check<const N: usize, const C: usize>(
    scope: &Scope,
    control: &Control<'_>,
) -> Result<Found, CaseError> {
    let model = WorldModel::<N, C>::new(scope.clone(), Reduction::Order);
    let search = dfs::search(&model, control);
    let mut found = Found {
        states: search.unique,
        broken: search.broken,
        counterexample: None,
        longest_release: None,
        succeeded: false,
        truncated: search.truncated,
    };
    if found.truncated {
        return Ok(found);
    }
    if found.two_holders() {
        let nearest = shortest(scope, &[Property::WindowExclusion], control)?;
        found.counterexample = nearest.broken.into_iter().next().map(|broken| broken.trace);
        found.truncated = found.counterexample.is_none();
    }
    if found.broken.is_empty() {
        confirm(&model, &mut found, control)?;
    }
    Ok(found)
}

/// Searches until two clients hold the lock, or until every state was visited.
fn check_exclusion<const N: usize, const C: usize>(
    scope: Scope,
    control: &Control<'_>,
) -> Result<Found, CaseError> {
    let exclusion = Property::WindowExclusion;
    let model = WorldModel::<N, C>::new(scope, Reduction::Exclusion);
    let search = bfs::search(&model, &Until::Broken(vec![exclusion]), control);
    let path = search.path_to(exclusion);
    let trace = path.map(|path| concretize(&model, &path, exclusion)).transpose()?;
    let is_checked = |broken: &Property| [exclusion, Property::RoomForMessages].contains(broken);
    Ok(Found {
        states: search.unique(),
        broken: search.broken().filter(is_checked).collect(),
        counterexample: trace,
        longest_release: None,
        succeeded: search.states().any(survives_faults),
        truncated: search.outcome == Outcome::Truncated,
    })
}

/// Whether a client holds the lock after all faults, while another can still acquire it.
fn survives_faults<const N: usize, const C: usize>(world: &TickWorld<N, C>) -> bool {
    world.faults == Faults::default()
        && world.nodes.iter().all(|node| !node.replica.is_old_primary)
        && world.clients.iter().any(Client::believes)
        && world.clients.iter().all(|client| !client.only_cleans_up())
}

/// Confirms with the breadth-first search that every property holds. Its states also show how long
/// a release takes, and whether one client held the lock after another.
fn confirm<const N: usize, const C: usize>(
    model: &WorldModel<N, C>,
    found: &mut Found,
    control: &Control<'_>,
) -> Result<(), CaseError> {
    let search = bfs::search(model, &Until::Exhausted, control);
    if search.outcome == Outcome::Truncated {
        found.truncated = true;
        return Ok(());
    }
    if search.unique() != found.states {
        return Err(CaseError::Disagreement { first: found.states, second: search.unique() });
    }
    if let Some(property) = search.broken().next() {
        return Err(CaseError::Unconfirmed(property.name()));
    }
    let clients = search.states().flat_map(|world| world.clients.iter());
    found.longest_release = clients.map(|client| client.ghost.releasing_for.offset()).max();
    found.succeeded = C == 1 || search.states().any(held_after_expiry);
    Ok(())
}

/// Whether one client holds the lock after the lease of another has expired.
fn held_after_expiry<const N: usize, const C: usize>(world: &TickWorld<N, C>) -> bool {
    world.clients.iter().any(Client::believes) && world.clients.iter().any(Client::lost)
}
