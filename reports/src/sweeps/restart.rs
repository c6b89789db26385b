//! Checks when exclusion breaks after a server has restarted without its data.
//!
//! A client may use a lease that was granted just before the crash for the TTL minus the margin. If
//! the server stays down for that long, exclusion holds. Otherwise it needs the restart guard,
//! which must wait for the longest TTL of any client, not for the client's own TTL.
//!
//! One node is enough to show this. With three nodes, the crash would have to hit the node that
//! both majorities contain, and each cell would have millions of states.

use leasehold_protocol::{Mutant, Span};

use super::{Expected, Sweep, SweepCell, Table, base_settings, labels};

/// The longest restart delay of the sweep.
const LONGEST: Span = 5;
/// The TTLs of the two clients, in either order.
const TTLS: [(Span, Span); 6] = [(2, 2), (2, 3), (2, 4), (3, 3), (3, 4), (4, 4)];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Guard {
    None,
    Sound,
    OwnTtl,
}

pub(super) fn sweep() -> Sweep {
    let all = TTLS.as_slice();
    // The validity must have room for a renewal interval, which requires a TTL of at least 3.
    let with_margin = &TTLS[3..];
    let tables = vec![
        table("no guard, margin 0", Guard::None, 0, all),
        table("no guard, margin 1", Guard::None, 1, with_margin),
        table("guard (max_ttl)", Guard::Sound, 0, all),
        table("guard, client's own TTL only", Guard::OwnTtl, 0, all),
    ];
    Sweep {
        title: "Two holders, by restart delay and the clients' TTLs",
        description: vec![
            "Two clients acquire once each on one node, and the one with the longer TTL renews \
             once. The server may crash at any moment. It loses its keys, and restarts after the \
             delay at the earliest."
                .to_owned(),
            "Expected without the restart guard: two clients hold the lock at once if and only if \
             the delay is less than the longest TTL of any client minus the margin."
                .to_owned(),
            "Expected with the guard: never two holders. If the guard only waits for the client's \
             own TTL (mutant guard-own-ttl): two holders if and only if delay + shorter TTL < \
             longer TTL."
                .to_owned(),
        ],
        x_label: "restart delay, in ticks",
        y_label: "TTLs",
        tables,
    }
}

fn table(title: &str, guard: Guard, margin: Span, pairs: &[(Span, Span)]) -> Table {
    let mut cells = Vec::new();
    for (y, &(shorter, longer)) in pairs.iter().enumerate() {
        for (x, delay) in (0..=LONGEST).enumerate() {
            let mut settings = base_settings(1, longer, &[None, Some(shorter)]);
            settings.roles[0].renewals = 1;
            settings.drift_floor = margin;
            settings.restart_delay = delay;
            settings.faults.crashes_losing = 1;
            settings.max_ttl = (guard != Guard::None).then_some(longer);
            settings.mutant =
                (guard == Guard::OwnTtl).then(|| Mutant::GuardOwnTtl.name().to_owned());
            let counts_after = match guard {
                Guard::None => delay,
                Guard::Sound => delay + longer,
                Guard::OwnTtl => delay + shorter,
            };
            let breaks = counts_after < longer - margin;
            let expected = if breaks { Expected::Breaks } else { Expected::Holds };
            cells.push(SweepCell { x, y, searched: settings.into(), expected });
        }
    }
    let pair = |&(shorter, longer): &(Span, Span)| format!("{shorter} and {longer}");
    Table {
        title: title.to_owned(),
        x_ticks: labels(0..=LONGEST),
        y_ticks: labels(pairs.iter().map(pair)),
        cells,
    }
}
