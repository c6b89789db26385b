//! The files of version 0.1.4 (commit 26d07f72) keep their meaning. `released/README.md` says where
//! each comes from. Never regenerate them.

use serde_json::json;

use super::{Files, assert_read, checks};

fn files() -> Files {
    Files::copy_of(&["26d07f72"])
}

#[test]
fn failures_keep_their_names() {
    checks::failures_keep_their_names(&files());
}

#[test]
#[ignore = "slow"]
fn a_trace_confirms_only_the_right_fix() {
    let files = files();
    for (name, expected_code, result, is_new_run) in [
        ("faulty.toml", 1, "present", false),
        ("sleeps.toml", 1, "present", true),
        ("fixed.toml", 0, "absent", false),
    ] {
        let (code, replayed) = files.json(&format!("replay renewal.trace --description {name}"));
        assert_eq!(code, expected_code, "{name}: {replayed}");
        let expected = json!({
            "failure": "renewal_after_own_release", "result": result, "is_new_run": is_new_run,
        });
        assert_read(&expected, &replayed["answer"]);
    }
}

#[cfg(all(feature = "servers", target_os = "linux"))]
mod of_test {
    use leasehold_program_tester::{Hazard, PlanFile};
    use leasehold_tests::Server;

    use super::checks::{assert_same_finding, columns};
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
        assert_eq!((file.hazard, file.copies), (Hazard::LockOrderDeadlock, 4));
        let hold = |copy, server, request, number| {
            let request = json!({ "server": server, "request": request, "number": number });
            json!({ "copy": copy, "target": { "Request": request }, "until": "AllWait", "disturbance": null })
        };
        let rules = [hold(0, "Redis", "DEL lock:*", 1), hold(3, "PGHOST", "COMMIT", 2)];
        assert_read(&json!({ "copies": 4, "rules": rules }), &json!(file.plan().schedule));
    }

    #[test]
    fn plans_are_written_as_the_release_wrote_them() {
        checks::plans_are_written_the_same(&files());
    }

    #[test]
    #[ignore = "slow"]
    fn a_project_replays_a_crash() {
        let output = assert_same_finding(&files(), "crash");
        assert_released_fields("test crash --quiet --replay plans/crash.toml", &output);
    }

    #[test]
    #[ignore = "slow"]
    fn a_project_replays_a_failed_request_to_a_host_and_port() {
        let (_bank, port) = Server::start_on_free_port("--port", &[]);
        let files = files();
        files.edit("leasehold.toml", "NUMBER", &port.to_string());
        assert_same_finding(&files, "failed-request");
    }

    #[test]
    #[ignore = "slow"]
    fn a_project_replays_three_copies() {
        assert_same_finding(&files(), "three");
    }

    #[test]
    #[ignore = "slow"]
    fn a_project_replays_a_race_in_a_worker() {
        assert_same_finding(&files(), "worker");
    }

    #[test]
    #[ignore = "slow"]
    fn a_project_replays_a_deadlock() {
        assert_same_finding(&files(), "deadlock");
    }

    #[test]
    #[ignore = "slow"]
    fn a_project_replays_a_failed_waiter_and_its_fix() {
        for (steps, verdict) in [
            ("lock load work store unlock fail_if_waited", "found"),
            ("lock load work store unlock", "clean"),
            ("lock load work store unlock fail_if_second", "not_checked"),
            ("lock_or_leave load work store unlock", "not_checked"),
        ] {
            let files = files();
            let more_steps = "fail_if_second() { exit \"${count:-0}\"; }\n\
                              lock_or_leave() { try || exit 0; }\nfor step;";
            files.edit("job.sh", "for step;", more_steps);
            files.edit("leasehold.toml", "lock load work store unlock fail_if_waited", steps);
            let (_, output) =
                files.json("test failed-waiter --quiet --replay plans/failed-waiter.toml");
            let hazards = columns(&output["hazards"], &["name", "verdict"]);
            let expected = json!(["fails_after_waiting", verdict]);
            assert!(hazards.as_array().unwrap().contains(&expected), "{steps}: {output}");
        }
    }

    #[test]
    #[ignore = "slow"]
    fn a_project_replays_a_contradiction_of_its_description() {
        let output = assert_same_finding(&files(), "described");
        assert_released_fields("test described --quiet --replay plans/described.toml", &output);
        let expected = json!({ "check": "passes", "findings": [{ "relation": "contradicts" }] });
        assert_read(&expected, &output["description"]);
        let fields = columns(&output["description"]["fields"], &["name", "standing"]);
        for field in [
            ["options.release", "contradicted"],
            ["ttl", "differs"],
            ["nodes", "observed"],
            ["renew_every", "not_observed"],
            ["library", "not_observable"],
        ] {
            assert!(fields.as_array().unwrap().contains(&json!(field)), "{field:?}: {fields}");
        }
    }
}
