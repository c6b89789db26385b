//! What version 0.1.4 (commit 26d07f72) added to the public API: the data server of the feature
//! `testing-data`, and tasks from `tokio::spawn`. The numbers in the tests are those that the release's
//! library gave.

use std::panic::catch_unwind;
use std::time::Duration;

use leasehold::Client;
use leasehold::testing::{Coverage, Process, Seeds, Sim, simulate};
use redis::AsyncCommands;
use redis::aio::MultiplexedConnection;

use super::gives;

fn connections(sim: &Sim, process: &Process) {
    gives::<MultiplexedConnection>(sim.redis());
    gives::<MultiplexedConnection>(process.redis());
}

#[derive(Clone, Copy, PartialEq)]
enum Transfer {
    InTwoSteps,
    Atomic,
    AtomicInTokioTask,
}

async fn transfer(locks: Client, mut data: MultiplexedConnection, kind: Transfer) {
    // The timeout is longer than a lease, so that a slow request loses the lock.
    data.set_response_timeout(Duration::from_secs(60));
    let work = |_lease| async move {
        if kind == Transfer::InTwoSteps {
            let () = data.decr("ann", 10).await?;
            data.incr("bob", 10).await
        } else {
            redis::pipe().atomic().decr("ann", 10).incr("bob", 10).exec_async(&mut data).await
        }
    };
    // Faults may fail a transfer, but must not change the sum of the accounts.
    let _ = locks.with_lock("ledger", work).await;
}

/// Two processes move money between two accounts, as in `docs/seeds.md`.
fn transfers(seeds: Seeds, kind: Transfer) -> Coverage {
    simulate(seeds, move |sim| async move {
        let mut data = sim.redis().await;
        let () = data.mset(&[("ann", 100), ("bob", 0)]).await?;
        for _ in 0..2 {
            sim.process(move |process| async move {
                let task = transfer(process.client().clone(), process.redis().await, kind);
                if kind == Transfer::AtomicInTokioTask {
                    tokio::spawn(task).await?;
                } else {
                    task.await;
                }
                Ok(())
            });
        }
        sim.finished().await;
        let (ann, bob): (i64, i64) = data.mget(&["ann", "bob"]).await?;
        assert_eq!(ann + bob, 100, "money has vanished");
        Ok(())
    })
}

/// The virtual time of all runs also changes if only the delay of a message does.
pub(super) fn assert_same_runs(coverage: &Coverage, expected: [u64; 4], virtual_time: &str) {
    let counts = [coverage.seeds(), coverage.leases(), coverage.lost_leases(), coverage.faults()];
    assert_eq!(counts, expected, "{coverage}");
    assert!(coverage.to_string().contains(virtual_time), "{coverage}");
}

#[test]
#[ignore = "slow"]
fn a_correct_test_with_data_passes_the_same_runs() {
    let coverage = transfers(Seeds::new(0..300), Transfer::Atomic);
    assert_same_runs(&coverage, [300, 600, 52, 1_325], "4439.149 s");
}

#[test]
#[ignore = "slow"]
fn tasks_from_tokio_spawn_pass_the_same_runs() {
    let coverage = transfers(Seeds::new(0..300), Transfer::AtomicInTokioTask);
    assert_same_runs(&coverage, [300, 600, 51, 1_015], "4143.167 s");
}

#[test]
#[ignore = "slow"]
fn a_transfer_in_two_steps_fails_at_the_same_seed_or_earlier() {
    let panic = catch_unwind(|| transfers(Seeds::new(0..300), Transfer::InTwoSteps)).unwrap_err();
    let message = panic.downcast_ref::<String>().unwrap();
    assert!(message.contains("money has vanished"), "{message}");
    let seed: u64 = message.rsplit_once("LEASEHOLD_TEST_SEED=").unwrap().1.parse().unwrap();
    assert!(seed <= 6, "{message}");
}
