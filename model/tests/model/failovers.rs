//! Planned failovers, and replicas whose clocks are ahead.

use leasehold_model::Control;
use leasehold_model::sweep_cell::{Expected, SweepCell};
use leasehold_protocol::Ticks;
use leasehold_world::{Faults, Role, Scope, ScopeError, Settings, Step, World};

const CONTROL: Control<'_> = Control { threads: 1, progress: &|_| true, cross_check_up_to: 0 };

fn planned(confirmations: u8) -> Settings {
    Settings {
        ttl: 4,
        roles: vec![Role { starts: 1, renewals: 1, ..Role::default() }; 2],
        faults: Faults { failovers: 1, ..Faults::default() },
        replicas: 1,
        confirmations,
        planned_failovers: true,
        ..Settings::default()
    }
}

/// Which clients hold the lock after a promotion and these steps.
fn holders(confirmations: u8, steps: &[&[Step<Ticks, 1, 2>]]) -> [bool; 2] {
    let scope = Scope::new(planned(confirmations)).unwrap();
    let mut world = World::new(&scope);
    for step in [Step::Promote(0)].into_iter().chain(steps.concat()) {
        assert!(world.permits(&scope, &step), "{step}");
        let _ = world.apply(&scope, step);
    }
    world.clients.map(|client| client.believes())
}

fn follow(client: u8) -> [Step<Ticks, 1, 2>; 2] {
    [Step::Follow { client, node: 0 }, Step::Connect { client, node: 0 }]
}

fn acquire(client: u8) -> [Step<Ticks, 1, 2>; 3] {
    [
        Step::Start(client),
        Step::Run { client, node: 0, index: 0 },
        Step::Reply { client, node: 0, index: 0 },
    ]
}

#[test]
fn the_old_primary_grants_a_lock_that_the_new_one_has_granted() {
    assert_eq!(holders(0, &[&follow(0), &acquire(0), &acquire(1)]), [true, true]);
    assert_eq!(holders(0, &[&acquire(0), &acquire(1)]), [true, false]);
}

#[test]
fn all_replicas_confirm_only_after_the_demotion() {
    assert_eq!(holders(1, &[&follow(0), &acquire(0), &acquire(1)]), [false, false]);
    let [start, run, reply] = acquire(0);
    let confirmed = [start, run, Step::Replicate(0), reply];
    assert_eq!(holders(1, &[&follow(0), &follow(1), &confirmed]), [true, false]);
}

#[test]
fn a_replica_may_be_ahead_by_exactly_the_drift_allowance() {
    for planned_failovers in [false, true] {
        for drift_floor in 0..=2 {
            for replica_clock_ahead in [drift_floor, drift_floor + 1] {
                let settings =
                    Settings { planned_failovers, drift_floor, replica_clock_ahead, ..planned(1) };
                let expected = Expected::Exclusion(replica_clock_ahead == drift_floor);
                let cell = SweepCell { x: 0, y: 0, searched: settings.into(), expected };
                assert!(cell.search(&CONTROL).unwrap().matches(expected), "{cell:?}");
            }
        }
    }
}

#[test]
fn faults_that_are_not_modelled_with_two_primaries_are_refused() {
    let mut settings = planned(0);
    settings.faults.resets = 1;
    assert_eq!(Scope::new(settings), Err(ScopeError::PlannedFailovers));
}

#[test]
fn a_second_primary_takes_no_room() {
    assert_eq!(size_of::<leasehold_world::replication::Replica<Ticks>>(), 4);
}
