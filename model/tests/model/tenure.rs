//! The rule of tenure keeps one holder through each fault, and no part of it can be left out.

use leasehold_model::Control;
use leasehold_model::tenure::{Faults, Scope, search};
use leasehold_protocol::tenure::mutants::Mutant;

const CONTROL: Control<'_> = Control { threads: 2, progress: &|_| true, cross_check_up_to: 0 };

const NONE: Faults = Faults { crashes: 0, evictions: 0, failovers: 0, planned_failovers: 0 };
const PLANNED_FAILOVER: Faults = Faults { planned_failovers: 1, ..NONE };

fn guarded(has_witnesses: bool, faults: Faults) -> Scope {
    Scope { is_guarded: true, has_witnesses, faults, ..Scope::default() }
}

fn assert_safe_and_available(scope: Scope) {
    let found = search(scope, &CONTROL);
    assert!(!found.has_two_holders && !found.truncated, "{scope:?}: {found:?}");
    assert!(
        found.grants_again && found.outlasts_faults != scope.has_spare_node,
        "{scope:?}: {found:?}"
    );
    assert!(search(Scope { is_guarded: false, ..scope }, &CONTROL).has_two_holders, "{scope:?}");
}

#[test]
fn one_server_needs_no_witnesses() {
    for has_spare_node in [false, true] {
        let faults = Faults { crashes: 1, evictions: 1, failovers: 1, ..NONE };
        assert_safe_and_available(Scope { has_spare_node, ..guarded(false, faults) });
    }
}

#[test]
fn two_live_primaries_need_witnesses() {
    assert!(search(guarded(false, PLANNED_FAILOVER), &CONTROL).has_two_holders);
    assert_safe_and_available(guarded(true, PLANNED_FAILOVER));
}

#[test]
#[ignore = "slow"]
fn the_checker_finds_each_weaker_rule() {
    for mutant in Mutant::ALL {
        let scope = Scope { mutant: Some(mutant), ..guarded(true, PLANNED_FAILOVER) };
        assert!(search(scope, &CONTROL).has_two_holders, "{mutant:?}");
    }
}

#[test]
#[ignore = "slow"]
fn nightly_faults_may_coincide() {
    for faults in [
        Faults { planned_failovers: 2, ..NONE },
        Faults { crashes: 1, ..PLANNED_FAILOVER },
        Faults { evictions: 1, ..PLANNED_FAILOVER },
    ] {
        assert_safe_and_available(guarded(true, faults));
    }
}
