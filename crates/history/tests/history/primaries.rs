//! Servers that each decide alone: the primaries of a failover, and the shards of a cluster.

use leasehold_history::Cause::{self, *};
use leasehold_history::Options;

use crate::{found, log, read};

fn findings(old: &str, new: &str) -> Vec<(Cause, u64, u64)> {
    let logs = [
        format!("0 h lock; 10 h renew; 20 h unlock; {old}; 3000 x PING"),
        format!("0 x PING; {new}; 3000 x PING"),
    ];
    let report = read(&logs.map(|steps| log(&steps)), Options::default());
    assert!(
        report.keys.iter().all(|key| !key.is_redlock) && report.unexplained.is_empty(),
        "{report:?}"
    );
    found(&report)
}

#[test]
fn two_servers_that_grant_at_the_same_time_are_two_primaries() {
    assert_eq!(
        findings("100 a lock; 600 a unlock", "300 b lock; 700 b unlock"),
        [(TwoPrimaries, 1, 1)]
    );
    assert_eq!(findings("100 a lock; 200 a unlock", "300 b lock; 700 b unlock"), []);
}

#[test]
fn a_lease_is_followed_to_the_next_primary() {
    assert_eq!(findings("100 a lock", "300 b lock; 301 b unlock!; 500 a renew; 1300 a unlock"), []);
    assert_eq!(findings("100 a lock", "500 a renew!"), [(RestartedEmpty, 1, 0)]);
}

#[test]
fn a_lease_is_followed_with_its_slot() {
    let (old, arrival) =
        ("100 a lock; 200 m MIGRATE h 1  0 9 KEYS k", "200 m RESTORE-ASKING k 900 payload");
    assert_eq!(findings(old, &format!("{arrival}; 300 b lock; 900 a unlock")), []);
    let overrun = format!("{arrival}; 1200 b lock; 1300 a unlock!; 1400 b unlock");
    assert_eq!(findings(old, &overrun), [(TakenAfterExpiry, 1, 1)]);
}

#[test]
fn a_split_vote_at_the_start_of_a_redlock_is_no_overlap() {
    let logs = ["100 a lock; 103 b lock", "101 b lock; 104 a lock", "102 a lock; 105 b lock"];
    let ends = [
        "110 b unlock!; 500 a unlock",
        "110 b unlock; 500 a unlock!",
        "110 b unlock!; 500 a unlock",
    ];
    let logs: Vec<String> =
        logs.iter().zip(ends).map(|(start, end)| log(&format!("{start}; {end}"))).collect();
    let report = read(&logs, Options::default());
    assert_eq!(
        (found(&report), report.keys[0].is_redlock, report.keys[0].holds.count),
        (vec![], true, 1)
    );
}
