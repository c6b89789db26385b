//! Watches the Sentinels of a node, to learn of a new primary while the old one still answers.

use std::convert::Infallible;
use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use redis::{ConnectionAddr, Value};
use tokio::sync::{mpsc, watch};
use tokio::time::{sleep, timeout};

use crate::connect_error::NodeError;
use crate::endpoint::{Discovery, Endpoint, display_address};
use crate::net::connection::BufferedStream;
use crate::net::discovery::{self, next_reply, primary_address, primary_question};
use crate::net::resp;
use crate::protocol::primary::Announcements;

/// The Sentinel that leads a failover names the new primary from `+promoted-slave` on. It publishes
/// `+switch-master` only when the other replicas follow; the other Sentinels do so as soon as they hear.
const CHANNELS: [&str; 2] = ["+promoted-slave", "+switch-master"];

/// How often each Sentinel is asked without a reason, in case a notification is lost.
const POLL_INTERVAL: Duration = Duration::from_millis(600);

/// A connection that has worked is replaced after this time without an answer. So even if the network has
/// dropped it silently, a failover is noticed within a second.
const SILENCE_MAX: Duration = Duration::from_millis(300);

/// A server that refuses many commands causes no more than one question in this time.
const SHORTEST_INTERVAL: Duration = Duration::from_millis(50);

/// The number of a Sentinel, and the address and epoch of the primary unless it gave none.
type News = (usize, Option<(ConnectionAddr, u64)>);

/// One connection to each Sentinel in the URL.
pub(crate) struct Sentinels {
    watchers: Vec<Pin<Box<dyn Future<Output = Infallible> + Send>>>,
    news: mpsc::UnboundedReceiver<News>,
    doubt: watch::Sender<()>,
    pub(crate) announcements: Announcements<ConnectionAddr>,
}

impl Sentinels {
    /// `None` if the node has no Sentinels. `limit` is how long each may take to answer.
    pub(crate) fn of(endpoint: &Endpoint, limit: Duration) -> Option<Sentinels> {
        let Discovery::Sentinel { sentinels, primary, .. } = &endpoint.discovery else {
            return None;
        };
        let (sender, news) = mpsc::unbounded_channel();
        let doubt = watch::Sender::new(());
        let watchers = sentinels.iter().enumerate().map(|(number, address)| {
            let watcher = Watcher {
                endpoint: endpoint.clone(),
                number,
                address: address.clone(),
                primary: primary.clone(),
                limit,
                news: sender.clone(),
                doubt: doubt.subscribe(),
                is_failing: false,
                has_refused: false,
            };
            Box::pin(watcher.run()) as _
        });
        Some(Sentinels {
            watchers: watchers.collect(),
            news,
            doubt,
            announcements: Announcements::default(),
        })
    }

    /// Makes progress without blocking. Returns whether there was news.
    pub(crate) fn poll(&mut self, cx: &mut Context<'_>) -> bool {
        for watcher in &mut self.watchers {
            let Poll::Pending = watcher.as_mut().poll(cx);
        }
        let mut has_news = false;
        while let Ok((sentinel, answer)) = self.news.try_recv() {
            has_news = true;
            match answer {
                Some((address, epoch)) => self.announcements.announced(sentinel, address, epoch),
                None => self.announcements.unreachable(sentinel),
            }
        }
        has_news
    }

    /// Asks all of them soon.
    pub(crate) fn ask_again(&self) {
        self.doubt.send_replace(());
    }
}

/// Keeps asking one Sentinel.
struct Watcher {
    endpoint: Endpoint,
    number: usize,
    address: ConnectionAddr,
    primary: String,
    limit: Duration,
    news: mpsc::UnboundedSender<News>,
    doubt: watch::Receiver<()>,
    /// These two keep a warning from being repeated.
    is_failing: bool,
    has_refused: bool,
}

