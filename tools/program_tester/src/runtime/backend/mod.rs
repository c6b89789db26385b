//! The proxy before a server of `--via`. It needs no driver: where `label` knows no protocol, a request begins after
//! an answer or a pause.

mod label;
mod mysql;
mod postgres;
mod sql;
mod tables;
#[cfg(test)]
mod tests;

use std::cell::{Cell, RefCell};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::rc::Rc;

use leasehold_virtual_time::RealSpeed;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::spawn_local;

use super::driver::TICK;
use super::origin::{Ports, before_reply};
use super::proxy::Proxy;
use crate::log::{Access, Answer, Call, Entry, Event, MS, Micros};
use crate::scheduler::{Decision, Message, Point};
use label::{Labeller, is_tls_alert};

const CHUNK: usize = 64 << 10;
/// Bytes that follow a request sooner than this, and with nothing else in between, are held with it.
const PAUSE: Micros = 20 * MS;

/// A database or a mock on this machine.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Backend {
    /// The variable that has its address.
    pub variable: String,
    /// Where it may listen. `localhost` has two addresses.
    pub addresses: Vec<SocketAddr>,
}

/// Opens a port for one copy, and returns it.
pub(super) async fn listen(proxy: &Rc<Proxy>, backend: &Backend) -> io::Result<u16> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    let port = listener.local_addr()?.port();
    let (proxy, backend) = (Rc::clone(proxy), Rc::new(backend.clone()));
    spawn_local(async move {
        loop {
            let Ok((client, _)) = listener.accept().await else {
                proxy.driver.sleep_until(proxy.now() + TICK).await;
                continue;
            };
            // Connections to Redis count upwards.
            let id =
                u32::MAX - proxy.backend_connections.replace(proxy.backend_connections.get() + 1);
            let (proxy, backend) = (Rc::clone(&proxy), Rc::clone(&backend));
            let connection = Connection {
                proxy,
                backend,
                id,
                labeller: RefCell::default(),
                pending: RefCell::default(),
                latest: Cell::new(None),
                intercepted: Cell::new(None),
                has_hung_up: Cell::new(false),
                real_speed: Cell::new(Some(RealSpeed::for_server())),
            };
            spawn_local(connection.serve(client));
        }
    });
    Ok(port)
}

struct Connection {
    proxy: Rc<Proxy>,
    backend: Rc<Backend>,
    id: u32,
    labeller: RefCell<Labeller>,
    /// The entries of the requests that the server has not begun to answer.
    pending: RefCell<Vec<usize>>,
    /// The entry of the last request, unless the client has since sent something that is not logged.
    latest: Cell<Option<usize>>,
    /// The request whose reply the scheduler wants to see.
    intercepted: Cell<Option<Call>>,
    has_hung_up: Cell<bool>,
    /// The server runs in real time, so a virtual clock must not jump while it may still answer.
    real_speed: Cell<Option<RealSpeed>>,
}

impl Connection {
    async fn serve(self, mut client: TcpStream) -> io::Result<()> {
        let mut server = TcpStream::connect(&self.backend.addresses[..]).await?;
        client.set_nodelay(true)?;
        server.set_nodelay(true)?;
        let ((from_client, to_client), (from_server, to_server)) = (client.split(), server.split());
        let result = tokio::try_join!(
            self.requests(from_client, to_server),
            self.replies(from_server, to_client)
        );
        // A client that leaves the server's alert unread resets its connection.
        self.settle(false);
        result.map(drop)
    }

    /// Only the protocols of databases tell where an answer ends. Any other server may go on until its connection does.
    fn set_speed(&self) {
        let is_answered = self.labeller.borrow().is_answered() && !self.has_hung_up.get();
        self.real_speed.set((!is_answered).then(RealSpeed::for_server));
        self.proxy.driver.stir();
    }

    fn is_encrypted(&self) -> bool {
        self.labeller.borrow().is_encrypted
    }

    async fn requests(
        &self,
        mut client: ReadHalf<'_>,
        mut server: WriteHalf<'_>,
    ) -> io::Result<()> {
        let mut bytes = Vec::with_capacity(CHUNK);
        // What is missing of the latest piece, and when the last of it was sent.
        let (mut missing, mut sent) = (0, 0);
        while client.read_buf(&mut bytes).await? > 0 {
            while !bytes.is_empty() {
                if missing == 0 {
                    // The labeller must also see the statements that are prepared between runs.
                    let piece = self.labeller.borrow_mut().next(&bytes, self.may_continue(sent));
                    let Some(piece) = piece else { break };
                    missing = piece.length;
                    self.latest.set(None);
                    if let Some(label) = piece.label.filter(|_| self.proxy.logs_calls.get()) {
                        self.admit(label, piece.access, &client, &mut bytes).await?;
                    } else {
                        self.extend_last_request(&piece.access);
                    }
                    self.latest.set(self.pending.borrow().last().copied());
                }
                let length = missing.min(bytes.len());
                self.set_speed();
                server.write_all(&bytes[..length]).await?;
                bytes.drain(..length);
                (missing, sent) = (missing - length, self.proxy.now());
            }
            bytes.reserve(CHUNK);
        }
        server.write_all(&bytes).await?;
        self.has_hung_up.set(true);
        self.real_speed.set(Some(RealSpeed::for_server()));
        // Any other client may only have closed its half, and still wait.
        if self.is_encrypted() {
            self.settle(false);
        }
        server.shutdown().await
    }

