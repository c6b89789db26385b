//! Mistakes with the data that a correct lock protects.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use leasehold::Lease;
use leasehold::testing::{Sim, TestResult};
use redis::{AsyncCommands, Direction, RedisResult, cmd};
use tokio::time::sleep;

use crate::Version;
use crate::lock::{NO_TIMEOUT, Redis, TIMEOUT, acquire, connect, ms, release};

/// A webhook comes twice within 5 s, and the check for the first one precedes the lock.
pub(crate) async fn read_before_lock(sim: Sim, version: Version) -> TestResult {
    let charges = Arc::new(AtomicU64::new(0));
    for _ in 0..2 {
        let (arrival, charges) = (ms(sim.random(0..5_000)), Arc::clone(&charges));
        sim.process(move |process| async move {
            let mut data = connect(&process, version, TIMEOUT).await;
            sleep(arrival).await;
            if data.exists("paid:42").await != Ok(false) {
                return Ok(());
            }
            let charge = async |_lease| -> RedisResult<()> {
                if version.is_fixed && data.exists("paid:42").await? {
                    return Ok(());
                }
                let () = data.set("paid:42", 1).await?;
                assert_eq!(charges.fetch_add(1, Relaxed), 0, "charged twice");
                Ok(())
            };
            let _ = process.client().with_lock("order:42", charge).await;
            Ok(())
        });
    }
    sim.finished().await;
    Ok(())
}

/// A write that has timed out arrives after those of later holders.
pub(crate) async fn no_fencing(sim: Sim, version: Version) -> TestResult {
    let () = sim.redis().await.set("balance", 0).await?;
    let confirmed = Arc::new(AtomicU64::new(0));
    for _ in 0..3 {
        let confirmed = Arc::clone(&confirmed);
        sim.process(move |process| async move {
            let mut data = connect(&process, version, TIMEOUT).await;
            for _ in 0..3 {
                let work = async |lease: Lease| deposit(&mut data, &lease, version).await;
                if let Ok(Ok(())) = process.client().lock("account").fenced().run(work).await {
                    confirmed.fetch_add(1, Relaxed);
                }
            }
            Ok(())
        });
    }
    sim.finished().await;
    let balance: u64 = sim.redis().await.get("balance").await?;
    assert!(balance >= confirmed.load(Relaxed), "a deposit is lost");
    Ok(())
}

async fn deposit(data: &mut Redis, lease: &Lease, version: Version) -> RedisResult<()> {
    /// Writes its second argument, or reads without one.
    const FENCED: &str = "if tonumber(ARGV[1]) < tonumber(redis.call('get', KEYS[2]) or 0) then
        return redis.error_reply('FENCED') end
    redis.call('set', KEYS[2], ARGV[1])
    if ARGV[2] then return redis.call('set', KEYS[1], ARGV[2]) end
    return redis.call('get', KEYS[1])";
    let (read, mut write) = if version.is_fixed {
        let fenced = cmd("EVAL").arg((FENCED, 2, "balance", "fence", lease.fencing_token())).take();
        (fenced.clone(), fenced)
    } else {
        (cmd("GET").arg("balance").take(), cmd("SET").arg("balance").take())
    };
    let balance: u64 = read.query_async(data).await?;
    sleep(ms(50)).await;
    write.arg(balance + 1).exec_async(data).await
}

/// An `INCRBY` that has timed out is sent again. Adding an id to a set can be repeated.
pub(crate) async fn retried_write(sim: Sim, version: Version) -> TestResult {
    for order in 0..2 {
        sim.process(move |process| async move {
            let mut data = connect(&process, version, TIMEOUT).await;
            let write = if version.is_fixed {
                cmd("SADD").arg(("sold", order)).take()
            } else {
                cmd("INCRBY").arg(("sold", 1)).take()
            };
            let count = async |_lease| {
                for _ in 0..3 {
                    if write.exec_async(&mut data).await.is_ok() {
                        break;
                    }
                }
            };
            let _ = process.client().with_lock("stock", count).await;
            Ok(())
        });
    }
    sim.finished().await;
    let count = cmd(if version.is_fixed { "SCARD" } else { "GET" }).arg("sold").take();
    let sold: Option<u32> = count.query_async(&mut sim.redis().await).await?;
    assert!(sold <= Some(2), "an order was counted twice");
    Ok(())
}

/// A holder puts the job of its predecessor back with two commands. One fault leaves that job behind, and a
/// second one must come between the two.
pub(crate) async fn requeue_in_two_steps(sim: Sim, version: Version) -> TestResult {
    let () = sim.redis().await.rpush("waiting", &["mail", "print"]).await?;
    for _ in 0..2 {
        let own = sim.clone();
        sim.restartable_process(move |process| {
            let sim = own.clone();
            async move {
                let mut redis = connect(&process, version, NO_TIMEOUT).await;
                loop {
                    let lease = acquire(&sim, &mut redis).await;
                    let had_job = do_next_job(&mut redis, version).await?;
                    release(&mut redis, &lease.token).await;
                    if !had_job {
                        return Ok(());
                    }
                }
            }
        });
    }
    sim.finished().await;
    assert_eq!(sim.redis().await.scard::<_, u32>("done").await?, 2, "a job is lost");
    Ok(())
}

async fn do_next_job(redis: &mut Redis, version: Version) -> RedisResult<bool> {
    use Direction::{Left, Right};
    while redis.exists("begun").await? {
        if version.is_fixed {
            let () = redis.lmove("begun", "waiting", Left, Right).await?;
        } else if let Some(job) = redis.lpop::<_, Option<String>>("begun", None).await? {
            let () = redis.rpush("waiting", job).await?;
        }
    }
    let job: Option<String> = redis.lmove("waiting", "begun", Left, Right).await?;
    let Some(job) = job else { return Ok(false) };
    sleep(ms(200)).await;
    redis::pipe().atomic().sadd("done", &job).lrem("begun", 0, &job).exec_async(redis).await?;
    Ok(true)
}
