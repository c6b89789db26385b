//! Locks as frameworks and applications use them, and keys that only may be locks.

use leasehold_history::Cause::*;
use leasehold_history::{Clue, Options, Reason, Report};

use crate::{HEALTHY, clue, expect, found, log, read, report};

fn named(steps: &str) -> Report {
    read(&[log(steps)], Options { keys: vec!["k".to_owned()], ..Options::default() })
}

#[test]
fn a_lost_token_counts_inside_an_argument() {
    let late =
        "100 a lock; 1200 b lock; 1300 a EVALSHA m 1 k \\x91\\xaa$ 1000 | GET k; 1400 b unlock";
    expect(HEALTHY, &[(late, &[TakenAfterExpiry])]);
}

#[test]
fn a_digest_stands_for_its_token() {
    let digest = format!("{:016x}", xxhash_rust::xxh3::xxh3_64(b"token-of-a"));
    let in_time = format!("100 a lock; 200 a DELEX k IFDEQ {digest}; 300 b lock; 400 b unlock");
    let late = format!("100 a lock; 1200 b lock; 1300 a DELEX k IFDEQ {digest}; 1400 b unlock");
    expect(HEALTHY, &[(&in_time, &[]), (&late, &[TakenAfterExpiry])]);
}

#[test]
fn each_field_with_a_ttl_is_a_lock_of_its_own() {
    let lock = |field| format!("HSETEX k FNX PX 1000 FIELDS 1 {field} $");
    let refused = |field| format!("EVALSHA u 1 k {field} $ | HGET k {field}");
    let unlock = |field| format!("{} | HDEL k {field}", refused(field));
    let (x, y) = ("x", "y");
    let beside =
        format!("0 a {}; 10 b {}; 20 a {}; 30 b {}", lock(x), lock(y), unlock(x), unlock(y));
    let late = format!(
        "100 c {}; 1200 d {}; 1300 c {}; 1400 d {}",
        lock(y),
        lock(y),
        refused(y),
        unlock(y)
    );
    expect(&beside, &[("", &[]), (&late, &[TakenAfterExpiry])]);
}

#[test]
fn a_renewal_may_change_the_value_around_its_token() {
    let token = "5f0c9a7e31d84b26";
    let renew = |step| {
        format!("EVALSHA p 1 k {token} {token}:{step} | GET k | SET k {token}:{step} PX 1000")
    };
    let steps = format!(
        "0 a SET k {token}:0 NX PX 1000; 600 a {}; 1200 a {}; 1300 a EVALSHA u 1 k {token} | GET k | DEL k",
        renew(1),
        renew(2)
    );
    let report = read(&[log(&steps)], Options::default());
    assert_eq!((found(&report), report.keys[0].holds.count), (vec![], 1));
}

#[test]
fn a_key_that_may_be_a_lock_is_judged_beside_one_that_is() {
    let steps = "100 a SET job 1 NX EX 1; 1200 b SET job 1 NX EX 1; 1300 c DEL job; 1400 d DEL job";
    let report = report(&format!("{HEALTHY}; {steps}"));
    assert_eq!(found(&report), []);
    assert_eq!(report.possible_findings[0].key, "job");
    assert!(report.verdict(&[]).1.contains("possible lock failure"));
}

#[test]
fn caches_throttles_and_one_time_codes_stay_quiet() {
    for steps in [
        "0 a SET page html NX EX 1; 10 b GET page; 500 b GET page; 1200 b SET page html NX EX 1; 1300 c DEL page; 1400 d DEL page",
        "0 a SET sent 1 NX EX 1; 1200 b SET sent 1 NX EX 1; 2400 a SET sent 1 NX EX 1; 3600 a DEL sent",
        "0 a SET event 1 NX EX 86400; 10 a DEL event; 20 a SET event 1 NX EX 86400
         1000 b SET event 1 NX EX 86400; 40000 c SET event 1 NX EX 86400; 90000 d SET event 1 NX EX 86400",
        "0 a SET verify:email $ NX EX 1; 1500 a EVALSHA u 1 verify:email $ | GET verify:email",
        "0 a SET otp:1 482913 NX EX 1; 10 a EVALSHA u 1 otp:1 482913 | GET otp:1 | DEL otp:1
         20 a SET otp:2 771204 NX EX 1; 1500 a EVALSHA u 1 otp:2 771204 | GET otp:2",
    ] {
        let report = report(steps);
        assert!(report.findings.is_empty() && report.possible_findings.is_empty(), "{steps}");
    }
}

