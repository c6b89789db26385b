//! The files of version 0.1.2 (commit d72e991) keep their meaning. `released/README.md` says where
//! each comes from. Never regenerate them.

use serde_json::json;

use super::checks::{self, columns, errors, merge_shards};
use super::{Files, assert_read, assert_replayed};

fn files() -> Files {
    Files::copy_of(&["d72e991"])
}

#[test]
fn failures_keep_their_names() {
    checks::failures_keep_their_names(&files());
}

#[test]
#[ignore = "slow"]
fn a_description_allows_every_caution() {
    let (code, checked) = files().json("check cautions.toml");
    let result = &checked["files"][0];
    assert_eq!((code, errors(result)), (1, vec!["no stray message"]));
    assert_eq!((&result["cautions"], &result["assumption"]), (&json!([]), &json!(null)));
    assert_eq!(
        columns(&result["allowed_cautions"], &["name"]),
        json!([["assumed end of the work"], ["late renewal"], ["left out of the model"]])
    );
}

#[test]
#[ignore = "slow"]
fn the_seeds_of_descriptions_are_the_same_runs() {
    let files = Files::of_all_releases();
    for row in files.read("d72e991/digests.txt").lines().skip(1) {
        let (digest, name) = row.split_once(' ').unwrap();
        let (_, simulated) = files.json(&format!("sim 1d794d2/{name} --seeds 0..50"));
        assert_eq!(simulated["digest"], digest, "{name}");
    }
}

#[test]
fn the_trace_of_a_seed_is_replayed() {
    let replayed = assert_replayed(&files(), "seed.trace", 1);
    let last = replayed["broken"].as_array().unwrap().last().unwrap();
    assert_read(&json!({ "failure": "renewal_after_own_release", "step": 11 }), last);
}

#[test]
fn shards_of_descriptions_are_merged() {
    let merged = merge_shards(&files(), "lock", 1);
    assert_eq!(merged["digest"], "02d1acd786c49525");
    assert_eq!(errors(&merged), ["no stray message"]);
    assert_eq!(merge_shards(&files(), "own", 0)["digest"], "924179f76d9a0ad8");
}

#[cfg(all(feature = "servers", target_os = "linux"))]
mod of_test {
    use leasehold_program_tester::{Fault, Hazard, PlanFile, Role};

    use super::*;

    #[test]
    #[ignore = "slow"]
    fn commands_keep_their_exit_codes() {
        checks::commands_keep_their_exit_codes(&files());
    }

    #[test]
    fn every_word_of_a_plan_keeps_its_meaning() {
        let files = files();
        let file: PlanFile = files.read("test-own-key.toml").parse().unwrap();
        assert_eq!((file.hazard, file.copies), (Hazard::KeyPerInstance, 2));

        let file: PlanFile = files.read("test-every-word.toml").parse().unwrap();
        let plan = file.plan();
        assert_eq!(
            json!([file.hazard.name(), file.nodes, file.lock, file.work, plan.skip, file.copies]),
            json!(["release_fails_job", 3, "orders:*", r"^job (\d+)", 1, 3])
        );
        let expected = [
            (Fault::SlowReply, Role::Renew, "#2"),
            (Fault::Outage, Role::Start, "#1 n1 c2"),
            (Fault::Blackout, Role::Work, "#1"),
            (Fault::Term, Role::Work, "#3 c3"),
            (Fault::Lag, Role::Start, "#1 c2"),
            (Fault::Linger, Role::Release, "#each"),
            (Fault::Kill, Role::Work, "#1"),
            (Fault::Partition, Role::Work, "#2 n0 n2"),
        ];
        checks::steps_are(&plan, &expected);
    }

    #[test]
    #[ignore = "slow"]
    fn a_project_replays_its_plans_with_the_same_findings() {
        let files = files().with_homemade_lock();
        let (code, output) = files.json("test --quiet");
        assert_eq!(code, 1, "{output}");
        let found = |plan: &[&str], is_allowed| {
            json!([{
                "name": "two_holders", "verdict": "found", "copies": 2,
                "plan": plan, "allowed": is_allowed,
            }])
        };
        let expected = json!([
            { "name": "early", "passed": false, "hazards": found(&[], false) },
            { "name": "drops", "passed": true, "hazards": found(&["reset renew#1"], true) },
        ]);
        assert_read(&expected, &output["tests"]);
        // That option names the same plans as the file.
        crate::released_json::assert_released_fields("test --quiet --replay plans", &output);
        for report in ["results/test.xml", "results/test.html"] {
            assert!(files.read(report).contains("two_holders"), "{report}");
        }
    }
}
