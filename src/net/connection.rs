//! The connection to one node: opens the socket, runs the handshake, exchanges requests and
//! replies, and reconnects with backoff after a failure.
//!
//! Requests have no timeout here: a request on a closed connection may still run, and its reply
//! would be lost. Only the handshake, which changes nothing on the node, has a timeout.
//! [`Node`](crate::net::node::Node) decides when a silent connection is dead.

use std::future::Future;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use redis::{ConnectionAddr, Value};

use crate::clock::{Clock, span_of};
use crate::connect_error::NodeError;
use crate::endpoint::{Discovery, Endpoint, display_address};
use crate::net::discovery::{self, Opened};
use crate::net::handshake::{Handshake, ServerInfo};
use crate::net::resp;
use crate::net::sentinels::Sentinels;
use crate::net::stream::Stream;
use crate::protocol::scripts;
use crate::protocol::{Instant, Micros, Span};
use crate::token::Random;

const BACKOFF_MIN: Duration = Duration::from_millis(20);
const BACKOFF_MAX: Duration = Duration::from_secs(1);
/// After a connection that lasted this long, or that received a reply, the client reconnects at
/// once.
const STABLE_AFTER: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(crate) enum ConnectionEvent {
    /// The handshake is complete: requests can be sent.
    Up(Box<ServerInfo>),
    /// The reply to the oldest unanswered request.
    Reply(Value),
    /// The connection failed. `was_up` is false if that happened before the end of the handshake.
    Down { error: NodeError, was_up: bool },
}

/// Where the key of a refused command is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Redirection {
    /// At another server, to which a new connection leads.
    Reconnect,
    /// For now, at this shard of the cluster, which imports its slot.
    Ask(usize),
}

type OpenFuture = Pin<Box<dyn Future<Output = Result<Opened, NodeError>> + Send>>;

enum State {
    Down { retry_at: Micros },
    Opening(OpenFuture),
    Handshake { stream: BufferedStream, handshake: Box<Handshake>, deadline: Micros },
    Up { stream: BufferedStream, since: Micros, received_reply: bool },
}

pub(crate) struct Connection {
    endpoint: Endpoint,
    /// Limit for opening the socket, and for the handshake.
    timeout: Duration,
    /// The number of connections that were opened or tried.
    attempts: usize,
    /// When the last handshake began.
    pub(crate) handshake_started: Micros,
    backoff: Duration,
    /// For the jitter of the backoff.
    random: Random,
    /// The SHA-1 of the script that identifies the server process, where `INFO` is forbidden.
    pub(crate) marker: Option<String>,
    /// See [`server`](Self::server).
    server: Option<String>,
    /// Whether a new connection may be opened.
    pub(crate) is_needed: bool,
    sentinels: Option<Box<Sentinels>>,
    /// The primary that the Sentinels had announced when the last attempt to connect began.
    announced: Option<ConnectionAddr>,
    state: State,
}

impl Connection {
    pub(crate) fn new(
        endpoint: Endpoint,
        timeout: Duration,
        now: Micros,
        random: Random,
    ) -> Connection {
        let (state, backoff) = (State::Down { retry_at: now }, BACKOFF_MIN);
        Connection {
            endpoint,
            timeout,
            attempts: 0,
            handshake_started: now,
            backoff,
            random,
            marker: None,
            server: None,
            is_needed: true,
            sentinels: None,
            announced: None,
            state,
        }
    }

    /// Follows the announcements of the node's Sentinels, if it has any.
    pub(crate) fn with_sentinels(mut self, clock: &Clock) -> Connection {
        self.sentinels = Sentinels::of(&self.endpoint, self.timeout, clock).map(Box::new);
        self
    }

    pub(crate) fn has_sentinels(&self) -> bool {
        self.sentinels.is_some()
    }

    /// The Sentinels of the node, and the address of the server that it is connected to.
    pub(crate) fn sentinels_and_server(&self) -> Option<(&Sentinels, &str)> {
        self.sentinels.as_deref().zip(self.server())
    }

    /// Makes progress with the Sentinels. Returns whether there was news.
    pub(crate) fn poll_sentinels(&mut self, cx: &mut Context<'_>) -> bool {
        self.sentinels.as_mut().is_some_and(|sentinels| sentinels.poll(cx))
    }

    /// Call this on a sign that the server is no longer the primary.
    pub(crate) fn doubt_primary(&self) {
        self.sentinels.iter().for_each(|sentinels| sentinels.ask_again());
    }

