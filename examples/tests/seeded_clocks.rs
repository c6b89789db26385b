//! What `seed_clocks_and_randomness!` controls, and what it leaves alone.

#![cfg(all(target_os = "linux", target_env = "gnu", target_pointer_width = "64"))]
#![expect(clippy::disallowed_methods, clippy::disallowed_types, reason = "they are under test")]

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::mpsc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use leasehold::testing::{Seeds, Sim, TestResult, simulate};
use tokio::time::{advance, sleep};
use uuid::Uuid;

leasehold::testing::seed_clocks_and_randomness!();

const HOUR: Duration = Duration::from_secs(3_600);

async fn take_lock(sim: Sim) -> TestResult {
    sim.process(|it| async move { Ok(it.client().acquire("key").await.is_ok()) }).await?;
    sleep(Duration::from_secs(1)).await;
    Ok(())
}

#[test]
fn all_clocks_agree_with_the_virtual_time() {
    let coverage = simulate(Seeds::new(0..5).time_limit(3 * HOUR), |sim| async move {
        let (wall, monotonic) = (SystemTime::now(), Instant::now());
        let in_plain_task = tokio::spawn(async move {
            sleep(HOUR).await;
            monotonic.elapsed()
        });
        assert_eq!(in_plain_task.await?, HOUR);
        advance(HOUR).await;
        assert_eq!(wall.elapsed()?, 2 * HOUR);
        assert_eq!(tokio::time::Instant::now().into_std(), Instant::now());
        let (seconds, _): (u64, u64) =
            redis::cmd("TIME").query_async(&mut sim.redis().await).await?;
        assert_eq!(seconds, UNIX_EPOCH.elapsed()?.as_secs());
        let elsewhere = std::thread::spawn(move || monotonic.elapsed());
        assert!(elsewhere.join().unwrap() < HOUR);
        take_lock(sim).await
    });
    assert!(!coverage.to_string().contains("wall clock"), "{coverage}");
}

#[test]
fn randomness_follows_the_seed_only_on_the_thread_of_the_run() {
    let (sender, drawn) = mpsc::channel();
    simulate(Seeds::new(0..5), move |sim| {
        let elsewhere = std::thread::spawn(Uuid::new_v4).join().unwrap();
        for drawn in [
            ("uuid", Uuid::new_v4().to_string()),
            ("rand", rand::random::<u64>().to_string()),
            ("HashSet", format!("{:?}", HashSet::<u8>::from_iter(0..30))),
            ("elsewhere", elsewhere.to_string()),
        ] {
            sender.send(drawn).unwrap();
        }
        take_lock(sim)
    });
    let mut values = BTreeMap::<&str, BTreeSet<String>>::new();
    for (source, value) in drawn {
        values.entry(source).or_default().insert(value);
    }
    // Each seed runs at least twice.
    assert!(values["elsewhere"].len() >= 10);
    assert_eq!(["uuid", "rand", "HashSet"].map(|source| values[source].len()), [5; 3]);
}
