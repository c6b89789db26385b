//! For each format, a check that compares what the program has read with the file itself.

use std::fs;

use leasehold::Ticket;
use leasehold_failures::{LockFailure, former, is_same_name};
use leasehold_model::description::{Description, Severity};
use leasehold_program_tester::PlanFile;
use leasehold_world::Property;
use serde_json::{Value, json};

use super::compare::{assert_read, is_read_as, lost, without};
use super::{Stored, answers};

/// The texts in a list, which may be missing.
fn texts(list: &Value) -> impl Iterator<Item = &str> {
    list.as_array().into_iter().flatten().map(|item| item.as_str().unwrap())
}

/// The lines of a trace, without their numbers and comments.
fn steps_of(trace: &str) -> Value {
    let lines = trace.lines().map(|line| line.split('|').next().unwrap().trim());
    let numbered = lines.filter_map(|line| line.split_once(' '));
    let steps = numbered.filter(|(number, _)| number.parse::<u32>().is_ok());
    steps.map(|(_, step)| json!({ "step": step.trim() })).collect()
}

/// A trace is replayed with its settings and all its steps, and violates the property that it names.
pub(super) fn trace(file: &Stored<'_>) {
    let text = file.text();
    let header = |key| text.lines().find_map(|line| line.strip_prefix(key));
    let (_, replayed) = file.ask(&format!("replay {}", file.name()));
    let scope: Value = header("scope ").unwrap().parse().unwrap();
    let stored = json!({ "unit": header("unit "), "scope": scope, "steps": steps_of(&text) });
    assert_read(&stored, &replayed);
    if let Some(name) = header("breaks ") {
        let verdict = Property::stored_as(name).unwrap().verdict();
        let broken = replayed["broken"].as_array().unwrap();
        assert!(broken.iter().any(|it| it["verdict"] == verdict), "{name}: {broken:?}");
    }
}

/// The search has every setting of the file.
pub(super) fn settings(file: &Stored<'_>) {
    let (_, result) = file.ask(&format!("check --settings {}", file.name()));
    assert_read(&file.json(), &result["verdicts"][0]["settings"]);
}

/// Every name in the file is that of a failure, and its first verdict on a small search is met.
pub(super) fn expected_verdicts(file: &Stored<'_>) {
    let stored = file.json();
    let cases = stored.as_array().unwrap();
    for name in cases.iter().flat_map(|case| case["breaks"].as_object().unwrap().keys()) {
        assert!(former::FAILURES.find(name, LockFailure::named).is_some(), "{name}");
    }
    let is_detached =
        |case: &&Value| case["case"].as_str().unwrap().ends_with("/detached/touch/fifo");
    let states = |case: &&Value| case["states"].as_u64();
    let case = cases.iter().filter(is_detached).min_by_key(states).unwrap();
    let name = case["case"].as_str().unwrap();
    let (_, result) = file.ask(&format!(
        "check --scope {} --lifecycle detached --extend touch --transport fifo --expected {}",
        name.split('/').next().unwrap(),
        file.name()
    ));
    let mut verdicts = result["verdicts"].as_array().unwrap().iter();
    let states = &verdicts.find(|verdict| verdict["case"] == name).unwrap()["states"];
    // A correction of the model in 0.1.1 has changed some numbers of states, but no verdict.
    let about_case = texts(&result["mismatches"]).filter(|it| it.starts_with(&format!("{name}: ")));
    let mut expected = Vec::new();
    if *states != case["states"] {
        expected.push(format!("expected {}", case["states"]));
    }
    let ends = Vec::from_iter(about_case.map(|it| it.rsplit(", ").next().unwrap()));
    assert_eq!(ends, expected, "{}", result["mismatches"]);
}

/// A plan of `sim --client` is valid, and is written again with every field.
pub(super) fn client_plan(file: &Stored<'_>) {
    let plan: leasehold_client_sim::Plan = serde_json::from_str(&file.text()).unwrap();
    plan.validate().unwrap();
    assert_read(&file.json(), &json!(plan));
}

/// Merges the file alone, with these options. A second shard must also be complete together with the first.
fn merge(file: &Stored<'_>, options: &str) -> Value {
    let name = file.name();
    if let Some(campaign) = name.strip_suffix("-shard-2.json") {
        let (_, whole) = file.ask(&format!("merge {name} {campaign}-shard-1.json"));
        assert_eq!(whole["truncated"], false, "{whole}");
    }
    file.ask(&format!("merge {name}{options}")).1
}

/// The seeds, digest and counts of a campaign come out of a merge as they went in.
pub(super) fn results_of_sim(file: &Stored<'_>) {
    let merged = merge(file, "");
    let stored = file.json();
    for field in ["options", "seeds", "failed", "stats", "build", "version", "file"] {
        if let Some(value) = stored.get(field) {
            assert_read(&json!({ field: value }), &merged);
        }
    }
    let digest = match stored["digest"].as_u64() {
        Some(number) => json!(format!("{number:016x}")),
        None => stored["digest"].clone(),
    };
    assert_eq!(merged["digest_hex"], digest);
}

