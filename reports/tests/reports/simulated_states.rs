//! Checks in every small scope that the model checker has visited every state that the simulator
//! visits.

use leasehold_model::Control;
use leasehold_model::inclusion::{Inclusion, InclusionError, check_inclusion};
use leasehold_model::scopes::{Small, small};
use leasehold_sim::{Plan, record_plan};
use leasehold_world::{Scope, Settings};

use crate::program::{committed, read, write_reports};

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
    let (folder, ended) = write_reports(&["simulated-states"]);
    assert_eq!(ended.code, 0, "{ended:?}");
    let written = read(&folder, "simulated_states.md");
    let rows: Vec<&str> = written.lines().filter(|line| line.ends_with("% |")).collect();
    assert!(rows.len() > 30, "{written}");
    for row in rows {
        let number = |column| row.split(" | ").nth(column).unwrap().parse::<u64>().unwrap();
        let (steps, visited) = (number(2), number(3));
        // A sample that visits only a few states would prove nothing.
        assert!(visited >= 500 && steps > 20_000, "{row}");
    }
    assert!(
        written == committed("simulated_states.md"),
        "the report is outdated, run `leasehold-reports simulated-states`"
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
