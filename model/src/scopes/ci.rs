//! The scope `ci`: larger constants for the cases of `quick`, the other faults, hand-overs, and every pair
//! of faults. Some cases leave out the protection against a fault, to show that it is needed.

use leasehold_protocol::{Extend, Transport};
use leasehold_world::{Faults, Role, Settings};

use super::{
    ANY_NUMBER, Case, Group, case, contended, contender, default_settings, every_lifecycle,
    fencing_case, hand_over, holder, is_joined, pairs, quick, with_rivals,
};

pub(super) fn cases() -> Vec<Case> {
    let mut cases = lifecycles();
    cases.extend(
        [slips(), restart(), pause(), pooled(), repair(), library(), renewal(), failover()]
            .concat(),
    );
    cases.push(fencing_case("three nodes", 0, false));
    cases.extend(hand_over::cases());
    cases.extend(pairs::pairs());
    cases
}

/// What `quick` has with fewer nodes, or with rivals in place of a real second client.
fn lifecycles() -> Vec<Case> {
    let alone = every_lifecycle().filter(quick::is_large).map(|it| case(Group::Hazards, "", it));
    let two =
        every_lifecycle().filter(is_joined).map(|it| case(Group::Exclusion, "", contended(it)));
    let is_plain =
        |it: &Settings| it.extend == Extend::Touch.name() && it.transport == Transport::Fifo.name();
    let others = every_lifecycle().filter(|it| !is_joined(it) && is_plain(it));
    let many = others
        .map(|it| case(Group::Exclusion, ANY_NUMBER, with_rivals(quick::with_short_renewals(it))));
    let healing = case(Group::Faults, "holder dies, then all heals", quick::healing());
    alone.chain(two).chain(many).chain([healing]).collect()
}

/// Two clients with a short timeout, so that answers and expiries coincide.
pub(super) fn with_short_timeout(roles: [Role; 2]) -> Settings {
    Settings { node_timeout: 1, roles: roles.to_vec(), ..contended(default_settings()) }
}

fn beyond_assumptions(case: Case) -> Case {
    Case { beyond: true, ..case }
}

/// One node's clock and one client's clock may each be a tick off, which a drift allowance of two
/// ticks just covers.
pub(super) fn drifting(drift_floor: i64, roles: [Role; 2]) -> Settings {
    let faults = Faults { node_slips: 1, client_slips: 1, ..Faults::default() };
    Settings { ttl: 4, drift_floor, faults, ..with_short_timeout(roles) }
}

fn slips() -> Vec<Case> {
    let settings = drifting(1, [contender(); 2]);
    vec![beyond_assumptions(case(Group::Slips, "beyond the allowance", settings))]
}

/// Two clients with a TTL of 2 ticks, and a server that restarts without its data.
pub(super) fn restarting() -> Settings {
    let faults = Faults { crashes_losing: 1, ..Faults::default() };
    Settings { ttl: 2, faults, ..with_short_timeout([contender(); 2]) }
}

fn restart() -> Vec<Case> {
    // Together, these two cover any mix of clients with either TTL.
    let guarded = |ttl| {
        let settings = Settings { ttl, max_ttl: Some(3), roles: vec![holder(1)], ..restarting() };
        case(Group::Restart, format!("guard, TTL {ttl} of 3, {ANY_NUMBER}"), with_rivals(settings))
    };
    let unguarded = Settings { nodes: 1, ..restarting() };
    vec![
        guarded(3),
        guarded(2),
        beyond_assumptions(case(Group::Restart, "neither, one node", unguarded)),
    ]
}

/// One client that may renew twice, with these faults.
fn renewing(faults: Faults) -> Settings {
    Settings { roles: vec![holder(2)], faults, ..default_settings() }
}

fn pause() -> Vec<Case> {
    let settings = renewing(Faults { pauses: 1, ..Faults::default() });
    vec![case(Group::Pause, "one client, 2 renewals", settings)]
}

fn pooled() -> Vec<Case> {
    let transport = Transport::Pooled.name().to_owned();
    let settings = Settings { transport, ..renewing(Faults { cancels: 1, ..Faults::default() }) };
    vec![case(Group::Pooled, "one client, 2 renewals, cancelled", settings)]
}

fn repair() -> Vec<Case> {
    let faults = Faults { crashes_losing: 1, ..Faults::default() };
    let settings = Settings { repair: true, max_ttl: Some(6), ..renewing(faults) };
    vec![case(Group::Repair, "guard, 2 renewals", settings)]
}

fn library() -> Vec<Case> {
    let refusing = renewing(Faults { refusals: 1, resets: 1, ..Faults::default() });
    let short = Settings { ttl: 3, renew_every: 1, node_timeout: 1, release_within: 1, ..refusing };
    let scripts = renewing(Faults { script_losses: 1, ..Faults::default() });
    let resends =
        Settings { faults: Faults { resends: 1, ..Faults::default() }, ..default_settings() };
    vec![
        case(Group::Library, "a command refused, a reset", short),
        case(Group::Library, "scripts lost, 2 renewals", scripts),
        beyond_assumptions(case(Group::Library, "sends again", resends)),
    ]
}

/// The renewal schedule is irrelevant to safety: here renewals may start whenever the lease is
/// held.
fn renewal() -> Vec<Case> {
    let one = Settings { renews_any_time: true, ..renewing(Faults::default()) };
    let many = with_rivals(Settings { roles: vec![holder(u8::MAX)], ..contended(one.clone()) });
    vec![
        case(Group::Renewal, "one client, 2 renewals", one),
        case(Group::Renewal, ANY_NUMBER, many),
    ]
}

/// The sweep `topologies` has more deployments, but checks only exclusion.
fn failover() -> Vec<Case> {
    let settings = Settings {
        nodes: 1,
        replicas: 1,
        confirmations: 1,
        faults: Faults { failovers: 1, ..Faults::default() },
        ..contended(default_settings())
    };
    vec![beyond_assumptions(case(Group::Failover, "two clients, one node", settings))]
}
