//! One connection through the proxy. Its requests reach the server in order, so the proxy does nothing that TCP
//! cannot.
//!
//! Most requests pass without waiting for earlier replies. One on a key that may be a lock runs alone, between two
//! probes of that key, and may meet a fault.

mod call;
mod inbox;
mod observe;
mod outlet;
mod recall;
mod scheduled;
mod subjects;
mod wire;

use std::io;
use std::rc::Rc;

use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::task::{JoinHandle, coop, spawn_local};

use super::cron;
use super::node::{Upstream, error_code};
use super::origin::{Asked, Ports, before_reply};
use super::proxy::Proxy;
use super::request::{Received, script_signature};
use crate::guesses::template::mask;
use crate::log::{Call, Event, MS, Micros, Request, SUBSCRIPTIONS};
use crate::scheduler::{Decision, Outage, Point};
use inbox::Inbox;
use recall::Recall;
use subjects::Access;
pub(super) use wire::Wire;

/// A command that may block, and has no reply after so long, does block.
const BLOCKED: Micros = 50 * MS;
/// A server takes about 20 ms to quote a value of this size for `MONITOR`, and serves nobody meanwhile.
const LARGE: usize = 256 << 10;

struct Link {
    proxy: Rc<Proxy>,
    node: usize,
    id: u32,
    inbox: Rc<Inbox>,
    wire: Rc<Wire>,
    outages: watch::Receiver<Option<Outage>>,
    /// When the latest request was sent, if it may block.
    blocked_since: Option<Micros>,
    has_quit: bool,
    ports: Ports,
    /// Whether the present request had arrived before the one before it was taken up, as in a pipeline.
    was_queued: bool,
}

/// The keys of a request.
#[derive(Clone, Default)]
struct Subjects {
    /// As the server names them.
    names: Vec<Vec<u8>>,
    /// What the log is to say about each.
    requests: Vec<Request>,
    /// In a run that logs calls.
    call: Option<Box<Call>>,
}

/// Serves a client until either side ends the connection.
pub(super) async fn serve(proxy: Rc<Proxy>, node: usize, id: u32, client: TcpStream) {
    let Ok(mut upstream) = Upstream::open(&proxy.nodes[node].server.socket()).await else { return };
    let recall = Recall::prepare(&proxy, node, &mut upstream).await;
    // Without it, small messages would wait for each other.
    let _ = client.set_nodelay(true);
    let ports = Ports::of(&client);
    let (reader, writer) = client.into_split();
    let inbox = Rc::new(Inbox::default());
    let reading = spawn_local(inbox::read(Rc::clone(&proxy), Rc::clone(&inbox), reader));
    let wire = Wire::start(Rc::clone(&proxy), node, id, upstream, writer);
    let recalling = recall.map(|recall| spawn_local(recall.follow_suspension(Rc::clone(&wire))));
    let outages = proxy.watch_outages(node);
    proxy.wires.borrow_mut().insert(id, Rc::downgrade(&wire));
    let mut link = Link {
        proxy,
        node,
        id,
        inbox,
        wire,
        outages,
        blocked_since: None,
        has_quit: false,
        ports,
        was_queued: false,
    };
    // An error is the end of the connection, which is all that the client learns.
    let _ = link.serve().await;
    link.proxy.update(|scheduler, _, copy| scheduler.disconnected(copy, id));
    link.proxy.wires.borrow_mut().remove(&id);
    recalling.inspect(JoinHandle::abort);
    link.hold_close().await;
    link.wire.close().await;
    reading.abort();
}

impl Link {
    async fn serve(&mut self) -> io::Result<()> {
        loop {
            self.check_connection()?;
            let next = self.inbox.queue.borrow_mut().pop_front();
            if let Some(received) = next {
                self.has_quit |= received.verb == "QUIT";
                let has_queue = !self.inbox.queue.borrow().is_empty();
                self.handle(received).await?;
                self.was_queued = has_queue;
                coop::consume_budget().await;
            } else if self.inbox.is_closed.get() {
                return Ok(());
            } else {
                self.await_change().await;
            }
        }
    }

    fn outage(&self) -> Option<Outage> {
        self.proxy.outage(self.node)
    }

    /// In a partition, neither side learns that the other has ended the connection.
    async fn hold_close(&mut self) {
        // A silent server still answers what concerns no lock, such as `QUIT`.
        let was_killed = self.wire.has_ended() && !self.has_quit;
        let is_held = |outage| {
            outage == Outage::Isolated || was_killed && matches!(outage, Outage::Silent { .. })
        };
        // An error is the end of the run.
        let _ = self.outages.wait_for(|outage| !outage.is_some_and(is_held)).await;
    }

    fn check_connection(&self) -> io::Result<()> {
        if self.wire.has_ended() || matches!(self.outage(), Some(Outage::Down | Outage::Refuses)) {
            return Err(io::ErrorKind::ConnectionReset.into());
        }
        Ok(())
    }

    async fn await_change(&mut self) {
        tokio::select! {
            () = self.inbox.changed.notified() => {}
            () = self.wire.changed.notified() => {}
            _ = self.outages.changed() => {}
        }
    }

    /// Waits until the server has answered all earlier requests.
    async fn await_turn(&mut self) -> io::Result<()> {
        let blocked_since = self.blocked_since.take();
        while !self.wire.is_idle() {
            self.check_connection()?;
            match blocked_since.filter(|_| self.inbox.is_closed.get()) {
                // A server forgets a blocked client that leaves, and what that has sent since.
                Some(since) if self.proxy.now() > since + BLOCKED => {
                    return Err(io::ErrorKind::ConnectionAborted.into());
                }
                Some(_) => self.proxy.driver.sleep_until(self.proxy.now() + MS).await,
                None => self.await_change().await,
            }
        }
        Ok(())
    }

