//! Two clients work at once, although each command alone looks harmless.

use leasehold_history::Cause::{self, *};
use leasehold_history::{Report, advice};

use crate::{HEALTHY, at, named, redlock, report};

/// Each cause, and how many second holders it names.
fn overlaps(report: &Report) -> Vec<(Cause, u64)> {
    report.findings.iter().map(|it| (it.cause, it.second_holders)).collect()
}

#[test]
fn a_denied_client_deletes_a_constant_token_and_a_third_gets_the_lock() {
    let after = |end: &str| {
        let steps =
            format!("{HEALTHY}; 100 p:1 take; 200 p:2 take; 210 p:2 free; 500 p:3 take; {end}")
                .replace("take", "SET k 1 NX PX 9000")
                .replace("free!", "EVALSHA u 1 k 1 | GET k")
                .replace("free", "EVALSHA u 1 k 1 | GET k | DEL k");
        overlaps(&report(&steps))
    };
    assert_eq!(after("600 p:3 free; 900 p:1 free!"), [(DeletedByAnothersRelease, 1)]);
    assert_eq!(after("600 p:1 free; 900 p:3 free!"), [(DeletedByAnothersRelease, 1)]);
    // With a pool, each holder may release on any connection, and send that again on a new one.
    assert_eq!(after("600 p:1 free"), []);
    assert_eq!(after("600 p:3 free; 900 p:4 free!"), []);
}

#[test]
fn two_clients_store_their_tokens_without_nx() {
    let after = |steps| overlaps(&named(&format!("0 a SETEX k 1 $; {steps}")));
    for steps in [
        "200 b SETEX k 1 $; 500 a unlock!; 700 b unlock",
        "200 b SET k $; 500 b unlock; 700 a unlock!",
        "200 b SETEX k 1 $; 500 a renew!; 700 b renew",
        "100 a renew; 200 b SETEX k 1 $; 500 a unlock!; 700 b unlock",
    ] {
        assert_eq!(after(steps), [(Overwritten, 1)], "{steps}");
    }
    assert_eq!(
        after("1200 b SETEX k 1 $; 1500 a unlock!; 1700 b unlock")[0],
        (TakenAfterExpiry, 1)
    );
    assert_eq!(after("200 b SETEX k 1 $; 300 a GET k"), []);
    assert_eq!(after("200 a SETEX k 1 $; 300 a unlock"), []);
}

#[test]
fn a_slow_task_releases_the_next_lease_from_another_address() {
    let after = |releaser, end| {
        let start = format!("{HEALTHY}; 100 p:1 lock; 1200 q:1 lock");
        overlaps(&report(&format!(
            "{start}; 1400 {releaser} EVALSHA u 1 k token-of-q:1 | GET k | DEL k; {end}"
        )))
    };
    assert_eq!(
        after("p:1", "2000 q:1 unlock!"),
        [(TakenAfterExpiry, 1), (DeletedByAnothersRelease, 0)]
    );
    assert_eq!(after("q:1", ""), [(NeverReleased, 0)]);
}

#[test]
fn a_library_releases_the_lock_after_a_renewal_that_missed_a_server() {
    let after = |end| {
        let steps = format!("100 a lock; 400 a renew; 402 a unlock; {end}");
        overlaps(&redlock([&steps, &steps, "100 a lock"]))
    };
    assert_eq!(after("500 b lock; 700 a renew!; 710 a unlock!"), [(ReleasedByFailedRenewal, 1)]);
    assert_eq!(after("403 a renew!; 404 a unlock!; 500 b lock"), [(RenewalAfterOwnRelease, 0)]);
    assert_eq!(after("500 b lock; 600 b unlock"), []);
    // The library may first wait a long time for the silent server.
    let slow = "100 a lock; 400 a renew; 1300 a unlock; 1600 a renew!; 1900 a unlock!";
    let slow = redlock([slow, slow, "100 a lock"]);
    assert_eq!(slow.keys[0].late_renewals_at_minority, 0);
    assert_eq!(overlaps(&slow), [(ReleasedByFailedRenewal, 0)]);
}

#[test]
fn a_renewal_between_two_releases_is_no_race() {
    let end = "120 a unlock; 200 b lock; 400 a renew!; 600 a unlock!";
    let enter = "EVALSHA e 1 k $ 1000 | GET k | SET k $ PX 1000";
    let nested = report(&format!("{HEALTHY}; 100 a {enter}; 110 a {enter}; {end}"));
    assert_eq!(overlaps(&nested), [(FreedByInnerRelease, 1)]);
    let early = report(&format!("{HEALTHY}; 100 a lock; {end}"));
    assert_eq!(overlaps(&early), [(RenewalAfterOwnRelease, 1), (ReleaseRefused, 1)]);
    let advice = advice(RenewalAfterOwnRelease, &[&early.findings[0]]);
    assert!(advice.contains("after the work") && !advice.contains("--allow"), "{advice}");
}

#[test]
fn a_client_that_ignores_its_loss_has_a_second_holder() {
    let start = format!("{HEALTHY}; 100 a lock; 200 x DEL k; 300 a renew!; 400 b lock");
    let both = at((500..3000).step_by(300), |ms| format!("a renew!; {ms} b renew"));
    assert_eq!(overlaps(&report(&format!("{start}; {both}"))), [(DeletedByThirdParty, 1)]);
    assert_eq!(overlaps(&report(&format!("{start}; 500 a unlock!"))), [(DeletedByThirdParty, 0)]);
}

#[test]
fn a_lease_from_before_the_log_has_a_second_holder() {
    let after = |steps| overlaps(&report(&format!("0 x PING; {steps}; 1500 b renew")));
    assert_eq!(after("1200 b lock; 1300 a renew!"), [(TakenAfterExpiry, 1)]);
    assert_eq!(after("1200 a renew!; 1300 b lock"), [(ExpiredNobodyHolds, 0)]);
}
