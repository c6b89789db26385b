//! The servers behind their sockets.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant, SystemTime};

use leasehold::testing::server::{
    ConnectionId, LuaScripts, Options, Server, ServerClock, State, parse_request,
};
use leasehold_history::Cause;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::task::JoinHandle;

use crate::delays::Delays;
use crate::observer::Observer;
use crate::{LockReport, commands};

/// How often keys expire without a command, as in Redis.
const EXPIRY_INTERVAL: Duration = Duration::from_millis(100);
/// Requests that are read together share one delay, so the delays of a pipeline do not add up.
const READ_SIZE: usize = 64 << 10;

/// Simulated servers, one at each address. They answer until [`stop`](Self::stop), or as long as the
/// tokio runtime runs.
#[derive(Debug)]
pub struct Servers {
    addresses: Vec<SocketAddr>,
    nodes: Arc<Mutex<Nodes>>,
    tasks: Vec<JoinHandle<()>>,
}

#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StartError {
    /// An address is in use or does not exist.
    #[error("cannot listen on {address}: {error}; choose another port")]
    Listen {
        address: SocketAddr,
        /// The error of the operating system.
        error: std::io::Error,
    },
}

impl Servers {
    /// Starts a server at each address. Port 0 selects a free port. `seed` decides the identities of
    /// the servers.
    ///
    /// # Errors
    /// If an address is in use.
    pub async fn start(addresses: &[SocketAddr], seed: u64) -> Result<Servers, StartError> {
        Servers::start_with_keys(addresses, seed, &[]).await
    }

    /// Like [`start`](Self::start). If there are `patterns`, the keys that match one are locks, and no
    /// others. `*` stands for any text, and `?` for one character.
    ///
    /// # Errors
    /// If an address is in use.
    pub async fn start_with_keys(
        addresses: &[SocketAddr],
        seed: u64,
        patterns: &[String],
    ) -> Result<Servers, StartError> {
        let mut listeners = Vec::new();
        for &address in addresses {
            let refused = |error| StartError::Listen { address, error };
            let listener = TcpListener::bind(address).await.map_err(refused)?;
            listeners.push((listener.local_addr().map_err(refused)?, listener));
        }
        let nodes = Arc::new(Mutex::new(Nodes::new(addresses.len(), seed, patterns)));
        let mut bound = Vec::new();
        let mut tasks = vec![tokio::spawn(expire(Arc::clone(&nodes)))];
        for (node, (address, listener)) in listeners.into_iter().enumerate() {
            tasks.push(tokio::spawn(accept(Arc::clone(&nodes), node, listener)));
            bound.push(address);
        }
        Ok(Servers { addresses: bound, nodes, tasks })
    }

    pub fn addresses(&self) -> &[SocketAddr] {
        &self.addresses
    }

    /// Returns who has held which lock so far.
    pub fn report(&self) -> LockReport {
        lock(&self.nodes).report()
    }

    /// From now on, commands on locks are delayed by up to 1 % of the TTL and at most 10 ms, so that those
    /// on different connections overtake each other. `seed` decides which.
    pub fn delay_lock_commands(&self, seed: u64) {
        lock(&self.nodes).delays = Some(Delays::new(seed));
    }

    /// How many commands were delayed; `None` without [`delay_lock_commands`](Self::delay_lock_commands).
    pub fn delayed(&self) -> Option<u64> {
        lock(&self.nodes).delays.as_ref().map(|delays| delays.count)
    }

    /// The number of connections that are open, or whose last requests have not run yet.
    pub fn open_connections(&self) -> usize {
        lock(&self.nodes).clients.len()
    }

    /// Frees the addresses and closes all connections.
    pub async fn stop(self) {
        for task in self.tasks {
            task.abort();
            // The error says that it was aborted.
            let _ = task.await;
        }
        lock(&self.nodes).clients.clear();
    }
}

fn lock(nodes: &Mutex<Nodes>) -> MutexGuard<'_, Nodes> {
    nodes.lock().unwrap_or_else(PoisonError::into_inner)
}

async fn accept(nodes: Arc<Mutex<Nodes>>, node: usize, listener: TcpListener) {
    loop {
        match listener.accept().await {
            Ok((stream, _)) => {
                tokio::spawn(serve(Arc::clone(&nodes), node, stream));
            }
            // No file descriptors are left; some may be freed soon.
            Err(_) => tokio::time::sleep(Duration::from_millis(10)).await,
        }
    }
}

