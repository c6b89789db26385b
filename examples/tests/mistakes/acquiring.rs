//! Mistakes in how a lock is taken.

use leasehold::testing::{Sim, TestResult};
use redis::{AsyncCommands, RedisResult, cmd};
use tokio::time::{sleep, timeout};

use crate::Version;
use crate::lock::{
    KEY, Lease, NO_TIMEOUT, POLL, Redis, TIMEOUT, TTL_MS, VALIDITY, connect, ms, new_token, now,
    open, release, set, sleep_within, three_workers,
};

/// A second command sets the TTL. If the holder dies between the two, the key stays for ever.
pub(crate) async fn setnx_then_expire(sim: Sim, version: Version) -> TestResult {
    async fn try_lock(redis: &mut Redis, token: &str, version: Version) -> RedisResult<bool> {
        if version.is_fixed {
            return set(redis, token).await;
        }
        Ok(redis.set_nx(KEY, token).await? && redis.pexpire(KEY, TTL_MS as i64).await?)
    }
    for _ in 0..2 {
        let own = sim.clone();
        sim.restartable_process(move |process| {
            let sim = own.clone();
            async move {
                let mut redis = connect(&process, version, NO_TIMEOUT).await;
                let (token, began) = (new_token(&sim), now());
                while !try_lock(&mut redis, &token, version).await? {
                    assert!(now() < began + ms(300_000), "the lock is stuck");
                    sleep(5 * POLL).await;
                }
                sleep_within(&sim, 200..1_000).await;
                release(&mut redis, &token).await;
                Ok(())
            }
        });
    }
    sim.finished().await;
    Ok(())
}

/// A handler gives up while its `SET` is under way, and nobody deletes that key.
pub(crate) async fn dropped_acquire(sim: Sim, version: Version) -> TestResult {
    three_workers(&sim, version, NO_TIMEOUT, move |mut worker| async move {
        let token = new_token(&worker.sim);
        let waiting = async {
            while set(&mut worker.redis, &token).await != Ok(true) {
                sleep(POLL).await;
            }
        };
        let is_granted = timeout(ms(2_000), waiting).await.is_ok();
        if is_granted {
            sleep_within(&worker.sim, 50..200).await;
        }
        if is_granted || version.is_fixed {
            release(&mut worker.redis, &token).await;
        }
    })
    .await?;
    let is_taken: bool = sim.redis().await.exists(KEY).await?;
    assert!(!is_taken, "the lock is taken, but has no holder");
    Ok(())
}

/// A `SET` that has timed out is sent again, and is denied by its own key. There is no other process.
pub(crate) async fn retry_meets_own_key(sim: Sim, version: Version) -> TestResult {
    const SET_UNLESS_FOREIGN: &str = "if (redis.call('get', KEYS[1]) or ARGV[1]) == ARGV[1] then
        return redis.call('set', KEYS[1], ARGV[1], 'px', ARGV[2]) end";
    let token = new_token(&sim);
    let job = sim.process(move |process| async move {
        let mut redis = connect(&process, version, TIMEOUT).await;
        let request = if version.is_fixed {
            cmd("EVAL").arg((SET_UNLESS_FOREIGN, 1, KEY, &token, TTL_MS)).take()
        } else {
            cmd("SET").arg((KEY, &token, "NX", "PX", TTL_MS)).take()
        };
        let is_granted = loop {
            if let Ok(reply) = request.query_async::<bool>(&mut redis).await {
                break reply;
            }
        };
        assert!(is_granted, "lock already taken");
        sleep(ms(500)).await;
        release(&mut redis, &token).await;
        Ok(())
    });
    Ok(job.await?)
}

/// A Redlock takes the majority of the nodes that have answered, and not of all three.
pub(crate) async fn minority_redlock(sim: Sim, version: Version) -> TestResult {
    three_workers(&sim, version, TIMEOUT, move |worker| async move {
        loop {
            let mut nodes = Vec::new();
            for url in worker.process.node_urls() {
                nodes.extend(open(&url, TIMEOUT).await);
            }
            let lease = Lease { token: new_token(&worker.sim), until: now() + VALIDITY };
            let mut votes = Vec::new();
            for node in &mut nodes {
                votes.extend(set(node, &lease.token).await);
            }
            let voters = if version.is_fixed { 3 } else { votes.len() };
            let has_won = 2 * votes.iter().filter(|is_granted| **is_granted).count() > voters;
            if has_won {
                worker.work(&lease).await;
            }
            for node in &mut nodes {
                release(node, &lease.token).await;
            }
            if has_won {
                return;
            }
            sleep_within(&worker.sim, 200..600).await;
        }
    })
    .await
}
