//! Asks a client with the restart guard whether it would grant a lock now. Only that client can tell how long ago a
//! failover or an eviction was, and whether the witnesses confirm the server.

use leasehold::{Builder, Vote, Votes};
use tracing_subscriber::util::SubscriberInitExt;

use super::checks::{Finding, Settings, finding};
use super::probe::Node;
use crate::report::Level;
use crate::servers::connection::with_option_names;

/// Returns what keeps locks from being granted, and for how many seconds. Call it after the trial has passed.
pub(super) fn check(
    builder: Builder,
    nodes: &[Node],
    settings: &Settings,
) -> Option<(Finding, i64)> {
    let builder = builder.restart_guard(true).max_ttl(settings.restart_guard?);
    let keys = &nodes.iter().find(|node| !node.trial_keys.is_empty())?.trial_keys;
    // Without a subscriber, the library would print the wait too.
    let _silence = tracing_subscriber::fmt().with_writer(std::io::sink).finish().set_default();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().ok()?;
    runtime.block_on(async {
        let client = builder.connect().await.ok()?;
        let mut found = None;
        for key in keys {
            let acquired = client.acquire_within(key, settings.node_timeout * 3).await;
            found = acquired.err().and_then(|error| explain(error.last_votes()?));
            if found.is_some() {
                break;
            }
        }
        // This waits for the releases.
        let _ = client.shutdown().await;
        found
    })
}

fn explain(votes: &Votes) -> Option<(Finding, i64)> {
    let text = with_option_names(&votes.to_string());
    if let Some(wait) = votes.guarded_for() {
        let advice = "wait: the restart guard grants no lock while the server may lack others";
        let wait_s = i64::try_from(wait.as_millis().div_ceil(1_000)).unwrap_or(i64::MAX);
        return Some((finding(Level::Note, "tenure", text, advice), wait_s));
    }
    let advice = "locks need a majority of the Sentinels, or of the primaries of a cluster";
    let is_unwitnessed = votes.iter().any(|(_, vote)| matches!(vote, Vote::Unwitnessed { .. }));
    is_unwitnessed.then(|| (finding(Level::Error, "witnesses", text, advice), 0))
}
