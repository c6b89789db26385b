//! One connection through the proxy. Its requests run in order, one at a time, so the proxy does
//! nothing that TCP cannot.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::io;
use std::rc::Rc;

use leasehold_history::words::key_name;
use leasehold_rig::proxy::resp::{Message, is_push};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::sync::Notify;

use super::node::{Node, Outage, Probe, Upstream, error_code};
use super::request::{Reader, Received, script_keys, script_signature, upper};
use super::run::Run;
use crate::trace::{Effect, Event, MS, Micros, Request, Stored};

/// Further keys of a request are not probed.
const MAX_KEYS: usize = 64;
/// What each request of a copy with [`Lag`](crate::Fault::Lag) takes: less than any usual timeout.
const LAG: Micros = 150 * MS;

/// Requests that have arrived and wait for their turn.
#[derive(Default)]
pub(super) struct Inbox {
    pub(super) queue: RefCell<VecDeque<Received>>,
    /// Whether the client has closed the connection.
    pub(super) is_closed: Cell<bool>,
    changed: Notify,
}

pub(super) struct Link {
    pub(super) run: Rc<Run>,
    pub(super) node: usize,
    pub(super) id: u32,
    pub(super) inbox: Rc<Inbox>,
    pub(super) upstream: Upstream,
    client: OwnedWriteHalf,
    is_subscriber: bool,
    /// Messages that came before the reply to the current request, and that reply.
    outbox: Vec<u8>,
}

/// A key of a request: as the server names it, and its entry in the trace.
pub(super) type Subject = (Vec<u8>, Request);

/// Serves a client until either side ends the connection.
pub(super) async fn serve(run: Rc<Run>, node: usize, id: u32, client: TcpStream) {
    let Ok(upstream) = Upstream::open(&run.nodes[node].server.socket()).await else { return };
    // Without it, small messages would wait for each other.
    let _ = client.set_nodelay(true);
    let (reader, client) = client.into_split();
    let inbox = Rc::new(Inbox::default());
    let reading = tokio::task::spawn_local(read(Rc::clone(&run), Rc::clone(&inbox), reader));
    let mut link =
        Link { run, node, id, inbox, upstream, client, is_subscriber: false, outbox: Vec::new() };
    // An error is the end of the connection, which is all that the client learns.
    let _ = link.serve().await;
    reading.abort();
}

/// Reads ahead, to see what waits behind a request that is held.
async fn read(run: Rc<Run>, inbox: Rc<Inbox>, mut client: OwnedReadHalf) {
    let mut reader = Reader::default();
    let mut bytes = vec![0; 1 << 14];
    'connection: while let Ok(length @ 1..) = client.read(&mut bytes).await {
        reader.push(&bytes[..length]);
        while let Some(next) = reader.next(run.now()).transpose() {
            let expected =
                next.as_ref().map_or_else(|deployment| Some(*deployment), Received::expects);
            if let Some(deployment) = expected {
                run.record(Event::Expects(deployment));
            }
            let Ok(received) = next else { break 'connection };
            inbox.queue.borrow_mut().push_back(received);
        }
        inbox.changed.notify_one();
    }
    inbox.is_closed.set(true);
    inbox.changed.notify_one();
}

impl Link {
    async fn serve(&mut self) -> io::Result<()> {
        let mut outages = self.run.outages[self.node].subscribe();
        while !matches!(self.outage(), Some(Outage::Down | Outage::Refuses)) {
            let next = self.inbox.queue.borrow_mut().pop_front();
            if let Some(received) = next {
                self.handle(received).await?;
            } else if self.inbox.is_closed.get() {
                break;
            } else {
                tokio::select! {
                    () = self.inbox.changed.notified() => {}
                    _ = outages.changed() => {}
                    pushed = self.upstream.receive() => {
                        // A silent server tells nobody that a key has expired.
                        if self.outage() != Some(Outage::Silent) || self.run.has_data(self.node) && !self.run.is_blind() {
                            self.outbox.extend(pushed?.bytes);
                        } else {
                            pushed?;
                        }
                    }
                }
                self.flush().await;
            }
        }
        Ok(())
    }

