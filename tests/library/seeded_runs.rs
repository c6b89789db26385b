//! A seed of `testing::simulate` gives the same run after a change to the library. If you change the runs on
//! purpose, update the numbers here, and say so in the changelog.

use std::panic::catch_unwind;
use std::process::Command;
use std::time::Duration;

use leasehold::Client;
use leasehold::testing::{Coverage, FaultKind, Seeds, simulate};
use redis::AsyncCommands;
use redis::aio::MultiplexedConnection;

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
fn assert_same_runs(coverage: &Coverage, expected: [u64; 4], virtual_time: &str) {
    let counts = [coverage.seeds(), coverage.leases(), coverage.lost_leases(), coverage.faults()];
    assert_eq!(counts, expected, "{coverage}");
    assert!(coverage.to_string().contains(virtual_time), "{coverage}");
}

#[test]
#[ignore = "slow"]
fn a_correct_test_with_data_passes_the_same_runs() {
    let coverage = transfers(Seeds::new(0..300), Transfer::Atomic);
    assert_same_runs(&coverage, [300, 600, 52, 1_327], "4438.072 s");
}

#[test]
#[ignore = "slow"]
fn tasks_from_tokio_spawn_pass_the_same_runs() {
    let coverage = transfers(Seeds::new(0..300), Transfer::AtomicInTokioTask);
    assert_same_runs(&coverage, [300, 600, 52, 1_016], "4142.775 s");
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

#[test]
fn the_variable_selects_one_seed() {
    if std::env::var_os("LEASEHOLD_TEST_SEED").is_some() {
        assert_eq!(transfers(Seeds::new(0..20), Transfer::Atomic).seeds(), 1);
        return;
    }
    let mut this_test = Command::new(std::env::current_exe().unwrap());
    this_test.arg("seeded_runs::the_variable_selects_one_seed").env("LEASEHOLD_TEST_SEED", "81");
    let output = String::from_utf8(this_test.output().unwrap().stdout).unwrap();
    assert!(output.contains("1 passed"), "{output}");
}

fn count_visits(seeds: Seeds) -> Coverage {
    simulate(seeds, |sim| async move {
        for _ in 0..2 {
            sim.restartable_process(|process| async move {
                let (url, restarts): (String, usize) = (process.redis_url(), process.restarts());
                let work = |_lease| async move {
                    let client = redis::Client::open(url)?;
                    let mut data = client.get_multiplexed_async_connection().await?;
                    redis::cmd("INCR").arg(format!("visits:{restarts}")).exec_async(&mut data).await
                };
                // Faults may fail a visit.
                let _ = process.client().with_lock("visits", work).await;
                Ok(())
            });
        }
        sim.finished().await;
        Ok(())
    })
}

#[test]
#[ignore = "slow"]
fn processes_that_are_killed_pass_the_same_runs() {
    assert_same_runs(&count_visits(Seeds::new(0..40)), [40, 108, 0, 192], "852.700 s");
}

#[test]
#[ignore = "slow"]
fn seeds_without_one_kind_of_fault_pass_the_same_runs() {
    let coverage = count_visits(Seeds::new(0..40).without(FaultKind::Kill));
    assert_same_runs(&coverage, [40, 80, 0, 172], "536.294 s");
}

/// Version 0.1.7 printed the first of its stored pins for this mistake.
#[test]
fn a_stored_pin_shows_its_failure() {
    let pins = include_str!("../../cli/tests/released/16df302e/pins.txt");
    let pinned = || Seeds::new(0..1).broken_connections(true).pin(pins.lines().next().unwrap());
    let panic = catch_unwind(|| transfers(pinned(), Transfer::InTwoSteps)).unwrap_err();
    let message = panic.downcast_ref::<String>().unwrap();
    assert!(
        message.contains("Pin 1 failed") && message.contains("money has vanished"),
        "{message}"
    );
}
