//! The logs that are made from the runs of `leasehold test` to measure `diagnose`.

use std::fs;
use std::path::Path;

use leasehold_tests::command::leasehold;
use leasehold_tests::homemade::homemade_lock;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::program::command;

const PLAN: &str = r#"
version = 1
hazard = "renews_anothers_lock"
nodes = 1
lock = "orders:*"
faults = ["steal renew#1"]
"#;

/// Plays `plan.toml` against the home-made lock with these arguments, and writes the logs. Returns the exit code of
/// the test.
fn replay(folder: &TempDir, arguments: &str) -> i32 {
    let program = homemade_lock(Path::new(env!("CARGO_TARGET_TMPDIR")));
    let test = "test --quiet --replay plan.toml --keep-logs logs --".split(' ');
    let line: Vec<&str> = test.chain([program.as_str()]).chain(arguments.split(' ')).collect();
    let (code, _) = leasehold(folder.path(), &line).quiet();
    write_logs(folder);
    code
}

fn write_logs(folder: &TempDir) {
    let output =
        command(folder.path(), &["logs"]).arg(folder.path().join("logs")).output().unwrap();
    assert!(output.status.success(), "{output:?}");
}

fn read(run: &Path, file: &str) -> String {
    fs::read_to_string(run.join(file)).unwrap()
}

/// The client and the verb of each command of a client, and the name of each reply.
fn outline(log: &str) -> Vec<String> {
    let records = log.lines().filter_map(|line| line.split_once(" [0 ")?.1.split_once("] \""));
    let outline = records.map(|(client, words)| {
        format!("{} {}", client.split(':').next().unwrap(), words.split('"').next().unwrap())
    });
    outline.collect()
}

#[test]
#[ignore = "slow"]
fn the_logs_of_a_stolen_lock_agree_with_each_other_and_with_the_truth() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("plan.toml"), PLAN).unwrap();
    assert_eq!(replay(&folder, "steps=8"), 0);
    let runs = (0..).map(|run| folder.path().join(format!("logs/{run:03}")));
    let runs: Vec<_> = runs.take_while(|run| run.exists()).collect();
    let truth = |run: &Path| serde_json::from_str::<Value>(&read(run, "truth.json")).unwrap();
    let causes = |run: &Path| {
        let (_, json) = leasehold(run, &["diagnose", "--json", "monitor/node0.log"]).quiet();
        let json: Value = serde_json::from_str(&json).unwrap();
        let findings = json["findings"].as_array().unwrap().iter();
        findings.map(|finding| finding["cause"].clone()).collect::<Value>()
    };
    assert_eq!((&truth(&runs[0])["leases"], &truth(&runs[0])["facts"]), (&json!(1), &json!([])));
    assert_eq!(causes(&runs[0]), json!([]));

    let stolen = runs.last().unwrap();
    let facts = truth(stolen)["facts"].clone();
    assert_eq!(facts.as_array().unwrap().len(), 1, "{facts:#}");
    assert_eq!(facts[0]["cause"], "gone_early");
    let loss =
        json!({"is_rivals": false, "has_sequel": true, "in_monitor": true, "in_recording": true});
    assert_eq!(facts[0]["loss"], loss);
    assert_eq!(causes(stolen), json!(["gone_early"]));

    // The program acquires; the rival does; the renewal and the release are refused.
    let monitor = read(stolen, "monitor-cached/node0.log");
    let shown =
        "10.0.0.1 SET, 10.0.0.2 SET, 10.0.0.1 EVAL, lua get, 10.0.0.1 EVAL, lua get, 10.0.0.3 PING";
    assert_eq!(outline(&monitor).join(", "), shown);
    let with_texts = outline(&read(stolen, "monitor/node0.log")).join(", ");
    assert_eq!(with_texts, format!("10.0.0.3 SCRIPT, 10.0.0.3 SCRIPT, {shown}"));
    let raw = read(stolen, "raw/node0.log");
    let answered = "10.0.0.1 SET, reply 1, 10.0.0.2 SET, reply 1, 10.0.0.1 EVAL, reply 0, 10.0.0.1 EVAL, reply 0";
    assert_eq!(outline(&raw)[4..].join(", "), answered);
    let token = monitor.split('"').nth(5).unwrap();
    let recording = read(stolen, "recording/node0.log");
    assert!(monitor.contains(token) && !recording.contains(token), "{recording}");
    assert!(outline(&recording).join(", ").contains(answered), "{recording}");

    fs::remove_dir_all(stolen.join("recording")).unwrap();
    write_logs(&folder);
    assert_eq!(read(stolen, "recording/node0.log"), recording);
}

