//! Checks one case of the verdict table: all properties in one scope.

use leasehold_world::{Property, Scope, Trace, with_size};

use crate::activity::Unseen;
use crate::bfs::{self, Outcome, Until};
use crate::concretize::{UnsoundReduction, concretize};
use crate::control::Control;
use crate::dfs;
use crate::model::{Reduction, WorldModel};

/// The longest duration that the clocks of the checker can count.
pub const MAX_TICKS: i64 = i8::MAX as i64;

/// A property that does not hold, with a shortest counterexample.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Broken {
    pub property: Property,
    /// The counterexample, as a trace of the unreduced world.
    pub trace: Trace,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CaseReport {
    /// The number of distinct states, after reduction.
    pub unique: usize,
    /// The number of steps taken, including those to known states.
    pub generated: usize,
    /// The properties that broke, in the order of the table, with counterexamples. Properties whose
    /// counterexample was not found before the search was stopped are missing.
    pub broken: Vec<Broken>,
    /// All properties that broke.
    pub seen_broken: Vec<Property>,
    /// The coverage conditions that were never met: their properties hold vacuously.
    pub not_covered: Vec<&'static str>,
    /// What never happened.
    pub unseen: Unseen,
    /// Whether a search was stopped before it was complete.
    pub truncated: bool,
    /// The number of states of the breadth-first search, if it was run to the end.
    pub cross_checked: Option<usize>,
}

