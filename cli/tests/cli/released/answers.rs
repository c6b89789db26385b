//! Checks that compare today's answers with lists of what a release has answered.

use std::fs;

use leasehold_failures::{LockFailure, former, is_same_name};
use leasehold_model::description::Description;
use leasehold_sim::DescribedLock;
use leasehold_world::{Scope, Settings};
use serde_json::{Value, json};

use super::compare::assert_read;
use super::{Stored, stored_paths};

/// The contents of each stored list with this name, and the folder of its release.
fn lists(file: &Stored<'_>, name: &str) -> Vec<(String, Value)> {
    let mut lists = Vec::new();
    for path in stored_paths().iter().filter(|path| path.ends_with(&format!("/{name}"))) {
        let list = Stored { root: file.root, path };
        lists.push((list.split().0.to_owned(), list.json()));
    }
    lists
}

/// Each command gives the exit code, findings and figures that the release gave.
pub(super) fn readings(list: &Stored<'_>) {
    for reading in list.json().as_array().unwrap() {
        let line = reading["command"].as_str().unwrap();
        eprintln!("  {line}");
        // The names of possible locks are shown only on request.
        let has_hidden_names = reading["output"]["possible_findings"].get(0).is_some();
        let option = if has_hidden_names { " --show-tokens" } else { "" };
        let (code, output) = list.ask(&format!("{line}{option}"));
        let mut reading = reading.clone();
        make_endless_keys_errors(&mut reading["output"]);
        if reading["code"] == 0 && code == 3 {
            // Earlier releases exited with 0 for a log that can hide a failure, or shows no lock.
            assert!(
                output["gaps"][0].is_string() || output["verdict"] == "no_locks_seen",
                "{output}"
            );
            reading["code"] = json!(3);
            reading["output"]["verdict"] = output["verdict"].clone();
        }
        assert_eq!(reading["code"], code, "{output}");
        assert_read(&reading["output"], &output);
    }
}

/// The releases only warned of a key without a TTL that keeps others out.
fn make_endless_keys_errors(output: &mut Value) {
    let findings = output.get_mut("findings").and_then(Value::as_array_mut);
    let mut more = 0;
    for finding in findings.into_iter().flatten().filter(|it| it["cause"] == "no_ttl") {
        finding["severity"] = json!("error");
        more += finding["count"].as_u64().unwrap();
    }
    if more > 0 {
        output["failures"] = json!(output["failures"].as_u64().unwrap() + more);
    }
}

/// A command of some [`readings`] names the file or its folder.
pub(super) fn has_reading(file: &Stored<'_>) {
    let mut named = Vec::new();
    for (release, readings) in lists(file, "readings.json") {
        for reading in readings.as_array().unwrap() {
            for word in reading["command"].as_str().unwrap().split(' ') {
                named
                    .push(word.strip_prefix("../").map_or(format!("{release}/{word}"), Into::into));
            }
        }
    }
    let folder = file.path.rsplit_once('/').unwrap().0;
    assert!(named.iter().any(|path| path == file.path || path == folder), "no reading has it");
}

/// Each description gives the model the settings that it gave in the release.
pub(super) fn scopes_of_descriptions(list: &Stored<'_>) {
    for (path, scope) in list.json().as_object().unwrap() {
        eprintln!("  {path}");
        let text = fs::read_to_string(list.root.join(path)).unwrap();
        let description: Description = text.parse().unwrap();
        assert_read(scope, &json!(released_settings(&description)));
    }
}

/// The settings of a description in the releases, which assumed the best about pauses and the end
/// of the work.
fn released_settings(description: &Description) -> Settings {
    let mut settings = description.with_faults();
    settings.faults.pauses = description.with_listed_faults().faults.pauses;
    settings.work_ends.take_if(|_| description.omits_end_of_work);
    settings
}

/// The digest of the first seeds of a stored description, with the settings of its release.
fn digest_of_description(list: &Stored<'_>, path: &str, seeds: u64) -> String {
    let description: Description =
        fs::read_to_string(list.root.join(path)).unwrap().parse().unwrap();
    let scope = Scope::new(released_settings(&description)).unwrap();
    let lock = DescribedLock { scope, skew: description.skew };
    format!("{:016x}", lock.campaign(0..seeds, 1, &|_| true).digest)
}

/// Whether some list of [`scopes_of_descriptions`] has the file.
pub(super) fn has_scope(file: &Stored<'_>) -> bool {
    lists(file, "descriptions.json").iter().any(|(_, scopes)| scopes.get(file.path).is_some())
}

/// Each name in a row, which users may have in their files, leads to the failure at its start.
pub(super) fn failure_names(list: &Stored<'_>) {
    for row in list.text().lines() {
        let id = row.split(", ").next().unwrap();
        assert!(LockFailure::named(id).is_some(), "{id}");
        for name in row.split(", ").filter(|name| !is_same_name(name, id)) {
            assert!(former::FAILURES.present(name).any(|present| present == id), "{name} in {row}");
        }
    }
}

/// Each row after the heading has a digest, and the command that gave it.
pub(super) fn digests(list: &Stored<'_>) {
    for row in list.text().lines().skip(1) {
        let (digest, line) = row.split_once(' ').unwrap();
        // The digest of the complete client covers every byte that it sends, which 0.1.7 has changed.
        if line.contains("--client") {
            continue;
        }
        if let ["sim", path, "--seeds", seeds] = Vec::from_iter(line.split(' '))[..] {
            let seeds = seeds.strip_prefix("0..").unwrap().parse().unwrap();
            assert_eq!(digest_of_description(list, path, seeds), digest, "{line}");
        } else {
            assert_eq!(list.ask(line).1["digest_hex"], digest, "{line}");
        }
    }
}

/// Each row after the heading has a digest, and the description of 0.1.1 that gave it.
pub(super) fn digests_of_descriptions(list: &Stored<'_>) {
    for row in list.text().lines().skip(1) {
        let (digest, name) = row.split_once(' ').unwrap();
        assert_eq!(digest_of_description(list, &format!("1d794d2/{name}"), 50), digest, "{name}");
    }
}

/// The plan of one `test` in the release's project file has the same finding on a real server.
pub(super) fn replay(list: &Stored<'_>, test: &str) {
    let stored = &list.json()[test];
    let (code, output) = list.ask(&format!("test {test} --quiet --replay plans/{test}.toml"));
    assert_eq!(stored["code"], code, "{output}");
    let mut hazards = output["hazards"].as_array().unwrap().iter();
    let hazard = hazards.find(|hazard| hazard["name"] == stored["hazard"]["name"]);
    assert_read(&stored["hazard"], hazard.unwrap_or_else(|| panic!("{output}")));
    // If the plan no longer fitted, all schedules would be played, and find the race too.
    let schedules = ["played", "lost_keys", "servers"].map(|name| &output["schedules"][name]);
    assert_eq!(stored["schedules"], json!(schedules));
}