    pub(super) fn outage(&self) -> Option<Outage> {
        self.run.outage(self.node)
    }

    /// Requests that have arrived still run after the client has gone, so an error is ignored.
    pub(super) async fn flush(&mut self) {
        let _ = self.client.write_all(&std::mem::take(&mut self.outbox)).await;
    }

    pub(super) fn reply(&mut self, bytes: &[u8]) {
        self.outbox.extend(bytes);
    }

    async fn handle(&mut self, received: Received) -> io::Result<()> {
        for script in received.scripts() {
            self.run.state.borrow_mut().scripts.insert(script_signature(script), script.clone());
        }
        let run = Rc::clone(&self.run);
        if let Some(play) = run.play.as_ref().filter(|_| run.is_blind()) {
            run.await_admission().await;
            if self.outage() == Some(Outage::Silent) {
                self.stay_silent(play).await?;
                return Err(io::ErrorKind::ConnectionReset.into());
            }
        }
        if received.verb.ends_with("SUBSCRIBE") {
            // Its replies are pushes.
            self.is_subscriber = true;
            self.run.tap.sends(self, &received);
            return self.upstream.send(&received.bytes).await;
        }
        let mut subjects = self.subjects(&received).await?;
        if subjects.iter().any(|(_, request)| run.needs_admission(request)) {
            run.await_admission().await;
        }
        if !subjects.is_empty() && run.state.borrow().lags {
            run.sleep_until(run.now() + LAG).await;
        }
        if self.run.play.is_some() {
            let first = subjects
                .first()
                .filter(|(_, first)| first.is_write)
                .map(|(_, first)| first.key.clone());
            subjects.retain(|(_, request)| request.part.is_some());
            if !subjects.is_empty() {
                self.run.note_start();
                return self.on_lock(&received, subjects).await;
            }
            if let Some(key) = first {
                self.run.activity(Event::Write { signature: received.signature.clone(), key });
            }
        }
        if subjects.is_empty() {
            let is_done = error_code(&self.execute(&received).await?).is_none();
            if is_done && received.verb.starts_with("FLUSH") {
                let database = (received.verb == "FLUSHDB").then_some(received.database);
                self.run.record(Event::Flushed { node: self.node, database });
            }
            self.flush().await;
        } else {
            self.run.note_start();
            let recorded = self.observe(&run.nodes[self.node], &received, subjects).await?;
            self.answer(&recorded).await;
        }
        Ok(())
    }

    /// Whether a request writes, and its keys.
    async fn keys(&self, received: &[Vec<Vec<u8>>]) -> io::Result<(bool, Vec<Vec<u8>>)> {
        let mut keys: Vec<Vec<u8>> = Vec::new();
        let mut is_write = false;
        for words in received {
            let name = upper(&words[0]);
            let known = self.run.state.borrow().verbs.get(&name).copied();
            let verb = match known {
                Some(verb) => verb,
                None => self.run.nodes[self.node].admin.lock().await.describe(&name).await?,
            };
            self.run.state.borrow_mut().verbs.insert(name, verb);
            is_write |= verb.is_write || script_keys(words).is_some();
            for key in script_keys(words).unwrap_or_default().iter().chain(verb.keys(words)) {
                if keys.len() < MAX_KEYS && !keys.contains(key) {
                    keys.push(key.clone());
                }
            }
        }
        Ok((is_write, keys))
    }

