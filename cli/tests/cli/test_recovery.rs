//! `leasehold test` on real servers, for programs whose work stops, and for causes that need evidence.

use crate::test_hazards::{Tested, without_waits};

#[track_caller]
fn assert_found(tested: &Tested, name: &str, severity: &str, reason: &str) {
    let hazard = tested.hazard(name);
    let is_found = hazard["verdict"] == "found" && hazard["severity"] == severity;
    assert!(is_found && hazard["reason"].to_string().contains(reason), "{hazard:#}");
}

#[test]
#[ignore = "slow"]
fn a_job_that_hangs_after_an_error_is_shown_with_what_it_still_sends() {
    let job = "until take lock:a; do
            [[ $reply == -* ]] && while true; do ask INCR beats; sleep 0.5; done; sleep 0.1
        done; release lock:a";
    let plan = "hazard = 'never_recovers'\nlock = 'lock:a'\nfaults = ['refusal acquire#1']";
    assert_found(
        &Tested::replay(plan, &[], job),
        "never_recovers",
        "warning",
        "still sends INCR beats",
    );
}

#[test]
#[ignore = "slow"]
fn a_renewer_that_outlives_an_error_of_the_work_is_found() {
    let job = r#"redis() { redis-cli -h "$REDIS_HOST" -p "$REDIS_PORT" "$@" 2>/dev/null; }
        renew="return redis.call('get',KEYS[1]) == ARGV[1] and redis.call('pexpire',KEYS[1],5000) or 0"
        ask SET lock:a $token NX PX 5000 || exit 0
        while sleep 0.5 && [ "$(redis EVAL "$renew" 1 lock:a $token)" != 0 ]; do :; done &
        for row in {1..12}; do
            [ "$(redis INCR rows)" ] || { wait; exit 1; }
            echo "importing row $row"; sleep 0.1
        done; kill $!; release lock:a"#;
    let plan = "hazard = 'never_recovers'\nlock = 'lock:a'\nfaults = ['short_outage renew#1']";
    let tested = Tested::replay(plan, &[], job);
    assert_found(&tested, "never_recovers", "warning", "still sends the renewal");
}

#[test]
#[ignore = "slow"]
fn copies_that_block_each_other_at_redis_are_deadlocked() {
    let job = "pop() { ask SETNX $1:exists 1 || { ask BLPOP $1 0; for _ in 1 2 3 4; do read -r _ <&3; done; }; }
        pop gate; pop doc; ask LPUSH gate 1; sleep 0.1; pop gate; ask LPUSH doc 1; ask LPUSH gate 1";
    let tested = Tested::script(&without_waits(&["--fail-fast", "--verify", "true"]), job);
    assert_found(&tested, "lock_order_deadlock", "error", "blocked in BLPOP");
}

#[test]
#[ignore = "slow"]
fn a_key_that_locks_out_the_next_run_is_found() {
    let overwrites = "take counter || exit 1; ask SET counter 7 EX 600; release counter";
    assert_found(
        &Tested::script(&without_waits(&["--fail-fast"]), overwrites),
        "key_left",
        "error",
        "its own token",
    );
    let fails =
        Tested::script(&without_waits(&[]), "ask SET lock:a $token NX EX 600 || exit 0; exit 1");
    assert_found(&fails, "key_left", "warning", "it failed while it held lock:a");
}

#[test]
#[ignore = "slow"]
fn an_error_reply_names_the_cause_of_a_failed_run_unless_a_retry_has_worked() {
    // The digest is that of `return 1`.
    let by_digest = "ask EVALSHA e0e1f9fabfc9d4800c877a703b823ac0578ff8db 1 lock:a";
    assert!(Tested::script(&[], by_digest).summary().contains("NOSCRIPT [needs_script_cache]"));
    let resent =
        Tested::script(&[], &format!("{by_digest} || ask EVAL 'return 1' 1 lock:a; exit 1"));
    assert!(!resent.summary().contains("NOSCRIPT"), "{}", resent.summary());
}

#[test]
#[ignore = "slow"]
fn work_that_outlasts_an_unreleased_key_is_not_blamed_on_clocks() {
    let job = "until take site; do sleep 0.1; done; work; work; work; work";
    let tested = Tested::script(
        &without_waits(&["--fail-fast", "--allow", "works_after_pause,works_after_expiry"]),
        job,
    );
    assert_found(&tested, "two_holders", "error", "outlasts the TTL of site");
}

#[test]
#[ignore = "slow"]
fn a_rival_has_a_token_in_place_of_a_placeholder() {
    let job = r#"swap="return redis.call('get',KEYS[1]) == '0' and redis.call('set',KEYS[1],ARGV[1],'EX',300)"
        ask SET lock:a 0 NX EX 300; ask EVAL "$swap" 1 lock:a $token || exit 0
        work; release lock:a"#;
    let tested = Tested::script(&without_waits(&[]), job);
    assert_eq!(
        (tested.code, &tested.hazard("works_after_denial")["verdict"]),
        (3, &"clean".into()),
        "{:#}",
        tested.json
    );
}

#[test]
fn a_failed_run_is_shown_with_each_error_but_no_argument() {
    let job = "ask LOGIN hunter2; ask SELECT 99; for _ in 1 2 3; do ask SET lock:a $token NX PX ''; done; exit 1";
    let refusal = Tested::script(&[], job).json["refusal"].to_string();
    for part in [
        "unknown command",
        "out of range",
        "not an integer",
        "SET NX on lock:a gets the error ERR, 3 times",
    ] {
        assert!(refusal.contains(part) && !refusal.contains("hunter2"), "{refusal}");
    }
}

#[test]
#[ignore = "slow"]
fn a_failed_run_is_told_of_its_steps_without_a_lease() {
    let outside = Tested::script(&without_waits(&[]), "work; take lock:a; release lock:a; exit 1");
    assert!(outside.summary().contains("steps came without the lock"), "{}", outside.summary());
    let inside = Tested::script(
        &without_waits(&[]),
        "ask SET lock:a $token NX PX 90000; work; sleep 1; release lock:a; exit 1",
    );
    assert!(inside.json["refusal"]["timeline"].to_string().contains("10 steps with a lease"));
    assert!(!inside.summary().contains("without the lock"), "{}", inside.summary());
}
