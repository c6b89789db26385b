//! `leasehold soak` on real servers.

use std::path::Path;
use std::process::{Command, Output, Stdio};

use leasehold_tests::{binary, eventually, lengthening, signal};
use serde_json::Value;

fn soak(options: &[&str]) -> Command {
    let mut command = Command::new(binary());
    command.arg("soak").args(options).stdin(Stdio::null());
    command
}

fn json(output: &Output) -> Value {
    let text = String::from_utf8_lossy(&output.stdout);
    serde_json::from_str(&text).unwrap_or_else(|_| panic!("{output:?}"))
}

/// `.ci/run` gives each commit a seed of its own.
#[test]
#[ignore = "slow"]
fn the_library_survives_a_minute_of_faults() {
    let seed = std::env::var("SOAK_SEED").unwrap_or_else(|_| "0".to_owned());
    let output = soak(&["--for", "1m", "--seed", &seed]).output().unwrap();
    assert!(output.status.success(), "SOAK_SEED={seed}: {output:?}");
}

#[test]
#[ignore = "slow"]
fn overlaps_are_detected_when_clocks_run_too_fast() {
    lengthening(15_000, |run_ms| {
        let time = format!("{run_ms}ms");
        let output = soak(&["--for", &time, "--fast-clocks", "--json"]).output().unwrap();
        let result = json(&output);
        assert!(result["complete"].as_bool().unwrap(), "{result}");
        if result["overlaps"].as_array().unwrap().is_empty() {
            return false;
        }
        assert_eq!(output.status.code(), Some(1), "{output:?}");
        true
    });
}

/// Whether a worker has recorded a lease, anywhere below `path`.
fn has_lease(path: &Path) -> bool {
    let mut entries = walkdir::WalkDir::new(path).into_iter().flatten();
    entries.any(|entry| {
        std::fs::read_to_string(entry.path()).is_ok_and(|text| text.contains("\"held\""))
    })
}

#[test]
#[ignore = "slow"]
fn a_stopped_soak_reports_its_results_and_leaves_no_files() {
    let folder = tempfile::tempdir().unwrap();
    let mut command = soak(&["--for", "9m"]);
    command.env("TMPDIR", folder.path());
    let child = command.stdout(Stdio::piped()).spawn().unwrap();
    assert!(eventually(|| has_lease(folder.path())));
    signal(child.id(), "INT");
    let output = child.wait_with_output().unwrap();
    assert_eq!(output.status.code(), Some(3));
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(text.contains("TRUNCATED") && text.contains("ok: 0 overlaps"), "{text}");
    let left: Vec<_> = std::fs::read_dir(folder.path()).unwrap().flatten().collect();
    assert!(left.is_empty(), "{left:?}");
}

#[test]
fn invalid_durations_are_refused() {
    for (duration, text) in [("0s", "more than 0"), ("-1s", "not a duration"), ("5", "write 500ms")]
    {
        let output = soak(&[&format!("--for={duration}")]).output().unwrap();
        assert_eq!(output.status.code(), Some(2), "{output:?}");
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(error.contains("--for") && error.contains(text), "{error}");
    }
}
