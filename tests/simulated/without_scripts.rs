//! Locks on servers with commands that compare the value of a key.

use std::time::Duration;

use leasehold::testing::Nodes;
use leasehold::testing::server::{Options, State, User, Version};
use leasehold::{Client, Loss};
use tokio::time::sleep;

use crate::{flush, ms, settle};

/// The users who send a command for each key in place of some scripts: on Valkey of all, on Redis of the release.
const RESTRICTED: [(Version, &str); 2] =
    [(Version::VALKEY_9_1, "+@all -@scripting"), (Version::REDIS_8_6, "+@all -del")];

/// Starts three nodes whose clients may run these commands.
fn nodes(version: Version, commands: &str) -> Nodes {
    let rules = format!("on nopass ~* &* {commands}");
    let user = || User::new("default", &rules).unwrap();
    let options = |seed| Options { version, seed, users: vec![user()], ..Options::default() };
    Nodes::with_options((0..3).map(options))
}

fn scripts(nodes: &Nodes) -> u64 {
    nodes.calls("eval") + nodes.calls("evalsha")
}

#[tokio::test(start_paused = true)]
async fn leases_run_no_scripts_on_valkey() {
    let nodes = nodes(Version::VALKEY_9_1, "+@all");
    let client = Client::connect(&nodes).await.unwrap();
    let in_handshakes = scripts(&nodes);
    let guard = client.acquire("k").await.unwrap();
    sleep(Duration::from_secs(60)).await;
    assert!(guard.is_held());
    assert!(guard.release().await.unwrap().unsettled.is_empty());
    assert_eq!(nodes.holding("k"), 0);
    assert_eq!(scripts(&nodes), in_handshakes);
}

#[tokio::test(start_paused = true)]
async fn a_lost_lease_is_reported_with_its_cause() {
    for (version, commands) in RESTRICTED {
        let nodes = nodes(version, commands);
        let client = Client::connect(&nodes).await.unwrap();
        let guard = client.acquire("k").await.unwrap();
        nodes.take("k", ms(10_000));
        assert_eq!(guard.lost().await, Loss::Taken);
        assert_eq!(nodes.holding("k"), 3, "the release leaves the key of the other client");
        flush(&nodes);
        let guard = client.acquire("k").await.unwrap();
        flush(&nodes);
        assert_eq!(guard.lost().await, Loss::Gone);
    }
}

/// Managed servers refuse some commands in their own words.
#[tokio::test(start_paused = true)]
async fn unavailable_commands_are_not_needed() {
    for unavailable in [&["client", "info", "script"][..], &["eval", "evalsha"], &["delifeq"]] {
        let nodes = nodes(Version::VALKEY_9_1, "+@all");
        for (node, command) in (0..3).flat_map(|node| unavailable.iter().map(move |it| (node, it)))
        {
            let error = Some("-ERR Command is not available\r\n");
            nodes.server(node, |server, _| server.answer(&[command], error));
        }
        let client = Client::connect(&nodes).await.unwrap();
        let guard = client.acquire("k").await.unwrap();
        guard.extend().await.unwrap();
        assert!(guard.release().await.unwrap().unsettled.is_empty());
        assert_eq!(nodes.holding("k"), 0, "{unavailable:?}");
    }
}

/// A server whose memory is full refuses every `SET`. Leases are still renewed, by scripts.
#[tokio::test(start_paused = true)]
async fn leases_are_renewed_while_the_memory_is_full() {
    for version in [Version::VALKEY_9_1, Version::REDIS_8_6] {
        let nodes = nodes(version, "+@all");
        let client = Client::connect(&nodes).await.unwrap();
        let guard = client.acquire("k").await.unwrap();
        (0..3)
            .for_each(|node| nodes.server(node, |server, _| server.set_state(State::OutOfMemory)));
        sleep(Duration::from_secs(60)).await;
        assert!(guard.is_held(), "{version}");
        assert!(guard.release().await.unwrap().unsettled.is_empty());
        assert_eq!(nodes.holding("k"), 0);
    }
}

/// Release notifications need a script. Without them, waiters only retry after their delay.
#[tokio::test(start_paused = true)]
async fn waiters_get_the_lock_without_notifications() {
    for (version, commands) in RESTRICTED {
        let nodes = nodes(version, commands);
        let connect = || Client::builder().nodes(&nodes).wake_up(true).connect();
        let (first, second) = (connect().await.unwrap(), connect().await.unwrap());
        let guard = first.acquire("k").await.unwrap();
        let waiter = tokio::spawn(async move { second.acquire("k").await.map(drop) });
        settle().await;
        guard.release().await.unwrap();
        waiter.await.unwrap().unwrap();
    }
}

/// Without scripts, there is a command for each key of a lease. It is lost with the first of them.
#[tokio::test(start_paused = true)]
async fn several_keys_are_locked_together() {
    for (version, commands) in RESTRICTED {
        let nodes = nodes(version, commands);
        let client = Client::connect(&nodes).await.unwrap();
        let single = client.acquire("b").await.unwrap();
        assert!(client.lock_all(["a", "b"]).try_acquire().await.unwrap_err().is_taken());
        assert_eq!(nodes.holding("a"), 0);
        single.release().await.unwrap();
        let guard = client.lock_all(["a", "b"]).acquire().await.unwrap();
        sleep(Duration::from_secs(60)).await;
        assert!(guard.is_held());
        (0..3).for_each(|node| drop(nodes.command(node, &["UNLINK", "a"])));
        assert_eq!(guard.lost().await, Loss::Gone);
        let _ = guard.release().await;
        assert_eq!(nodes.holding("b"), 0, "{version}");
    }
}

/// `MSETEX NX` cannot repair a node that still has one of the keys.
#[tokio::test(start_paused = true)]
async fn the_remaining_keys_are_released_after_a_failed_repair() {
    for (version, commands) in RESTRICTED {
        let nodes = nodes(version, commands);
        let client = Client::builder().nodes(&nodes).repair(true).connect().await.unwrap();
        let guard = client.lock_all(["a", "b"]).acquire().await.unwrap();
        settle().await;
        nodes.command(0, &["UNLINK", "a"]);
        guard.extend().await.unwrap();
        settle().await;
        guard.release().await.unwrap();
        settle().await;
        assert_eq!(nodes.holding("b"), 0, "{version}");
    }
}

/// The last refusal comes after the attempt has failed. It must not be mistaken for a failed repair.
#[tokio::test(start_paused = true)]
async fn forbidden_keys_need_no_release() {
    let nodes = nodes(Version::VALKEY_9_1, "+@all -@scripting");
    let client = Client::builder().nodes(&nodes).repair(true).connect().await.unwrap();
    for (node, command) in (0..3).flat_map(|node| [(node, "MSETEX"), (node, "DELIFEQ")]) {
        let error = Some("-NOPERM No permissions to access a key\r\n");
        nodes.server(node, |server, _| server.answer(&[command], error));
    }
    let _ = client.lock_all(["a", "b"]).try_acquire().await.unwrap_err();
    assert!(client.shutdown().await.unwrap().unsettled.is_empty());
}
