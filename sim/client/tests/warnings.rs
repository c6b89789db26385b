//! Warnings in the log. This is a program of its own, because `tracing` caches for all threads whether
//! anybody listens.
#![allow(clippy::unwrap_used, reason = "these are tests")]

use std::sync::Once;
use std::sync::atomic::{AtomicUsize, Ordering};

use leasehold::Client;
use leasehold::testing::Nodes;
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Level, Metadata, Subscriber};

static WARNINGS: AtomicUsize = AtomicUsize::new(0);
static REFUSED_KILLS: AtomicUsize = AtomicUsize::new(0);

/// Counts the warnings about equal tokens, and those about a refused `CLIENT KILL`.
struct Counter;

impl Subscriber for Counter {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        *metadata.level() == Level::WARN
    }

    fn event(&self, event: &Event<'_>) {
        if format!("{event:?}").contains("the same fencing token") {
            WARNINGS.fetch_add(1, Ordering::Relaxed);
        } else if format!("{event:?}").contains("CLIENT KILL refused") {
            REFUSED_KILLS.fetch_add(1, Ordering::Relaxed);
        }
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}
    fn record_follows_from(&self, _: &Id, _: &Id) {}
    fn enter(&self, _: &Id) {}
    fn exit(&self, _: &Id) {}
}

fn count_warnings() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| tracing::subscriber::set_global_default(Counter).unwrap());
}

#[tokio::test(start_paused = true)]
async fn a_kill_that_succeeds_is_not_warned_about() {
    count_warnings();
    let nodes = Nodes::start(1);
    let client = Client::connect(&nodes).await.unwrap();
    let in_handshake = nodes.calls("client|kill");
    nodes.silence_connections(0);
    client.acquire("k").await.unwrap().release().await.unwrap();
    assert_eq!(nodes.calls("client|kill"), 2 * in_handshake + 1);
    assert_eq!(REFUSED_KILLS.load(Ordering::Relaxed), 0);
}

#[tokio::test(start_paused = true)]
async fn unguarded_fencing_through_sentinels_is_warned_about_once() {
    const SENTINEL: &str = "redis+sentinel://node-0/mymaster";
    count_warnings();
    for case @ (url, replicas, is_fenced, warnings) in [
        (SENTINEL, 0, true, 1),
        (SENTINEL, 1, true, 0),
        (SENTINEL, 0, false, 0),
        ("redis://node-1", 0, true, 0),
    ] {
        let nodes = Nodes::start(2);
        let primary = "*2\r\n$6\r\nnode-1\r\n$4\r\n6379\r\n";
        nodes.server(0, |server, _| server.answer(&["SENTINEL"], Some(primary)));
        nodes.server(1, |server, _| server.answer(&["WAIT"], Some(":1\r\n")));
        let builder = Client::builder().node(nodes.host(7, 0).endpoint(url).unwrap());
        let client = builder.replicas(replicas).restart_guard(false).connect().await.unwrap();
        for key in ["a", "b", "c"] {
            let lock = if is_fenced { client.lock(key).fenced() } else { client.lock(key) };
            lock.acquire().await.unwrap().release().await.unwrap();
            nodes.reset_connections(1);
        }
        assert_eq!(WARNINGS.swap(0, Ordering::Relaxed), warnings, "{case:?}");
    }
}
