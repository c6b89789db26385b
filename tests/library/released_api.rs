//! Uses the whole public API of release db5fa1c, with all features; its modules have what later
//! releases added. The test is that this compiles: a change that needs an edit here breaks the
//! programs of users.
#![allow(dead_code, reason = "the functions are only compiled")]
#![allow(clippy::wildcard_enum_match_arm, reason = "it knows only the released variants")]

use std::error::Error;
use std::fmt::{Debug, Display};
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use leasehold::testing::server::{
    Change, ConnectionId, Options, OwnScripts, Product, Reply, Script, ScriptContext, ScriptEngine,
    Server, ServerClock, State, StoredKey, StoredValue, Text, UnknownRule, User, Version,
    parse_request,
};
use leasehold::testing::{Direction, Host, Message, Nodes};
use leasehold::{
    AcquireError, BadUrl, Builder, Client, ConnectError, Endpoint, Event, Events, ExtendError,
    Guard, Holder, IntoEndpoint, Lease, Lock, Loss, NodeError, ReleaseError, Released, Retry, Risk,
    SettingsError, Shortfall, Vote, Votes, WithLockError, blocking,
};
use redis::ConnectionInfo;

type BoxError = Box<dyn Error + Send + Sync>;
type Acquired = Result<Guard, AcquireError>;

/// Compiles if the value has the type `T`.
fn is<T>(_: T) {}

/// Compiles if the future gives a `T` and can move between threads.
fn gives<T>(_: impl Future<Output = T> + Send) {}

/// Compiles if the type has all these traits.
macro_rules! implements {
    ($type:ty: $($bound:path),+) => {{
        fn check<T: $($bound +)+>() {}
        check::<$type>();
    }};
}

// After the macro, which they use.
mod b36f5d9;
mod protocol;
mod simulated_server;
mod v0_1_1;
mod v0_1_3;
mod v0_1_4;
mod v0_1_5;
mod v0_1_6;

fn connecting(tls: rustls::ClientConfig) {
    let builder = Client::builder()
        .node("url")
        .nodes(["url"])
        .credentials(|node: String| async { Ok::<_, BoxError>((node, String::new())) })
        .tls(tls.clone())
        .tls(Arc::new(tls))
        .record("folder");
    gives::<Result<Client, ConnectError>>(builder.connect());
    gives::<Result<Client, ConnectError>>(Client::connect(["url"]));
    is::<Result<blocking::Client, ConnectError>>(blocking::Client::connect(["url"]));
}

fn acquiring(client: Client, timeout: Duration) {
    gives::<Acquired>(client.acquire("key"));
    gives::<Acquired>(client.try_acquire("key"));
    gives::<Acquired>(client.acquire_within("key", timeout));
    gives::<Result<u8, WithLockError>>(client.with_lock("key", |_: Lease| async { 1 }));
    let lock: Lock = client.lock_all(["a", "b"]);
    gives::<Acquired>(lock.acquire());
    gives::<Acquired>(lock.try_acquire());
    gives::<Acquired>(lock.acquire_within(timeout));
    gives::<Result<u8, WithLockError>>(lock.run(|_: Lease| async { 1 }));
    gives::<Option<Event>>(client.events().next());
    gives::<Result<Released, ReleaseError>>(client.shutdown());
}

fn holding(guard: Guard, votes: &Votes) {
    let lease: &Lease = &guard;
    is::<(usize, Option<&str>)>((lease.keys().len(), lease.keys().next()));
    gives::<Loss>(lease.lost());
    gives::<Result<Instant, ExtendError>>(lease.extend());
    gives::<Result<Released, ReleaseError>>(guard.release());
    is::<Option<(&str, &Vote)>>(votes.iter().next());
}

fn without_async(client: &blocking::Client, guard: &blocking::Guard) {
    let lock: blocking::Lock = client.lock_all(["a", "b"]).with(Lock::fenced);
    is::<Result<u8, WithLockError>>(lock.run(|_: &Lease| 1));
    is::<Result<u8, WithLockError>>(client.with_lock("key", |_: &Lease| 1));
    is::<&Lease>(guard);
}

