//! Locks as applications write them, and healthy programs that look like failures.

use leasehold_history::Cause::*;
use leasehold_history::{Meaning, Reason};

use crate::{HEALTHY, expect, found, report};

/// Four leases of `key`, by two clients in turn. `steps` has the commands of one, separated by commas.
fn turns(steps: &str) -> String {
    let lease = |number: usize| {
        let client = ["a", "b"][number % 2];
        steps.split(", ").map(move |step| {
            format!(
                "{} {client} {}",
                20 * number,
                step.replace('$', &format!("0f8fad5bd9cb469f{number}"))
            )
        })
    };
    (0..4).flat_map(lease).collect::<Vec<_>>().join("; ")
}

#[test]
fn a_key_that_clients_take_in_turns_is_a_lock_whatever_its_name() {
    expect(
        &turns("SET job 1 NX PX 1000, DEL job"),
        &[(
            "100 a SET job 1 NX PX 1000; 1200 b SET job 1 NX PX 1000; 1300 a DEL job",
            &[TakenAfterExpiry, DeletedByAnothersRelease],
        )],
    );
    expect(
        &turns("SET job $ NX PX 1000, GET job, DEL job"),
        &[("100 a SET job $ NX PX 1000; 1200 a GET job", &[ExpiredNobodyHolds])],
    );
    let polls = "500 b SET job 0f8fad5bd9cb469f2 NX; 900 b SET job 0f8fad5bd9cb469f2 NX; 1300 b SET job 0f8fad5bd9cb469f2 NX";
    expect("0 a SET job 0f8fad5bd9cb469f1 NX", &[(polls, &[NoTtl])]);
}

#[test]
fn a_lock_may_be_acquired_without_nx() {
    expect(
        &turns("EXISTS lock, SETEX lock 1 $, DEL lock"),
        &[(
            "100 a EXISTS lock; 100 b EXISTS lock; 101 a SETEX lock 1 $; 102 b SETEX lock 1 $",
            &[Overwritten],
        )],
    );
    let release = "EVALSHA u 1 k $ | HGET k owner";
    expect(
        &turns(&format!("HSETNX k owner $, PEXPIRE k 1000, {release} | DEL k")),
        &[(
            &format!("100 a HSETNX k owner $; 101 a PEXPIRE k 1000; 1200 a {release}"),
            &[ExpiredNobodyHolds],
        )],
    );
}

#[test]
fn a_script_may_compare_only_a_part_of_the_value() {
    let (take, release) = ("SET k {owner:$,pid:7} NX PX 1000", "EVALSHA u 1 k $ | GET k");
    expect(
        &turns(&format!("{take}, {release} | DEL k")),
        &[
            ("100 x PING", &[]),
            (
                &format!("100 a {take}; 1200 a {release}").replace('$', "0f8fad5bd9cb469f9"),
                &[ExpiredNobodyHolds],
            ),
        ],
    );
}

#[test]
fn a_late_release_that_deletes_is_not_said_to_fail() {
    let report = report("0 a SET lock $ NX PX 1000; 1200 b SET lock $ NX PX 1000; 1300 a DEL lock");
    assert_eq!(
        report.findings[0].examples[0].evidence.last().unwrap().meaning,
        Meaning::DeletedAnother
    );
}

#[test]
fn healthy_programs_are_not_accused() {
    expect(
        HEALTHY,
        &[
            // The release is sent twice, the first time on the connection of an earlier try.
            (
                "100 h lock; 110 pool SET k token-of-a NX PX 1000; 120 h unlock; 130 a lock; 200 pool EVALSHA u 1 k token-of-a | GET k | DEL k; 210 a unlock!",
                &[],
            ),
            // A script checks the token, and writes another key.
            ("100 a lock; 200 a EVALSHA w 2 k data $ | GET k | DEL data; 300 a unlock", &[]),
            // A follower tries to renew before it tries to acquire.
            ("100 a lock; 200 b renew!; 201 b lock; 400 b renew!; 401 b lock; 500 a unlock", &[]),
        ],
    );
    // Either host takes the lock, and either releases it.
    let jobs = "0 a:1 SET lock $ NX PX 1000; 10 a:1 DEL lock; 20 a:1 SET lock $ NX PX 1000; 30 b:1 SET lock $ NX PX 1000; 31 b:2 DEL lock";
    expect(jobs, &[("40 a:1 SET lock $ NX PX 1000; 500 b:2 DEL lock", &[])]);
    // A counter that is compared and set.
    let counter = turns("SET mutex 1 NX PX 1000, WATCH mutex, GET mutex, SET mutex 2 PX 1000");
    assert_eq!(found(&report(&counter)), []);
    // The log begins while `a` leads, so the first attempt of `b` seems to be granted.
    expect("0 b renew!; 1 b lock; 50 a renew", &[("100 b renew!; 101 b lock; 200 a unlock", &[])]);
    let limiter = "0 a SET login_lock 0 NX PX 1000; 1 a INCR login_lock; 2 b SET login_lock 0 NX PX 1000; 3 b INCR login_lock; 4 b DEL login_lock";
    assert_eq!(report(limiter).keys.len(), 0);
}

#[test]
fn a_client_that_ignores_its_denial_has_lost_nothing() {
    let report = report(&format!("{HEALTHY}; 100 a lock; 101 b lock; 400 b renew!; 500 a unlock"));
    assert_eq!(
        (found(&report), report.unexplained[0].reason),
        (vec![], Reason::RenewalWithoutGrant)
    );
}

#[test]
fn a_semaphore_may_expire_its_members_by_their_age() {
    let take = |at: u64| {
        format!(
            "EVALSHA t 1 k $ | ZREMRANGEBYSCORE k -inf {} | ZCARD k | ZADD k 1 $",
            1_699_999_999_000 + at
        )
    };
    expect(
        &format!("0 h {}; 10 h ZREM k $; 100 a {}", take(0), take(100)),
        &[
            ("900 a ZREM k $", &[]),
            (
                &format!("1200 b {}; 1300 a ZREM k $; 1400 b ZREM k $", take(1200)),
                &[TakenAfterExpiry],
            ),
        ],
    );
}
