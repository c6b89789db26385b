//! The different ways in which libraries use Redis for a lock.

use leasehold_history::Cause::{self, *};
use leasehold_history::Options;

use crate::{HEALTHY, found, log, read, report};

/// Checks logs that begin with `start`, and in which the `names` stand for commands.
fn check(names: &[(&str, &str)], start: &str, cases: &[(&str, Option<(Cause, u64)>)]) {
    for (steps, expected) in cases {
        let text =
            names.iter().fold(format!("{start}; {steps}"), |text, it| text.replace(it.0, it.1));
        let report = report(&text);
        let expected = Vec::from_iter(expected.map(|(cause, seen)| (cause, 1, seen)));
        assert_eq!((found(&report), report.keys.len()), (expected, 1), "{steps}");
    }
}

#[test]
fn an_argument_chooses_between_acquiring_and_renewing() {
    let names = [
        ("take!", "EVALSHA s 1 k $ 1000 yes | EXISTS k | GET k"),
        ("take", "EVALSHA s 1 k $ 1000 yes | EXISTS k | SET k $ PX 1000"),
        ("keep!", "EVALSHA s 1 k $ 1000 no | EXISTS k | GET k"),
        ("keep", "EVALSHA s 1 k $ 1000 no | EXISTS k | GET k | SET k $ PX 1000"),
    ];
    let cases = [
        ("200 a unlock; 210 b take; 220 a take!; 230 b unlock", None),
        ("200 a unlock; 201 a keep!", Some((RenewalAfterOwnRelease, 1))),
        ("1200 b take; 1300 a keep!; 1400 b unlock", Some((TakenAfterExpiry, 1))),
    ];
    check(&names, "0 a take; 100 a keep", &cases);
}

#[test]
fn one_script_acquires_and_renews_with_the_same_arguments() {
    let names = [("hold", "EVALSHA s 1 k $ 1000 | GET k | SET k $ PX 1000")];
    let cases = [
        ("200 a unlock; 300 a hold; 400 a unlock", None),
        ("200 x FLUSHDB; 300 a hold; 400 a unlock", Some((Flushed, 0))),
        ("1300 a hold; 1400 a unlock", Some((ExpiredNobodyHolds, 0))),
    ];
    check(&names, "0 a hold; 100 a hold", &cases);
}

#[test]
fn a_script_that_acquires_or_renews_shows_an_overrun_with_or_without_its_text() {
    let text = "call('get')call('set')";
    for first in [format!("EVAL {text}"), "EVAL hidden".to_owned(), "EVALSHA s".to_owned()] {
        let digest = if first.contains(text) {
            sha1_smol::Sha1::from(text).digest().to_string()
        } else {
            "s".to_owned()
        };
        let attempt = |script: &str| format!("{script} 1 k $ 1000 | GET k | SET k $ NX PX 1000");
        let again = attempt(&format!("EVALSHA {digest}"));
        let steps = format!(
            "0 a {}; 1200 b {again}; 1300 a {again}; 1301 a unlock!; 1400 b unlock",
            attempt(&first)
        );
        assert_eq!(found(&report(&steps)), [(TakenAfterExpiry, 1, 0)], "{first}");
    }
}

const RESTORE: &str = "EVALSHA r 1 k $ 1000 | GET k | SET k $ PX 1000";

#[test]
fn a_renewal_that_stores_the_key_instead_of_a_ttl_has_missed_it() {
    let cases = [("200 a restore; 300 a unlock", Some((GoneEarly, 0)))];
    check(&[("restore", RESTORE)], "0 a lock; 100 a renew", &cases);
}

#[test]
fn a_loss_counts_although_each_node_is_repaired_at_once() {
    let logs = [300, 301, 302].map(|at| {
        log(&format!("{HEALTHY}; 100 a lock; 200 x FLUSHALL; {at} a {RESTORE}; 400 a unlock"))
    });
    assert_eq!(found(&read(&logs, Options::default())), [(Flushed, 1, 1)]);
}

#[test]
fn a_sorted_set_may_have_members_that_are_no_holders() {
    let names = [
        (
            "take",
            "EVALSHA s 1 k $ 1000 | ZSCORE k $ | ZADD k 9 $ | ZADD k 9 w | ZREVRANGE k 0 0 | PEXPIRE k 1000",
        ),
        ("free!", "EVALSHA f 1 k $ | ZSCORE k $"),
        ("free", "EVALSHA f 1 k $ | ZSCORE k $ | ZREM k $ | ZREM k w"),
        ("ask", "EVALSHA q 1 k 1700000000.1 $ | ZSCORE k $"),
    ];
    let cases = [("200 a ask", None), ("1200 a free!", Some((ExpiredNobodyHolds, 1)))];
    check(&names, "0 h take; 10 h free; 11 h ask; 100 a take", &cases);
}

#[test]
fn a_client_may_compare_the_token_itself() {
    let start = "0 h lock; 10 h WATCH k; 10 h GET k; 11 h DEL k; 100 a lock; 200 a GET k; 201 a PEXPIRE k 1000";
    let cases = [
        ("300 a GET k; 301 pool DEL k; 400 a GET k; 3000 a GET k", None),
        ("1300 a GET k", Some((ExpiredNobodyHolds, 0))),
        ("1300 b lock; 1400 a GET k", Some((TakenAfterExpiry, 0))),
        ("300 x DEL k; 400 a GET k", Some((DeletedByThirdParty, 0))),
    ];
    check(&[], start, &cases);
}

#[test]
fn sessions_and_caches_that_are_filled_again_are_no_locks() {
    let hit = "EVALSHA c 1 k $ 1000 | GET k";
    let miss = format!("{hit} | SET k $ PX 1000");
    for steps in [
        "0 a lock; 100 a GET k; 101 a PEXPIRE k 1000; 2000 a GET k",
        &format!("0 a {miss}; 100 a {hit}; 200 a {miss}; 300 a {hit}"),
    ] {
        assert_eq!(report(steps).keys.len(), 0, "{steps}");
    }
}

#[test]
fn a_hand_over_is_a_release_and_an_acquisition() {
    let names = [
        ("adopt!", "EVAL x 1 k token-of-a 1000 $ | GET k"),
        ("adopt", "EVAL x 1 k token-of-a 1000 $ | GET k | SET k $ PX 1000"),
    ];
    let start = format!("{HEALTHY}; 100 a lock; 400 a renew; 500 b adopt");
    check(
        &names,
        &start,
        &[
            ("800 b renew; 900 b unlock", None),
            ("600 c adopt!; 900 b unlock; 950 c adopt!", None),
            ("700 a renew!; 750 a unlock!; 900 b unlock", Some((Overwritten, 1))),
            ("1600 b renew!", Some((ExpiredNobodyHolds, 1))),
        ],
    );
    let report = report(&format!("{start}; 900 b unlock").replace("adopt", names[1].1));
    assert_eq!(report.leases.len(), 3);
    assert_eq!(report.keys[0].replaced, 0, "{report:?}");
}
