//! `leasehold conform` with recordings of real clients.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use leasehold_tests::{binary, servers, urls};

/// Returns the exit code, the output and the errors.
fn conform(arguments: &[&str]) -> (i32, String, String) {
    let mut command = Command::new(binary());
    let output = command.arg("conform").args(arguments).stdin(Stdio::null()).output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    (output.status.code().unwrap(), text(output.stdout), text(output.stderr))
}

/// Records `leasehold run` with the environment variable, and returns the path of the recording.
fn record(folder: &Path) -> PathBuf {
    let servers = servers(3);
    let mut command = Command::new(binary());
    command.args(["run", "--key", "k", "--fresh-servers"]);
    for url in urls(&servers) {
        command.args(["--node", &url]);
    }
    let output = command.args(["--", "true"]).env("LEASEHOLD_RECORD", folder).output().unwrap();
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    fs::read_dir(folder).unwrap().next().unwrap().unwrap().path()
}

#[test]
fn a_recorded_program_conforms_until_its_recording_is_changed() {
    let folder = tempfile::tempdir().unwrap();
    let file = record(folder.path());
    let (file, place) = (file.to_str().unwrap(), folder.path().to_str().unwrap());
    let (code, printed, _) = conform(&[place]);
    assert_eq!(code, 0, "{printed}");
    assert!(printed.starts_with("1 of 1 recording conforms: replayed 1 lease "), "{printed}");
    assert!(printed.lines().all(|line| line.chars().count() <= 100), "{printed}");
    let (code, printed, _) = conform(&["--json", file, place]);
    let results: serde_json::Value = serde_json::from_str(&printed).unwrap();
    assert_eq!((code, results.as_array().unwrap().len()), (0, 2));
    assert_eq!(results[1]["paths"], 1);

    // Change a recorded answer.
    let text = fs::read_to_string(file).unwrap();
    let granted = r#""command":"set","answer":"done""#;
    let changed = text.replacen(granted, &granted.replace("done", "foreign"), 1);
    assert_ne!(changed, text);
    fs::write(file, changed).unwrap();
    let (code, printed, _) = conform(&[place]);
    assert_eq!(code, 1, "{printed}");
    assert!(printed.contains(&format!("{file}: line ")), "{printed}");
    assert!(printed.contains("0 of 1 recording conform"), "{printed}");
}

#[test]
fn files_that_are_not_recordings_are_refused() {
    let folder = tempfile::tempdir().unwrap();
    let place = folder.path().to_str().unwrap();
    let (code, _, error) = conform(&[place]);
    assert_eq!((code, error.lines().count()), (2, 1), "{error}");
    assert!(error.contains("no recordings (*.jsonl) in this directory"), "{error}");
    let file = folder.path().join("a.jsonl");
    fs::write(&file, "some text\n").unwrap();
    let (code, _, error) = conform(&[file.to_str().unwrap()]);
    assert_eq!((code, error.lines().count()), (2, 1), "{error}");
    assert!(error.contains("a.jsonl: line 1: not a recording"), "{error}");
    let (code, _, error) = conform(&[&format!("{place}/none.jsonl")]);
    assert_eq!((code, error.lines().count()), (4, 1), "{error}");
}
