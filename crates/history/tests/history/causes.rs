//! Each cause, on one node.

use leasehold_history::Cause::*;
use leasehold_history::monitor::eviction_line;
use leasehold_history::{Meaning, Options};

use crate::{HEALTHY, found, log, read, report};

#[test]
fn each_cause_is_found_and_only_some_can_be_seen() {
    for (steps, cause, seen) in [
        ("200 a unlock; 201 a renew!", RenewalAfterOwnRelease, 1),
        ("200 a unlock; 201 b lock; 202 a renew!; 203 b unlock", RenewalAfterOwnRelease, 1),
        ("200 a DELEX k IFEQ $; 201 a SET k $ IFEQ $ PX 1000", RenewalAfterOwnRelease, 1),
        ("1200 a renew!; 1201 a unlock!", ExpiredNobodyHolds, 1),
        ("1200 b lock; 1300 a unlock!; 1400 b unlock", TakenAfterExpiry, 1),
        ("200 x DEL k; 300 a renew!", DeletedByThirdParty, 1),
        ("200 x SET k v; 300 a renew!", Overwritten, 1),
        ("200 x FLUSHDB; 300 a renew!", Flushed, 1),
        ("300 a renew!", GoneEarly, 0),
        ("200 b lock; 300 b renew; 400 b unlock", GoneEarly, 0),
        ("OK; 300 a renew!", RestartedEmpty, 0),
        ("...; 1200 a renew!", ExpiredNobodyHolds, 0),
        ("110 x PING; 1500 x PING; 1501 a renew!", ServerStalled, 0),
        ("200 a renew!; 300 a renew; 400 a unlock", WriteRefused, 0),
        ("1200 b lock; 1300 b unlock", NeverReleased, 0),
        ("200 a unlock; 300 b unlock!; 301 b lock", AcquiredAfterOwnRelease, 0),
        ("1000 a renew; 1900 a renew; 2800 a renew; 3700 a renew", LongHold, 1),
    ] {
        assert_eq!(
            found(&report(&format!("{HEALTHY}; 100 a lock; {steps}"))),
            [(cause, 1, seen)],
            "{steps}"
        );
    }
}

#[test]
fn a_late_renewal_is_found_even_if_no_renewal_has_ever_succeeded() {
    let report = report("0 a lock; 10 a unlock; 11 a renew!");
    assert_eq!(found(&report), [(RenewalAfterOwnRelease, 1, 0)]);
    let evidence = report.findings[0].examples[0].evidence.iter();
    let lines: Vec<_> = evidence.map(|it| (it.mark.line, it.meaning)).collect();
    assert_eq!(
        lines,
        [(2, Meaning::Acquired), (3, Meaning::Released), (6, Meaning::RenewalFailed)]
    );
}

#[test]
fn a_late_del_frees_the_lock_of_another_client() {
    let steps = log("0 a lock; 1200 b lock; 1300 a DEL k");
    let report = read(&[steps], Options { keys: vec!["k".into()], ..Options::default() });
    assert_eq!(found(&report), [(TakenAfterExpiry, 1, 0), (DeletedByAnothersRelease, 1, 0)]);
}

#[test]
fn a_note_of_evictions_explains_a_missing_key() {
    let note = eviction_line(1_700_000_000_150_000, 1_700_000_000_250_000);
    let text = log(&format!("{HEALTHY}; 100 a lock; 300 a renew!")) + &note;
    assert_eq!(found(&read(&[text], Options::default())), [(Evicted, 1, 0)]);
}

#[test]
fn ordinary_use_has_no_findings() {
    for steps in [
        // The log begins while `a` holds the lock.
        "0 b lock; 1 b unlock!; 10 a renew; 20 a unlock",
        "0 b lock; 10 a renew; 20 a unlock; 3000 x PING",
        "0 a lock; 10 a unlock; 11 b EVALSHA u 1 k token-of-a | GET k",
        "0 a lock; 10 a renew; 20 a unlock; 21 a lock; 22 a renew; 23 a unlock",
        "0 a lock; 10 a renew; 20 x FLUSHDB; 30 b lock; 40 b unlock",
        "0 a lock; 10 a renew; OK; 3000 b renew; 3010 b unlock",
    ] {
        let report = report(steps);
        assert_eq!((found(&report), report.keys.len()), (vec![], 1), "{steps}");
    }
}

#[test]
fn a_key_has_figures() {
    let report = report(
        "0 a lock; 100 b lock; 700 a renew; 750 b lock; 800 a unlock; 900 b lock; 950 b unlock",
    );
    let key = &report.keys[0];
    assert_eq!((key.holds.count, key.holds.max, key.denials), (2, 800_000, 2));
    assert_eq!((key.waits.max, key.renewals.mean()), (800_000, Some(700_000)));
    assert_eq!((key.closest_to_expiry, key.ttls.max), (Some(300_000), 1_000_000));
}

#[test]
fn an_unknown_command_on_a_lock_is_reported_and_nothing_after_it_is_seen() {
    let report = report(&format!("{HEALTHY}; 100 a lock; 200 x RENAME other k; 1300 a renew!"));
    assert_eq!(report.unexplained[0].command, "RENAME");
    assert_eq!(found(&report), [(ExpiredNobodyHolds, 1, 0)]);
}

#[test]
#[ignore = "slow"]
fn a_lease_is_remembered_among_many_other_keys() {
    let noise: String = (0..90_000).map(|n| format!("200 x SET seen:{n} 1 NX EX 9;")).collect();
    let report = report(&format!("{HEALTHY}; 100 a lock; {noise} 1300 a renew!"));
    assert_eq!((found(&report), report.forgotten), (vec![(ExpiredNobodyHolds, 1, 1)], 0));
}

#[test]
fn a_lock_that_is_taken_by_force_is_reported_before_its_holder_comes_back() {
    let after = |steps| report(&format!("{HEALTHY}; 100 a lock; {steps}; 300 b unlock"));
    assert_eq!(found(&after("200 b SET k $ PX 1000")), [(Overwritten, 1, 1)]);
    let deleted = after("200 x DEL k; 201 b lock");
    assert_eq!((found(&deleted), deleted.keys[0].replaced), (vec![], 1));
}

#[test]
fn locks_without_scripts_have_second_holders() {
    for steps in [
        "2000 a SET lock 1 NX EX 1; 3200 b SET lock 1 NX EX 1; 3300 a DEL lock",
        "2000 a SET lock $ NX EX 1; 3200 b SET lock $ NX EX 1; 3300 a GET lock; 3500 b GET lock; 3501 b DEL lock",
    ] {
        assert_eq!(
            found(&report(&format!("0 x PING; {steps}")))[0],
            (TakenAfterExpiry, 1, 0),
            "{steps}"
        );
    }
}

#[test]
fn a_client_may_try_to_renew_before_it_acquires() {
    let steps = "1 a lock; 10 a renew; 20 a unlock; 30 a renew!; 31 a lock; 40 a unlock";
    assert_eq!(found(&report(&format!("0 a renew!; {steps}"))), []);
    assert_eq!(found(&report(steps)), [(RenewalAfterOwnRelease, 1, 0)]);
}
