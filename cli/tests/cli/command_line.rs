//! `check`, `replay` and `explore`: exit codes, error messages on one line, and no incomplete
//! files.

use std::fs;
use std::path::{Path, PathBuf};

use leasehold_tests::command::leasehold;

/// Asserts that the command fails with `code` and one line that contains `expected`, and that it
/// prints and writes nothing else.
fn refused(arguments: &[&str], code: i32, expected: &[&str]) {
    let folder = tempfile::tempdir().unwrap();
    let ended = leasehold(folder.path(), arguments);
    assert_eq!(ended.code, code, "{arguments:?}: {ended:?}");
    assert_eq!(ended.stdout, "", "{arguments:?}");
    // After an invalid argument, clap prints hints on further lines.
    let hint = |line: &str| line.starts_with("  [possible values") || line.contains("try '--help'");
    let lines: Vec<&str> =
        ended.stderr.lines().filter(|line| !line.is_empty() && !hint(line)).collect();
    assert_eq!(lines.len(), 1, "{}", ended.stderr);
    for word in expected {
        assert!(lines[0].contains(word), "{arguments:?}: {}", ended.stderr);
    }
    assert_eq!(entries(folder.path()), Vec::<PathBuf>::new(), "{arguments:?}");
}

fn entries(folder: &Path) -> Vec<PathBuf> {
    fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect()
}

fn root() -> PathBuf {
    fs::canonicalize(Path::new(env!("CARGO_MANIFEST_DIR")).join("..")).unwrap()
}

/// The path and the text of one counterexample.
fn counterexample() -> (PathBuf, String) {
    let mut files = entries(&root().join("reports/counterexamples"));
    files.retain(|path| path.extension().is_some_and(|kind| kind == "trace"));
    files.sort();
    let path = files.remove(0);
    let text = fs::read_to_string(&path).unwrap();
    (path, text)
}

/// Asserts that `replay` refuses a file with these contents.
fn refused_file(contents: &[u8], expected: &[&str]) {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("x.trace");
    fs::write(&path, contents).unwrap();
    let path = path.to_str().unwrap();
    refused(&["replay", path], 2, &[&[path], expected].concat());
}

#[test]
fn unknown_names_are_refused() {
    refused(&["check", "--lifecycle", "nope"], 2, &["nope", "double_check, joined"]);
    refused(&["check", "--extend", "nope"], 2, &["nope", "touch or touch_or_set"]);
    refused(&["check", "--transport", "nope"], 2, &["nope", "fifo or pooled"]);
    refused(&["check", "--mutant", "nope"], 2, &["nope", "quorum-less-one"]);
    refused(&["check", "--scope", "nope"], 2, &["nope", "quick, ci or nightly", "slips"]);
}

#[test]
fn numbers_out_of_range_are_refused() {
    refused(&["check", "--ttl", "0"], 2, &["--ttl"]);
    refused(&["check", "--nodes", "6"], 2, &["--nodes"]);
    refused(&["check", "--clients", "4"], 2, &["--clients"]);
    // The TTL is in the range, but too short for the renewal interval of the scope.
    let short = ["check", "--ttl", "1", "--lifecycle", "joined", "--clients", "1"];
    refused(&short, 2, &["renew"]);
}

#[test]
#[ignore = "slow"]
fn the_error_names_a_file_that_cannot_be_read() {
    refused(&["replay", "/nowhere/x.trace"], 4, &["/nowhere/x.trace", "No such file"]);
    refused(&["replay", "/"], 4, &["cannot read /"]);
    let missing = ["check", "--expected", "/nowhere/expected.json"];
    refused(&missing, 4, &["/nowhere/expected.json"]);
}

#[test]
fn the_error_names_the_invalid_line_of_a_trace_file() {
    let (_, text) = counterexample();
    refused_file(b"", &["line 1", "not a trace file"]);
    refused_file(b"garbage\n", &["line 1", "not a trace file"]);
    refused_file(&[0xff, 0xfe, 0x00, 0x80], &["line 1", "not a trace file"]);
    let second = text.replacen("leasehold trace 1", "leasehold trace 2", 1);
    refused_file(second.as_bytes(), &["line 1", "version \"2\"", "reads version 1"]);
    refused_file(&text.as_bytes()[..text.len() / 2], &["line"]);
    let whole_lines: Vec<&str> = text.lines().collect();
    let half = whole_lines[..whole_lines.len() - 2].join("\n");
    let last = format!("after line {}", whole_lines.len() - 2);
    refused_file(half.as_bytes(), &[&last, "cut short"]);
    let odd = text.replacen("start c0", "dance c0", 1);
    refused_file(odd.as_bytes(), &["line 5", "dance", "not a step"]);
}

