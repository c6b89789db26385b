//! The error for a lock that is taken identifies its holder.

use leasehold::testing::Nodes;
use leasehold::{AcquireError, Client, Holder};
use tokio::time::{Instant, sleep};

use crate::{get, ms, take};

async fn holder(client: &Client, keys: &[&str]) -> (Option<Holder>, String) {
    let error = client.lock_all(keys.iter().copied()).try_acquire().await.unwrap_err();
    let text = error.to_string();
    let AcquireError::Taken { holder, .. } = error else { panic!("{error:?}") };
    (holder.map(|holder| *holder), text)
}

#[tokio::test(start_paused = true)]
async fn the_error_identifies_the_lease_and_says_when_it_ends() {
    let nodes = Nodes::start(3);
    let (first, second) =
        (Client::connect(&nodes).await.unwrap(), Client::connect(&nodes).await.unwrap());
    let guard = first.lock("k").no_renewal().acquire().await.unwrap();
    sleep(ms(4_000)).await;
    let (held, text) = holder(&second, &["k"]).await;
    let held = held.unwrap();
    // The key lasts a millisecond longer than the lease.
    assert_eq!(held.expires_in, Some(ms(6_001)));
    let expected = format!("held by someone else (lease {}, ends in 6 s", held.lease_id);
    assert!(text.contains(&expected), "{text}");
    // Whoever knows the token could release the lock.
    assert!(!text.contains(&get(&nodes, 0, "k").unwrap()), "{text}");
    // Another key of the same lock may be free.
    assert_eq!(holder(&second, &["free", "k"]).await.0.unwrap().lease_id, held.lease_id);

    guard.release().await.unwrap();
    let _guard = first.acquire("k").await.unwrap();
    assert_ne!(holder(&second, &["k"]).await.0.unwrap().lease_id, held.lease_id);
}

#[tokio::test(start_paused = true)]
async fn a_key_without_a_ttl_never_becomes_free() {
    let nodes = Nodes::start(1);
    let client = Client::connect(&nodes).await.unwrap();
    take(&nodes, 0, "k");
    let (held, text) = holder(&client, &["k"]).await;
    assert_eq!(held.unwrap().expires_in, None);
    assert!(text.contains("never ends: its key has no TTL"), "{text}");
}

/// The node that says who holds the lock may fail right after it has denied it.
#[tokio::test(start_paused = true)]
async fn the_error_does_not_wait_for_a_silent_node() {
    let nodes = Nodes::start(1);
    let client = Client::connect(&nodes).await.unwrap();
    nodes.take("k", ms(60_000));
    nodes.set_delay(|_| ms(10));
    let started = Instant::now();
    let (held, _) = tokio::join!(holder(&client, &["k"]), async {
        sleep(ms(25)).await;
        nodes.freeze(0);
    })
    .0;
    assert_eq!(held, None);
    assert!(started.elapsed() <= ms(600), "{:?}", started.elapsed());
}
