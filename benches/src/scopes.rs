//! The scopes that the bench searches. All have the library's own lifecycle, no faults and no
//! drift.

use leasehold_world::{Role, Scope, Settings};

/// A client that acquires once and may release at any time.
const STOPPING: Role =
    Role { starts: 1, renewals: 0, stops: true, ttl: None, hands_over: false, adopts: false };
/// A client that acquires once and holds the lock until its lease ends.
const HOLDING: Role =
    Role { starts: 1, renewals: 0, stops: false, ttl: None, hands_over: false, adopts: false };
/// A client that acquires up to two leases, renews once, and may release at any time.
const RENEWING: Role =
    Role { starts: 2, renewals: 1, stops: true, ttl: None, hands_over: false, adopts: false };

/// Two clients that compete for a lock. With three nodes and without reductions, the complete state
/// space is too large for a search; see [`crate::held_model`].
pub fn contended(nodes: u8) -> Scope {
    scope(Settings { nodes, roles: vec![STOPPING; 2], ..settings() })
}

/// One client with two leases and a renewal.
pub fn one_client() -> Scope {
    scope(Settings { roles: vec![RENEWING], ..settings() })
}

/// Two identical clients with connection pools, where a release waits for the `SET`. So there is at
/// most one message per client and node, and the complete state space can be searched without
/// reductions. It has more than ten million states.
pub fn symmetric() -> Scope {
    scope(Settings {
        transport: "pooled".to_owned(),
        ttl: 2,
        node_timeout: 1,
        roles: vec![HOLDING; 2],
        ..settings()
    })
}

fn scope(settings: Settings) -> Scope {
    Scope::new(settings).expect("a scope of this bench")
}

fn settings() -> Settings {
    Settings { nodes: 3, ttl: 3, node_timeout: 2, roles: Vec::new(), ..Settings::default() }
}
