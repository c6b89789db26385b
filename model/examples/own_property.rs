//! Adds a property of your own to the stateright model, and prints a trace that violates it.
//!
//! ```sh
//! cargo run -p leasehold-model --example own_property > split-vote.trace
//! ```

use std::error::Error;

use leasehold_model::concretize::trace_of;
use leasehold_model::{Reduction, TickWorld, WorldModel};
use leasehold_world::{Role, Scope, Settings, Trace};
use stateright::{Checker, Model, Property};

const NODES: usize = 3;
const CLIENTS: usize = 2;

/// The property: no two nodes store the tokens of different leases.
fn has_no_split_vote(_: &WithProperty, world: &TickWorld<NODES, CLIENTS>) -> bool {
    let tokens = world.nodes.iter().map(|node| node.key).filter(|token| !token.is_none());
    tokens.clone().min() == tokens.max()
}

struct WithProperty(WorldModel<NODES, CLIENTS>);

impl Model for WithProperty {
    type State = TickWorld<NODES, CLIENTS>;
    type Action = <WorldModel<NODES, CLIENTS> as Model>::Action;

    fn init_states(&self) -> Vec<Self::State> {
        self.0.init_states()
    }

    fn actions(&self, state: &Self::State, actions: &mut Vec<Self::Action>) {
        self.0.actions(state, actions);
    }

    fn next_state(&self, state: &Self::State, action: Self::Action) -> Option<Self::State> {
        self.0.next_state(state, action)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![Property::always("no split vote", has_no_split_vote)]
    }
}

pub(crate) fn counterexample() -> Result<Trace, Box<dyn Error>> {
    let roles = vec![Role { starts: 1, stops: true, ..Role::default() }; CLIENTS];
    let scope = Scope::new(Settings { nodes: NODES as u8, ttl: 3, roles, ..Settings::default() })?;
    // The stronger reductions drop what the built-in properties do not read, and yours might.
    let model = WorldModel::new(scope, Reduction::Time);
    let checker = WithProperty(model.clone()).checker().spawn_bfs().join();
    let path = checker.discovery("no split vote").ok_or("the property holds in every state")?;
    Ok(trace_of(&model, &path.into_states())?)
}

fn main() -> Result<(), Box<dyn Error>> {
    std::io::Write::write_all(&mut std::io::stdout(), counterexample()?.to_string().as_bytes())?;
    Ok(())
}