/// The verdicts of a shard come out of a merge as they went in, and so do the counterexamples that a merge saves.
pub(super) fn results_of_check(file: &Stored<'_>) {
    let folder = format!("saved-{}", file.name());
    let merged = merge(file, &format!(" --save {folder}"));
    let stored = file.json();
    let verdicts = stored["verdicts"].as_array().unwrap().iter();
    // JSON rounds the last digit of a time.
    let verdicts = Value::from_iter(verdicts.map(|it| without(it.clone(), &["seconds"])));
    assert_read(&verdicts, &merged["verdicts"]);

    let entries = fs::read_dir(file.root.join(file.split().0).join(folder)).into_iter().flatten();
    let paths = entries.map(|entry| entry.unwrap().path());
    let paths = paths.filter(|path| path.extension().is_some_and(|end| end == "trace"));
    let saved = Vec::from_iter(paths.map(|path| steps_of(&fs::read_to_string(path).unwrap())));
    let of_cases = stored["traces"].as_object().unwrap().values();
    let traces = of_cases.flat_map(|of_case| of_case.as_object().unwrap().values());
    let traces = Vec::from_iter(traces.map(|trace| steps_of(trace.as_str().unwrap())));
    assert_eq!(saved.is_empty(), traces.is_empty());
    for steps in &saved {
        assert!(traces.iter().any(|stored| lost(stored, steps).is_empty()), "{steps}");
    }
}

/// A plan of `test` is written again with every field and word.
pub(super) fn plan_of_test(file: &Stored<'_>) {
    let read: PlanFile = file.text().parse().unwrap();
    let written =
        PlanFile::new(read.hazard, read.nodes, &read.lock, read.work.as_deref(), &read.plan())
            .for_service(read.service_time)
            .with_patience(read.patience);
    let mut stored = without(file.toml(), &["version"]);
    // Users may write a fault in capitals, and may name the first copy, which is the default.
    let as_written = |fault: &str| fault.trim_end_matches(" c1").to_lowercase();
    stored["faults"] = texts(&stored["faults"]).map(as_written).collect();
    assert_read(&stored, &toml::from_str(&written.to_string()).unwrap());
}

/// A project file has all its tests. Its parser refuses a field or a value that it cannot use.
pub(super) fn project(file: &Stored<'_>) {
    let refused = file.run(&format!("test missing --project {}", file.name()));
    let words = Vec::from_iter(refused.stderr.split([' ', '\n', ',', '.']));
    for test in file.toml()["test"].as_object().unwrap().keys() {
        assert!(words.contains(&test.as_str()), "{test}: {refused:?}");
    }
}

/// A description has its faults and its rules. [`answers::scopes_of_descriptions`] compares the other fields.
pub(super) fn description(file: &Stored<'_>) {
    assert!(answers::has_scope(file), "no descriptions.json has it");
    let description: Description = file.text().parse().unwrap();
    let stored = file.toml();
    for name in texts(&stored["faults"]) {
        let mut faults = description.faults.iter().chain(&description.connection_faults);
        assert!(faults.any(|fault| is_read_as(name, fault.name())), "{name}");
    }
    assert_eq!(Vec::from_iter(texts(&stored["not_observed"])), description.not_observed);
    assert_eq!(description.has_assumed_values(), texts(&stored["assumed"]).count() > 0);
    for name in texts(&stored["properties"]["deny"]) {
        assert!(description.policy.denied.contains(&Property::stored_as(name).unwrap()), "{name}");
    }
    let cautions = [description.cautions(), description.allowed_cautions()].concat();
    for name in texts(&stored["found"]) {
        let is_accepted = texts(&stored["properties"]["allow"]).any(|it| it == name);
        assert!(
            is_accepted || cautions.iter().any(|caution| caution.text.contains(name)),
            "{name}"
        );
    }
    for name in texts(&stored["properties"]["allow"]) {
        let is_allowed = match Property::stored_as(name) {
            Some(property) => description.policy.severity(property) == Severity::Allowed,
            // No property stands for such a failure, so only the list `found` can have it.
            None if LockFailure::named(name).is_some() => {
                texts(&stored["found"]).any(|it| it == name)
            }
            None => description.allowed_cautions().iter().any(|it| is_same_name(&it.id(), name)),
        };
        assert!(is_allowed, "{name}");
    }
}

/// Each ticket is written as it was read.
pub(super) fn tickets(file: &Stored<'_>) {
    for text in file.text().lines() {
        assert_eq!(text.parse::<Ticket>().unwrap().to_string(), text);
    }
}

/// The value of a key names its holder.
pub(super) fn label(file: &Stored<'_>) {
    let text = file.text();
    let value = text.trim_end();
    let server = leasehold_tests::Server::start();
    server.query::<()>(&["SET", "job", value, "PX", "600000"]);
    let (_, status) = file.ask(&format!("status --node {} --key job", server.url()));
    assert_eq!(status["label"], value.split_once(":leasehold-label-1:").unwrap().1);
}
