//! Processes that are killed, and faults that are switched off.

use std::sync::Mutex;

use super::*;
use crate::testing::network::now;

/// Only kills, so that nothing else explains a result.
fn only_kills(count: u64) -> Seeds {
    use FaultKind::{Delay, Drift, Partition, Pause, Restart};
    [Delay, Partition, Pause, Restart, Drift].into_iter().fold(seeds(count), Seeds::without)
}

/// A process makes two writes under a lock, of which the second must follow the first.
fn two_writes(seeds: Seeds, is_restartable: bool) -> Result<Coverage, Failure> {
    check(seeds, None, move |sim| async move {
        let open = Arc::new(AtomicU64::new(0));
        let shared = Arc::clone(&open);
        let main = move |process: Process| {
            let open = Arc::clone(&shared);
            async move {
                let Ok(_guard) = process.client().acquire("ledger").await else { return Ok(()) };
                open.fetch_add(1, Relaxed);
                sleep(ms(5)).await;
                open.fetch_sub(1, Relaxed);
                Ok(())
            }
        };
        if is_restartable { sim.restartable_process(main) } else { sim.process(main) }.await?;
        assert_eq!(open.load(Relaxed), 0, "half done");
        Ok(())
    })
}

#[test]
fn a_kill_ends_the_work_and_releases_nothing() {
    let report = two_writes(seeds(50), true).unwrap_err().to_string();
    assert!(report.contains("process 0 is killed, and starts again after"), "{report}");
    let (_, down) = report.split_once("process 0 IS KILLED\n").unwrap();
    assert!(down.lines().next().unwrap().ends_with("process 0 starts again"), "{report}");
    assert_eq!(two_writes(seeds(50), true).unwrap_err().to_string(), report);
}

#[test]
fn a_pass_says_that_nothing_was_killed() {
    let ordinary = two_writes(seeds(50), false).unwrap().to_string();
    assert!(ordinary.contains("no process is killed"), "{ordinary}");
    let switched_off = two_writes(seeds(50).without(FaultKind::Kill), true).unwrap().to_string();
    assert!(switched_off.contains("left out: kills\n"), "{switched_off}");
}

#[test]
fn the_lock_of_a_killed_process_stays_until_it_expires() {
    let result = check(only_kills(40), None, |sim| async move {
        // When the holder got the lock, until it is about to release it.
        let held_since = Arc::new(Mutex::new(None));
        sim.restartable_process(move |process| {
            let held_since = Arc::clone(&held_since);
            async move {
                let _guard = process.client().acquire("key").await?;
                let killed = held_since.lock().unwrap().replace(now());
                assert!(killed.is_none_or(|since| since.elapsed() > ms(390)), "it was released");
                sleep(ms(20)).await;
                Ok(())
            }
        });
        sim.finished().await;
        Ok(())
    });
    let coverage = result.unwrap();
    assert!(coverage.leases() > coverage.seeds(), "{coverage}");
}

#[test]
fn a_kill_ends_the_other_tasks_of_its_process() {
    let result = check(only_kills(40), None, |sim| async move {
        let latest = Arc::new(AtomicU64::new(0));
        sim.restartable_process(move |process| {
            let latest = Arc::clone(&latest);
            async move {
                let own = process.restarts() as u64;
                latest.store(own, Relaxed);
                let task = process.spawn(async move {
                    sleep(ms(3_000)).await;
                    assert_eq!(latest.load(Relaxed), own, "it has outlived its process");
                    Ok(())
                });
                let _guard = process.client().acquire("key").await?;
                Ok(task.await?)
            }
        });
        sim.finished().await;
        Ok(())
    });
    assert!(result.unwrap().faults() > 0);
}

#[test]
fn the_panic_of_a_task_that_outlives_a_kill_is_explained() {
    let result = check(only_kills(40), None, |sim| async move {
        sim.restartable_process(|process| async move {
            let _guard = process.client().acquire("key").await?;
            let (done, is_done) = tokio::sync::oneshot::channel();
            tokio::spawn(async { is_done.await.unwrap() });
            sleep(ms(20)).await;
            Ok(done.send(()))
        });
        sim.finished().await;
        Ok(())
    });
    assert_fails(result, "so no kill ends it");
}

#[test]
#[ignore = "slow"]
fn each_kind_of_fault_can_be_switched_off() {
    use FaultKind::{Delay, Drift, Partition, Pause, Restart};
    let all = two_writes(seeds(50), false).unwrap().faults();
    for kind in [Delay, Partition, Pause, Restart, Drift] {
        let coverage = two_writes(seeds(50).without(kind), false).unwrap();
        assert!(coverage.faults() < all, "{kind:?}: {coverage}");
        assert!(coverage.to_string().contains(&format!("left out: {}\n", kind.plural())));
    }
    assert_fails(two_writes(only_kills(50), false), "no fault began");
}
