//! The program by itself shows the mishaps of known mistakes, and none for a correct lock.

use std::collections::BTreeSet;

use leasehold_described_program::Mishap::{RenewsAfterRelease, TwoHolders, WorksWithoutLease};
use leasehold_described_program::{NotCompared, Program};

const CORRECT: &str = r#"
library = "custom"
nodes = 1
ttl = "2s"
faults = []
timeouts.command = "200ms"
options.token = "unique"
options.acquire = "set_nx_px"
options.renewal = "compare"
options.release = "compare"
options.cancel = "waits"
lifecycle.stop = ["cancel", "join", "release"]
lifecycle.work_ends = "at_expiry"
"#;

/// The correct lock with these lines in place of its own. A name alone leaves its field out.
fn edited(edits: &[&str]) -> Result<Program, NotCompared> {
    let is_kept =
        |line: &&str| edits.iter().all(|it| it.split(' ').next() != line.split(' ').next());
    let added = edits.iter().copied().filter(|edit| edit.contains('='));
    CORRECT.lines().filter(is_kept).chain(added).collect::<Vec<_>>().join("\n").parse()
}

#[test]
#[ignore = "slow"]
fn correct_locks_show_nothing() {
    let variants: [&[&str]; 4] = [
        &[],
        &["nodes = 3", "faults = ['pause', 'reset']", "calls.cleanup = 'each_try'"],
        &["nodes = 2", "calls.connection = 'single'", "calls.tied_vote = 'hangs'"],
        &[
            "timeouts.command",
            "lifecycle.renewer = ['take_mutex', 'check_flag', 'extend', 'drop_mutex']",
            "lifecycle.stop = ['take_mutex', 'cancel', 'release', 'drop_mutex']",
        ],
    ];
    for edits in variants {
        assert_eq!(edited(edits).unwrap().mishaps(0..20), BTreeSet::new(), "{edits:?}");
    }
}

#[test]
#[ignore = "slow"]
fn a_plain_del_takes_the_key_of_another_holder() {
    let mishaps = edited(&["options.release = 'del'"]).unwrap().mishaps(0..40);
    assert_eq!(mishaps, BTreeSet::from([TwoHolders, WorksWithoutLease]));
}

#[test]
#[ignore = "slow"]
fn work_that_never_ends_outlasts_its_lease() {
    let mishaps = edited(&["lifecycle.work_ends = 'never'"]).unwrap().mishaps(0..20);
    assert_eq!(mishaps, BTreeSet::from([TwoHolders, WorksWithoutLease]));
}

#[test]
#[ignore = "slow"]
fn the_default_stop_renews_after_its_release() {
    let program = edited(&["lifecycle.stop"]).unwrap();
    assert_eq!(program.mishaps(0..20), BTreeSet::from([RenewsAfterRelease]));
    let report = program.report(0..20, RenewsAfterRelease).unwrap();
    assert!(report.contains("reports its released key as lost"), "{report}");
}

#[test]
#[ignore = "slow"]
fn runs_end_despite_deadlocks_forgotten_renewers_and_keys_without_ttl() {
    for edit in ["lifecycle.stop = ['join', 'release']", "lifecycle.stop = []", "options.acquire"] {
        let mishaps = edited(&[edit]).unwrap().mishaps(0..10);
        assert!(!mishaps.contains(&RenewsAfterRelease), "{edit}");
    }
}

#[test]
fn what_cannot_be_played_is_named() {
    for (edit, name) in [
        ("library = 'redisson'", "library"),
        ("faults = ['crash']", "crash"),
        ("clocks.drift = '200ppm'", "clocks.drift"),
        ("lifecycle.work_ends", "work_ends"),
        ("calls.work_during_renewal = 'waits'", "contradicts"),
        ("colour = 'red'", "colour"),
    ] {
        let reason = edited(&[edit]).unwrap_err().to_string();
        assert!(reason.contains(name), "{reason}");
    }
}