/// Serves one client until either side closes the connection.
async fn serve(nodes: Arc<Mutex<Nodes>>, node: usize, mut stream: TcpStream) {
    let Some((client, mut replies)) = lock(&nodes).connect(node) else {
        // Makes the operating system send an RST. This fails only if the client is gone.
        let _ = stream.set_zero_linger();
        return;
    };
    let _ = stream.set_nodelay(true);
    let mut received = Vec::new();
    loop {
        received.reserve(READ_SIZE);
        tokio::select! {
            // A reply must not wait for the delay of a later request.
            biased;
            reply = replies.recv() => match reply {
                // If the client is gone, the requests that it has sent still run.
                Some(bytes) => drop(stream.write_all(&bytes).await),
                None => break,
            },
            length = stream.read_buf(&mut received) => match length {
                Ok(1..) => {
                    let delay = lock(&nodes).delay(&received);
                    if let Some(delay) = delay {
                        tokio::time::sleep(delay).await;
                    }
                    lock(&nodes).receive(client, &mut received);
                }
                Ok(0) | Err(_) => break,
            },
        }
    }
    lock(&nodes).disconnect(client);
}

async fn expire(nodes: Arc<Mutex<Nodes>>) {
    loop {
        tokio::time::sleep(EXPIRY_INTERVAL).await;
        lock(&nodes).expire();
    }
}

/// A connection: the number of its node, the index of its server there, and its identity.
type Client = (usize, usize, ConnectionId);

/// All servers, their connections, and what happened to locks.
#[derive(Debug)]
pub(crate) struct Nodes {
    started: Instant,
    /// The same moment, since 1970.
    started_us: i64,
    seed: u64,
    nodes: Vec<Node>,
    /// Where the replies to each client go. Without its entry here, a connection is closed.
    clients: BTreeMap<Client, UnboundedSender<Vec<u8>>>,
    observer: Observer,
    delays: Option<Delays>,
}

#[derive(Debug)]
struct Node {
    /// The last one is the primary. The others were it before a failover.
    servers: Vec<Server>,
    /// Until then it accepts no connections.
    stopped_until: Duration,
}

#[expect(clippy::disallowed_methods, reason = "these servers run in real time")]
fn now() -> (Instant, i64) {
    let since_1970 = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    (Instant::now(), i64::try_from(since_1970.as_micros()).unwrap_or(i64::MAX))
}

impl Nodes {
    fn new(count: usize, seed: u64, patterns: &[String]) -> Nodes {
        let (started, started_us) = now();
        let mut nodes = Nodes {
            started,
            started_us,
            seed,
            nodes: Vec::new(),
            clients: BTreeMap::new(),
            observer: Observer::new(count, started_us, patterns.to_vec()),
            delays: None,
        };
        for _ in 0..count {
            let servers = vec![nodes.new_server()];
            nodes.nodes.push(Node { servers, stopped_until: Duration::ZERO });
        }
        nodes
    }

    fn new_server(&mut self) -> Server {
        self.seed = self.seed.wrapping_add(1);
        let mut server = Server::new(Options {
            version: Options::default().version.with_conditional_commands(),
            clock: ServerClock::new(self.started_us),
            seed: self.seed,
            scripts: Box::new(LuaScripts::new(self.seed)),
            ..Options::default()
        });
        // These are recorded from the first call on.
        server.take_changes();
        server.take_commands();
        server.take_refusals();
        server
    }

    /// The time since the start.
    fn now(&self) -> Duration {
        self.started.elapsed()
    }

    pub(crate) fn count(&self) -> usize {
        self.nodes.len()
    }

    pub(crate) fn report(&self) -> LockReport {
        self.observer.report(self.now())
    }

    // ---- connections -------------------------------------------------------------------------

    /// Accepts a connection, unless the node is stopped.
    fn connect(&mut self, node: usize) -> Option<(Client, UnboundedReceiver<Vec<u8>>)> {
        if self.now() < self.nodes[node].stopped_until {
            return None;
        }
        let index = self.nodes[node].servers.len() - 1;
        let client = (node, index, self.nodes[node].servers[index].connect());
        let (sender, replies) = unbounded_channel();
        self.clients.insert(client, sender);
        Some((client, replies))
    }

    fn disconnect(&mut self, client: Client) {
        self.clients.remove(&client);
        let (node, server, connection) = client;
        self.nodes[node].servers[server].disconnect(connection);
    }

    /// How long the complete requests in `received` wait before they run.
    fn delay(&mut self, mut received: &[u8]) -> Option<Duration> {
        let delays = self.delays.as_mut()?;
        let mut words = Vec::new();
        let mut longest = None;
        while let Ok(Some(length)) = parse_request(received, &mut words) {
            longest = longest.max(delays.of(&words));
            received = &received[length..];
        }
        longest
    }

