//! Searches a part of each sweep, small enough for every test run, and compares it with the theory.

use clap::ValueEnum;
use leasehold_model::Control;
use leasehold_model::sweep_cell::{Expected, Found, Searched, SweepCell};
use leasehold_reports::sweeps::{Sweep, SweepKind, Table};
use leasehold_world::{Property, Settings};

const CONTROL: Control<'_> = Control { threads: 2, progress: &|_| true, cross_check_up_to: 0 };

/// Searches the `wanted` cells of `sweep`, and checks that each result is as expected.
fn search_and_compare(
    sweep: &Sweep,
    wanted: impl Fn(&Table, &SweepCell) -> bool,
) -> Vec<(SweepCell, Found)> {
    let mut searched = Vec::new();
    for table in &sweep.tables {
        for cell in table.cells.iter().filter(|cell| wanted(table, cell)) {
            let found = cell.search(&CONTROL).unwrap();
            let place = format!("{}, x {}, y {}", table.title, cell.x, cell.y);
            assert!(found.matches(cell.expected), "{place}: {:?}, {found:?}", cell.expected);
            searched.push((cell.clone(), found));
        }
    }
    searched
}

/// Counts the cells that break and those that hold.
fn count_results(searched: &[(SweepCell, Found)]) -> (usize, usize) {
    let breaks = searched.iter().filter(|(_, found)| found.two_holders()).count();
    (breaks, searched.len() - breaks)
}

fn settings_of(cell: &SweepCell) -> &Settings {
    let Searched::World(settings) = &cell.searched else { panic!("{cell:?}") };
    settings
}

#[test]
#[ignore = "slow"]
fn exclusion_breaks_if_clocks_slip_by_more_than_the_margin() {
    let searched =
        search_and_compare(&SweepKind::Drift.sweep(), |_, cell| settings_of(cell).nodes == 1);
    assert_eq!(count_results(&searched), (72, 63));
    let plain = searched.iter().filter(|(cell, found)| {
        let faults = &settings_of(cell).faults;
        let slips = i64::from(faults.node_slips + faults.client_slips);
        found.two_holders() == (settings_of(cell).drift_floor < slips)
    });
    // In the other three cells, the node would have to gain two ticks during a validity of two
    // ticks.
    assert_eq!(plain.count(), 132);
}

#[test]
#[ignore = "slow"]
fn three_nodes_have_the_same_threshold_as_one() {
    let searched = search_and_compare(&SweepKind::Drift.sweep(), |_, cell| {
        let faults = &settings_of(cell).faults;
        settings_of(cell).nodes == 3 && settings_of(cell).ttl == 2 && faults.node_slips < 2
    });
    assert_eq!(count_results(&searched), (3, 1));
}

#[test]
#[ignore = "slow"]
fn exclusion_breaks_if_a_server_restarts_before_its_lost_leases_end() {
    let searched = search_and_compare(&SweepKind::Restart.sweep(), |_, _| true);
    let broken = |mutant: bool, guard: bool| {
        let breaks = |(cell, found): &&(SweepCell, Found)| {
            let settings = settings_of(cell);
            found.two_holders()
                && settings.mutant.is_some() == mutant
                && settings.max_ttl.is_some() == guard
        };
        searched.iter().filter(breaks).count()
    };
    assert_eq!(broken(false, true), 0);
    // Without the guard the longest TTL decides (2, 3, 4, 3, 4 and 4), and with a margin one tick
    // less.
    assert_eq!(broken(false, false), 20 + 8);
    // If the guard waits for the client's own TTL, the difference decides: 1 for 2 and 3, 2 for 2
    // and 4, 1 for 3 and 4.
    assert_eq!(broken(true, true), 4);
}

#[test]
#[ignore = "slow"]
fn the_timeouts_do_not_affect_safety() {
    let sweep = SweepKind::Timeout.sweep();
    let searched = search_and_compare(&sweep, |_, cell| settings_of(cell).ttl == 3);
    assert_eq!(searched.len(), 16);
    for (cell, found) in searched {
        assert_eq!(cell.expected, Expected::HoldsFor(settings_of(&cell).release_within));
        assert_eq!(found.longest_release, Some(settings_of(&cell).release_within));
    }
}

#[test]
fn one_node_survives_only_what_its_topology_promises() {
    let searched =
        search_and_compare(&SweepKind::Topologies.sweep(), |_, cell| match &cell.searched {
            Searched::World(settings) => settings.nodes == 1,
            Searched::Tenure(scope) => !scope.has_spare_node,
        });
    let is_of_world = |cell: &SweepCell| matches!(cell.searched, Searched::World(_));
    for (cell, found) in searched.iter().filter(|(cell, _)| is_of_world(cell)) {
        let trace = found.counterexample.as_ref();
        assert_eq!(trace.is_some(), cell.expected == Expected::Exclusion(false));
        assert!(trace.is_none_or(|trace| trace.breaks == Some(Property::WindowExclusion)));
    }
    assert_eq!(count_results(&searched), (44, 40));
    // With several nodes, the sweep relies on this.
    let (unguarded, guarded) = searched.split_at(searched.len() / 2);
    for ((_, without), (cell, with)) in unguarded.iter().zip(guarded) {
        let is_clock_step = is_of_world(cell) && settings_of(cell).faults.node_slips > 0;
        assert!(!is_clock_step || without.states == with.states, "{cell:?}");
    }
}

#[test]
fn every_sweep_has_all_its_cells() {
    let cells =
        |kind: &SweepKind| kind.sweep().tables.iter().map(|table| table.cells.len()).sum::<usize>();
    assert_eq!(Vec::from_iter(SweepKind::value_variants().iter().map(cells)), [153, 126, 90, 124]);
}

#[test]
fn results_are_compared_with_the_expectation() {
    let sweep = SweepKind::Drift.sweep();
    let cell = &sweep.tables[0].cells[0];
    let found = cell.search(&CONTROL).unwrap();
    assert!(found.matches(Expected::Holds));
    assert!(!found.matches(Expected::Breaks));
    assert!(!found.matches(Expected::HoldsFor(1)));
}

#[test]
fn a_stopped_search_is_never_as_expected() {
    let control = Control { progress: &|_| false, ..CONTROL };
    let sweep = SweepKind::Timeout.sweep();
    let cell = sweep.tables.last().and_then(|table| table.cells.last()).unwrap();
    let found = cell.search(&control).unwrap();
    assert!(found.truncated);
    assert!(!found.matches(cell.expected));
}
