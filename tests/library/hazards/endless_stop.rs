//! A stop waits for a renewal to silent nodes, and the Redis client has no timeout by default.
//!
//! A test cannot wait for ever. These show that the stop outlasts the lease by far, that the client
//! sends nothing meanwhile, and that the stop ends once the connections are reset.
//!
//! They are staged by hand, because `leasehold test` has no hazard for a program that hangs.

use std::time::Duration;

use leasehold_tests::LONG_TTL;

use super::client::Client;
use super::nodes::Nodes;
use super::programs::Library;

const TTL: Duration = Duration::from_secs(5);

/// Stalls a connection of node-redlock at the first renewal. The acquisition is a script too.
const STALL_AT_SECOND_SCRIPT: &str = "delay 60m EVALSHA #2";

/// The routine of node-redlock's `using` ends during a renewal.
pub(super) fn in_using(library: Library) {
    let nodes = Nodes::start(library.nodes);
    let mut client = Client::warmed_up(&library, &nodes, TTL);
    nodes.add_fault(STALL_AT_SECOND_SCRIPT);
    client.run("enter");
    assert_blocked_until_reset(&mut client, &nodes, "leave");
}

/// The application waits for its own renewer.
pub(super) fn in_join(library: Library) {
    let nodes = Nodes::start(library.nodes);
    let mut client = Client::warmed_up(&library, &nodes, TTL);
    client.acquire(&nodes);
    nodes.add_fault("delay 60m EVALSHA #1");
    client.run("renew");
    assert_blocked_until_reset(&mut client, &nodes, "join");
}

fn assert_blocked_until_reset(client: &mut Client, nodes: &Nodes, step: &str) {
    let requests = || nodes.proxies.iter().map(|proxy| proxy.counts().requests).sum::<u64>();
    nodes.wait_for_faults();
    let before = requests();
    client.send(step);
    client.assert_blocked_for(2 * TTL);
    assert_eq!(requests(), before, "a retry or a release was sent");
    nodes.proxies.iter().for_each(|proxy| proxy.reset());
    assert_eq!(client.answer(), "ok");
}

/// Control: node-redlock only waits for a quorum.
#[test]
#[ignore = "needs other programs"]
fn one_silent_node_of_three_does_not_block_using() {
    let Some(library) = Library::build("node-redlock") else { return };
    let nodes = Nodes::start(library.nodes);
    let mut client = Client::warmed_up(&library, &nodes, LONG_TTL);
    nodes.proxies[0].add(STALL_AT_SECOND_SCRIPT.parse().unwrap());
    client.run("enter");
    nodes.wait_for_faults();
    client.run("leave");
}

/// Control: go-redis has a timeout by default, and tries four times.
#[test]
#[ignore = "needs other programs"]
fn a_join_ends_with_go_redsync() {
    let Some(library) = Library::build("go-redsync") else { return };
    let nodes = Nodes::start(library.nodes);
    let mut client = Client::warmed_up(&library, &nodes, LONG_TTL);
    client.acquire(&nodes);
    nodes.add_fault("delay 60m EVALSHA");
    client.run("renew");
    client.assert_fails("join", "i/o timeout");
    nodes.wait_for_unanswered(4);
}
