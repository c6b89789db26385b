//! With no option set, held locks outlast a restart, an eviction and a planned failover of real servers.
//! `./test.sh tenure:: --nocapture` prints how long new locks wait.

use std::time::Duration;

use leasehold::{Client, Guard};
use leasehold_tests::{Server, TIMEOUT, done, eventually, ms, now};
use tokio::time::sleep;

use crate::failover::{WithSentinels, report};

const HELD: usize = 200;

async fn hold_many(url: &str) -> Vec<Guard> {
    let client = Client::builder().node(url).fresh_servers(true).connect_timeout(TIMEOUT);
    let client = client.connect().await.unwrap();
    let mut held = Vec::new();
    for number in 0..HELD {
        held.push(client.acquire(&format!("held:{number}")).await.unwrap());
    }
    held
}

/// Call it right after the event. A rival that asks for a held lock all the time never gets it. Returns how long a free
/// lock took.
async fn outlast(url: &str, held: &[Guard]) -> Duration {
    let began = now();
    let rival = Client::builder().node(url).connect_timeout(TIMEOUT).connect().await.unwrap();
    let _free = tokio::select! {
        free = rival.acquire("free") => free.unwrap(),
        taken = rival.acquire("held:0") => panic!("{taken:?}"),
    };
    let waited = began.elapsed();
    assert!(rival.acquire_within("held:0", ms(2_000)).await.unwrap_err().is_taken());
    assert_eq!(held.iter().filter(|guard| guard.is_held()).count(), HELD);
    waited
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn held_locks_outlast_a_restart() {
    let mut server = Server::start();
    let held = hold_many(&server.url()).await;
    server.kill();
    sleep(ms(2_000)).await;
    server.restart();
    report(&format!("restart: new locks after {:?}", outlast(&server.url(), &held).await));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn held_locks_outlast_their_eviction() {
    let server =
        Server::start_with(&["--maxmemory", "100mb", "--maxmemory-policy", "volatile-lru"]);
    let held = hold_many(&server.url()).await;
    server.query::<()>(&["CONFIG", "SET", "maxmemory", "1"]);
    assert!(eventually(|| server.query::<usize>(&["DBSIZE"]) == 0));
    server.query::<()>(&["CONFIG", "SET", "maxmemory", "100mb"]);
    report(&format!("eviction: new locks after {:?}", outlast(&server.url(), &held).await));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn held_locks_outlast_a_planned_failover_to_a_replica_that_lacks_them() {
    let servers = WithSentinels::start("30000");
    let held = hold_many(&servers.url).await;
    let in_replica = |command: &[&str]| done(servers.replica.query::<()>(command));
    assert!(eventually(|| done(servers.replica.query::<usize>(&["DBSIZE"])) >= HELD));
    in_replica(&["CONFIG", "SET", "replica-read-only", "no"]);
    in_replica(&["FLUSHALL"]);
    let named = || {
        done(servers.sentinels[0].query::<Vec<String>>(&[
            "SENTINEL",
            "GET-MASTER-ADDR-BY-NAME",
            "main",
        ]))
    };
    let old = named();
    assert!(eventually(|| servers.sentinels[0]
        .query::<()>(&["SENTINEL", "FAILOVER", "main"])
        .is_ok()));
    assert!(eventually(|| named() != old));
    report(&format!("planned failover: new locks after {:?}", outlast(&servers.url, &held).await));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn locks_need_no_replica_but_most_sentinels() {
    let mut servers = WithSentinels::start("30000");
    let client = Client::builder().node(servers.url.as_str()).connect_timeout(TIMEOUT);
    let client = client.connect().await.unwrap();
    let held = client.acquire("held").await.unwrap();
    servers.replica.kill();
    servers.sentinels[0].kill();
    sleep(ms(11_000)).await;
    held.ensure_held().unwrap();
    client.acquire_within("new", TIMEOUT).await.unwrap().release().await.unwrap();

    servers.sentinels[1].kill();
    sleep(ms(2_100)).await;
    let error = client.try_acquire("new").await.unwrap_err().to_string();
    assert!(error.contains("no majority of the 3 Sentinels"), "{error}");
}
