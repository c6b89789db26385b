//! The properties that a search has found violated, and those that it has put to the test. Shared by
//! its threads.

use std::sync::atomic::{AtomicU64, Ordering};

use leasehold_world::{ClientSet, Property, PropertySet, Scope, World, WorldTime, covered};

use crate::activity::{Activity, Unseen};

/// The properties of one scope, which of them broke, and whose situations were covered.
///
/// Stateright looks up each of its properties by name for every state, which would cost more than
/// the search itself. So it gets a single property that checks all of them here.
#[derive(Debug)]
pub struct Findings {
    properties: PropertySet,
    /// Those with a situation that must be covered.
    testable: PropertySet,
    broken: AtomicPropertySet,
    covered: AtomicPropertySet,
    pub(crate) activity: Activity,
}

#[derive(Debug, Default)]
struct AtomicPropertySet(AtomicU64);

impl AtomicPropertySet {
    fn load(&self) -> PropertySet {
        PropertySet::from_bits(self.0.load(Ordering::Relaxed))
    }

    fn insert(&self, properties: PropertySet) {
        if !properties.is_empty() {
            self.0.fetch_or(properties.bits(), Ordering::Relaxed);
        }
    }
}

impl Findings {
    /// Starts with all properties that apply to `scope`, none of them broken or covered.
    pub fn new(scope: &Scope) -> Self {
        let properties = PropertySet::of_scope(scope);
        Findings {
            properties,
            testable: properties.filter(|property| property.situation().is_some()).collect(),
            broken: AtomicPropertySet::default(),
            covered: AtomicPropertySet::default(),
            activity: Activity::new(scope.settings().faults),
        }
    }

    /// Checks one state for everything that was not found yet.
    pub fn check<I: WorldTime, const N: usize, const C: usize>(
        &self,
        world: &World<I, N, C>,
        scope: &Scope,
    ) {
        let not_covered = self.testable.without(self.covered.load());
        self.covered.insert(covered(not_covered, ClientSet::ALL, world, scope));
        let unbroken = self.properties.without(self.broken.load());
        let broken: PropertySet =
            unbroken.filter(|property| !property.holds(world, scope)).collect();
        self.broken.insert(broken);
    }

    pub fn broken(&self) -> Vec<Property> {
        self.broken.load().collect()
    }

    /// What never happened.
    pub fn unseen(&self) -> Unseen {
        self.activity.unseen()
    }

    pub fn not_covered(&self) -> Vec<&'static str> {
        self.testable.without(self.covered.load()).filter_map(Property::situation).collect()
    }
}