    /// Handles the news from Sentinels. Returns an error if the connection is up, but not to the primary.
    pub(crate) fn follow_sentinels(&mut self, now: Micros) -> Option<NodeError> {
        let sentinels = self.sentinels.as_ref()?;
        let primary = sentinels.announcements.primary()?;
        let name = display_address(primary);
        if self.announced.as_ref() == Some(primary) || self.server.as_ref() == Some(&name) {
            return None;
        }
        if self.is_up() {
            return Some(NodeError::Replaced(name));
        }
        self.server = None;
        self.state = State::Down { retry_at: now };
        None
    }

    /// The address of the connected server, if the name of the node does not contain it.
    pub(crate) fn server(&self) -> Option<&str> {
        self.server.as_deref()
    }

    pub(crate) fn is_up(&self) -> bool {
        match self.state {
            State::Up { .. } => true,
            State::Down { .. } | State::Opening(_) | State::Handshake { .. } => false,
        }
    }

    /// Whether there is no socket, nor an attempt to open one.
    pub(crate) fn is_down(&self) -> bool {
        matches!(self.state, State::Down { .. })
    }

    /// When to poll again even if the socket has no event.
    pub(crate) fn deadline(&self) -> Option<Micros> {
        match self.state {
            State::Down { retry_at } => self.is_needed.then_some(retry_at),
            State::Handshake { deadline, .. } => Some(deadline),
            // The opening has a timer of its own.
            State::Opening(_) | State::Up { .. } => None,
        }
    }

    /// Why a connection without an error is not up after this time.
    pub(crate) fn no_answer(&self, waited: Duration) -> NodeError {
        if !matches!(self.state, State::Opening(_)) {
            return NodeError::Silent(waited);
        }
        let announced = match &self.endpoint.discovery {
            Discovery::Cluster { topology, shard } => shard.and_then(|it| topology.primary(it)),
            Discovery::Address | Discovery::Sentinel { .. } => self.announced.clone(),
        };
        // Everything else that opens a connection has a shorter time limit.
        if self.endpoint.credentials.is_some() {
            NodeError::Credentials(format!("no answer from the function within {waited:?}").into())
        } else {
            discovery::no_answer(&self.endpoint, announced.as_ref(), waited)
        }
    }

    /// Queues a request, which the next [`poll`](Self::poll) writes. Returns the request's byte
    /// offset in the output of this connection, or `None` if there is no connection.
    pub(crate) fn request(&mut self, pack: impl FnOnce(&mut Vec<u8>)) -> Option<u64> {
        match &mut self.state {
            State::Up { stream, .. } => {
                let offset = stream.written + stream.unsent().len() as u64;
                pack(&mut stream.output);
                Some(offset)
            }
            State::Down { .. } | State::Opening(_) | State::Handshake { .. } => None,
        }
    }

    /// How many bytes of requests the operating system has accepted. A request with this offset or
    /// a higher one was never sent.
    pub(crate) fn written(&self) -> u64 {
        match &self.state {
            State::Up { stream, .. } => stream.written,
            State::Down { .. } | State::Opening(_) | State::Handshake { .. } => 0,
        }
    }

    /// Call when the task wakes up: the socket may be readable or writable again.
    pub(crate) fn on_wake(&mut self) {
        match &mut self.state {
            State::Handshake { stream, .. } | State::Up { stream, .. } => {
                stream.on_wake();
            }
            State::Down { .. } | State::Opening(_) => {}
        }
    }

    /// Whether there are unsent requests and the socket is not known to be full.
    pub(crate) fn wants_to_write(&self) -> bool {
        match &self.state {
            State::Up { stream, .. } => !stream.write_blocked && !stream.unsent().is_empty(),
            State::Down { .. } | State::Opening(_) | State::Handshake { .. } => false,
        }
    }

