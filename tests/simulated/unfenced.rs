//! A lock without a fencing token does not pretend to have one.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use leasehold::Client;
use leasehold::testing::Nodes;
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Level, Metadata, Subscriber};

/// Counts warnings.
#[derive(Default)]
struct Warnings(AtomicUsize);

impl Subscriber for Warnings {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        *metadata.level() == Level::WARN
    }
    fn event(&self, _: &Event<'_>) {
        self.0.fetch_add(1, Ordering::Relaxed);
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
async fn a_missing_token_is_none_or_a_warning() {
    let nodes = Nodes::start(3);
    let client = Client::connect(&nodes).await.unwrap();
    let plain = client.acquire("plain").await.unwrap();
    let fenced = client.lock("fenced").fenced().acquire().await.unwrap();
    // With only one subscriber, tracing caches "disabled" if another test reaches the warning first.
    let _second = tracing::Dispatch::new(Warnings::default());
    let warnings = Arc::new(Warnings::default());
    tracing::subscriber::with_default(Arc::clone(&warnings), || {
        assert_eq!(fenced.try_fencing_token(), Some(fenced.fencing_token()));
        assert_eq!(plain.try_fencing_token(), None);
        assert_eq!(warnings.0.load(Ordering::Relaxed), 0);
        assert_eq!(plain.fencing_token(), 0);
        assert_eq!(warnings.0.load(Ordering::Relaxed), 1);
    });
}
