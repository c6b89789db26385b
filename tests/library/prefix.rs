//! The release script for channels with another prefix, in the Lua of a real server.

use leasehold::blocking::Client;
use leasehold_tests::{Server, ms};

#[test]
fn only_a_release_that_frees_the_key_is_published_under_the_prefix() {
    let server = Server::start();
    let mut connection = redis::Client::open(server.url()).unwrap().get_connection().unwrap();
    let mut subscriber = connection.as_pubsub();
    subscriber.set_read_timeout(Some(ms(60_000))).unwrap();
    subscriber.psubscribe("*").unwrap();
    let builder = leasehold::Client::builder().node(server.url()).fresh_servers(true).wake_up(true);
    let client = Client::connect_with(builder.internal_prefix("it's:")).unwrap();
    let acquire = |key| client.lock(key).with(|lock| lock.min_hold(ms(3_600_000))).acquire();
    acquire("kept").unwrap().release().unwrap();
    let guard = acquire("freed").unwrap();
    guard.cancel_min_hold();
    guard.release().unwrap();
    assert_eq!(subscriber.get_message().unwrap().get_channel_name(), "it's:released:freed");
    assert!(server.get("kept").is_some() && server.get("freed").is_none());
}
