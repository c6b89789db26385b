//! The oldest and the newest servers: the tests of replicas, Sentinel and Cluster again, and their known defects.

use std::process::Command;

use leasehold::Client;
use leasehold_tests::{LONG_TTL, Program, Server, TIMEOUT, is_installed, program_path, programs};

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

/// Renews locks while the server's table of keys shrinks. Returns the first round in which a lock does not work.
async fn first_failed_round(server: &Server, rounds: usize) -> Option<usize> {
    let client = Client::builder()
        .node(server.url())
        .fresh_servers(true)
        .ttl(LONG_TTL)
        .connect()
        .await
        .unwrap();
    let play = async |round| {
        let mut guards = Vec::new();
        for number in 0..64 {
            guards.push(client.try_acquire(&format!("{round}:{number}")).await.ok()?);
        }
        while let Some(last) = guards.pop() {
            last.release().await.ok()?;
            // The table shrinks when it is an eighth full.
            for guard in guards.iter().filter(|_| guards.len() <= 8) {
                guard.extend().await.ok()?;
            }
        }
        Some(())
    };
    for round in 0..rounds {
        if play(round).await.is_none() {
            return Some(round);
        }
    }
    None
}

#[tokio::test]
#[ignore = "needs other programs"]
async fn a_renewal_spares_other_locks_while_the_server_gets_emptier() {
    for program in programs() {
        let failed = first_failed_round(&Server::start_program(program), 40).await;
        assert_eq!(failed, None, "{program:?}");
    }
}

/// The same rounds with plain commands and `SET IFEQ`, as releases up to 0.1.6 sent them. Chance decides the round,
/// since the server seeds its hashes.
#[test]
#[ignore = "needs other programs"]
fn set_ifeq_destroys_other_locks_in_redis_8_6_but_not_in_valkey() {
    for (program, rounds) in [(Program::Redis8_6, 1_000), (Program::Valkey9_1, 40)] {
        if !is_installed(program) {
            continue;
        }
        // A server with damaged memory can spin for ever in its crash report.
        let server = Server::start_program_with(program, &["--crash-log-enabled", "no"]);
        let mut connection = redis::Client::open(server.url()).unwrap().get_connection().unwrap();
        connection.set_read_timeout(Some(TIMEOUT)).unwrap();
        let mut succeeds = |command: &str| {
            let words: Vec<&str> = command.split(' ').collect();
            let reply = redis::cmd(words[0]).arg(&words[1..]).query(&mut connection);
            matches!(reply, Ok(redis::Value::Okay | redis::Value::Int(1)))
        };
        let works = |round: usize| {
            (0..64).all(|key| succeeds(&format!("SET {round}:{key} token NX PX 60000")))
                && (0..64).rev().all(|left| {
                    let mut renewed = if left <= 8 { 0..left } else { 0..0 };
                    succeeds(&format!("DEL {round}:{left}"))
                        && renewed.all(|key| {
                            succeeds(&format!("SET {round}:{key} token IFEQ token PX 60000"))
                        })
                })
        };
        assert_eq!((0..rounds).all(works), program == Program::Valkey9_1, "{program:?}");
    }
}
