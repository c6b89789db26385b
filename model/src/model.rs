//! The world as a stateright [`Model`].

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use leasehold_protocol::Ticks;
use leasehold_world::client::Ghost;
use leasehold_world::{Client, Faults, Property, Scope, Step, World};
use stateright::Model;
use strum::VariantArray;

use crate::findings::Findings;
use crate::named_properties::named_properties;

/// The world with time in ticks.
pub type TickWorld<const N: usize, const C: usize> = World<Ticks, N, C>;

/// A world to search, in one scope.
///
/// Any checker of stateright can search it, as in `model.checker().spawn_bfs()`. For large scopes,
/// [`dfs::search`](crate::dfs::search) gives the same verdicts faster.
#[derive(Clone, Debug)]
pub struct WorldModel<const N: usize, const C: usize> {
    /// The settings.
    pub scope: Scope,
    /// Which states count as the same.
    pub reduction: Reduction,
    /// Once set, no state has successors. This is the only way to stop stateright without it
    /// reporting the search as complete.
    pub halt: Arc<AtomicBool>,
    /// The properties and coverage conditions that the [fast search](crate::dfs) has met.
    pub findings: Arc<Findings>,
}

/// Which worlds count as the same state. None of the reductions changes a verdict; tests compare
/// them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reduction {
    /// Worlds that differ only by the origin of time.
    Time,
    /// Also worlds that differ only by the names of clients and nodes, or by data that no step
    /// reads any more. Paths keep their lengths.
    Names,
    /// Also worlds that differ only by [steps without observable
    /// effect](World::take_invisible_steps). Paths get shorter.
    Order,
    /// Only for [`Property::WindowExclusion`]. Like `Names`, but ignores the history that other
    /// properties need. All worlds in which less than two clients can still hold the lock count as
    /// the same.
    Exclusion,
}

impl<const N: usize, const C: usize> WorldModel<N, C> {
    /// Creates the model of `scope`.
    pub fn new(scope: Scope, reduction: Reduction) -> Self {
        let findings = Arc::new(Findings::new(&scope));
        WorldModel { scope, reduction, halt: Arc::new(AtomicBool::new(false)), findings }
    }

    /// The initial state.
    pub fn start(&self) -> TickWorld<N, C> {
        let mut world = World::new(&self.scope);
        self.canonicalize(&mut world);
        world
    }

    /// Replaces `world` by the representative of its equivalence class.
    pub fn canonicalize(&self, world: &mut TickWorld<N, C>) {
        match self.reduction {
            Reduction::Time => world.to_origin(&self.scope),
            Reduction::Names => world.make_canonical(&self.scope),
            Reduction::Order => {
                world.take_invisible_steps(&self.scope);
                world.make_canonical(&self.scope);
            }
            Reduction::Exclusion => {
                let may_hold =
                    |client: &&Client<_>| client.starts_left > 0 || !client.only_cleans_up();
                if world.clients.iter().filter(may_hold).count() < 2 {
                    *world = World::new(&self.scope);
                    world.faults = Faults::default();
                    world.clients.iter_mut().for_each(|client| client.starts_left = 0);
                }
                world.clients.iter_mut().for_each(|client| client.ghost = Ghost::default());
                world.make_canonical(&self.scope);
            }
        }
    }

    /// The state after `step`. Inlined, so that the state is copied only once.
    #[inline(always)]
    pub fn step(&self, state: &TickWorld<N, C>, step: Step<Ticks, N, C>) -> TickWorld<N, C> {
        let mut next = *state;
        self.take(state, step, &mut next);
        next
    }

    /// Takes `step` in `next`, a copy of `state`.
    #[inline(never)]
    fn take(&self, state: &TickWorld<N, C>, step: Step<Ticks, N, C>, next: &mut TickWorld<N, C>) {
        let effects = next.apply(&self.scope, step);
        self.findings.activity.note(state, step, &effects);
        self.canonicalize(next);
    }

    /// The properties that apply to this scope. `Model::properties(&model)` has them in stateright's form.
    pub fn properties(&self) -> impl Iterator<Item = Property> + '_ {
        Property::VARIANTS.iter().copied().filter(|property| property.applies(&self.scope))
    }
}

impl<const N: usize, const C: usize> Model for WorldModel<N, C> {
    type State = TickWorld<N, C>;
    type Action = Step<Ticks, N, C>;

    fn init_states(&self) -> Vec<Self::State> {
        vec![self.start()]
    }

    fn actions(&self, state: &Self::State, actions: &mut Vec<Self::Action>) {
        if !self.halt.load(Ordering::Relaxed) {
            state.enabled(&self.scope, actions);
        }
    }

    #[inline(always)]
    fn next_state(&self, state: &Self::State, step: Self::Action) -> Option<Self::State> {
        Some(self.step(state, step))
    }

    fn properties(&self) -> Vec<stateright::Property<Self>> {
        named_properties(self)
    }
}
