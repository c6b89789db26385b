//! Locks on a primary with a replica.

use leasehold::{AcquireError, Client, Vote};
use leasehold_test_servers::{Replica, Server as RigServer};
use leasehold_tests::{LONG_TTL, Server, TIMEOUT, eventually, ms};
use tokio::time::{sleep, timeout};

/// Returns a client that waits for one replica.
async fn client(server: &RigServer) -> Client {
    let builder =
        Client::builder().node(server.url()).restart_guard(false).connect_timeout(TIMEOUT);
    builder.ttl(LONG_TTL).node_timeout(ms(1_000)).replicas(1).connect().await.unwrap()
}

#[tokio::test]
async fn a_lock_survives_a_failover_to_a_replica_that_has_confirmed_it() {
    let primary = Server::start();
    let replica = Replica::start(&primary).unwrap();
    let client = client(&primary).await;
    replica.interrupt();
    let mut acquiring = std::pin::pin!(client.acquire("k"));
    assert!(timeout(ms(100), &mut acquiring).await.is_err(), "not confirmed yet");
    replica.resume();
    let guard = acquiring.await.unwrap();

    let promoted = replica.promote().unwrap();
    let other = self::client(&promoted).await;
    let denied = other.try_acquire("k").await.unwrap_err();
    assert!(denied.is_taken() && guard.is_held(), "{denied}");
}

#[tokio::test]
async fn without_the_replica_a_lock_is_not_acquired_and_leaves_no_key() {
    let primary = Server::start();
    let replica = Replica::start(&primary).unwrap();
    let client = client(&primary).await;
    replica.interrupt();
    let error = client.try_acquire("k").await.unwrap_err();
    let AcquireError::Unavailable { last, .. } = &error else { panic!("{error:?}") };
    let votes: Vec<&Vote> = last.iter().map(|(_, vote)| vote).collect();
    assert_eq!(votes, [&Vote::Unconfirmed { confirmed: 0, needed: 1 }]);
    assert!(eventually(|| primary.get("k").is_none()));
    replica.resume();
    sleep(ms(10)).await;
    assert!(client.try_acquire("k").await.unwrap().is_held());
}
