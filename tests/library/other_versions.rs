//! Repeats the tests of replicas, Sentinel and Cluster on the oldest and the newest servers.

use std::process::Command;

use leasehold_tests::{Program, is_installed, program_path};

/// A process chooses its server program once, so the tests run in another one.
fn fail_over(program: Program) {
    if !is_installed(program) {
        return;
    }
    let mut tests = Command::new(std::env::current_exe().unwrap());
    tests.args(["--include-ignored", "--test-threads=1", "failover::", "replicas::"]);
    let output =
        tests.env("LEASEHOLD_REDIS_SERVER", program_path(program).unwrap()).output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success() && !text.contains("ok. 0 passed"), "{text}");
}

#[test]
#[ignore = "needs other programs"]
fn failovers_on_redis_6_2() {
    fail_over(Program::Redis6_2);
}

#[test]
#[ignore = "needs other programs"]
fn failovers_on_redis_8_6() {
    fail_over(Program::Redis8_6);
}

#[test]
#[ignore = "needs other programs"]
fn failovers_on_valkey_9_1() {
    fail_over(Program::Valkey9_1);
}
