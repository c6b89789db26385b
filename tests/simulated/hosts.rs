//! Faults of a single client, and busy loops.

use leasehold::testing::{Direction, Host, Nodes};
use leasehold::{Client, Loss};
use tokio::time::{Instant, sleep};

use crate::ms;

/// Two clients, and the host of the first.
async fn clients(nodes: &Nodes) -> (Host, Client, Client) {
    let host = nodes.host(7, 0);
    let first = Client::connect(&host).await.unwrap();
    (host, first, Client::connect(nodes).await.unwrap())
}

#[tokio::test(start_paused = true)]
async fn a_client_without_a_majority_loses_its_lock_to_another() {
    let nodes = Nodes::start(3);
    let (host, first, second) = clients(&nodes).await;
    let guard = first.acquire("k").await.unwrap();
    host.separate(0);
    sleep(ms(60_000)).await;
    assert!(guard.is_held());
    host.separate(1);
    let other = second.acquire("k").await.unwrap();
    assert!(!guard.is_held());
    assert_eq!(guard.lost().await, Loss::Expired);
    host.rejoin(0);
    host.rejoin(1);
    sleep(ms(60_000)).await;
    assert!(other.is_held());
}

#[tokio::test(start_paused = true)]
async fn the_lock_of_a_killed_client_expires() {
    let nodes = Nodes::start(3);
    let (host, first, second) = clients(&nodes).await;
    let _guard = first.acquire("k").await.unwrap();
    host.crash();
    let before = Instant::now();
    let _other = second.acquire("k").await.unwrap();
    assert!((9..11).contains(&before.elapsed().as_secs()), "{:?}", before.elapsed());
}

#[tokio::test(start_paused = true)]
async fn a_paused_client_does_nothing_and_then_finds_its_lock_lost() {
    let nodes = Nodes::start(3);
    let (host, first, second) = clients(&nodes).await;
    let guard = first.acquire("k").await.unwrap();
    host.pause();
    let other = second.acquire("k").await.unwrap();
    assert!(!guard.is_held());
    host.resume();
    assert_eq!(guard.lost().await, Loss::Expired);
    assert!(other.is_held());
}

#[tokio::test(start_paused = true)]
async fn a_command_whose_reply_is_lost_has_run() {
    let nodes = Nodes::start(1);
    let client = Client::connect(&nodes).await.unwrap();
    nodes.lose(0, Direction::Reply);
    let attempt = tokio::spawn(async move { client.try_acquire("k").await.is_ok() });
    sleep(ms(1)).await;
    assert_eq!(nodes.holding("k"), 1);
    assert!(!attempt.await.unwrap());
}

/// Paused time stands still while a task is busy, so the test would never end.
#[tokio::test(start_paused = true)]
#[should_panic(expected = "busy loop")]
#[ignore = "slow"]
async fn a_busy_loop_ends_with_a_message() {
    let client = Client::connect(&Nodes::start(1)).await.unwrap();
    let guard = client.acquire("k").await.unwrap();
    while guard.is_held() {}
}
