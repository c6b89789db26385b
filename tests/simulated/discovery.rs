//! The addresses that Sentinels and clusters announce, and how they are asked.

use leasehold::testing::Nodes;
use leasehold::testing::server::{Options, User};
use leasehold::{Builder, Client};
use tokio::time::sleep;

use crate::deployments::{URL, announce, sentinels};
use crate::{RECONNECT_TIME, get, ms};

const CLUSTER: &str = "redis+cluster://node-0";

/// The servers here only pretend enough for a client to find them, and are no witnesses.
fn builder(nodes: &Nodes, url: &str) -> Builder {
    Client::builder().node(nodes.host(7, 0).endpoint(url).unwrap()).restart_guard(false)
}

async fn assert_fails(builder: Builder, parts: &[&str]) {
    let error = builder.connect().await.unwrap_err().to_string();
    assert!(parts.iter().all(|part| error.contains(part)), "{error}");
    assert!(!error.contains("secret"), "{error}");
}

fn answer(nodes: &Nodes, node: usize, request: &[&str], reply: &str) {
    nodes.server(node, |server, _| server.answer(request, Some(reply)));
}

/// The key `bar` is in the first shard, and `foo` in the second.
fn two_shards(first: &str, second: &str) -> Nodes {
    let nodes = Nodes::start(2);
    for node in 0..2 {
        let shards = [(0, 9_999, first.to_owned()), (10_000, 16_383, second.to_owned())];
        nodes.server(node, |server, _| server.announce_shards(shards));
    }
    nodes
}

#[tokio::test(start_paused = true)]
async fn the_addresses_from_sentinels_are_mapped_but_not_those_in_the_url() {
    let nodes = sentinels();
    announce(&nodes, 0, 8);
    let builder = builder(&nodes, "redis+sentinel://node-0/mymaster");
    let builder = builder.map_address("node-8:6379", "node-2:7000").map_address("node-0", "node-3");
    let client = builder.connect().await.unwrap();
    let _first = client.try_acquire("a").await.unwrap();
    announce(&nodes, 0, 0);
    sleep(RECONNECT_TIME).await;
    let _second = client.try_acquire("b").await.unwrap();
    assert!(get(&nodes, 2, "a").is_some() && get(&nodes, 3, "b").is_some());
}

#[tokio::test(start_paused = true)]
async fn the_addresses_in_slots_and_redirections_are_mapped() {
    for code in ["MOVED", "ASK"] {
        let nodes = two_shards("inner", "fd00::1");
        let builder = builder(&nodes, CLUSTER).map_address("inner", "node-0");
        let client = builder.map_address("[fd00::1]:6379", "node-1").connect().await.unwrap();
        for command in ["SET", "EVAL", "DELEX", "DELIFEQ"] {
            answer(&nodes, 0, &[command], &format!("-{code} 5061 fd00::1:6379\r\n"));
        }
        let _guard = client.try_acquire("bar").await.unwrap();
        assert!(get(&nodes, 1, "bar").is_some(), "{code}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_unreachable_announced_address_is_named_with_the_remedy() {
    for fail in [Nodes::stop, Nodes::isolate] {
        for limit in [ms(500), ms(3_000)] {
            for (nodes, url, primary) in
                [(sentinels(), URL, 2), (two_shards("node-1", "node-1"), CLUSTER, 1)]
            {
                fail(&nodes, primary);
                let address = format!("announced address node-{primary}:6379");
                assert_fails(
                    builder(&nodes, url).connect_timeout(limit),
                    &[&address, "map_address"],
                )
                .await;
            }
        }
    }
    let mapped = builder(&sentinels(), URL).map_address("node-2", "typo");
    assert_fails(mapped, &["node-2, mapped to typo:6379"]).await;
}

#[tokio::test(start_paused = true)]
async fn mappings_that_cannot_be_obeyed_are_refused() {
    let nodes = sentinels();
    for bad in ["", "a:", ":1", "a:0", "a:65536", "a b", "redis://:secret@a"] {
        assert_fails(builder(&nodes, URL).map_address(bad, "a"), &["write host:port"]).await;
        assert_fails(builder(&nodes, URL).map_address("a", bad), &["write host:port"]).await;
    }
    assert_fails(builder(&nodes, URL).map_address("a", "b").map_address("A", "c"), &["two others"])
        .await;
    assert_fails(builder(&nodes, "redis://node-2").map_address("a", "b"), &["no effect"]).await;
}

#[tokio::test(start_paused = true)]
async fn a_shard_with_an_unknown_host_does_not_stop_the_others() {
    let nodes = two_shards("?", "");
    let client = builder(&nodes, CLUSTER).connect().await.unwrap();
    assert!(client.try_acquire("foo").await.is_ok());
    let error = client.try_acquire("bar").await.unwrap_err().to_string();
    assert!(error.contains("cluster-announce-hostname"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn a_replica_is_asked_when_all_primaries_and_seeds_are_gone() {
    let nodes = two_shards("node-1", "node-1");
    // The primary has a null host.
    let slots = "*1\r\n*4\r\n:0\r\n:16383\r\n*2\r\n$-1\r\n:6379\r\n*2\r\n$6\r\nnode-1\r\n:6379\r\n";
    answer(&nodes, 0, &["CLUSTER", "SLOTS"], slots);
    let client = builder(&nodes, CLUSTER).connect().await.unwrap();
    let _guard = client.try_acquire("a").await.unwrap();
    assert!(get(&nodes, 0, "a").is_some());
    nodes.stop(0);
    sleep(RECONNECT_TIME).await;
    assert!(client.try_acquire("b").await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn many_silent_seeds_do_not_use_up_the_time_limit() {
    let nodes = Nodes::start(16);
    nodes.form_cluster();
    (0..15).for_each(|node| nodes.isolate(node));
    let seeds: Vec<_> = (0..16).map(|node| format!("node-{node}")).collect();
    builder(&nodes, &format!("redis+cluster://{}", seeds.join(","))).connect().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn errors_tell_unreachable_sentinels_from_an_unknown_name() {
    let url = "redis+sentinel://node-0,node-1/other";
    for down in 0..2 {
        let nodes = sentinels();
        nodes.stop(down);
        assert_fails(builder(&nodes, url), &["know no primary"]).await;
        nodes.stop(1 - down);
        assert_fails(builder(&nodes, url), &["no Sentinel can be reached"]).await;
    }
}

#[tokio::test(start_paused = true)]
async fn the_login_is_sent_if_the_default_user_may_not_ask() {
    for url in ["redis+cluster://app:secret@node-0", "redis+sentinel://app:secret@node-0/mymaster"]
    {
        let users = vec![
            User::new("default", "on nopass -@all").unwrap(),
            User::new("app", "on >other +@all").unwrap(),
        ];
        let nodes = Nodes::with_options([Options { users, ..Options::default() }]);
        for question in ["CLUSTER", "SENTINEL"] {
            answer(&nodes, 0, &[question], "-NOPERM no\r\n");
        }
        assert_fails(builder(&nodes, url), &["WRONGPASS"]).await;
    }
}
