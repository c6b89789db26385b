//! Locks that are simply broken, and correct ones that resemble them.

use leasehold_history::Cause::*;
use leasehold_history::{Clue, Options, Report, advice};

use super::{HEALTHY, at, clue, expect, found, log, named, read, report};

/// All connections use the token of `a`. `enter` is a script that lets its holder in again.
fn one_token(steps: &str) -> String {
    format!("{HEALTHY}; {steps}")
        .replace("enter", "EVALSHA e 1 k token-of-a 1000 | GET k | SET k token-of-a PX 1000")
        .replace("take", "SET k token-of-a NX PX 1000")
        .replace("free!", "EVALSHA u 1 k token-of-a | GET k")
        .replace("free", "EVALSHA u 1 k token-of-a | GET k | DEL k")
}

fn first_advice(report: &Report) -> String {
    advice(report.findings[0].cause, &[&report.findings[0]])
}

#[test]
fn a_release_is_a_repetition_only_if_its_first_connection_has_ended() {
    for (steps, is_repetition) in [
        ("200 p:1 free; 500 p:2 free!", true),
        ("200 p:1 free; 500 p:2 free!; 600 p:1 PING", false),
        ("200 p:1 free; 500 p:1 free!", false),
        ("200 p:1 free; 201 p:1 free!", false),
        ("200 p:1 free; 500 q:1 free!", false),
    ] {
        let report = report(&one_token(&format!("100 p:1 take; {steps}")));
        assert_eq!(report.keys[0].repeated_releases, u64::from(is_repetition), "{steps}");
        let expected = if is_repetition { &[][..] } else { &[(ReleaseRefused, 1, 0)] };
        assert_eq!(found(&report), expected, "{steps}");
    }
}

#[test]
fn any_connection_of_a_pool_may_fall_silent() {
    for steps in ["200 p:2 free; 500 p:1 free!", "200 p:2 free; 500 p:3 free!"] {
        let report = report(&one_token(&format!("100 p:1 take; {steps}")));
        assert_eq!((report.keys[0].repeated_releases, report.unexplained.len()), (0, 1), "{steps}");
    }
}

#[test]
fn an_inner_release_frees_the_lock() {
    for inner in ["enter", "take"] {
        let steps =
            format!("100 p:1 enter; 110 p:1 {inner}; 120 p:1 free; 130 b lock; 500 p:1 free!");
        let report = report(&one_token(&steps));
        assert_eq!(found(&report), [(FreedByInnerRelease, 1, 0)], "{inner}");
        assert_eq!(report.findings[0].second_holders, 1);
    }
    // The script has only renewed, or both releases come after the work.
    for steps in
        ["500 p:1 enter; 600 p:1 free; 900 p:1 free!", "110 p:1 enter; 600 p:1 free; 601 p:1 free!"]
    {
        assert_eq!(
            clue(&one_token(&format!("100 p:1 enter; {steps}"))),
            Some(Clue::ReleasedBefore)
        );
    }
}

#[test]
fn a_release_that_may_be_a_repetition_or_an_outer_one_is_unexplained() {
    let report = report(&one_token("100 p:1 enter; 110 p:1 enter; 120 p:1 free; 500 p:2 free!"));
    assert_eq!((found(&report), report.unexplained.len()), (vec![], 1));
    assert_eq!(report.keys[0].repeated_releases, 0);
}

#[test]
fn a_denied_task_frees_the_lock_with_the_holders_token() {
    let steps = |denied| {
        one_token(&format!(
            "100 p:1 take; 200 {denied} lock; 201 {denied} free; 500 p:1 free!; 600 {denied} PING"
        ))
    };
    assert_eq!(found(&report(&steps("p:2"))), [(DeletedByAnothersRelease, 1, 0)]);
    assert_eq!(clue(&steps("p:2")), Some(Clue::AfterDenial));
    assert_eq!(clue(&steps("p:1")), Some(Clue::ReleasedAfterDenial));
}

#[test]
fn a_former_holder_with_the_same_token_frees_the_lock() {
    let report = report(&one_token("100 p:1 take; 1200 p:1 take; 1400 p:1 free; 1900 p:1 free!"));
    assert_eq!(found(&report)[0], (DeletedByAnothersRelease, 1, 0));
}

