//! The seeds of version 0.1.5 (commit 726dfce2) kill processes and reach the data server by its URL.
//! The numbers in the tests are those that the release's library gave.

use leasehold::testing::{Coverage, FaultKind, Seeds, simulate};

use super::v0_1_4::assert_same_runs;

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
    assert_same_runs(&count_visits(Seeds::new(0..40)), [40, 108, 0, 192], "853.736 s");
}

#[test]
#[ignore = "slow"]
fn seeds_without_one_kind_of_fault_pass_the_same_runs() {
    let coverage = count_visits(Seeds::new(0..40).without(FaultKind::Kill));
    assert_same_runs(&coverage, [40, 80, 0, 172], "537.367 s");
}
