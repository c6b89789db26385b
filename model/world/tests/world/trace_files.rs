//! A trace file is either read exactly or rejected with the number of the wrong line.
#![allow(
    clippy::unwrap_used,
    clippy::panic,
    clippy::wildcard_enum_match_arm,
    reason = "these are tests"
)]

use std::fs;
use std::path::{Path, PathBuf};

use leasehold_world::{Property, ReplayError, Trace, TraceError, replay};
use proptest::prelude::*;

/// The counterexamples in the repository, with their file names.
fn files() -> Vec<(String, String)> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../reports/counterexamples");
    let mut paths: Vec<PathBuf> = fs::read_dir(folder)
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.extension().is_some_and(|kind| kind == "trace"))
        .collect();
    paths.sort();
    assert!(!paths.is_empty());
    let name = |path: &Path| path.file_name().unwrap().to_string_lossy().into_owned();
    paths.iter().map(|path| (name(path), fs::read_to_string(path).unwrap())).collect()
}

fn parsed(text: &str) -> Result<Trace, TraceError> {
    text.parse()
}

/// The number of the first line with a step, starting at 1.
fn first_step(text: &str) -> usize {
    text.lines().position(|line| line.trim_start().starts_with("1 ")).unwrap() + 1
}

fn lines(text: &str) -> Vec<String> {
    text.lines().map(str::to_owned).collect()
}

/// Renumbers the steps, as a careful user would after an edit.
fn renumbered(lines: &[String]) -> String {
    let mut count = 0;
    let mut text = String::new();
    for line in lines {
        let rest = line.trim_start().trim_start_matches(|c: char| c.is_ascii_digit());
        if rest.len() < line.trim_start().len() && rest.starts_with(' ') {
            count += 1;
            text += &format!("{count:>4}{rest}\n");
        } else if line.starts_with("end ") {
            text += &format!("end {count}\n");
        } else {
            text += &format!("{line}\n");
        }
    }
    text
}

#[test]
fn reading_and_writing_keeps_the_text() {
    for (name, text) in files() {
        let trace = parsed(&text).unwrap_or_else(|error| panic!("{name}: {error}"));
        assert_eq!(trace.to_string(), text, "{name}");
        assert_eq!(parsed(&trace.to_string()), Ok(trace), "{name}");
        assert_eq!(renumbered(&lines(&text)), text, "{name}: the test's own renumbering");
    }
}

#[test]
#[ignore = "slow"]
fn a_truncated_file_is_rejected() {
    for (name, text) in files() {
        let whole = parsed(&text).unwrap();
        for at in (0..text.len()).filter(|&at| text.is_char_boundary(at)) {
            match parsed(&text[..at]) {
                // Only the last line break is missing.
                Ok(trace) => {
                    assert_eq!(trace, whole, "{name} cut at {at}");
                    assert_eq!(at, text.len() - 1, "{name}");
                }
                Err(error) => {
                    let error = error.to_string();
                    assert!(error.contains("line "), "{name} cut at {at}: {error}");
                }
            }
        }
    }
}

#[test]
fn a_missing_end_is_reported() {
    for (name, text) in files() {
        let all = lines(&text);
        for kept in first_step(&text) - 1..all.len() {
            let error = parsed(&all[..kept].join("\n")).unwrap_err();
            assert_eq!(error, TraceError::CutShort { lines: kept }, "{name}");
            assert!(error.to_string().contains(&format!("after line {kept} ")), "{name}: {error}");
        }
    }
}

#[test]
fn other_versions_are_rejected() {
    for (_, text) in files() {
        for version in ["0", "2", "10", "1.0", "", "one", "-1"] {
            let other =
                text.replacen("leasehold trace 1", &format!("leasehold trace {version}"), 1);
            let error = parsed(&other).unwrap_err();
            assert_eq!(error, TraceError::Version { line: 1, version: version.to_owned() });
            assert!(error.to_string().starts_with("line 1: trace version"), "{error}");
        }
    }
}