#[test]
fn the_error_names_the_invalid_line_of_an_expectations_file() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("expected.json");
    fs::write(&path, "[\n{\"case\": 1}]").unwrap();
    let path = path.to_str().unwrap();
    refused(&["check", "--expected", path], 2, &[path, "line 2"]);
}

#[test]
fn the_error_names_a_file_that_cannot_be_written() {
    let (trace, _) = counterexample();
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("file");
    fs::write(&file, "content").unwrap();
    let below = file.join("x.trace");
    let below = below.to_str().unwrap();
    for option in ["--save", "--svg"] {
        let arguments = ["replay", trace.to_str().unwrap(), option, below];
        refused(&arguments, 4, &["cannot write", below]);
    }
    assert_eq!(fs::read_to_string(&file).unwrap(), "content");
    assert_eq!(entries(folder.path()), [file]);
}

#[test]
fn every_replay_of_a_counterexample_prints_the_same() {
    let (path, text) = counterexample();
    let property = text.lines().find_map(|line| line.strip_prefix("breaks ")).unwrap();
    let path = path.to_str().unwrap();
    for options in [&["replay", path][..], &["replay", path, "--json"]] {
        let first = leasehold(&root(), options);
        assert_eq!((first.code, first.stderr.as_str()), (1, ""));
        let failure = leasehold_world::Property::named(property).unwrap().failure();
        assert!(first.stdout.contains(failure.id()), "{}", first.stdout);
        assert_eq!(leasehold(&root(), options), first);
    }
    let folder = tempfile::tempdir().unwrap();
    let copy = folder.path().join("copy.trace");
    let saved = leasehold(&root(), &["replay", path, "--save", copy.to_str().unwrap()]);
    assert_eq!(saved.code, 1);
    assert_eq!(fs::read_to_string(copy).unwrap(), text);
}

#[test]
fn every_replay_of_a_counterexample_draws_the_same_diagram() {
    let (path, _) = counterexample();
    let folder = tempfile::tempdir().unwrap();
    let draw = |name: &str, options: &[&str]| {
        let file = folder.path().join(name);
        let arguments =
            [&["replay", path.to_str().unwrap(), "--svg", file.to_str().unwrap()], options];
        let ended = leasehold(folder.path(), &arguments.concat());
        assert_eq!((ended.code, ended.stderr.as_str()), (1, ""));
        (ended.stdout, fs::read_to_string(file).unwrap())
    };
    let (timeline, diagram) = draw("x.svg", &[]);
    assert!(diagram.starts_with("<svg ") && diagram.ends_with("</svg>\n"), "{diagram}");
    assert_eq!(draw("y.svg", &["--json"]).1, diagram);
    // --svg does not change what is printed.
    assert_eq!(timeline, leasehold(folder.path(), &["replay", path.to_str().unwrap()]).stdout);
    // A seed without a violation is drawn, too.
    let seed = folder.path().join("seed.svg");
    let ended = leasehold(folder.path(), &["replay", "1", "--svg", seed.to_str().unwrap()]);
    assert_eq!((ended.code, ended.stderr.as_str()), (0, ""));
    assert!(fs::read_to_string(seed).unwrap().contains("seed 1"));
}

const ONE_CLIENT: [&str; 5] = ["check", "--lifecycle", "joined", "--clients", "1"];

#[test]
#[ignore = "slow"]
fn a_verdict_that_differs_from_the_expected_one_is_reported() {
    let folder = tempfile::tempdir().unwrap();
    let built_in = fs::read_to_string(root().join("cli/expected.json")).unwrap();
    let check = |text: &str| {
        let path = folder.path().join("expected.json");
        fs::write(&path, text).unwrap();
        let arguments = [&ONE_CLIENT[..], &["--expected", path.to_str().unwrap()]].concat();
        leasehold(folder.path(), &arguments)
    };
    let same = check(&built_in);
    assert_eq!((same.code, same.stderr.as_str()), (0, ""), "{}", same.stdout);
    assert!(same.stdout.ends_with("ok: as expected\n"), "{}", same.stdout);

    let mut cases: Vec<serde_json::Value> = serde_json::from_str(&built_in).unwrap();
    let case = cases.iter_mut().find(|case| case["case"] == "hazards/joined/touch/fifo").unwrap();
    case["states"] = (case["states"].as_u64().unwrap() + 1).into();
    let other = check(&serde_json::to_string(&cases).unwrap());
    assert_eq!(other.code, 1, "{}", other.stdout);
    let errors: Vec<&str> =
        other.stdout.lines().filter(|line| line.starts_with("error: ")).collect();
    assert_eq!(errors.len(), 1, "{}", other.stdout);
    assert!(errors[0].contains("hazards/joined/touch/fifo:"), "{errors:?}");
    assert_eq!(entries(folder.path()), [folder.path().join("expected.json")]);
}

