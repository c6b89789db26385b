//! Simulated Redis nodes, to test code that uses locks: no server, no port, no waiting.
//!
//! The client is the real one. The nodes run in the same process and follow the time of the tokio
//! runtime, so a test with paused time holds a lock for a day in milliseconds:
//!
//! ```
//! use std::time::Duration;
//!
//! use leasehold::testing::Nodes;
//! use leasehold::{Client, Loss};
//!
//! /// The code under test: works until the lock is lost.
//! async fn report(client: Client) -> Loss {
//!     let guard = client.acquire("nightly-report").await.expect("the lock is free");
//!     guard.lost().await
//! }
//!
//! # /*
//! #[tokio::test(start_paused = true)]
//! # */
//! # #[tokio::main(flavor = "current_thread", start_paused = true)]
//! # async fn main() {
//! #     the_report_stops_when_the_lock_is_lost().await;
//! # }
//! async fn the_report_stops_when_the_lock_is_lost() {
//!     let nodes = Nodes::start(3);
//!     let client = Client::connect(&nodes).await.expect("the nodes are up");
//!     let report = tokio::spawn(report(client));
//!
//!     // A day passes. The lock is renewed every 3.3 seconds.
//!     tokio::time::sleep(Duration::from_secs(86_400)).await;
//!     assert!(!report.is_finished());
//!
//!     nodes.take("nightly-report", Duration::from_secs(10));
//!     assert_eq!(report.await.expect("no panic"), Loss::Taken);
//! }
//! ```
//!
//! `start_paused` needs tokio's feature `test-util`. Without paused time everything works in real
//! time. To let time pass, use `tokio::time::sleep`; `tokio::time::advance` jumps, which is to a
//! client as if it had been suspended.
//!
//! With [`Nodes`] you choose each fault. [`simulate`] runs a test many times, with faults that are drawn
//! from seeds.
//!
//! [`server::Server`] is the simulated server by itself, without a network.

#[doc(hidden)]
pub mod injector;
mod network;
#[doc(hidden)]
pub mod panics;
#[doc(hidden)]
pub mod rng;
mod seeds;
pub mod server;

use std::future::{Future, poll_fn};
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use redis::ConnectionAddr;

use crate::client::Client;
use crate::clock::Clock;
use crate::connect_error::BadUrl;
use crate::defect::Defect;
use crate::endpoint::{Endpoint, host_port};
use crate::protocol::slots::{SLOTS, slot};
use crate::task::Task;
use crate::token::Random;

#[doc(inline)]
pub use leasehold_libc::seed_clocks_and_randomness;
pub(crate) use network::SimulatedStream;
#[doc(hidden)]
pub use network::Write;
pub use network::{Direction, Message};
use network::{Network, Reach};
pub use seeds::{Coverage, FaultKind, Process, Seeds, Sim, TestResult, simulate};
pub(crate) use seeds::{Observer, Release, Watcher, refuses_real_client};
use server::{Options, Server, SlotTable, State, slot_of};

/// Simulated Redis nodes and the network to them. See the [module](self) for an example.
///
/// Cheap to clone; all clones are the same nodes. Nodes are numbered from 0. Methods that take the
/// number of a node panic if there is no such node.
#[derive(Clone)]
pub struct Nodes {
    network: Arc<Network>,
    count: usize,
    /// The seed of the next client.
    next_seed: Arc<AtomicU64>,
}

impl std::fmt::Debug for Nodes {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Nodes").field("count", &self.count).finish_non_exhaustive()
    }
}

impl Nodes {
    /// Starts `count` nodes that have been running for a day, so the restart guard does not delay the
    /// first lock.
    ///
    /// # Panics
    /// If it is not called in a tokio runtime.
    pub fn start(count: usize) -> Nodes {
        let options = |seed| Options { seed, ..Options::default() };
        Nodes::with_options((0..count as u64).map(options))
    }

    /// Starts one node for each of `options`, which choose the version, password, users and clock.
    ///
    /// # Panics
    /// If it is not called in a tokio runtime.
    pub fn with_options(options: impl IntoIterator<Item = Options>) -> Nodes {
        Nodes::with_servers(options.into_iter().map(Server::new).collect())
    }

    fn with_servers(servers: Vec<Server>) -> Nodes {
        let count = servers.len();
        let named = |(server, node): (Server, usize)| server.with_host(format!("node-{node}"));
        let servers = servers.into_iter().zip(0..).map(named).collect();
        Nodes { network: Network::start(servers), count, next_seed: Arc::default() }
    }

