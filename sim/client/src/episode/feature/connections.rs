//! Connections: the first of a new client, and those that replace a failed one.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use leasehold::{Builder, Client, ConnectError, Event, Events};
use tokio::time::{sleep, timeout};

use super::{Checked, DELAY_MS, ROUND_TRIP_MS, ROUNDING_MS, expect, is_about, millis};
use crate::episode::{Failure, LONG_TTL, RECONNECT, Stage};
use crate::monitor::ViolationKind;

/// The delay between two attempts to connect grows to between half of this and all of it.
const LONGEST_BACKOFF_MS: u64 = 1_000;
/// The attempts before it has grown so far.
const QUICK_ATTEMPTS: u64 = 8;

/// How long `connect` waits for the other nodes once a majority is ready, and for that majority.
const GRACE_MS: u64 = 250;
const CONNECT_TIMEOUT_MS: u64 = 3_000;

/// More than a connection and its handshake take.
const HANDSHAKE_MS: u64 = 6 * ROUND_TRIP_MS;

/// The events up to that of a new connection. That one is missing if it has not come within `limit_ms`.
async fn until_up(events: &mut Events, limit_ms: u64) -> Vec<Event> {
    let mut seen = Vec::new();
    let _ = timeout(millis(limit_ms), async {
        while !matches!(seen.last(), Some(Event::NodeUp { .. })) {
            let Some(event) = events.next().await else { return };
            seen.push(event);
        }
    })
    .await;
    seen
}

impl Stage<'_> {
    pub(super) async fn connected(&self, builder: Builder) -> Result<Client, Failure> {
        builder.connect().await.map_err(|error| {
            Failure(ViolationKind::Stuck, format!("a new client cannot connect: {error}"))
        })
    }

    pub(super) async fn reconnect(&mut self) -> Checked {
        let (number, client) = self.any_client();
        let (nodes, node) = (self.monitor.nodes(), self.some_nodes(1, 1)[0]);
        let mut events = client.events();

        // A connection that has worked is replaced at once, however young it is.
        let mut times_ms = Vec::new();
        for _ in 0..2 {
            self.release(self.acquire_at_once(&client.lock(&self.name())).await?).await?;
            events = client.events();
            let began_ms = self.monitor.now_ms();
            nodes.reset_connections(node);
            let seen = until_up(&mut events, HANDSHAKE_MS).await;
            times_ms.push(self.since(began_ms));
            let is_same_server = matches!(
                seen[..],
                [Event::NodeDown { .. }, Event::NodeUp { new_process: false, counts_in: None, .. }]
            );
            expect(is_same_server, ViolationKind::Blame, || {
                format!("client {number} reports a reset of node {node} as {seen:?}")
            })?;
        }
        expect(times_ms[1] <= times_ms[0] + ROUNDING_MS, ViolationKind::Stuck, || {
            format!("client {number} needs {times_ms:?} ms to replace two connections that worked")
        })?;

        // While the node is down, only attempts to connect have a delay: one for each direction.
        let (host, delays) = (self.plan().host_seed(*number), Arc::new(AtomicU64::new(0)));
        let counter = Arc::clone(&delays);
        nodes.set_delay(move |message| {
            counter.fetch_add(
                u64::from((message.host, message.node) == (host, node)),
                Ordering::Relaxed,
            );
            millis(DELAY_MS)
        });
        let down_ms = self.rng.between(2_000, 6_000);
        nodes.stop(node);
        sleep(millis(down_ms)).await;
        let attempts = delays.load(Ordering::Relaxed) / 2;
        expect(
            attempts <= QUICK_ATTEMPTS + 2 * down_ms / LONGEST_BACKOFF_MS,
            ViolationKind::Retries,
            || {
                format!(
                    "client {number} tried {attempts} times in {down_ms} ms to connect to node {node}"
                )
            },
        )?;
        nodes.restart(node, true);
        let seen = until_up(&mut events, LONGEST_BACKOFF_MS + HANDSHAKE_MS).await;
        // The end of the connection and the refusal of new ones are two reasons, and each is reported once.
        let is_restart = matches!(seen[..], [
            Event::NodeDown { .. },
            Event::NodeDown { .. },
            Event::NodeUp { new_process: true, counts_in: Some(wait), .. },
        ] if wait.abs_diff(LONG_TTL) < RECONNECT);
        let is_back = matches!(seen.last(), Some(Event::NodeUp { .. }));
        let kind = if is_back { ViolationKind::Blame } else { ViolationKind::Stuck };
        expect(is_restart, kind, || {
            format!(
                "a second after the restart of node {node}, client {number} has reported {seen:?}"
            )
        })
    }

    pub(super) async fn connect(&mut self) -> Checked {
        let host = self.monitor.spare_host();
        let refusal = async |urls: &[&str]| {
            let endpoints = urls.iter().flat_map(|url| host.endpoint(url));
            Builder::default().nodes(endpoints).connect().await.err()
        };
        let Some(deployment) = &self.plan().deployment else {
            let error = refusal(&["redis://node-0", "redis://node-0:6380"]).await;
            let is_named = matches!(error, Some(ConnectError::DuplicateNode { .. }));
            expect(is_named, ViolationKind::Blame, || {
                format!("one server is listed twice: {error:?}")
            })?;
            return self.connect_during_outage().await;
        };
        if deployment.is_cluster() {
            let error = refusal(&["redis://node-0"]).await.map(|error| error.to_string());
            expect(
                error.as_ref().is_some_and(|it| it.contains("cluster")),
                ViolationKind::Blame,
                || format!("the URL of one server leads to a cluster: {error:?}"),
            )?;
        }
        // A silent Sentinel must not keep a client from asking the next.
        let sentinels = deployment.sentinels();
        if sentinels.len() > 1 {
            host.separate(sentinels.start);
        }
        let url = deployment.url().replacen("://", "://unknown-host,", 1);
        // With the restart guard, it would need most of these Sentinels.
        let builder = Builder::default().nodes(host.endpoint(&url)).restart_guard(false);
        let client = self.connected(builder).await?;
        self.release(self.acquire(self.clients.len(), client.lock(&self.name())).await?).await
    }

    /// A majority of independent nodes suffices, also on a slow network. Without one, `connect` gives up in time.
    async fn connect_during_outage(&mut self) -> Checked {
        let silent = self.some_nodes(0, self.minority() + 1);
        silent.iter().for_each(|node| self.monitor.spare_host().separate(*node));
        let began_ms = self.monitor.now_ms();
        let (result, took_ms) = (self.new_client().connect().await, self.since(began_ms));
        silent.iter().for_each(|node| self.monitor.spare_host().rejoin(*node));
        let is_expected = match (&result, silent.len()) {
            (Ok(_), 0) => took_ms <= HANDSHAKE_MS,
            (Ok(_), count) => {
                count <= self.minority() && (GRACE_MS..=GRACE_MS + HANDSHAKE_MS).contains(&took_ms)
            }
            (Err(ConnectError::Unreachable { ready, .. }), count) => {
                count > self.minority()
                    && *ready == self.plan().nodes - count
                    && is_about(took_ms, CONNECT_TIMEOUT_MS)
            }
            (Err(_), _) => false,
        };
        expect(is_expected, ViolationKind::Stuck, || {
            format!(
                "the nodes {silent:?} are silent, and connect takes {took_ms} ms: {:?}",
                result.err()
            )
        })
    }
}
