//! The main search: stateright's depth-first search, made fast.
//!
//! It skips [recent states](crate::recent), and does not use the model's named properties, which
//! stateright would look up one by one in every state. [`Findings`](crate::findings::Findings)
//! checks them all in one call. `tests/model/plain_stateright.rs` compares the two ways.
//!
//! Stateright reports a search that hit one of its limits as done, so this sets no limits. To stop
//! a search, the model stops returning successors, and the result is marked as truncated.

use std::hash::Hash;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use leasehold_world::Property;
use stateright::{Checker, CheckerBuilder, Model};

use crate::control::Control;
use crate::model::WorldModel;
use crate::recent::WithoutRecent;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Found {
    /// The number of distinct states, after reduction.
    pub unique: usize,
    /// The number of steps taken, including those to known states.
    pub generated: usize,
    pub broken: Vec<Property>,
    pub not_covered: Vec<&'static str>,
    /// Whether the search was stopped before it was complete.
    pub truncated: bool,
}

/// Searches `model` until every state was visited or `control` stops the search.
pub fn search<const N: usize, const C: usize>(
    model: &WorldModel<N, C>,
    control: &Control<'_>,
) -> Found {
    let checked =
        WithoutRecent::new(model.clone(), |it, state| it.findings.check(state, &it.scope));
    let (checker, truncated) = run(checked.checker(), &model.halt, control);
    Found {
        unique: checker.unique_state_count(),
        generated: checker.model().generated(),
        broken: model.findings.broken(),
        not_covered: model.findings.not_covered(),
        truncated,
    }
}

/// Runs stateright, and sets `halt` to stop it. Also returns whether that happened.
pub(crate) fn run<M>(
    checker: CheckerBuilder<M>,
    halt: &AtomicBool,
    control: &Control<'_>,
) -> (impl Checker<M> + use<M>, bool)
where
    M: Model + Send + Sync + 'static,
    M::State: Hash + Clone + PartialEq + Send + Sync + 'static,
    M::Action: Clone + PartialEq,
{
    let checker = checker.threads(control.threads).spawn_dfs();
    while !checker.is_done() {
        std::thread::sleep(Duration::from_millis(5));
        if !control.should_continue(checker.unique_state_count()) {
            halt.store(true, Ordering::Relaxed);
        }
    }
    let checker = checker.join();
    // Stateright follows its paths through the model again, which needs successors.
    (checker, halt.swap(false, Ordering::Relaxed))
}
