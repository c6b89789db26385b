//! Acquires, renews and releases a lock with the real client, on a key that nobody else uses.

use std::time::Duration;

use leasehold::conformance::key_pattern;
use leasehold::{AcquireError, Builder, Client, ReleaseError, Vote};
use leasehold_protocol::quorum;
use serde::Serialize;

use super::checks::{Finding, Settings, finding, is_about_key, permit};
use super::probe::Node;
use crate::report::Level;
use crate::servers::connection::with_shell_remedy;

/// One slow answer is no verdict: clients try again, too.
const ATTEMPTS: u32 = 3;

/// Denied attempts are repeated for at least this time.
const PATIENCE: Duration = Duration::from_secs(3);

/// How the trial ended.
#[derive(Debug, Serialize)]
#[serde(tag = "outcome", content = "reason", rename_all = "lowercase")]
pub(super) enum Trial {
    Passed,
    Failed(String),
    /// The user may not access the key of the trial, but perhaps others.
    Forbidden(String),
    /// Other findings say why it would fail, or would leave its key behind.
    Skipped,
}

impl Trial {
    /// In a cluster, this takes a lock on each shard.
    pub(super) fn run(
        builder: Builder,
        nodes: &[Node],
        findings: &[Finding],
        settings: &Settings,
    ) -> Trial {
        let lacks_majority = !has_majority(nodes, is_usable);
        let mut errors = findings.iter().filter(|it| it.level == Level::Error);
        let is_prevented = errors.any(|it| {
            lacks_majority || matches!(it.check, "distinct" | "mode" | "permissions" | "refused")
        });
        let located = nodes.iter().find(|node| !node.trial_keys.is_empty());
        let Some(node) = located.filter(|_| !is_prevented) else { return Trial::Skipped };
        match tokio::runtime::Builder::new_current_thread().enable_all().build() {
            Ok(runtime) => runtime
                .block_on(try_keys(builder, &node.trial_keys, patience(settings)))
                .err()
                .unwrap_or(Trial::Passed),
            Err(error) => failed("start", &error),
        }
    }

    /// `has_prefix` is whether the user has chosen the beginning of the key, and `name` is the key
    /// up to its random part.
    pub(super) fn finding(&self, nodes: &[Node], name: &str, has_prefix: bool) -> Option<Finding> {
        match self {
            Trial::Passed | Trial::Skipped => None,
            Trial::Failed(text) => {
                let advice = "remove this cause, or pass the settings of your clients: --replicas, \
                              --node-timeout, --connect-timeout";
                Some(finding(Level::Error, "lock", text, advice))
            }
            Trial::Forbidden(text) => {
                let level = if has_prefix { Level::Error } else { Level::Warning };
                let advice = format!(
                    "permit the keys of the trial: {}; or, if the user may access all keys with \
                     some beginning, pass that as --prefix",
                    permit(nodes.first()?, key_pattern(name) + ":*")
                );
                Some(finding(level, "lock", text, advice))
            }
        }
    }

    /// Whether the lock could have had a fencing token. `None` if there was no lock.
    pub(super) fn fencing_works(&self, nodes: &[Node]) -> Option<bool> {
        let counts = |node: &Node| is_usable(node) && node.fencing_error.is_none();
        matches!(self, Trial::Passed).then(|| has_majority(nodes, counts))
    }
}

/// For how long denied attempts are repeated.
pub(super) fn patience(settings: &Settings) -> Duration {
    PATIENCE.max(settings.node_timeout.saturating_mul(ATTEMPTS))
}

fn is_usable(node: &Node) -> bool {
    node.error.is_none() && node.hello.is_some()
}

/// A cluster passes the test if all its shards do.
fn has_majority(nodes: &[Node], test: fn(&Node) -> bool) -> bool {
    let majority = quorum(u8::try_from(nodes.len()).unwrap_or(u8::MAX));
    nodes.iter().filter(|node| node.shards().all(test)).count() >= usize::from(majority)
}

async fn try_keys(builder: Builder, keys: &[String], patience: Duration) -> Result<(), Trial> {
    let connected = builder.release_within(patience).connect().await;
    let client = connected.map_err(|error| failed("connect", &error))?;
    let mut result = Ok(());
    for key in keys {
        result = try_key(&client, key, patience).await;
        if result.is_err() {
            break;
        }
    }
    // This waits for the release at all nodes. One that does not answer has a finding of its own.
    let _ = client.shutdown().await;
    result
}

async fn try_key(client: &Client, key: &str, patience: Duration) -> Result<(), Trial> {
    let guard = client.acquire_within(key, patience).await.map_err(|error| denied(key, &error))?;
    let mut renewed = guard.extend().await;
    for _ in 1..ATTEMPTS {
        if renewed.is_err() {
            renewed = guard.extend().await;
        }
    }
    renewed.map_err(|error| failed("renew a lock", &error))?;
    let not_released = |error: ReleaseError| failed("release a lock", &error);
    guard.release().await.map_err(not_released)?;
    // Only the next attempt shows that the key is gone: the user may not be allowed to read it.
    match client.try_acquire(key).await {
        Ok(guard) => guard.release().await.map(drop).map_err(not_released),
        Err(AcquireError::Taken { .. }) => {
            Err(failed("release a lock", &format!("{key:?} stays locked until its TTL ends")))
        }
        Err(_) => Ok(()),
    }
}

fn denied(key: &str, error: &AcquireError) -> Trial {
    let mut votes = error.last_votes().into_iter().flat_map(|votes| votes.iter());
    if votes.any(|(_, vote)| matches!(vote, Vote::Refused { reply } if is_about_key(reply))) {
        return Trial::Forbidden(format!("no lock was tried: the user may not access {key:?}"));
    }
    failed("acquire a lock", error)
}

fn failed(step: &str, error: &impl ToString) -> Trial {
    Trial::Failed(format!("the client could not {step}: {}", with_shell_remedy(error)))
}
