//! How a lease is renewed, lost and released.

use std::time::Duration;

use leasehold::testing::Nodes;
use leasehold::testing::server::{Options, ServerClock, Version};
use leasehold::{AcquireError, Client, Loss, ReleaseError};
use tokio::time::{Instant, sleep};

use crate::{at_once, flush, ms, settle};

#[tokio::test(start_paused = true)]
async fn a_lease_is_renewed_until_it_is_released() {
    for count in [1, 3, 5] {
        let nodes = Nodes::start(count);
        let client = Client::connect(&nodes).await.unwrap();
        let guard = client.acquire("k").await.unwrap();
        let first_end = guard.valid_until();
        sleep(ms(30_000)).await;
        assert!(guard.is_held() && guard.valid_until() > first_end);
        assert_eq!(nodes.holding("k"), count);
        assert!(guard.release().await.unwrap().unsettled.is_empty());
        assert_eq!(nodes.holding("k"), 0);
    }
}

/// Redis 8 deletes keys up to a millisecond before the end of their TTL.
#[tokio::test(start_paused = true)]
async fn keys_are_stored_at_least_until_the_lease_ends() {
    for version in [Version::REDIS_7_0, Version::REDIS_8_2] {
        // The last microsecond of a millisecond, after which Redis 8 shortens a TTL most.
        let clock = ServerClock::new(1_800_000_000_000_999);
        let nodes = Nodes::with_options([Options { version, clock, ..Options::default() }]);
        let client = Client::builder().nodes(&nodes).ttl(ms(20)).drift(0, Duration::ZERO);
        let client = client.connect().await.unwrap();
        let guard = client.acquire("k").await.unwrap();
        assert_eq!(guard.remaining(), ms(20));
        let stored_for = nodes.server(0, |server, now| server.next_expiry().unwrap() - now);
        assert!(stored_for >= guard.remaining(), "Redis {version}: {stored_for:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn dropping_a_guard_releases_its_key() {
    let nodes = Nodes::start(3);
    let client = Client::connect(&nodes).await.unwrap();
    drop(client.acquire("k").await.unwrap());
    // On each connection this attempt follows the release, so the first attempt succeeds.
    assert!(client.try_acquire("k").await.unwrap().is_held());
    drop(client);
    for _ in 0..50 {
        settle().await;
        assert_eq!(nodes.holding("k"), 0);
    }
}

#[tokio::test(start_paused = true)]
async fn a_lease_whose_keys_are_deleted_is_lost_as_gone() {
    for count in [1, 3] {
        let nodes = Nodes::start(count);
        let client = Client::connect(&nodes).await.unwrap();
        let guard = client.acquire("k").await.unwrap();
        flush(&nodes);
        assert_eq!(guard.lost().await, Loss::Gone);
        assert!(!guard.is_held() && guard.remaining().is_zero());
        assert!(guard.valid_until() <= Instant::now().into_std());
        let late = guard.release().await;
        assert!(
            matches!(late, Err(ReleaseError::Lost { loss: Loss::Gone, last: Some(_) })),
            "{late:?}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn without_a_quorum_a_lease_expires_and_is_reported_as_lost() {
    let nodes = Nodes::start(3);
    let client = Client::connect(&nodes).await.unwrap();
    let guard = client.acquire("k").await.unwrap();
    let end = guard.valid_until();
    nodes.freeze(0);
    nodes.freeze(1);
    assert_eq!(guard.lost().await, Loss::Expired);
    assert!(!guard.is_held());
    assert_eq!(guard.valid_until(), end);
    assert_eq!(Instant::now().into_std(), end);
    let denied = client.try_acquire("k").await.unwrap_err();
    assert!(matches!(denied, AcquireError::Unavailable { .. }), "{denied}");
    nodes.reconnect(0);
    nodes.reconnect(1);
    assert!(client.acquire("k").await.unwrap().is_held());
}

#[tokio::test(start_paused = true)]
async fn a_lease_survives_when_servers_lose_their_scripts() {
    let nodes = Nodes::start(3);
    let client = Client::connect(&nodes).await.unwrap();
    let guard = client.acquire("k").await.unwrap();
    (0..3).for_each(|node| drop(nodes.command(node, &["SCRIPT", "FLUSH"])));
    sleep(ms(20_000)).await;
    assert!(guard.is_held());
    assert!(guard.release().await.unwrap().unsettled.is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_shutdown_releases_all_leases_and_notifies_their_guards() {
    let nodes = Nodes::start(3);
    let client = Client::connect(&nodes).await.unwrap();
    let other = client.clone();
    let (kept, dropped) = (client.acquire("a").await.unwrap(), client.acquire("b").await.unwrap());
    drop(dropped);
    assert!(client.shutdown().await.unwrap().unsettled.is_empty());
    assert_eq!([nodes.holding("a"), nodes.holding("b")], [0, 0]);
    assert!(!kept.is_held());
    assert_eq!(at_once(kept.lost()).await, Loss::Closed);
    assert!(matches!(other.acquire("a").await, Err(AcquireError::Closed)));
    assert_eq!(other.shutdown().await, Err(ReleaseError::Closed));
}