    /// Returns the number of nodes.
    #[expect(clippy::len_without_is_empty, reason = "there is no lock without nodes")]
    pub fn len(&self) -> usize {
        self.count
    }

    /// Takes a lock away: stores another client's token under `key` on every node, for `ttl`. The
    /// holder notices when it next renews its lease.
    pub fn take(&self, key: &str, ttl: Duration) {
        let ttl = ttl.as_millis().max(1).to_string();
        for node in 0..self.count {
            self.command(node, &["SET", key, "another client's token", "PX", &ttl]);
        }
    }

    /// Returns how many nodes store `key`.
    pub fn holding(&self, key: &str) -> usize {
        let stores = |node: &usize| !self.stored_for(*node, key).is_zero();
        (0..self.count).filter(stores).count()
    }

    /// Returns how often the nodes have run a command, such as `set`, including calls by scripts.
    pub fn calls(&self, command: &str) -> u64 {
        (0..self.count).map(|node| self.server(node, |server, _| server.calls(command))).sum()
    }

    /// Returns how long a node will store `key`; zero if it does not.
    pub fn stored_for(&self, node: usize, key: &str) -> Duration {
        self.server(node, |server, now| {
            let stored = server.keys(now).find(|it| it.name == key.as_bytes());
            stored.map_or(Duration::ZERO, |stored| stored.ttl.unwrap_or(Duration::MAX))
        })
    }

    /// Runs a command on a node, whatever faults it has, and returns the reply as RESP. This is for
    /// the preparation of a test and for its checks.
    pub fn command(&self, node: usize, command: &[&str]) -> Vec<u8> {
        let mut request = format!("*{}\r\n", command.len()).into_bytes();
        for argument in command {
            request.extend(format!("${}\r\n{argument}\r\n", argument.len()).into_bytes());
        }
        self.network.with(|state, now| {
            let server = state.server(node);
            let (connection, mut reply) = (server.connect(), Vec::new());
            server.receive(now, connection, &request);
            server.take_output(connection, &mut reply);
            server.disconnect(connection);
            state.flush(node, now);
            reply
        })
    }

    /// Gives access to the server of a node, for instance to change its clock. The second argument is
    /// the time since the nodes were started, which the methods of [`Server`] need.
    pub fn server<T>(&self, node: usize, use_it: impl FnOnce(&mut Server, Duration) -> T) -> T {
        self.network.with(|state, now| use_it(state.server(node), now))
    }

    /// Returns a hash of everything that the nodes have received, and when. It is the same for two runs
    /// only if they did the same.
    #[doc(hidden)]
    pub fn digest(&self) -> u64 {
        self.network.with(|state, _| state.digest)
    }

    /// Returns what clients have written since the last call. The first call returns nothing. It uses
    /// up the results of [`Server::take_changes`].
    #[doc(hidden)]
    pub fn take_writes(&self) -> Vec<Write> {
        self.network.with(|state, _| state.writes.replace(Vec::new()).unwrap_or_default())
    }

    // ---- faults ----------------------------------------------------------------------------------

    /// Stops the server process of a node. It refuses connections until [`restart`](Self::restart).
    pub fn stop(&self, node: usize) {
        self.network.with(|state, now| {
            state.set_reach(node, Reach::Stopped, now);
            state.close_connections(node, true);
            state.reset_replication(node, now);
        });
    }

    /// Starts a new server process on a node, with the stored keys or without any. If one is running,
    /// it is stopped first.
    pub fn restart(&self, node: usize, keep_data: bool) {
        self.stop(node);
        self.network.with(|state, now| {
            state.server(node).restart(now, keep_data);
            state.set_reach(node, Reach::Up, now);
            state.replicate(now);
        });
    }

    /// Separates a node from all clients: nothing arrives until [`reconnect`](Self::reconnect), which
    /// delivers what was sent in between. Does nothing while the server process is stopped.
    pub fn isolate(&self, node: usize) {
        self.network.with(|state, _| state.hold(node, Reach::Isolated));
    }

    /// Freezes the server process of a node, as SIGSTOP does, until [`reconnect`](Self::reconnect).
    /// Then it runs the commands that have arrived in between. Does nothing while the process is
    /// stopped.
    pub fn freeze(&self, node: usize) {
        self.network.with(|state, _| state.hold(node, Reach::Frozen));
    }

