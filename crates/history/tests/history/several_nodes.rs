//! Leases are joined by their tokens, and a majority decides.

use leasehold_history::Cause::*;
use leasehold_history::{Options, Report};

use crate::{HEALTHY, found, log, read};

fn logs(steps: [&str; 3]) -> [String; 3] {
    steps.map(|steps| log(&format!("{HEALTHY}; 100 a lock; {steps}")))
}

fn report(steps: [&str; 3]) -> Report {
    read(&logs(steps), Options::default())
}

const FINE: &str = "300 a renew; 301 a unlock";

#[test]
fn only_what_costs_the_majority_is_a_finding() {
    let late = "300 a unlock; 301 a renew!";
    let flushed = "200 x FLUSHALL; 300 a renew!; 301 a unlock!";
    assert_eq!(found(&report([late, FINE, late])), [(RenewalAfterOwnRelease, 1, 1)]);
    assert_eq!(found(&report([FINE, flushed, flushed])), [(Flushed, 1, 1)]);
    let minority = report([late, FINE, FINE]);
    assert_eq!((found(&minority), minority.keys[0].late_renewals_at_minority), (vec![], 1));
    let minority = report([FINE, flushed, FINE]);
    assert_eq!((found(&minority), minority.keys[0].losses_at_minority), (vec![], 1));
}

#[test]
fn a_lease_that_repairs_its_keys_survives_a_rolling_restart() {
    let report = report([
        "OK; 200 a renew!; 201 a lock; 300 a renew; 400 a unlock",
        "200 a renew; OK; 300 a renew!; 301 a lock; 400 a unlock",
        "200 a renew; 300 a renew; 400 a unlock",
    ]);
    assert_eq!((found(&report), report.keys[0].holds.count), (vec![], 2));
}

#[test]
fn clocks_need_not_agree() {
    let mut logs = logs(["1200 b lock; 1300 a unlock!; 1400 b unlock"; 3]);
    logs[1] = logs[1].replace("170000000", "170000360");
    logs[2] = logs[2].replace("170000000", "169999990");
    let report = read(&logs, Options::default());
    assert_eq!(found(&report), [(TakenAfterExpiry, 1, 1)]);
    assert_eq!(report.nodes[1].clock_offset, 3_600_000_000);
}

#[test]
fn a_key_on_one_of_several_servers_needs_no_majority() {
    let logs = ["0 x PING", "0 a lock; 1200 a unlock!", "0 x PING"].map(log);
    assert_eq!(found(&read(&logs, Options::default())), [(ExpiredNobodyHolds, 1, 0)]);
}

/// Each lease lacks another node, and sends it no release. A renewal there says nothing about that node.
#[test]
fn a_renewal_without_a_script_is_no_grant_at_a_node_that_was_taken() {
    let logs = [
        "0 b lock; 1 a lock; 20 b unlock; 200 a renew; 401 c lock; 402 d lock; 600 c renew; \
         700 c unlock; 801 e lock; 1000 e renew; 1100 e unlock",
        "1 a lock; 2 b lock; 200 a renew; 300 a unlock; 400 d lock; 401 c lock; 420 d unlock; \
         600 c renew; 801 e lock; 1000 e renew; 1100 e unlock",
        "1 a lock; 2 b lock; 200 a renew; 300 a unlock; 401 c lock; 402 d lock; 600 c renew; \
         700 c unlock; 800 f lock; 801 e lock; 820 f unlock; 1000 e renew",
    ];
    let logs = logs.map(|steps| {
        log(&steps.replace("renew", "SET k $ IFEQ $ PX 1000").replace("unlock", "DELEX k IFEQ $"))
    });
    let report = read(&logs, Options::default());
    assert_eq!((report.keys[0].holds.count, report.unexplained.len()), (3, 0));
}