    async fn subjects(&self, received: &Received) -> io::Result<Vec<Subject>> {
        let (is_write, mut keys) = self.keys(&received.commands).await?;
        let state = &mut *self.run.state.borrow_mut();
        let key_of = |name: &[u8]| key_name(&String::from_utf8_lossy(name), received.database);
        if is_write && keys.is_empty() {
            // Some scripts get their key as an ordinary argument.
            keys.extend(
                received
                    .arguments()
                    .find(|word| state.tokens.has_key(&key_of(word)))
                    .map(<[u8]>::to_vec),
            );
        }
        let mut subjects = Vec::new();
        for (position, name) in keys.into_iter().enumerate() {
            let key = key_of(&name);
            let mut request = Request {
                node: self.node,
                database: received.database,
                position,
                signature: received.signature.clone(),
                hint: received.hint(&state.scripts),
                is_write,
                is_conditional: received.is_conditional,
                needs_cache: received.needs_cache(),
                token: state.tokens.presented(&key, received.arguments(), &[]),
                arrived: received.arrived,
                key,
                ..Request::default()
            };
            if let Some(play) = &self.run.play {
                let known = state.locks.get(&request.key).copied();
                if let Some(lock) = known
                    .or_else(|| play.profile.lock_acquired_by(&request.key, &request.signature))
                {
                    state.locks.insert(request.key.clone(), lock);
                    request.part =
                        Some((lock, state.ledger.role(&play.profile.locks[lock], &request)));
                }
            }
            subjects.push((name, request));
        }
        Ok(subjects)
    }

    /// Runs a request, and keeps its reply in the outbox.
    async fn execute(&mut self, received: &Received) -> io::Result<Message> {
        let number = self.run.tap.sends(self, received);
        self.upstream.send(&received.bytes).await?;
        loop {
            let message = self.upstream.receive().await?;
            self.outbox.extend(&message.bytes);
            if !is_push(&message.value, self.is_subscriber) {
                self.run.tap.replied(number, &message.bytes, false);
                return Ok(message);
            }
        }
    }

    /// Runs a request between two probes of its keys. Returns the indices of its events.
    pub(super) async fn observe(
        &mut self,
        node: &Node,
        received: &Received,
        subjects: Vec<Subject>,
    ) -> io::Result<Vec<usize>> {
        let mut admin = node.admin.lock().await;
        let names: Vec<&[u8]> = subjects.iter().map(|(name, _)| name.as_slice()).collect();
        let dumps = self.run.play.is_none() && received.is_conditional;
        let before = admin.probe(Probe::Before, received.database, &names, false).await?;
        let reply = self.execute(received).await?;
        if let Some(monitor) = &mut *self.run.monitor.borrow_mut() {
            monitor.reply(self.node, self.id, received, &reply.value);
        }
        let error = error_code(&reply);
        let after = admin.probe(Probe::After, received.database, &names, dumps).await?;
        let now = self.run.now();
        let mut recorded = Vec::new();
        for (((_, mut request), before), after) in subjects.into_iter().zip(before).zip(after) {
            request.before = before.map(|probed| self.run.stored(&request.key, &probed));
            request.after = after.as_ref().map(|probed| self.run.stored(&request.key, probed));
            if let (Some(before), Some(stored)) = (&request.before, &mut request.after)
                && after.as_ref().is_some_and(|probed| !probed.is_exact)
                && (before.expires - stored.expires).abs() <= 2 * MS
            {
                stored.expires = before.expires;
            }
            // The key may have expired between the probes.
            let has_expired = |before: &Stored| before.expires <= now;
            if matches!(request.effect(), Effect::Removed | Effect::Replaced)
                && request.before.as_ref().is_some_and(has_expired)
            {
                request.before = None;
            }
            let changed: Vec<_> = request.added().collect();
            let changed = if changed.is_empty() { request.removed().collect() } else { changed };
            request.token = self.run.state.borrow().tokens.presented(
                &request.key,
                received.arguments(),
                &changed,
            );
            if request.before.is_none() {
                request.dump = after.map(|probed| probed.dump).unwrap_or_default();
            }
            request.is_abandoned |= self.inbox.is_closed.get();
            request.error.clone_from(&error);
            recorded.push(self.run.record(Event::Request(Box::new(request))));
        }
        Ok(recorded)
    }

    /// Sends the reply to the request with these events.
    pub(super) async fn answer(&mut self, recorded: &[usize]) {
        let now = self.run.now();
        self.run.amend(recorded, |request| request.replied = request.replied.or(Some(now)));
        self.flush().await;
    }
}
