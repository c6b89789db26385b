//! Scopes that the breadth-first search completes within a second or two. Together they contain
//! every lifecycle and every fault. In each of them, every state that a simulated run visits must
//! have been visited by the search.

use leasehold_protocol::{Extend, Transport};
use leasehold_world::{Faults, Lifecycle, Role, Settings};

use super::{contended, contender, holder, one_client};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Small {
    /// What the scope contains, in a few words.
    pub name: String,
    pub settings: Settings,
}

pub fn small() -> Vec<Small> {
    let mut all = one_client_scopes();
    all.extend(two_clients());
    all.extend(faults());
    all
}

fn scope(name: impl Into<String>, settings: Settings) -> Small {
    Small { name: name.into(), settings }
}

/// One lease with a TTL of 3 ticks and one renewal. With a pool, the lifecycles of go-redsync have
/// many more states, so they get one node less.
fn small_settings(lifecycle: Lifecycle, extend: Extend, transport: Transport) -> Settings {
    let many = lifecycle != Lifecycle::Joined && transport == Transport::Pooled;
    Settings {
        nodes: if many { 2 } else { 3 },
        ttl: 3,
        renew_every: 1,
        node_timeout: if lifecycle == Lifecycle::Joined { 2 } else { 1 },
        release_within: 1,
        ..one_client(lifecycle, extend, transport)
    }
}

fn default_settings() -> Settings {
    small_settings(Lifecycle::Joined, Extend::Touch, Transport::Fifo)
}

/// One client, with each lifecycle, extend operation and transport.
fn one_client_scopes() -> Vec<Small> {
    let mut all = Vec::new();
    for lifecycle in Lifecycle::ALL {
        for extend in [Extend::Touch, Extend::TouchOrSet] {
            for transport in [Transport::Fifo, Transport::Pooled] {
                let settings = small_settings(lifecycle, extend, transport);
                all.push(scope(format!("{lifecycle}, {extend}, {transport}"), settings));
            }
        }
    }
    all
}

/// Two clients on at most two nodes, which keeps the number of states low.
fn two_clients() -> Vec<Small> {
    let two = |settings: Settings| Settings { nodes: 2, ttl: 2, node_timeout: 1, ..settings };
    let both = |settings: Settings| two(contended(settings));
    let pooled = small_settings(Lifecycle::Joined, Extend::Touch, Transport::Pooled);
    let detached = Settings {
        renewal_timeout: Some(1),
        ..small_settings(Lifecycle::Detached, Extend::TouchOrSet, Transport::Fifo)
    };
    let alike = Settings { roles: vec![holder(1); 2], nodes: 1, ..both(default_settings()) };
    vec![
        scope("two clients", both(default_settings())),
        scope("two clients, pooled", both(pooled)),
        scope("two clients, detached, one node", Settings { nodes: 1, ..both(detached) }),
        scope("two clients alike, one node", alike),
    ]
}

fn faults() -> Vec<Small> {
    let with = |settings: Settings, faults: Faults| Settings { faults, ..settings };
    let none = Faults::default();
    let acquire = Settings {
        roles: vec![contender(); 2],
        nodes: 2,
        ttl: 2,
        node_timeout: 1,
        ..contended(default_settings())
    };
    let slips = Settings { ttl: 4, drift_floor: 2, ..acquire.clone() };
    let again = Role { starts: 2, ..holder(1) };
    let twice = Settings { roles: vec![again], nodes: 2, ..default_settings() };
    let with_ttl = |ttl| Role { ttl: Some(ttl), ..contender() };
    let guard = Settings {
        nodes: 1,
        ttl: 3,
        roles: vec![with_ttl(3), with_ttl(2)],
        max_ttl: Some(3),
        ..acquire.clone()
    };
    let repair = Settings {
        roles: vec![holder(2)],
        max_ttl: Some(3),
        repair: true,
        nodes: 2,
        ..default_settings()
    };
    let sleep = small_settings(Lifecycle::Sleep, Extend::TouchOrSet, Transport::Fifo);
    let dies = Faults { crashes_losing: 1, ..none };
    vec![
        scope("clocks slip", with(slips, Faults { node_slips: 1, client_slips: 1, ..none })),
        scope("reset, two leases", with(twice.clone(), Faults { resets: 1, ..none })),
        scope("reset, detached", {
            let settings = small_settings(Lifecycle::Detached, Extend::TouchOrSet, Transport::Fifo);
            Settings { nodes: 2, ..with(settings, Faults { resets: 1, ..none }) }
        }),
        scope(
            "a node dies, data kept",
            with(default_settings(), Faults { crashes_keeping: 1, ..none }),
        ),
        scope("a node dies, down for a TTL", {
            Settings { restart_delay: 2, ..with(acquire.clone(), dies) }
        }),
        scope("a node dies, guard, TTLs 3 and 2", with(guard, dies)),
        scope("a node dies, guard, repair", with(repair, dies)),
        scope("pause", with(default_settings(), Faults { pauses: 1, ..none })),
        scope("pause, two clients", with(acquire.clone(), Faults { pauses: 1, ..none })),
        scope("cancelled, two leases", with(twice, Faults { cancels: 1, ..none })),
        scope("scripts lost", with(default_settings(), Faults { script_losses: 1, ..none })),
        scope("refused commands", {
            let faults = Faults { resets: 1, refusals: 1, ..none };
            Settings { nodes: 2, ..with(default_settings(), faults) }
        }),
        scope("sent again", with(default_settings(), Faults { resends: 1, ..none })),
        scope("task stalls, sleep", with(sleep, Faults { stalls: 1, ..none })),
        scope("heals", with(acquire, Faults { heals: 1, ..none })),
    ]
}
