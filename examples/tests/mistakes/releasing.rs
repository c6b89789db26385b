//! Mistakes in how a lock is given back.

use leasehold::testing::{Sim, TestResult};
use redis::AsyncCommands;
use tokio::sync::oneshot;
use tokio::time::timeout;

use crate::Version;
use crate::lock::{
    KEY, Lease, NO_TIMEOUT, RENEWAL_INTERVAL, TIMEOUT, VALIDITY, connect, now, release, renew,
    sleep_within, three_workers,
};

/// The release deletes the key, whoever holds it.
pub(crate) async fn plain_del(sim: Sim, version: Version) -> TestResult {
    three_workers(&sim, version, TIMEOUT, move |mut worker| async move {
        let lease = worker.acquire().await;
        worker.work(&lease).await;
        if version.is_fixed {
            release(&mut worker.redis, &lease.token).await;
        } else {
            let _ = worker.redis.del::<_, ()>(KEY).await;
        }
    })
    .await
}

/// The release compares the token in the client, so the key can change hands before the `DEL`.
pub(crate) async fn get_then_del(sim: Sim, version: Version) -> TestResult {
    three_workers(&sim, version, TIMEOUT, move |mut worker| async move {
        let lease = worker.acquire().await;
        worker.work(&lease).await;
        if version.is_fixed {
            release(&mut worker.redis, &lease.token).await;
        } else if worker.redis.get(KEY).await == Ok(Some(lease.token)) {
            let _ = worker.redis.del::<_, ()>(KEY).await;
        }
    })
    .await
}

/// The release overtakes a renewal, which then reports the loss of a valid lease, as in go-redsync #158.
pub(crate) async fn renewer_not_joined(sim: Sim, version: Version) -> TestResult {
    three_workers(&sim, version, NO_TIMEOUT, move |mut worker| async move {
        let mut second = connect(&worker.process, version, NO_TIMEOUT).await;
        let Lease { token, mut until } = worker.acquire().await;
        let (cancel, mut cancelled) = oneshot::channel::<()>();
        let renewer = worker.process.spawn({
            let token = token.clone();
            async move {
                while timeout(RENEWAL_INTERVAL, &mut cancelled).await.is_err() {
                    let sent = now();
                    if !renew(&mut second, &token).await? {
                        assert!(now() >= until, "lock already taken");
                        break;
                    }
                    until = sent + VALIDITY;
                }
                Ok(())
            }
        });
        sleep_within(&worker.sim, 1_000..10_000).await;
        drop(cancel);
        if version.is_fixed {
            renewer.await.unwrap();
        }
        release(&mut worker.redis, &token).await;
    })
    .await
}