fn conversions() {
    implements!(&str: IntoEndpoint);
    implements!(&String: IntoEndpoint);
    implements!(String: IntoEndpoint);
    implements!(Endpoint: IntoEndpoint);
    implements!(ConnectionInfo: IntoEndpoint);
    implements!(redis::Client: IntoEndpoint);
    implements!(&redis::Client: IntoEndpoint);
    implements!(ConnectError: From<BadUrl>, From<SettingsError>);
    implements!(AcquireError: From<SettingsError>);
    implements!(WithLockError: From<AcquireError>);
    implements!(&Nodes: IntoIterator<Item = Endpoint>);
    implements!(&Host: IntoIterator<Item = Endpoint>);
}

fn simulating(host: &Host) {
    let nodes: Nodes = Nodes::with_options([Options::default()]);
    nodes.set_delay(|_: Message| Duration::ZERO);
    is::<u8>(nodes.server(0, |server: &mut Server, now: Duration| {
        server.announce_shards([(0_usize, 1_usize, String::new())]);
        is::<Option<StoredKey<'_>>>(server.keys(now).next());
        1
    }));
    gives::<u8>(host.run(async { 1 }));
    is::<Result<Option<usize>, Text>>(parse_request(b"", &mut Vec::<&[u8]>::new()));
    is::<Text>(std::borrow::Cow::Borrowed(b""));
    is::<Version>(const { Version::new(Product::Redis, 7, 0, 0) });
    implements!(OwnScripts: ScriptEngine);
}

/// A user's type, which implements the traits of the library.
#[derive(Debug)]
struct Custom;

impl IntoEndpoint for Custom {
    fn into_endpoint(self) -> Result<Endpoint, BadUrl> {
        Endpoint::parse("url")
    }
}

impl ScriptEngine for Custom {
    fn compile(&mut self, _: &[u8]) -> Result<(), Text> {
        Ok(())
    }

    fn run(
        &mut self,
        script: Script<'_>,
        _: &[&[u8]],
        command: &[&[u8]],
        redis: &mut ScriptContext<'_>,
    ) -> Reply {
        is::<bool>(redis.is_permitted(command));
        is::<Version>(redis.version());
        is::<Reply>(redis.uncaught(b"", script, 1_usize));
        redis.call(command)
    }
}

// One function per type, for its traits, fields, variants and remaining methods.

fn builder() {
    implements!(Builder: Clone, Debug, Default, Send, Sync);
    is::<fn(Builder, Duration) -> Builder>(Builder::ttl);
    is::<fn(Builder, u32, Duration) -> Builder>(Builder::drift);
    is::<fn(Builder, Duration) -> Builder>(Builder::renew_every);
    is::<fn(Builder, Duration) -> Builder>(Builder::node_timeout);
    is::<fn(Builder, Duration) -> Builder>(Builder::release_within);
    is::<fn(Builder, Duration) -> Builder>(Builder::connect_timeout);
    is::<fn(Builder, Retry) -> Builder>(Builder::retry);
    is::<fn(Builder, bool) -> Builder>(Builder::repair);
    is::<fn(Builder, Duration) -> Builder>(Builder::max_ttl);
    is::<fn(Builder, bool) -> Builder>(Builder::restart_guard);
    is::<fn(Builder, bool) -> Builder>(Builder::fresh_servers);
    is::<fn(Builder, u8) -> Builder>(Builder::replicas);
    is::<fn(Builder, bool) -> Builder>(Builder::wake_up);
}

fn client() {
    implements!(Client: Clone, Debug, Send, Sync);
    is::<fn() -> Builder>(Client::builder);
    is::<fn(&Client) -> &[String]>(Client::nodes);
    is::<fn(&Client, &str) -> Lock>(Client::lock);
    is::<fn(&Client) -> Events>(Client::events);
}

