//! A fault has one word in all commands. The manual lists the words, and where they are accepted.

use std::collections::BTreeSet;

use leasehold_model::description;
use leasehold_world::Faults;
use serde_json::json;
use strum::VariantArray;

use crate::files::Files;

/// The faults that the manual lists for a place.
fn listed(place: &str) -> BTreeSet<&'static str> {
    let page = include_str!("../../../docs/internals/methods.md");
    let table = page.split_once("| what happens | places |\n").unwrap().1;
    let row = |line: &'static str| {
        let cells: Vec<_> = line.split('|').map(str::trim).collect();
        cells[3].contains(place).then(|| cells[1].trim_matches('`'))
    };
    let words: BTreeSet<_> = table.split_once("\n\n").unwrap().0.lines().filter_map(row).collect();
    assert!(!words.is_empty(), "{place}");
    words
}

#[test]
fn the_manual_has_the_faults_of_descriptions_and_profiles() {
    let of_descriptions = description::Fault::VARIANTS.iter().map(|fault| fault.name());
    assert_eq!(listed("description"), of_descriptions.collect());
    let of_profiles = leasehold_sim::Fault::VARIANTS.iter().map(|fault| fault.name());
    assert_eq!(listed("profile"), of_profiles.collect());
}

#[test]
fn settings_are_read_and_written_with_the_words() {
    for word in listed("settings") {
        let faults: Faults = serde_json::from_value(json!({ word: 2 })).unwrap();
        assert_eq!(json!(faults)[word], 2, "{word}");
    }
}

#[test]
fn a_stored_trace_is_replayed_with_the_words() {
    let files = Files::new();
    let stored = files.json("replay faults.trace");
    files.edit("faults.trace", "crash n0 keep", "crash n0");
    files.edit("faults.trace", "crash n0 lose", "amnesia n0");
    files.edit("faults.trace", "forget n0", "scripts n0");
    files.edit("faults.trace", "refuse c0", "refusal c0");
    files.edit("faults.trace", "\"crashes_losing\"", "\"amnesia\"");
    assert_eq!(files.json("replay faults.trace"), stored);
    let steps = stored.1["steps"].as_array().unwrap();
    assert!(steps.iter().any(|step| step["step"] == "amnesia n0"), "{steps:?}");
}

#[test]
#[cfg(feature = "servers")]
fn client_runs_and_rules_take_the_words() {
    for word in listed("client run") {
        let kind: leasehold_client_sim::FaultKind = serde_json::from_value(json!(word)).unwrap();
        assert_eq!(json!(kind), word);
    }
    for word in listed("rule") {
        format!("{word} 5ms").parse::<leasehold_test_servers::proxy::Rule>().unwrap();
    }
}