    /// Makes progress without blocking and returns the next event.
    pub(crate) fn poll(&mut self, cx: &mut Context<'_>, now: Micros) -> Poll<ConnectionEvent> {
        loop {
            let result = match &mut self.state {
                State::Down { retry_at } if !self.is_needed || now < *retry_at => {
                    return Poll::Pending;
                }
                State::Down { .. } => {
                    let endpoint = self.endpoint.clone();
                    self.announced =
                        self.sentinels.as_ref().and_then(|it| it.announcements.primary().cloned());
                    let opening = discovery::open(
                        endpoint,
                        self.announced.clone(),
                        self.attempts,
                        self.timeout,
                    );
                    self.attempts += 1;
                    self.state = State::Opening(Box::pin(opening));
                    continue;
                }
                State::Opening(opening) => match ready!(opening.as_mut().poll(cx)) {
                    Err(error) => Err(error),
                    Ok(Opened { stream, login, server }) => {
                        self.server = server;
                        let mut stream = BufferedStream::new(stream);
                        let marker = self.marker.as_deref();
                        let output = &mut stream.output;
                        let handshake = Handshake::start(
                            &login,
                            scripts::EXTEND,
                            &self.endpoint.prefix,
                            marker,
                            output,
                        );
                        let handshake = Box::new(handshake);
                        let deadline = now.plus(span_of(self.timeout));
                        self.handshake_started = now;
                        self.state = State::Handshake { stream, handshake, deadline };
                        continue;
                    }
                },
                State::Handshake { stream, handshake, deadline } => match stream.poll(cx) {
                    Poll::Pending if now < *deadline => return Poll::Pending,
                    Poll::Pending => Err(NodeError::Silent(self.timeout)),
                    Poll::Ready(Err(error)) => Err(error.in_handshake()),
                    Poll::Ready(Ok(reply)) => {
                        match handshake.handle_reply(&reply, &mut stream.output) {
                            Ok(None) => {
                                if !stream.unsent().is_empty() {
                                    // Another command takes another round trip.
                                    *deadline = now.plus(span_of(self.timeout));
                                }
                                continue;
                            }
                            Ok(Some(server))
                                if server.is_in_cluster && self.endpoint.topology().is_none() =>
                            {
                                Err(NodeError::Mode("cluster".to_owned()))
                            }
                            Ok(Some(server)) => match handshake.refusal() {
                                Some(refusal) => Err(refusal),
                                None => Ok(ConnectionEvent::Up(Box::new(server))),
                            },
                            Err(error) => Err(error),
                        }
                    }
                },
                State::Up { stream, received_reply, .. } => {
                    let reply = ready!(stream.poll(cx));
                    *received_reply |= reply.is_ok();
                    reply.map(ConnectionEvent::Reply)
                }
            };
            return Poll::Ready(match result {
                Ok(ConnectionEvent::Up(server)) => self.set_up(server, now),
                Ok(event) => event,
                Err(error) => ConnectionEvent::Down { error, was_up: self.is_up() },
            });
        }
    }

    fn set_up(&mut self, server: Box<ServerInfo>, now: Micros) -> ConnectionEvent {
        let before = std::mem::replace(&mut self.state, State::Down { retry_at: now });
        if let State::Handshake { mut stream, .. } = before {
            stream.written = 0;
            self.state = State::Up { stream, since: now, received_reply: false };
        }
        ConnectionEvent::Up(server)
    }

    /// Handles an error reply that may say that another server has the keys now. A slot that has moved to
    /// another shard only changes the topology.
    pub(crate) fn handle_redirection(&self, reply: &Value) -> Option<Redirection> {
        let Value::ServerError(error) = reply else { return None };
        let details = error.details().unwrap_or_default();
        match (error.code(), &self.endpoint.discovery) {
            // The other slots of the server can still be used.
            ("CLUSTERDOWN", _) if details == "Hash slot not served" => None,
            ("READONLY" | "MASTERDOWN" | "CLUSTERDOWN", _) => Some(Redirection::Reconnect),
            // Its replicas may follow another primary.
            ("NOREPLICAS", _) => {
                self.doubt_primary();
                None
            }
            ("MOVED", Discovery::Cluster { topology, shard: Some(shard) }) => {
                // A former primary refers to the owner of a slot that its shard imports, so the reply
                // does not show that it was replaced.
                let is_replaced =
                    topology.primary(*shard).as_ref().map(display_address) != self.server;
                (!topology.slot_moved(*shard, details) || is_replaced)
                    .then_some(Redirection::Reconnect)
            }
            ("ASK", Discovery::Cluster { topology, shard: Some(shard) }) => {
                topology.slot_is_moving(*shard, details).map(Redirection::Ask)
            }
            _ => None,
        }
    }

    /// Aborts the connection and schedules the next attempt. Call it after
    /// [`ConnectionEvent::Down`], and to reject a node after its handshake.
    ///
    /// The client reconnects at once after a connection that worked. To a replica it does not: that
    /// only helps once the address leads to the new primary.
    pub(crate) fn fail(&mut self, error: &NodeError, now: Micros) {
        let is_replica = matches!(error, NodeError::Replica);
        self.doubt_primary();
        if (is_replica || !self.is_up())
            && let (Some(sentinels), Some(address)) = (&mut self.sentinels, &self.announced)
        {
            sentinels.announcements.failed(address);
        }
        let mut delay = self.backoff;
        if let State::Up { since, received_reply, .. } = self.state {
            let was_stable = now.since(since) >= span_of(STABLE_AFTER);
            let is_replaced = matches!(error, NodeError::Replaced(_));
            if was_stable || is_replaced || received_reply && !is_replica {
                self.backoff = BACKOFF_MIN;
                delay = if is_replica { BACKOFF_MIN } else { Duration::ZERO };
            }
        }
        if !delay.is_zero() {
            self.backoff = (delay * 2).min(BACKOFF_MAX);
        }
        let retry_at = now.plus(with_jitter(span_of(delay), self.random.next()));
        self.server = None;
        match std::mem::replace(&mut self.state, State::Down { retry_at }) {
            State::Handshake { stream, .. } | State::Up { stream, .. } => stream.socket.abort(),
            State::Down { .. } | State::Opening(_) => {}
        }
    }
}

