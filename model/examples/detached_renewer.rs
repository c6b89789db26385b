//! Finds go-redsync #158 with plain stateright: a renewer that nobody waits for renews the lock after
//! its release, and reports "lock already taken". In Leasehold's lifecycle `joined`, no renewal can
//! run after the release, and nothing is found.
//!
//! ```sh
//! cargo run -p leasehold-model --example detached_renewer
//! ```
#![allow(clippy::print_stdout, reason = "it prints its results")]

use std::error::Error;

use leasehold_model::concretize::trace_of;
use leasehold_model::{Reduction, WorldModel};
use leasehold_world::{Lifecycle, Role, Scope, ScopeError, Settings};
use stateright::{Checker, HasDiscoveries, Model};

/// The `always` property that #158 violates: "lock already taken" never comes from one's own release.
const ISSUE_158: &str = "renewal_after_own_release";

/// Three Redis nodes, and one client that acquires the lock, renews it once, and stops at any moment.
fn model(lifecycle: Lifecycle) -> Result<WorldModel<3, 1>, ScopeError> {
    let scope = Scope::new(Settings {
        lifecycle: lifecycle.name().to_owned(),
        nodes: 3,
        ttl: 3,
        renew_every: 1,
        node_timeout: 2,
        roles: vec![Role { starts: 1, renewals: 1, stops: true, ..Role::default() }],
        ..Settings::default()
    })?;
    Ok(WorldModel::new(scope, Reduction::Names))
}

pub(crate) fn main() -> Result<(), Box<dyn Error>> {
    let is_found = HasDiscoveries::AnyOf([ISSUE_158].into());
    let detached = model(Lifecycle::Detached)?.checker().finish_when(is_found).spawn_bfs().join();
    let path = detached.assert_any_discovery(ISSUE_158);
    println!("detached: {ISSUE_158:?} is violated");
    for line in trace_of(detached.model(), &path.into_states())?.steps {
        println!("  {}", line.note);
    }

    let joined = model(Lifecycle::Joined)?.checker().spawn_bfs().join();
    // No `always` is violated. And every `sometimes` is reached, such as "a lease is stopped during a
    // renewal", so the search has put the join to the test.
    joined.assert_properties();
    let (states, situations) = (joined.unique_state_count(), joined.discoveries().len());
    println!("joined: no violation in {states} states, which reach all {situations} situations");
    Ok(())
}
