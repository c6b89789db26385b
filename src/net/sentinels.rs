//! Watches the Sentinels of a node, to learn of a new primary while the old one still answers. They are also its
//! [witnesses](crate::protocol::tenure).

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use redis::{ConnectionAddr, Value};
use tokio::sync::{mpsc, watch};
use tokio::time::{sleep, timeout};

use crate::clock::Clock;
use crate::connect_error::NodeError;
use crate::endpoint::{Discovery, Endpoint, display_address};
use crate::net::connection::BufferedStream;
use crate::net::discovery::{self, next_reply, primary_address, primary_question};
use crate::net::resp;
use crate::protocol::primary::Announcements;
use crate::protocol::tenure::mutants::Mutated;
use crate::protocol::tenure::{Confirmation, Naming, Rule, TERM};
use crate::protocol::{Instant, Micros};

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

/// The number of a Sentinel, and unless it gave no answer, the address and epoch of the primary and its testimony.
type News = (usize, Option<(ConnectionAddr, u64, Testimony)>);

/// What one Sentinel has said as a witness.
#[derive(Clone)]
struct Testimony {
    /// The Sentinel's `MYID`, because two addresses may lead to one Sentinel. If it refuses that command, its address.
    id: String,
    /// The server that it names. During a failover, the leader names the old one here for longer than in its
    /// announcements.
    server: String,
    naming: Naming<Micros>,
    /// How many Sentinels it knows of, with itself.
    sentinels: usize,
}

/// One connection to each Sentinel in the URL.
pub(crate) struct Sentinels {
    watchers: Vec<Pin<Box<dyn Future<Output = Infallible> + Send>>>,
    news: mpsc::UnboundedReceiver<News>,
    doubt: watch::Sender<()>,
    pub(crate) announcements: Announcements<ConnectionAddr>,
    /// The address of each Sentinel in the URL, and its latest testimony.
    testimonies: Vec<(String, Option<Testimony>)>,
    /// The numbers of the Sentinels that have neither answered nor failed yet.
    unheard: BTreeSet<usize>,
    /// The number of all Sentinels. It never shrinks, because one that has been reset knows of no others.
    witnesses: usize,
}

