//! `leasehold fake`, used by real clients. Libraries whose tools are missing are skipped, or with
//! `REQUIRE_ALL=1` an error.

use std::ffi::OsString;
use std::io::{BufRead, BufReader, Read};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use leasehold_interop::Paths;
use leasehold_tests::command::{command, leasehold};
use leasehold_tests::{lengthening, library_paths, signal};
use serde_json::Value;

/// Builds the program of a library, and returns its command line.
type Build = fn(&Paths) -> Result<Vec<OsString>, String>;
const GO_REDSYNC: Build = |paths| paths.go_program("go-redsync");
const NODE_REDLOCK: Build = |paths| paths.node_redlock_program("workload.js");

/// The digest of the script with which go-redsync renews a lock.
const GO_REDSYNC_RENEWAL: &str = "d75bb8b5bd13532ddedd17762e772346e39b321e";

struct Fake {
    child: Child,
    urls: Vec<String>,
}

impl Fake {
    fn start(folder: &Path, options: &[&str]) -> Fake {
        let arguments = [&["fake", "--port", "0", "--quiet", "--json"], options].concat();
        let mut child = command(folder, &arguments).spawn().unwrap();
        let mut line = String::new();
        BufReader::new(child.stderr.take().unwrap()).read_line(&mut line).unwrap();
        let urls = line.split_whitespace().filter(|word| word.starts_with("redis://"));
        let urls: Vec<String> = urls.map(str::to_owned).collect();
        assert!(!urls.is_empty(), "{line}");
        Fake { child, urls }
    }

    /// Ends the servers with Ctrl-C. Returns the exit code and the report.
    fn end(mut self) -> (i32, Value) {
        signal(self.child.id(), "INT");
        let mut report = String::new();
        self.child.stdout.take().unwrap().read_to_string(&mut report).unwrap();
        (self.child.wait().unwrap().code().unwrap(), serde_json::from_str(&report).unwrap())
    }

    /// Runs a workload of `tests/interop/README.md`. Returns its events; `None` if the library is
    /// not available.
    fn run(&self, build: Build, workload: &str, run_ms: u64) -> Option<Vec<Value>> {
        let program = available(build(&library_paths()))?;
        let (program, words) = program.split_first().unwrap();
        let mut command = Command::new(program);
        command.args(words).args([workload, "lock", "200", "8", &run_ms.to_string(), "7", "plain"]);
        let output = command.args(&self.urls).stderr(Stdio::inherit()).output().unwrap();
        let lines = String::from_utf8(output.stdout).unwrap();
        Some(lines.lines().map(|line| serde_json::from_str(line).unwrap()).collect())
    }
}

/// `None` means that the test is skipped.
pub(crate) fn available<T>(program: Result<T, String>) -> Option<T> {
    if let Err(why) = &program {
        leasehold_tests::skip(why);
    }
    program.ok()
}

fn count(report: &Value, what: &str) -> usize {
    report[what].as_array().unwrap().len()
}

/// <https://github.com/go-redsync/redsync/issues/158>
#[test]
#[ignore = "needs other programs"]
fn go_redsync_reports_a_taken_lock_after_its_own_release() {
    let folder = tempfile::tempdir().unwrap();
    let fault = format!("delay 10ms EVALSHA with={GO_REDSYNC_RENEWAL}");
    lengthening(1_000, |run_ms| {
        let fake = Fake::start(folder.path(), &["--fault", &fault]);
        let events = fake.run(GO_REDSYNC, "renew", run_ms);
        let (code, report) = fake.end();
        let Some(events) = events else { return true };
        // Nobody else wanted these locks.
        assert_eq!(count(&report, "overlaps"), 0, "{report}");
        let is_late = count(&report, "late_renewals") > 0;
        assert!(code == 1 || !is_late, "{report}");
        let is_taken = events.iter().any(|it| it["event"] == "failed" && it["taken"] == true);
        assert!(is_late || !is_taken, "{report}");
        is_taken
    });
}

#[test]
#[ignore = "needs other programs"]
fn competing_clients_of_other_libraries_exclude_each_other() {
    for library in [GO_REDSYNC, NODE_REDLOCK] {
        lengthening(1_000, |run_ms| {
            let folder = tempfile::tempdir().unwrap();
            // On a busy machine, a lease of 200 ms can expire.
            let allowed = ["--allow", "expired_nobody_holds,taken_after_expiry"];
            let fake = Fake::start(folder.path(), &allowed);
            let events = fake.run(library, "contend", run_ms);
            let (code, report) = fake.end();
            let Some(events) = events else { return true };
            let acquired = events.iter().filter(|event| event["event"] == "held").count();
            let leases = report["leases"].as_array().unwrap().iter();
            let held = leases.filter(|lease| !lease["held_from_ms"].is_null()).count();
            assert!(held >= acquired, "{acquired} {report}");
            assert_eq!((code, count(&report, "overlaps")), (0, 0), "{report}");
            acquired > 0
        });
    }
}

/// The example in the documentation.
#[test]
#[ignore = "needs other programs"]
fn redis_py_works() {
    let Some(python) = available(library_paths().redis_py_program("steps.py")) else {
        return;
    };
    let page = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/internals/fake.md");
    let page = std::fs::read_to_string(page).unwrap();
    let example = page.split("```python\n").nth(1).unwrap().split("```").next().unwrap();
    let folder = tempfile::tempdir().unwrap();
    let fake = Fake::start(folder.path(), &["--nodes", "1", "--allow", "clock_jumped"]);
    let port = fake.urls[0].rsplit(':').next().unwrap();
    assert!(example.contains("port=7000"), "{example}");
    let example = example.replace("port=7000", &format!("port={port}"));
    assert!(Command::new(&python[0]).args(["-c", &example]).status().unwrap().success());
    let (code, report) = fake.end();
    assert!(code == 0 && count(&report, "leases") > 0, "{report}");
}

#[test]
fn the_servers_end_after_the_given_time_and_the_report_is_drawn() {
    let folder = tempfile::tempdir().unwrap();
    let ended =
        leasehold(folder.path(), &["fake", "--port", "0", "--for", "50ms", "--svg", "x.svg"]);
    assert!(ended.code == 3 && ended.stdout.starts_with("0 leases in "), "{ended:?}");
    let picture = std::fs::read_to_string(folder.path().join("x.svg")).unwrap();
    assert!(picture.starts_with("<svg ") && picture.ends_with("</svg>\n"), "{picture}");
}

#[test]
fn invalid_arguments_are_refused_in_one_line() {
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = taken.local_addr().unwrap().port().to_string();
    let folder = tempfile::tempdir().unwrap();
    for (arguments, code, says) in [
        (&["--port", &port, "--nodes", "1"][..], 4, "choose another port"),
        (&["--port", &port, "--nodes", "1", "--fault", "reset 1%"], 4, "choose another port"),
        (&["--fault", "slow SET"], 2, "\"slow\" is not a fault; choose one of"),
    ] {
        let ended = leasehold(folder.path(), &[&["fake"], arguments].concat());
        assert_eq!((ended.code, ended.stdout.as_str()), (code, ""), "{ended:?}");
        assert!(ended.stderr.lines().count() == 1 && ended.stderr.contains(says), "{ended:?}");
    }
}
