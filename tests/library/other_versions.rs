//! The oldest and the newest servers: the tests of replicas, Sentinel and Cluster again, and their known defects.

use std::process::Command;

use leasehold::Client;
use leasehold_tests::{LONG_TTL, Program, Server, is_installed, program_path, programs};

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

/// Redis 8.6 loses a key if `SET IFEQ` runs while its table of keys shrinks. With that command, about every second
/// round would lose one.
#[tokio::test]
#[ignore = "needs other programs"]
async fn a_renewal_spares_other_locks_while_the_server_gets_emptier() {
    for program in programs() {
        let server = Server::start_program(program);
        let client = Client::builder().node(server.url()).ttl(LONG_TTL).connect().await.unwrap();
        for round in 0..40 {
            let mut guards = Vec::new();
            for number in 0..64 {
                guards.push(client.acquire(&format!("{round}:{number}")).await.unwrap());
            }
            while let Some(last) = guards.pop() {
                last.release().await.unwrap();
                // The table shrinks when it is an eighth full.
                for guard in guards.iter().filter(|_| guards.len() <= 8) {
                    assert!(guard.extend().await.is_ok(), "{program:?} has lost {}", guard.key());
                }
            }
        }
    }
}