    /// Ends [`isolate`](Self::isolate) or [`freeze`](Self::freeze).
    pub fn reconnect(&self, node: usize) {
        self.network.with(|state, now| state.resume(node, now));
    }

    /// Resets the connections to a node. Commands that were already sent still run.
    pub fn reset_connections(&self, node: usize) {
        self.network.with(|state, _| state.close_connections(node, false));
    }

    /// Drops everything on the present connections to a node, without closing them, like a firewall
    /// that has forgotten them.
    pub fn silence_connections(&self, node: usize) {
        self.lose(node, Direction::Request);
        self.lose(node, Direction::Reply);
    }

    /// Drops the requests or the replies on the present connections to a node, without closing them.
    pub fn lose(&self, node: usize, direction: Direction) {
        self.network.with(|state, _| state.silence_connections(node, direction));
    }

    /// Lets each request on the present connections to a node arrive later by `delay`, even after the
    /// client has closed the connection.
    pub fn delay_requests(&self, node: usize, delay: Duration) {
        self.network.with(|state, _| state.delay_requests(node, delay));
    }

    /// Replaces the server of a node by another one, which is a copy of it if `keep_data` is set.
    /// The old one becomes a replica and keeps its connections.
    pub fn fail_over(&self, node: usize, options: Options, keep_data: bool) {
        self.network.with(|state, now| {
            let mut primary = Server::new(options).with_host(format!("node-{node}"));
            if keep_data {
                primary.copy_keys(state.server(node), now, |_| true);
            }
            state.server(node).set_state(State::Replica);
            state.replace_server(node, primary);
        });
    }

    // ---- replicas --------------------------------------------------------------------------------

    /// Makes a node a replica, as `REPLICAOF` does: it refuses writes, gets the keys of `primary` in
    /// place of its own, and counts for `WAIT` there. Expiry times are copied as times of day.
    pub fn replicate(&self, node: usize, primary: usize) {
        self.network.with(|state, now| state.follow(node, primary, now));
    }

    /// Sets how long writes take to reach a node while it is a replica. Default: no time.
    pub fn set_lag(&self, node: usize, lag: Duration) {
        self.network.with(|state, _| state.nodes[node].lag = lag);
    }

    /// Gives a replica all writes of its primary at once.
    pub fn catch_up(&self, replica: usize) {
        self.network.with(|state, now| state.catch_up(replica, now));
    }

    /// Returns up to which [offset](Server::offset) a node has the writes of its primary; `None` if
    /// it is no replica, or has not received anything yet.
    #[doc(hidden)]
    pub fn replicated_offset(&self, node: usize) -> Option<u64> {
        self.network.with(|state, _| state.replicated_offset(node))
    }

    /// Makes a replica a primary. Writes that have not reached it are lost. In a cluster it takes over
    /// the hash slots; otherwise the old primary goes on accepting writes.
    pub fn promote(&self, replica: usize) {
        self.network.with(|state, now| {
            let Some(old) = state.promote(replica) else { return };
            let mut table = state.server(replica).slot_table();
            if table.owners.is_empty() {
                return;
            }
            let nodes = table.owners.iter_mut().chain(table.importers.values_mut());
            nodes.filter(|node| **node == old).for_each(|node| *node = replica);
            // It may not have heard that keys have moved away.
            state.server(replica).remove_keys(now, |name| {
                let slot = slot_of(name);
                table.owners[usize::from(slot)] != replica
                    && table.importers.get(&slot) != Some(&replica)
            });
            self.set_slots(state, &table);
        });
    }

    // ---- clusters --------------------------------------------------------------------------------

    /// Makes the nodes a Redis Cluster, whose primaries divide the hash slots equally. Connect to it
    /// with [`Host::endpoint`] and `redis+cluster://node-0`.
    pub fn form_cluster(&self) {
        self.network.with(|state, _| {
            let primaries = self.primaries(state);
            let slots = usize::from(SLOTS);
            let owners = (0..slots).map(|slot| primaries[slot * primaries.len() / slots]);
            self.set_slots(state, &SlotTable { owners: owners.collect(), ..SlotTable::default() });
        });
    }

    fn primaries(&self, state: &network::State) -> Vec<usize> {
        (0..self.count).filter(|node| !state.is_replica(*node)).collect()
    }

