//! The files of version 0.1.3 (commit dfb613dc) keep their meaning. `released/README.md` says where
//! each comes from. Never regenerate them.

use serde_json::{Value, json};

use super::checks::{self, columns, merge_shards};
use super::{Files, assert_read, assert_replayed};

fn files() -> Files {
    Files::copy_of(&["dfb613dc"])
}

#[test]
fn failures_keep_their_names() {
    checks::failures_keep_their_names(&files());
}

#[test]
fn symptoms_keep_their_wordings() {
    let files = files();
    for row in files.read("symptoms.txt").lines() {
        let name = row.split(", ").next().unwrap();
        for wording in row.split(", ") {
            let (code, explained) = files.json(&format!("explain {wording}"));
            assert_eq!((code, &explained["symptom"]["name"]), (0, &json!(name)), "{wording}");
        }
    }
}

/// The cause of the error `two_holders`, if there is one.
fn cause_of_two_holders(result: &Value) -> Option<&str> {
    let mut findings = result["findings"].as_array().unwrap().iter();
    let found = findings.find(|it| it["failure"] == "two_holders" && it["severity"] == "error");
    found.map(|finding| finding["cause"].as_str().unwrap())
}

#[test]
#[ignore = "slow"]
fn descriptions_with_clocks_keep_their_verdicts() {
    let files = files();
    for (name, expected) in [
        ("clocks-within.toml", (0, None)),
        ("clocks-beyond.toml", (1, Some("clock_jumped"))),
        ("clocks-jump.toml", (1, Some("clock_jumped"))),
    ] {
        let (code, checked) = files.json(&format!("check {name}"));
        assert_eq!((code, cause_of_two_holders(&checked["files"][0])), expected, "check {name}");
        let (code, simulated) = files.json(&format!("sim {name}"));
        assert_eq!((code, cause_of_two_holders(&simulated)), expected, "sim {name}");
    }
}

#[test]
#[ignore = "slow"]
fn seeds_are_the_same_runs() {
    checks::seeds_are_the_same_runs("dfb613dc");
}

#[test]
fn traces_with_wrong_clocks_are_replayed() {
    for (name, step) in [("jump.trace", 8), ("drift.trace", 7), ("slip.trace", 8)] {
        let replayed = assert_replayed(&files(), name, 1);
        let findings = columns(&replayed["findings"], &["failure", "cause", "step"]);
        let expected = json!(["two_holders", "clock_jumped", step]);
        assert!(findings.as_array().unwrap().contains(&expected), "{name}: {findings}");
    }
}

#[test]
fn shards_with_clocks_are_merged() {
    let merged = merge_shards(&files(), "clocks", 1);
    assert_eq!(merged["digest"], "bfb7ab0ad89e6050");
    assert_eq!(cause_of_two_holders(&merged), Some("clock_jumped"));
}

#[cfg(all(feature = "servers", target_os = "linux"))]
mod of_test {
    use std::time::Duration;

    use leasehold_program_tester::{Hazard, PlanFile};
    use leasehold_tests::Server;

    use super::checks::assert_same_finding;
    use super::*;
    use crate::released_json::assert_released_fields;

    #[test]
    #[ignore = "slow"]
    fn commands_keep_their_exit_codes() {
        checks::commands_keep_their_exit_codes(&files());
    }

    #[test]
    fn every_word_of_a_plan_keeps_its_meaning() {
        let file: PlanFile = files().read("test-every-word.toml").parse().unwrap();
        assert_eq!(
            (file.hazard, file.nodes, file.copies, file.service_time),
            (Hazard::RanTwice, 3, 2, Some(Duration::from_secs(90)))
        );
        let request = r#"update "account" set balance = ?"#;
        let expected = json!({
            "copies": 2, "leader": 1, "admission": "Late", "keys": ["orders:*", "größe"],
            "rules": [{
                "copy": 1, "until": "WaitersGiveUp", "disturbance": "lost_keys",
                "target": { "Request": { "server": "DATABASE_URL", "request": request, "number": 2 } },
            }],
        });
        assert_read(&expected, &json!(file.plan().schedule));
    }

    #[test]
    fn plans_are_written_as_the_release_wrote_them() {
        checks::plans_are_written_the_same(&files());
    }

    #[test]
    #[ignore = "slow"]
    fn a_project_replays_races_with_each_option() {
        for test in ["late-write", "always", "other", "lost-key", "waiter", "web"] {
            assert_same_finding(&files(), test);
        }
    }

    #[test]
    #[ignore = "slow"]
    fn a_project_replays_races_without_a_check() {
        for test in ["early-read", "check-then-set"] {
            assert_same_finding(&files(), test);
        }
    }

    #[test]
    #[ignore = "slow"]
    fn a_project_replays_a_race_at_another_server() {
        let (_database, port) = Server::start_on_free_port("--port", &[]);
        let files = files();
        files.edit("leasehold.toml", ":PORT", &format!(":{port}"));
        assert_same_finding(&files, "database");
    }

    #[test]
    #[ignore = "slow"]
    fn a_project_replays_a_service_for_the_time_in_its_plan() {
        let files = files().with_homemade_lock();
        files.edit("leasehold.toml", "for = \"2s\"\n", "");
        assert_same_finding(&files, "service");
    }

    #[test]
    #[ignore = "slow"]
    fn a_project_replays_with_its_variables_primary_and_allowed_servers() {
        let line = "test prepared --quiet --replay plans/late-write.toml";
        let (code, output) = files().json(line);
        assert_eq!(code, 0, "{output}");
        assert_eq!(
            columns(&output["hazards"], &["name", "verdict"]),
            json!([["verify_failed", "clean"]])
        );
        assert_eq!(
            columns(&output["other_servers"], &["address", "variable"]),
            json!([["localhost:3", "REPORTS_URL"]])
        );
        assert_released_fields(line, &output);
    }
}
