//! The two promises of a lock: one holder at a time, and progress after the faults.

use super::*;
#[cfg(feature = "testing-data")]
use crate::testing::network::now;

/// Each process takes its steps at these times, each on a resource and as a holder. No fault moves them.
fn steps(processes: &'static [&'static [(u64, &str, u8)]]) -> Result<Coverage, Failure> {
    check(seeds(3).without(FaultKind::Pause), None, move |sim| async move {
        for steps in processes {
            sim.process(move |process| async move {
                let mut before_ms = 0;
                for (at_ms, resource, holder) in *steps {
                    sleep(ms(at_ms - std::mem::replace(&mut before_ms, *at_ms))).await;
                    process.work_step(resource, holder);
                }
                Ok(process.client().acquire("key").await.is_ok())
            });
        }
        sim.finished().await;
        Ok(())
    })
}

#[test]
fn a_step_fails_only_after_that_of_a_later_holder_of_its_resource() {
    let across = steps(&[&[(0, "stock", 1), (2_000, "stock", 1)], &[(1_000, "stock", 1)]]);
    assert_fails(across, "process 0 works on stock after a later holder, process 1,");
    let within = steps(&[&[(0, "stock", 1), (1, "stock", 2), (2, "stock", 3), (3, "stock", 1)]]);
    assert_fails(within, "process 0 STILL WORKS on stock as 1");

    let in_turn = steps(&[&[(0, "stock", 1), (2_000, "stock", 2)], &[(1_000, "stock", 1)]]);
    let in_turn = in_turn.unwrap().to_string();
    assert!(in_turn.contains("Work:    steps 9, changes of holder 6\n"), "{in_turn}");
    assert!(!in_turn.contains("not tested: two holders"), "{in_turn}");

    let apart = steps(&[&[(0, "stock", 1), (2_000, "stock", 1)], &[(1_000, "price", 1)]]);
    assert!(apart.unwrap().to_string().contains("not tested: two holders"));
}

#[test]
fn a_test_that_ends_the_faults_before_its_first_request_does_not_pass() {
    // The clocks of some seeds drift all the same.
    let result = check(seeds(20), None, |sim| async move {
        sim.end_faults().await;
        sim.process(|it| async move { Ok(it.client().acquire("key").await.is_ok()) }).await?;
        Ok(())
    });
    assert_fails(result, "called `Sim::end_faults` before its first request");
}

#[test]
fn a_process_that_starts_again_is_a_new_holder_under_its_old_name() {
    let result = check(seeds(30), None, |sim| async move {
        for _ in 0..2 {
            sim.restartable_process(|process| async move {
                let Ok(guard) = process.client().acquire("key").await else { return Ok(()) };
                for _ in 0..3 {
                    if guard.is_held() {
                        process.work_step("stock", "the only lease");
                    }
                    sleep(ms(5)).await;
                }
                Ok(())
            });
        }
        sim.finished().await;
        Ok(())
    });
    let coverage = result.unwrap();
    assert!(coverage.leases() > 2 * coverage.seeds(), "{coverage}");
}

/// Two processes count under a lock for a second. A TTL later, each round must be quick.
#[cfg(feature = "testing-data")]
fn demands_progress(seeds: Seeds, ends_faults: bool) -> Result<Coverage, Failure> {
    use redis::AsyncCommands;
    let seeds = seeds.long_pauses(true).broken_connections(true);
    check(seeds, None, move |sim| async move {
        let calm_since = Arc::new(std::sync::OnceLock::new());
        for key in ["a", "b"] {
            let calm_since = Arc::clone(&calm_since);
            sim.restartable_process(move |process| {
                let calm_since = Arc::clone(&calm_since);
                async move {
                    let mut calm_rounds = 0;
                    while calm_rounds < 3 {
                        let (is_calm, began) = (calm_since.get().is_some(), now());
                        let count = async |_| process.redis().await.incr::<_, _, ()>(key, 1).await;
                        let result = process.client().with_lock(key, count).await;
                        sleep(ms(200)).await;
                        let is_quick = matches!(result, Ok(Ok(()))) && began.elapsed() < ms(300);
                        assert!(is_quick || !is_calm, "no progress");
                        calm_rounds += u8::from(is_calm);
                    }
                    Ok(())
                }
            });
        }
        sleep(ms(1_000)).await;
        if ends_faults {
            sim.end_faults().await;
        }
        sleep(ms(400)).await;
        let _ = calm_since.set(());
        sim.finished().await;
        Ok(())
    })
}

#[test]
#[cfg(feature = "testing-data")]
#[ignore = "slow"]
fn after_the_end_of_the_faults_every_request_succeeds() {
    assert_fails(demands_progress(seeds(20), false), "no progress");
    let long_guard = Client::builder().ttl(ms(400)).max_ttl(ms(8_000));
    let restart = "v1 seed 0; restart without data, at acquire a, on 0 1 2, for 50 ms";
    let coverage = demands_progress(seeds(20).client(long_guard).pin(restart), true).unwrap();
    assert_eq!(coverage.played_pins(), 1);
}

#[test]
#[cfg(feature = "testing-data")]
#[ignore = "slow"]
fn the_end_of_the_faults_waits_for_what_they_have_delayed() {
    use redis::AsyncCommands;
    let result = check(seeds(60), None, |sim| async move {
        let (sent, is_sent) = tokio::sync::oneshot::channel();
        sim.process(|process| async move {
            let mut data = process.redis().await;
            let _ = data.set_ex::<_, _, ()>("lock", 1, 60).await;
            Ok(sent.send(data.set::<_, _, ()>("written", 1).await))
        });
        let _ = is_sent.await?;
        sim.end_faults().await;
        assert!(sim.redis().await.exists::<_, bool>("written").await?, "it is still under way");
        sim.finished().await;
        Ok(())
    });
    result.unwrap();
}
