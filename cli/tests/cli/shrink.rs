//! `leasehold shrink`: the reduced trace shows the same failure, and invalid traces are refused.

use std::fs;
use std::path::{Path, PathBuf};

use leasehold_tests::command::{Ended, leasehold};
use leasehold_world::{Trace, replay};

/// Runs a command that must print no errors and end with `code`. Returns its output.
fn printed(folder: &Path, arguments: &[&str], code: i32) -> String {
    let Ended { code: ended, stdout, stderr } = leasehold(folder, arguments);
    assert_eq!((ended, stderr.as_str()), (code, ""), "{arguments:?}: {stdout}");
    stdout
}

fn entries(folder: &Path) -> Vec<PathBuf> {
    fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect()
}

/// The arguments for a seed that shows go-redsync #158, with three nodes.
fn issue_158() -> [&'static str; 5] {
    let detached = ["--lifecycle", "detached", "--nodes", "3"];
    let folder = tempfile::tempdir().unwrap();
    let shows_issue = |seed: &&str| {
        let arguments = [&["replay", seed, "--verbose"][..], &detached].concat();
        leasehold(folder.path(), &arguments).stdout.contains("*** renewal_after_own_release")
    };
    let seeds = ["0", "1", "2", "3", "4", "5", "6", "7", "8", "9"];
    let seed = seeds.into_iter().find(shows_issue).unwrap();
    [seed, detached[0], detached[1], detached[2], detached[3]]
}

#[test]
fn a_seed_is_shrunk_and_the_written_trace_replays() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let shrink = |out: &str, options: &[&str]| {
        let svg = out.replace(".trace", ".svg");
        let files = ["--save", out, "--svg", &svg];
        let output = printed(folder, &[&["shrink"], &issue_158()[..], &files, options].concat(), 0);
        let read = |name: &str| fs::read_to_string(folder.join(name)).unwrap();
        (output, read(out), read(&svg))
    };
    let (output, text, diagram) = shrink("a.trace", &[]);
    for part in [
        "A renewal arrived after the release of the same lease.",
        "[renewal_after_own_release]",
        "before        after",
        "leasehold replay a.trace",
    ] {
        assert!(output.contains(part), "{output}");
    }
    let summary = output.lines().skip_while(|line| !line.starts_with("error: "));
    assert!(summary.clone().all(|line| line.chars().count() <= 100), "{output}");
    let trace: Trace = text.parse().unwrap();
    assert!(trace.steps.len() <= 12, "{text}");
    let row = summary.clone().find(|line| line.trim_start().starts_with("steps")).unwrap();
    assert_eq!(row.split_whitespace().last(), Some(trace.steps.len().to_string().as_str()));
    assert_eq!((trace.scope.clients(), trace.scope.config.nodes()), (1, 1));
    assert!(diagram.contains("WHY: ") && diagram.ends_with("</svg>\n"));

    let (_, text_with_json, diagram_with_json) = shrink("b.trace", &["--json"]);
    assert_eq!((&text_with_json, &diagram_with_json), (&text, &diagram));
    // The trace replays to the same violation, and shrinking it again changes nothing.
    let replayed = printed(folder, &["replay", "a.trace"], 1);
    assert!(replayed.contains("fails with renewal_after_own_release"), "{replayed}");
    printed(folder, &["shrink", "a.trace", "--save", "c.trace"], 0);
    assert_eq!(fs::read_to_string(folder.join("c.trace")).unwrap(), text);
}

#[test]
fn json_contains_the_same_result() {
    let folder = tempfile::tempdir().unwrap();
    let shrunk = printed(folder.path(), &[&["shrink"], &issue_158()[..], &["--json"]].concat(), 0);
    let json: serde_json::Value = serde_json::from_str(&shrunk).unwrap();
    assert_eq!(json["failure"], "renewal_after_own_release");
    assert_eq!(json["cause"], "renewal_after_own_release");
    assert_eq!(json["truncated"], false);
    assert_eq!(json["before"]["nodes"], 3);
    let trace: Trace = json["trace"].as_str().unwrap().parse().unwrap();
    assert_eq!(json["after"]["steps"], trace.steps.len());
    assert_eq!(json["replay"]["steps"].as_array().unwrap().len(), trace.steps.len());
    assert_eq!(entries(folder.path()), Vec::<PathBuf>::new());
}

