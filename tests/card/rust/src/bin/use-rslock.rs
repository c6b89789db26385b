//! The report card's program for rslock.

use std::sync::Arc;
use std::time::{Duration, Instant};

use leasehold_card::{KEY, Outcome, STEPS, TTL, mode, step, urls, work};
use rslock::{Lock, LockManager};
use tokio::sync::oneshot;

const MARGIN: Duration = Duration::from_millis(200);
const TRIES: u32 = 30;
const BACKOFF: Duration = Duration::from_millis(100);

#[tokio::main(flavor = "current_thread")]
async fn main() -> Outcome {
    let mut manager = LockManager::new(urls()?);
    match mode().as_str() {
        "readme" => readme(manager).await,
        "careful" => careful(manager).await,
        "using" => using(manager).await,
        "using-one-try" => {
            manager.set_retry(1, BACKOFF);
            using(manager).await
        }
        "unjoined" => renewed(manager, false).await,
        "joined" => renewed(manager, true).await,
        _ => Err("unknown mode".into()),
    }
}

async fn using(manager: LockManager) -> Outcome {
    Ok(manager.using(KEY.as_bytes(), TTL, async || work(STEPS).await).await?)
}

async fn renewed(manager: LockManager, joins: bool) -> Outcome {
    let lock = Arc::new(manager.lock(KEY, TTL).await?);
    let (stop, mut stopped) = oneshot::channel::<()>();
    let renewing = Arc::clone(&lock);
    let renewer = tokio::spawn(async move {
        while tokio::time::timeout(TTL / 4, &mut stopped).await.is_err() {
            if let Err(error) = renewing.lock_manager.extend(&renewing, TTL).await {
                eprintln!("renewal: {error}");
            }
        }
    });
    work(STEPS).await;
    drop(stop);
    if joins {
        renewer.await?;
        manager.unlock(&lock).await;
    } else {
        manager.unlock(&lock).await;
        // A service would live on, and so hear of a late renewal.
        renewer.await?;
    }
    Ok(())
}

async fn readme(manager: LockManager) -> Outcome {
    let guard = manager.acquire(KEY, TTL).await?;
    work(1..=6).await;
    let extended = manager.extend(&guard.lock, TTL).await;
    if extended.is_ok() {
        work(7..=12).await;
    }
    guard.release().await;
    extended?;
    Ok(())
}

/// The careful caller of ../../../README.md. The timeouts are those of the `redis` crate.
async fn careful(mut manager: LockManager) -> Outcome {
    manager.set_retry(1, BACKOFF);
    for _ in 0..TRIES {
        let sent = Instant::now();
        // The library cleans up after a failed try.
        if let Ok(lock) = manager.lock(KEY, TTL).await {
            let outcome = work_under(&manager, &lock, sent).await;
            lock.release().await;
            return outcome;
        }
        tokio::time::sleep(BACKOFF).await;
    }
    Err("the lock was not acquired".into())
}

async fn work_under(manager: &LockManager, lock: &Lock, mut sent: Instant) -> Outcome {
    let expired = |sent: Instant| sent.elapsed() > TTL - MARGIN;
    for order in STEPS {
        if !expired(sent) && sent.elapsed() > TTL / 3 {
            sent = Instant::now();
            manager.extend(lock, TTL).await?;
        }
        if expired(sent) {
            return Err("the lock is lost".into());
        }
        step(order).await;
    }
    Ok(())
}
