//! The `--json` outputs keep the fields of all releases and their types. `released/json-fields.txt`
//! lists those of db5fa1c, and the folder of each later release has the ones that it added.

use std::collections::BTreeSet;
use std::fs;
use std::io::{BufRead, BufReader};

use leasehold_tests::command::command;
use leasehold_tests::{servers, signal, urls};
use serde_json::{Value, json};

use crate::released_files::Files;

const FIELDS: [&str; 8] = [
    include_str!("../released/json-fields.txt"),
    include_str!("../released/b36f5d9/json-fields.txt"),
    include_str!("../released/1d794d2/json-fields.txt"),
    include_str!("../released/d72e991/json-fields.txt"),
    include_str!("../released/dfb613dc/json-fields.txt"),
    include_str!("../released/26d07f72/json-fields.txt"),
    include_str!("../released/726dfce2/json-fields.txt"),
    include_str!("../released/d8daf8d1/json-fields.txt"),
];

/// Each command line with its fields. A line is repeated if a later release added fields.
fn sections() -> impl Iterator<Item = (&'static str, &'static str)> {
    let sections = FIELDS.into_iter().flat_map(|list| list.split("\n$ ").skip(1));
    sections.map(|section| section.split_once('\n').unwrap())
}

fn type_of(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "boolean",
        Value::Number(number) if number.is_f64() => "float",
        Value::Number(_) => "integer",
        Value::String(_) => "string",
        Value::Array(_) => "array",
        Value::Object(_) => "object",
    }
}

fn children<'a>(value: &'a Value, name: &str) -> Vec<&'a Value> {
    match (value, name) {
        (Value::Array(items), "*") => items.iter().collect(),
        (Value::Object(fields), "*") => fields.values().collect(),
        _ => value.get(name).into_iter().collect(),
    }
}

/// The fields that are missing in `output` or have another type.
fn changes(fields: &str, output: &Value) -> Vec<String> {
    let mut changes = Vec::new();
    for (parent, fields) in fields.lines().filter_map(|line| line.split_once(' ')) {
        for (name, types) in fields.split(' ').map(|field| field.split_once(':').unwrap()) {
            let path = format!("{parent}{name}");
            let values = path.split('/').skip(1).fold(vec![output], |values, name| {
                values.into_iter().flat_map(|value| children(value, name)).collect()
            });
            let found: Vec<&str> = values.into_iter().map(type_of).collect();
            if found.is_empty() || !found.iter().all(|it| types.contains(it)) {
                changes.push(format!("{path} was {types}, and is {found:?}"));
            }
        }
    }
    changes
}

/// Asserts that `output` has the fields that are listed for the command `line`.
pub(crate) fn assert_released_fields(line: &str, output: &Value) {
    let listed = sections().filter(|(listed, _)| *listed == line);
    let fields: Vec<&str> = listed.map(|(_, fields)| fields).collect();
    assert!(!fields.is_empty(), "no fields are listed for {line}");
    assert_eq!(changes(&fields.join("\n"), output), Vec::<String>::new(), "{line}");
}

#[test]
fn only_removed_fields_and_other_types_are_changes() {
    let count = |output| changes("/a/*/ b:integer|null", &output).len();
    assert_eq!(count(json!({ "a": [{ "b": 1, "new": 1 }, { "b": null }] })), 0);
    assert_eq!(count(json!({ "a": [{ "c": 1 }] })), 1);
    assert_eq!(count(json!({ "a": [{ "b": 1 }, { "b": 1.5 }] })), 1);
    assert_eq!(count(json!({ "a": [] })), 1);
}

#[test]
#[ignore = "slow"]
fn commands_keep_their_fields() {
    let files = Files::of_all_releases();
    let servers = servers(1);
    let url = &urls(&servers)[0];
    // For `status`.
    let labelled = files.read("1d794d2/label-value.txt");
    for (key, value) in [("taken", "a"), ("labelled", labelled.trim_end())] {
        servers[0].query::<()>(&["SET", key, value, "PX", "3600000"]);
    }
    for folder in ["r/counterexamples", "r/mutants", "r/seeds", "tests/scenarios"] {
        fs::create_dir_all(files.path().join(folder)).unwrap();
        files.write(&format!("{folder}/a.trace"), files.read("ticks.trace"));
    }
    // A bare `fake` needs a client. `soak` and the runs of a program are slow, so other tests check
    // their fields.
    let lines: BTreeSet<&str> = sections().map(|(line, _)| line).collect();
    let runs_program = |line: &str| {
        line.starts_with("test ") || line.starts_with("init ") && line.contains(" -- ")
    };
    let is_elsewhere = |line: &str| ["fake", "soak"].contains(&line) || runs_program(line);
    for line in lines.into_iter().filter(|line| !is_elsewhere(line)) {
        let (_, output) = files.json(&line.replace("URL", url));
        assert_released_fields(line, &output);
    }
}

/// `released_files` checks the fields of the replays.
#[cfg(target_os = "linux")]
#[test]
#[ignore = "slow"]
fn test_keeps_its_fields() {
    let files = Files::of_all_releases();
    let lines = sections().map(|(line, _)| line);
    let tests = lines.filter(|line| line.starts_with("test ") && !line.contains("--replay"));
    for line in BTreeSet::from_iter(tests) {
        assert_released_fields(line, &files.json(line).1);
    }
}

#[test]
fn fake_keeps_its_fields() {
    let folder = tempfile::tempdir().unwrap();
    let arguments = ["fake", "--nodes=1", "--port=0", "--for=2m", "--quiet", "--json"];
    let mut fake = command(folder.path(), &arguments).spawn().unwrap();
    let line = BufReader::new(fake.stderr.take().unwrap()).lines().next().unwrap().unwrap();
    let url = line.rsplit(' ').next().unwrap();
    let mut connection = redis::Client::open(url).unwrap().get_connection().unwrap();
    let renew = "if redis.call('GET', KEYS[1]) == ARGV[1] then \
        return redis.call('PEXPIRE', KEYS[1], 700000) end";
    // A late renewal, then two holders, of which one leaves its key.
    for words in [
        &["SET", "k", "a", "NX", "PX", "600000"][..],
        &["EVAL", renew, "1", "k", "a"],
        &["EVAL", &renew.replace("'PEXPIRE', KEYS[1], 700000", "'DEL', KEYS[1]"), "1", "k", "a"],
        &["EVAL", renew, "1", "k", "a"],
        &["SET", "k", "b", "NX", "PX", "600000"],
        &["FAKE", "ADVANCE", "20m"],
        &["SET", "k", "c", "NX", "PX", "600000"],
    ] {
        redis::cmd(words[0]).arg(&words[1..]).exec(&mut connection).unwrap();
    }
    signal(fake.id(), "INT");
    let output = fake.wait_with_output().unwrap();
    assert_released_fields("fake", &serde_json::from_slice(&output.stdout).unwrap());
}
