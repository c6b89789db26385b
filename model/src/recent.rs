//! Keeps states that were just seen away from stateright's set of all states.
//!
//! Five of six steps lead to a known state, and looking it up there misses the processor's caches twice.
//! In a depth-first search, most of these states are recent, and a small table recognises them.

use std::hash::{BuildHasher, BuildHasherDefault, Hash, Hasher};
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use leasehold_world::PortableHasher;
use stateright::{Model, Property};

/// Half a megabyte of fingerprints.
const SLOTS: usize = 1 << 16;

/// A state with its hash, so that it is computed only once.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hashed<S> {
    state: S,
    fingerprint: u64,
}

impl<S: Hash> Hashed<S> {
    #[inline]
    fn new(state: S) -> Self {
        Hashed { fingerprint: fingerprint(&state), state }
    }
}

impl<S> Hash for Hashed<S> {
    #[inline]
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_u64(self.fingerprint);
    }
}

#[inline]
fn fingerprint(state: &impl Hash) -> u64 {
    BuildHasherDefault::<PortableHasher>::new().hash_one(state)
}

/// A model without the steps to states that it has recently returned. It has the same states as `M`, but
/// stateright cannot follow a path through it a second time.
pub struct WithoutRecent<M: Model> {
    model: M,
    check: fn(&M, &M::State),
    recent: Box<[AtomicU64]>,
    generated: AtomicUsize,
}

impl<M: Model> WithoutRecent<M> {
    /// `check` is called for every state.
    pub fn new(model: M, check: fn(&M, &M::State)) -> Self {
        let recent = (0..SLOTS).map(|_| AtomicU64::new(0)).collect();
        WithoutRecent { model, check, recent, generated: AtomicUsize::new(1) }
    }

    /// The number of steps taken, including those to known states, and the initial state.
    pub fn generated(&self) -> usize {
        self.generated.load(Ordering::Relaxed)
    }
}

impl<M: Model<State: Hash>> Model for WithoutRecent<M> {
    type State = Hashed<M::State>;
    type Action = M::Action;

    fn init_states(&self) -> Vec<Self::State> {
        self.model.init_states().into_iter().map(Hashed::new).collect()
    }

    fn actions(&self, from: &Self::State, actions: &mut Vec<Self::Action>) {
        self.model.actions(&from.state, actions);
        self.generated.fetch_add(actions.len(), Ordering::Relaxed);
    }

    #[inline]
    fn next_state(&self, from: &Self::State, action: Self::Action) -> Option<Self::State> {
        let next = self.model.next_state(&from.state, action);
        let fingerprint = fingerprint(next.as_ref()?);
        let slot = &self.recent[fingerprint as usize % SLOTS];
        if slot.load(Ordering::Relaxed) == fingerprint {
            return None;
        }
        slot.store(fingerprint, Ordering::Relaxed);
        next.map(|state| Hashed { state, fingerprint })
    }

    /// In place of the properties of `M`, one that calls `check` and never fails: stateright would
    /// end the search if all were decided.
    fn properties(&self) -> Vec<Property<Self>> {
        vec![Property::always("every state is checked", |this: &Self, at: &Self::State| {
            (this.check)(&this.model, &at.state);
            true
        })]
    }
}