#[test]
fn a_removed_step_is_reported() {
    for (name, text) in files() {
        let all = lines(&text);
        let first = first_step(&text);
        for at in first..all.len() {
            let mut fewer = all.clone();
            fewer.remove(at - 1);
            let error = parsed(&fewer.join("\n")).unwrap_err();
            let is_last = at == all.len() - 1;
            match error {
                TraceError::Numbering { line, wanted, .. } => {
                    assert_eq!((line, wanted), (at, at - first + 1), "{name}");
                }
                TraceError::WrongEnd { line, .. } => assert!(is_last && line == at, "{name}"),
                other => panic!("{name} without line {at}: {other}"),
            }
        }
    }
}

#[test]
fn two_swapped_steps_are_reported() {
    for (name, text) in files() {
        let all = lines(&text);
        for at in first_step(&text)..all.len() - 1 {
            let mut swapped = all.clone();
            swapped.swap(at - 1, at);
            let error = parsed(&swapped.join("\n")).unwrap_err();
            assert!(matches!(error, TraceError::Numbering { line, .. } if line == at), "{name}");
        }
    }
}

/// After a step is removed and the rest is renumbered, a later step is impossible, or the violation
/// is a different one.
#[test]
fn a_removed_and_renumbered_step_never_shows_the_same_violation() {
    for (name, text) in files() {
        let all = lines(&text);
        let whole = parsed(&text).unwrap();
        for at in first_step(&text)..all.len() {
            let mut fewer = all.clone();
            fewer.remove(at - 1);
            let trace = parsed(&renumbered(&fewer)).unwrap();
            assert_eq!(trace.steps.len(), whole.steps.len() - 1);
            match replay(&trace) {
                Err(ReplayError::NotEnabled { line, .. }) => assert!(line >= at, "{name}"),
                Err(other) => panic!("{name} without line {at}: {other}"),
                Ok(replayed) => {
                    let property = whole.breaks.unwrap();
                    let same = (whole.steps.len(), property);
                    assert!(!replayed.broken.contains(&same), "{name} without line {at}");
                }
            }
        }
    }
}

#[test]
fn a_garbage_line_is_reported() {
    for (name, text) in files() {
        let all = lines(&text);
        for at in 1..=all.len() {
            for garbage in ["garbage", "?", "\u{0}", "0  tick c0", "999 tick c0"] {
                let mut more = all.clone();
                more.insert(at - 1, garbage.to_owned());
                let error = parsed(&more.join("\n")).unwrap_err().to_string();
                assert!(error.starts_with(&format!("line {at}: ")), "{name} line {at}: {error}");
            }
        }
        let after = format!("{text}garbage\n");
        let line = all.len() + 1;
        let error = parsed(&after).unwrap_err();
        assert_eq!(error, TraceError::AfterEnd { line, text: "garbage".to_owned() });
    }
}

#[test]
fn an_unknown_step_is_reported_in_the_replay() {
    for (name, text) in files() {
        let all = lines(&text);
        let first = first_step(&text);
        for at in first..all.len() {
            let mut other = all.clone();
            other[at - 1] = format!("{:>4}  dance c0 n0", at - first + 1);
            let error = replay(&parsed(&other.join("\n")).unwrap()).unwrap_err();
            assert!(matches!(&error, ReplayError::Step { line, .. } if *line == at), "{name}");
            let message = error.to_string();
            assert!(message.starts_with(&format!("line {at}: \"dance\"")), "{name}: {message}");
        }
    }
}

#[test]
fn missing_and_wrong_headers_are_reported() {
    let text = include_str!(
        "../../../../reports/counterexamples/hazards-detached-touch-fifo-renewal_after_own_release.trace"
    );
    let with = |from: &str, to: &str| parsed(&text.replacen(from, to, 1)).unwrap_err().to_string();
    assert!(with("unit ticks", "ticks").starts_with("line 2: "));
    assert!(with("scope {", "scope ").starts_with("line 3: the scope is malformed"));
    assert!(with("\"ttl\"", "\"tll\"").contains("tll"));
    assert!(with("\"touch\"", "\"poke\"").starts_with("line 3: "));
    assert!(with("\"ttl\":6", "\"ttl\":0").starts_with("line 3: TTL 0: it must"));
    assert!(with("breaks renewal", "breaks some").starts_with("line 4: "));
    assert!(with("\nend ", "\nend 1").contains("some are missing or added"));
    let error = with("unit ticks", "unit moons");
    assert!(error.starts_with("line 2: ") && error.contains("\"moons\""), "{error}");
}

