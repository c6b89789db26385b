//! Periods in which clients ask and nobody holds the lock, each beside healthy logs that resemble it.

use leasehold_history::Cause::*;
use leasehold_history::Clue;

use crate::{HEALTHY, at, expect, found, named, redlock, report};

fn repeated(from: u64, step: &str) -> String {
    at((from..from + 4000).step_by(400), |_| step.to_owned())
}

#[test]
fn a_lost_lease_is_renewed_while_the_lock_is_free() {
    let refused = repeated(2000, "a renew!");
    let beside_holder = at((2000..6000).step_by(400), |ms| format!("a renew!; {ms} b renew"));
    expect(
        &format!("{HEALTHY}; 100 a lock"),
        &[
            (&refused, &[ExpiredNobodyHolds, NeverRecovers]),
            (
                &format!("1200 b lock; 1300 a renew!; 1400 b unlock; {refused}"),
                &[TakenAfterExpiry, NeverRecovers],
            ),
            (&format!("1900 b lock; {beside_holder}"), &[TakenAfterExpiry, LongHold]),
            ("1200 a renew!; 1600 a renew!; 2000 a renew!; 9000 x PING", &[ExpiredNobodyHolds]),
            ("1200 a renew!; 1600 a renew!; ...; 9000 a renew!", &[ExpiredNobodyHolds]),
        ],
    );
    let clue = report(&format!("0 a lock; {refused}")).findings[1].examples[0].clue.clone();
    assert_eq!(clue, Some(Clue::RefusedRenewals(10, 3_600_000)));
}

#[test]
fn endless_renewals_need_neither_a_grant_in_the_log_nor_a_token() {
    assert_eq!(found(&named(&repeated(0, "a renew!"))), [(NeverRecovers, 1, 0)]);
    let plain = format!("0 a lock; 300 a PEXPIRE k 1000; {}", repeated(2000, "a PEXPIRE k 1000"));
    assert_eq!(found(&named(&plain)), [(ExpiredNobodyHolds, 1, 0), (NeverRecovers, 1, 0)]);
}

#[test]
fn renewals_that_only_a_minority_refuses_are_not_in_vain() {
    let [kept, lost] =
        ["a renew", "a renew!"].map(|step| format!("100 a lock; {}", repeated(400, step)));
    assert!(found(&redlock([&kept, &lost, &lost])).contains(&(NeverRecovers, 1, 0)));
    assert!(!found(&redlock([&kept, &kept, &lost])).contains(&(NeverRecovers, 1, 0)));
}

/// At each of these times, the `clients` ask a node in this order, and then clean up.
fn votes(times: &[u64], clients: &str) -> String {
    let round = |ms: &u64| {
        let attempts = clients.chars().map(|it| format!("{ms} {it} lock; "));
        let clean_ups = clients.char_indices().map(|(place, it)| {
            format!("{} {it} unlock{}; ", ms + 5, if place == 0 { "" } else { "!" })
        });
        attempts.chain(clean_ups).collect::<String>()
    };
    times.iter().map(round).collect()
}

#[test]
fn each_period_of_split_votes_is_reported_unless_a_retry_soon_wins() {
    let split = |times, then| {
        found(&redlock(["abc", "bca", "cab"].map(|order| votes(times, order) + then)))
    };
    assert_eq!(split(&[100], ""), [(NoWinner, 1, 0)]);
    assert_eq!(split(&[100, 400, 700, 1000], "9000 x PING"), [(NoWinner, 1, 0)]);
    assert_eq!(split(&[100, 60_000], "120000 a lock; 120500 a unlock"), [(NoWinner, 2, 0)]);
    assert_eq!(split(&[100], "300 a lock; 800 a unlock; 9000 x PING"), []);
    let with_winner = ["abc", "acb", "cab"].map(|order| votes(&[100], order) + "9000 x PING");
    assert_eq!(found(&redlock(with_winner)), []);
}

#[test]
fn two_clients_split_the_vote_if_a_server_is_down() {
    let [first, second] = ["ab", "ba"].map(|order| votes(&[100], order) + "9000 x PING");
    assert_eq!(found(&redlock([&first, &second, ""])), [(NoWinner, 1, 0)]);
    // Only the third log has ended, and `a` has won that server.
    let first = "100 a lock; 100 b lock; 105 b unlock!; 900 a unlock; 9000 x PING";
    let second = "100 b lock; 100 a lock; 105 b unlock; 900 a unlock!; 9000 x PING";
    assert_eq!(found(&redlock([first, second, ""])), []);
    let without_ttl = [first, second, ""].map(|steps| steps.replace(" lock", " SETNX k $"));
    assert_eq!(found(&redlock(without_ttl)), []);
}

#[test]
fn a_leftover_key_is_reported_if_it_keeps_others_from_a_majority() {
    let left = "100 a SET k $ NX PX 9000; 1000 b lock; 1005 b unlock!; 5000 x PING";
    let freed = "100 a SET k $ NX PX 9000; 500 a unlock; 1000 b lock; 1005 b unlock; 5000 x PING";
    assert_eq!(found(&redlock([left, left, freed])), [(KeyLeft, 1, 0)]);
    assert_eq!(redlock([left, left, freed]).findings[0].examples[0].nodes, [0, 1]);
    assert_eq!(found(&redlock([left, freed, ""])), [(KeyLeft, 1, 0)]);
    assert_eq!(found(&redlock([left, freed, freed])), []);
    let endless = [left, left, freed].map(|steps| steps.replace(" PX 9000", ""));
    assert_eq!(found(&redlock(endless)), [(NoTtl, 1, 0)]);
}

#[test]
fn a_lease_is_still_judged_after_a_failure_that_it_has_survived() {
    expect(
        &format!("{HEALTHY}; 100 a lock; 200 a renew!; 300 a renew"),
        &[
            ("500 b lock; 1400 b lock; 1500 b unlock", &[WriteRefused, NeverReleased]),
            ("400 a unlock", &[WriteRefused]),
        ],
    );
}
