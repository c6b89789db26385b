//! A lock on several keys: each node grants all of the keys or none.

use leasehold::testing::Nodes;
use leasehold::{AcquireError, Client, Loss, Vote};

use crate::{get, take};

const PAIR: [&str; 2] = ["account:2", "account:1"];

#[tokio::test(start_paused = true)]
async fn a_node_grants_all_keys_or_none() {
    let nodes = Nodes::start(3);
    let client = Client::connect(&nodes).await.unwrap();
    take(&nodes, 1, PAIR[0]);
    take(&nodes, 2, PAIR[0]);
    let error = client.lock_all(PAIR).try_acquire().await.unwrap_err();
    let AcquireError::Taken { last, .. } = &error else { panic!("{error:?}") };
    assert_eq!(last.iter().filter(|(_, vote)| **vote == Vote::Taken).count(), 2, "{error}");
    assert!(error.to_string().contains("account:1, account:2"), "{error}");
    let _ = client.shutdown().await.unwrap();
    assert_eq!(PAIR.map(|key| nodes.holding(key)), [2, 0]);
}

#[tokio::test(start_paused = true)]
async fn a_lock_on_several_keys_and_one_on_a_single_key_exclude_each_other() {
    let nodes = Nodes::start(1);
    let client = Client::connect(&nodes).await.unwrap();
    let pair = client.lock_all(PAIR).try_acquire().await.unwrap();
    let one = client.try_acquire(PAIR[1]).await.unwrap_err();
    assert!(matches!(one, AcquireError::Taken { .. }), "{one:?}");
    let _ = pair.release().await.unwrap();
    let one = client.try_acquire(PAIR[1]).await.unwrap();
    let pair = client.lock_all(PAIR).try_acquire().await.unwrap_err();
    assert!(matches!(pair, AcquireError::Taken { .. }), "{pair:?}");
    assert!(one.is_held());
}

#[tokio::test(start_paused = true)]
async fn a_lease_is_lost_when_one_of_its_keys_is_lost() {
    for (is_taken, loss) in [(false, Loss::Gone), (true, Loss::Taken)] {
        let nodes = Nodes::start(1);
        let client = Client::connect(&nodes).await.unwrap();
        let guard = client.lock_all(PAIR).try_acquire().await.unwrap();
        nodes.command(0, &["DEL", PAIR[0]]);
        if is_taken {
            take(&nodes, 0, PAIR[0]);
        }
        guard.extend().await.unwrap_err();
        assert_eq!(guard.lost().await, loss);
        let _ = guard.release().await;
        let _ = client.shutdown().await.unwrap();
        // The client deletes its other key, but not a key that another client has taken.
        assert_eq!(get(&nodes, 0, PAIR[1]), None);
        assert_eq!(get(&nodes, 0, PAIR[0]).is_some(), is_taken);
    }
}

#[tokio::test(start_paused = true)]
async fn a_key_of_another_type_counts_as_taken() {
    let nodes = Nodes::start(1);
    let client = Client::connect(&nodes).await.unwrap();
    nodes.command(0, &["HSET", PAIR[0], "field", "value"]);
    let error = client.lock_all(PAIR).try_acquire().await.unwrap_err();
    assert!(error.to_string().contains("1 taken"), "{error}");
    assert_eq!(nodes.holding(PAIR[1]), 0);
    assert_eq!(nodes.command(0, &["TYPE", PAIR[0]]), b"+hash\r\n");
}

#[tokio::test(start_paused = true)]
async fn a_lock_without_keys_is_rejected() {
    let client = Client::connect(&Nodes::start(1)).await.unwrap();
    let error = client.lock_all([""; 0]).acquire().await.unwrap_err();
    assert!(error.to_string().contains("needs at least one"), "{error}");
}
