//! A simulated Redis or Valkey server: bytes in, bytes out, and time as an argument.
//!
//! [`Server`] has the commands that lock libraries use, and the usual ones for strings, hashes, lists,
//! sets, sorted sets and streams. Replies, errors and expiry are those of the [`Version`] in its
//! [`Options`]. It does no I/O and reads no clock: equal calls give equal bytes.
//!
//! Users reach it as `leasehold::testing::server`, which has an example. The items that are hidden here serve
//! the library's simulated network and `leasehold fake`.

mod acl;
mod arguments;
mod blocking;
mod call;
mod changes;
mod clients;
mod clock;
mod command_table;
mod connection;
mod dispatch;
mod errors;
mod expiry;
mod floats;
mod hashes;
mod info;
mod keys;
mod keyspace;
mod lists;
#[cfg(feature = "lua")]
mod lua;
mod order;
mod own_scripts;
mod pops;
mod pubsub;
mod replication;
mod reply;
mod request;
mod scripts;
mod sentinel;
mod sets;
mod slots;
mod sorted_sets;
mod streams;
mod strings;
mod tracking;
mod transactions;
mod unsupported;
mod version;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

pub use acl::{UnknownRule, User};
#[doc(hidden)]
pub use changes::{Change, ExecutedCommand, StoredValue};
pub use clock::ServerClock;
pub use connection::ConnectionId;
#[cfg(feature = "lua")]
#[doc(hidden)]
pub use lua::LuaScripts;
#[doc(hidden)]
pub use own_scripts::OwnScripts;
#[doc(hidden)]
pub use reply::{Reply, Text};
#[doc(hidden)]
pub use request::parse as parse_request;
#[doc(hidden)]
pub use scripts::{Script, ScriptContext, ScriptEngine};
#[doc(hidden)]
pub use unsupported::Refusal;
pub use version::{Product, Version};

use blocking::Blocked;
#[doc(hidden)]
pub use changes::{KeyChange, KeyEvent};
#[doc(hidden)]
pub use command_table::first_key;
use connection::Connection;
use keyspace::{DATABASES, Keyspace, Value};
use order::Order;
use replication::Replication;
#[doc(hidden)]
pub use replication::Snapshot;
use scripts::ScriptCache;
#[doc(hidden)]
pub use sentinel::Monitored;
use sentinel::Sentinel;
use slots::Slots;
#[doc(hidden)]
pub use slots::{SlotTable, slot_of};
use tracking::Tracker;
use unsupported::Unsupported;
use version::Since;

/// The configuration of a [`Server`].
#[derive(Debug)]
pub struct Options {
    /// The version that it reports, and whose behaviour it has.
    pub version: Version,
    /// The password of the user `default`, as in `requirepass`.
    pub password: Option<String>,
    /// Other users, or another `default`.
    pub users: Vec<User>,
    /// Its wall clock.
    pub clock: ServerClock,
    /// For how long it has been running.
    pub uptime: Duration,
    /// Decides the identity of its processes (`run_id`).
    pub seed: u64,
    /// What runs Lua scripts.
    pub scripts: Box<dyn ScriptEngine>,
}

/// Redis 7.0 without a password, started a day ago, in the year 2027.
impl Default for Options {
    fn default() -> Options {
        Options {
            version: Version::REDIS_7_0,
            password: None,
            users: Vec::new(),
            clock: ServerClock::new(1_800_000_000_000_000),
            uptime: Duration::from_secs(86_400),
            seed: 0,
            scripts: Box::new(OwnScripts),
        }
    }
}

/// Whether a server refuses commands, and with which error.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum State {
    /// It refuses none.
    #[default]
    Normal,
    /// It loads its data: `LOADING`.
    Loading,
    /// A script takes too long: `BUSY`.
    Busy,
    /// It uses more than `maxmemory`, and evicts nothing: `OOM`.
    OutOfMemory,
    /// It is a replica: `READONLY`.
    Replica,
    /// It is a replica that lost its primary and serves no stale data: `MASTERDOWN`.
    MasterDown,
    /// Too few replicas are connected to it: `NOREPLICAS`.
    NoReplicas,
}

/// A key as [`Server::keys`] shows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoredKey<'a> {
    /// The number that `SELECT` takes.
    pub database: u8,
    /// Its name.
    pub name: &'a [u8],
    /// `None` if it does not hold a string.
    pub value: Option<&'a [u8]>,
    /// What `PTTL` answers; `None` if it does not expire.
    pub ttl: Option<Duration>,
}

