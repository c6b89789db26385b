//! A release during the minimum hold lets the keys expire at its end.

use std::time::Duration;

use leasehold::testing::Nodes;
use leasehold::testing::server::{Options, User, Version};
use leasehold::{AcquireError, Client, Loss};
use tokio::time::{Instant, sleep};

use crate::{at_once, get, ms, settle, take, ttl};

/// Longer than the TTL and than `max_ttl`.
const HOLD: Duration = ms(60_000);

async fn start() -> (Nodes, Client) {
    let nodes = Nodes::start(3);
    let client = Client::connect(&nodes).await.unwrap();
    (nodes, client)
}

#[track_caller]
fn assert_expires(nodes: &Nodes, node: usize, key: &str, at: Instant) {
    let expiry = Instant::now() + ttl(nodes, node, key).unwrap();
    assert!((at..=at + ms(2)).contains(&expiry), "{expiry:?}, not {at:?}");
}

#[tokio::test(start_paused = true)]
async fn the_keys_expire_at_its_end_with_and_without_scripts() {
    for (version, commands) in [
        (Options::default().version, "+@all"),
        (Version::REDIS_8_6, "+@all"),
        (Version::VALKEY_9_1, "+set +delifeq +msetex"),
    ] {
        let users = vec![User::new("default", &format!("on nopass ~* {commands}")).unwrap()];
        let nodes = Nodes::with_options([Options { version, users, ..Options::default() }]);
        let client = Client::connect(&nodes).await.unwrap();
        for (keys, hold) in [(&["a"][..], ms(5_000)), (&["b"], HOLD), (&["c", "d"], HOLD)] {
            let lock = client.lock_all(keys.iter().copied()).min_hold(hold);
            let guard = lock.acquire().await.unwrap();
            let end = Instant::now() + hold;
            let lease = guard.lease().clone();
            sleep(ms(4_000)).await;
            assert!(at_once(guard.release()).await.unwrap().unsettled.is_empty());
            assert!(!lease.is_held());
            keys.iter().for_each(|key| assert_expires(&nodes, 0, key, end));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn it_outlasts_a_dropped_guard_the_maximum_hold_and_the_client() {
    let (nodes, client) = start().await;
    let end = Instant::now() + HOLD;
    drop(client.lock("dropped").min_hold(HOLD).fenced().acquire().await.unwrap());
    let _held = client.lock("held").min_hold(HOLD).acquire().await.unwrap();
    let limited = client.lock("limited").min_hold(HOLD).max_hold(ms(500)).acquire().await.unwrap();
    assert_eq!(limited.lost().await, Loss::HeldTooLong);
    at_once(client.shutdown()).await.unwrap();
    for key in ["dropped", "held", "limited"] {
        (0..3).for_each(|node| assert_expires(&nodes, node, key, end));
    }
}

#[tokio::test(start_paused = true)]
async fn the_key_is_deleted_after_its_end_or_if_it_is_cancelled() {
    let (nodes, client) = start().await;
    let lock = client.lock("k").min_hold(HOLD);
    lock.run(|_| sleep(HOLD)).await.unwrap();
    assert_eq!(nodes.holding("k"), 0);
    let guard = lock.acquire().await.unwrap();
    guard.cancel_min_hold();
    guard.release().await.unwrap();
    assert_eq!(nodes.holding("k"), 0);
}

#[tokio::test(start_paused = true)]
async fn an_acquisition_without_a_guard_leaves_nothing() {
    let (nodes, client) = start().await;
    (1..3).for_each(|node| take(&nodes, node, "denied"));
    client.lock("denied").min_hold(HOLD).try_acquire().await.unwrap_err();

    // The nodes grant the lock, but the caller is not polled again.
    let lock = client.lock("abandoned").min_hold(HOLD);
    let mut acquiring = Box::pin(lock.acquire());
    tokio::select! {
        biased;
        _ = &mut acquiring => panic!("acquired without the nodes"),
        () = std::future::ready(()) => settle().await,
    }
    assert_eq!(nodes.holding("abandoned"), 3);
    drop(acquiring);
    settle().await;
    assert_eq!((get(&nodes, 0, "denied"), nodes.holding("abandoned")), (None, 0));
}

#[tokio::test(start_paused = true)]
async fn a_lost_lease_keeps_only_the_keys_that_it_still_has() {
    let (nodes, client) = start().await;
    let guard = client.lock_all(["gone", "own", "taken"]).min_hold(HOLD).acquire().await.unwrap();
    let end = Instant::now() + HOLD;
    for node in 0..3 {
        nodes.command(node, &["DEL", "gone"]);
        take(&nodes, node, "taken");
    }
    guard.lost().await;
    settle().await;
    assert_expires(&nodes, 0, "own", end);
    assert_eq!((get(&nodes, 0, "gone"), ttl(&nodes, 0, "taken")), (None, None));
    assert_eq!(get(&nodes, 0, "taken").unwrap(), "another");
}

#[tokio::test(start_paused = true)]
async fn a_repeated_release_does_not_move_the_end() {
    let (nodes, client) = start().await;
    let guard = client.lock("k").min_hold(HOLD).acquire().await.unwrap();
    let end = Instant::now() + HOLD;
    nodes.stop(0);
    guard.release().await.unwrap();
    sleep(ms(3_000)).await;
    nodes.restart(0, true);
    sleep(ms(3_000)).await;
    assert_expires(&nodes, 0, "k", end);
}

#[tokio::test(start_paused = true)]
async fn waiters_follow_within_a_retry_delay_of_its_end() {
    let nodes = Nodes::start(3);
    let connect = || Client::builder().nodes(&nodes).wake_up(true).connect();
    let client = connect().await.unwrap();
    for waiter in [client.clone(), connect().await.unwrap()] {
        let guard = client.lock("k").min_hold(HOLD).acquire().await.unwrap();
        let started = Instant::now();
        let (next, _) = tokio::join!(waiter.acquire("k"), guard.release());
        assert!((HOLD..HOLD + ms(260)).contains(&started.elapsed()), "{:?}", started.elapsed());
        next.unwrap().release().await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn it_follows_a_key_to_another_shard() {
    let nodes = Nodes::start(2);
    nodes.form_cluster();
    nodes.move_slot("k", 0);
    let client = Client::connect([nodes.host(1, 0).endpoint("redis+cluster://node-0").unwrap()])
        .await
        .unwrap();
    let guard = client.lock("k").min_hold(HOLD).acquire().await.unwrap();
    let end = Instant::now() + HOLD;
    nodes.open_slot("k", 1);
    nodes.migrate("k");
    guard.release().await.unwrap();
    assert_expires(&nodes, 1, "k", end);
}

#[tokio::test(start_paused = true)]
async fn more_than_a_day_is_refused() {
    let (_nodes, client) = start().await;
    let error = client.lock("k").min_hold(Duration::MAX).acquire().await.unwrap_err();
    assert!(matches!(error, AcquireError::Settings(_)), "{error}");
}