#[test]
#[ignore = "slow"]
fn a_request_after_the_release_is_no_trace_of_a_loss_that_a_renewal_has_hidden() {
    let folder = tempfile::tempdir().unwrap();
    let plan =
        PLAN.replace("steal", "amnesia").replace("renews_anothers_lock", "release_fails_job");
    fs::write(folder.path().join("plan.toml"), plan).unwrap();
    replay(&folder, "recreates reads_afterwards steps=8");
    let runs = (0..).map(|run| folder.path().join(format!("logs/{run:03}")));
    let lost = runs.take_while(|run| run.exists()).last().unwrap();

    let shown = outline(&read(&lost, "monitor/node0.log")).join(", ");
    assert!(shown.ends_with("lua del, 10.0.0.1 GET, 10.0.0.3 PING"), "{shown}");
    let truth: Value = serde_json::from_str(&read(&lost, "truth.json")).unwrap();
    let loss =
        json!({"is_rivals": false, "has_sequel": true, "in_monitor": false, "in_recording": false});
    assert_eq!(truth["facts"][0]["loss"], loss, "{truth:#}");
}

#[test]
#[ignore = "slow"]
fn the_truth_has_the_expiry_of_a_key_that_a_renewal_has_stored_again() {
    let folder = tempfile::tempdir().unwrap();
    let plan = PLAN.replace(r#""steal renew#1""#, r#""amnesia renew#1", "partition renew#1""#);
    let plan = plan.replace("renews_anothers_lock", "works_after_expiry");
    fs::write(folder.path().join("plan.toml"), plan).unwrap();
    replay(&folder, "recreates deaf");
    let runs = (0..).map(|run| folder.path().join(format!("logs/{run:03}")));
    let truths = runs.take_while(|run| run.exists()).map(|run| read(&run, "truth.json"));
    let lost = truths.filter(|truth| truth.contains("partition")).last().unwrap();
    let has_expiry = lost.contains("expired_nobody_holds") || lost.contains("taken_after_expiry");
    assert!(lost.contains("gone_early") && has_expiry, "{lost}");
}

#[test]
#[ignore = "slow"]
fn the_logs_of_two_copies_go_on_until_the_paused_one_has_released() {
    let folder = tempfile::tempdir().unwrap();
    let plan = "version = 2\nhazard = 'works_after_pause'\nnodes = 1\nlock = 'orders:*'\n\
                copies = 2\nfaults = ['pause work#1']";
    fs::write(folder.path().join("plan.toml"), plan).unwrap();
    assert_eq!(replay(&folder, "deaf plain_del no_cleanup steps=20"), 1);
    let truth = |run: &Path| serde_json::from_str::<Value>(&read(run, "truth.json")).unwrap();
    let runs = (0..).map(|run| folder.path().join(format!("logs/{run:03}")));
    let mut runs = runs.take_while(|run| run.exists());
    let paused = runs.find(|run| truth(run)["overlap"].is_object()).unwrap();

    let truth = truth(&paused);
    let overlap = ["key", "late_copy", "kind", "came_back"].map(|field| &truth["overlap"][field]);
    assert_eq!(json!(overlap), json!(["orders:42", 0, "lost", true]));
    assert_eq!(truth["facts"][0]["cause"], "taken_after_expiry", "{truth:#}");
    for form in ["monitor-cached", "recording-cached"] {
        let commands = outline(&read(&paused, &format!("{form}/node0.log"))).join(", ");
        let (_, after_takeover) = commands.rsplit_once("10.0.1.1 SET").unwrap();
        assert!(after_takeover.contains("10.0.0.1 DEL"), "{commands}");
    }
}