/// The first try is given up, and the second, with the same token, gets the lock.
#[test]
fn a_renewal_belongs_to_the_try_that_succeeded() {
    // What a node gets of the first try, and whether the key stays there.
    let first_tries = [
        ("100 a lock; 120 a unlock", false),
        ("120 a unlock!", false),
        ("120 a unlock!; 130 a lock", true),
        ("100 a lock", true),
        ("100 x PING", false),
    ];
    for number in 0..5_usize.pow(3) {
        let tries = [number % 5, number / 5 % 5, number / 25].map(|index| first_tries[index]);
        if tries.iter().filter(|(_, stays)| *stays).count() > 1 {
            continue;
        }
        let logs = tries.map(|(first, _)| {
            log(&format!("{HEALTHY}; {first}; 200 a lock; 400 a renew; 600 a renew; 700 a unlock"))
        });
        let report = read(&logs, Options { leases: 100, ..Options::default() });
        assert_eq!((found(&report), report.unexplained.len()), (vec![], 0), "{tries:?}");
        let mut nodes = report.leases.iter().flat_map(|lease| &lease.nodes);
        assert!(nodes.all(|node| node.late_renewals == 0), "{tries:?}");
        let last = report.leases.iter().rfind(|lease| lease.held_from.is_some()).unwrap();
        assert_eq!(last.released, Some(1_700_000_000_700_000), "{tries:?}");
    }
}

#[test]
fn the_failures_of_a_second_try_are_found() {
    for (end, cause) in [
        ("500 a unlock; 501 a renew!", RenewalAfterOwnRelease),
        ("500 x FLUSHALL; 600 a renew!", Flushed),
    ] {
        let steps = format!("{HEALTHY}; 120 a unlock!; 200 a lock; 400 a renew; {end}");
        let logs = [&steps; 3].map(|steps| log(steps));
        assert_eq!(found(&read(&logs, Options::default())), [(cause, 1, 1)]);
    }
}

#[test]
fn the_late_release_of_a_first_try_makes_no_renewal_late() {
    let prompt = "100 a lock; 120 a unlock; 200 a lock; 400 a renew; 500 a unlock";
    let late = "201 a lock; 210 a unlock; 400 a renew!; 500 a unlock!";
    let logs = [prompt, prompt, late].map(|steps| log(&format!("{HEALTHY}; {steps}")));
    let report = read(&logs, Options::default());
    assert_eq!((found(&report), report.keys[0].late_renewals_at_minority), (vec![], 0));
}

/// After a broken connection, a client such as ioredis sends its unanswered requests again.
#[test]
fn an_attempt_that_one_node_gets_twice_is_no_second_client() {
    let steps = |steps: &str| {
        log(&format!("{HEALTHY}; 100 p:1 take; {steps}")
            .replace("take", "SET k random-token NX PX 1000")
            .replace("free", "EVALSHA u 1 k random-token | GET k | DEL k")
            .replace("extend!", "EVALSHA r 1 k random-token 1000 | GET k"))
    };
    let twice = steps("250 p:2 take; 300 p:2 free; 400 b lock; 700 p:1 extend!; 800 b unlock");
    let once = steps("300 p:1 free; 400 b lock; 800 b unlock");
    let is_accused = |logs: [&String; 3]| {
        let report = read(&logs.map(String::clone), Options::default());
        report.findings.iter().any(|finding| finding.cause == DeletedByAnothersRelease)
    };
    assert!(!is_accused([&twice, &once, &once]));
    // A second client with the same token would ask every node.
    assert!(is_accused([&twice, &twice, &twice]));
    assert!(is_accused([&twice, &twice, &once]));
}

