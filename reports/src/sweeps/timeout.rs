//! Checks that the node timeout and the release timeout don't affect safety.
//!
//! A round ends after `node_timeout`, and a release is reported after `release_within` at the
//! latest. A missing answer never counts as a refusal, so a short timeout is safe. It only means
//! that some answers arrive too late.

use leasehold_protocol::Span;

use super::{Expected, Sweep, SweepCell, Table, base_settings, labels};

const TTLS: [Span; 3] = [3, 4, 6];

pub(super) fn sweep() -> Sweep {
    Sweep {
        title: "States, by node timeout and release timeout",
        description: vec![
            "One client acquires, renews once and releases at any moment, on three nodes. Any \
             message may be delayed without bound or never arrive."
                .to_owned(),
            "Expected: every property holds in every cell, even if a timeout exceeds the TTL, and \
             the longest release takes exactly the release timeout. The timeouts only limit how \
             long a user waits; safety does not depend on them."
                .to_owned(),
            "Each cell shows its number of states.".to_owned(),
        ],
        x_label: "release timeout, in ticks",
        y_label: "node timeout",
        tables: TTLS.into_iter().map(table).collect(),
    }
}

fn table(ttl: Span) -> Table {
    let timeouts = || 1..=ttl + 1;
    let mut cells = Vec::new();
    for (y, node_timeout) in timeouts().enumerate() {
        for (x, release_within) in timeouts().enumerate() {
            let mut settings = base_settings(3, ttl, &[None]);
            settings.roles[0].renewals = 1;
            settings.roles[0].stops = true;
            settings.renew_every = ttl / 3;
            settings.node_timeout = node_timeout;
            settings.release_within = release_within;
            cells.push(SweepCell {
                x,
                y,
                searched: settings.into(),
                expected: Expected::HoldsFor(release_within),
            });
        }
    }
    Table {
        title: format!("TTL {ttl}"),
        x_ticks: labels(timeouts()),
        y_ticks: labels(timeouts()),
        cells,
    }
}