#[test]
fn the_winner_of_a_key_may_write_it_again() {
    let claim = "100 a SETNX k waiting; 101 a SET k $ PX 1000";
    let next = "300 b SETNX k waiting; 301 b SET k $ PX 1000; 400 b unlock";
    expect(
        HEALTHY,
        &[
            (&format!("{claim}; 150 b SETNX k waiting; 160 a renew; 200 a unlock; {next}"), &[]),
            (&format!("{claim}; 199 a WATCH k; 200 a GET k; 201 a DEL k; {next}"), &[]),
            ("100 a lock; 101 a SETEX k 600 done; 200 a unlock!", &[Overwritten]),
            (
                "100 a lock; 101 a SET k token-of-b PX 1000; 150 b unlock; 200 a unlock!",
                &[Overwritten],
            ),
            (
                "100 a SET k $ NX PX 9000; 101 a SET k other; 500 b lock; 1000 b lock; 1500 b lock",
                &[NoTtl],
            ),
            ("100 a lock; 101 b SET k $ PX 1000; 200 a unlock!", &[Overwritten]),
            (
                "100 a lock; 101 a SET k token-of-b NX PX 1000; 102 a SET k token-of-b PX 1000; 200 a unlock!",
                &[Overwritten],
            ),
        ],
    );
    let report = report(&format!("{claim}; 200 a unlock; {next}"));
    assert_eq!(report.keys[0].holds.count, 2);
}

#[test]
fn a_plain_set_wins_no_key() {
    // Two tasks share a connection, and both have found the key free.
    let both = "100 a EXISTS k; 101 a EXISTS k; 102 a SET k token-of-a PX 1000; \
                103 a SET k token-of-b PX 1000; 150 b unlock";
    let causes = Vec::from_iter(named(both).findings.iter().map(|finding| finding.cause));
    assert_eq!(causes, [Overwritten]);
}

#[test]
fn a_lock_without_nx_needs_no_rival_to_be_found() {
    let job = |start: u64, client| {
        format!("{start} {client} SET k $ PX 1000; {} {client} unlock", start + 50)
    };
    let report = named(&format!("{}; {}", job(100, "a"), job(200, "b")));
    assert_eq!(found(&report), [(Overwritten, 1, 0)]);
    assert!(first_advice(&report).contains("without NX"));
    // The first write may renew a lease from before the log.
    assert_eq!(found(&named(&job(100, "a"))), []);
    let guarded = format!("{}; 199 b SET j $ NX PX 1000; {}", job(100, "a"), job(200, "b"));
    let options = Options { keys: vec!["?".to_owned()], ..Options::default() };
    assert_eq!(found(&read(&[log(&guarded)], options)), []);
}

#[test]
fn a_key_that_a_capture_finds_at_its_start_denies_every_attempt() {
    let attempts = "100 a lock; 500 b lock";
    for (ttl, cause) in [("-1", NoTtl), ("900", BlockedByOlderKey)] {
        let start = format!("0 leasehold-1 FOUND k {ttl}; {attempts}");
        let report = named(&start);
        assert_eq!(report.findings[0].cause, cause);
        assert_eq!((report.keys[0].holds.count, report.keys[0].denials), (0, 2));
        for sign_of_life in ["h renew", "h unlock", "h DEL k", "h PEXPIRE k 1000"] {
            assert_eq!(
                found(&named(&format!("{start}; 600 {sign_of_life}"))),
                [],
                "{sign_of_life}"
            );
        }
    }
    assert!(named("0 leasehold-1 FOUND k -1").keys.is_empty());
}

#[test]
fn attempts_without_any_sign_of_a_holder_are_no_holds() {
    let report = named("0 a SETNX k $; 3000 b SETNX k $");
    assert_eq!((report.keys[0].holds.count, report.unexplained.len()), (0, 1));
    let denials = at((0..3000).step_by(500), |ms| {
        format!("a EVALSHA t 1 k token-{ms}-x 30000 | EXISTS k | PTTL k")
    });
    assert!(!named(&denials).unexplained.is_empty());
}

