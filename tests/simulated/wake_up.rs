//! With `wake_up`, a client that waits for a lock is notified when another client releases it.

use leasehold::Retry;
use leasehold::testing::Nodes;
use leasehold::{Client, Guard, Lock};
use tokio::task::JoinHandle;
use tokio::time::timeout;

use crate::{ms, settle, take};

/// Only a notification can lead to a second attempt within a minute.
const SLOW_RETRY: Retry = Retry { attempts: None, delay_min: ms(60_000), delay_max: ms(60_000) };

async fn connect(nodes: &Nodes, wake_up: bool) -> Client {
    let builder = Client::builder().nodes(nodes).retry(SLOW_RETRY);
    builder.wake_up(wake_up).connect().await.unwrap()
}

/// Returns the number of subscriptions at a node.
fn subscriptions(nodes: &Nodes, node: usize) -> usize {
    let clients = String::from_utf8(nodes.command(node, &["CLIENT", "LIST"])).unwrap();
    let counts = clients.split_whitespace().filter_map(|field| field.strip_prefix("sub="));
    counts.map(|count| count.parse::<usize>().unwrap()).sum()
}

/// Starts an acquisition of a lock that is taken. Returns once it has subscribed to `keys` channels
/// at the first node.
async fn start_waiter(lock: Lock, nodes: &Nodes, keys: usize) -> JoinHandle<Guard> {
    let waiter = tokio::spawn(async move { lock.acquire().await.unwrap() });
    // After subscribing, the client tries once more, in case it has missed a release.
    tokio::time::sleep(ms(50)).await;
    assert_eq!(subscriptions(nodes, 0), keys);
    assert!(!waiter.is_finished());
    waiter
}

/// Waits for an acquisition that a notification has woken.
async fn woken(waiter: JoinHandle<Guard>) -> Guard {
    timeout(ms(10), waiter).await.unwrap().unwrap()
}

#[tokio::test(start_paused = true)]
async fn releasing_one_of_several_keys_wakes_the_waiter() {
    let nodes = Nodes::start(1);
    let (first, second) = (connect(&nodes, true).await, connect(&nodes, true).await);
    let held = first.acquire("b").await.unwrap();
    let waiter = start_waiter(second.lock_all(["a", "b", "c"]), &nodes, 3).await;
    drop(held);
    assert!(woken(waiter).await.is_held());
}

/// A subscriber that hears nothing cannot tell a silent connection from a lock that is not released.
#[tokio::test(start_paused = true)]
async fn a_silent_subscription_is_replaced() {
    let nodes = Nodes::start(3);
    let (first, second) = (connect(&nodes, true).await, connect(&nodes, true).await);
    let held = first.acquire("k").await.unwrap();
    let waiter = start_waiter(second.lock("k"), &nodes, 1).await;
    nodes.silence_connections(0);
    tokio::time::sleep(ms(2_000)).await;
    drop(held);
    assert!(woken(waiter).await.is_held());
}

#[tokio::test(start_paused = true)]
async fn if_its_node_goes_down_a_waiter_subscribes_at_another_one() {
    let nodes = Nodes::start(3);
    let (first, second) = (connect(&nodes, true).await, connect(&nodes, true).await);
    let held = first.acquire("k").await.unwrap();
    let waiter = start_waiter(second.lock("k"), &nodes, 1).await;
    nodes.stop(0);
    settle().await;
    assert_eq!(subscriptions(&nodes, 1) + subscriptions(&nodes, 2), 1);
    drop(held);
    assert!(woken(waiter).await.is_held());
}

/// Its holder may have died, so no notification would ever end the subscription.
#[tokio::test(start_paused = true)]
async fn a_waiter_that_gives_up_ends_its_subscriptions() {
    let nodes = Nodes::start(1);
    let client = connect(&nodes, true).await;
    take(&nodes, 0, "b");
    let waiter = start_waiter(client.lock_all(["a", "b"]), &nodes, 2).await;
    let next = tokio::spawn({
        let client = client.clone();
        async move { client.lock_all(["a", "b"]).acquire_within(ms(100)).await.is_err() }
    });
    waiter.abort();
    settle().await;
    assert_eq!(subscriptions(&nodes, 0), 2);
    assert!(next.await.unwrap());
    settle().await;
    assert_eq!(subscriptions(&nodes, 0), 0);
}

#[tokio::test(start_paused = true)]
async fn without_wake_up_nothing_is_published() {
    let nodes = Nodes::start(1);
    let client = connect(&nodes, false).await;
    client.acquire("k").await.unwrap().release().await.unwrap();
    assert_eq!(nodes.calls("publish") + nodes.calls("subscribe"), 0);
}