impl Watcher {
    async fn run(mut self) -> Infallible {
        loop {
            let Err(error) = self.watch().await else { continue };
            let _ = self.news.send((self.number, None));
            if std::mem::replace(&mut self.is_failing, true) {
                sleep(POLL_INTERVAL).await;
            } else {
                let sentinel = display_address(&self.address);
                tracing::warn!(node = self.endpoint.name(), sentinel, %error, "cannot ask a Sentinel");
                sleep(SHORTEST_INTERVAL).await;
            }
        }
    }

    /// Uses one connection until it fails, or until it falls silent, which says nothing about the Sentinel.
    async fn watch(&mut self) -> Result<(), NodeError> {
        let limit = self.limit;
        let mut stream =
            discovery::open_sentinel(&self.endpoint, &self.address, &self.primary, limit).await?;
        let mut answer =
            timeout(limit, self.ask(&mut stream)).await.map_err(|_| NodeError::Silent(limit))?;
        loop {
            let was_notified = answer?;
            if !was_notified {
                self.wait_for_reason(&mut stream).await?;
            }
            match timeout(SILENCE_MAX.min(limit), self.ask(&mut stream)).await {
                Ok(next) => answer = next,
                Err(_) => return Ok(()),
            }
        }
    }

    /// Waits until it is time to ask again.
    async fn wait_for_reason(&mut self, stream: &mut BufferedStream) -> Result<(), NodeError> {
        let doubted = async {
            sleep(SHORTEST_INTERVAL).await;
            self.doubt.changed().await
        };
        tokio::select! {
            biased;
            notification = next_reply(stream) => notification.map(drop),
            _ = timeout(POLL_INTERVAL, doubted) => Ok(()),
        }
    }

    /// Asks for the primary. Returns whether a notification came meanwhile.
    ///
    /// A subscriber cannot ask, so it leaves its channels and joins them again. The Sentinel reads all
    /// these commands at once, and publishes nothing in between.
    async fn ask(&mut self, stream: &mut BufferedStream) -> Result<bool, NodeError> {
        self.doubt.mark_unchanged();
        let out = &mut stream.output;
        CHANNELS.iter().for_each(|channel| resp::unsubscribe(out, channel));
        // In this order, an old address never gets a new epoch.
        redis::cmd("SENTINEL").arg("MASTER").arg(&self.primary).write_packed_command(out);
        primary_question(&self.primary).write_packed_command(out);
        CHANNELS.iter().for_each(|channel| resp::subscribe(out, channel));

        let mut replies = Vec::new();
        let mut was_notified = false;
        while replies.len() < 2 * CHANNELS.len() + 2 {
            let reply = next_reply(stream).await?;
            match reply.as_sequence() {
                Some([Value::BulkString(kind), _, _]) if kind == b"message" => was_notified = true,
                _ => replies.push(reply),
            }
        }
        let address = primary_address(
            &self.endpoint,
            &self.address,
            &self.primary,
            &replies[CHANNELS.len() + 1],
        )?;
        let epoch = config_epoch(&replies[CHANNELS.len()]).unwrap_or(0);
        let _ = self.news.send((self.number, Some((address, epoch))));
        self.is_failing = false;
        if let Some(refusal) = replies.iter().find(|reply| matches!(reply, Value::ServerError(_)))
            && !std::mem::replace(&mut self.has_refused, true)
        {
            tracing::warn!(
                sentinel = display_address(&self.address),
                reply = resp::text(refusal),
                "a failover may be noticed late; permit +sentinel|master +subscribe +unsubscribe &* at this Sentinel"
            );
        }
        Ok(was_notified)
    }
}

/// Reads the epoch from the reply to `SENTINEL MASTER`.
fn config_epoch(reply: &Value) -> Option<u64> {
    let (_, epoch) = reply.as_map_iter()?.find(|(name, _)| resp::text(name) == "config-epoch")?;
    resp::text(epoch).parse().ok()
}
