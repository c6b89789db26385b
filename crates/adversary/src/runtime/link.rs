//! One connection through the proxy. Its requests reach the server in order, so the proxy does nothing that TCP
//! cannot.
//!
//! Most requests pass without waiting for earlier replies. One on a key that may be a lock runs alone, between two
//! probes of that key, and may meet a fault.

mod inbox;
mod observe;
mod outlet;
mod subjects;
mod wire;

use std::io;
use std::rc::Rc;

use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::task::{coop, spawn_local};

use super::node::{Outage, Upstream, error_code};
use super::request::{Received, script_signature};
use super::run::Run;
use crate::log::{Event, MS, Micros, Request};
use inbox::Inbox;
use wire::Wire;

/// What each round trip of a copy with [`Lag`](crate::Fault::Lag) takes: less than any usual timeout.
const LAG: Micros = 150 * MS;
/// A command that may block, and has no reply after so long, does block.
const BLOCKED: Micros = 50 * MS;
/// A server takes about 20 ms to quote a value of this size for `MONITOR`, and serves nobody meanwhile.
const LARGE: usize = 256 << 10;

pub(super) struct Link {
    pub(super) run: Rc<Run>,
    pub(super) node: usize,
    pub(super) id: u32,
    pub(super) inbox: Rc<Inbox>,
    pub(super) wire: Rc<Wire>,
    outages: watch::Receiver<Option<Outage>>,
    /// When the latest request was sent, if it may block.
    blocked_since: Option<Micros>,
    /// When the latest lag began. The requests that had arrived by then have shared it.
    lagged: Micros,
}

/// A key of a request: as the server names it, and its entry in the log.
pub(super) type Subject = (Vec<u8>, Request);

/// Serves a client until either side ends the connection.
pub(super) async fn serve(run: Rc<Run>, node: usize, id: u32, client: TcpStream) {
    let Ok(upstream) = Upstream::open(&run.nodes[node].server.socket()).await else { return };
    // Without it, small messages would wait for each other.
    let _ = client.set_nodelay(true);
    let (reader, writer) = client.into_split();
    let inbox = Rc::new(Inbox::default());
    let reading = spawn_local(inbox::read(Rc::clone(&run), Rc::clone(&inbox), reader));
    let wire = Wire::start(Rc::clone(&run), node, id, upstream, writer);
    let outages = run.outages[node].subscribe();
    let mut link = Link { run, node, id, inbox, wire, outages, blocked_since: None, lagged: 0 };
    // An error is the end of the connection, which is all that the client learns.
    let _ = link.serve().await;
    link.wire.close().await;
    reading.abort();
}

impl Link {
    async fn serve(&mut self) -> io::Result<()> {
        loop {
            self.check_connection()?;
            let next = self.inbox.queue.borrow_mut().pop_front();
            if let Some(received) = next {
                self.handle(received).await?;
                coop::consume_budget().await;
            } else if self.inbox.is_closed.get() {
                return Ok(());
            } else {
                self.await_change().await;
            }
        }
    }

    pub(super) fn outage(&self) -> Option<Outage> {
        self.run.outage(self.node)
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
                Some(since) if self.run.now() > since + BLOCKED => {
                    return Err(io::ErrorKind::ConnectionAborted.into());
                }
                Some(_) => self.run.sleep_until(self.run.now() + MS).await,
                None => self.await_change().await,
            }
        }
        Ok(())
    }

    async fn handle(&mut self, received: Received) -> io::Result<()> {
        let run = Rc::clone(&self.run);
        for script in received.scripts() {
            let scripts = &mut run.state.borrow_mut().scripts;
            scripts.entry(script_signature(script)).or_insert_with(|| script.clone());
        }
        // The server would not run it before then, so it is not recorded before.
        if self.blocked_since.is_some() {
            self.await_turn().await?;
        }
        if let Some(play) = run.play.as_ref().filter(|_| run.is_blind()) {
            run.await_admission().await;
            if self.outage() == Some(Outage::Silent) {
                self.stay_silent(play).await?;
                return Err(io::ErrorKind::ConnectionReset.into());
            }
        }
        let access = self.access(&received).await?;
        let blocks = access.blocks;
        let mut subjects = self.subjects(&received, access);
        if subjects.iter().any(|(_, request)| run.needs_admission(request)) {
            run.await_admission().await;
        }
        if !subjects.is_empty() && run.state.borrow().lags && received.arrived > self.lagged {
            self.lagged = run.now();
            run.sleep_until(self.lagged + LAG).await;
        }
        if !self.needs_probes(&received, &subjects) {
            self.pass(received, subjects).await?;
            self.blocked_since = blocks.then(|| run.now());
            return Ok(());
        }
        run.note_start();
        self.await_turn().await?;
        self.wire.hold();
        if run.play.is_some() {
            subjects.retain(|(_, request)| request.part.is_some());
            return self.on_lock(&received, subjects).await;
        }
        let recorded = self.observe(&received, subjects).await?;
        self.answer(&recorded);
        Ok(())
    }

    /// Records and sends a request that concerns no lock.
    async fn pass(&mut self, received: Received, subjects: Vec<Subject>) -> io::Result<()> {
        if received.verb.starts_with("FLUSH") {
            return self.flush_server(&received).await;
        }
        let mut requests = subjects.into_iter().map(|(_, request)| request);
        let mut recorded = Vec::new();
        if self.run.play.is_none() {
            for request in requests {
                self.run.note_start();
                recorded.push(self.run.record(Event::Request(Box::new(request))));
            }
        } else if let Some(Request { is_write: true, signature, key, .. }) = requests.next() {
            self.run.activity(Event::Write { signature, key });
        }
        let is_large = received.commands.iter().flatten().any(|word| word.len() > LARGE);
        if is_large && !recorded.is_empty() && !self.run.tap.is_on() {
            return self.pass_unmonitored(&received, recorded).await;
        }
        self.wire.pass(&received, recorded);
        Ok(())
    }

    /// Probed requests wait meanwhile, so that the history misses none of them.
    async fn pass_unmonitored(
        &mut self,
        received: &Received,
        recorded: Vec<usize>,
    ) -> io::Result<()> {
        self.await_turn().await?;
        let run = Rc::clone(&self.run);
        let _no_probes = run.nodes[self.node].admin.lock().await;
        if let Some(monitor) = &mut *run.monitor.borrow_mut() {
            monitor.suspend(self.node);
        }
        self.wire.pass(received, recorded);
        self.await_turn().await
    }

    async fn flush_server(&mut self, received: &Received) -> io::Result<()> {
        self.await_turn().await?;
        if self.wire.ask(received).await?.as_ref().and_then(error_code).is_none() {
            let database = (received.verb == "FLUSHDB").then_some(received.database);
            self.run.record(Event::Flushed { node: self.node, database });
        }
        Ok(())
    }
}
