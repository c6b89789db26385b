//! A correct lock on one server, and workers that use it. Each mistake replaces one part.

use std::ops::Range;
use std::time::Duration;

use leasehold::testing::{Process, Sim, TestResult};
use redis::aio::MultiplexedConnection;
use redis::{AsyncCommands, AsyncConnectionConfig, Client, RedisResult, cmd};
use tokio::time::{Instant, sleep};

use crate::Version;

pub(crate) type Redis = MultiplexedConnection;

pub(crate) const KEY: &str = "lock:report";
pub(crate) const TTL_MS: u64 = 10_000;
/// The TTL, less a margin for drift.
pub(crate) const VALIDITY: Duration = ms(TTL_MS - 200);
pub(crate) const RENEWAL_INTERVAL: Duration = ms(3_000);
pub(crate) const POLL: Duration = ms(100);

/// The default of the crate `redis`.
pub(crate) const TIMEOUT: Duration = ms(500);
/// Longer than any run.
pub(crate) const NO_TIMEOUT: Duration = ms(86_400_000);

const RELEASE: &str =
    "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end return 0";
const RENEW: &str = "if redis.call('get', KEYS[1]) == ARGV[1] then
    return redis.call('pexpire', KEYS[1], ARGV[2]) end return 0";

pub(crate) const fn ms(count: u64) -> Duration {
    Duration::from_millis(count)
}

#[expect(clippy::disallowed_methods, reason = "tokio's clock is virtual in a seeded test")]
pub(crate) fn now() -> Instant {
    Instant::now()
}

pub(crate) async fn sleep_within(sim: &Sim, range_ms: Range<u64>) {
    sleep(ms(sim.random(range_ms))).await;
}

pub(crate) fn new_token(sim: &Sim) -> String {
    format!("{:08x}", sim.random(0..1 << 32))
}

pub(crate) async fn open(url: &str, timeout: Duration) -> RedisResult<Redis> {
    let config = AsyncConnectionConfig::new()
        .set_connection_timeout(None)
        .set_response_timeout(Some(timeout));
    Client::open(url)?.get_multiplexed_async_connection_with_config(&config).await
}

/// An edited program has another kind of connection, and sends one more request on it.
pub(crate) async fn connect(process: &Process, version: Version, timeout: Duration) -> Redis {
    if !version.is_edited {
        let mut redis = process.redis().await;
        redis.set_response_timeout(timeout);
        return redis;
    }
    loop {
        if let Ok(mut redis) = open(&process.redis_url(), timeout).await {
            let _ = redis.incr::<_, _, ()>("connections", 1).await;
            return redis;
        }
        sleep(POLL).await;
    }
}

pub(crate) async fn set(redis: &mut Redis, token: &str) -> RedisResult<bool> {
    cmd("SET").arg((KEY, token, "NX", "PX", TTL_MS)).query_async(redis).await
}

pub(crate) async fn renew(redis: &mut Redis, token: &str) -> RedisResult<bool> {
    cmd("EVAL").arg((RENEW, 1, KEY, token, TTL_MS)).query_async(redis).await
}

/// If this fails, the key expires.
pub(crate) async fn release(redis: &mut Redis, token: &str) {
    let _ = cmd("EVAL").arg((RELEASE, 1, KEY, token)).exec_async(redis).await;
}

pub(crate) struct Lease {
    pub(crate) token: String,
    pub(crate) until: Instant,
}

pub(crate) async fn acquire(sim: &Sim, redis: &mut Redis) -> Lease {
    loop {
        let (token, sent) = (new_token(sim), now());
        if set(redis, &token).await == Ok(true) {
            return Lease { token, until: sent + VALIDITY };
        }
        sleep(POLL).await;
    }
}

#[derive(Clone)]
pub(crate) struct Worker {
    pub(crate) sim: Sim,
    pub(crate) process: Process,
    pub(crate) redis: Redis,
}

impl Worker {
    pub(crate) async fn acquire(&mut self) -> Lease {
        acquire(&self.sim, &mut self.redis).await
    }

    /// Works for 0.2 to 1 s, but not beyond the lease.
    pub(crate) async fn work(&self, lease: &Lease) {
        for _ in 0..self.sim.random(4..20) {
            if now() >= lease.until {
                return;
            }
            self.process.work_step("report", &lease.token);
            sleep(ms(50)).await;
        }
    }
}

/// Three workers do three jobs each, with up to a second between them.
pub(crate) async fn three_workers<R: Future<Output = ()> + Send>(
    sim: &Sim,
    version: Version,
    timeout: Duration,
    job: impl Fn(Worker) -> R + Copy + Send + 'static,
) -> TestResult {
    for _ in 0..3 {
        let own = sim.clone();
        sim.process(move |process| async move {
            let redis = connect(&process, version, timeout).await;
            let worker = Worker { sim: own, process, redis };
            for _ in 0..3 {
                sleep_within(&worker.sim, 0..1_000).await;
                job(worker.clone()).await;
            }
            Ok(())
        });
    }
    sim.finished().await;
    Ok(())
}