/// Writes `settings` to a file and checks that scope.
fn check_settings(folder: &Path, settings: &str) -> leasehold_tests::command::Ended {
    fs::write(folder.join("mine.json"), settings).unwrap();
    leasehold(folder, &["check", "--settings", "mine.json"])
}

#[test]
#[ignore = "slow"]
fn the_scope_in_a_file_is_searched() {
    let folder = tempfile::tempdir().unwrap();
    let documentation = fs::read_to_string(root().join("docs/internals/checker.md")).unwrap();
    let (_, example) = documentation.split_once("```json\n").unwrap();
    let example = example.split_once("```").unwrap().0;
    let ended = check_settings(folder.path(), example);
    assert_eq!(ended.code, 0, "{ended:?}");
    assert!(ended.stdout.contains("renewals 3, stops"), "{}", ended.stdout);

    let roles = r#""roles": [{"starts": 1}, {"starts": 1}]"#;
    let ended = check_settings(
        folder.path(),
        &format!(r#"{{"ttl": 2, {roles}, "faults": {{"amnesia": 1}}}}"#),
    );
    assert_eq!(ended.code, 1, "{ended:?}");
    let violation = "error: file/joined/touch/fifo/mine: \"two_holders\" must hold";
    assert!(ended.stdout.contains(violation), "{}", ended.stdout);
}

#[test]
fn the_error_names_the_invalid_setting_in_a_file() {
    let folder = tempfile::tempdir().unwrap();
    for (settings, expected) in [
        (r#"{"ttl": "6"}"#, r#"line 1: ttl: "6" is not a positive duration"#),
        (r#"{"tll": 6}"#, "unknown field `tll`, expected one of `lifecycle`"),
        (r#"{"ttl": 6, "renew_every": 9}"#, "renew_every is 9, but a lease is valid for 6"),
        (r#"{"ttl": 6, "nodes": 7}"#, "nodes: 7, clients: 1; choose"),
    ] {
        let ended = check_settings(folder.path(), settings);
        assert_eq!(ended.code, 2, "{ended:?}");
        assert!(ended.stderr.contains(expected), "{}", ended.stderr);
    }
}

#[test]
#[ignore = "slow"]
fn a_mutant_is_reported_with_the_case_and_the_violated_property() {
    let folder = tempfile::tempdir().unwrap();
    let arguments = [&ONE_CLIENT[..], &["--mutant", "no-kill-after-reset"]].concat();
    let ended = leasehold(folder.path(), &arguments);
    assert_eq!(ended.code, 1, "{ended:?}");
    let is_report = |line: &str| {
        line.starts_with("error: faults/joined/touch/fifo/reset with KILL: ")
            && line.contains("\"acquired_after_own_release\"")
    };
    assert!(ended.stdout.lines().any(is_report), "{}", ended.stdout);
    assert_eq!(entries(folder.path()), Vec::<PathBuf>::new());
}

#[test]
#[ignore = "slow"]
fn a_stopped_search_is_marked_as_truncated() {
    let folder = tempfile::tempdir().unwrap();
    let two = ["check", "--scope", "combined", "--timeout", "1s"];
    let memory = ["check", "--scope", "reset", "--memory", "0"];
    for arguments in [&two[..], &memory] {
        let ended = leasehold(folder.path(), arguments);
        assert_eq!(ended.code, 3, "{ended:?}");
        assert!(ended.stdout.contains("TRUNCATED"), "{}", ended.stdout);
        assert_eq!(entries(folder.path()), Vec::<PathBuf>::new());
    }
}

#[test]
#[ignore = "slow"]
fn a_stopped_search_does_not_call_the_bug_fixed() {
    let folder = tempfile::tempdir().unwrap();
    let ended = leasehold(folder.path(), &["check", "--timeout", "1ms"]);
    assert_eq!(ended.code, 3, "{ended:?}");
    let row = ended.stdout.lines().find(|line| line.contains("Leasehold (joined)")).unwrap();
    assert_eq!(row.matches("unknown").count(), 2, "{ended:?}");
}

#[test]
fn the_error_names_an_address_in_use() {
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap().to_string();
    refused(&["explore", "--address", &address], 2, &[&address, "choose another"]);
}
