//! The result of `check` for one case: a scope that the model checker searched.

use leasehold_failures::{LockFailure, former};
use leasehold_world::{Property, Trace};
use serde::{Deserialize, Serialize};

/// What verdicts call the property that has this name in a stored file.
pub(super) fn present_name(stored: &str) -> String {
    // The failure of fencing tokens has a search of its own, so it is no `Property`.
    let failure = former::FAILURES.find(stored, LockFailure::named).map(LockFailure::id);
    Property::stored_as(stored).map(Property::name).or(failure).unwrap_or(stored).to_owned()
}

/// A property that the search found violated.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct BrokenProperty {
    pub(crate) property: String,
    /// Number of steps in the shortest counterexample.
    pub(crate) steps: usize,
    /// The shortest counterexample.
    #[serde(skip)]
    pub(crate) trace: Option<Trace>,
}

impl BrokenProperty {
    pub(crate) fn new(property: &str, trace: Trace) -> BrokenProperty {
        BrokenProperty {
            property: property.to_owned(),
            steps: trace.steps.len(),
            trace: Some(trace),
        }
    }

    /// Whether this harms users.
    pub(crate) fn is_hazard(&self) -> bool {
        Property::named(&self.property).is_some_and(Property::harms_users)
    }
}

/// What the search of one case has found.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Verdict {
    /// The name of the case, as in `expected.json`.
    pub(crate) case: String,
    /// Number of distinct states.
    pub(crate) states: usize,
    /// Number of steps that the search explored.
    pub(crate) generated: usize,
    /// Whether a second, exact search found the same number of states and the same violations.
    pub(crate) confirmed: bool,
    pub(crate) broken: Vec<BrokenProperty>,
    /// Properties that were violated in a search that was stopped before their shortest
    /// counterexamples were known.
    pub(crate) unmeasured: Vec<String>,
    /// Situations that the search never covered. The properties about them hold vacuously.
    pub(crate) vacuous: Vec<String>,
    #[serde(skip)]
    pub(crate) unseen: leasehold_model::Unseen,
    /// Whether the search was stopped before its end.
    pub truncated: bool,
    pub(crate) seconds: f64,
    /// Whether every property must hold in this case.
    pub must_hold: bool,
    pub(crate) settings: leasehold_world::Settings,
}
