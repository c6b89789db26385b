//! `leasehold advise`: arguments, recommendations and output.

use std::path::Path;

use leasehold_tests::command::{Ended, leasehold};
use serde_json::Value;

fn advise(arguments: &[&str]) -> Ended {
    leasehold(Path::new("."), &[&["advise"], arguments].concat())
}

/// Runs `advise` with a TTL of ten seconds, a median round trip of 1 ms, and `others`.
fn usual(others: &[&str]) -> Ended {
    advise(&[&["--ttl", "10s", "--latency", "1ms,20ms,500ms"], others].concat())
}

/// Does the same with --json. Returns the exit code and the result.
fn usual_json(others: &[&str]) -> (i32, Value) {
    let ended = usual(&[&["--json"], others].concat());
    (ended.code, serde_json::from_str(&ended.stdout).unwrap())
}

#[test]
#[ignore = "slow"]
fn the_error_names_the_invalid_argument() {
    for (arguments, expected) in [
        (["--renew-every", "10s"].as_slice(), ["--renew-every", "a third of the TTL"]),
        (&["--renew-every", "9898ms"], ["--renew-every", "a third of the TTL"]),
        (&["--renew-every", "-5"], ["-5", "is not a duration"]),
        (&["--renew-every", "2h"], ["2h", "at most 1h"]),
        (&["--renew-every", "0s"], ["--renew-every", "must be positive"]),
        (&["--node-timeout", "soon"], ["soon", "--node-timeout"]),
        (&["--nodes", "10"], ["--nodes", "1..=9"]),
        (&["--nodes", "-1"], ["--nodes", "1..=9"]),
        (&["--loss-ppm", "1000000"], ["--loss-ppm", "0..=500000"]),
        (&["--pause", "100ms", "--pauses-per-hour", "x"], ["--pauses-per-hour", "above 0"]),
        (&["--pause", "20ms,1ms,1s", "--pauses-per-hour", "1"], ["20ms,1ms,1s", "median"]),
        (&["--pause", "-1,1s,2s", "--pauses-per-hour", "1"], ["-1,1s,2s", "is not a duration"]),
        (&["--pause", "5s"], ["required", "--pauses-per-hour"]),
        (&["--pauses-per-hour", "5"], ["required", "--pause"]),
        (&["--target-loss-per-day", "0"], ["--target-loss-per-day", "above 0"]),
    ] {
        let ended = usual(arguments);
        assert_eq!((ended.code, ended.stdout.as_str()), (2, ""), "{arguments:?}: {ended:?}");
        for words in expected {
            assert!(ended.stderr.contains(words), "{words:?} is not in {}", ended.stderr);
        }
    }
    let ended = advise(&["--ttl", "2ms", "--latency", "1ms"]);
    assert_eq!(ended.code, 2, "{ended:?}");
    assert!(ended.stderr.contains("--ttl") && ended.stderr.contains("choose a longer TTL"));
}

#[test]
#[ignore = "slow"]
fn without_losses_half_the_ttl_is_recommended() {
    let (code, advice) = usual_json(&[]);
    assert_eq!(code, 0);
    assert_eq!(advice["recommended"]["ttl_us"], 5_000_000);
    for estimate in advice["estimates"].as_array().unwrap() {
        assert_eq!(estimate["losses"], 0, "{estimate}");
        assert!(estimate["confidence"][1].as_f64().unwrap() <= 1.0, "{estimate}");
    }
}

#[test]
fn with_pauses_longer_than_every_ttl_nothing_is_recommended() {
    let (code, advice) = usual_json(&["--pause", "100s", "--pauses-per-hour", "12"]);
    assert_eq!((code, &advice["recommended"]), (1, &Value::Null));
    let estimates = advice["estimates"].as_array().unwrap();
    let given = estimates.iter().find(|estimate| estimate["ttl_us"] == 10_000_000).unwrap();
    let bound = |index: usize| given["confidence"][index].as_f64().unwrap();
    assert!(bound(0) < 288.0 && 288.0 < bound(1), "12 an hour: {given}");
    assert_eq!(given["losses"], given["losses_while_paused"]);
}

#[test]
#[ignore = "slow"]
fn the_same_seed_gives_the_same_output() {
    let lossy = ["--pause", "9s", "--pauses-per-hour", "60", "--seed", "7"];
    let ended = usual(&lossy);
    assert_eq!(ended, usual(&lossy));
    assert!(ended.stdout.lines().all(|line| line.chars().count() <= 100), "{}", ended.stdout);
    assert_ne!(ended.stdout, usual(&lossy[..4]).stdout);
}
