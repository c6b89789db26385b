//! A late request or reply of an acquisition leaves a key that no client will release.
//!
//! These are staged by hand. `leasehold test` has no hazard for an acquisition that runs after the
//! release. Its `blocked_by_own_key` misses the leftover, because each retry of bsm/redislock
//! stores the key anew, which counts as a use of it.

use leasehold_tests::LONG_TTL;

use super::client::Client;
use super::nodes::Nodes;
use super::programs::Library;

/// The acquisition times out, and the library repeats it on another connection.
pub(super) fn orphan_after_timeout(library: Library) {
    let nodes = Nodes::start(library.nodes);
    let mut client = Client::warmed_up(&library, &nodes, LONG_TTL);
    nodes.hold();
    client.acquire(&nodes);
    assert_returns_after_release(&mut client, &nodes);
}

/// The connection breaks with the acquisition in transit, and the library repeats it on a new one.
pub(super) fn orphan_after_reconnect(library: Library) {
    let nodes = Nodes::start(library.nodes);
    let mut client = Client::warmed_up(&library, &nodes, LONG_TTL);
    nodes.hold();
    nodes.add_fault("late_execution 1ms SET,EVALSHA #1");
    client.acquire(&nodes);
    assert_returns_after_release(&mut client, &nodes);
}

/// The acquisition sets the key, but times out. The library does not clean up, and returns no lock
/// that the application could release.
pub(super) fn leftover(library: Library) {
    let nodes = Nodes::start(library.nodes);
    let mut client = Client::warmed_up(&library, &nodes, LONG_TTL);
    // Requests still run at once, so a clean-up would delete the key.
    nodes.add_fault("reply_delay 60m EVALSHA");
    client.assert_fails("acquire", "i/o timeout");
    nodes.wait_until_all(Option::is_some);
    let left = nodes.values();

    nodes.proxies.iter().for_each(|proxy| proxy.clear());
    client.assert_fails("acquire", "redislock: not obtained");
    assert_eq!(nodes.values(), left);
}

/// Releases the lock, and then delivers the one request that is held back for each node. Asserts
/// that every node stores the released value again.
fn assert_returns_after_release(client: &mut Client, nodes: &Nodes) {
    let released = nodes.values();
    client.release(nodes);
    nodes.wait_for_unanswered(1);
    nodes.deliver();
    assert_eq!(nodes.values(), released);
}

/// Control: rslock keeps its connection after a timeout, so the clean-up runs after the `SET`.
#[test]
#[ignore = "needs other programs"]
fn a_timeout_alone_leaves_no_orphan_with_rslock() {
    let Some(library) = Library::build("rslock") else { return };
    let nodes = Nodes::start(library.nodes);
    let mut client = Client::warmed_up(&library, &nodes, LONG_TTL);
    nodes.hold();
    client.assert_fails("acquire", "Resource is unavailable");
    // Three attempts, each with its clean-up.
    nodes.wait_for_unanswered(6);
    nodes.deliver();
    assert!(nodes.are_empty());
}
