//! Mistakes in how a lock is kept.

use std::sync::{Arc, Mutex};

use leasehold::testing::{Sim, TestResult};
use redis::AsyncCommands;
use tokio::time::sleep;

use crate::Version;
use crate::lock::{
    KEY, NO_TIMEOUT, RENEWAL_INTERVAL, TIMEOUT, TTL_MS, VALIDITY, connect, ms, new_token, now,
    release, renew, set, three_workers,
};

/// The lease is counted from the reply, although the server has counted from the request.
pub(crate) async fn deadline_from_reply(sim: Sim, version: Version) -> TestResult {
    three_workers(&sim, version, NO_TIMEOUT, move |mut worker| async move {
        let mut lease = worker.acquire().await;
        if !version.is_fixed {
            lease.until = now() + VALIDITY;
        }
        worker.work(&lease).await;
        release(&mut worker.redis, &lease.token).await;
    })
    .await
}

/// The renewals fail, but the work goes on. A job takes 5 to 20 s.
pub(crate) async fn ignores_lost_lease(sim: Sim, version: Version) -> TestResult {
    three_workers(&sim, version, TIMEOUT, move |mut worker| async move {
        let lease = worker.acquire().await;
        let until = Arc::new(Mutex::new(lease.until));
        let renewer = worker.process.spawn({
            let (mut redis, token, until) =
                (worker.redis.clone(), lease.token.clone(), Arc::clone(&until));
            async move {
                loop {
                    sleep(RENEWAL_INTERVAL).await;
                    let sent = now();
                    match renew(&mut redis, &token).await {
                        Ok(true) => *until.lock().unwrap() = sent + VALIDITY,
                        Ok(false) => return Ok(()),
                        Err(_) => {}
                    }
                }
            }
        });
        for _ in 0..worker.sim.random(20..80) {
            if version.is_fixed && now() >= *until.lock().unwrap() {
                break;
            }
            worker.process.work_step("report", &lease.token);
            sleep(ms(250)).await;
        }
        renewer.abort();
        release(&mut worker.redis, &lease.token).await;
    })
    .await
}

/// A leader keeps its first connection, which does not connect again by itself.
pub(crate) async fn never_reconnects(sim: Sim, version: Version) -> TestResult {
    let token = new_token(&sim);
    let leader = sim.process::<_, _, ()>(move |process| async move {
        let mut redis = connect(&process, version, TIMEOUT).await;
        loop {
            let mut result = renew(&mut redis, &token).await;
            if result == Ok(false) {
                result = set(&mut redis, &token).await;
            }
            if result.is_err() && version.is_fixed {
                redis = connect(&process, version, TIMEOUT).await;
            }
            sleep(RENEWAL_INTERVAL).await;
        }
    });
    sleep(ms(2 * TTL_MS)).await;
    sim.end_faults().await;
    sleep(ms(TTL_MS) + RENEWAL_INTERVAL).await;
    let has_leader: bool = sim.redis().await.exists(KEY).await?;
    assert!(has_leader, "there is no leader");
    leader.abort();
    sim.finished().await;
    Ok(())
}
