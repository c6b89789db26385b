//! A home-made lock with a renewer, and three ways to stop that. Seeds find "lock already taken" in two of
//! them. It needs no server: `cargo test -p leasehold-examples --test own_lock -- --include-ignored --nocapture`.

#![cfg(unix)]

use std::time::Duration;

use leasehold::testing::{Seeds, Sim, TestResult, simulate};
use redis::{AsyncConnectionConfig, Client, Cmd, RedisResult, cmd};
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

// The tokens are random. With this line, they follow the seed.
leasehold::testing::seed_clocks_and_randomness!();

const TTL_MS: u64 = 8_000;

/// It also stores a key that is missing, so that the lock survives a restart of the server.
const RENEW: &str = "if (redis.call('get', KEYS[1]) or ARGV[1]) == ARGV[1] then
    return redis.call('set', KEYS[1], ARGV[1], 'px', ARGV[2]) end";

const RELEASE: &str =
    "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end";

/// What the holder does about its renewer before it releases the lock.
#[derive(Clone, Copy)]
enum Stop {
    Cancel,
    CancelAndSleep,
    CancelAndJoin,
}

/// Each request has a connection of its own, as with a pool. It has no timeout: a renewal that has timed out
/// could arrive even after a join.
async fn send(redis: &Client, request: &Cmd) -> RedisResult<bool> {
    let config =
        AsyncConnectionConfig::new().set_connection_timeout(None).set_response_timeout(None);
    request
        .query_async(&mut redis.get_multiplexed_async_connection_with_config(&config).await?)
        .await
}

async fn with_lock(redis: &Client, stop: Stop, work: impl Future<Output = ()>) -> TestResult {
    let token = uuid::Uuid::new_v4().to_string();
    if !send(redis, cmd("SET").arg(("report", &token, "NX", "PX", TTL_MS))).await? {
        return Err("lock already taken".into());
    }
    let (cancel, mut cancelled) = oneshot::channel::<()>();
    let renewer = tokio::spawn({
        let (redis, renew) =
            (redis.clone(), cmd("EVAL").arg((RENEW, 1, "report", &token, TTL_MS)).take());
        async move {
            while timeout(Duration::from_millis(TTL_MS / 2), &mut cancelled).await.is_err() {
                let _ = send(&redis, &renew).await;
            }
        }
    });
    work.await;
    drop(cancel);
    match stop {
        Stop::Cancel => {}
        Stop::CancelAndSleep => sleep(Duration::from_millis(100)).await,
        Stop::CancelAndJoin => renewer.await?,
    }
    send(redis, cmd("EVAL").arg((RELEASE, 1, "report", &token))).await?;
    Ok(())
}

/// Each job starts after the one before has ended, so the lock must be free.
async fn jobs_in_turn(sim: Sim, stop: Stop) -> TestResult {
    for _ in 0..3 {
        let work = Duration::from_millis(sim.random(1_000..10_000));
        let job = sim.process(move |process| async move {
            let redis = Client::open(process.redis_url())?;
            with_lock(&redis, stop, async { sleep(work).await }).await
        });
        job.await?;
        sleep(Duration::from_secs(5)).await;
    }
    Ok(())
}

#[test]
#[ignore = "slow"]
#[should_panic(expected = "lock already taken")]
fn cancelling_the_renewer_is_not_enough() {
    simulate(Seeds::new(0..100), |sim| jobs_in_turn(sim, Stop::Cancel));
}

#[test]
#[ignore = "slow"]
#[should_panic(expected = "lock already taken")]
fn a_sleep_is_not_enough() {
    simulate(Seeds::new(0..100), |sim| jobs_in_turn(sim, Stop::CancelAndSleep));
}

#[test]
#[ignore = "slow"]
fn a_join_leaves_the_lock_free() {
    let seeds = Seeds::new(leasehold_test_size::seeds(100, 4_000));
    let coverage = simulate(seeds, |sim| jobs_in_turn(sim, Stop::CancelAndJoin));
    assert!(coverage.expired_keys() > 0);
}
