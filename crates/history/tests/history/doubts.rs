//! Logs that suggest more than they prove, or prove more than they seem to.

use leasehold_history::Cause::{self, *};
use leasehold_history::Options;

use crate::{HEALTHY, found, log, read};

fn findings<const N: usize>(steps: [&str; N]) -> Vec<(Cause, u64, u64)> {
    found(&read(&steps.map(|it| log(&format!("{HEALTHY}; {it}"))), Options::default()))
}

#[test]
fn a_release_that_is_slow_to_reach_some_nodes_loses_nothing() {
    let slow = "100 a lock; 1200 a unlock!";
    assert_eq!(findings(["100 a lock; 200 a unlock", slow, slow]), []);
}

#[test]
fn a_node_whose_log_is_missing_may_keep_the_majority() {
    let logs = ["100 a lock; 300 a renew", "100 a lock; 200 x DEL k; 300 a renew!", "..."];
    assert!(findings(logs).iter().all(|it| it.2 == 0));
}

#[test]
fn a_node_whose_log_is_missing_may_have_given_another_client_the_lock() {
    let logs =
        ["100 a lock; 1300 a renew!", "100 a lock; 1200 b lock; 1300 a renew!", "100 a lock; ..."];
    assert_eq!(findings(logs), [(ExpiredNobodyHolds, 1, 0)]);
}

#[test]
fn a_token_may_have_been_acquired_again_in_a_gap() {
    assert_eq!(findings(["100 a lock; 200 a unlock; ...; 900 a SET k $ IFEQ $ PX 1000"]), []);
}

#[test]
fn nodes_whose_logs_begin_later_may_show_that_the_majority_was_kept() {
    let late = "...; 400 a renew; 500 a unlock";
    assert_eq!(findings(["...; 100 a lock; 300 a renew!", late, late]), []);
}

#[test]
fn a_client_that_renews_has_had_the_lock() {
    assert_eq!(findings(["100 a lock; 200 b lock; 300 b renew!"]), [(GoneEarly, 1, 0)]);
}