impl Sentinels {
    /// `None` if the node has no Sentinels. `limit` is how long each may take to answer.
    pub(crate) fn of(endpoint: &Endpoint, limit: Duration, clock: &Clock) -> Option<Sentinels> {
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
                clock: clock.clone(),
                testimony: None,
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
            testimonies: sentinels.iter().map(|it| (display_address(it), None)).collect(),
            unheard: (0..sentinels.len()).collect(),
            witnesses: sentinels.len(),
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
            self.unheard.remove(&sentinel);
            match answer {
                Some((address, epoch, testimony)) => {
                    self.announcements.announced(sentinel, address, epoch);
                    self.witnesses = self.witnesses.max(testimony.sentinels);
                    self.testimonies[sentinel].1 = Some(testimony);
                }
                None => self.announcements.unreachable(sentinel),
            }
        }
        has_news
    }

    /// Whether a majority of the Sentinels names `server`, and since when.
    pub(crate) fn confirmation(
        &self,
        rule: &Mutated,
        server: &str,
        now: Micros,
    ) -> Option<Confirmation<Micros>> {
        let testimonies = self.testimonies.iter().filter_map(|(_, testimony)| testimony.as_ref());
        let mut naming: Vec<&Testimony> = testimonies.filter(|it| it.server == server).collect();
        naming.sort_unstable_by_key(|it| (&it.id, std::cmp::Reverse(it.naming.asked_at)));
        naming.dedup_by_key(|it| &it.id);
        let mut namings = Vec::from_iter(naming.iter().map(|it| it.naming));
        rule.confirmation(&mut namings, self.witnesses, now)
    }

    /// Why there is no [confirmation](Self::confirmation), and what to do.
    pub(crate) fn doubt(&self, rule: &Rule, server: &str, now: Micros) -> String {
        let mut problems = Vec::new();
        let mut ids = Vec::new();
        for (address, testimony) in &self.testimonies {
            match testimony.as_ref().filter(|it| now.since(it.naming.asked_at) < rule.lasts) {
                None => problems.push(format!("{address} does not answer")),
                Some(it) if it.server != server => {
                    problems.push(format!("{address} names {}", it.server))
                }
                Some(it) if ids.contains(&&it.id) => {
                    problems.push(format!("{address} is listed twice"))
                }
                Some(it) => ids.push(&it.id),
            }
        }
        if let missing @ 1.. = self.witnesses - self.testimonies.len() {
            problems.push(format!("the URL lacks {missing}"));
        }
        format!(
            "no majority of the {} Sentinels names {server}: {}; list each of them in the URL, and keep most of \
             them running",
            self.witnesses,
            problems.join(", ")
        )
    }

    /// Whether the first question to some Sentinel is still open.
    pub(crate) fn is_starting(&self) -> bool {
        !self.unheard.is_empty()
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
    clock: Clock,
    /// This Sentinel's latest testimony.
    testimony: Option<Testimony>,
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
        redis::cmd("SENTINEL").arg("MYID").write_packed_command(&mut stream.output);
        let reply = timeout(limit, next_reply(&mut stream)).await;
        let reply = reply.map_err(|_| NodeError::Silent(limit))??;
        let has_id = matches!(reply, Value::BulkString(_));
        let id = if has_id { resp::text(&reply) } else { display_address(&self.address) };
        let mut answer = timeout(limit, self.ask(&mut stream, &id))
            .await
            .map_err(|_| NodeError::Silent(limit))?;
        loop {
            let was_notified = answer?;
            if !was_notified {
                self.wait_for_reason(&mut stream).await?;
            }
            match timeout(SILENCE_MAX.min(limit), self.ask(&mut stream, &id)).await {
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
    async fn ask(&mut self, stream: &mut BufferedStream, id: &str) -> Result<bool, NodeError> {
        let asked_at = self.clock.now();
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
        let state = &replies[CHANNELS.len()];
        let epoch = field(state, "config-epoch").unwrap_or(0);
        let testimony = self.testify(id, state, &address, asked_at);
        let _ = self.news.send((self.number, Some((address, epoch, testimony))));
        self.is_failing = false;
        if let Some(refusal) = replies.iter().find(|reply| matches!(reply, Value::ServerError(_)))
            && !std::mem::replace(&mut self.has_refused, true)
        {
            tracing::warn!(
                sentinel = display_address(&self.address),
                reply = resp::text(refusal),
                "a failover may be noticed late, and each new client waits for its first lock; permit +sentinel|master +subscribe +unsubscribe &* at this Sentinel"
            );
        }
        Ok(was_notified)
    }

    /// `state` is the reply to `SENTINEL MASTER`, which has just arrived. If that was refused, the Sentinel has only
    /// `announced` an address, and the client knows no more than for how long it has heard that one itself.
    fn testify(
        &mut self,
        id: &str,
        state: &Value,
        announced: &ConnectionAddr,
        asked_at: Micros,
    ) -> Testimony {
        let now = self.clock.now();
        let monitored = field::<String>(state, "ip").zip(field(state, "port"));
        let monitored = monitored
            .map(|(host, port)| self.endpoint.address_map.resolve(&self.address, &host, port));
        let server = display_address(monitored.as_ref().unwrap_or(announced));
        let since = match field::<i64>(state, "role-reported-time") {
            Some(ms) if field::<String>(state, "role-reported").as_deref() == Some("master") => {
                // The Sentinel subtracts two times that are both rounded down.
                now.plus(-ms.saturating_sub(1).max(0).saturating_mul(1_000))
            }
            Some(_) => now,
            None => {
                let continues =
                    |it: &&Testimony| it.server == server && now.since(it.naming.asked_at) < TERM;
                self.testimony.as_ref().filter(continues).map_or(now, |it| it.naming.since)
            }
        };
        let sentinels = field::<usize>(state, "num-other-sentinels").unwrap_or(0).saturating_add(1);
        let naming = Naming { since, asked_at };
        self.testimony.insert(Testimony { id: id.to_owned(), server, naming, sentinels }).clone()
    }
}

/// A field in the reply to `SENTINEL MASTER`.
fn field<T: std::str::FromStr>(reply: &Value, wanted: &str) -> Option<T> {
    let (_, value) = reply.as_map_iter()?.find(|(name, _)| resp::text(name) == wanted)?;
    resp::text(value).parse().ok()
}
