//! A model whose search starts when client 0 already holds the lock.
//!
//! Without reductions, two clients that compete for three nodes reach more than sixty million
//! states, even with the smallest TTL and without stops. From the moment at which one of them holds
//! the lock there are only four million. They still include an acquisition by the other client, and
//! the expiry, stop and release of both.

use leasehold_model::{Reduction, TickWorld, WorldModel};
use leasehold_world::{Property, Scope, Step, World};
use stateright::Model;

/// A model whose initial state is `start`.
#[derive(Clone, Debug)]
pub struct HeldModel<const N: usize, const C: usize> {
    model: WorldModel<N, C>,
    start: TickWorld<N, C>,
    properties: Vec<Property>,
}

impl<const N: usize, const C: usize> HeldModel<N, C> {
    /// Creates the model of `scope` that starts when client 0 has acquired the lock at every node.
    /// A search checks `properties`.
    pub fn new(scope: Scope, reduction: Reduction, properties: Vec<Property>) -> Self {
        let mut world = World::new(&scope);
        let mut apply = |step| {
            assert!(world.permits(&scope, &step), "{step}");
            let _ = world.apply(&scope, step);
        };
        apply(Step::Start(0));
        for node in 0..N as u8 {
            apply(Step::Run { client: 0, node, index: 0 });
            apply(Step::Reply { client: 0, node, index: 0 });
        }
        assert!(world.clients[0].believes());
        let model = WorldModel::new(scope, reduction);
        model.canonicalize(&mut world);
        HeldModel { start: world, model, properties }
    }

    /// Panics if `state` violates a property.
    pub fn check(&self, state: &TickWorld<N, C>) {
        assert!(self.properties.iter().all(|property| property.holds(state, &self.model.scope)));
    }
}

impl<const N: usize, const C: usize> Model for HeldModel<N, C> {
    type State = TickWorld<N, C>;
    type Action = <WorldModel<N, C> as Model>::Action;

    fn init_states(&self) -> Vec<Self::State> {
        vec![self.start]
    }

    fn actions(&self, state: &Self::State, actions: &mut Vec<Self::Action>) {
        self.model.actions(state, actions);
    }

    fn next_state(&self, state: &Self::State, step: Self::Action) -> Option<Self::State> {
        self.model.next_state(state, step)
    }
}
