//! Futures can be dropped at every await point: no key is left behind, and nothing hangs.

use std::future::Future;

use leasehold::testing::Nodes;
use leasehold::{AcquireError, Client, Loss};
use leasehold_client_sim::cancel_after;
use tokio::time::{sleep, timeout};

use crate::{at_once, ms, settle, take};

/// Starts three nodes, each 1 ms away.
fn start_nodes() -> Nodes {
    let nodes = Nodes::start(3);
    nodes.set_delay(|_| ms(1));
    nodes
}

/// Drops the future of `call` after 0 polls, then a new one after 1 poll, and so on until one
/// completes. Runs `check` after each. Returns the number of polls that the future needs.
async fn drop_after_every_poll<F: Future>(
    call: impl Fn() -> F,
    mut check: impl AsyncFnMut(),
) -> u32 {
    for polls in 0..1_000 {
        let output = cancel_after(polls, call()).await;
        let is_complete = output.is_some();
        drop(output);
        check().await;
        if is_complete {
            return polls;
        }
    }
    panic!("the future does not complete within 1000 polls")
}

/// Checks that "k" is released within the time that its `SET` and its release take.
async fn assert_released(nodes: &Nodes) {
    sleep(ms(6)).await;
    assert_eq!(nodes.holding("k"), 0);
}

#[tokio::test(start_paused = true)]
async fn an_acquisition_dropped_after_any_poll_leaves_no_key() {
    for count in [1, 3] {
        let nodes = Nodes::start(count);
        nodes.set_delay(|_| ms(1));
        let client = Client::connect(&nodes).await.unwrap();
        let gone = async || assert_released(&nodes).await;
        let within = || client.acquire_within("k", ms(60_000));
        let mut most = drop_after_every_poll(|| client.acquire("k"), gone).await;
        most = most.max(drop_after_every_poll(|| client.try_acquire("k"), gone).await);
        most = most.max(drop_after_every_poll(within, gone).await);
        assert!(most >= 2, "{most} polls");
        // No dropped acquisition is left in the wait queue.
        assert!(client.try_acquire("k").await.unwrap().is_held());
        assert!(client.shutdown().await.unwrap().unsettled.is_empty());
        assert_eq!(nodes.holding("k"), 0);
    }
}

#[tokio::test(start_paused = true)]
async fn an_acquisition_dropped_after_any_poll_leaves_no_key_at_a_stalled_node() {
    let nodes = Nodes::start(3);
    let client = Client::builder().nodes(&nodes).node_timeout(ms(20)).connect().await.unwrap();
    for stalled in [1, 2] {
        for held in [false, true] {
            if held {
                take(&nodes, 2, "k");
            }
            (0..stalled).for_each(|node| nodes.freeze(node));
            // Without the timeout the acquisition would retry forever if two nodes are stopped, or
            // one is and another has a different value.
            for polls in 0..6 {
                drop(cancel_after(polls, timeout(ms(60), client.acquire("k"))).await);
            }
            (0..stalled).for_each(|node| nodes.reconnect(node));
            nodes.command(2, &["DEL", "k"]);
            // On each connection this follows every command that could still set the key.
            let last = client.acquire("last").await.unwrap();
            assert!(last.release().await.unwrap().unsettled.is_empty());
            for _ in 0..20 {
                settle().await;
                assert_eq!(nodes.holding("k"), 0, "{stalled} stalled, taken: {held}");
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn an_acquisition_dropped_on_a_stalled_connection_leaves_no_key() {
    let nodes = Nodes::start(1);
    let client = Client::connect(&nodes).await.unwrap();
    for polls in 0..5 {
        nodes.isolate(0);
        drop(cancel_after(polls, timeout(ms(30), client.acquire("k"))).await);
        nodes.reconnect(0);
        let last = at_once(client.acquire("last")).await.unwrap();
        assert!(last.release().await.unwrap().unsettled.is_empty());
        assert_eq!(nodes.holding("k"), 0, "after {polls} polls");
    }
}

#[tokio::test(start_paused = true)]
async fn a_release_dropped_after_any_poll_still_releases() {
    let nodes = start_nodes();
    let client = Client::connect(&nodes).await.unwrap();
    for polls in 0..4 {
        let guard = client.acquire("k").await.unwrap();
        drop(cancel_after(polls, guard.release()).await);
        assert_released(&nodes).await;
    }
}

#[tokio::test(start_paused = true)]
async fn an_extension_dropped_after_any_poll_does_not_end_the_lease() {
    let nodes = start_nodes();
    let client = Client::connect(&nodes).await.unwrap();
    let guard = client.lock("k").no_renewal().acquire().await.unwrap();
    let is_held = async || assert!(guard.is_held());
    assert!(drop_after_every_poll(|| guard.extend(), is_held).await >= 2);
    assert!(drop_after_every_poll(|| timeout(ms(5), guard.lost()), is_held).await >= 2);
    assert_eq!(nodes.holding("k"), 3);
    assert!(guard.release().await.unwrap().unsettled.is_empty());
    assert_eq!(nodes.holding("k"), 0);
}

#[tokio::test(start_paused = true)]
async fn with_lock_dropped_after_any_poll_leaves_no_key() {
    let nodes = start_nodes();
    let client = Client::connect(&nodes).await.unwrap();
    let work = || {
        client.with_lock("k", |lease| async move {
            assert!(lease.is_held());
            tokio::task::yield_now().await;
            sleep(ms(2)).await;
        })
    };
    let gone = async || assert_released(&nodes).await;
    assert!(drop_after_every_poll(work, gone).await >= 4);
}

#[tokio::test(start_paused = true)]
async fn connect_dropped_after_any_poll_leaves_no_connection() {
    let nodes = start_nodes();
    let gone = async || {
        sleep(ms(6)).await;
        assert_eq!(nodes.leftovers(), (0, 0));
    };
    assert!(drop_after_every_poll(|| Client::connect(&nodes), gone).await >= 2);
}

#[tokio::test(start_paused = true)]
async fn a_shutdown_dropped_after_its_first_poll_still_ends_the_client() {
    let nodes = start_nodes();
    let client = Client::connect(&nodes).await.unwrap();
    let guard = client.acquire("k").await.unwrap();
    let other = client.clone();
    drop(cancel_after(1, client.shutdown()).await);
    assert_eq!(at_once(guard.lost()).await, Loss::Closed);
    assert_released(&nodes).await;
    assert!(matches!(other.acquire("k").await, Err(AcquireError::Closed)));
}