#[test]
fn a_holder_that_reaches_only_a_minority_loses_its_lease() {
    let silent = "3000 x PING";
    for (last, is_lost) in
        [("1500 a renew", true), ("1500 a unlock", true), ("900 a unlock", false)]
    {
        let reached = format!("700 a renew; {last}");
        let has_expired = |report: Report| found(&report).contains(&(ExpiredNobodyHolds, 1, 0));
        assert_eq!(has_expired(report([silent, &reached, silent])), is_lost, "{last}");
        assert!(!has_expired(report([&reached, &reached, silent])), "{last}");
        // Logs that have ended, or have a gap, may lack the renewals.
        for other in ["200 x PING", "OK; 3000 x PING"] {
            assert!(!has_expired(report([other, &reached, other])), "{last}; {other}");
        }
    }
}

#[test]
fn grants_that_never_overlap_are_no_majority() {
    let logs = [
        "0 x PING; 2100 a lock; 2200 a unlock",
        "0 x PING; 3600 a lock; 3601 a unlock",
        "0 a lock; 2200 a unlock!",
    ];
    let logs = logs.map(|steps| log(&format!("{steps}; 5000 h lock; 5010 h renew; 5020 h unlock")));
    assert_eq!(read(&logs, Options::default()).failures(&[]), 0);
}

#[test]
fn a_slow_attempt_does_not_lose_the_majority_that_it_gets_later() {
    let slow = "5110 a lock; 5120 a unlock";
    let report = crate::redlock([slow, slow, "100 a lock; 5100 a unlock!"]);
    assert_eq!(found(&report), []);
}

#[test]
fn a_late_attempt_at_the_last_node_belongs_to_a_lease_that_has_expired() {
    let early = "100 a lock; 3100 a renew!";
    let report = crate::redlock([early, early, "3000 a lock; 3100 a renew"]);
    assert_eq!(found(&report), [(ExpiredNobodyHolds, 1, 1)]);
}

#[test]
fn a_late_clean_up_costs_the_lease_in_whatever_order_it_reaches_the_nodes() {
    let steps = |late: u64, release: u64| {
        let (lock, unlock) = ("SET k token-of-a NX PX 1000", "EVALSHA u 1 k token-of-a | GET k");
        format!(
            "100 b lock; 110 a:1 {lock}; 120 b unlock; 2000 a:2 {lock}; \
             {late} a:1 {unlock} | DEL k; {release} a:2 {unlock}"
        )
    };
    for (late, release) in [([0, 1, 2], [0, 1, 2]), ([0, 1, 2], [2, 1, 0])] {
        let report =
            crate::redlock([0, 1, 2].map(|it| steps(2_040 + late[it], 2_700 + release[it])));
        assert_eq!(found(&report), [(DeletedByLateCleanup, 1, 0)], "{release:?}");
    }
}

/// Until a token shows the servers to be a Redlock, each seems to decide alone. Nothing of that may stay in the verdict.
#[test]
fn the_first_lease_of_a_redlock_gets_the_errors_of_a_later_one() {
    // These leases show that the clocks agree.
    const LATER: &str = "5000 b lock; 5010 b renew; 5020 b unlock; 5100 c lock; 5120 c unlock";
    let times = [100, 400, 1300, 1310, 1600];
    let pairs = times.iter().flat_map(|grant| times.map(|back| (*grant, back)));
    let pairs = Vec::from_iter(pairs.filter(|(grant, back)| grant < back));
    let mut with_errors = 0;
    for command in ["unlock", "renew"] {
        for number in 0..pairs.len().pow(3) {
            let steps = [0, 1, 2].map(|node| {
                let (grant, back) = pairs[number / pairs.len().pow(node) % pairs.len()];
                let failure = if back - grant > 1000 { "!" } else { "" };
                format!("{grant} a lock; {back} a {command}{failure}")
            });
            let errors_after = |start: &str| {
                let logs = steps.each_ref().map(|steps| log(&format!("{start}; {steps}; {LATER}")));
                read(&logs, Options::default()).failures(&[])
            };
            let errors = errors_after(HEALTHY);
            assert_eq!(errors_after("0 x PING"), errors, "{steps:?}");
            with_errors += errors;
        }
    }
    assert!(with_errors > 0);
}