    fn set_slots(&self, state: &mut network::State, table: &SlotTable) {
        for node in 0..self.count {
            state.server(node).join_cluster(node, table.clone());
        }
    }

    /// Moves the hash slot of `key`, with all keys in it, to another node of the cluster. Also ends
    /// [`open_slot`](Self::open_slot), even if the node already owns the slot.
    pub fn move_slot(&self, key: &str, node: usize) {
        let slot = slot(key);
        self.network.with(|state, now| {
            let mut table = state.server(node).slot_table();
            let Some(owner) = table.owners.get_mut(usize::from(slot)) else { return };
            *owner = node;
            table.importers.remove(&slot);
            for other in self.primaries(state).into_iter().filter(|other| *other != node) {
                move_keys(state, other, node, now, |name| slot_of(name) == slot);
            }
            self.set_slots(state, &table);
        });
    }

    /// Begins to move the hash slot of `key` to another node of the cluster. Until
    /// [`move_slot`](Self::move_slot), its owner keeps the keys in it, and the other node gets the new ones.
    /// Does nothing if the slot is moving or the node owns it.
    pub fn open_slot(&self, key: &str, node: usize) {
        self.network.with(|state, _| {
            let mut table = state.server(node).slot_table();
            if table.owners.get(usize::from(slot(key))).is_some_and(|owner| *owner != node) {
                table.importers.entry(slot(key)).or_insert(node);
                self.set_slots(state, &table);
            }
        });
    }

    /// Returns the keys that a node stores in the hash slot of `key`.
    #[doc(hidden)]
    pub fn keys_in_slot(&self, node: usize, key: &str) -> Vec<String> {
        self.server(node, |server, now| {
            let keys = server.keys(now).filter(|stored| slot_of(stored.name) == slot(key));
            keys.map(|stored| String::from_utf8_lossy(stored.name).into_owned()).collect()
        })
    }

    /// Moves one key to the node that [`open_slot`](Self::open_slot) has named for its slot.
    pub fn migrate(&self, key: &str) {
        self.network.with(|state, now| {
            let SlotTable { owners, importers } = state.server(0).slot_table();
            if let Some(importer) = importers.get(&slot(key)) {
                let owner = owners[usize::from(slot(key))];
                move_keys(state, owner, *importer, now, |name| name == key.as_bytes());
            }
        });
    }

    /// Sets how long each message takes. Messages on one connection never overtake each other.
    /// Default: no time.
    pub fn set_delay(&self, delay: impl FnMut(Message) -> Duration + Send + 'static) {
        self.network.with(|state, _| state.delay = Some(Box::new(delay)));
    }

    // ---- clients ---------------------------------------------------------------------------------

    /// Returns a machine for one client. The client's random numbers depend only on `seed`, which must
    /// differ from that of other hosts, and its clock runs faster than the time of the runtime by
    /// `drift_ppm` parts per million.
    pub fn host(&self, seed: u64, drift_ppm: i32) -> Host {
        Host { nodes: self.clone(), seed, drift_ppm, defect: Defect::default() }
    }

    /// Returns the number of requests and leases that a client has not finished. Counts only locks
    /// with the client's own settings.
    #[doc(hidden)]
    pub fn unfinished_requests(client: &Client) -> usize {
        client.unfinished_requests()
    }

    /// Returns the number of open connections, and the number of bytes that clients have not read.
    #[doc(hidden)]
    pub fn leftovers(&self) -> (usize, usize) {
        self.network.with(|state, _| state.leftovers())
    }
}

/// Moves some keys to another node.
fn move_keys(
    state: &mut network::State,
    from: usize,
    to: usize,
    now: Duration,
    is_moved: impl Fn(&[u8]) -> bool,
) {
    // Taken out, because it needs the other one.
    let empty = Server::new(Options::default());
    let mut target = std::mem::replace(state.server(to), empty);
    target.take_keys(state.server(from), now, is_moved);
    *state.server(to) = target;
    state.replicate(now);
}

/// Each client gets its own host.
impl IntoIterator for &Nodes {
    type Item = Endpoint;
    type IntoIter = std::vec::IntoIter<Endpoint>;

    fn into_iter(self) -> Self::IntoIter {
        self.host(self.next_seed.fetch_add(1, Ordering::Relaxed), 0).into_iter()
    }
}

/// The machine of one client, to give it faults of its own: pass it to
/// [`Builder::nodes`](crate::Builder::nodes).
#[derive(Clone, Debug)]
pub struct Host {
    nodes: Nodes,
    seed: u64,
    drift_ppm: i32,
    defect: Defect,
}

