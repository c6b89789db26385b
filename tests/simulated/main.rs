//! Tests of the library on simulated nodes, in virtual time. Those that need real servers are in
//! `tests/library`.
#![allow(clippy::unwrap_used, clippy::panic, reason = "these are tests")]
#![allow(clippy::disallowed_methods, reason = "the time is virtual")]

mod adoption;
mod cancellation;
mod capabilities;
mod cluster;
mod cluster_recordings;
mod compatible_servers;
mod deployments;
mod discovery;
mod event_reads;
mod faults;
mod fencing;
mod hand_over;
mod holders;
mod hopeless;
mod hosts;
mod labels;
mod leases;
mod locks;
mod min_hold;
mod new_server;
mod outcomes;
mod planned_failover;
mod prefix;
mod refused_settings;
mod repair;
mod replicas;
mod restart_guard;
mod several_keys;
mod simulated_nodes;
mod split_votes;
mod status;
mod tenure;
mod unfenced;
mod urls;
mod waiters;
mod wake_up;
mod without_scripts;

use std::future::Future;
use std::time::Duration;

use leasehold::testing::Nodes;
use leasehold::testing::server::{Options, User};
use leasehold_tests::ms;
use tokio::time::{sleep, timeout};

/// A client connects again within this time after a node has come back.
const RECONNECT_TIME: Duration = ms(1_100);

/// Waits until everything has happened that takes no time, such as the release of a dropped guard.
async fn settle() {
    sleep(ms(1)).await;
}

/// Returns the output of a future that must complete without waiting.
async fn at_once<F: Future>(future: F) -> F::Output {
    timeout(ms(1), future).await.unwrap()
}

/// Returns the value of `key` at a node.
fn get(nodes: &Nodes, node: usize, key: &str) -> Option<String> {
    nodes.server(node, |server, now| {
        let stored = server.keys(now).find(|stored| stored.name == key.as_bytes())?;
        Some(String::from_utf8(stored.value?.to_vec()).unwrap())
    })
}

/// Returns the TTL of `key` at a node.
fn ttl(nodes: &Nodes, node: usize, key: &str) -> Option<Duration> {
    nodes.server(node, |server, now| {
        server.keys(now).find(|stored| stored.name == key.as_bytes())?.ttl
    })
}

/// Stores another client's value under `key` at a node.
fn take(nodes: &Nodes, node: usize, key: &str) {
    nodes.command(node, &["SET", key, "another"]);
}

/// Deletes every key at every node.
fn flush(nodes: &Nodes) {
    (0..nodes.len()).for_each(|node| drop(nodes.command(node, &["FLUSHALL"])));
}

/// A server that does not permit `CLIENT KILL`.
fn without_client_kill() -> Options {
    let user = User::new("default", "on nopass ~* &* +@all -client|kill").unwrap();
    Options { users: vec![user], ..Options::default() }
}
