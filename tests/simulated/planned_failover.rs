//! Sentinels promote a replica while the old primary still accepts writes. These clients have no restart guard, so they
//! use a server as soon as one Sentinel announces it. `tenure.rs` has the default.

use leasehold::testing::Nodes;
use leasehold::testing::server::{Options, Version};
use leasehold::{Builder, Client};
use tokio::time::sleep;

use crate::deployments::{URL, announce, sentinels};
use crate::{get, ms};

const OLD: usize = 2;
const NEW: usize = 3;

fn builder(nodes: &Nodes) -> Builder {
    Client::builder().node(nodes.host(7, 0).endpoint(URL).unwrap()).restart_guard(false)
}

/// Only the second Sentinel knows.
fn promote(nodes: &Nodes) {
    announce(nodes, 1, NEW);
    let epoch = "*2\r\n$12\r\nconfig-epoch\r\n$1\r\n1\r\n";
    nodes.server(1, |server, _| server.answer(&["SENTINEL", "MASTER"], Some(epoch)));
}

#[tokio::test(start_paused = true)]
async fn leases_are_confirmed_at_the_new_primary_at_once() {
    for (channel, within) in [("+promoted-slave", 20), ("+switch-master", 20), ("lost", 1_020)] {
        for renewal in [true, false] {
            let nodes = sentinels();
            let client = builder(&nodes).connect().await.unwrap();
            let replicated = client.acquire("a").await.unwrap();
            nodes.command(NEW, &["SET", "a", &get(&nodes, OLD, "a").unwrap(), "PX", "2000"]);
            let lock = if renewal { client.lock("b") } else { client.lock("b").no_renewal() };
            let not_replicated = lock.acquire().await.unwrap();
            sleep(ms(100)).await;
            promote(&nodes);
            nodes.command(1, &["PUBLISH", channel, "mymaster"]);
            sleep(ms(within)).await;
            assert!(!not_replicated.is_held(), "{channel}");
            sleep(ms(5_000)).await;
            assert!(replicated.is_held() && get(&nodes, NEW, "a").is_some(), "{channel}");
            client.shutdown().await.unwrap();
            sleep(ms(100)).await;
            assert_eq!(nodes.leftovers(), (0, 0));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_sentinel_that_lags_never_leads_to_the_old_primary() {
    let nodes = sentinels();
    promote(&nodes);
    let client = builder(&nodes).connect().await.unwrap();
    for key in ["a", "b", "c", "d"] {
        let _guard = client.acquire(key).await.unwrap();
        assert!(get(&nodes, NEW, key).is_some() && get(&nodes, OLD, key).is_none(), "{key}");
        nodes.stop(1);
        nodes.reset_connections(NEW);
        sleep(ms(2_000)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_lack_of_replicas_makes_the_client_ask_again() {
    for (command, reply) in
        [("SET", "-NOREPLICAS Not enough good replicas\r\n"), ("WAIT", ":0\r\n")]
    {
        let nodes = sentinels();
        for node in [OLD, NEW] {
            nodes.server(node, |server, _| server.answer(&["WAIT"], Some(":1\r\n")));
        }
        let client = builder(&nodes).replicas(1).connect().await.unwrap();
        sleep(ms(100)).await;
        promote(&nodes);
        nodes.server(OLD, |server, _| server.answer(&[command], Some(reply)));
        assert!(client.try_acquire("a").await.is_err());
        sleep(ms(20)).await;
        assert!(client.try_acquire("b").await.is_ok(), "{command}");
    }
}

#[tokio::test(start_paused = true)]
async fn polling_works_without_permissions_and_after_an_outage_of_all_sentinels() {
    let nodes = sentinels();
    let client = builder(&nodes).connect().await.unwrap();
    let guard = client.acquire("a").await.unwrap();
    (0..2).for_each(|sentinel| nodes.stop(sentinel));
    sleep(ms(30_000)).await;
    assert!(guard.is_held());
    nodes.restart(1, false);
    announce(&nodes, 1, NEW);
    for command in [&["SUBSCRIBE"][..], &["UNSUBSCRIBE"], &["SENTINEL", "MASTER"]] {
        nodes.server(1, |server, _| server.answer(command, Some("-NOPERM no\r\n")));
    }
    sleep(ms(1_100)).await;
    assert!(!guard.is_held());
}

#[tokio::test(start_paused = true)]
async fn a_new_primary_that_refuses_writes_still_shows_that_a_key_is_missing() {
    let options = |seed| Options { seed, version: Version::VALKEY_9_1, ..Options::default() };
    for refusal in ["-NOREPLICAS Not enough good replicas\r\n", "-MISCONF no disk\r\n"] {
        let nodes = Nodes::with_options((0..4).map(options));
        (0..2).for_each(|sentinel| announce(&nodes, sentinel, OLD));
        let client = builder(&nodes).connect().await.unwrap();
        let replicated = client.acquire("a").await.unwrap();
        nodes.command(NEW, &["SET", "a", &get(&nodes, OLD, "a").unwrap(), "PX", "10000"]);
        let not_replicated = client.acquire("b").await.unwrap();
        sleep(ms(100)).await;
        nodes.server(NEW, |server, _| server.answer(&["SET"], Some(refusal)));
        promote(&nodes);
        nodes.command(1, &["PUBLISH", "+promoted-slave", "mymaster"]);
        sleep(ms(20)).await;
        assert!(replicated.is_held() && !not_replicated.is_held(), "{refusal}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_failover_is_noticed_within_a_second_if_the_connections_to_sentinels_are_silent() {
    for after in (100..1_200).step_by(100) {
        let nodes = sentinels();
        let client = builder(&nodes).connect().await.unwrap();
        let guard = client.acquire("a").await.unwrap();
        sleep(ms(after)).await;
        (0..2).for_each(|sentinel| nodes.silence_connections(sentinel));
        promote(&nodes);
        sleep(ms(1_000)).await;
        assert!(!guard.is_held(), "{after}");
    }
}