#[test]
fn a_free_lock_that_denies_names_the_other_keys_of_its_script() {
    let denials = |until| {
        at((100..until).step_by(500), |_| {
            "a EVALSHA t 2 k queue $ 30000 | EXISTS k | LINDEX queue 0".to_owned()
        })
    };
    for steps in [
        format!("0 leasehold-1 FOUND k -2; {}", denials(5000)),
        format!("{HEALTHY}; {}", denials(5000)),
    ] {
        let report = named(&steps);
        assert_eq!(report.findings[0].cause, BlockedByOlderKey);
        assert!(first_advice(&report).contains("was free, and the script also read \"queue\""));
    }
    assert_eq!(
        found(&named(&format!("{HEALTHY}; {}; 2000 b lock; 2100 b unlock", denials(2000)))),
        []
    );
}

#[test]
fn a_ttl_that_keeps_rising_is_a_finding() {
    let renewals = |ttl: fn(u64) -> u64| {
        let renew = |ms| format!("a EVALSHA r 1 k $ 500 | GET k | PEXPIRE k {}", ttl(ms / 500));
        report(&format!("0 a lock; {}", at((500..50_000).step_by(500), renew)))
    };
    let rising = renewals(|round| 1000 + 10 * round + 30 * (round % 3));
    assert_eq!(rising.findings[0].cause, CrashBlocksLock);
    assert!(first_advice(&rising).contains("raised the TTL from"));
    assert_eq!(found(&renewals(|round| 1000 + round % 7)), []);
    assert_eq!(found(&renewals(|round| 1000 * round.min(8))), []);
}

#[test]
fn the_command_at_each_silence_of_the_server_is_named() {
    let end = "1200 b lock; 1200 a unlock!";
    let shown_at_start = "1 s KEYS *; 400 a GET x; 400 s KEYS *; 800 a GET y; 800 s KEYS *";
    let shown_at_end = "400 s KEYS *; 400 a GET x; 800 s KEYS *; 800 a GET y; 1200 s KEYS *";
    for steps in [shown_at_start, shown_at_end] {
        let report = report(&format!("0 a lock; {steps}; {end}"));
        assert_eq!(found(&report), [(ServerStalled, 1, 0)], "{steps}");
        assert!(first_advice(&report).contains("came with KEYS"), "{steps}");
    }
    // On an idle server, nobody has waited for the end of a silence.
    let health_check = "1 s PING; 400 s PING; 800 s PING";
    let waiters = shown_at_start.replace("s KEYS *", "b lock");
    let resting_job = shown_at_end.replace("KEYS *", "HGETALL y");
    for steps in [health_check, &waiters, &resting_job] {
        assert_eq!(
            report(&format!("0 a lock; {steps}; {end}")).findings[0].cause,
            TakenAfterExpiry
        );
    }
}

#[test]
fn a_read_after_a_denial_is_no_question_of_the_holder() {
    // A sender locks, and a worker unlocks. The sender reads the key after each of its denied attempts.
    let steps = |attempt: &str| {
        format!(
            "0 p:1 SET lock:k first-token-1 NX PX 2000; 100 p:1 GET lock:k; 101 p:2 DEL lock:k; \
             200 p:1 SET lock:k first-token-2 NX PX 2000; {attempt}501 p:2 DEL lock:k; 502 p:1 GET lock:k"
        )
    };
    assert_eq!(found(&report(&steps("500 p:1 SET lock:k other-token-3 NX PX 2000; "))), []);
    assert_eq!(found(&report(&steps(""))), [(DeletedByThirdParty, 1, 0)]);
}

#[test]
fn nil_from_a_script_without_its_text_may_be_a_denial_whatever_the_key_is_called() {
    for key in ["orders:42", "orders:42:lock"] {
        let call = |client, id| format!("{client} EVALSHA q 1 {key} {id} 604800000 => nil");
        let (first, second) = (call("a", "4f9a7c21e8b3d605"), call("b", "77c1e0b95d2a4f38"));
        let steps = format!("100 {first}; 101 {second}; 110 {second}; 2000 {second}");
        let report = read(&[log(&steps)], Options::default());
        assert_eq!(report.unexplained.len(), 1, "{key}");
    }
}