fn connect_error(value: ConnectError) {
    implements!(ConnectError: Error, Send, Sync);
    match value {
        ConnectError::BadUrl(inner) => is::<BadUrl>(inner),
        ConnectError::DuplicateNode { first, second } => is::<(String, String)>((first, second)),
        ConnectError::Settings(inner) => is::<SettingsError>(inner),
        ConnectError::Unreachable { ready, nodes } => {
            is::<(usize, Vec<(String, Option<NodeError>)>)>((ready, nodes))
        }
        ConnectError::Trust(inner) => is::<String>(inner),
        ConnectError::NoThread(inner) => is::<io::Error>(inner),
        ConnectError::Recording { folder, error } => {
            is::<(std::path::PathBuf, io::Error)>((folder, error))
        }
        ConnectError::NoRandomness(error) => is::<Option<i32>>(error.raw_os_error()),
        ConnectError::NoNode | ConnectError::NoRuntime | ConnectError::Closed => {}
        _ => {}
    }
}

fn bad_url(value: BadUrl) {
    implements!(BadUrl: Clone, Eq, Error, Send, Sync);
    let BadUrl { url, .. } = value;
    is::<String>(url);
}

fn node_error(value: NodeError) {
    implements!(NodeError: Error, Send, Sync);
    match value {
        NodeError::Io(inner) => is::<io::Error>(inner),
        NodeError::Silent(inner) => is::<Duration>(inner),
        NodeError::Refused { command, reply } => is::<(&'static str, String)>((command, reply)),
        NodeError::Mode(inner) => is::<String>(inner),
        NodeError::UnknownPrimary(inner) => is::<String>(inner),
        NodeError::Credentials(inner) => is::<BoxError>(inner),
        NodeError::Duplicate(inner) => is::<String>(inner),
        NodeError::Hangup | NodeError::Replica | NodeError::Protocol | NodeError::NoSlots => {}
        _ => {}
    }
}

fn settings_error() {
    implements!(SettingsError: Copy, Eq, Error, Send, Sync);
}

fn endpoint() {
    implements!(Endpoint: Clone, Debug, Send, Sync);
    is::<fn(&str) -> Result<Endpoint, BadUrl>>(Endpoint::parse);
    is::<fn(Endpoint, &str) -> Endpoint>(Endpoint::with_password);
    is::<fn(&Endpoint) -> &str>(Endpoint::name);
    is::<fn(&Endpoint) -> &ConnectionInfo>(Endpoint::connection_info);
}

fn acquire_error(value: AcquireError) {
    implements!(AcquireError: Clone, Eq, Error, Send, Sync);
    match value {
        AcquireError::TimedOut { key, waited, attempts, last } => {
            is::<(String, Duration, u32, Option<Votes>)>((key, waited, attempts, last))
        }
        AcquireError::Taken { key, holder, attempts, last } => {
            is::<(String, Option<Box<Holder>>, u32, Votes)>((key, holder, attempts, last))
        }
        AcquireError::Unavailable { key, attempts, last } => {
            is::<(String, u32, Votes)>((key, attempts, last))
        }
        AcquireError::Occupied { key, ahead } => is::<(String, usize)>((key, ahead)),
        AcquireError::Lost { key, loss } => is::<(String, Loss)>((key, loss)),
        AcquireError::Settings(inner) => is::<SettingsError>(inner),
        AcquireError::NoRandomness(error) => is::<Option<i32>>(error.raw_os_error()),
        AcquireError::Closed => {}
        _ => {}
    }
    is::<fn(&AcquireError) -> bool>(AcquireError::is_taken);
    is::<fn(&AcquireError) -> Option<&Votes>>(AcquireError::last_votes);
}

fn holder(value: Holder) {
    implements!(Holder: Clone, Debug, Eq, Send, Sync);
    let Holder { lease_id, expires_in, .. } = value;
    is::<String>(lease_id);
    is::<Option<Duration>>(expires_in);
}

fn extend_error(value: ExtendError) {
    implements!(ExtendError: Clone, Eq, Error, Send, Sync);
    match value {
        ExtendError::Failed { key, last } => is::<(String, Votes)>((key, last)),
        ExtendError::Lost { key, loss, last } => {
            is::<(String, Loss, Option<Votes>)>((key, loss, last))
        }
        ExtendError::Closed => {}
        _ => {}
    }
}

fn with_lock_error(value: WithLockError) {
    implements!(WithLockError: Clone, Eq, Error, Send, Sync);
    match value {
        WithLockError::Acquire(inner) => is::<AcquireError>(inner),
        WithLockError::Lost { key, loss, last } => {
            is::<(String, Loss, Option<Votes>)>((key, loss, last))
        }
        _ => {}
    }
}

fn loss(value: Loss) {
    implements!(Loss: Copy, Eq, Error, Send, Sync);
    match value {
        Loss::Expired
        | Loss::Gone
        | Loss::Taken
        | Loss::HeldTooLong
        | Loss::Released
        | Loss::Closed => {}
        _ => {}
    }
}

fn release_error(value: ReleaseError) {
    implements!(ReleaseError: Clone, Eq, Error, Send, Sync);
    match value {
        ReleaseError::Lost { loss, last } => is::<(Loss, Option<Votes>)>((loss, last)),
        ReleaseError::Closed => {}
        _ => {}
    }
}

fn released(value: Released) {
    implements!(Released: Clone, Debug, Default, Eq, Send, Sync);
    let Released { unsettled } = value;
    is::<Vec<String>>(unsettled);
}

fn event(value: Event) {
    implements!(Event: Clone, Debug, Eq, Send, Sync);
    match value {
        Event::Acquired { key, waited, denied } => {
            is::<(String, Duration, u32)>((key, waited, denied))
        }
        Event::Denied { key, attempt, votes } => is::<(String, u32, Votes)>((key, attempt, votes)),
        Event::Extended { key, left, valid_for } => {
            is::<(String, Duration, Duration)>((key, left, valid_for))
        }
        Event::RenewalFailed { key, votes } => is::<(String, Votes)>((key, votes)),
        Event::Lost { key, loss, votes } => is::<(String, Loss, Option<Votes>)>((key, loss, votes)),
        Event::Released { key } => is::<String>(key),
        Event::Unsettled { key, nodes } => is::<(String, Vec<String>)>((key, nodes)),
        Event::NodeUp { node, new_process, counts_in } => {
            is::<(String, bool, Option<Duration>)>((node, new_process, counts_in))
        }
        Event::NodeDown { node, error } => is::<(String, String)>((node, error)),
        Event::LocksAtRisk { node, risk } => is::<(String, Risk)>((node, risk)),
        Event::Missed(inner) => is::<u64>(inner),
        _ => {}
    }
}

fn risk(value: Risk) {
    implements!(Risk: Clone, Eq, Error, Send, Sync);
    match value {
        Risk::ClockStep { seconds } => is::<i64>(seconds),
        Risk::Eviction { policy } => is::<String>(policy),
        Risk::ImpossibleUptime | Risk::OtherData => {}
        _ => {}
    }
}

fn events() {
    implements!(Events: Debug, Send, Sync);
}

fn guard() {
    implements!(Guard: Debug, Send, Sync);
    is::<fn(&Guard) -> &Lease>(Guard::lease);
}

fn lease() {
    implements!(Lease: Clone, Debug, Send, Sync);
    is::<fn(&Lease) -> &str>(Lease::key);
    is::<fn(&Lease) -> bool>(Lease::is_held);
    is::<fn(&Lease) -> Result<(), Loss>>(Lease::ensure_held);
    is::<fn(&Lease) -> u64>(Lease::fencing_token);
    is::<fn(&Lease) -> Instant>(Lease::valid_until);
    is::<fn(&Lease) -> Duration>(Lease::remaining);
    is::<fn(&Lease) -> Option<Votes>>(Lease::last_failure);
}

fn lock() {
    implements!(Lock: Clone, Debug, Send, Sync);
    is::<fn(Lock, Duration) -> Lock>(Lock::ttl);
    is::<fn(Lock, Duration) -> Lock>(Lock::renew_every);
    is::<fn(Lock) -> Lock>(Lock::no_renewal);
    is::<fn(Lock, Duration) -> Lock>(Lock::min_validity);
    is::<fn(Lock, Duration) -> Lock>(Lock::max_hold);
    is::<fn(Lock) -> Lock>(Lock::fenced);
    is::<fn(Lock, Retry) -> Lock>(Lock::retry);
}

fn retry(value: Retry) {
    implements!(Retry: Copy, Debug, Default, Eq, Send, Sync);
    let Retry { attempts, delay_min, delay_max } = value;
    is::<Option<u32>>(attempts);
    is::<Duration>(delay_min);
    is::<Duration>(delay_max);
    is::<Retry>(Retry::NEVER);
}

fn shortfall(value: Shortfall) {
    implements!(Shortfall: Copy, Debug, Eq, Send, Sync);
    match value {
        Shortfall::ShortValidity { left, minimum } => is::<(Duration, Duration)>((left, minimum)),
        Shortfall::NoQuorum | Shortfall::TooLate => {}
        _ => {}
    }
}

fn vote(value: Vote) {
    implements!(Vote: Clone, Debug, Display, Eq, Send, Sync);
    match value {
        Vote::Refused { reply } => is::<String>(reply),
        Vote::Unconfirmed { confirmed, needed } => is::<(u64, u8)>((confirmed, needed)),
        Vote::NoAnswer { after } => is::<Duration>(after),
        Vote::NotSent { why } => is::<String>(why),
        Vote::Guarded { up, counts_in } => is::<(Duration, Duration)>((up, counts_in)),
        Vote::Granted
        | Vote::Missing
        | Vote::Taken
        | Vote::NotNeeded
        | Vote::CutOff
        | Vote::Busy => {}
        _ => {}
    }
}

fn votes() {
    implements!(Votes: Clone, Debug, Display, Eq, Send, Sync);
    is::<fn(&Votes) -> Shortfall>(Votes::shortfall);
    is::<fn(&Votes) -> bool>(Votes::is_taken);
    is::<fn(&Votes) -> Option<Duration>>(Votes::guarded_for);
}

fn blocking_client() {
    implements!(blocking::Client: Clone, Debug, Send, Sync);
    is::<fn(Builder) -> Result<blocking::Client, ConnectError>>(blocking::Client::connect_with);
    is::<fn(&blocking::Client, &str) -> blocking::Lock>(blocking::Client::lock);
    is::<fn(&blocking::Client, &str) -> Result<blocking::Guard, AcquireError>>(
        blocking::Client::acquire,
    );
    is::<fn(&blocking::Client, &str) -> Result<blocking::Guard, AcquireError>>(
        blocking::Client::try_acquire,
    );
    is::<fn(&blocking::Client, &str, Duration) -> Result<blocking::Guard, AcquireError>>(
        blocking::Client::acquire_within,
    );
    is::<fn(&blocking::Client) -> &[String]>(blocking::Client::nodes);
    is::<fn(&blocking::Client) -> Events>(blocking::Client::events);
    is::<fn(blocking::Client) -> Result<Released, ReleaseError>>(blocking::Client::shutdown);
}

fn blocking_lock() {
    implements!(blocking::Lock: Clone, Debug, Send, Sync);
    is::<fn(&blocking::Lock) -> Result<blocking::Guard, AcquireError>>(blocking::Lock::acquire);
    is::<fn(&blocking::Lock) -> Result<blocking::Guard, AcquireError>>(blocking::Lock::try_acquire);
    is::<fn(&blocking::Lock, Duration) -> Result<blocking::Guard, AcquireError>>(
        blocking::Lock::acquire_within,
    );
}

fn blocking_guard() {
    implements!(blocking::Guard: Debug, Send, Sync);
    is::<fn(&blocking::Guard) -> Loss>(blocking::Guard::lost);
    is::<fn(&blocking::Guard) -> Result<Instant, ExtendError>>(blocking::Guard::extend);
    is::<fn(blocking::Guard) -> Result<Released, ReleaseError>>(blocking::Guard::release);
}

fn nodes() {
    implements!(Nodes: Clone, Debug, Send, Sync);
    is::<fn(usize) -> Nodes>(Nodes::start);
    is::<fn(&Nodes) -> usize>(Nodes::len);
    is::<fn(&Nodes, &str, Duration)>(Nodes::take);
    is::<fn(&Nodes, &str) -> usize>(Nodes::holding);
    is::<fn(&Nodes, &str) -> u64>(Nodes::calls);
    is::<fn(&Nodes, usize, &str) -> Duration>(Nodes::stored_for);
    is::<fn(&Nodes, usize, &[&str]) -> Vec<u8>>(Nodes::command);
    is::<fn(&Nodes) -> u64>(Nodes::digest);
    is::<fn(&Nodes, usize)>(Nodes::stop);
    is::<fn(&Nodes, usize, bool)>(Nodes::restart);
    is::<fn(&Nodes, usize)>(Nodes::isolate);
    is::<fn(&Nodes, usize)>(Nodes::freeze);
    is::<fn(&Nodes, usize)>(Nodes::reconnect);
    is::<fn(&Nodes, usize)>(Nodes::reset_connections);
    is::<fn(&Nodes, usize)>(Nodes::silence_connections);
    is::<fn(&Nodes, usize, Direction)>(Nodes::lose);
    is::<fn(&Nodes, usize, Duration)>(Nodes::delay_requests);
    is::<fn(&Nodes, usize, Options, bool)>(Nodes::fail_over);
    is::<fn(&Nodes)>(Nodes::form_cluster);
    is::<fn(&Nodes, &str, usize)>(Nodes::move_slot);
    is::<fn(&Nodes, &str, usize)>(Nodes::open_slot);
    is::<fn(&Nodes, &str)>(Nodes::migrate);
    is::<fn(&Nodes, u64, i32) -> Host>(Nodes::host);
    is::<fn(&Client) -> usize>(Nodes::unfinished_requests);
    is::<fn(&Nodes) -> (usize, usize)>(Nodes::leftovers);
}

fn host() {
    implements!(Host: Clone, Debug, Send, Sync);
    is::<fn(&Host, &str) -> Result<Endpoint, BadUrl>>(Host::endpoint);
    is::<fn(&Host, usize)>(Host::separate);
    is::<fn(&Host, usize)>(Host::rejoin);
    is::<fn(&Host)>(Host::pause);
    is::<fn(&Host)>(Host::resume);
    is::<fn(&Host)>(Host::crash);
}

fn direction(value: Direction) {
    implements!(Direction: Copy, Debug, Eq, Send, Sync);
    match value {
        Direction::Request | Direction::Reply => {}
    }
}

fn message(value: Message) {
    implements!(Message: Copy, Debug, Eq, Send, Sync);
    let Message { host, node, direction } = value;
    is::<u64>(host);
    is::<usize>(node);
    is::<Direction>(direction);
}

fn options(value: Options) {
    implements!(Options: Debug, Default, Send);
    let Options { version, password, users, clock, uptime, seed, scripts } = value;
    is::<Version>(version);
    is::<Option<String>>(password);
    is::<Vec<User>>(users);
    is::<ServerClock>(clock);
    is::<Duration>(uptime);
    is::<u64>(seed);
    is::<Box<dyn ScriptEngine>>(scripts);
}

fn state(value: State) {
    implements!(State: Copy, Debug, Default, Eq, Send, Sync);
    match value {
        State::Normal
        | State::Loading
        | State::Busy
        | State::OutOfMemory
        | State::Replica
        | State::MasterDown
        | State::NoReplicas => {}
    }
}

fn stored_key(value: StoredKey<'_>) {
    implements!(StoredKey<'_>: Copy, Debug, Eq, Send, Sync);
    let StoredKey { database, name, value, ttl } = value;
    is::<u8>(database);
    is::<&[u8]>(name);
    is::<Option<&[u8]>>(value);
    is::<Option<Duration>>(ttl);
}

fn server() {
    implements!(Server: Debug, Send);
    is::<fn(Options) -> Server>(Server::new);
    is::<fn(&mut Server) -> ConnectionId>(Server::connect);
    is::<fn(&mut Server, ConnectionId)>(Server::disconnect);
    is::<fn(&mut Server, Duration, ConnectionId, &[u8])>(Server::receive);
    is::<fn(&Server, ConnectionId) -> bool>(Server::is_open);
    is::<fn(&Server) -> Option<ConnectionId>>(Server::next_ready);
    is::<fn(&mut Server, ConnectionId, &mut Vec<u8>)>(Server::take_output);
    is::<fn(&mut Server, Duration)>(Server::advance);
    is::<fn(&Server) -> Option<Duration>>(Server::next_expiry);
    is::<fn(&mut Server) -> &mut ServerClock>(Server::clock);
    is::<fn(&mut Server, State)>(Server::set_state);
    is::<fn(&mut Server, &[&str], Option<&str>)>(Server::answer);
    is::<fn(&mut Server, Duration, bool)>(Server::restart);
    is::<fn(&Server, &str) -> u64>(Server::calls);
    is::<fn(&mut Server) -> Vec<Change>>(Server::take_changes);
}

fn reply(value: Reply) {
    implements!(Reply: Clone, Debug, Eq, Send, Sync);
    match value {
        Reply::Status(inner) => is::<Text>(inner),
        Reply::Error(inner) => is::<Text>(inner),
        Reply::Integer(inner) => is::<i64>(inner),
        Reply::Bulk(inner) => is::<Vec<u8>>(inner),
        Reply::Array(inner) => is::<Vec<Reply>>(inner),
        Reply::Nil => {}
    }
}

fn script(value: Script<'_>) {
    implements!(Script<'_>: Copy, Debug, Send, Sync);
    let Script { sha, text } = value;
    is::<&[u8; 40]>(sha);
    is::<&[u8]>(text);
}

fn script_context() {
    implements!(ScriptContext<'_>: Debug);
}

fn change(value: Change) {
    implements!(Change: Clone, Debug, Eq, Send, Sync);
    let Change { database, key, value, ttl } = value;
    is::<u8>(database);
    is::<Vec<u8>>(key);
    is::<Option<StoredValue>>(value);
    is::<Option<Duration>>(ttl);
}

fn stored_value(value: StoredValue) {
    implements!(StoredValue: Clone, Debug, Eq, Send, Sync);
    match value {
        StoredValue::String(inner) => is::<Vec<u8>>(inner),
        StoredValue::Hash(inner) => is::<Vec<(Vec<u8>, Vec<u8>)>>(inner),
        StoredValue::Stream => {}
    }
}

fn version() {
    implements!(Version: Copy, Debug, Display, Eq, Send, Sync);
    is::<Version>(Version::REDIS_7_0);
    is::<Version>(Version::REDIS_8_2);
    is::<Version>(Version::REDIS_8_6);
    is::<Version>(Version::VALKEY_8_0);
    is::<Version>(Version::VALKEY_9_1);
    is::<fn(Product, u8, u8, u8) -> Version>(Version::new);
}

fn product(value: Product) {
    implements!(Product: Copy, Debug, Eq, Send, Sync);
    match value {
        Product::Redis | Product::Valkey => {}
    }
}

fn user() {
    implements!(User: Clone, Debug, Send, Sync);
    is::<fn(&str, &str) -> Result<User, UnknownRule>>(User::new);
}

fn unknown_rule() {
    implements!(UnknownRule: Clone, Eq, Error, Send, Sync);
}

fn server_clock() {
    implements!(ServerClock: Copy, Debug, Send, Sync);
    is::<fn(i64) -> ServerClock>(ServerClock::new);
    is::<fn(&ServerClock, Duration) -> i64>(ServerClock::now_us);
    is::<fn(&mut ServerClock, i64)>(ServerClock::step);
    is::<fn(&mut ServerClock, Duration, i64)>(ServerClock::set_drift);
}

fn connection_id() {
    implements!(ConnectionId: Copy, Debug, Ord, Send, Sync);
    is::<fn(ConnectionId) -> u64>(ConnectionId::number);
}

fn own_scripts() {
    implements!(OwnScripts: Copy, Debug, Default, Send, Sync);
}