    /// Whether further bytes may belong to the request that was last `sent` at this time.
    fn may_continue(&self, sent: Micros) -> bool {
        let Some(&entry) = self.pending.borrow().last() else { return false };
        let run = self.proxy.driver.run.borrow();
        let copy = run.number_of(self.proxy.id);
        let mut later = run.log.entries.iter().skip(entry + 1);
        self.proxy.now() < sent + PAUSE
            && !later.any(|entry| entry.copy == copy && entry.event.call().is_some())
    }

    fn extend_last_request(&self, access: &Access) {
        self.amend(self.pending.borrow().last().copied(), |call, _| call.access.join(access));
    }

    fn note_transaction(&self) {
        let is_open = self.labeller.borrow().is_transaction_open();
        self.amend(self.latest.get(), |call, _| call.leaves_transaction_open = is_open);
    }

    /// Changes a request of this connection in the log, given its age. Another run may have begun since it was logged.
    fn amend(&self, entry: Option<usize>, change: impl FnOnce(&mut Call, Micros)) {
        let run = &mut *self.proxy.driver.run.borrow_mut();
        if let Some(Entry { at, copy, event: Event::Call(call) }) =
            entry.and_then(|index| run.log.entries.get_mut(index))
            && (run.copies[*copy].id, call.connection) == (self.proxy.id, self.id)
        {
            change(call, self.proxy.now() - *at);
        }
    }

    /// Returns when a request may go on, and has been logged.
    async fn admit(
        &self,
        label: String,
        access: Access,
        client: &ReadHalf<'_>,
        bytes: &mut Vec<u8>,
    ) -> io::Result<()> {
        self.proxy.read_output();
        let (server, connection) = (self.backend.variable.clone(), self.id);
        let id = self.proxy.next_id((&server, &label));
        // A connection to a database serves one caller at a time.
        let asked = self.proxy.ask_for_origin(id, Ports::of(client.as_ref()), || true).await;
        let call = Call {
            id: Some(id),
            server,
            label,
            access,
            connection,
            answer: Answer::Pending,
            ..Call::default()
        };
        // Reading on shows whether the client gives up.
        let has_hung_up = || {
            bytes.reserve(CHUNK);
            let read = client.try_read_buf(bytes);
            read.map_or_else(
                |error| error.kind() != io::ErrorKind::WouldBlock,
                |length| length == 0,
            )
        };
        if self.ask(Point::Arrival, &call, has_hung_up).await? == Decision::Intercept {
            self.intercepted.set(Some(call.clone()));
        }
        before_reply(asked).await;
        self.pending.borrow_mut().push(self.proxy.record(Event::Call(Box::new(call))));
        Ok(())
    }

    /// Returns once the scheduler no longer holds a message. An error ends the connection.
    async fn ask(
        &self,
        point: Point,
        call: &Call,
        mut hangs_up: impl FnMut() -> bool,
    ) -> io::Result<Decision> {
        let mut has_hung_up = false;
        self.proxy.driver.stir();
        loop {
            let decision = self.proxy.update(|scheduler, run, copy| {
                let message = Message {
                    point,
                    copy,
                    node: 0,
                    connection: self.id,
                    requests: &[],
                    call: Some(call),
                    entries: &[],
                    has_hung_up,
                    has_queue: false,
                    behind: Vec::new(),
                };
                scheduler.decide(&message, run)
            });
            while decision == Decision::Ignore && !hangs_up() {
                self.proxy.driver.sleep_until(self.proxy.now() + TICK).await;
            }
            if matches!(decision, Decision::Reset | Decision::Ignore) {
                return Err(io::ErrorKind::ConnectionReset.into());
            }
            let Decision::Hold(until) = decision else { return Ok(decision) };
            self.proxy.driver.sleep_until(until).await;
            has_hung_up |= hangs_up();
        }
    }

    async fn replies(&self, mut server: ReadHalf<'_>, mut client: WriteHalf<'_>) -> io::Result<()> {
        let mut bytes = Vec::with_capacity(CHUNK);
        while server.read_buf(&mut bytes).await? > 0 {
            self.labeller.borrow_mut().answer(&bytes);
            self.set_speed();
            // Whether an alert comes before the client has left is chance, and must not make a goodbye a request.
            if !is_tls_alert(&bytes) {
                self.settle(true);
                self.note_transaction();
                if let Some(call) = self.intercepted.take() {
                    self.ask(Point::Reply, &call, || self.has_hung_up.get()).await?;
                }
            }
            client.write_all(&bytes).await?;
            bytes.clear();
        }
        client.shutdown().await
    }

    /// The pending requests are answered, or else their connection has ended. Only the last can be a goodbye. A client
    /// that leaves at once has not waited for anything.
    fn settle(&self, are_answered: bool) {
        let mut answer =
            if !are_answered && self.is_encrypted() { Answer::Unwanted } else { Answer::Given };
        for entry in self.pending.take().into_iter().rev() {
            self.amend(Some(entry), |call, age| {
                call.answer = std::mem::take(&mut answer);
                call.latency =
                    (are_answered || call.answer == Answer::Unwanted && age < PAUSE).then_some(age);
            });
        }
    }
}
