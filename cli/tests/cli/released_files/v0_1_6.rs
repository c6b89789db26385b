//! The files of version 0.1.6 (commit d8daf8d1) keep their meaning. `released/README.md` says where
//! each comes from. Never regenerate them.

use serde_json::{Value, json};

use super::checks::{self, columns, description_fails, errors};
use super::{Files, assert_read, assert_replayed};

/// Together, these descriptions have every new field of `[lifecycle]`, and every value of `on_error`.
const LIFECYCLES: [&str; 4] = ["backoff-1", "backoff-2", "error-quit", "error-stop"];

fn files() -> Files {
    Files::copy_of(&["d8daf8d1"])
}

#[test]
#[ignore = "slow"]
fn seeds_are_the_same_runs() {
    checks::seeds_are_the_same_runs("d8daf8d1");
}

#[test]
#[ignore = "slow"]
fn a_learned_file_keeps_what_was_found_and_not_observed() {
    let (code, checked) = files().json("check learned.toml");
    let result = &checked["files"][0];
    assert_eq!((code, errors(result)), (1, vec!["no stray message", "work exclusion"]));
    assert_eq!(result["not_observed"], json!(["calls.on_disconnect", "calls.retries"]));
    let cautions = columns(&result["cautions"], &["name", "line"]);
    let of_found = json!(["found in the program", 9]);
    assert!(cautions.as_array().unwrap().contains(&of_found), "{cautions}");
}

#[test]
#[ignore = "slow"]
fn a_description_can_allow_the_new_warnings() {
    let (_, checked) = files().json("check allowed-gaps.toml");
    let allowed = columns(&checked["files"][0]["allowed_cautions"], &["name"]);
    assert_eq!(allowed, json!([["found in the program"], ["retries not checked"]]));
}

#[test]
#[ignore = "slow"]
fn descriptions_with_a_backoff_or_on_error_keep_their_errors() {
    let files = files();
    for name in LIFECYCLES {
        let file = format!("{name}.toml");
        description_fails(&files, &file, "redis-py, 1 node", &["no stray message"]);
    }
}

/// A misread field need not change a verdict, so this compares the lifecycle that a description has
/// today with the one that the release wrote into its trace.
#[test]
fn descriptions_have_the_lifecycles_of_their_traces() {
    let files = files();
    for name in LIFECYCLES {
        let trace = files.read(&format!("traces/{name}.trace"));
        let scope = trace.lines().find_map(|line| line.strip_prefix("scope ")).unwrap();
        let released: Value = scope.parse().unwrap();
        let (_, replayed) = files.json(&format!("replay 0 --description {name}.toml"));
        assert_read(&released["tasks"], &replayed["scope"]["tasks"]);
    }
}

#[test]
fn traces_with_a_backoff_or_on_error_are_replayed() {
    let files = files();
    for (name, step) in LIFECYCLES.into_iter().zip([12, 11, 11, 11]) {
        let replayed = assert_replayed(&files, &format!("traces/{name}.trace"), 1);
        let findings = columns(&replayed["findings"], &["failure", "step"]);
        assert_eq!(findings[0], json!(["renewal_after_own_release", step]), "{name}");
    }
}

#[test]
fn logs_keep_their_assumption_and_their_difference() {
    let files = files();
    let guessed = json!({ "severity": "warning", "assumption": "sender_of_deletion" });
    let expired =
        json!({ "severity": "error", "examples": [{ "difference": "renewals_stopped" }] });
    for (name, finding) in [("guess.log", guessed), ("renewals-stopped.log", expired)] {
        assert_read(&finding, &files.json(&format!("diagnose {name}")).1["findings"][0]);
    }
}

#[cfg(all(feature = "servers", target_os = "linux"))]
mod on_servers {
    use std::time::Duration;

    use leasehold_program_tester::{Fault, PlanFile, Role};

    use super::checks::assert_same_finding;
    use super::*;
    use crate::released_json::assert_released_fields;

    #[test]
    #[ignore = "slow"]
    fn commands_keep_their_exit_codes() {
        checks::commands_keep_their_exit_codes(&files());
    }

    #[test]
    fn replay_and_validate_write_junit() {
        let files = files();
        for (command, failures) in [("replay", 1), ("validate", 0)] {
            files.run(&format!("{command} traces/backoff-1.trace --junit {command}.xml"));
            let xml = files.read(&format!("{command}.xml"));
            let suite = format!(r#"name="leasehold {command}" tests="1" failures="{failures}""#);
            assert!(xml.contains(&suite), "{xml}");
        }
    }

    #[test]
    fn every_word_of_a_plan_keeps_its_meaning() {
        let file: PlanFile = files().read("test-every-word.toml").parse().unwrap();
        assert_eq!(file.patience, Some(Duration::from_secs(150)));
        let steps = [
            (Fault::JustInTime, Role::Acquire, "#1 n0 n2"),
            (Fault::Stall, Role::Work, "#each"),
            (Fault::Busy, Role::Renew, "#1"),
            (Fault::LongHold, Role::Renew, "#2"),
        ];
        checks::steps_are(&file.plan(), &steps);
    }

    #[test]
    fn plans_are_written_as_the_release_wrote_them() {
        checks::plans_are_written_the_same(&files());
    }

    #[test]
    #[ignore = "slow"]
    fn a_project_replays_a_reply_that_is_just_in_time() {
        let output = assert_same_finding(&files().with_homemade_lock(), "just-in-time");
        assert_eq!(output["virtual_time"], false);
    }

    #[test]
    #[ignore = "slow"]
    fn a_project_replays_a_race_among_own_threads() {
        let output = assert_same_finding(&files(), "own-threads");
        assert_released_fields("test own-threads --quiet --replay plans/own-threads.toml", &output);
    }

    #[cfg(target_arch = "x86_64")]
    #[test]
    #[ignore = "slow"]
    fn a_project_replays_a_long_hold_in_virtual_time() {
        assert_eq!(assert_same_finding(&files(), "long-hold")["virtual_time"], true);
    }

    #[cfg(target_arch = "x86_64")]
    #[test]
    #[ignore = "slow"]
    fn a_project_replays_an_early_release_in_virtual_time() {
        assert_eq!(assert_same_finding(&files(), "early-release")["virtual_time"], true);
    }
}
