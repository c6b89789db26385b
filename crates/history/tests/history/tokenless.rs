//! Locks without a token or with a shared one, and holders that only ask.

use leasehold_history::Cause::*;
use leasehold_history::{BlindSpot, Clue, advice};

use crate::{HEALTHY, clue, expect, report};

const START: &str = "0 h SET lock $ NX PX 1000; 10 h DEL lock; 100 a SET lock $ NX PX 1000";

#[test]
fn a_command_without_a_token_is_traced_to_a_former_holder() {
    expect(
        START,
        &[
            ("1200 a DEL lock", &[ExpiredNobodyHolds]),
            ("1200 a PEXPIRE lock 1000", &[ExpiredNobodyHolds]),
            (
                "1200 b SET lock $ NX PX 1000; 1300 a PEXPIRE lock 1000",
                &[TakenAfterExpiry, RenewsAnothersLock],
            ),
            (
                "200 x FLUSHDB; 300 b SET lock $ NX PX 1000; 400 a DEL lock",
                &[DeletedByAnothersRelease, Flushed],
            ),
            ("200 x DEL lock; 600 a DEL lock", &[DeletedByThirdParty]),
            (
                "200 a PEXPIRE lock 1000; 300 a DEL lock; 301 pool PEXPIRE lock 1000",
                &[RenewalAfterOwnRelease],
            ),
            ("200 a PEXPIRE lock 0; 500 a DEL lock", &[ExpiresDespiteRenewals]),
        ],
    );
}

#[test]
fn a_release_too_many_shows_two_holders_even_on_one_connection() {
    expect(
        START,
        &[
            (
                "1200 a SET lock second-token NX PX 1000; 1300 a DEL lock; 1400 a DEL lock",
                &[TakenAfterExpiry],
            ),
            (
                "200 a SET lock second-token NX PX 1000; 201 a DEL lock; 700 a DEL lock",
                &[DeletedByAnothersRelease],
            ),
        ],
    );
}

#[test]
fn a_denied_client_that_deletes_is_found_when_the_holder_releases_too() {
    let denied = "200 b SET lock $ NX PX 1000; 201 b DEL lock";
    assert_eq!(clue(&format!("{START}; {denied}; 600 a DEL lock")), Some(Clue::AfterDenial));
    // With a pool, that was the holder's release.
    expect(START, &[(&format!("{denied}; 300 c SET lock $ NX PX 1000; 400 a DEL lock"), &[])]);
}

#[test]
fn the_machine_tells_whose_command_it_is_although_each_has_a_new_connection() {
    let start = "0 a:1 SET lock $ NX PX 1000; 10 a:2 DEL lock; 100 a:3 SET lock $ NX PX 1000";
    expect(
        start,
        &[
            (
                "1200 b:1 SET lock $ NX PX 1000; 1300 a:4 DEL lock",
                &[TakenAfterExpiry, DeletedByAnothersRelease],
            ),
            ("200 b:1 SET lock $ NX PX 1000; 201 b:2 DEL lock", &[DeletedByAnothersRelease]),
            // A worker releases what a web server has acquired, and later it is denied itself.
            (
                "200 b:1 DEL lock; 300 a:4 SET lock $ NX PX 1000; 400 b:2 SET lock $ NX PX 1000; 401 b:3 DEL lock",
                &[],
            ),
        ],
    );
}

#[test]
fn a_stored_deadline_may_be_replaced_only_when_it_has_passed() {
    let start = "0 h SETNX job 1700000000900; 10 h DEL job; 100 a SETNX job 1700000001100";
    let takeover = |at: u64| {
        format!("{at} b SETNX job 1700000009000; {at} b GET job; {at} b GETSET job 1700000009000")
    };
    expect(
        start,
        &[
            (&format!("{}; 1300 b DEL job", takeover(1200)), &[]),
            (
                &format!(
                    "{}; 1201 c SETNX job 1700000009001; 1201 c GETSET job 1700000009001; 1300 b DEL job",
                    takeover(1200)
                ),
                &[],
            ),
            (&format!("{}; 1300 b DEL job", takeover(500)), &[Overwritten]),
            (
                &format!("{}; 1300 a DEL job", takeover(1200)),
                &[TakenAfterExpiry, DeletedByAnothersRelease],
            ),
        ],
    );
    assert_eq!(clue(&format!("{start}; {}", takeover(500))), Some(Clue::StoredDeadline));
    // Work that outlasts its deadline is not the fault of a clock.
    assert_eq!(clue(&format!("{start}; {}; 1300 a DEL job", takeover(1200))), None);
}

