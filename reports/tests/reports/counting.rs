//! What `libraries.md` counts in the logs of the servers.

use leasehold_reports::libraries::{Counts, count};

const SET: &str = "SET lock:1 token-one PX 200 NX";
const OTHER: &str = "SET lock:1 token-two PX 200 NX";
const TOUCH: [&str; 3] =
    ["EVALSHA x 1 lock:1 token-one 200", "lua GET lock:1", "lua PEXPIRE lock:1 200"];
const TOUCH_MISSING: [&str; 2] = ["EVALSHA x 1 lock:1 token-one 200", "lua GET lock:1"];
const TOUCH_OR_SET: [&str; 3] =
    ["EVALSHA x 1 lock:1 token-one 200", "lua GET lock:1", "lua SET lock:1 token-one PX 200 NX"];
const DELETE: [&str; 3] = ["EVAL text 1 lock:1 token-one", "lua get lock:1", "lua del lock:1"];
const DELETE_MISSING: [&str; 2] = ["EVAL text 1 lock:1 token-one", "lua get lock:1"];

/// Commands that run one millisecond apart.
fn log(second: u32, parts: &[&[&str]]) -> Vec<u8> {
    let line = |(number, line): (usize, &&str)| {
        let (source, words) = line.strip_prefix("lua ").map_or(("unix:s", *line), |it| ("lua", it));
        let words = words.replace(' ', "\" \"");
        format!("+{second}.{number:03}000 [0 {source}] \"{words}\"\r\n").into_bytes()
    };
    parts.concat().iter().enumerate().flat_map(line).collect()
}

fn counts(parts: &[&[&str]]) -> Counts {
    count(&[vec![log(1, parts)]], "lock", 10).0
}

#[test]
fn a_late_extension_is_a_stray_and_if_it_sets_the_key_a_zombie() {
    let clean = Counts { renewals: 1, ..Counts::default() };
    assert_eq!(counts(&[&[SET], &TOUCH, &DELETE]), clean);
    let stray = Counts { strays: 1, ..clean };
    assert_eq!(counts(&[&[SET], &DELETE, &TOUCH_MISSING]), stray);
    let zombie = Counts { zombies: 1, ..stray };
    assert_eq!(counts(&[&[SET], &DELETE, &TOUCH_OR_SET]), zombie);
    // Another client holds the lock, so the key is not set.
    let unreleased = Counts { unreleased: 1, ..stray };
    assert_eq!(counts(&[&[SET], &DELETE, &[OTHER], &TOUCH_OR_SET]), unreleased);
    // The script is unknown and does nothing.
    assert_eq!(counts(&[&[SET], &DELETE, &TOUCH[..1]]), Counts::default());
}

#[test]
fn a_late_acquisition_is_an_orphan() {
    let orphan = Counts { orphans: 1, ..Counts::default() };
    assert_eq!(counts(&[&DELETE_MISSING, &[SET]]), orphan);
    assert_eq!(counts(&[&DELETE_MISSING, &[SET], &DELETE]), orphan);
    let by_script = [
        "EVALSHA x 1 lock:1 token-one 200",
        "lua exists lock:1",
        "lua set lock:1 token-one PX 200",
    ]
    .as_slice();
    assert_eq!(counts(&[&DELETE_MISSING, by_script]), orphan);
    // The last acquisition is denied, so it stores nothing.
    let unreleased = Counts { unreleased: 1, ..Counts::default() };
    assert_eq!(counts(&[&[OTHER], &DELETE_MISSING, &[SET]]), unreleased);
    assert_eq!(counts(&[&[SET]]), unreleased);
    let others = ["SET other token-one PX 200 NX", "SET lock:1 token-one"];
    assert_eq!(counts(&[&others]), Counts::default());
}

/// As ioredis does after a broken connection.
#[test]
fn an_acquisition_that_is_sent_again_begins_no_lease() {
    let of_three = |again: &[&[&str]]| {
        let node = |rest: &[&[&str]]| vec![log(1, &[&[SET], &DELETE, &rest.concat()])];
        count(&[node(again), node(&[]), node(&[])], "lock", 10)
    };
    let stray = Counts { renewals: 1, strays: 1, unreleased: 1, ..Counts::default() };
    assert_eq!(of_three(&[&[OTHER, SET], &TOUCH_MISSING]), (stray, vec![]));
    let orphan = Counts { orphans: 1, ..Counts::default() };
    assert_eq!(of_three(&[&[SET]]), (orphan, vec![]));
    let renewed = Counts { renewals: 1, strays: 1, ..orphan };
    assert_eq!(of_three(&[&[SET], &TOUCH, &DELETE]), (renewed, vec![]));
}

#[test]
fn an_acquisition_that_its_own_key_denies_hides_no_stray() {
    let late = log(2, &[&TOUCH_MISSING]);
    let log = [log(1, &[&[SET], &TOUCH, &[SET], &DELETE]), late].concat();
    let stray = Counts { renewals: 2, strays: 1, ..Counts::default() };
    assert_eq!(count(&[vec![log]], "lock", 10), (stray, vec![]));
}

#[test]
fn commands_without_scripts_are_counted() {
    let renew = "SET lock:1 token-one IFEQ token-one PX 200";
    for release in ["DELEX lock:1 IFEQ token-one", "DELIFEQ lock:1 token-one"] {
        let expected = Counts { renewals: 2, strays: 1, ..Counts::default() };
        assert_eq!(counts(&[&[SET, renew, release, renew]]), expected);
    }
}

#[test]
fn a_restart_leaves_nothing_unreleased() {
    let logs = vec![log(1, &[&[SET]]), log(2, &[&[OTHER]])];
    assert_eq!(count(&[logs], "lock", 10).0.unreleased, 1);
}

#[test]
fn a_renewal_after_a_repair_without_a_majority_is_no_blind_spot() {
    let node = |before: &[&str], after: &[&str]| {
        let after = log(1, &[&["PING"; 9], &TOUCH_MISSING, after, &TOUCH_MISSING]);
        vec![log(1, &[before, &TOUCH]), after]
    };
    let nodes = [node(&[SET], &[SET]), node(&[SET], &[OTHER, SET]), node(&[SET], &[OTHER, SET])];
    assert_eq!(count(&nodes, "lock", 10).1, [""; 0]);
}

#[test]
fn what_could_not_be_counted_is_reported() {
    let blind_spots = |log, leases| count(&[vec![log]], "lock", leases).1.concat();
    let healthy = log(1, &[&[SET], &TOUCH, &DELETE]);
    assert_eq!(blind_spots(healthy.clone(), 1), "");
    assert!(blind_spots(healthy.clone(), 0).contains("left out: 1"));
    assert!(blind_spots([&healthy[..], b"noise\n"].concat(), 1).contains("not be read: 1"));
    assert!(
        blind_spots(log(1, &[&[SET, "PROLONG lock:1 token-one"]]), 1).contains("PROLONG on lock:1")
    );
}
