//! Relays one connection between a client and the server.

use std::future::pending;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use rand_chacha::ChaCha8Rng;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::{mpsc, watch};
use tokio::time::{sleep, sleep_until};

use super::Route;
use super::conversation::{Conversation, Question, ReplyFault};
use super::network::{Connection, Network};
use super::pairing::Kind;
use super::resp::{Buffer, Message, words};
use super::rule::Fault;
use super::transcript::Transcript;
use crate::now;

/// The maximum number of messages queued in one direction. Reading pauses while the queue is full.
const MAX_WAITING: usize = 1024;

/// A queued message and the time at which it is forwarded.
struct Delivery {
    bytes: Vec<u8>,
    due: Instant,
    /// For a request that could be parsed.
    question: Option<Question>,
}

struct Relay<'a> {
    number: u64,
    state: watch::Sender<Connection>,
    network: &'a Network,
    conversation: Mutex<Conversation>,
    /// Whether the connection carries other data than requests and replies. Then it is forwarded
    /// without parsing.
    is_raw: AtomicBool,
}

/// Forwards data between `client` and the server until both sides are closed.
pub(super) async fn relay(
    client: TcpStream,
    address: SocketAddr,
    route: Arc<Route>,
    network: Arc<Network>,
    rng: ChaCha8Rng,
) {
    if network.refuses() {
        return reset(&client);
    }
    network.wait_for_heal().await;
    let Ok(server) = route.connect().await else { return reset(&client) };
    // This only fails if the client has disconnected.
    let _ = client.set_nodelay(true);
    let (number, state) = network.open();
    let transcript = route.queue.clone().map(|queue| Transcript::new(queue, address));
    let relay = Relay {
        number,
        state,
        network: &network,
        conversation: Mutex::new(Conversation::new(transcript)),
        is_raw: AtomicBool::new(false),
    };
    let (to_server, from_client) = mpsc::channel(MAX_WAITING);
    let (to_client, from_server) = mpsc::channel(MAX_WAITING);
    tokio::join!(
        relay.client_side(client, to_server, from_server, rng),
        relay.server_side(server, from_client, to_client)
    );
    network.close(number);
}

/// Makes the operating system send an RST when `client` is dropped.
fn reset(client: &TcpStream) {
    // This only fails if the client has disconnected.
    let _ = client.set_zero_linger();
}

