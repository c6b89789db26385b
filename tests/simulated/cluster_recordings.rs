//! Recordings of a cluster's client.

use std::sync::Arc;

use leasehold::Client;
use leasehold::testing::Nodes;
use leasehold_record::{ClusterLine, Line, Recorder, Recording, conform};
use leasehold_world::follow;

use crate::settle;

/// One lease stays at its shard, one is acquired at an importer, and one follows its slot.
async fn recording() -> Recording {
    let nodes = Nodes::start(3);
    nodes.form_cluster();
    let recorder = Arc::new(Recorder::in_memory(&["cluster".to_owned()]));
    let endpoint = nodes.host(1, 0).endpoint(crate::cluster::URL).unwrap();
    let builder = Client::builder().node(endpoint).record_with(Arc::clone(&recorder));
    let client = builder.connect().await.unwrap();
    drop(client.acquire("foo").await.unwrap());
    settle().await;
    nodes.open_slot("foo", 1);
    client.acquire("foo").await.unwrap().extend().await.unwrap();
    let guard = client.acquire("bar").await.unwrap();
    nodes.move_slot("bar", 1);
    drop(guard);
    settle().await;
    recorder.take().unwrap()
}

#[tokio::test(start_paused = true)]
async fn leases_that_move_between_shards_conform() {
    let recording = Recording::read(&recording().await.write().unwrap()).unwrap();
    assert_eq!(conform(&recording).unwrap().leases, 4);
    let followed = follow(&recording).unwrap();
    assert_eq!((followed.leases, followed.beyond["a slot move"]), (2, 2));
}

#[tokio::test(start_paused = true)]
async fn a_lock_from_an_importer_does_not_conform_without_the_owner() {
    let mut recording = recording().await;
    recording.lines.retain(|line| !matches!(line, Line::Cluster(ClusterLine::Confirming { .. })));
    let error = conform(&recording).unwrap_err().to_string();
    assert!(error.contains("the owner was not asked"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn a_move_and_its_inputs_belong_together() {
    let recording = recording().await;
    let is_placed = |line: &Line| matches!(line, Line::Cluster(ClusterLine::Placed { .. }));
    let last_move = recording.lines.iter().rposition(is_placed).unwrap();
    for missing in last_move..last_move + 3 {
        let mut without = recording.clone();
        without.lines.remove(missing);
        assert!(conform(&without).is_err(), "{:?}", recording.lines[missing]);
    }
}
