//! The scope `quick`: every lifecycle alone and under contention, faults that separate `joined` from its
//! mutants, and fencing tokens.

use leasehold_protocol::{Extend, Mutant, Transport};
use leasehold_world::{Lifecycle, Role, Settings};

use super::{
    ANY_NUMBER, Case, Group, case, contended, contender, default_settings, every_lifecycle,
    fencing_case, holder, is_joined, one_client, with_rivals,
};

pub(super) fn cases() -> Vec<Case> {
    let mut cases: Vec<Case> = every_lifecycle().map(hazards).collect();
    cases.extend(every_lifecycle().map(exclusion));
    cases.extend(faults());
    cases.push(fencing_case("counts overtake their SET", 0, true));
    cases
}

/// Whether one client has too many states for this scope on three nodes; `ci` searches those.
pub(super) fn is_large(settings: &Settings) -> bool {
    !is_joined(settings) && settings.transport == Transport::Pooled.name()
}

fn hazards(settings: Settings) -> Case {
    if is_large(&settings) {
        case(Group::Hazards, "2 nodes", Settings { nodes: 2, ..settings })
    } else {
        case(Group::Hazards, "", settings)
    }
}

fn exclusion(settings: Settings) -> Case {
    if is_joined(&settings) {
        case(Group::Exclusion, ANY_NUMBER, with_rivals(contended(settings)))
    } else {
        case(Group::Exclusion, "", Settings { nodes: 1, ..with_short_renewals(settings) })
    }
}

/// Two clients with a lifecycle of go-redsync. A TTL of 2 ticks and a timeout for renewals suffice to
/// find their violations.
pub(super) fn with_short_renewals(settings: Settings) -> Settings {
    Settings { ttl: 2, node_timeout: 1, renewal_timeout: Some(1), ..contended(settings) }
}

/// The holder may die, and then all faults end.
pub(super) fn healing() -> Settings {
    let mut settings = Settings { roles: vec![contender(); 2], ..contended(default_settings()) };
    settings.faults.heals = 1;
    settings
}

fn faults() -> Vec<Case> {
    let with = |note: &str, change: &dyn Fn(&mut Settings)| {
        let mut settings = default_settings();
        change(&mut settings);
        case(Group::Faults, note, settings)
    };
    let set_mutant = |settings: &mut Settings, mutant: Mutant| {
        settings.mutant = Some(mutant.name().to_owned());
    };
    let stalled = |extend| {
        let mut settings = one_client(Lifecycle::Sleep, extend, Transport::Fifo);
        settings.faults.stalls = 1;
        case(Group::Faults, "task stalls", settings)
    };
    let mut overlapping = one_client(Lifecycle::Detached, Extend::Touch, Transport::Fifo);
    overlapping.nodes = 1;
    overlapping.roles = vec![Role { starts: 2, ..holder(2) }];
    overlapping.faults.overlaps = 1;
    vec![
        with("reset with KILL", &|settings| settings.faults.resets = 1),
        with("reset without KILL", &|settings| {
            settings.faults.resets = 1;
            set_mutant(settings, Mutant::NoKillAfterReset);
        }),
        with("KILL refused once", &|settings| {
            *settings = Settings { nodes: 1, ttl: 3, node_timeout: 1, ..settings.clone() };
            let faults = &mut settings.faults;
            (faults.resets, faults.refusals, faults.cancels) = (2, 1, 1);
            faults.crashes_keeping = 1;
        }),
        with("release does not wait", &|settings| {
            settings.transport = Transport::Pooled.name().to_owned();
            set_mutant(settings, Mutant::ReleaseBeforeDrain);
        }),
        case(
            Group::Faults,
            "holder dies, then all heals, 1 node",
            Settings { nodes: 1, ..healing() },
        ),
        stalled(Extend::Touch),
        stalled(Extend::TouchOrSet),
        case(Group::Faults, "leases overlap", overlapping),
    ]
}
