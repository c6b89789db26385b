//! The group `handover`: one client hands its lease over, and others adopt it. All are real clients,
//! because [rivals](leasehold_world::rivals) never replace a key.

use leasehold_protocol::Transport;
use leasehold_world::{Faults, Role, Settings};

use super::{Case, Group, case, contended, contender, default_settings};

/// A client that acquires once, renews, and may hand the lease over.
fn giver(renewals: u8) -> Role {
    Role { renewals, hands_over: true, ..contender() }
}

/// A client that tries to adopt the ticket, and holds until the lease expires.
fn adopter(starts: u8) -> Role {
    Role { starts, adopts: true, ..contender() }
}

fn with_roles(roles: &[Role]) -> Settings {
    Settings { roles: roles.to_vec(), ..contended(default_settings()) }
}

/// A giver and an adopter, without renewals or releases.
pub(super) fn plain() -> Settings {
    with_roles(&[giver(0), adopter(1)])
}

/// The giver's next lease competes with the adopter.
pub(super) fn with_competitor() -> Settings {
    with_roles(&[Role { starts: 2, stops: true, ..giver(0) }, adopter(1)])
}

pub(super) fn cases() -> Vec<Case> {
    let releasing = |renewals| Role { stops: true, renewals, ..adopter(1) };
    let usual = with_roles(&[giver(1), releasing(0)]);
    let none = Faults::default();
    let with = |faults| Settings { faults, ..usual.clone() };
    let short = |roles: &[Role]| Settings { ttl: 2, node_timeout: 1, ..with_roles(roles) };
    let slips = with(Faults { node_slips: 1, client_slips: 1, ..none });
    let restart = with(Faults { crashes_losing: 1, ..none });
    let pooled = Transport::Pooled.name().to_owned();
    [
        ("both renew and release", with_roles(&[Role { stops: true, ..giver(2) }, releasing(1)])),
        ("adopted late or twice", with_roles(&[giver(1), Role { starts: 3, ..releasing(0) }])),
        ("the giver acquires again", with_competitor()),
        ("handed on", with_roles(&[giver(0), Role { hands_over: true, ..adopter(2) }])),
        ("two adopters", short(&[giver(0), adopter(1), adopter(1)])),
        ("a third client", short(&[giver(0), adopter(1), contender()])),
        ("a reset", with(Faults { resets: 1, ..none })),
        (
            "cancelled",
            Settings {
                faults: Faults { cancels: 1, ..none },
                ..with_roles(&[Role { stops: true, ..giver(1) }, releasing(0)])
            },
        ),
        ("a pause", with(Faults { pauses: 1, ..none })),
        (
            "a command refused",
            Settings {
                roles: vec![giver(0), releasing(0)],
                ..with(Faults { refusals: 1, ..none })
            },
        ),
        ("pooled", Settings { transport: pooled, ..usual.clone() }),
        ("clocks slip", Settings { ttl: 4, drift_floor: 2, ..slips }),
        ("a restart, guard, repair", Settings { max_ttl: Some(3), repair: true, ..restart }),
    ]
    .map(|(note, settings)| case(Group::HandOver, note, settings))
    .into()
}
