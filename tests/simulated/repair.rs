//! With `repair`, renewals set the key again at a node that has lost it.

use leasehold::testing::Nodes;
use leasehold::{Client, Guard, Loss};
use tokio::time::sleep;

use crate::{get, ms, settle, take};

/// Connects a client and acquires the lock "k" at all three nodes. Renews it every second.
async fn acquire(nodes: &Nodes, repair: bool) -> (Client, Guard) {
    let builder = Client::builder().nodes(nodes).ttl(ms(3_000)).restart_guard(false);
    let client = builder.repair(repair).connect().await.unwrap();
    let guard = client.acquire("k").await.unwrap();
    settle().await;
    assert_eq!(nodes.holding("k"), 3);
    (client, guard)
}

#[tokio::test(start_paused = true)]
async fn a_key_that_one_node_has_lost_is_set_again() {
    let nodes = Nodes::start(3);
    let (client, guard) = acquire(&nodes, true).await;
    let token = get(&nodes, 1, "k");
    nodes.command(0, &["DEL", "k"]);
    guard.extend().await.unwrap();
    settle().await;
    assert_eq!(nodes.holding("k"), 3);
    assert_eq!(get(&nodes, 0, "k"), token);
    // The release deletes the repaired key too.
    assert!(guard.release().await.unwrap().unsettled.is_empty());
    assert_eq!(nodes.holding("k"), 0);
    assert!(client.shutdown().await.unwrap().unsettled.is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_key_that_another_client_has_taken_is_not_repaired() {
    let nodes = Nodes::start(3);
    let (_client, guard) = acquire(&nodes, true).await;
    take(&nodes, 0, "k");
    for _ in 0..3 {
        guard.extend().await.unwrap();
        settle().await;
    }
    assert_eq!(get(&nodes, 0, "k").unwrap(), "another");
}

#[tokio::test(start_paused = true)]
async fn a_lease_survives_a_rolling_restart_only_with_repair() {
    for repair in [true, false] {
        let nodes = Nodes::start(3);
        let (_client, guard) = acquire(&nodes, repair).await;
        for node in 0..3 {
            nodes.restart(node, false);
            if repair {
                // The next renewal in the background sets the key again.
                sleep(ms(1_000)).await;
                assert_eq!(nodes.holding("k"), 3, "node {node}");
            }
        }
        if repair {
            assert!(guard.is_held() && guard.extend().await.is_ok());
        } else {
            assert_eq!(guard.lost().await, Loss::Gone);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn by_default_the_winner_of_a_race_survives_the_loss_of_a_node() {
    // The node fails before the first renewal, or after it.
    for fails_after in [10, 2_000] {
        let nodes = Nodes::start(3);
        let client = Client::builder().nodes(&nodes).ttl(ms(3_000)).connect().await.unwrap();
        take(&nodes, 2, "k");
        let guard = client.acquire("k").await.unwrap();
        settle().await;
        nodes.command(2, &["DEL", "k"]);
        sleep(ms(fails_after)).await;
        nodes.stop(0);
        sleep(ms(10_000)).await;
        assert!(guard.is_held(), "{fails_after}");
    }
}
