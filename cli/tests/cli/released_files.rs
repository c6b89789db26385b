//! The files of release db5fa1c keep their meaning. That release wrote those in `released/files`,
//! except the settings and the expected verdicts, which it only reads. Never regenerate them.

use std::fs;
use std::path::{Path, PathBuf};

use leasehold_tests::command::{Ended, command};
use serde_json::{Value, json};
use tempfile::TempDir;

mod b36f5d9;
mod checks;
mod v0_1_1;
mod v0_1_2;
mod v0_1_3;
mod v0_1_4;
mod v0_1_5;
mod v0_1_6;

/// Searches the case in `expected.json`.
pub(crate) const CHECK_EXPECTED: &str = "check --scope hazards --lifecycle detached --extend touch \
    --transport fifo --expected expected.json";

fn released(folder: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released").join(folder)
}

fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap().map(Result::unwrap) {
        let (source, target) = (entry.path(), to.join(entry.file_name()));
        assert!(!target.exists(), "two releases have {}", target.display());
        if source.is_dir() {
            copy(&source, &target);
        } else {
            fs::copy(source, target).unwrap();
        }
    }
}

/// A temporary folder with a copy of the files.
pub(crate) struct Files(TempDir);

impl Files {
    pub(crate) fn new() -> Files {
        Files::copy_of(&["files"])
    }

    /// Also has the files of later releases: those of b36f5d9 beside them, and the others in folders
    /// that are named after their commits.
    pub(crate) fn of_all_releases() -> Files {
        let files = Files::copy_of(&["files", "b36f5d9"]);
        for commit in ["1d794d2", "d72e991", "dfb613dc", "26d07f72", "726dfce2", "d8daf8d1"] {
            copy(&released(commit), &files.path().join(commit));
        }
        files
    }

    fn copy_of(sources: &[&str]) -> Files {
        let folder = tempfile::tempdir().unwrap();
        sources.iter().for_each(|source| copy(&released(source), folder.path()));
        Files(folder)
    }

    /// Adds the program `./homemade_lock`, for `leasehold test`.
    #[cfg(all(feature = "servers", target_os = "linux"))]
    pub(crate) fn with_homemade_lock(self) -> Files {
        let program = fs::canonicalize(crate::test_hazards::homemade()).unwrap();
        std::os::unix::fs::symlink(program, self.path().join("homemade_lock")).unwrap();
        self
    }

    pub(crate) fn path(&self) -> &Path {
        self.0.path()
    }

    pub(crate) fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path().join(name)).unwrap()
    }

    pub(crate) fn write(&self, name: &str, contents: impl AsRef<[u8]>) {
        fs::write(self.path().join(name), contents).unwrap();
    }

    /// Replaces the first `old` in a file.
    pub(crate) fn edit(&self, name: &str, old: &str, new: &str) {
        let text = self.read(name);
        assert!(text.contains(old), "{name} lacks {old}");
        self.write(name, text.replacen(old, new, 1));
    }

    /// Runs the program in the folder. The arguments are separated by spaces.
    pub(crate) fn run(&self, line: &str) -> Ended {
        let mut command = command(self.path(), &line.split(' ').collect::<Vec<_>>());
        // One command leaves out the other libraries on purpose, to get the fields for skipped ones.
        command.env_remove("REQUIRE_ALL").output().unwrap().into()
    }

    /// Runs the program with `--json`, and returns its exit code and its output.
    pub(crate) fn json(&self, line: &str) -> (i32, Value) {
        let ended = self.run(&format!("{line} --json"));
        let output = serde_json::from_str(&ended.stdout);
        (ended.code, output.unwrap_or_else(|error| panic!("{line}: {error}: {ended:?}")))
    }
}

/// Asserts that every value in `stored` was read. Outputs may add fields and leave out zeros.
fn assert_read(stored: &Value, read: &Value) {
    if let Value::Object(fields) = stored {
        fields.iter().for_each(|(name, value)| assert_read(value, &read[name]));
    } else if let Value::Array(items) = stored {
        items.iter().enumerate().for_each(|(index, value)| assert_read(value, &read[index]));
    } else if *stored != 0 || !read.is_null() {
        assert_eq!(stored, read);
    }
}

