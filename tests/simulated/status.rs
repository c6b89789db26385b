//! Asking whether a key is locked, and messages about keys that are no leases.

use leasehold::testing::Nodes;
use leasehold::testing::server::{Options, User};
use leasehold::{Client, KeyState};
use tokio::time::{Instant, sleep};

use crate::deployments::{URL, sentinels};
use crate::{RECONNECT_TIME, get, ms, take};

/// Each word describes a node: `a5` is the value `a` with a TTL of 5 s.
#[tokio::test(start_paused = true)]
async fn a_majority_decides() {
    for (words, expected, has_lease) in [
        ("free free free", "free", false),
        ("a5 free free", "free", false),
        ("silent free free", "free", false),
        ("a3 a9 a5", "locked for 5 s", true),
        ("a3 a9 free", "locked for 3 s", true),
        ("silent a3 a9", "locked for 3 s", true),
        ("a3 b9 free", "locked for 3 s", false),
        ("a3 free", "locked for 3 s", false),
        ("forever a3 free", "locked for 3 s", false),
        ("forever forever a3", "locked forever", true),
        ("hash hash free", "locked forever", false),
        ("a5 free silent", "unknown", false),
        ("a5 free stopped", "unknown", false),
        ("a5 silent silent", "unknown", false),
    ] {
        let nodes = Nodes::start(words.split(' ').count());
        let client = Client::connect(&nodes).await.unwrap();
        for (node, word) in words.split(' ').enumerate() {
            match word {
                "free" => {}
                "silent" => nodes.freeze(node),
                "stopped" => nodes.stop(node),
                "forever" => take(&nodes, node, "k"),
                "hash" => drop(nodes.command(node, &["HSET", "k", "field", "value"])),
                _ => drop(nodes.command(node, &["SET", "k", &word[..1], "EX", &word[1..]])),
            }
        }
        let started = Instant::now();
        let writes = nodes.calls("set");
        let state = client.status("k").await.state;
        assert!(state.to_string().starts_with(expected), "{words}: {state}");
        assert_eq!(
            matches!(state, KeyState::Locked { lease_id: Some(_), .. }),
            has_lease,
            "{words}"
        );
        assert!(started.elapsed() <= ms(501) && nodes.calls("set") == writes, "{words}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_held_lock_is_not_free_because_nodes_have_forgotten_it() {
    let nodes = Nodes::start(3);
    let client = Client::connect(&nodes).await.unwrap();
    let guard = client.acquire("k").await.unwrap();
    (0..2).for_each(|node| nodes.restart(node, false));
    sleep(RECONNECT_TIME).await;
    let status = client.status("k").await;
    assert!(guard.is_held() && status.state == KeyState::Unknown, "{status:?}");
    assert!(status.nodes[0].1.to_string().contains("forgotten"), "{status:?}");
    assert!(!format!("{status:?}").contains(&get(&nodes, 2, "k").unwrap()));
}

#[tokio::test(start_paused = true)]
async fn a_refusal_and_a_closed_client_give_their_reasons() {
    for command in ["get", "pttl"] {
        let users = vec![User::new("default", &format!("on nopass ~* +@all -{command}")).unwrap()];
        let version = leasehold::testing::server::Version::VALKEY_9_1;
        let nodes = Nodes::with_options([Options { version, users, ..Options::default() }]);
        let client = Client::connect(&nodes).await.unwrap();
        let refused = client.status("k").await;
        client.clone().shutdown().await.unwrap();
        for (status, reason) in [(refused, command), (client.status("k").await, "closed")] {
            assert_eq!(status.state, KeyState::Unknown);
            assert!(status.nodes[0].1.to_string().contains(reason), "{status:?}");
        }
    }
}

async fn is_locked(client: &Client) -> bool {
    let status = client.status("k").await;
    assert_ne!(status.state, KeyState::Unknown, "{status:?}");
    status.state != KeyState::Free
}

#[tokio::test(start_paused = true)]
async fn the_primary_of_sentinels_is_asked() {
    let nodes = sentinels();
    let client = Client::connect([nodes.host(1, 0).endpoint(URL).unwrap()]).await.unwrap();
    // These Sentinels do not tell since when they have named it.
    assert_eq!(client.status("k").await.state, KeyState::Unknown);
    sleep(ms(12_100)).await;
    assert!(!is_locked(&client).await);
    let _guard = client.acquire("k").await.unwrap();
    assert!(is_locked(&client).await);
}

#[tokio::test(start_paused = true)]
async fn redirections_of_a_cluster_are_followed() {
    let nodes = Nodes::start(3);
    nodes.form_cluster();
    nodes.move_slot("k", 0);
    let client = Client::connect([nodes.host(1, 0).endpoint("redis+cluster://node-0").unwrap()])
        .await
        .unwrap();
    nodes.open_slot("k", 1);
    assert!(!is_locked(&client).await);
    nodes.move_slot("k", 1);
    take(&nodes, 1, "k");
    assert!(is_locked(&client).await);
    nodes.open_slot("k", 2);
    nodes.migrate("k");
    assert!(is_locked(&client).await);
}

#[tokio::test(start_paused = true)]
async fn errors_say_that_a_key_is_no_lease() {
    let nodes = Nodes::start(1);
    let client = Client::connect(&nodes).await.unwrap();
    nodes.command(0, &["HSET", "hash", "field", "value"]);
    let error = client.try_acquire("hash").await.unwrap_err().to_string();
    assert!(error.contains("type is not string") && error.contains("no TTL"), "{error}");
    take(&nodes, 0, "string");
    nodes.take("lease", ms(60_000));
    nodes.set_delay(|_| ms(20));
    for key in ["hash", "string", "lease"] {
        let started = Instant::now();
        let error = client.acquire_within(key, ms(2_000)).await.unwrap_err().to_string();
        assert_eq!(error.contains("without a TTL"), key != "lease", "{error}");
        assert_eq!(started.elapsed(), ms(2_000));
    }
}