/// A real trace file with a part replaced.
fn damaged() -> impl Strategy<Value = String> {
    let piece = prop_oneof![
        any::<String>(),
        "[ 0-9a-z#|{}\",:\n-]{0,20}",
        Just("breaks renewal_recreates_key\n".to_owned()),
        Just("seed 7\n".to_owned()),
        Just("end 3\n".to_owned()),
    ];
    (prop::sample::select(files()), any::<prop::sample::Index>(), 0usize..40, piece).prop_map(
        |((_, text), at, length, piece)| {
            let characters: Vec<char> = text.chars().collect();
            let at = at.index(characters.len());
            let end = (at + length).min(characters.len());
            let before: String = characters[..at].iter().collect();
            let after: String = characters[end..].iter().collect();
            before + &piece + &after
        },
    )
}

proptest! {
    #[test]
    fn any_text_is_rejected_without_panic(text in any::<String>()) {
        prop_assert!(parsed(&text).is_err());
    }

    #[test]
    fn any_text_after_the_first_line_is_read_without_panic(rest in "(?s).{0,200}") {
        let _ = parsed(&format!("leasehold trace 1\n{rest}"));
    }

    #[test]
    fn a_damaged_file_is_read_exactly_or_rejected_with_the_line(text in damaged()) {
        match parsed(&text) {
            Err(error) => prop_assert!(error.to_string().contains("line "), "{}", error),
            Ok(trace) => {
                prop_assert_eq!(parsed(&trace.to_string()).map(|again| again.to_string()),
                    Ok(trace.to_string()));
                if let Err(error) = replay(&trace) {
                    let message = error.to_string();
                    let size = matches!(error, ReplayError::Size { .. });
                    prop_assert!(size || message.starts_with("line "), "{}", message);
                }
            }
        }
    }
}

/// The renewal meets another client's key at n1, and the release is reported before the renewal is.
#[test]
fn a_renewal_that_has_met_a_rival_is_no_stray_message_after_the_release() {
    let trace = parsed(
        r#"leasehold trace 1
unit us
scope {"lifecycle":"detached","nodes":2,"ttl":8000000,"renew_every":3000000,"node_timeout":400000,"roles":[{"starts":1,"renewals":1,"stops":true},{"starts":1}]}
1  start c0
2  run c0 n1 #0
3  run c0 n0 #0
4  reply c0 n0 #0
5  reply c0 n1 #0
6  advance n 3000000 3000000 c 3000000 3000000
7  choose c0
8  start c1
9  stop c0
10  unlock c0
11  run c0 n1 #0
12  reply c0 n1 #0
13  run c1 n1 #0
14  send c0
15  run c0 n0 #0
16  run c0 n0 #1
17  run c0 n1 #0
18  reply c0 n1 #0
19  reply c0 n0 #0
20  reply c0 n0 #0
end 20"#,
    );
    let replayed = replay(&trace.unwrap()).unwrap();
    assert!(replayed.frames[19].line.note.contains("lock already taken"));
    let broken: Vec<&str> = replayed.broken.iter().map(|(_, property)| property.name()).collect();
    assert_eq!(broken, ["renewal_after_stop", "release_overtakes_renewal", "report_after_stop"]);
}

#[test]
fn a_broken_contract_is_a_violation_that_names_its_clause() {
    let text = r#"leasehold trace 1
unit ticks
scope {"nodes":3,"ttl":4,"roles":[{"starts":1}],"mutant":"quorum-less-one"}
1 start c0
2 run c0 n0 #0
3 reply c0 n0 #0
end 3"#;
    let mut trace: Trace = text.parse().unwrap();
    // The wrong quorum stays in the configuration, as it would after a regression.
    trace.scope.mutant = None;
    let replayed = replay(&trace).unwrap();
    assert!(replayed.broken.contains(&(3, Property::Contract)));
    assert!(replayed.frames[2].line.note.contains("VIOLATES the clause"));
}