#[test]
fn stopping_keeps_the_smallest_trace_so_far() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let options = ["--attempts", "40", "--save", "x.trace"];
    let output = printed(folder, &[&["shrink"], &issue_158()[..], &options].concat(), 3);
    assert!(output.contains("TRUNCATED: stopped after 40 attempts"), "{output}");
    let partial: Trace = fs::read_to_string(folder.join("x.trace")).unwrap().parse().unwrap();
    let broken = replay(&partial).unwrap().broken;
    assert!(broken.contains(&(partial.steps.len(), partial.breaks.unwrap())));
    printed(folder, &["shrink", "x.trace", "--save", "y.trace"], 0);
    let complete: Trace = fs::read_to_string(folder.join("y.trace")).unwrap().parse().unwrap();
    assert!(complete.steps.len() < partial.steps.len());
}

/// Asserts that the command fails with `code` and one line that contains `expected`, and that it
/// prints and writes nothing else.
fn refused(folder: &Path, arguments: &[&str], code: i32, expected: &[&str]) {
    let before = entries(folder);
    let Ended { code: ended, stdout, stderr } = leasehold(folder, arguments);
    assert_eq!((ended, stdout.as_str()), (code, ""), "{arguments:?}: {stderr}");
    assert_eq!(stderr.lines().count(), 1, "{stderr}");
    for word in expected {
        assert!(stderr.contains(word), "{arguments:?}: {stderr}");
    }
    assert_eq!(entries(folder), before);
}

#[test]
fn the_error_names_the_invalid_line_of_an_edited_trace() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let arguments = [&["shrink"], &issue_158()[..], &["--save", "whole.trace"]].concat();
    printed(folder, &arguments, 0);
    let whole = fs::read_to_string(folder.join("whole.trace")).unwrap();
    let lines: Vec<&str> = whole.lines().collect();
    let first = lines.iter().position(|line| line.contains("start c0")).unwrap();
    let file = |name: &str, lines: &[&str]| {
        fs::write(folder.join(name), lines.join("\n") + "\n").unwrap();
        name.to_owned()
    };
    let check = |name: String, expected: &[&str]| {
        refused(
            folder,
            &["shrink", &name, "--save", "out.trace"],
            2,
            &[&[name.as_str()], expected].concat(),
        );
    };

    // Without the first step, and without new numbers.
    let gap = [&lines[..first], &lines[first + 1..]].concat();
    let at = format!("line {}: ", first + 1);
    check(file("gap.trace", &gap), &[&at, "is not step 1", "put back what is missing"]);
    // Without the first step, and with new numbers: the next step is impossible.
    let renumber = |lines: &[&str]| -> Vec<String> {
        let mut number = 0;
        let numbered = lines.iter().map(|line| {
            if line.starts_with(' ') {
                number += 1;
                let step = line.trim_start().split_once(' ').unwrap().1;
                format!("{number:>4} {step}")
            } else if line.starts_with("end") {
                format!("end {number}")
            } else {
                (*line).to_owned()
            }
        });
        numbered.collect()
    };
    let renumbered = renumber(&gap);
    let renumbered: Vec<&str> = renumbered.iter().map(String::as_str).collect();
    check(file("renumbered.trace", &renumbered), &[&at, "not enabled there", "put it back"]);
    // Without the step that violates the property.
    let last = lines.len() - 2;
    let short = renumber(&[&lines[..last], &lines[last + 1..]].concat());
    let short: Vec<&str> = short.iter().map(String::as_str).collect();
    let at = format!("line {last}: ");
    let said = "not \"renewal_after_own_release\" as the header says";
    check(file("short.trace", &short), &[&at, said, "put it back"]);
    // A trace without a violation.
    let no_header = |line: &&&str| !line.starts_with("breaks");
    let harmless: Vec<&str> = lines[..first + 2].iter().filter(no_header).copied().collect();
    let harmless: Vec<&str> = harmless.into_iter().chain(["end 2"]).collect();
    let at = format!("line {}: ", first + 1);
    check(file("harmless.trace", &harmless), &[&at, "break no property", "leasehold sim"]);
    // A file that is not a trace, and a trace with a wrong number of steps.
    check(file("garbage.trace", &["garbage"]), &["line 1: not a trace file"]);
    let mut wrong_end = lines.clone();
    *wrong_end.last_mut().unwrap() = "end 99";
    check(file("end.trace", &wrong_end), &["\"end 99\" after", "put them right"]);
}

#[test]
fn a_seed_without_a_violation_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    refused(folder.path(), &["shrink", "1"], 2, &["seed 1", "break no property", "leasehold sim"]);
    refused(folder.path(), &["shrink", "nowhere.trace"], 4, &["nowhere.trace"]);
    let seed = issue_158();
    fs::write(folder.path().join("file"), "content").unwrap();
    for option in ["--save", "--svg"] {
        let arguments = [&["shrink"], &seed[..], &[option, "file/x"]].concat();
        refused(folder.path(), &arguments, 4, &["cannot write file"]);
    }
}