#[test]
fn no_plain_write_to_a_named_lock_goes_unreported() {
    for steps in [
        "0 a WATCH k; 0 b WATCH k; 1 a GET k; 1 b GET k; 2 a SET k $ PX 1000; 3 b SET k $ PX 1000",
        "0 a SET k 1 NX EX 1; 300 b SET k 1 NX EX 1; 301 b SETEX k 1 1",
    ] {
        let report = named(steps);
        let is_unexplained = report.unexplained.iter().any(|it| it.reason == Reason::PlainWrite);
        assert!(is_unexplained || !report.findings.is_empty(), "{steps}");
    }
}

#[test]
fn a_refused_release_stays_one_when_the_holder_tries_again() {
    let steps =
        "0 a lock; 100 a EVALSHA u 1 k \\\"$\\\" | GET k; 200 a lock; 300 a lock; 400 a lock";
    let causes = found(&named(steps));
    assert!(causes.iter().any(|(cause, ..)| *cause == ReleaseRefused), "{causes:?}");
    assert!(causes.iter().all(|(cause, ..)| *cause != BlockedByOlderKey), "{causes:?}");
}

#[test]
fn a_ttl_that_is_set_at_once_is_that_of_the_lease() {
    let steps =
        "100 a SET k $ NX PX 300000; 101 a renew; 1200 b lock; 1300 a unlock!; 1400 b unlock";
    expect(HEALTHY, &[(steps, &[TakenAfterExpiry])]);
    assert_ne!(clue(&format!("{HEALTHY}; {steps}")), Some(Clue::ShorterTtl));
}

#[test]
fn a_holder_that_is_silent_for_far_longer_than_any_other_blocks_the_lock() {
    expect(
        &format!("{HEALTHY}; 100 a SET k $ NX EX 7200; 1000 b lock; 2000 c lock"),
        &[("3000 d lock", &[]), ("60000 d lock", &[CrashBlocksLock])],
    );
}

#[test]
fn a_long_hold_is_no_finding_for_a_leader() {
    let renewals: String = (1..200).map(|step| format!("; {} a renew", step * 500)).collect();
    let leader = report(&format!("100 a lock{renewals}"));
    assert_eq!((found(&leader), leader.keys[0].is_kept), (vec![], true));
    expect(HEALTHY, &[(&format!("100 a lock{renewals}"), &[LongHold])]);
}

#[test]
fn the_clean_up_of_a_denied_machine_is_found_when_the_holder_comes_back() {
    let plain = "0 a:1 SET lock 1 NX EX 1; 30 b:1 SET lock 1 NX EX 1; 70 b:2 DEL lock
                 170 b:3 SET lock 1 NX EX 1; 500 a:2 PEXPIRE lock 1000; 800 a:3 DEL lock; 900 b:4 DEL lock";
    let shared = "0 a:1 SET k vm NX PX 1000; 20 b:1 SET k vm NX PX 1000; 30 b:1 EVALSHA u 1 k vm | GET k | DEL k
                  130 b:1 SET k vm NX PX 1000; 500 a:1 EVALSHA r 1 k vm 1000 | GET k | PEXPIRE k 1000";
    for steps in [plain, shared] {
        assert_eq!(
            found(&report(steps)).first(),
            Some(&(DeletedByAnothersRelease, 1, 0)),
            "{steps}"
        );
    }
}

#[test]
fn a_release_long_after_a_denial_is_no_clean_up() {
    expect(
        &format!("{HEALTHY}; 100 a lock; 110 b lock; 111 b unlock!; 120 c lock"),
        &[("121 c unlock!; 900 a unlock", &[]), ("800 c unlock!; 900 a unlock", &[ReleaseRefused])],
    );
}

