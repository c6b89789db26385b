//! Plays one plan against a job with `leasehold test --replay`.

use std::ffi::OsString;
use std::fs::{self, File};
use std::process::{Child, Command};

use leasehold_tests::{LONG_TTL, binary};
use serde_json::Value;
use tempfile::TempDir;

use super::nodes::KEY;
use super::programs::Library;

const JOB: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/interop/job.sh");

/// Faults, and the hazard that they aim at.
#[derive(Clone, Copy)]
pub(super) struct Plan {
    pub(super) hazard: &'static str,
    pub(super) faults: &'static [&'static str],
}

impl Plan {
    /// Starts to play against `tests/interop/job.sh` with these steps.
    pub(super) fn play(self, library: &Library, steps: &str) -> Replay {
        let ttl = LONG_TTL.as_millis().to_string();
        let mut job = Vec::from([JOB, "log", steps].map(OsString::from));
        job.extend(library.program.with_arguments(&[KEY, &ttl, library.option]));
        self.play_command(library.nodes, KEY, &job)
    }

    /// Starts to play against any command. `lock` is the pattern of its keys.
    pub(super) fn play_command(self, nodes: usize, lock: &str, command: &[OsString]) -> Replay {
        let Plan { hazard, faults } = self;
        let folder = tempfile::tempdir().unwrap();
        let mut plan = format!(
            "version = 1\nhazard = {hazard:?}\nnodes = {nodes}\nlock = {lock:?}\nfaults = {faults:?}\n"
        );
        if command[0] == JOB {
            plan += "work = '^work$'\n";
        }
        fs::write(folder.path().join("plan.toml"), plan).unwrap();
        // With one job, the runs write to the log in turn, and none has two copies.
        let child = Command::new(binary())
            .args(["test", "--quiet", "--json", "--jobs", "1", "--replay", "plan.toml", "--"])
            .args(command)
            .current_dir(folder.path())
            .stdout(File::create(folder.path().join("report.json")).unwrap())
            .spawn()
            .unwrap();
        Replay { child, folder, hazard }
    }

    /// The same faults, aimed at a hazard that these libraries do not have. A run ends at its
    /// finding, so only this plan shows what the calls return after that.
    pub(super) fn to_the_end(self) -> Plan {
        Plan { hazard: "no_ttl", ..self }
    }
}

/// A running `leasehold test`. Its jobs mostly sleep, so a test starts all replays before it waits.
pub(super) struct Replay {
    child: Child,
    folder: TempDir,
    hazard: &'static str,
}

impl Replay {
    #[track_caller]
    pub(super) fn found(self) -> Outcome {
        self.wait_for("found")
    }

    /// The verdict is only `clean` if the faults have hit.
    #[track_caller]
    pub(super) fn clean(self) -> Outcome {
        let outcome = self.wait_for("clean");
        // It would name a renewal that ran after the release without a complaint.
        assert_eq!(outcome.reason, "", "{outcome:#?}");
        outcome
    }

    #[track_caller]
    fn wait_for(mut self, verdict: &str) -> Outcome {
        let status = self.child.wait().unwrap();
        let read = |name| fs::read_to_string(self.folder.path().join(name)).unwrap_or_default();
        let (json, log) = (read("report.json"), read("log"));
        let report: Value = serde_json::from_str(&json).unwrap_or_default();
        let mut hazards = report["hazards"].as_array().into_iter().flatten();
        let result = hazards.find(|result| result["name"] == self.hazard);
        let Some(result) = result.filter(|result| result["verdict"] == verdict) else {
            panic!("{} is not {verdict}; {status}\n{json}\n{log}", self.hazard);
        };
        let text = |value: &Value| value.as_str().unwrap().to_owned();
        let moments = result["timeline"].as_array().unwrap();
        // The runs for source lines come last, are cut short, and are not counted.
        let runs = report["runs"].as_u64().unwrap();
        let log = log.split("---\n").nth(runs as usize).unwrap_or_else(|| panic!("{runs}: {log}"));
        Outcome {
            reason: text(&result["reason"]),
            timeline: moments.iter().map(|moment| text(&moment["text"])).collect(),
            log: log.lines().map(str::to_owned).collect(),
        }
    }
}

impl Drop for Replay {
    fn drop(&mut self) {
        // These only fail if the process has already ended. Its runs end with it.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// What the last judged run of a replay has shown.
#[derive(Debug)]
pub(super) struct Outcome {
    reason: String,
    timeline: Vec<String>,
    /// The run's lines in the file `log`, where each run begins with `---`. Those of `job.sh` are like `join: ok`.
    pub(super) log: Vec<String>,
}

impl Outcome {
    #[track_caller]
    pub(super) fn assert_reason(&self, text: &str) {
        assert!(self.reason.contains(text), "{text}: {self:#?}");
    }

    /// Asserts that the timeline has moments that start like these, in this order.
    #[track_caller]
    pub(super) fn assert_timeline(&self, starts: &[&str]) {
        let mut moments = self.timeline.iter();
        for start in starts {
            assert!(moments.any(|moment| moment.starts_with(start)), "{start}: {self:#?}");
        }
    }

    /// Asserts that no step has failed, and that `step` has returned.
    #[track_caller]
    pub(super) fn assert_succeeded_until(&self, step: &str) {
        assert!(self.log.iter().all(|line| line.ends_with(": ok")), "{self:#?}");
        assert_eq!(self.last_answer(step), "ok");
    }

    /// Asserts that the last `step` has failed with an error that contains `text`.
    #[track_caller]
    pub(super) fn assert_failed(&self, step: &str, text: &str) {
        let answer = self.last_answer(step);
        assert!(answer.starts_with("error ") && answer.contains(text), "{step}: {self:#?}");
    }

    #[track_caller]
    pub(super) fn last_answer(&self, step: &str) -> &str {
        let prefix = format!("{step}: ");
        let answer = self.log.iter().rev().find_map(|line| line.strip_prefix(&prefix));
        let Some(answer) = answer else { panic!("{step} has not returned: {self:#?}") };
        answer
    }
}
