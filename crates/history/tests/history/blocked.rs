//! Stuck locks, refused releases and contention.

use leasehold_history::Cause::*;
use leasehold_history::monitor::{Item, Parser};
use leasehold_history::{Clue, History, Note, Options};

use crate::{HEALTHY, clue, expect, found, log, report};

/// `step` from client `b`, every 400 ms from 500 to 4100.
fn often(step: &str) -> String {
    (500..=4_100).step_by(400).map(|at| format!("{at} b {step}")).collect::<Vec<_>>().join("; ")
}

#[test]
fn a_key_without_a_ttl_is_stuck_once_it_outlasts_the_others() {
    let waits = often("SETNX lock 1");
    expect(
        "0 h SETNX lock 1; 1 h EXPIRE lock 1; 10 h DEL lock; 100 a SETNX lock 1",
        &[
            (&waits, &[NoTtl]),
            (&format!("{waits}; 4200 x DEL lock"), &[NoTtl]),
            ("101 a EXPIRE lock 1; 200 b SETNX lock 1; 900 a DEL lock", &[]),
        ],
    );
    expect(
        "0 h SETNX lock 1; 10 h DEL lock; 100 a SETNX lock 1",
        &[(&waits, &[NoTtl]), (&format!("{waits}; 4200 a DEL lock"), &[])],
    );
}

#[test]
fn waiters_that_set_the_ttl_keep_the_key_of_a_dead_holder() {
    let script = "EVALSHA s 1 k $ 1000 | SETNX k $ | PEXPIRE k 1000";
    let steps = format!("0 h {script}; 10 h unlock; 100 a {script}; {}", often(script));
    assert_eq!(
        (found(&report(&steps)), report(&steps).keys[0].holds.count),
        (vec![(RenewedByWaiters, 1, 0)], 2)
    );
    let plain = often("SETNX lock 1; @ b EXPIRE lock 1");
    let plain: Vec<&str> = plain.split("; ").collect();
    let plain: Vec<String> = plain
        .chunks(2)
        .map(|pair| {
            format!("{}; {}", pair[0], pair[1].replace('@', pair[0].split(' ').next().unwrap()))
        })
        .collect();
    expect("100 a SETNX lock 1; 101 a EXPIRE lock 1", &[(&plain.join("; "), &[RenewedByWaiters])]);
    // This script sets the TTL only with a grant.
    let denied = "EVALSHA s 1 k $ 1000 | SETNX k $";
    expect(
        &format!("0 h {script}; 10 h unlock; 100 a {script}; 200 b {denied}"),
        &[(&format!("1200 b {script}; 1300 b unlock"), &[NeverReleased])],
    );
}

#[test]
fn a_holder_that_unlocks_too_seldom_keeps_the_key() {
    let with = |steps: &str| {
        steps
            .replace("wait", "EVALSHA t 1 k 1000 $ | EXISTS k | HEXISTS k $ | PTTL k")
            .replace("take", "EVALSHA t 1 k 1000 $ | EXISTS k | HINCRBY k $ 1 | PEXPIRE k 1000")
            .replace(
                "leave",
                "EVALSHA f 1 k 1000 $ | HEXISTS k $ | HINCRBY k $ -1 | PEXPIRE k 1000",
            )
            .replace("free!", "EVALSHA f 1 k 1000 $ | HEXISTS k $")
            .replace("free", "EVALSHA f 1 k 1000 $ | HEXISTS k $ | HINCRBY k $ -1 | DEL k")
    };
    expect(
        &with("100 a take; 101 a take; 200 a leave"),
        &[
            (
                &with("300 b wait; 900 a take; 950 a leave; 1500 a take; 1550 a leave"),
                &[UnbalancedReentry],
            ),
            (&with("1300 b take; 1400 b free"), &[UnbalancedReentry]),
            (&with("300 b wait; 400 a free"), &[]),
            (&with("300 b wait; 301 b free!; 400 a free"), &[ReleaseRefused]),
        ],
    );
}

