//! Warnings in the log. This is a program of its own, because `tracing` caches for all threads whether
//! anybody listens.
#![allow(clippy::unwrap_used, reason = "these are tests")]

use std::sync::atomic::{AtomicUsize, Ordering};

use leasehold::Client;
use leasehold::testing::Nodes;
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Level, Metadata, Subscriber};

static WARNINGS: AtomicUsize = AtomicUsize::new(0);

/// Counts the warnings about equal tokens.
struct Counter;

impl Subscriber for Counter {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        *metadata.level() == Level::WARN
    }

    fn event(&self, event: &Event<'_>) {
        if format!("{event:?}").contains("the same fencing token") {
            WARNINGS.fetch_add(1, Ordering::Relaxed);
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

#[tokio::test(start_paused = true)]
async fn fencing_through_sentinels_without_replicas_is_warned_about_once() {
    const SENTINEL: &str = "redis+sentinel://node-0/mymaster";
    tracing::subscriber::set_global_default(Counter).unwrap();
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
        let client = builder.replicas(replicas).connect().await.unwrap();
        for key in ["a", "b", "c"] {
            let lock = if is_fenced { client.lock(key).fenced() } else { client.lock(key) };
            lock.acquire().await.unwrap().release().await.unwrap();
            nodes.reset_connections(1);
        }
        assert_eq!(WARNINGS.swap(0, Ordering::Relaxed), warnings, "{case:?}");
    }
}
