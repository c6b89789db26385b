//! With `replicas`, a node counts only when enough of its replicas have confirmed the command.

use leasehold::testing::Nodes;
use leasehold::{AcquireError, Client, Loss, Vote};

use crate::{at_once, ms, settle};

/// From now on, `count` replicas confirm every command at once.
fn set_replicas(nodes: &Nodes, count: u8) {
    nodes.server(0, |server, _| server.answer(&["WAIT"], Some(&format!(":{count}\r\n"))));
}

/// Connects to one node with two replicas, and waits for both.
async fn connect(nodes: &Nodes) -> Client {
    set_replicas(nodes, 2);
    Client::builder().nodes(nodes).replicas(2).connect().await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn a_lock_that_all_replicas_confirm_is_acquired_renewed_and_released_at_once() {
    let nodes = Nodes::start(1);
    let client = connect(&nodes).await;
    let guard = at_once(client.acquire("k")).await.unwrap();
    at_once(guard.extend()).await.unwrap();
    let denied = at_once(client.lock("k").try_acquire()).await.unwrap_err();
    assert!(denied.is_taken(), "{denied}");
    at_once(guard.release()).await.unwrap();
    assert_eq!(nodes.holding("k"), 0);
}

#[tokio::test(start_paused = true)]
async fn a_lock_that_too_few_replicas_confirm_is_not_acquired_and_leaves_no_key() {
    let nodes = Nodes::start(1);
    let client = connect(&nodes).await;
    set_replicas(&nodes, 1);
    let error = client.try_acquire("k").await.unwrap_err();
    let AcquireError::Unavailable { last, .. } = &error else { panic!("{error:?}") };
    let (_, vote) = last.iter().next().unwrap();
    assert_eq!(*vote, Vote::Unconfirmed { confirmed: 1, needed: 2 });
    assert!(error.to_string().contains("confirmed by 1 of 2 replicas"), "{error}");
    settle().await;
    assert_eq!((nodes.calls("set"), nodes.holding("k")), (1, 0));
}

#[tokio::test(start_paused = true)]
async fn a_lease_ends_if_its_renewals_are_not_confirmed() {
    let nodes = Nodes::start(1);
    let client = connect(&nodes).await;
    let guard = client.acquire("k").await.unwrap();
    set_replicas(&nodes, 0);
    let end = guard.valid_until();
    assert_eq!(guard.lost().await, Loss::Expired);
    assert!(end.elapsed() < ms(5));
}
