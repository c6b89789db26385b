//! Every file that a release has stored still opens, and nothing in it is lost.
//!
//! [`TABLE`] says how each file in `tests/released` is checked. The README there says where they come from.
#![allow(clippy::print_stderr, reason = "the output of a failed test names the file")]

use std::fs;
use std::path::Path;

use leasehold_tests::command::{Ended, command};
use serde_json::Value;
use walkdir::WalkDir;
use wildmatch::WildMatch;

use self::Check::{Elsewhere, Quick, Slow, Unread};
use crate::files::{Files, released};

mod answers;
mod compare;
mod coverage;
mod formats;

#[derive(Clone, Copy)]
enum Check {
    Quick(fn(&Stored<'_>)),
    Slow(fn(&Stored<'_>)),
    /// This test cannot call the reader of the file. The test in the named source file reads it.
    Elsewhere(&'static str),
    /// The program never reads such a file.
    Unread,
}

/// A file gets the check of the first row that matches its path. A `*` also matches slashes.
const TABLE: &[(&str, Check)] = &[
    // What a release has answered.
    ("*/readings.json", Quick(answers::readings)),
    ("*/descriptions.json", Quick(answers::scopes_of_descriptions)),
    ("*/failure-names.txt", Quick(answers::failure_names)),
    ("d72e991/digests.txt", Slow(answers::digests_of_descriptions)),
    ("*/digests.txt", Slow(answers::digests)),
    ("dfb613dc/replays.json", Slow(|list| answers::replay(list, "late-write"))),
    ("26d07f72/replays.json", Slow(|list| answers::replay(list, "crash"))),
    ("726dfce2/replays.json", Slow(|list| answers::replay(list, "two-holds"))),
    ("d8daf8d1/replays.json", Slow(|list| answers::replay(list, "own-threads"))),
    ("16df302e/replays.json", Slow(|list| answers::replay(list, "plain-delete"))),
    // Captures, the proxy's recordings, other logs, and recordings of clients.
    ("*.log", Quick(answers::has_reading)),
    ("*.jsonl", Quick(answers::has_reading)),
    // Files of `check` and `sim`.
    ("*.trace", Quick(formats::trace)),
    ("1d794d2/settings-words.json", Quick(answers::has_reading)),
    ("*/settings*.json", Quick(formats::settings)),
    ("*expected*.json", Slow(formats::expected_verdicts)),
    ("*/plan*.json", Quick(formats::client_plan)),
    ("*/hazards-shard-?.json", Quick(formats::results_of_check)),
    ("*/handover-shard-?.json", Quick(formats::results_of_check)),
    ("*/exclusion-shard-?.json", Quick(formats::results_of_check)),
    ("*/sim-*.json", Quick(formats::results_of_sim)),
    ("*/client-*.json", Quick(formats::results_of_sim)),
    ("*/results-?.json", Quick(formats::results_of_sim)),
    // The other shards are of descriptions. Their merge runs and shrinks each failing seed again.
    ("*-shard-?.json", Slow(formats::results_of_sim)),
    // Files of `test`.
    ("*/plans/*.toml", Quick(formats::plan_of_test)),
    ("*/test-*.toml", Quick(formats::plan_of_test)),
    ("b36f5d9/leasehold.toml", Quick(formats::description)),
    ("1d794d2/leasehold.toml", Quick(formats::description)),
    ("*/leasehold.toml", Quick(formats::project)),
    ("*/project-*.toml", Quick(formats::project)),
    ("*.toml", Quick(formats::description)),
    // Texts of the library and of the playground.
    ("*/tickets.txt", Quick(formats::tickets)),
    ("*/label-value.txt", Quick(formats::label)),
    ("*/pins.txt", Elsewhere("src/testing/seeds/tests/pins.rs")),
    ("*/playground-link.txt", Elsewhere("tools/playground/web/tests/link.js")),
    // Diagrams, and the programs that the project files run.
    ("*.svg", Unread),
    ("*/job.*", Unread),
    ("*/server.py", Unread),
    ("README.md", Unread),
];

/// One file in a copy of `tests/released`.
struct Stored<'a> {
    root: &'a Path,
    /// The path of the file, relative to `root`.
    path: &'a str,
}

impl Stored<'_> {
    /// The folder of its release, and its path from there.
    fn split(&self) -> (&str, &str) {
        self.path.split_once('/').unwrap()
    }

    fn name(&self) -> &str {
        self.split().1
    }

    fn text(&self) -> String {
        fs::read_to_string(self.root.join(self.path)).unwrap()
    }

    fn json(&self) -> Value {
        self.text().parse().unwrap()
    }

    fn toml(&self) -> Value {
        toml::from_str(&self.text()).unwrap()
    }

    /// Runs the program in the folder of the release. The arguments are separated by spaces.
    fn run(&self, line: &str) -> Ended {
        let arguments = Vec::from_iter(line.split(' '));
        command(&self.root.join(self.split().0), &arguments).output().unwrap().into()
    }

    /// Runs the program with `--json`, and returns its exit code and its output.
    fn ask(&self, line: &str) -> (i32, Value) {
        let ended = self.run(&format!("{line} --json"));
        let output = ended.stdout.parse();
        (ended.code, output.unwrap_or_else(|error| panic!("{line}: {error}: {ended:?}")))
    }
}

/// The path of each stored file, from `tests/released`.
fn stored_paths() -> Vec<String> {
    let root = released("");
    let entries = WalkDir::new(&root).sort_by_file_name().into_iter().map(Result::unwrap);
    let files = entries.filter(|entry| entry.file_type().is_file());
    files.map(|file| file.path().strip_prefix(&root).unwrap().display().to_string()).collect()
}

fn row_of(path: &str) -> (&'static str, Check) {
    let row = TABLE.iter().find(|(pattern, _)| WildMatch::new(pattern).matches(path));
    *row.unwrap_or_else(|| panic!("{path} has no row in the table"))
}

fn check_files(is_slow: bool) {
    let copy = Files::copy_of(&[""]);
    for path in stored_paths() {
        // A failed test shows this output, whose last line then names the file.
        eprintln!("{path}");
        let stored = Stored { root: copy.path(), path: &path };
        match (row_of(&path).1, is_slow) {
            (Quick(check), false) | (Slow(check), true) => check(&stored),
            (Elsewhere(test), false) => {
                let source = fs::read_to_string(released("../../..").join(test)).unwrap();
                let (release, name) = stored.split();
                assert!(source.contains(release) && source.contains(name), "{test} lacks it");
            }
            _ => {}
        }
    }
}

#[test]
fn stored_files_are_read_whole() {
    check_files(false);
}

#[test]
#[ignore = "slow"]
fn stored_files_that_take_a_search_or_a_campaign_are_read_whole() {
    check_files(true);
}

#[test]
fn each_row_has_a_file() {
    let used = Vec::from_iter(stored_paths().iter().map(|path| row_of(path).0));
    for (pattern, _) in TABLE {
        assert!(used.contains(pattern), "no file has the row {pattern}");
    }
}