/// Asserts that a trace replays to its end, with its own settings. Returns the output.
fn assert_replayed(files: &Files, name: &str, expected_code: i32) -> Value {
    let text = files.read(name);
    let header = |key| text.lines().find_map(|line| line.strip_prefix(key)).unwrap();
    let (code, replayed) = files.json(&format!("replay {name}"));
    assert_eq!(code, expected_code, "{name}: {replayed}");
    assert_eq!(replayed["unit"], header("unit "));
    assert_eq!(replayed["steps"].as_array().unwrap().len().to_string(), header("end "));
    assert_read(&header("scope ").parse().unwrap(), &replayed["scope"]);
    replayed
}

#[test]
fn traces_with_every_kind_of_step_are_replayed() {
    let files = Files::new();
    for (name, violation) in [
        ("ticks.trace", Some(13)),
        ("micros.trace", Some(12)),
        ("faults.trace", None),
        ("tasks.trace", None),
    ] {
        let replayed = assert_replayed(&files, name, i32::from(violation.is_some()));
        let broken = replayed["broken"].as_array().unwrap();
        let stray = broken.iter().find(|it| it["property"] == "no stray message");
        assert_eq!(stray.and_then(|it| it["step"].as_u64()), violation, "{name}");
    }
}

#[test]
fn a_recording_conforms() {
    let (code, results) = Files::new().json("conform recording.jsonl");
    assert_eq!(code, 0, "{results}");
    assert_read(&json!([{ "complete": true, "leases": 1, "steps": 15, "paths": 1 }]), &results);
}

#[test]
fn results_of_campaigns_are_merged() {
    let files = Files::new();
    for name in ["results-0.json", "results-5.json"] {
        assert_read(
            &files.read(name).parse().unwrap(),
            &files.json(&format!("sim merge {name}")).1,
        );
    }
    let (code, merged) = files.json("sim merge results-5.json results-0.json");
    assert_eq!((code, &merged["seeds"]), (1, &json!({ "start": 0, "end": 10 })));
}

#[test]
fn settings_with_every_field_are_searched() {
    let files = Files::new();
    let (code, result) = files.json("check --settings settings.json");
    let verdict = &result["verdicts"][0];
    assert_eq!(code, 1, "{result}");
    assert_read(&files.read("settings.json").parse().unwrap(), &verdict["settings"]);
    let is_orphan = |it: &Value| it["property"] == "no orphan" && it["steps"] == 5;
    assert!(verdict["broken"].as_array().unwrap().iter().any(is_orphan), "{verdict}");
}

#[test]
#[ignore = "slow"]
fn expected_verdicts_are_compared() {
    let files = Files::new();
    let (code, result) = files.json(CHECK_EXPECTED);
    assert_eq!((code, &result["mismatches"]), (0, &json!([])));
    files.edit("expected.json", "42443", "42444");
    assert_eq!(files.run(CHECK_EXPECTED).code, 1);
}

/// The file has every search of that release. Some are now in other scopes, and others are new.
#[test]
#[ignore = "slow"]
fn all_expected_verdicts_of_the_release_are_met() {
    let (code, result) = Files::new().json("check --expected all-expected.json");
    assert_eq!((code, &result["mismatches"]), (0, &json!([])));
}

#[cfg(feature = "servers")]
#[test]
fn a_plan_with_every_field_and_fault_is_replayed() {
    let files = Files::new();
    let (code, replayed) = files.json("replay plan.json");
    assert_eq!(code, 1, "{replayed}");
    assert_read(&files.read("plan.json").parse().unwrap(), &replayed["plan"]);
}

#[cfg(feature = "servers")]
#[test]
fn results_of_the_complete_client_are_read() {
    let files = Files::new();
    let (_, merged) = files.json("merge client-results.json");
    assert_read(&files.read("client-results.json").parse().unwrap(), &merged);
}

/// The stored results, as if they had `seeds` seeds and all that their release could count.
#[cfg(feature = "servers")]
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

#[cfg(feature = "servers")]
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

#[cfg(feature = "servers")]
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
    assert_eq!((merged.code, gaps), (1, vec!["busy", "client checked after the faults"]));
}