    async fn handle(&mut self, received: Received) -> io::Result<()> {
        let proxy = Rc::clone(&self.proxy);
        for script in received.scripts() {
            let scripts = &mut proxy.seen.borrow_mut().scripts;
            scripts.entry(script_signature(script)).or_insert_with(|| script.clone());
        }
        // The server would not run it before then, so it is not recorded before.
        if self.blocked_since.is_some() {
            self.await_turn().await?;
        }
        // The request may queue a job, which a worker must not get that has just been suspended.
        while proxy.driver.recalls.get() > 0 {
            proxy.driver.sleep_until(proxy.now() + MS).await;
        }
        let access = self.access(&received).await?;
        let Access { blocks, .. } = access;
        if (blocks || cron::listens(&received)) && proxy.nodes[self.node].idles.take() {
            spawn_local(cron::restore(Rc::clone(&proxy.nodes), self.node));
        }
        let mut subjects = self.subjects(&received, access);
        if proxy.profile.borrow().is_none() {
            self.note_last(&received, &subjects, blocks);
        }
        if proxy.logs_calls.get() {
            proxy.read_output();
            subjects.call = self.call(&received, &subjects).await?.map(Box::new);
        }
        let asked = self.identify(&received, &mut subjects).await;
        let decision = self.ask(Point::Arrival, &received, &mut subjects, &[]).await?;
        if let Some(call) = &subjects.call {
            proxy.record(Event::Call(call.clone()));
        }
        let needs_probes = self.needs_probes(&received, &mut subjects);
        if !needs_probes && decision != Decision::Intercept {
            before_reply(asked).await;
            self.pass(&received, subjects).await?;
            self.blocked_since = blocks.then(|| proxy.now());
            return Ok(());
        }
        proxy.note_start();
        self.await_turn().await?;
        self.wire.hold();
        if decision == Decision::Intercept {
            // Boxed, so that the future of an ordinary request stays small.
            return Box::pin(self.intercept(&received, subjects, needs_probes, asked)).await;
        }
        let recorded = self.observe(&received, subjects).await?;
        before_reply(asked).await;
        self.answer(&recorded);
        Ok(())
    }

    /// Remembers a request that uses a key or waits for a signal, in case the program hangs after it.
    fn note_last(&self, received: &Received, subjects: &Subjects, blocks: bool) {
        let list = received.commands.first().and_then(|words| words.get(1)).filter(|_| blocks);
        let key = subjects.names.first().or(list).map(|key| String::from_utf8_lossy(key));
        let request = match key {
            Some(key) => format!("{} {key:.200}", received.signature),
            None if SUBSCRIPTIONS.contains(&&*received.verb) => received.verb.clone(),
            None => return,
        };
        self.proxy.seen.borrow_mut().note_last(self.proxy.now(), request);
    }

    /// Gives a request its ID if a timeline may show it, and keeps it waiting if its origin is wanted.
    async fn identify(&self, received: &Received, subjects: &mut Subjects) -> Option<Asked> {
        let part = subjects.requests.iter().find_map(|request| request.part);
        let is_logged =
            part.is_some() || subjects.call.is_some() || self.proxy.profile.borrow().is_none();
        let key =
            is_logged.then(|| subjects.requests.first().map(|request| mask(&request.key, '*')))?;
        let id = self.proxy.next_id((
            self.node,
            part.map(|(_, role)| role.text()),
            &received.signature,
            key,
        ));
        subjects.requests.iter_mut().for_each(|request| request.id = Some(id));
        subjects.call.iter_mut().for_each(|call| call.id = Some(id));
        let is_first = !self.was_queued || received.verb == "EXEC";
        let inbox = Rc::clone(&self.inbox);
        self.proxy
            .ask_for_origin(id, self.ports, move || is_first && inbox.queue.borrow().is_empty())
            .await
    }

    /// Records and sends a request that concerns no lock.
    async fn pass(&mut self, received: &Received, subjects: Subjects) -> io::Result<()> {
        if received.verb.starts_with("FLUSH") {
            return self.flush_server(received).await;
        }
        let mut requests = subjects.requests.into_iter();
        let mut recorded = Vec::new();
        if self.proxy.profile.borrow().is_none() {
            for request in requests {
                self.proxy.note_start();
                recorded.push(self.proxy.record(Event::Request(Box::new(request))));
            }
        } else if let Some(Request { is_write: true, signature, key, .. }) = requests.next() {
            self.proxy.record(Event::Write { signature, key });
        }
        let is_large = received.commands.iter().flatten().any(|word| word.len() > LARGE);
        if is_large && !recorded.is_empty() && !self.proxy.tap.is_on() {
            return self.pass_unmonitored(received, recorded).await;
        }
        self.wire.pass(received, recorded);
        Ok(())
    }

    /// Probed requests wait meanwhile, so that the history misses none of them.
    async fn pass_unmonitored(
        &mut self,
        received: &Received,
        recorded: Vec<usize>,
    ) -> io::Result<()> {
        self.await_turn().await?;
        let proxy = Rc::clone(&self.proxy);
        let _no_probes = proxy.nodes[self.node].admin.lock().await;
        if let Some(monitor) = &mut *proxy.monitor.borrow_mut() {
            monitor.suspend(self.node);
        }
        self.wire.pass(received, recorded);
        self.await_turn().await
    }

    async fn flush_server(&mut self, received: &Received) -> io::Result<()> {
        self.await_turn().await?;
        if self.wire.ask(received).await?.as_ref().and_then(error_code).is_none() {
            let database = (received.verb == "FLUSHDB").then_some(received.database);
            self.proxy.record(Event::Flushed { node: self.node, database });
        }
        Ok(())
    }
}
