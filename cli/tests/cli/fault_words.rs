//! A fault has one word in all commands. The manual lists the words, and where they are accepted.

use std::collections::BTreeSet;

use leasehold_model::description;
use leasehold_world::Faults;
use serde_json::json;

use crate::files::Files;

/// The faults that the manual lists for a place, each with its earlier word there.
fn listed(place: &str) -> Vec<(&'static str, Option<&'static str>)> {
    let page = include_str!("../../../docs/internals/methods.md");
    let table = page.split_once("| earlier words |\n").unwrap().1.split_once("\n\n").unwrap().0;
    let row = |line: &'static str| {
        let cells: Vec<_> = line.split('|').map(str::trim).collect();
        let earlier = cells[4].split_once(&format!("{place}: `"));
        let earlier = earlier.and_then(|(_, rest)| rest.split('`').next());
        cells[3].contains(place).then(|| (cells[1].trim_matches('`'), earlier))
    };
    let rows: Vec<_> = table.lines().filter_map(row).collect();
    assert!(!rows.is_empty(), "{place}");
    rows
}

#[test]
fn the_manual_has_the_faults_of_descriptions_and_profiles() {
    let words = |place| listed(place).into_iter().map(|(word, _)| word).collect::<BTreeSet<_>>();
    assert_eq!(words("description"), description::Fault::ALL.map(description::Fault::name).into());
    assert_eq!(words("profile"), leasehold_sim::Fault::ALL.map(leasehold_sim::Fault::name).into());
}

#[test]
fn settings_take_the_words_and_are_written_with_the_earlier_ones() {
    for (word, earlier) in listed("settings") {
        let faults: Faults = serde_json::from_value(json!({ word: 2 })).unwrap();
        assert_eq!(json!(faults)[earlier.unwrap()], 2, "{word}");
    }
}

#[test]
fn a_trace_with_the_words_has_the_same_steps() {
    let files = Files::new();
    let states = || {
        let (code, mut replayed) = files.json("replay faults.trace");
        for step in replayed["steps"].as_array_mut().unwrap() {
            assert!(step["step"].take().is_string(), "{step}");
        }
        (code, replayed)
    };
    let before = states();
    files.edit("faults.trace", "crash n0 keep", "crash n0");
    files.edit("faults.trace", "crash n0 lose", "amnesia n0");
    files.edit("faults.trace", "forget n0", "scripts n0");
    files.edit("faults.trace", "refuse c0", "refusal c0");
    assert_eq!(states(), before);
}

#[test]
#[cfg(feature = "servers")]
fn client_runs_and_rules_take_the_words() {
    for (word, earlier) in listed("client run") {
        let kind: leasehold_client_sim::FaultKind = serde_json::from_value(json!(word)).unwrap();
        assert_eq!(json!(kind), earlier.unwrap_or(word));
    }
    for (word, earlier) in listed("rule") {
        for word in earlier.into_iter().chain([word]) {
            format!("{word} 5ms").parse::<leasehold_test_servers::proxy::Rule>().unwrap();
        }
    }
}