#[test]
fn the_only_key_of_a_script_that_computes_others_is_no_lock() {
    let script = "call('GET',l)call('SET',l,t,'PX',ms)call('SREM',KEYS[1],id)return{}";
    let steps = format!("0 a EVAL {script} 1 k $ 1000 => 1; 500 a EVAL {script} 1 k $ 1000 => 1");
    assert_eq!(read(&[log(&steps)], Options::default()).keys.len(), 0);
}

#[test]
fn a_late_read_from_the_machine_of_a_former_holder_is_its_own() {
    let taken =
        "0 a:1 SET k 5f0c9a7e31d84b26 NX PX 1000; 1200 b:1 SET k 91be07c4a2f3d658 NX PX 1000";
    assert_eq!(
        report(&format!("{taken}; 1300 a:2 GET k")).possible_findings[0].cause,
        TakenAfterExpiry
    );
    assert!(report(&format!("{taken}; 1300 c:1 GET k")).possible_findings.is_empty());
}

#[test]
fn the_reads_of_a_denied_sender_are_no_checks_of_the_worker_that_unlocks() {
    let lock = |number| format!("a SET TASKLOCK {number}f0c9a7e31d84b26 NX EX 2");
    let [first, second, third, fourth] = [1, 2, 3, 4].map(lock);
    let before = format!("0 {first}; 300 {second}; 301 a GET TASKLOCK; 320 b DEL TASKLOCK");
    let after = format!("900 {third}; 1500 {fourth}; 1501 b DEL TASKLOCK; 1502 a GET TASKLOCK");
    expect(&before, &[(&after, &[])]);
}

#[test]
fn a_deletion_just_after_a_grant_is_unexplained_while_an_expired_holder_is_missing() {
    let lock = "a SET lock 1 NX EX 1";
    let reasons = |first_release: &str| {
        let steps = format!(
            "0 {lock}; {first_release}; 1100 {lock}; 1900 a DEL lock; 2000 {lock}; 2010 a DEL lock"
        );
        Vec::from_iter(report(&steps).unexplained.iter().map(|it| it.reason))
    };
    assert_eq!(reasons(""), [Reason::EarlyDeletion]);
    assert_eq!(reasons("800 a DEL lock"), []);
}

#[test]
fn the_holder_of_a_counter_comes_back_after_another_has_got_it() {
    let store = |at, client, count| {
        format!(
            "{at} {client} WATCH mutex; {at} {client} GET mutex; {at} {client} SET mutex {count} PX 1000"
        )
    };
    let lock = "SET mutex 1 NX PX 1000";
    let late =
        format!("0 a {lock}; 1100 b {lock}; {}; {}", store(1500, "b", 0), store(1600, "a", 0));
    assert_eq!(report(&late).possible_findings[0].cause, TakenAfterExpiry);
    let in_turns = format!("0 a {lock}; {}; 20 b {lock}; {}", store(10, "a", 0), store(20, "b", 1));
    assert!(report(&in_turns).possible_findings.is_empty());
    assert_eq!(found(&named(&in_turns.replace("mutex", "k"))), []);
}

#[test]
fn a_slow_clean_up_with_a_shared_token_is_still_the_denied_machines() {
    let steps = "0 a:1 SET k vm NX PX 1000 => 1; 5 b:1 SET k vm NX PX 1000 => nil
                 45 b:2 EVALSHA u 1 k vm | GET k | DEL k";
    assert_eq!(found(&report(steps)), [(DeletedByAnothersRelease, 1, 0)]);
}

#[test]
fn a_contested_key_with_long_tokens_is_a_lock_even_if_named_like_a_code() {
    let steps = "0 a SET otp:send $ NX PX 1000; 1200 b SET otp:send $ NX PX 1000
                 1300 a EVALSHA u 1 otp:send $ | GET otp:send
                 1400 b EVALSHA u 1 otp:send $ | GET otp:send | DEL otp:send";
    expect("", &[(steps, &[TakenAfterExpiry])]);
}