/// One simulated server: its keys, connections, scripts and clock.
#[derive(Debug)]
pub struct Server {
    version: Version,
    /// The name under which other servers announce it. Empty outside a simulated network.
    host: String,
    /// Whether its policy is to evict keys when its memory is full.
    may_evict: bool,
    /// `INFO` leaves out the lines that begin with one of these.
    hidden_info: Vec<&'static str>,
    /// Set if the server is a Sentinel.
    sentinel: Option<Sentinel>,
    /// The first is `default`.
    users: Vec<User>,
    clock: ServerClock,
    state: State,
    /// The replies to requests that are not run, by the beginning of the request in lower case.
    fixed_replies: BTreeMap<Vec<Vec<u8>>, Vec<u8>>,
    keys: Keyspace,
    /// Set if the server is part of a cluster.
    slots: Option<Slots>,
    replication: Replication,
    connections: BTreeMap<ConnectionId, Box<Connection>>,
    /// Connections with output, and those that were closed.
    ready: BTreeSet<ConnectionId>,
    blocked: Blocked,
    trackers: BTreeMap<ConnectionId, Tracker>,
    scripts: ScriptCache,
    /// How often each command has run.
    calls: BTreeMap<&'static str, u64>,
    /// The commands since `take_commands`; `None` before its first call.
    executed: Option<Vec<ExecutedCommand>>,
    order: Order,
    unsupported: Unsupported,
    process: Process,
    /// What the wall clock shows to the command that is running.
    wall_us: i64,
}

/// What a restart replaces.
#[derive(Debug)]
struct Process {
    number: u32,
    run_id: String,
    /// The state of SplitMix64.
    random: u64,
    last_connection: u64,
    /// In seconds since 1970, as Redis computes its uptime.
    started_s: i64,
    evicted_keys: u64,
}

impl Server {
    /// A server that starts at the beginning of the simulation.
    pub fn new(options: Options) -> Server {
        let Options { version, password, users, clock, uptime, seed, scripts } = options;
        let mut all_users = vec![User::default_user(password)];
        for user in users {
            match all_users.iter_mut().find(|known| known.name == user.name) {
                Some(known) => *known = user,
                None => all_users.push(user),
            }
        }
        let wall_us = clock.now_us(Duration::ZERO);
        let uptime_s = i64::try_from(uptime.as_secs()).unwrap_or(i64::MAX);
        let mut process = Process {
            number: 0,
            run_id: String::new(),
            random: seed,
            last_connection: 0,
            started_s: wall_us.div_euclid(1_000_000).saturating_sub(uptime_s),
            evicted_keys: 0,
        };
        process.draw_run_id();
        Server {
            version,
            host: String::new(),
            may_evict: false,
            hidden_info: Vec::new(),
            sentinel: None,
            users: all_users,
            clock,
            state: State::default(),
            fixed_replies: BTreeMap::new(),
            keys: Keyspace::new(),
            slots: None,
            replication: Replication::default(),
            connections: BTreeMap::new(),
            ready: BTreeSet::new(),
            blocked: Blocked::default(),
            trackers: BTreeMap::new(),
            scripts: ScriptCache::new(scripts),
            calls: BTreeMap::new(),
            executed: None,
            order: Order::default(),
            unsupported: Unsupported::default(),
            process,
            wall_us,
        }
    }

    /// A server for the data of a test. It runs any Lua script if the feature `lua` is on, and
    /// `seed` makes the choices that Redis leaves open.
    #[doc(hidden)]
    pub fn for_data(seed: u64) -> Server {
        let options = Options::default();
        #[cfg(feature = "lua")]
        let options = Options { scripts: Box::new(LuaScripts::new(seed)), ..options };
        Server::new(options).with_order(seed)
    }

    /// Lets `seed` choose the order of unordered replies, the pages of `SCAN`, and random elements.
    #[doc(hidden)]
    #[must_use]
    pub fn with_order(self, seed: u64) -> Server {
        Server { order: Order::seeded(seed), ..self }
    }

    /// Sets the name under which other servers announce it.
    #[doc(hidden)]
    #[must_use]
    pub fn with_host(self, host: String) -> Server {
        Server { host, ..self }
    }

    // ---- connections -------------------------------------------------------------------------

    /// Accepts a connection.
    pub fn connect(&mut self) -> ConnectionId {
        self.process.last_connection += 1;
        let id =
            ConnectionId { process: self.process.number, number: self.process.last_connection };
        self.connections.insert(id, Box::new(Connection::new(id, self.initial_user())));
        id
    }

    /// The other side has closed the connection.
    pub fn disconnect(&mut self, id: ConnectionId) {
        if let Some(mut connection) = self.connections.remove(&id) {
            self.release(&mut connection);
        }
        self.ready.remove(&id);
    }

    /// Takes bytes that arrived at `now`, the time since the simulation began, and runs every
    /// complete command.
    pub fn receive(&mut self, now: Duration, id: ConnectionId, bytes: &[u8]) {
        self.set_time(now);
        self.answer_blocked();
        self.serve(id, bytes);
        self.resume_answered();
    }