#[test]
fn a_key_that_no_lease_explains_blocks_the_lock() {
    let attempts = often("EVALSHA t 1 lock $ 1000 | EXISTS lock");
    expect(
        "0 z PING",
        &[
            (&format!("10 x SETEX lock 600 data; {attempts}"), &[KeyHoldsData]),
            (&attempts, &[BlockedByOlderKey]),
            (
                &format!(
                    "{attempts}; 4150 a EVALSHA u 1 lock $ | GET lock | DEL lock; 4160 b EVALSHA t 1 lock $ 1000 | EXISTS lock | SET lock $ PX 1000"
                ),
                &[],
            ),
        ],
    );
    expect(
        HEALTHY,
        &[(
            "100 a lock; 200 a lock; 300 a lock; 400 a lock; 1200 a lock; 1300 a unlock",
            &[BlockedByOwnKey],
        )],
    );
}

#[test]
fn a_live_capture_asks_about_a_key_that_may_deny_all_attempts() {
    let diagnose = |ttl_ms: i64| {
        let attempts =
            (0..12).map(|number| format!("{} c{number} SET lock $ NX PX 1000; ", 350 * number));
        let mut history = History::new(1, Options::default());
        let mut parser = Parser::default();
        for line in log(&attempts.collect::<String>()).lines() {
            parser.line(line.as_bytes(), &mut |item| {
                let Item::Request(request) = item else { return };
                history.request(0, request);
                for (node, database, key) in history.take_questions() {
                    history
                        .request(node, &Note::Found { database, key, ttl_ms }.request(request.at));
                }
            });
        }
        let report = history.finish();
        (
            report.findings.first().map(|finding| finding.cause),
            report.keys.first().map(|key| key.holds.count),
        )
    };
    assert_eq!(diagnose(-1), (Some(NoTtl), Some(0)));
    assert_eq!(diagnose(60_000), (Some(BlockedByOlderKey), Some(0)));
    assert_eq!(diagnose(600).0, None);
}

#[test]
fn a_refused_release_is_shown_with_what_is_near() {
    let uuid = "0f8fad5b-d9cb-469f";
    let release = |key: &str, token: &str| format!("EVALSHA u 1 {key} {token} | GET {key}");
    for (stored, step, expected) in [
        (format!("s:18:'{uuid}';").replace(';', ""), release("k", uuid), Clue::OtherEncoding),
        (
            uuid.to_owned(),
            release("k", &format!("'{uuid}'")).replace(" u ", " v "),
            Clue::OtherEncoding,
        ),
        (format!("{uuid}:1"), release("k", &format!("{uuid}:57")), Clue::OtherThread),
        (uuid.to_owned(), release("app:k", uuid), Clue::OtherKey("app:k".to_owned(), 0)),
        (uuid.to_owned(), release("k", "a-new-token"), Clue::OtherToken),
    ] {
        let steps = format!("100 a SET k {stored} NX PX 1000; 200 a {step}; 1500 x PING");
        expect(HEALTHY, &[(&steps, &[ReleaseRefused])]);
        assert_eq!(clue(&format!("{HEALTHY}; {steps}")), Some(expected), "{steps}");
    }
    assert_eq!(
        clue(&format!("{HEALTHY}; 100 a lock; 200 b lock; 600 b unlock!; 700 a unlock")),
        Some(Clue::AfterDenial)
    );
    assert_eq!(
        report(&format!("{HEALTHY}; 100 a lock; 200 b lock; 201 b unlock!; 700 a unlock")).keys[0]
            .clean_ups,
        1
    );
}

#[test]
fn a_key_that_goes_on_denying_was_not_gone() {
    expect(
        HEALTHY,
        &[(
            "100 a lock; 200 a unlock!; 300 b lock; 700 b lock; 1200 b lock; 1300 b unlock",
            &[WriteRefused],
        )],
    );
}

#[test]
fn waiters_that_give_up_are_contention() {
    expect(
        &format!("{HEALTHY}; 100 a lock; 200 b lock; 300 b lock; 400 b lock"),
        &[
            ("900 a unlock", &[Contention]),
            ("450 a unlock; 500 b lock; 900 b unlock", &[]),
            ("450 x PING", &[]),
        ],
    );
}

#[test]
fn a_semaphore_may_have_any_number_of_holders() {
    let take = |number| {
        format!("1 c{number} EVALSHA t 1 k $ 1000 | ZCARD k | ZADD k 1 $ | PEXPIRE k 1000")
    };
    let free = |number| format!("2 c{number} ZREM k $");
    let steps: Vec<String> = (0..300).map(take).chain((0..300).map(free)).collect();
    expect("0 z PING", &[(&steps.join("; "), &[])]);
}
