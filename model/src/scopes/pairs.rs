//! Several faults in one search: the library against any number of other clients, with unlimited renewals.

use leasehold_protocol::Transport;
use leasehold_world::Settings;

use super::{Case, Group, case, contended, default_settings, holder, with_rivals};

const UNLIMITED: u8 = u8::MAX;

/// Adds a fault to a scope, together with the protection against it.
type Change = fn(&mut Settings);

/// The nine faults that the library tolerates and that rivals can have, and two of its features. A slip comes
/// first, because it makes the TTL longer.
const FAULTS: [(&str, Change); 11] = [
    ("slip", |settings| {
        settings.faults.node_slips = 1;
        allow_drift(settings);
    }),
    ("client slip", |settings| {
        settings.faults.client_slips = 1;
        allow_drift(settings);
    }),
    ("restart", |settings| {
        settings.faults.crashes_losing = 1;
        settings.max_ttl = Some(settings.ttl + 1);
    }),
    ("crash", |settings| settings.faults.crashes_keeping = 1),
    ("reset", |settings| settings.faults.resets = 1),
    ("pause", |settings| settings.faults.pauses = UNLIMITED),
    ("cancel", |settings| settings.faults.cancels = UNLIMITED),
    ("refusal", |settings| settings.faults.refusals = 1),
    ("scripts", |settings| settings.faults.script_losses = 1),
    ("repair", |settings| settings.repair = true),
    ("pooled", |settings| settings.transport = Transport::Pooled.name().to_owned()),
];

fn allow_drift(settings: &mut Settings) {
    settings.drift_floor += 1;
    settings.ttl += 1;
}

/// The case with the faults of these names.
fn together(group: Group, names: &[&str]) -> Case {
    let roles = vec![holder(UNLIMITED)];
    let mut settings =
        with_rivals(Settings { ttl: 2, node_timeout: 1, roles, ..contended(default_settings()) });
    for (_, change) in FAULTS.into_iter().filter(|(name, _)| names.contains(name)) {
        change(&mut settings);
    }
    case(group, names.join("+"), settings)
}

/// Every pair of faults, except resets in a pool: it opens connections on demand.
pub(super) fn pairs() -> Vec<Case> {
    let names = FAULTS.map(|(name, _)| name);
    let pairs = (0..names.len()).flat_map(|first| {
        (first + 1..names.len()).map(move |second| [names[first], names[second]])
    });
    pairs
        .filter(|pair| *pair != ["reset", "pooled"])
        .map(|pair| together(Group::Pairs, &pair))
        .collect()
}

pub(super) fn five_faults() -> Case {
    together(Group::Combined, &["slip", "restart", "reset", "pause", "cancel", "repair"])
}
