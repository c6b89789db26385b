//! A guess convicts nobody, and what is not understood is not healthy.

use leasehold_history::{Assumption, Cause, Options, Report, Severity};

use crate::{HEALTHY, at, found, log, named, read, report};

#[track_caller]
fn assert_only_possible(report: &Report, assumption: Assumption) {
    assert!(
        report.findings.iter().all(|it| it.assumption() == Some(assumption)),
        "{:?}",
        report.findings
    );
    let (severity, headline) = report.verdict(&[]);
    assert!(
        severity == Some(Severity::Warning) && headline.contains("possible lock failure"),
        "{headline}"
    );
}

#[test]
fn a_plain_deletion_is_an_error_only_once_its_victim_comes_back() {
    let start = "0 a:1 lock; 10 a:1 DEL k";
    for steps in [
        "100 b:1 lock; 1200 a:1 lock; 1500 b:1 DEL k",
        "1200 a:1 lock; 1499 b:1 lock; 1500 b:2 DEL k",
    ] {
        assert_only_possible(&named(&format!("{start}; {steps}")), Assumption::SenderOfDeletion);
        let confirmed = named(&format!("{start}; {steps}; 1800 a:1 DEL k"));
        assert_eq!(confirmed.failures(&[]), confirmed.findings.len().max(1) as u64, "{steps}");
    }
}

#[test]
fn one_of_three_servers_grants_a_lock_only_if_something_shows_that() {
    let beside = |other: &str, steps: &str| {
        read(&[log(steps), log(other), log("0 x PING")], Options::default())
    };
    let late = "0 a lock; 1500 a unlock!";
    assert_only_possible(&beside("0 x PING", late), Assumption::IndependentServers);
    for report in [
        beside("0 x PING", "0 a lock; 300 a renew; 1500 a unlock!"),
        beside("0 leasehold-1 ALONE", late),
        beside("0 b SET other $ NX PX 1000", late),
    ] {
        assert_eq!(report.failures(&[]), 1);
    }
}

#[test]
fn a_grant_past_its_deadline_is_an_error_only_if_it_was_used() {
    let released_at = |ms| {
        let grant = "5000 a EVALSHA t 1 k $ 1700000002000 | SET k $ NX PXAT 1700000002000";
        named(&format!("{HEALTHY}; {grant}; {ms} a unlock!"))
    };
    assert_only_possible(&released_at(5_001), Assumption::GrantWasUsed);
    assert_eq!(released_at(6_000).failures(&[]), 1);
    // So short a TTL is a mistake of its unit, and the client has relied on it.
    let short = named(&format!("{HEALTHY}; 5000 a SET k $ NX PX 10; 5050 a unlock!"));
    assert_eq!(short.failures(&[]), 1);
}

#[test]
fn the_replies_of_unknown_scripts_do_not_prove_that_a_key_has_vanished() {
    let fails_at = |grant: &str, ms| {
        let holder = "a EVALSHA r 1 k $ 1000";
        named(&format!("0 a {grant} => 1; 300 {holder} => 1; {ms} {holder} => 0"))
    };
    let script = "EVALSHA t 1 k $ 1000";
    assert_only_possible(&fails_at(script, 310), Assumption::MeaningOfReplies);
    for (grant, ms) in [(script, 600), (script, 2_000), ("SET k $ NX PX 1000", 310)] {
        assert_eq!(fails_at(grant, ms).failures(&[]), 1, "{grant}, {ms}");
    }
}

#[test]
fn an_unknown_script_that_seems_to_renew_may_have_released() {
    // Some releases get a number that looks like a TTL, as for the key that wakes a waiter.
    let start = "0 a SET k $ NX PX 1000 => 1; 300 a EVALSHA r 1 k $ 1000 => 1";
    for ms in [310, 900] {
        let asks = named(&format!("{start}; {ms} a GET k => nil"));
        assert_only_possible(&asks, Assumption::MeaningOfReplies);
    }
}

#[test]
fn a_late_renewal_is_not_seen_if_an_earlier_attempt_may_have_sent_the_release() {
    let lock = "SET k token-of-a NX PX 1000";
    let seen = |start: &str, renewal: u64| {
        let release = "EVALSHA u 1 k token-of-a | GET k | DEL k";
        let renewal = format!("{renewal} a:4 EVALSHA r 1 k token-of-a 1000 | GET k");
        let steps = format!("{HEALTHY}; {start}; 2000 a:2 {lock}; 2040 a:3 {release}; {renewal}");
        let causes = found(&named(&steps));
        causes.iter().any(|it| it.0 == Cause::RenewalAfterOwnRelease && it.2 > 0)
    };
    let denied = format!("100 b lock; 200 a:1 {lock}; 300 b unlock");
    assert!(seen("100 x PING", 2_500) && seen(&denied, 2_041) && !seen(&denied, 2_500));
}

#[test]
fn a_key_is_stuck_only_if_a_client_has_waited_for_it() {
    let start = "0 a SETNX k 1700000001000; 10 a DEL k; 100 a SETNX k 1700000001100";
    let attempt = "b SETNX k 1700000009000";
    for takeover in ["GETSET k 1700000009000", "DEL k; 8002 b SETNX k 1700000009000"] {
        for (earlier, is_stuck) in [(500, false), (5_000, true)] {
            let steps = format!(
                "{start}; {earlier} {attempt}; 8000 {attempt}; 8002 b {takeover}; 8500 b DEL k"
            );
            assert_eq!(
                named(&steps).findings.iter().any(|it| it.cause == Cause::NoTtl),
                is_stuck,
                "{steps}"
            );
        }
    }
}

#[test]
fn a_deadline_counts_like_its_ttl() {
    let denials = |lifetime: &dyn Fn(u64) -> u64| {
        let attempt = |ms| format!("a EVALSHA t 1 k $-{ms} {} | EXISTS k", lifetime(ms));
        found(&named(&at((0..30_000).step_by(1_000), attempt)))
    };
    let stuck = denials(&|_| 2_000);
    assert_eq!(stuck[0].0, Cause::BlockedByOlderKey);
    for per_second in [1, 1_000] {
        assert_eq!(denials(&|ms| (1_700_000_002 + ms / 1_000) * per_second), stuck);
    }
}

#[test]
fn an_option_that_is_not_followed_is_listed_wherever_it_stands() {
    let commands = [
        "PEXPIRE k 1000 NX",
        "EXPIRE k 1 LT",
        "SET k $ IFNE x PX 1000",
        "DELEX k IFNE $",
        "DELEX k IFEQ $ NEW",
        "ZADD k INCR 1 $",
        "ZADD k NEW 1 $",
        "HPEXPIRE k 1000 GT FIELDS 1 $",
    ];
    let places = [
        "100 a lock; 200 a @",
        "100 a lock; 200 a EVALSHA x 1 k $ | GET k | @ | DEL k",
        "100 a EVALSHA x 1 k $ 1000 | EXISTS k | SET k $ PX 1000 | @",
    ];
    for steps in places.iter().flat_map(|place| commands.map(|command| place.replace('@', command)))
    {
        let report = report(&format!("{HEALTHY}; {steps}"));
        assert!(report.unexplained.iter().any(|it| it.command.contains("option")), "{steps}");
        assert_eq!(report.verdict(&[]).1, "1 unexplained command", "{steps}");
    }
}
