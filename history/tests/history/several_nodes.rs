//! Leases are joined by their tokens, and a majority decides.

use leasehold_history::Cause::*;
use leasehold_history::{Options, Report};

use crate::{HEALTHY, found, log, read};

fn logs(steps: [&str; 3]) -> [String; 3] {
    steps.map(|steps| log(&format!("{HEALTHY}; 100 a lock; {steps}")))
}

fn report(steps: [&str; 3]) -> Report {
    read(&logs(steps), Options::default())
}

const FINE: &str = "300 a renew; 301 a unlock";

#[test]
fn only_what_costs_the_majority_is_a_finding() {
    let late = "300 a unlock; 301 a renew!";
    let flushed = "200 x FLUSHALL; 300 a renew!; 301 a unlock!";
    assert_eq!(found(&report([late, FINE, late])), [(RenewalAfterOwnRelease, 1, 1)]);
    assert_eq!(found(&report([FINE, flushed, flushed])), [(Flushed, 1, 1)]);
    let minority = report([late, FINE, FINE]);
    assert_eq!((found(&minority), minority.keys[0].late_renewals_at_minority), (vec![], 1));
    let minority = report([FINE, flushed, FINE]);
    assert_eq!((found(&minority), minority.keys[0].losses_at_minority), (vec![], 1));
}

#[test]
fn a_lease_that_repairs_its_keys_survives_a_rolling_restart() {
    let report = report([
        "OK; 200 a renew!; 201 a lock; 300 a renew; 400 a unlock",
        "200 a renew; OK; 300 a renew!; 301 a lock; 400 a unlock",
        "200 a renew; 300 a renew; 400 a unlock",
    ]);
    assert_eq!((found(&report), report.keys[0].holds.count), (vec![], 2));
}

#[test]
fn clocks_need_not_agree() {
    let mut logs = logs(["1200 b lock; 1300 a unlock!; 1400 b unlock"; 3]);
    logs[1] = logs[1].replace("170000000", "170000360");
    logs[2] = logs[2].replace("170000000", "169999990");
    let report = read(&logs, Options::default());
    assert_eq!(found(&report), [(TakenAfterExpiry, 1, 1)]);
    assert_eq!(report.nodes[1].clock_offset, 3_600_000_000);
}

#[test]
fn a_key_on_one_of_several_servers_needs_no_majority() {
    let logs = ["0 x PING", "0 a lock; 1200 a unlock!", "0 x PING"].map(log);
    assert_eq!(found(&read(&logs, Options::default())), [(ExpiredNobodyHolds, 1, 0)]);
}