    fn serve(&mut self, id: ConnectionId, bytes: &[u8]) {
        // Taken out, so that commands can change it and the server.
        let Some(mut connection) = self.connections.remove(&id) else { return };
        self.run_requests(&mut connection, bytes);
        if !connection.is_open {
            self.release(&mut connection);
        }
        if !connection.is_open || !connection.outbox.is_empty() {
            self.ready.insert(id);
        }
        self.connections.insert(id, connection);
        self.send_invalidations();
    }

    /// Whether the server has not closed the connection. It does after `QUIT`, `CLIENT KILL` and
    /// malformed requests.
    pub fn is_open(&self, id: ConnectionId) -> bool {
        self.connections.get(&id).is_some_and(|connection| connection.is_open)
    }

    /// A connection that has output or was closed by the server, until
    /// [`take_output`](Self::take_output) is called for it.
    #[doc(hidden)]
    pub fn next_ready(&self) -> Option<ConnectionId> {
        self.ready.first().copied()
    }

    /// Moves what the server has written to the end of `out`.
    pub fn take_output(&mut self, id: ConnectionId, out: &mut Vec<u8>) {
        self.ready.remove(&id);
        if let Some(connection) = self.connections.get_mut(&id) {
            out.append(&mut connection.outbox);
            if !connection.is_open {
                self.connections.remove(&id);
            }
        }
    }

    // ---- time and faults ---------------------------------------------------------------------

    /// Deletes the keys that have expired at `now`, which notifies connections that track them, and
    /// ends each pop or read whose timeout is over. Otherwise this happens with the next command.
    pub fn advance(&mut self, now: Duration) {
        self.set_time(now);
        self.answer_blocked();
        self.resume_answered();
        self.send_invalidations();
    }

    /// When the next key expires, as time since the simulation began; `None` if no key does.
    #[doc(hidden)]
    pub fn next_expiry(&self) -> Option<Duration> {
        let last_ms = self.keys.next_expiry_ms()?;
        let gone_ms = last_ms.saturating_add(1 - self.early_expiry_ms());
        self.clock.time_of(gone_ms.saturating_mul(1_000))
    }

    /// Its wall clock.
    pub fn clock(&mut self) -> &mut ServerClock {
        &mut self.clock
    }

    /// Changes which commands it refuses, until the next call.
    pub fn set_state(&mut self, state: State) {
        self.state = state;
        if self.is_replica() {
            self.close_blocked();
        }
    }

    /// Gives it a `maxmemory` and the policy `allkeys-lru`. It still evicts only what [`evict`](Self::evict) names.
    pub fn enable_eviction(&mut self) {
        self.may_evict = true;
    }

    /// Leaves the lines that begin with `start` out of `INFO`, as proxies and managed services may.
    pub fn hide_from_info(&mut self, start: &'static str) {
        self.hidden_info.push(start);
    }

    /// Evicts a key, as a server does whose memory is full. Does nothing if there is no such key.
    pub fn evict(&mut self, now: Duration, key: &str) {
        let is_evicted = |name: &[u8]| name == key.as_bytes();
        self.process.evicted_keys += self.keys(now).filter(|it| is_evicted(it.name)).count() as u64;
        self.remove_keys(now, is_evicted);
    }

    /// Sets the reply, in RESP, to requests that begin with these arguments. They are not run. This
    /// is for commands that the simulated server lacks, such as `SENTINEL`, and for errors such as
    /// `MOVED`. If several beginnings fit, the longest counts. `None` removes the reply.
    pub fn answer(&mut self, request: &[&str], reply: Option<&str>) {
        let request = request.iter().map(|part| part.to_ascii_lowercase().into_bytes()).collect();
        match reply {
            Some(reply) => self.fixed_replies.insert(request, reply.as_bytes().to_vec()),
            None => self.fixed_replies.remove(&request),
        };
    }

    fn fixed_reply(&self, arguments: &[&[u8]]) -> Option<&[u8]> {
        let is_start = |(request, _): &(&Vec<Vec<u8>>, _)| {
            let same = |(part, argument): (&Vec<u8>, &&[u8])| part.eq_ignore_ascii_case(argument);
            request.len() <= arguments.len() && request.iter().zip(arguments).all(same)
        };
        // A longer beginning comes later than a shorter one.
        self.fixed_replies.iter().rev().find(is_start).map(|(_, reply)| reply.as_slice())
    }

