//! Checks that the committed counterexamples, diagrams and tables in `reports` are correct.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use leasehold_model::scopes::{Overrides, ScopeName};
use leasehold_protocol::Mutant;
use leasehold_tests::binary;
use leasehold_world::{Lifecycle, Property, Settings, Trace, replay};

fn reports() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../reports")
}

/// The counterexamples of `leasehold check`, each with its file name.
fn counterexamples() -> Vec<(String, Trace)> {
    traces_in("counterexamples")
}

fn traces_in(folder: &str) -> Vec<(String, Trace)> {
    let mut files: Vec<PathBuf> = fs::read_dir(reports().join(folder))
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.extension().is_some_and(|kind| kind == "trace"))
        .collect();
    files.sort();
    let read = |path: PathBuf| {
        let name = path.file_name().unwrap().to_string_lossy().into_owned();
        let trace = fs::read_to_string(&path).unwrap().parse();
        (name.clone(), trace.unwrap_or_else(|error| panic!("{name}: {error}")))
    };
    files.into_iter().map(read).collect()
}

#[test]
fn every_counterexample_violates_its_property_with_its_last_step() {
    let all = counterexamples();
    assert!(all.len() >= 20, "{} counterexamples", all.len());
    for (name, trace) in all.into_iter().chain(traces_in("mutants")) {
        let replayed = replay(&trace).unwrap_or_else(|error| panic!("{name}: {error}"));
        let property = trace.breaks.unwrap_or_else(|| panic!("{name} names no property"));
        let broke = replayed.broken.iter().find(|(_, broken)| *broken == property);
        assert_eq!(broke, Some(&(trace.steps.len(), property)), "{name}: {:?}", replayed.broken);
        for (frame, line) in replayed.frames.iter().zip(&trace.steps) {
            assert_eq!(frame.line, *line, "{name}: the note does not describe the step");
        }
    }
}

#[test]
fn every_mutant_has_a_counterexample_and_a_table_row() {
    let table = fs::read_to_string(reports().join("mutants.md")).unwrap();
    let traces = traces_in("mutants");
    for mutant in Mutant::all() {
        let name = format!("{}.trace", mutant.name());
        let (_, trace) = traces.iter().find(|(known, _)| *known == name).unwrap();
        assert_eq!(trace.scope.settings().mutant.as_deref(), Some(mutant.name()));
        let is_row = |line: &str| {
            line.starts_with(&format!("| {} |", mutant.name()))
                && line.contains(&format!(" | {} | ", trace.steps.len()))
        };
        assert!(table.lines().any(is_row), "{name}");
    }
}

/// Simulates the seeds again and compares the results with the table.
#[test]
#[ignore = "slow"]
fn every_mutant_is_killed_by_the_seed_in_the_table() {
    let table = fs::read_to_string(reports().join("mutants.md")).unwrap();
    let head = "| mutant | profile | transport | seeds | violated property |\n";
    let (_, rows) = table.split_once(head).unwrap();
    let rows: Vec<&str> = rows.lines().skip(1).take_while(|line| line.starts_with('|')).collect();
    let expected: Vec<String> = leasehold_sim::mutant_campaigns()
        .iter()
        .map(|trial| {
            let kill = trial.find_kill(0..10_000).unwrap_or_else(|| panic!("{trial:?}"));
            let (name, options) = (trial.mutant.name(), trial.options);
            let (seeds, property) = (kill.seed + 1, kill.property.name());
            let (profile, transport) = (options.profile, options.transport);
            format!("| {name} | {profile} | {transport} | {seeds} | {property} |")
        })
        .collect();
    assert_eq!(rows, expected);
}

/// The traces whose pictures are committed although no page links them. `.gitignore` names them too.
const GOLDEN: [&str; 2] =
    ["exclusion-detached-touch-fifo-renewal_after_own_release.trace", "deny-without-release.trace"];

