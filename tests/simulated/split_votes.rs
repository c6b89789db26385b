//! Clients try a free lock at the same moment, and each gets a minority of the nodes.

use leasehold::testing::{Direction, Message, Nodes};
use leasehold::{AcquireError, Client, Guard};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

use crate::{at_once, ms, settle, take};

async fn connect(nodes: &Nodes, host: u64) -> Client {
    let host = nodes.host(host, 0);
    let endpoint = |node| host.endpoint(&format!("redis://node-{node}")).unwrap();
    Client::builder().nodes((0..nodes.len()).map(endpoint)).connect().await.unwrap()
}

/// Each host is first at the node with its number, and hears from that one last.
async fn race(nodes: &Nodes, hosts: u64) -> Vec<Result<Guard, AcquireError>> {
    let mut clients = Vec::new();
    for host in 0..hosts {
        clients.push(connect(nodes, host).await);
    }
    settle().await;
    nodes.set_delay(|Message { host, node, direction, .. }| {
        match (host == node as u64, direction == Direction::Request) {
            (true, true) => ms(1),
            (true, false) => ms(20),
            (false, _) => ms(3),
        }
    });
    let attempt = |client: Client| async move { client.try_acquire("k").await };
    clients.into_iter().map(attempt).collect::<JoinSet<_>>().join_all().await
}

#[tokio::test(start_paused = true)]
async fn one_wins_although_each_hears_its_refusals_first() {
    for (count, down, hosts) in [(3, 1, 2), (3, 0, 3), (2, 0, 2), (5, 2, 3), (5, 0, 5)] {
        let nodes = Nodes::start(count);
        (count - down..count).for_each(|node| nodes.stop(node));
        let results = race(&nodes, hosts).await;
        let winners = results.iter().filter(|result| result.is_ok()).count();
        assert_eq!(winners, 1, "{count} nodes, {down} down: {results:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_held_lock_costs_one_attempt() {
    let nodes = Nodes::start(3);
    let client = connect(&nodes, 0).await;
    nodes.take("k", ms(10_000));
    let error = at_once(client.try_acquire("k")).await.unwrap_err();
    assert!(matches!(error, AcquireError::Taken { attempts: 1, .. }), "{error}");
}

#[tokio::test(start_paused = true)]
async fn one_other_value_and_a_silent_node_do_not_show_a_holder() {
    let nodes = Nodes::start(3);
    nodes.stop(2);
    let client = connect(&nodes, 0).await;
    take(&nodes, 0, "k");
    nodes.freeze(1);
    let began = Instant::now();
    let error = client.try_acquire("k").await.unwrap_err();
    assert!(matches!(error, AcquireError::Unavailable { .. }), "{error}");
    assert!(began.elapsed() <= ms(501));
}

#[tokio::test(start_paused = true)]
async fn a_request_that_waits_for_a_late_reply_can_be_cancelled() {
    let nodes = Nodes::start(3);
    let client = connect(&nodes, 0).await;
    settle().await;
    nodes.take("k", ms(20));
    nodes.freeze(2);
    assert!(timeout(ms(30), client.try_acquire("k")).await.is_err());
    assert!(at_once(client.try_acquire("k")).await.is_ok());
}
