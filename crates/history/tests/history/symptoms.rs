//! Mistakes whose commands resemble those of healthy programs, each beside the healthy ones.

use leasehold_history::Cause::{self, *};
use leasehold_history::monitor::{Item, Layout, Parser};
use leasehold_history::{CaveatInput, History, Note, Options, Report, Severity, says_lock};

use crate::{HEALTHY, expect, found, log, read, report};

/// `steps` every 200 ms for four seconds. `#` is a new random token each time.
fn repeated(steps: &str) -> String {
    let round = |at| {
        steps.split("; ").map(move |step| {
            format!("{at} {}; ", step.replace('#', &format!("5f0c9a7e31d84b26{at}")))
        })
    };
    (200..=4_000).step_by(200).flat_map(round).collect()
}

/// Those of locks, and those of keys that may be locks.
fn causes(report: &Report) -> [Vec<Cause>; 2] {
    [&report.findings, &report.possible_findings]
        .map(|findings| findings.iter().map(|finding| finding.cause).collect())
}

/// A capture whose server gives this answer to `PTTL`.
fn live(steps: &str, ttl_ms: i64) -> Report {
    let mut history = History::new(1, Options::default());
    let mut parser = Parser::default();
    for line in log(steps).lines() {
        parser.line(line.as_bytes(), &mut |item| {
            let Item::Request(request) = item else { return };
            history.request(0, request);
            for (node, database, key) in history.take_questions() {
                history.request(node, &Note::Found { database, key, ttl_ms }.request(request.at));
            }
        });
    }
    history.finish()
}

/// The lease of `p:1` expires. `take`, `free` and `free!` use the token of the next one.
fn after_overrun(steps: &str) -> String {
    format!("{HEALTHY}; 100 p:1 SET k first-token NX PX 1000; {steps}")
        .replace("take", "SET k later-token NX PX 1000")
        .replace("free!", "EVALSHA u 1 k later-token | GET k")
        .replace("free", "EVALSHA u 1 k later-token | GET k | DEL k")
}

#[test]
fn a_shared_lock_object_releases_the_lease_of_the_successor() {
    for steps in [
        "1200 p:1 take; 1400 p:1 free; 2000 p:1 free!",
        "1200 p:2 take; 1400 p:1 free; 1450 p:2 free!",
        "800 p:1 take; 900 p:1 take; 1200 p:1 take; 1400 p:1 free; 5000 p:1 free!",
        "900 p:2 take; 901 p:2 free!; 1200 p:2 take; 1400 p:1 free; 2000 p:1 free!",
    ] {
        for nodes in [1, 3] {
            let report = read(&vec![log(&after_overrun(steps)); nodes], Options::default());
            let expected = [(TakenAfterExpiry, 1, 0), (DeletedByAnothersRelease, 1, 0)];
            assert_eq!(found(&report), expected, "{steps} on {nodes}");
            assert_eq!(report.keys[0].repeated_releases, 0, "{steps}");
        }
    }
}

#[test]
fn a_second_release_is_harmless_only_if_no_holder_of_its_machine_is_missing() {
    for (steps, is_harmless) in [
        ("1200 q:1 take; 1400 q:1 free; 2000 q:2 free!", true),
        ("1200 p:2 take; 1400 p:2 free; 2000 p:2 free!", false),
        ("1200 p:1 take; 1400 p:1 free; 2000 p:3 free!", false),
        ("1200 p:1 take; 1400 p:1 free; 1401 p:1 free!", false),
    ] {
        let report = report(&after_overrun(steps));
        assert_eq!(causes(&report)[0], [NeverReleased], "{steps}");
        assert_eq!(report.unexplained.is_empty(), is_harmless, "{steps}");
        assert_eq!(report.keys[0].repeated_releases, u64::from(is_harmless), "{steps}");
    }
}

#[test]
fn a_unix_socket_does_not_show_which_process_has_released_twice() {
    let steps = after_overrun("1200 p:1 take; 1400 p:1 free; 2000 p:1 free!");
    let report = report(&steps.replace("p:1", "unix:/run/redis.sock"));
    assert_eq!(causes(&report)[0], [NeverReleased]);
    assert_eq!(report.unexplained.len(), 1);
}

#[test]
fn a_client_that_polls_a_lock_waits_for_it() {
    for poll in ["b EXISTS k", "a EXISTS k", "b EXISTS other k", "b PTTL k", "b GET k"] {
        let polls = repeated(poll);
        expect(
            "0 h SETNX k $; 10 h unlock; 100 a SETNX k $",
            &[(&polls, &[NoTtl]), (&format!("{polls} 4100 a unlock"), &[])],
        );
    }
    expect("0 a SETNX lock 1", &[(&repeated("b EXISTS lock"), &[NoTtl])]);
    let polls = "1000 b EXISTS k; 30000 b EXISTS k; 60000 b EXISTS k";
    expect(
        &format!("{HEALTHY}; 100 a SET k $ NX EX 7200"),
        &[(polls, &[CrashBlocksLock]), (&polls.replace('b', "a"), &[])],
    );
}