#[test]
fn one_token_for_all_protects_nobody() {
    let with = |steps: &str| {
        let steps = steps.replace("take", "SET k locked NX PX 1000");
        steps
            .replace("free!", "EVALSHA u 1 k locked | GET k")
            .replace("free", "EVALSHA u 1 k locked | GET k | DEL k")
    };
    let start = with("0 h take; 10 h free; 100 a take");
    expect(
        &start,
        &[
            (&with("200 b take; 600 a free; 700 b take; 800 b free"), &[]),
            (
                &with("1200 b take; 1300 a free; 1600 b free!"),
                &[TakenAfterExpiry, DeletedByAnothersRelease],
            ),
            (&with("200 b take; 201 b free; 600 a free!"), &[DeletedByAnothersRelease]),
        ],
    );
    assert_eq!(
        report(&with(&format!("{start}; 200 a free"))).keys[0].blind_spot,
        Some(BlindSpot::SharedToken)
    );
}

#[test]
fn a_late_clean_up_deletes_the_key_of_the_next_try() {
    let clean_up = "EVALSHA u 1 k token-of-a | GET k";
    let start = "0 h lock; 1 old SET k token-of-a NX PX 1000; 10 h renew; 20 h unlock; 100 a lock";
    expect(
        start,
        &[
            (&format!("200 old {clean_up} | DEL k; 600 a renew!"), &[DeletedByLateCleanup]),
            (&format!("200 old {clean_up} | DEL k; 600 a unlock!"), &[DeletedByLateCleanup]),
            (&format!("200 a unlock; 600 old {clean_up}"), &[]),
        ],
    );
}

#[test]
fn a_holder_that_only_asks_has_come_back() {
    let take = "EVALSHA t 1 k 1000 $ | EXISTS k | HINCRBY k $ 1 | PEXPIRE k 1000";
    expect(
        &format!("100 a {take}"),
        &[
            ("1200 a HEXISTS k $", &[ExpiredNobodyHolds]),
            (&format!("1200 b {take}; 1300 pool HEXISTS k token-of-a"), &[TakenAfterExpiry]),
        ],
    );
    expect(
        "0 h lock; 10 h GET k; 11 h unlock; 100 a lock",
        &[
            ("1200 a GET k", &[ExpiredNobodyHolds]),
            ("200 a GET k; 201 a unlock; 1200 a GET k", &[]),
            ("1200 b GET k", &[NeverReleased]),
            ("1200 a GET k; 1201 a unlock!", &[ExpiredNobodyHolds]),
        ],
    );
}

#[test]
fn a_longer_ttl_is_not_advised_if_the_holder_renewed_in_time() {
    let advises_ttl = |steps: &str| {
        let report = report(&format!("{HEALTHY}; 100 a lock; {steps}"));
        let finding = &report.findings[0];
        (finding.cause, advice(finding.cause, &[finding]).to_lowercase().contains("ttl of"))
    };
    let renewal = |ttl| format!("EVALSHA r 1 k $ {ttl} | GET k | PEXPIRE k {ttl}");
    assert_eq!(advises_ttl("110 x PING; 1500 x PING; 1501 a renew!"), (ServerStalled, false));
    for steps in [
        format!("400 a {}; 700 a renew!", renewal(200)),
        format!("400 a {}; 700 a unlock!", renewal(0)),
        "400 a EVALSHA r 1 k  1000 | GET k; 1200 a unlock!".to_owned(),
        "400 a EVALSHA r 1 k  1000 | GET k; 1200 b lock; 1300 b unlock".to_owned(),
    ] {
        assert_eq!(advises_ttl(&steps), (ExpiresDespiteRenewals, false), "{steps}");
    }
}