/// Shortens a delay by up to a half, so that the clients of a restarted server do not all connect at
/// the same moment. `random` is uniform over all of `u32`.
fn with_jitter(delay: Span, random: u32) -> Span {
    delay - ((i64::from(random) * (delay / 2)) >> 32)
}

/// Initial size of the read buffer, which usually has room for all outstanding replies. A read that
/// does not fill the buffer tells tokio that the socket is empty, which saves another read.
const READ_BUFFER: usize = 4096;

/// A socket with a write buffer and a read buffer.
pub(crate) struct BufferedStream {
    socket: Stream,
    pub(crate) output: Vec<u8>,
    /// How many bytes of `output` are sent.
    sent: usize,
    /// How many bytes were sent since the end of the handshake.
    written: u64,
    /// The received bytes that are not parsed yet are `input[start..end]`.
    input: Vec<u8>,
    start: usize,
    end: usize,
    /// Whether the socket has nothing to read until the task wakes up.
    read_blocked: bool,
    /// Whether the socket accepts no bytes until the task wakes up.
    write_blocked: bool,
}

impl BufferedStream {
    pub(crate) fn new(socket: Stream) -> BufferedStream {
        BufferedStream {
            socket,
            output: Vec::new(),
            sent: 0,
            written: 0,
            input: vec![0; READ_BUFFER],
            start: 0,
            end: 0,
            read_blocked: false,
            write_blocked: false,
        }
    }

    /// Call when the task wakes up: the socket may be readable or writable again.
    pub(crate) fn on_wake(&mut self) {
        (self.read_blocked, self.write_blocked) = (false, false);
    }

    fn unsent(&self) -> &[u8] {
        self.output.get(self.sent..).unwrap_or(&[])
    }

    /// Writes what the socket accepts and returns the next reply.
    pub(crate) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Result<Value, NodeError>> {
        self.write(cx).map_err(NodeError::Io)?;
        if self.read_blocked {
            return Poll::Pending;
        }
        loop {
            match self.next_reply() {
                Ok(Some(reply)) => return Poll::Ready(Ok(reply)),
                Ok(None) => {}
                Err(resp::Malformed) => return Poll::Ready(Err(NodeError::Protocol)),
            }
            self.reserve_input();
            let read = self.socket.poll_read(cx, &mut self.input[self.end..]);
            self.read_blocked = read.is_pending();
            match ready!(read) {
                Ok(0) => return Poll::Ready(Err(NodeError::Hangup)),
                Ok(length) => self.end += length,
                Err(error) => return Poll::Ready(Err(NodeError::Io(error))),
            }
        }
    }

    fn next_reply(&mut self) -> Result<Option<Value>, resp::Malformed> {
        if self.start == self.end {
            return Ok(None);
        }
        let unread = self.input.get(self.start..self.end).unwrap_or(&[]);
        let reply = resp::parse(unread)?;
        Ok(reply.map(|(reply, length)| {
            self.start += length;
            reply
        }))
    }

    /// Moves an incomplete reply to the front of the buffer, and doubles the buffer if the reply
    /// takes up more than half of it.
    fn reserve_input(&mut self) {
        if self.start > 0 {
            self.input.copy_within(self.start..self.end, 0);
            self.end -= self.start;
            self.start = 0;
        }
        if self.end * 2 > self.input.len() {
            self.input.resize(self.input.len() * 2, 0);
        }
    }

    fn write(&mut self, cx: &mut Context<'_>) -> io::Result<()> {
        while self.sent < self.output.len() {
            match self.socket.poll_write(cx, &self.output[self.sent..]) {
                Poll::Pending => {
                    self.write_blocked = true;
                    return Ok(());
                }
                Poll::Ready(Ok(0)) => return Err(io::ErrorKind::WriteZero.into()),
                Poll::Ready(Ok(length)) => {
                    self.sent += length;
                    self.written += length as u64;
                }
                Poll::Ready(Err(error)) => return Err(error),
            }
        }
        self.output.clear();
        self.sent = 0;
        match self.socket.poll_flush(cx) {
            Poll::Ready(flushed) => flushed,
            Poll::Pending => Ok(()),
        }
    }
}
