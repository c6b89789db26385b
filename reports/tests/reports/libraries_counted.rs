//! `leasehold-reports libraries` passes only if it has counted what the servers ran.

use leasehold_tests::command::Ended;
use leasehold_tests::{Program, is_installed, lengthening, program_path};
use serde_json::Value;

use crate::program::command;

/// The exit code, and the trials of this library.
fn compare(program: Program, trial: &str) -> (i32, Vec<Value>) {
    let folder = tempfile::tempdir().unwrap();
    let mut command =
        command(folder.path(), &["libraries", "--json", "--trial", trial, "--interop", "none"]);
    command.env("LEASEHOLD_REDIS_SERVER", program_path(program).unwrap()).env_remove("REQUIRE_ALL");
    let Ended { code, stdout: json, .. } = command.output().unwrap().into();
    (code, serde_json::from_str::<Value>(&json).unwrap()["trials"].as_array().unwrap().clone())
}

#[test]
#[ignore = "needs other programs"]
fn renewals_without_scripts_are_counted_and_a_trial_without_any_fails() {
    for program in
        [Program::Redis8_6, Program::Valkey9_1].into_iter().filter(|it| is_installed(*it))
    {
        // At first too short for the restart guard to admit the new servers.
        lengthening(400, |trial_ms| {
            let (code, trials) = compare(program, &format!("{trial_ms}ms"));
            let (blind, counted): (Vec<_>, Vec<_>) =
                trials.iter().partition(|it| it["counts"]["renewals"] == 0);
            assert!(counted.iter().all(|it| it["blind_spots"][0].is_null()), "{counted:?}");
            assert!(
                blind.iter().all(|it| it["blind_spots"].to_string().contains("no renewal")),
                "{blind:?}"
            );
            assert_eq!(code, i32::from(!blind.is_empty()), "{trials:?}");
            !counted.is_empty()
        });
    }
}
