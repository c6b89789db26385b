//! Checks at which drift margin exclusion breaks.
//!
//! A node whose clock gains dn ticks drops a key dn ticks early. A client whose clock loses dc
//! ticks uses its lease dc ticks too long. The lease's validity ends m ticks (the margin) before
//! the TTL. So exclusion breaks if and only if m < dn + dc, for every TTL.
//!
//! The slips of a scope are totals over all clocks, and each slip may go in either direction. In
//! the worst case they all hit two clocks: that of the first holder, and that of a node that both
//! majorities contain. With three nodes, the first holder doesn't need the third.
//!
//! A clock advances by at most two ticks per tick of time. During the T - m ticks of a lease's
//! validity, the holder's own clock advances by fewer than T - m ticks, and the node's clock can
//! slip once in each. So a node gains at most T - m - 1 ticks in that time, even if more slips are
//! allowed.

use leasehold_model::sweep_cell::Searched;
use leasehold_protocol::Span;
use leasehold_world::counted;

use super::{Expected, Sweep, SweepCell, Table, base_settings, labels};

/// The longest TTL of the sweep. A renewal interval must fit into the validity, so margins are m <
/// T - 1.
const LONGEST: Span = 6;

pub(super) fn sweep() -> Sweep {
    let slips = |dc| (0..=2u8).map(move |dn| (dn, dc));
    let small = (0..=2).flat_map(slips).map(|slips| table(1, 2..=LONGEST, slips));
    let large = (0..=1).flat_map(slips).map(|slips| table(3, 2..=3, slips));
    let tables: Vec<Table> = small.chain(large).collect();
    let beyond = tables.iter().flat_map(|table| &table.cells).filter(|cell| beyond_budget(cell));
    let beyond = beyond.count();
    let cells: usize = tables.iter().map(|table| table.cells.len()).sum();
    Sweep {
        title: "Two holders, by drift margin and clock slips",
        description: vec![
            "Two clients acquire once each. The nodes' clocks may slip by dn ticks in total, and \
             the clients' clocks by dc, at any moment and in either direction."
                .to_owned(),
            "Expected: two holders if and only if m < dn + dc, for every TTL.".to_owned(),
            format!(
                "A clock gains at most one tick per tick, so a node gains at most T - m - 1 ticks \
                 while a lease is valid. Where dn is larger, T - m - 1 takes its place. This \
                 changes the expected result of {beyond} of the {cells} cells."
            ),
            "One node is enough to show this. The tables with three nodes confirm it: there, the \
             node that slips is the one that both majorities contain."
                .to_owned(),
        ],
        x_label: "margin m, in ticks",
        y_label: "TTL T",
        tables,
    }
}

fn table(nodes: u8, ttls: std::ops::RangeInclusive<Span>, (dn, dc): (u8, u8)) -> Table {
    let margins = 0..=ttls.end() - 2;
    let mut cells = Vec::new();
    for (y, ttl) in ttls.clone().enumerate() {
        for (x, margin) in (0..=ttl - 2).enumerate() {
            let mut settings = base_settings(nodes, ttl, &[None, None]);
            settings.drift_floor = margin;
            settings.faults.node_slips = dn;
            settings.faults.client_slips = dc;
            let gain = Span::from(dn).min(ttl - margin - 1);
            let breaks = margin < gain + Span::from(dc);
            let expected = if breaks { Expected::Breaks } else { Expected::Holds };
            cells.push(SweepCell { x, y, searched: settings.into(), expected });
        }
    }
    let title = format!("{}, dn = {dn}, dc = {dc}", counted(nodes, "node"));
    Table { title, x_ticks: labels(margins), y_ticks: labels(ttls), cells }
}

/// Whether m < dn + dc alone would predict another result, because the node cannot gain dn ticks in
/// this cell.
fn beyond_budget(cell: &SweepCell) -> bool {
    let Searched::World(settings) = &cell.searched else { return false };
    let faults = &settings.faults;
    let slips = Span::from(faults.node_slips) + Span::from(faults.client_slips);
    let plain = settings.drift_floor < slips;
    plain != (cell.expected == Expected::Breaks)
}