#[test]
fn reading_data_is_no_waiting() {
    for (start, reads) in [
        ("0 a SETNX page html", "b EXISTS page"),
        ("0 a SETNX page html; 5 a DEL page; 9 a SETNX page html", "b EXISTS page"),
        ("0 a SETNX lock:x html; 5 a DEL lock:x; 9 a SETNX lock:x html", "b GET lock:x"),
        ("0 a PING", "b EXISTS lock:x; b GET lock:x"),
        ("0 a SET lock:x html", "b EXISTS lock:x"),
        ("0 a SETNX lock 1 => 1", "b EXISTS lock => 0"),
        ("0 a PING", "b EXISTS block"),
        ("0 a PING", "b SETNX seen 1"),
        ("0 a PING", "b SETNX digest 5f0c9a7e31d84b26; b GET digest"),
        ("0 a PING", "b SETNX secret #; b GET secret"),
    ] {
        let report = live(&format!("{start}; {}", repeated(reads)), -1);
        assert_eq!(causes(&report), [[], []], "{start}; {reads}");
    }
}

#[test]
fn a_live_capture_asks_about_a_lock_that_is_only_polled() {
    let polls = repeated("b EXISTS lock");
    assert_eq!(found(&live(&polls, -1)), [(NoTtl, 1, 1)]);
    assert_eq!(found(&live(&polls, -2)), []);
    assert_eq!(found(&live(&polls, 60_000)), []);
    assert_eq!(found(&live(&format!("{polls} 4100 a DEL lock"), -1)), []);
}

#[test]
fn a_key_that_denies_many_random_tokens_may_be_a_stuck_lock() {
    for report in [report(&repeated("b SETNX k #")), live(&repeated("b SET k # NX PX 100"), -1)] {
        assert_eq!(causes(&report), [vec![], vec![NoTtl]]);
        assert!(report.keys.is_empty());
    }
}

#[test]
fn a_name_says_lock_in_any_spelling() {
    let locks = "joblock CRONJOBLOCK dblock DBLock synclock runlock lockKey lockkey myLockName \
                 lockOrder:1 tasklocks jobMutex jobmutex leaderLease redlock";
    let others = "block blocks blockKey blockid clock wallclock codeblock adblock roadblock subblock \
                  dataBlock unlock_code userUnlock unLock autounlock deadlock flock sherlock \
                  locker lockout release";
    locks.split(' ').for_each(|name| assert!(says_lock(name.as_bytes()), "{name}"));
    others.split(' ').for_each(|name| assert!(!says_lock(name.as_bytes()), "{name}"));
}

#[test]
fn a_collection_in_the_key_denies_every_attempt() {
    let named = |steps: &str| {
        read(&[log(steps)], Options { keys: vec!["k".to_owned()], ..Options::default() })
    };
    let lock = "b SET k # NX PX 100";
    for write in
        ["RPUSH k x", "lpush k x; a LLEN k", "XADD k * f x", "SADD k x", "ZADD k 1 x", "HSET k f x"]
    {
        for steps in [format!("a {write}; {lock}"), format!("{lock}; a {write}")] {
            let chosen = named(&repeated(&steps));
            assert_eq!(causes(&chosen)[0], [KeyHoldsData], "{steps}");
            assert_eq!((chosen.keys[0].holds.count, chosen.unexplained.len()), (0, 0), "{steps}");
            assert_eq!(causes(&report(&repeated(&steps)))[1], [KeyHoldsData], "{steps}");
        }
    }
    for removal in ["LPOP k", "DEL k", "PEXPIRE k 10"] {
        let report = named(&format!("0 a RPUSH k x; 1 a {removal}; {}", repeated(lock)));
        assert!(!causes(&report)[0].contains(&KeyHoldsData), "{removal}");
    }
}

#[test]
fn a_release_after_a_denial_is_a_warning_unless_a_retry_loop_sends_it() {
    let levels = |steps: &str| {
        let report = report(&format!("{HEALTHY}; 100 a lock; {steps}; 400 a unlock"));
        let input = CaveatInput {
            report: &report,
            keys: &[&report.keys[0]],
            possible_keys: Vec::new(),
            other_keys: Vec::new(),
            patterns: &[],
            counts: &[],
            layout: &Layout::default(),
            names: Vec::new(),
            of_source: Vec::new(),
            escape: str::to_owned,
        };
        Vec::from_iter(input.caveats(1).iter().map(|caveat| (caveat.kind, caveat.level)))
    };
    let once = "200 b lock; 201 b unlock!";
    assert_eq!(levels(once), [("clean_ups", Severity::Warning)]);
    assert_eq!(levels(&format!("150 b lock; {once}")), [("clean_ups", Severity::Warning)]);
    assert_eq!(
        levels(&format!("{once}; 300 b lock; 301 b unlock!")),
        [("clean_ups", Severity::Note)]
    );
}
