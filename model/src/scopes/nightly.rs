//! The scope `nightly`: five faults at once, more nodes, and real clients where `ci` has rivals.

use leasehold_protocol::Transport;
use leasehold_world::{Faults, Role, Settings};

use super::ci::{drifting, restarting, with_short_timeout};
use super::{
    ANY_NUMBER, Case, Group, case, contended, contender, default_settings, fencing_case, holder,
    pairs, with_rivals,
};

pub(super) fn cases() -> Vec<Case> {
    let mut cases = real_clients();
    cases.push(fencing_case("a node restarts without its data", 1, false));
    cases.push(pairs::five_faults());
    cases.extend(sizes());
    cases
}

fn real_clients() -> Vec<Case> {
    let none = Faults::default();
    let with_ttl = |ttl| Role { ttl: Some(ttl), ..contender() };
    let roles = vec![with_ttl(3), with_ttl(2)];
    let two_ttls = Settings { ttl: 3, max_ttl: Some(3), roles, ..restarting() };
    let keeping = Settings { faults: Faults { crashes_keeping: 1, ..none }, ..restarting() };
    let two = contended(default_settings());
    let paused = Settings {
        roles: vec![contender(); 2],
        faults: Faults { pauses: 1, ..none },
        ..two.clone()
    };
    let renewing = Settings { roles: vec![holder(2), contender()], ..two.clone() };
    let pooled = Settings { transport: Transport::Pooled.name().to_owned(), ..renewing.clone() };
    // A node whose clock is ahead drops the key early, and the renewal sets it again.
    let repairing = Settings {
        faults: Faults { node_slips: 1, ..none },
        drift_floor: 1,
        repair: true,
        ..renewing
    };
    vec![
        case(Group::Slips, "drift allowed for", drifting(2, [holder(1), contender()])),
        case(Group::Restart, "guard, TTLs 3 and 2", two_ttls),
        case(Group::Restart, "down for a TTL", Settings { restart_delay: 2, ..restarting() }),
        case(Group::Restart, "data kept", keeping),
        case(Group::Reset, "2 renewals, 2 leases, cancelled", resetting(1, 2)),
        case(Group::Pause, "two clients", paused),
        case(Group::Pooled, "two clients, 2 renewals", pooled),
        case(Group::Repair, "two clients, a node slips", repairing),
        case(Group::Renewal, "two clients", Settings { renews_any_time: true, ..two }),
    ]
}

/// One client with two renewals and a cancelled acquisition.
fn resetting(resets: u8, starts: u8) -> Settings {
    Settings {
        roles: vec![Role { starts, ..holder(2) }],
        faults: Faults { resets, cancels: 1, ..Faults::default() },
        ..with_short_timeout([holder(1); 2])
    }
}

fn sizes() -> Vec<Case> {
    let acquire = |nodes: u8, clients: usize| Settings {
        nodes,
        ttl: 2,
        roles: vec![contender(); clients],
        ..with_short_timeout([contender(); 2])
    };
    let many = |nodes: u8| {
        let settings = Settings { roles: vec![holder(u8::MAX)], ..acquire(nodes, 1) };
        case(Group::Sizes, format!("{nodes} nodes, {ANY_NUMBER}"), with_rivals(settings))
    };
    let both = Settings { roles: vec![holder(1); 2], ..acquire(3, 2) };
    vec![
        case(Group::Sizes, "both renew and stop, TTL 2", both),
        case(Group::Sizes, "4 nodes", acquire(4, 2)),
        case(Group::Sizes, "5 nodes", acquire(5, 2)),
        case(Group::Sizes, "3 clients", acquire(3, 3)),
        many(4),
        many(5),
        case(Group::Sizes, format!("2 resets, {ANY_NUMBER}"), with_rivals(resetting(2, 1))),
    ]
}
