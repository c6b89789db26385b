//! A renewal reports an error only because the client's own release ran first. The scenarios
//! differ in how the release gets ahead, although the library has one connection to each node.
//!
//! These are staged by hand. `leasehold test` counts a complaint only while the release is
//! unanswered, and here the renewal runs after that answer.

use leasehold_tests::LONG_TTL;

use super::client::Client;
use super::nodes::Nodes;
use super::programs::Library;

/// The renewal gets NOSCRIPT and is sent again after the release.
pub(super) fn while_the_script_is_loaded(library: Library) {
    let nodes = Nodes::start(library.nodes);
    let mut client = Client::start(&library, &nodes, LONG_TTL);
    // Loads all scripts except that of the renewal.
    client.acquire(&nodes);
    client.release(&nodes);
    let release_during_a_renewal = |client: &mut Client| {
        client.acquire_and_delay_a_renewal(&nodes);
        client.send("release");
        nodes.wait_for_unanswered(2);
        nodes.deliver();
        assert_eq!(client.answer(), "ok");
    };

    release_during_a_renewal(&mut client);
    client.assert_fails("join", library.renewal_error);

    // Control: now the script is loaded, and the connection keeps the order.
    release_during_a_renewal(&mut client);
    client.run("join");
}

/// The renewer has checked for a cancellation, and is preempted before it calls the library. The
/// warm-up is the control: the same calls in the other order.
pub(super) fn before_the_renewal_is_sent(library: Library) {
    let nodes = Nodes::start(library.nodes);
    let mut client = Client::warmed_up(&library, &nodes, LONG_TTL);
    client.acquire(&nodes);
    client.release(&nodes);
    client.run("renew");
    client.assert_fails("join", library.renewal_error);
}
