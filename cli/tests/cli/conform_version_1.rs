//! `conform` judges a recording of version 1 as strictly as a new one.

use leasehold_tests::command::Ended;

use crate::files::Files;

/// A recording of version 1 that has every kind of event.
const RECORDING: &str = include_str!("../released/4f57b8e/recording.jsonl");

fn files() -> Files {
    let files = Files::new();
    files.write("old.jsonl", RECORDING);
    files
}

#[track_caller]
fn assert_ends(ended: &Ended, code: i32, text: &str) {
    let has_text = ended.stdout.contains(text) || ended.stderr.contains(text);
    assert!(ended.code == code && has_text, "expected {code} and {text:?}: {ended:?}");
}

#[test]
fn a_recording_of_version_1_conforms() {
    let files = files();
    assert_ends(&files.run("conform old.jsonl"), 0, "1 of 1 recording conforms: replayed 4 leases");
    // The process was killed in the middle of a line.
    files.write("old.jsonl", &RECORDING[..RECORDING.len() - 60]);
    assert_ends(&files.run("conform old.jsonl"), 0, "did not end normally");
}

#[test]
fn a_changed_recording_of_version_1_does_not_conform() {
    for (old, new) in [
        ("{\"valid_until\":9899000}", "{\"valid_until\":9999000}"),
        ("\"lost\":\"taken\"", "\"lost\":\"gone\""),
        ("\"denied\":{\"foreign\"", "\"denied\":{\"missing\""),
        ("{\"extended\":", "{\"acquired\":"),
        ("[501000,", "[502000,"),
        ("6f1c0002", "6f1c0001"),
        ("\"node\":0,\"command\"", "\"node\":200,\"command\""),
    ] {
        let files = files();
        files.edit("old.jsonl", old, new);
        let line = RECORDING.lines().position(|line| line.contains(old)).unwrap() + 1;
        assert_ends(&files.run("conform old.jsonl"), 1, &format!("line {line}:"));
    }
}

#[test]
fn a_recording_of_version_1_with_a_repair_or_a_broken_line_is_refused() {
    let files = files();
    files.edit("old.jsonl", "\"repair\":false", "\"repair\":true");
    assert_eq!(files.run("conform old.jsonl").code, 0);
    files.edit("old.jsonl", "\"extend\",\"answer\":\"done\"", "\"extend\",\"answer\":\"missing\"");
    assert_ends(&files.run("conform old.jsonl"), 2, "line 7: the lease repairs a lost key");
    for line in
        ["7", "{\"step\":[]}", "{\"step\":{\"lease\":1,\"after\":3,\"output\":{\"tell\":1}}}"]
    {
        let start: Vec<&str> = RECORDING.lines().take(3).chain([line, ""]).collect();
        files.write("old.jsonl", start.join("\n"));
        assert_ends(&files.run("conform old.jsonl"), 2, "line 4: not a valid line");
    }
}
