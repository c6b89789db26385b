//! Checks in every small scope that the model checker has visited every state that the simulator
//! visits.

use std::fs;
use std::path::Path;

use leasehold_model::Control;
use leasehold_model::inclusion::{
    Inclusion, InclusionError, check_inclusion, check_small_scopes, report,
};
use leasehold_model::scopes::{Small, small};
use leasehold_sim::{Plan, record_plan};
use leasehold_world::{Scope, Settings};

const CONTROL: Control<'static> = Control { threads: 2, progress: &|_| true, cross_check_up_to: 0 };

/// Searches `scope`, and compares it with simulations of `simulated`.
fn compare(scope: &Small, simulated: &Settings, runs: u64) -> Result<Inclusion, InclusionError> {
    let (searched, simulated) =
        (Scope::new(scope.settings.clone()).unwrap(), Scope::new(simulated.clone()).unwrap());
    let simulate = |seed| record_plan(&Plan::in_ticks(seed, simulated.clone())).1;
    check_inclusion(&searched, runs, &simulate, &CONTROL)
}

#[test]
#[ignore = "slow"]
fn every_simulated_state_was_visited_by_the_checker() {
    let simulate = |seed, scope| record_plan(&Plan::in_ticks(seed, scope)).1;
    let results = check_small_scopes(&simulate, &CONTROL);
    let results = results.unwrap_or_else(|(scope, error)| panic!("{scope}: {error}"));
    assert!(results.len() > 30, "{}", results.len());
    for (scope, found) in &results {
        // A sample that visits only a few states would prove nothing.
        assert!(found.visited >= 500 && found.steps > 20_000, "{scope}: {found:?}");
    }
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../reports/simulated_states.md");
    let written = fs::read_to_string(path).unwrap();
    assert!(
        report(&results) == written,
        "the report is outdated, run `leasehold check --scope ci --write`"
    );
}

#[test]
#[ignore = "slow"]
fn simulations_with_other_constants_leave_the_visited_states() {
    let scope = small().into_iter().find(|scope| scope.name == "joined, touch, fifo").unwrap();
    let changes: [fn(&mut Settings); 3] = [
        |settings| settings.ttl += 1,
        |settings| settings.release_within += 1,
        |settings| settings.roles[0].renewals += 1,
    ];
    assert!(compare(&scope, &scope.settings, 40).is_ok());
    for change in changes {
        let mut settings = scope.settings.clone();
        change(&mut settings);
        let error = compare(&scope, &settings, 40).unwrap_err();
        assert!(matches!(error, InclusionError::Outside(_)), "{error}");
    }
}