    /// Replaces the process by a new one, with the same keys or none. All connections are lost, and
    /// so are scripts, except that Redis before version 7 stores them like keys. The [`State`] stays.
    pub fn restart(&mut self, now: Duration, keep_data: bool) {
        self.connections.clear();
        self.ready.clear();
        self.blocked = Blocked::default();
        self.trackers.clear();
        if !keep_data || self.version.has(Since::REDIS_7) {
            self.scripts.clear();
        }
        if keep_data {
            self.keys.forget_observers();
        } else {
            self.keys = Keyspace::new();
        }
        self.process.number += 1;
        self.process.last_connection = 0;
        self.process.evicted_keys = 0;
        self.process.started_s = self.clock.now_us(now).div_euclid(1_000_000);
        self.process.draw_run_id();
        self.set_time(now);
    }

    /// The keys that exist at `now`.
    pub fn keys(&self, now: Duration) -> impl Iterator<Item = StoredKey<'_>> {
        let now_ms = self.clock.now_us(now).div_euclid(1_000);
        let expired_ms = now_ms - 1 + self.early_expiry_ms();
        let databases = (0..DATABASES).flat_map(|database| {
            self.keys
                .iter(database)
                .map(move |(name, value, expires_ms)| (database, name, value, expires_ms))
        });
        databases
            .filter(move |(.., expires_ms)| expires_ms.is_none_or(|at_ms| at_ms > expired_ms))
            .map(move |(database, name, value, expires_ms)| StoredKey {
                database,
                name,
                value: if let Value::String(value) = value { Some(value) } else { None },
                ttl: expires_ms
                    .map(|at_ms| Duration::from_millis(u64::try_from(at_ms - now_ms).unwrap_or(0))),
            })
    }

    /// How often a command has run, such as `get` or `client|kill`, including calls by scripts.
    pub fn calls(&self, command: &str) -> u64 {
        self.calls.get(command).copied().unwrap_or(0)
    }

    // ---- for commands ------------------------------------------------------------------------

    fn set_time(&mut self, now: Duration) {
        self.wall_us = self.clock.now_us(now);
        self.expire();
    }

    /// Deletes expired keys. Redis keeps a key until the millisecond of its expiry is over; since
    /// Redis 8 active expiry may delete it as soon as that begins, which is always so here.
    fn expire(&mut self) {
        if self.keys.expire(self.now_ms() - 1 + self.early_expiry_ms()) {
            self.note_changes(None);
        }
    }

    fn early_expiry_ms(&self) -> i64 {
        self.version.has(Since::EARLY_EXPIRY).into()
    }

    /// Milliseconds since 1970.
    fn now_ms(&self) -> i64 {
        self.wall_us.div_euclid(1_000)
    }

    /// The user of connections that did not authenticate, if that is permitted.
    fn initial_user(&self) -> Option<usize> {
        self.users.first().filter(|user| !user.needs_password()).map(|_| 0)
    }

    /// Ends everything that a connection has at the server.
    fn release(&mut self, connection: &mut Connection) {
        transactions::unwatch_all(self, connection);
        connection.channels.clear();
        connection.patterns.clear();
        connection.transaction = None;
        self.untrack(connection.id);
        self.blocked.remove(connection.id);
    }

    /// Calls `visit` with every open connection but the one whose command is running. It may write
    /// to them.
    fn for_others(&mut self, mut visit: impl FnMut(&mut Connection)) {
        for connection in self.connections.values_mut().filter(|connection| connection.is_open) {
            visit(connection);
            if !connection.outbox.is_empty() {
                self.ready.insert(connection.id);
            }
        }
    }

    /// Closes a connection, but not the one whose command is running.
    fn close(&mut self, id: ConnectionId) {
        if let Some(mut connection) = self.connections.remove(&id) {
            connection.is_open = false;
            self.release(&mut connection);
            self.connections.insert(id, connection);
            self.ready.insert(id);
        }
    }
}

impl Process {
    fn draw_run_id(&mut self) {
        let digits =
            (0..3).map(|_| format!("{:016x}", split_mix(&mut self.random))).collect::<String>();
        self.run_id = digits.chars().take(40).collect();
    }
}

/// Returns the next number of SplitMix64.
fn split_mix(state: &mut u64) -> u64 {
    *state = state.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let mut mixed = *state;
    mixed = (mixed ^ mixed >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    mixed = (mixed ^ mixed >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ mixed >> 31
}

impl Server {
    /// Copies the keys that `other` stores at `now` and that `is_wanted`, with their expiry.
    #[doc(hidden)]
    pub fn copy_keys(
        &mut self,
        other: &Server,
        now: Duration,
        is_wanted: impl Fn(&StoredKey<'_>) -> bool,
    ) {
        self.set_time(now);
        for stored in other.keys(now).filter(is_wanted) {
            let Some(value) = other.keys.get(stored.database, stored.name) else { continue };
            let expires_ms = stored.ttl.map(|ttl| {
                self.now_ms().saturating_add(i64::try_from(ttl.as_millis()).unwrap_or(i64::MAX))
            });
            self.keys.set(stored.database, stored.name, value.clone(), expires_ms);
        }
    }
}