#[test]
#[ignore = "slow"]
fn every_trace_can_be_drawn_and_the_committed_diagrams_are_up_to_date() {
    let directory = tempfile::tempdir().unwrap();
    let mut golden = Vec::new();
    for folder in ["counterexamples", "mutants", "topologies"] {
        for (name, _) in traces_in(folder) {
            let path = reports().join(folder).join(&name);
            let current = directory.path().join(&name);
            let args = [path.as_os_str(), "--svg".as_ref(), current.as_os_str()];
            let output = Command::new(binary()).arg("replay").args(args).output().unwrap();
            assert_eq!(output.status.code(), Some(1), "{name}: {output:?}");
            let current = fs::read_to_string(current).unwrap();
            roxmltree::Document::parse(&current).unwrap_or_else(|error| panic!("{name}: {error}"));

            let is_golden = GOLDEN.contains(&name.as_str());
            if is_golden || folder == "topologies" {
                let committed = fs::read_to_string(path.with_extension("svg")).unwrap();
                assert!(committed == current, "the picture of {name} is out of date");
            }
            if is_golden {
                golden.push(name);
            }
        }
    }
    assert_eq!(golden, GOLDEN);
}

/// The tutorial's picture is drawn by hand. Each of its parts names the step that it stands for.
#[test]
fn the_picture_in_the_readme_follows_the_shrunk_trace() {
    let trace = "counterexamples/hazards-detached-touch-fifo-renewal_after_own_release.trace";
    let output = Command::new(binary()).arg("shrink").arg(reports().join(trace)).output().unwrap();
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    let printed = String::from_utf8(output.stdout).unwrap();
    let printed = printed.split_whitespace().collect::<Vec<_>>().join(" ");
    let picture = fs::read_to_string(reports().join("../docs/issue-158.svg")).unwrap();
    let picture = roxmltree::Document::parse(&picture).unwrap();
    let steps = picture.descendants().filter_map(|node| node.attribute("data-step"));
    let places: Vec<usize> = steps.map(|step| printed.find(step).expect(step)).collect();
    assert!(places.len() == 5 && places.is_sorted(), "{places:?}");
}

#[test]
fn the_file_name_contains_the_lifecycle_and_the_property() {
    for (name, trace) in counterexamples() {
        let settings = trace.scope.settings();
        let property = trace.breaks.map_or("", Property::name);
        assert!(name.ends_with(&format!("-{property}.trace")), "{name}");
        for part in [&settings.lifecycle, &settings.extend, &settings.transport] {
            assert!(name.contains(&format!("-{part}-")), "{name} lacks {part}");
        }
    }
}

#[test]
fn the_lifecycle_joined_has_no_counterexample_within_its_assumptions() {
    let cases = ScopeName::Ci.cases(Overrides::default());
    let beyond: Vec<&Settings> =
        cases.iter().filter(|case| case.beyond).map(|case| &case.settings).collect();
    for (name, trace) in counterexamples() {
        let settings = trace.scope.settings();
        let broken_on_purpose = settings.mutant.is_some() || beyond.contains(&settings);
        assert!(trace.scope.lifecycle != Lifecycle::Joined || broken_on_purpose, "{name}");
    }
}

#[test]
fn the_verdict_tables_contain_every_lifecycle_and_every_counterexample() {
    let read = |name: &str| fs::read_to_string(reports().join(name)).unwrap();
    let verdicts = read("verdicts.md") + &read("ci.md");
    // The tables contain no-break spaces between a violation and its number.
    let verdicts = verdicts.replace('\u{a0}', " ");
    for lifecycle in Lifecycle::ALL {
        assert!(verdicts.contains(&format!("| {lifecycle} |")), "{lifecycle}");
    }
    for (name, trace) in counterexamples() {
        let settings = trace.scope.settings();
        // The row of the case contains the number of steps.
        let is_row = |line: &&str| {
            let case = format!("| {} | {} | ", settings.extend, settings.transport);
            let length = |end: &str| line.contains(&format!(" {}{end}", trace.steps.len()));
            line.contains(&case) && (length(",") || length(" |"))
        };
        assert!(verdicts.lines().any(|line| is_row(&line)), "{name}");
    }
}
