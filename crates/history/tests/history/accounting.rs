//! Each command on a lock belongs to a healthy lease or to a finding, or it is unexplained.

use leasehold_history::{BlindSpot, Options, Reason, Severity};
use proptest::prelude::*;

use crate::{HEALTHY, log, read, report};

#[test]
fn what_is_neither_healthy_nor_a_finding_is_unexplained() {
    for (steps, reason) in [
        ("500 a unlock!", Reason::ReleaseWithoutGrant),
        ("500 a renew!", Reason::RenewalWithoutGrant),
        ("100 a lock; 200 x DEL k", Reason::RemovedWhileHeld),
        ("100 a lock; 200 x FLUSHALL", Reason::RemovedWhileHeld),
        ("100 a lock; 200 x APPEND k more; 300 a unlock", Reason::UnknownEffect),
        ("100 a lock; 200 a EVALSHA r 1 k  1000 | GET k; 300 a unlock", Reason::Failed),
        ("100 x PEXPIRE k 1000", Reason::NoHolder),
    ] {
        let report = report(&format!("{HEALTHY}; {steps}"));
        let reasons: Vec<Reason> =
            report.unexplained.iter().map(|command| command.reason).collect();
        assert_eq!(reasons, [reason], "{steps}");
        assert_eq!(
            report.verdict(&[]),
            (Some(Severity::Warning), "1 unexplained command".to_owned()),
            "{steps}"
        );
    }
}

#[test]
fn attempts_that_nobody_follows_up_may_all_have_been_denied() {
    let attempts: String =
        (0..12).map(|number| format!("{} c{number} lock; ", 350 * number)).collect();
    let report = read(&[log(&attempts)], Options { keys: vec!["k".into()], ..Options::default() });
    assert!(report.findings.is_empty(), "{:?}", report.findings);
    assert_eq!(report.unexplained[0].reason, Reason::UnconfirmedAttempt);
}

#[test]
fn the_report_says_which_locks_can_fail_without_a_trace() {
    for (steps, blind_spot) in [
        (HEALTHY, None),
        ("0 a SET lock $ NX PX 1000; 10 a DEL lock", Some(BlindSpot::NoToken)),
        ("0 a SET lock $ NX PX 1000 => 1; 10 a DEL lock => 1", None),
        ("0 a lock => 1; 10 a EVALSHA u 1 k $ => 1", Some(BlindSpot::UnknownScripts)),
        ("0 a lock; 10 a DELEX k IFEQ $", Some(BlindSpot::NoReplies)),
        (
            "0 a EVALSHA s 1 k $ 1000 | GET k | SET k $ PX 1000; 10 a EVALSHA s 1 k $ 1000 | GET k | SET k $ PX 1000",
            Some(BlindSpot::RenewalStoresKey),
        ),
    ] {
        assert_eq!(report(steps).keys[0].blind_spot, blind_spot, "{steps}");
    }
}

#[test]
fn no_argument_of_a_command_without_keys_becomes_a_key() {
    let steps = format!(
        "{HEALTHY}; 30 a AUTH secret; 31 a MIGRATE secret 1 other 0 9 AUTH secret; 32 a RENAMED-AUTH secret"
    );
    let report = read(&[log(&steps)], Options { keys: vec!["*".into()], ..Options::default() });
    assert!(!format!("{report:?}").contains("secret"), "{report:?}");
}

proptest! {
    /// The clients take turns and behave, and then one more command fails or meddles.
    #[test]
    #[ignore = "slow"]
    fn one_odd_command_is_never_dropped(
        leases in 1..5_u64,
        position in 0..3_usize,
        odd in prop::sample::select(&[
            "x unlock!", "x renew!", "x DEL k", "x SET k other", "x PEXPIRE k 1", "x FLUSHDB", "x INCR k", "x RENAME k other",
        ][..]),
    ) {
        let lease = |number: u64| ["lock", "renew", "unlock"].into_iter().zip(0..).map(move |(step, index)| {
            format!("{} c{number} {step}", 400 * number + 100 * index)
        });
        let healthy: Vec<String> = (0..leases).flat_map(lease).collect();
        prop_assert_eq!(report(&healthy.join("; ")).verdict(&[]).0, None);
        let last = lease(leases).take(position.max(1));
        let steps: Vec<String> = healthy.into_iter().chain(last).chain([format!("{} {odd}", 400 * leases + 250)]).collect();
        prop_assert_ne!(report(&steps.join("; ")).findings.len() + report(&steps.join("; ")).unexplained.len(), 0);
    }
}
