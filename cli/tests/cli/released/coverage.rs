//! A merge asks of stored results only the faults and situations that their release could simulate.

use serde_json::{Value, json};

use crate::files::Files;

/// The stored results, as if they had `seeds` seeds and all that their release could count.
fn complete_client_results(files: &Files, seeds: std::ops::Range<u64>) -> Value {
    let mut results: Value = files.read("client-results.json").parse().unwrap();
    results["seeds"] = json!(seeds);
    for (counter, absent) in [
        ("faults", "request_loss late_execution amnesia restricted busy"),
        (
            "situations",
            "denied occupied closed extend_failed lost unsettled stopped unreachable shutdown",
        ),
    ] {
        for name in absent.split(' ') {
            results["stats"][counter][name] = json!({ "times": 1, "first_seed": seeds.start });
        }
    }
    results
}

#[test]
fn results_of_the_complete_client_need_only_cover_what_their_release_simulated() {
    let files = Files::new();
    files.write("a.json", complete_client_results(&files, 0..1_000).to_string());
    files.write("b.json", complete_client_results(&files, 1_000..2_000).to_string());
    let merged = files.run("merge a.json b.json");
    assert_eq!(merged.code, 0, "{merged:?}");
    assert!(merged.stdout.contains("no violation was found"), "{merged:?}");

    // The sum has today's format, but still no build.
    files.write("sum.json", files.json("merge a.json b.json").1.to_string());
    assert_eq!(files.run("merge sum.json").code, 0);
}

#[test]
fn results_of_the_complete_client_must_cover_what_their_release_simulated() {
    let files = Files::new();
    let mut results = complete_client_results(&files, 0..1_000);
    results["stats"]["faults"].as_object_mut().unwrap().remove("busy");
    results["stats"]["situations"].as_object_mut().unwrap().remove("checked");
    files.write("a.json", results.to_string());
    let merged = files.run("merge a.json");
    let gaps = merged.stdout.lines().filter_map(|line| line.split_once("NOT COVERED: "));
    let gaps: Vec<&str> = gaps.map(|(_, what)| what).collect();
    assert_eq!((merged.code, gaps), (3, vec!["busy", "client checked after the faults"]));
}
