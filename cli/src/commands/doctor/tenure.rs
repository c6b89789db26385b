//! Asks a client with the restart guard whether it would grant a lock now. Only that client can tell how long ago a
//! failover or an eviction was, and whether the witnesses confirm the server.

use std::time::Duration;

use leasehold::{Builder, Client};
use tokio::time::sleep;
use tracing_subscriber::util::SubscriberInitExt;

use super::checks::{Finding, Settings, finding};
use super::probe::Node;
use super::trial::patience;
use crate::report::Level;
use crate::servers::connection::with_shell_remedy;

const ASK_EVERY: Duration = Duration::from_millis(50);

/// A note on why new locks must wait, and for how many seconds.
type Wait = (Finding, i64);

/// Call this after the trial has passed. The error says why no lock is granted, however long a client waits.
///
/// Unless `are_servers_old`, other findings explain the wait, and only the witnesses are asked.
pub(super) fn check(
    builder: Builder,
    nodes: &[Node],
    settings: &Settings,
    are_servers_old: bool,
) -> Result<Option<Wait>, Finding> {
    let Some(max_ttl) = settings.restart_guard else { return Ok(None) };
    let builder = builder.restart_guard(true).max_ttl(max_ttl);
    let located = nodes.iter().find(|node| !node.trial_keys.is_empty());
    let keys = located.filter(|_| are_servers_old).map_or(&[][..], |node| &node.trial_keys);
    // Without a subscriber, the library would print the wait too.
    let _silence = tracing_subscriber::fmt().with_writer(std::io::sink).finish().set_default();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(|error| failed(&error))?.block_on(async {
        let client = builder.connect().await.map_err(|error| failed(&error))?;
        let result = match witnesses(&client, patience(settings)).await {
            Ok(()) => wait_for_locks(&client, keys, settings).await,
            Err(error) => Err(error),
        };
        // This waits for the releases.
        let _ = client.shutdown().await;
        result
    })
}

/// Fails unless the witnesses confirm every server within this time.
async fn witnesses(client: &Client, patience: Duration) -> Result<(), Finding> {
    let mut waited = Duration::ZERO;
    loop {
        let doubts = client.unconfirmed_servers().await;
        let doubts = doubts.ok_or_else(|| failed(&"the client has ended"))?;
        if doubts.is_empty() {
            return Ok(());
        }
        if waited >= patience {
            let advice = "locks need a majority of the Sentinels, or of the primaries of a cluster";
            return Err(finding(Level::Error, "witnesses", doubts.join("; "), advice));
        }
        sleep(ASK_EVERY).await;
        waited += ASK_EVERY;
    }
}

async fn wait_for_locks(
    client: &Client,
    keys: &[String],
    settings: &Settings,
) -> Result<Option<Wait>, Finding> {
    for key in keys {
        // The first call is short, because it sits out a wait for tenure.
        for time in [settings.node_timeout * 3, patience(settings)] {
            let Err(error) = client.acquire_within(key, time).await else { break };
            if let Some(votes) = error.last_votes()
                && let Some(wait) = votes.guarded_for()
            {
                let advice =
                    "wait: the restart guard grants no lock while the server may lack others";
                let note = finding(Level::Note, "tenure", with_shell_remedy(votes), advice);
                let wait_s = i64::try_from(wait.as_millis().div_ceil(1_000)).unwrap_or(i64::MAX);
                return Ok(Some((note, wait_s)));
            }
            if time == patience(settings) {
                return Err(failed(&error));
            }
        }
    }
    Ok(None)
}

fn failed(error: &impl ToString) -> Finding {
    let text =
        format!("a client with the restart guard gets no lock: {}", with_shell_remedy(error));
    finding(Level::Error, "tenure", text, "remove this cause; clients have the guard by default")
}