impl Relay<'_> {
    async fn client_side(
        &self,
        mut client: TcpStream,
        requests: mpsc::Sender<Delivery>,
        replies: mpsc::Receiver<Delivery>,
        rng: ChaCha8Rng,
    ) {
        let (reader, writer) = client.split();
        let reading = async {
            self.read_requests(reader, requests, rng).await;
            // A client that has finished sending may still wait for replies.
            pending::<()>().await;
        };
        tokio::select! {
            () = reading => {}
            () = self.write(writer, replies, false) => {}
            () = self.wait_until(|state| state.is_cut || state.is_reset) => {}
        }
        if self.state.borrow().is_reset {
            reset(&client);
        }
    }

    async fn server_side(
        &self,
        server: impl AsyncRead + AsyncWrite,
        requests: mpsc::Receiver<Delivery>,
        replies: mpsc::Sender<Delivery>,
    ) {
        let (reader, writer) = tokio::io::split(server);
        let writing = async {
            self.write(writer, requests, true).await;
            pending::<()>().await;
        };
        tokio::select! {
            () = writing => {}
            () = self.read_replies(reader, replies) => {}
            () = self.wait_until(|state| state.is_reset) => {}
        }
    }

    async fn wait_until(&self, condition: impl FnMut(&Connection) -> bool) {
        // This cannot fail: the sender is a field of `self`.
        drop(self.state.subscribe().wait_for(condition).await);
    }

    async fn read_requests(
        &self,
        mut from: impl AsyncRead + Unpin,
        to: mpsc::Sender<Delivery>,
        mut rng: ChaCha8Rng,
    ) {
        let mut buffer = Buffer::default();
        let mut is_lost = false;
        while let Some(messages) = self.read(&mut from, &mut buffer).await {
            for message in messages {
                if is_lost {
                    continue;
                }
                let (delivery, half_open) = match message {
                    Ok(message) => match self.inject_faults(message, &mut rng) {
                        Some(delivery) => delivery,
                        None => {
                            is_lost = true;
                            continue;
                        }
                    },
                    Err(bytes) => (Delivery { bytes, due: now(), question: None }, false),
                };
                if to.send(delivery).await.is_err() {
                    return;
                }
                if half_open {
                    return self.state.send_modify(|state| state.is_cut = true);
                }
            }
        }
    }

    /// Applies the rules to a request. Returns its delivery to the server and whether the
    /// connection is then closed for the client (`late_execution`), or `None` if the request is lost.
    fn inject_faults(&self, message: Message, rng: &mut ChaCha8Rng) -> Option<(Delivery, bool)> {
        let words = words(&message.value);
        let decision = self.network.decide(&words, rng);
        if !decision.applied.is_empty() {
            let command = words.first().copied().unwrap_or_default().escape_ascii();
            tracing::info!(connection = self.number, %command, "{}", decision.applied.join(", "));
        }
        let is = |name: &[u8]| words.first().is_some_and(|word| word.eq_ignore_ascii_case(name));
        // The server answers PSYNC with a replication stream, which is not RESP.
        if is(b"PSYNC") {
            self.is_raw.store(true, Ordering::SeqCst);
            self.conversation().replicates();
        }

        let mut reply = ReplyFault { delay: decision.reply_delay, ..ReplyFault::default() };
        let mut due = now() + decision.delay;
        let mut half_open = false;
        match decision.fault {
            Some((Fault::Drop(_), reset_after)) => {
                self.reset_after(reset_after);
                return None;
            }
            Some((Fault::DropReply(_), reset_after)) => {
                reply = ReplyFault { is_lost: true, reset_after, ..reply };
            }
            Some((Fault::HalfOpen(_), arrives_after)) => {
                due += arrives_after.unwrap_or_default();
                half_open = true;
            }
            Some((Fault::Reset, _)) => {
                self.state.send_modify(|state| state.is_reset = true);
                return None;
            }
            Some((Fault::Delay(_) | Fault::DelayReply(_) | Fault::Partition { .. }, _)) | None => {}
        }
        let kind = Kind::of(&message.value, &words);
        let question = Some(Question { kind, request: message.value, reply_fault: reply });
        Some((Delivery { bytes: message.bytes, due, question }, half_open))
    }

    async fn read_replies(&self, mut from: impl AsyncRead + Unpin, to: mpsc::Sender<Delivery>) {
        let mut buffer = Buffer::default();
        let mut is_lost = false;
        while let Some(messages) = self.read(&mut from, &mut buffer).await {
            let at = now();
            for message in messages {
                let (bytes, reply) = match message {
                    Ok(message) => {
                        let fault = self.conversation().received(&message.value, at);
                        if fault.is_some() {
                            self.network.count_reply();
                        }
                        (message.bytes, fault.unwrap_or_default())
                    }
                    Err(bytes) => {
                        self.conversation().lose_track();
                        (bytes, ReplyFault::default())
                    }
                };
                if reply.is_lost && !is_lost {
                    is_lost = true;
                    self.reset_after(reply.reset_after);
                }
                if !is_lost {
                    let delivery = Delivery { bytes, due: now() + reply.delay, question: None };
                    // If the client has disconnected, the server's replies are still read and
                    // discarded.
                    let _ = to.send(delivery).await;
                }
            }
        }
    }

    fn conversation(&self) -> MutexGuard<'_, Conversation> {
        self.conversation.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Reads the next data: parsed messages, or raw bytes (`Err`) if the data is not RESP. Returns
    /// `None` at the end of the stream.
    async fn read(
        &self,
        from: &mut (impl AsyncRead + Unpin),
        buffer: &mut Buffer,
    ) -> Option<Vec<Result<Message, Vec<u8>>>> {
        let mut chunk = vec![0; 16 << 10];
        let length = from.read(&mut chunk).await.inspect_err(|error| {
            // TLS 1.3 refuses a client certificate only after the handshake.
            if error.kind() == ErrorKind::InvalidData {
                super::log_tls_error(error);
            }
        });
        let length = length.ok().filter(|length| *length > 0)?;
        buffer.push(&chunk[..length]);
        let mut messages = Vec::new();
        while !self.is_raw.load(Ordering::SeqCst) {
            match buffer.message() {
                Ok(Some(message)) => messages.push(Ok(message)),
                Ok(None) => return Some(messages),
                Err(_) => {
                    tracing::warn!(connection = self.number, "not RESP: no faults from now on");
                    self.is_raw.store(true, Ordering::SeqCst);
                }
            }
        }
        messages.push(Err(buffer.rest()));
        Some(messages)
    }

    /// Writes each message when it is due, until the queue is closed.
    async fn write(
        &self,
        mut to: impl AsyncWrite + Unpin,
        mut from: mpsc::Receiver<Delivery>,
        are_requests: bool,
    ) {
        while let Some(delivery) = from.recv().await {
            // A timer fires with the next millisecond, even if its time has passed.
            if delivery.due > now() {
                sleep_until(delivery.due.into()).await;
            }
            loop {
                self.wait_until(|state| !(are_requests && state.is_held)).await;
                // After waiting for a partition to end, requests may be held back again.
                if !self.network.wait_for_heal().await {
                    break;
                }
            }
            match delivery.question {
                Some(question) => self.conversation().sent(question),
                None if are_requests => self.conversation().lose_track(),
                None => {}
            }
            // TLS may keep bytes until it is flushed.
            if to.write_all(&delivery.bytes).await.is_err() || to.flush().await.is_err() {
                return;
            }
        }
        if !self.state.borrow().is_reset {
            // This only fails if the other side has closed the connection first.
            let _ = to.shutdown().await;
        }
    }

    fn reset_after(&self, time: Option<Duration>) {
        if let Some(time) = time {
            let state = self.state.clone();
            tokio::spawn(async move {
                sleep(time).await;
                state.send_modify(|state| state.is_reset = true);
            });
        }
    }
}