impl Host {
    /// Gives the client a defect in its state machine, or in its rule of tenure.
    #[cfg(feature = "__mutants")]
    #[doc(hidden)]
    #[must_use]
    pub fn with_mutants(
        self,
        mutant: Option<crate::protocol::Mutant>,
        tenure_mutant: Option<crate::protocol::tenure::mutants::Mutant>,
    ) -> Host {
        Host { defect: Defect { mutant, tenure_mutant }, ..self }
    }

    /// Returns a node with this URL, for instance behind Sentinels. Its hosts, and those that the
    /// servers announce, must be `node-0`, `node-1` and so on.
    ///
    /// # Errors
    /// See [`Endpoint::parse`].
    pub fn endpoint(&self, url: &str) -> Result<Endpoint, BadUrl> {
        let mut endpoint = Endpoint::parse(url)?;
        endpoint.environment = Some(Environment { host: self.clone() });
        Ok(endpoint)
    }

    /// Separates the client from a node: nothing arrives until [`rejoin`](Self::rejoin), which delivers
    /// what was sent in between.
    pub fn separate(&self, node: usize) {
        self.nodes.network.with(|state, now| state.set_partition(self.seed, node, true, now));
    }

    /// Ends [`separate`](Self::separate).
    pub fn rejoin(&self, node: usize) {
        self.nodes.network.with(|state, now| state.set_partition(self.seed, node, false, now));
    }

    /// Pauses the process of the client, as garbage collection or a busy machine does, until
    /// [`resume`](Self::resume). Its clock and its connections go on.
    pub fn pause(&self) {
        self.nodes.network.with(|state, _| state.pause(self.seed));
    }

    /// Ends [`pause`](Self::pause).
    pub fn resume(&self) {
        self.nodes.network.with(|state, _| state.unpause(self.seed));
    }

    /// Runs a future as a part of the process: it stands still while the process is paused. The client's
    /// own task is such a part, too.
    pub async fn run<F: Future>(&self, future: F) -> F::Output {
        let mut future = pin!(future);
        poll_fn(|cx| {
            ready!(self.poll_running(cx));
            future.as_mut().poll(cx)
        })
        .await
    }

    /// Pending while the process is paused.
    fn poll_running(&self, cx: &Context<'_>) -> Poll<()> {
        self.nodes.network.with(|state, _| state.poll_running(self.seed, cx))
    }

    /// Ends the client as if its process had been killed: requests that are under way arrive, and
    /// nothing else. The client itself does not notice. Whether it believes to hold a lock does not
    /// matter any more.
    pub fn crash(&self) {
        self.nodes.network.with(|state, now| state.crash_host(self.seed, now));
    }
}

impl IntoIterator for &Host {
    type Item = Endpoint;
    type IntoIter = std::vec::IntoIter<Endpoint>;

    fn into_iter(self) -> Self::IntoIter {
        // The URL of a single server is always valid.
        let endpoint = |node| self.endpoint(&format!("redis://node-{node}"));
        (0..self.nodes.count).flat_map(endpoint).collect::<Vec<_>>().into_iter()
    }
}

/// What a client has instead of sockets, a clock and random numbers.
#[derive(Clone)]
pub(crate) struct Environment {
    host: Host,
}

impl Environment {
    /// Connects to the node whose number is in the address: `node-0`, `node-1` and so on.
    pub(crate) async fn connect(&self, address: &ConnectionAddr) -> io::Result<SimulatedStream> {
        let number = host_port(address).and_then(|(host, _)| host.strip_prefix("node-"));
        let node = number.and_then(|number| number.parse().ok());
        let node = node.filter(|&node: &usize| node < self.host.nodes.count);
        let node = node.ok_or_else(|| io::Error::new(io::ErrorKind::NotFound, "unknown host"))?;
        self.host.nodes.network.connect(self.host.seed, node).await
    }

    /// Runs the task of the client.
    pub(crate) async fn run(self, task: Task) {
        self.host.run(task).await;
    }

    pub(crate) fn defect(&self) -> Defect {
        self.host.defect
    }

    pub(crate) fn clock(&self) -> Clock {
        Clock::simulated(self.host.drift_ppm)
    }

    pub(crate) fn random(&self) -> Random {
        Random::simulated(self.host.seed)
    }
}