/// Why a case could not be checked.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum CaseError {
    /// The checker is not compiled for this number of nodes and clients.
    #[error(
        "nodes: {nodes}, clients: {clients}; choose 1 to 5 nodes with 1 or 2 clients, or up to \
         3 nodes with 3 clients"
    )]
    Size { nodes: u8, clients: usize },
    /// A counterexample takes longer than clocks in ticks can count.
    #[error(
        "{0:?} is violated, but the counterexample is too long for clocks of {MAX_TICKS} ticks; \
         to get it, divide all durations by the same number"
    )]
    TooLong(&'static str),
    /// A reduction merged states that are not equivalent.
    #[error(transparent)]
    UnsoundReduction(#[from] UnsoundReduction),
    /// The two searches visited different numbers of states.
    #[error("the two searches disagree: {first} states depth-first, {second} breadth-first")]
    Disagreement {
        /// The number of states that stateright visited.
        first: usize,
        /// The number of states that the breadth-first search visited.
        second: usize,
    },
    /// A property broke in only one of the two searches.
    #[error("{0:?} broke in only one of the two searches")]
    Unconfirmed(&'static str),
}

/// Calls [`with_size!`] with the sizes that the model checker is compiled for. Each takes long to
/// compile, so two and four nodes are searched in the next larger world.
macro_rules! with_searched_size {
    ($scope:expr, |$n:ident, $c:ident| $body:expr, $otherwise:expr) => {
        with_size!(
            $scope,
            [1 1, 3 1, 5 1, 1 2, 3 2, 5 2, 3 3],
            |$n, $c| $body,
            $otherwise
        )
    };
}

/// Checks every property in `scope`.
///
/// # Errors
/// The checker is not compiled for this number of nodes and clients, or the two searches contradict
/// each other.
pub fn check_case(scope: &Scope, control: &Control<'_>) -> Result<CaseReport, CaseError> {
    let mut report = search_case(scope, control)?;
    if !report.seen_broken.is_empty() {
        report.broken = shortest(scope, &report.seen_broken, control)?.broken;
        report.truncated |= report.broken.len() < report.seen_broken.len();
    }
    Ok(report)
}

/// Like [`check_case`], but does not look for counterexamples.
///
/// # Errors
/// As for [`check_case`].
pub fn search_case(scope: &Scope, control: &Control<'_>) -> Result<CaseReport, CaseError> {
    let size = || {
        let (nodes, clients) = (scope.config.nodes(), scope.clients());
        Err(CaseError::Size { nodes, clients })
    };
    with_searched_size!(scope, |N, C| check::<N, C>(scope, control), size())
}

fn check<const N: usize, const C: usize>(
    scope: &Scope,
    control: &Control<'_>,
) -> Result<CaseReport, CaseError> {
    let model = WorldModel::<N, C>::new(scope.clone(), Reduction::Order);
    let found = dfs::search(&model, control);
    let mut report = CaseReport {
        unique: found.unique,
        generated: found.generated,
        broken: Vec::new(),
        seen_broken: found.broken.clone(),
        not_covered: found.not_covered,
        unseen: model.findings.activity.unseen(),
        truncated: found.truncated,
        cross_checked: None,
    };
    let broken = found.broken;
    if !report.truncated && report.unique <= control.cross_check_up_to {
        cross_checked::<N, C>(&mut report, scope, &broken, control)?;
    }
    Ok(report)
}

/// The result of a search for shortest counterexamples.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shortest {
    /// The counterexamples, in the order of the properties asked for.
    pub broken: Vec<Broken>,
    /// The number of states visited until the last counterexample was found.
    pub visited: usize,
    pub outcome: Outcome,
}

/// Finds shortest counterexamples to `properties`, with the breadth-first search and without
/// [`Reduction::Order`], which shortens paths. Properties that hold are left out, as are those not
/// broken before `control` stops the search.
///
/// # Errors
/// The checker is not compiled for this number of nodes and clients, or a reduction is unsound.
pub fn shortest(
    scope: &Scope,
    properties: &[Property],
    control: &Control<'_>,
) -> Result<Shortest, CaseError> {
    let (nodes, clients) = (scope.config.nodes(), scope.clients());
    let size = Err(CaseError::Size { nodes, clients });
    with_searched_size!(scope, |N, C| shortest_of::<N, C>(scope, properties, control), size)
}

fn shortest_of<const N: usize, const C: usize>(
    scope: &Scope,
    properties: &[Property],
    control: &Control<'_>,
) -> Result<Shortest, CaseError> {
    let model = WorldModel::<N, C>::new(scope.clone(), Reduction::Names);
    let search = bfs::search(&model, &Until::Broken(properties.to_vec()), control);
    let mut broken = Vec::new();
    for &property in properties {
        if let Some(path) = search.path_to(property) {
            let trace = concretize(&model, &path, property).map_err(|error| {
                let longest =
                    scope.settings().clone().durations().into_iter().map(|(_, it)| *it).max();
                let overflows = error.elapsed + longest.unwrap_or(0) >= MAX_TICKS;
                if overflows { CaseError::TooLong(property.name()) } else { error.into() }
            })?;
            broken.push(Broken { property, trace });
        }
    }
    Ok(Shortest { broken, visited: search.unique(), outcome: search.outcome })
}

/// Checks that the breadth-first search visits the same number of states and breaks the same
/// properties.
fn cross_checked<const N: usize, const C: usize>(
    report: &mut CaseReport,
    scope: &Scope,
    broken: &[Property],
    control: &Control<'_>,
) -> Result<(), CaseError> {
    let model = WorldModel::<N, C>::new(scope.clone(), Reduction::Order);
    let search = bfs::search(&model, &Until::Exhausted, control);
    if search.outcome == Outcome::Truncated {
        report.truncated = true;
        return Ok(());
    }
    if search.unique() != report.unique {
        let (first, second) = (report.unique, search.unique());
        return Err(CaseError::Disagreement { first, second });
    }
    let confirmed: Vec<Property> = search.broken().collect();
    let differs = |property: &&Property| broken.contains(property) != confirmed.contains(property);
    if let Some(property) = broken.iter().chain(&confirmed).find(differs) {
        return Err(CaseError::Unconfirmed(property.name()));
    }
    report.cross_checked = Some(search.unique());
    Ok(())
}
