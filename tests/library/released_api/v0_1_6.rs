//! What version 0.1.6 (commit d8daf8d1) added to the public API: seeded tests of any lock, and
//! streams on the data server. A seed may give another run after an upgrade, so these tests only ask
//! whether a range of seeds passes or fails. `.ci/nightly api` compares the rest of its API.
#![expect(clippy::disallowed_methods, reason = "tokio's clock is virtual in a seeded test")]

use std::panic::catch_unwind;
use std::sync::Arc;
use std::time::Duration;

// The macro replaces functions of the C library for a whole test program, so it is only named here.
// `examples/tests/seeded_clocks.rs` calls it.
#[expect(unused_imports, reason = "the path must exist")]
use leasehold::testing::seed_clocks_and_randomness;
use leasehold::testing::{Coverage, Process, Seeds, simulate};
use redis::{AsyncConnectionConfig, FromRedisValue, RedisResult};
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};

const TTL: Duration = Duration::from_secs(2);
const RELEASE: &str =
    "if redis.call('get', KEYS[1]) == ARGV[1] then redis.call('del', KEYS[1]) end";

/// Waits for the reply without a timeout, so that a grant can arrive after its lease has ended.
async fn send<T: FromRedisValue>(url: &str, words: &[&str]) -> RedisResult<T> {
    let config = AsyncConnectionConfig::new().set_response_timeout(None);
    let client = redis::Client::open(url)?;
    let mut server = client.get_multiplexed_async_connection_with_config(&config).await?;
    redis::cmd(words[0]).arg(&words[1..]).query_async(&mut server).await
}

fn data_server(process: &Process) -> Vec<String> {
    vec![process.redis_url()]
}

#[derive(Clone, Copy, PartialEq)]
enum LateGrant {
    Rejected,
    Used,
}

/// Two processes share a printer under a home-made lock, which needs a majority of `urls`.
fn share_printer(seeds: Seeds, urls: fn(&Process) -> Vec<String>, late: LateGrant) -> Coverage {
    simulate(seeds, move |sim| async move {
        let printer = Arc::new(Mutex::new(()));
        for name in ["a", "b"] {
            let printer = Arc::clone(&printer);
            sim.process(move |process| async move {
                let urls = urls(&process);
                let ttl = TTL.as_millis().to_string();
                for round in 0..4 {
                    let token = format!("{name}{round}");
                    let began = Instant::now();
                    let mut grants = 0;
                    for url in &urls {
                        let reply = send(url, &["SET", "lock", &token, "NX", "PX", &ttl]).await;
                        grants += usize::from(reply == Ok(true));
                    }
                    let is_usable = late == LateGrant::Used || began.elapsed() < TTL / 20;
                    if 2 * grants > urls.len() && is_usable {
                        let _in_use = printer.try_lock().map_err(|_| "two holders")?;
                        sleep(TTL / 2).await;
                    }
                    for url in &urls {
                        // Faults may fail a release. The key then expires.
                        let _ = send::<()>(url, &["EVAL", RELEASE, "1", "lock", &token]).await;
                    }
                    sleep(Duration::from_millis(600)).await;
                }
                Ok(())
            });
        }
        sim.finished().await;
        Ok(())
    })
}

#[test]
#[ignore = "slow"]
fn another_lock_that_is_correct_still_passes() {
    for urls in [data_server, Process::node_urls] {
        let coverage = share_printer(Seeds::new(0..30), urls, LateGrant::Rejected);
        let expired_keys: u64 = coverage.expired_keys();
        assert!(expired_keys > 0, "{coverage}");
    }
}

#[test]
#[ignore = "slow"]
fn another_lock_that_uses_a_late_grant_still_fails() {
    for urls in [data_server, Process::node_urls] {
        let result = catch_unwind(|| share_printer(Seeds::new(0..300), urls, LateGrant::Used));
        let panic = result.unwrap_err();
        let message = panic.downcast_ref::<String>().unwrap();
        assert!(message.contains("two holders"), "{message}");
    }
}

#[test]
fn the_data_server_still_has_consumer_groups() {
    simulate(Seeds::new(0..1), |sim| async move {
        // A seeded test must ask for a lock.
        sim.process(|it| async move { Ok(it.client().acquire("key").await.is_ok()) }).await?;
        let mut data = sim.redis().await;
        let mut pipeline = redis::pipe();
        for line in [
            "XGROUP CREATE jobs workers 0 MKSTREAM",
            "XADD jobs 1-1 order 7",
            "XREADGROUP GROUP workers ann STREAMS jobs >",
        ] {
            let mut command = redis::Cmd::new();
            command.arg(Vec::from_iter(line.split(' ')));
            pipeline.add_command(command).ignore();
        }
        pipeline.cmd("XCLAIM").arg(("jobs", "workers", "bob", 0, "1-1", "JUSTID"));
        pipeline.cmd("XACK").arg(("jobs", "workers", "1-1"));
        let (claimed, acknowledged): (Vec<String>, u64) = pipeline.query_async(&mut data).await?;
        assert_eq!(claimed, ["1-1"]);
        assert_eq!(acknowledged, 1);
        Ok(())
    });
}