    /// Runs the complete requests in `received` and removes them.
    fn receive(&mut self, client: Client, received: &mut Vec<u8>) {
        let mut start = 0;
        let mut words = Vec::new();
        while let Some(replies) = self.clients.get(&client).cloned() {
            let length = match parse_request(&received[start..], &mut words) {
                Ok(None) => break,
                Ok(Some(length)) => length,
                // The server answers with the error and closes the connection.
                Err(_) => received.len() - start,
            };
            match &words[..] {
                [name, command @ ..] if name.eq_ignore_ascii_case(b"FAKE") => {
                    // The client gets the reply even if the command closes its connection.
                    let _ = replies.send(commands::run(self, command));
                }
                _ => self.run(client, &received[start..start + length], &words),
            }
            start += length;
        }
        received.drain(..start);
    }

    fn run(&mut self, (node, index, connection): Client, request: &[u8], words: &[&[u8]]) {
        let now = self.now();
        self.expire_on(node, index, now);
        let is_primary = index + 1 == self.nodes[node].servers.len();
        let server = &mut self.nodes[node].servers[index];
        server.receive(now, connection, request);
        if is_primary {
            let mut changes = server.take_changes();
            self.observer.ran(node, now, &format!("{index}/{connection:?}"), server, &changes);
            if let Some(delays) = &mut self.delays {
                changes.retain(|change| !self.observer.ignores(&change.key));
                delays.learn(words, &changes);
            }
        } else {
            server.take_commands();
        }
        self.send_replies(node, index);
    }

    /// Sends what a server has written, and closes the connections that it has closed.
    fn send_replies(&mut self, node: usize, index: usize) {
        let server = &mut self.nodes[node].servers[index];
        server.take_refusals().into_iter().for_each(|refusal| self.observer.refusals.add(refusal));
        while let Some(connection) = server.next_ready() {
            let is_open = server.is_open(connection);
            let mut bytes = Vec::new();
            server.take_output(connection, &mut bytes);
            let client = (node, index, connection);
            if let Some(replies) = self.clients.get(&client) {
                // This fails only if the client is gone.
                let _ = replies.send(bytes);
            }
            if !is_open {
                self.clients.remove(&client);
            }
        }
    }

    // ---- time --------------------------------------------------------------------------------

    fn expire(&mut self) {
        let now = self.now();
        for node in 0..self.nodes.len() {
            for index in 0..self.nodes[node].servers.len() {
                self.expire_on(node, index, now);
            }
        }
    }

    fn expire_on(&mut self, node: usize, index: usize, now: Duration) {
        let is_primary = index + 1 == self.nodes[node].servers.len();
        let server = &mut self.nodes[node].servers[index];
        server.advance(now);
        if is_primary {
            self.observer.expired(node, now, &server.take_changes());
        }
        self.send_replies(node, index);
    }

    // ---- faults ------------------------------------------------------------------------------

    /// Notes a command that can remove keys, and the failure that a lease then has.
    pub(crate) fn note_fault(&mut self, command: String, cause: Cause) {
        let now = self.now();
        self.observer.note_fault(now, command, cause);
    }

    /// Moves the clock of a server.
    pub(crate) fn step_clock(&mut self, node: usize, by_us: i64) {
        let now = self.now();
        for index in 0..self.nodes[node].servers.len() {
            self.nodes[node].servers[index].clock().step(by_us);
            self.expire_on(node, index, now);
        }
    }

    /// Starts another process on a node, which accepts connections after `delay`.
    pub(crate) fn restart(&mut self, node: usize, keep_data: bool, delay: Duration) {
        let now = self.now();
        self.nodes[node].stopped_until = now.saturating_add(delay);
        for server in &mut self.nodes[node].servers {
            server.restart(now, keep_data);
            server.take_changes();
            server.take_commands();
        }
        self.clients.retain(|client, _| client.0 != node);
        if !keep_data {
            self.observer.emptied(node, now);
        }
    }

    /// Makes the primary of a node a replica, and an empty server the primary. Connections stay where
    /// they are.
    pub(crate) fn fail_over(&mut self, node: usize) {
        let primary = self.new_server();
        if let Some(server) = self.nodes[node].servers.last_mut() {
            server.set_state(State::Replica);
        }
        self.nodes[node].servers.push(primary);
        let now = self.now();
        self.observer.emptied(node, now);
    }
}
