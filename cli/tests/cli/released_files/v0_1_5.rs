//! The files of version 0.1.5 (commit 726dfce2) keep their meaning. `released/README.md` says where
//! each comes from. Never regenerate them.

use serde_json::{Value, json};

use super::checks::{self, columns, description_fails, errors};
use super::{Files, assert_read, assert_replayed};

fn files() -> Files {
    Files::copy_of(&["726dfce2"])
}

#[test]
fn failures_keep_their_names() {
    checks::failures_keep_their_names(&files());
}

#[test]
#[ignore = "slow"]
fn seeds_are_the_same_runs() {
    checks::seeds_are_the_same_runs("726dfce2");
}

#[test]
fn a_learned_file_passes_with_its_assumptions() {
    let (code, checked) = files().json("check learned.toml");
    let result = &checked["files"][0];
    assert_eq!((code, errors(result)), (0, Vec::new()));
    assert_read(&json!([{ "name": "assumed values", "line": 6 }]), &result["cautions"]);
}

#[test]
#[ignore = "slow"]
fn a_learned_file_of_a_library_keeps_its_errors() {
    let expected = ["no stray message", "work exclusion"];
    description_fails(&files(), "learned-library.toml", "redis-py, 1 node, TTL 2s", &expected);
}

/// Together, the four descriptions have every value of `[calls]`.
#[test]
#[ignore = "slow"]
fn descriptions_with_calls_keep_their_errors() {
    let files = files();
    let two_holders = ["window exclusion", "validity is backed"];
    description_fails(&files, "calls-1.toml", "custom, 1 node", &["no abandoned renewer"]);
    description_fails(&files, "calls-2.toml", "custom, 2 nodes", &["calls end"]);
    description_fails(&files, "calls-3.toml", "custom, 3 nodes", &two_holders);
    description_fails(&files, "calls-4.toml", "redis-py, 1 node", &two_holders);
}

/// A field that is read as another need not change a verdict, so this compares the calls that a
/// description has today with those that the release wrote into its trace.
#[test]
fn descriptions_have_the_calls_of_their_traces() {
    let files = files();
    for number in 1..=4 {
        let trace = files.read(&format!("calls/calls-{number}.trace"));
        let scope = trace.lines().find_map(|line| line.strip_prefix("scope ")).unwrap();
        let released: Value = scope.parse().unwrap();
        let (_, replayed) = files.json(&format!("replay 0 --description calls-{number}.toml"));
        assert_read(&released["tasks"]["calls"], &replayed["scope"]["tasks"]["calls"]);
        assert_eq!(released["transport"], replayed["scope"]["transport"], "calls-{number}");
    }
}

#[test]
fn traces_with_calls_or_a_calm_phase_are_replayed() {
    let files = files();
    for (name, failure, step) in [
        ("calls/calls-1.trace", "renewer_never_stops", 7),
        ("calls/calls-2.trace", "hangs_on_tied_vote", 14),
        ("calls/calls-3.trace", "two_holders", 15),
        ("calls/calls-4.trace", "two_holders", 16),
        ("calm/never_recovers.trace", "never_recovers", 14),
        ("calm/renewer_never_stops.trace", "renewer_never_stops", 42),
        ("calm/waits_for_all_nodes.trace", "waits_for_all_nodes", 12),
    ] {
        let findings = columns(&assert_replayed(&files, name, 1)["findings"], &["failure", "step"]);
        assert_eq!(findings[0], json!([failure, step]), "{name}");
    }
}

#[test]
#[ignore = "slow"]
fn shards_with_a_calm_phase_are_merged() {
    let merged = checks::merge_shards(&files(), "calm", 1);
    assert!(errors(&merged).contains(&"renewer ends"), "{merged}");
}

#[cfg(all(feature = "servers", target_os = "linux"))]
mod on_servers {
    use leasehold_program_tester::{Fault, Hazard, PlanFile, Role};

    use super::checks::assert_same_finding;
    use super::*;
    use crate::released_json::assert_released_fields;

    #[test]
    #[ignore = "slow"]
    fn commands_keep_their_exit_codes() {
        checks::commands_keep_their_exit_codes(&files());
    }

    #[test]
    #[ignore = "slow"]
    fn init_keeps_its_fields() {
        let learns = "init new.toml --json --quiet --patience 2s -- \
            env TTL=2000 bash job.sh lock_or_leave work delete";
        for line in [learns, "init new-2.toml --json --quiet -- false"] {
            assert_released_fields(line, &files().run(line).stdout.parse().unwrap());
        }
    }

    #[test]
    fn every_word_of_a_plan_keeps_its_meaning() {
        let file: PlanFile = files().read("test-every-word.toml").parse().unwrap();
        assert_eq!(file.hazard, Hazard::NeverRecovers);
        let steps =
            [(Fault::Overdue, Role::Acquire, "#1 n0 n2"), (Fault::ShortOutage, Role::Renew, "#2")];
        checks::steps_are(&file.plan(), &steps);
    }

    #[test]
    fn plans_are_written_as_the_release_wrote_them() {
        checks::plans_are_written_the_same(&files());
    }

    #[test]
    #[ignore = "slow"]
    fn a_project_replays_two_instances() {
        let output = assert_same_finding(&files(), "two-instances");
        let line = "test two-instances --quiet --replay plans/two-instances.toml";
        assert_released_fields(line, &output);
    }

    #[test]
    #[ignore = "slow"]
    fn a_project_replays_a_crashed_worker() {
        assert_same_finding(&files(), "crashed-worker");
    }

    #[test]
    #[ignore = "slow"]
    fn a_project_replays_two_holds_that_overlap() {
        assert_same_finding(&files(), "two-holds");
    }

    #[test]
    #[ignore = "slow"]
    fn a_project_replays_the_release_of_a_denied_copy() {
        assert_same_finding(&files(), "denied-release");
    }

    #[test]
    #[ignore = "slow"]
    fn a_project_replays_a_short_outage() {
        assert_same_finding(&files(), "short-outage");
    }
}
