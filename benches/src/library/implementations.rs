//! The lock implementations that are measured: this library, rslock, go-redsync, rueidislock, and
//! hand-written commands as a lower bound.

use std::fmt::Write as _;
use std::future::Future;
use std::io::{Read, Write};
use std::net::TcpStream as BlockingStream;
use std::str::FromStr;
use std::time::Duration;

use leasehold::Retry;
use leasehold::conformance::RELEASE_SCRIPT;
use leasehold::{Client, Guard};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use rslock::{LockGuard, LockManager};
use strum::{IntoStaticStr, VariantArray};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

#[derive(Clone, Copy, Debug, PartialEq, Eq, IntoStaticStr, VariantArray)]
#[strum(serialize_all = "kebab-case")]
pub enum Implementation {
    /// This library. Like rslock it retries after up to 10 ms, and it has no restart guard, because
    /// the servers are new.
    Leasehold,
    /// rslock, with a delay of up to 10 ms between attempts.
    Rslock,
    /// go-redsync, with the same delays. It has a program of its own: `tests/interop/go-redsync/bench.go`.
    GoRedsync,
    /// rueidislock, whose waiters are notified of a release. It has a program of its own:
    /// `tests/interop/rueidislock`. It is only compared on one node: its keys are all on one deployment,
    /// so it has no counterpart to a majority of independent servers.
    Rueidislock,
    /// Hand-written commands on tokio sockets: one round to acquire and one to release. This is the
    /// least work that an async lock can do.
    ByHand,
    /// The same with a time limit for each round. A server that does not answer would block the others
    /// forever.
    ByHandWithTimeout,
    /// The same commands on blocking sockets: the least work that any lock can do.
    Raw,
}

impl Implementation {
    /// The name on the command line of a client.
    pub fn name(self) -> &'static str {
        self.into()
    }
}

impl FromStr for Implementation {
    type Err = &'static str;

    fn from_str(name: &str) -> Result<Implementation, Self::Err> {
        Implementation::VARIANTS
            .iter()
            .copied()
            .find(|it| it.name() == name)
            .ok_or("unknown implementation")
    }
}

pub trait LockClient: Send + 'static {
    type Held: Send + 'static;

    /// Acquires a lock, and waits while another client holds it.
    fn acquire(&mut self, key: &str) -> impl Future<Output = Self::Held> + Send;

    /// Releases a lock and waits for the replies of the servers.
    fn release(&mut self, held: Self::Held) -> impl Future<Output = ()> + Send;

    /// Whether the lock is still held. Always true for implementations that cannot tell.
    fn is_held(_: &Self::Held) -> bool {
        true
    }
}

const TTL: Duration = Duration::from_secs(10);
/// The longest delay between two attempts to acquire.
const DELAY: Duration = Duration::from_millis(10);

#[derive(Clone, Debug)]
pub struct Leasehold(Client);

impl Leasehold {
    pub async fn connect(urls: &[String]) -> Leasehold {
        let retry = Retry { attempts: None, delay_min: Duration::ZERO, delay_max: DELAY };
        let client = Client::builder().nodes(urls).ttl(TTL).restart_guard(false).retry(retry);
        Leasehold(client.connect().await.expect("servers that run"))
    }
}

impl LockClient for Leasehold {
    type Held = Guard;

    async fn acquire(&mut self, key: &str) -> Guard {
        self.0.acquire(key).await.expect("a lock")
    }

    async fn release(&mut self, held: Guard) {
        // In some benches a server is stopped and does not acknowledge the release.
        let _ = held.release().await.expect("a lock that was held");
    }

    fn is_held(held: &Guard) -> bool {
        held.is_held()
    }
}

#[derive(Clone, Debug)]
pub struct Rslock(LockManager);

impl Rslock {
    /// Creates a client. It connects on first use.
    pub fn new(urls: &[String]) -> Rslock {
        let urls = urls.iter().map(String::as_str).collect();
        let mut locks = LockManager::new(urls);
        locks.set_retry(u32::MAX, DELAY);
        Rslock(locks)
    }
}

impl LockClient for Rslock {
    type Held = LockGuard;

    async fn acquire(&mut self, key: &str) -> LockGuard {
        self.0.acquire(key, TTL).await.expect("a lock")
    }

    async fn release(&mut self, held: LockGuard) {
        held.release().await;
    }
}

/// Encodes the same commands as this library into a buffer that is reused.
#[derive(Debug)]
struct CommandBuffer {
    random: ChaCha8Rng,
    key: String,
    token: String,
    out: String,
}

impl CommandBuffer {
    fn new() -> CommandBuffer {
        let random = ChaCha8Rng::seed_from_u64(now_ns());
        let (key, token, out) = (String::new(), String::new(), String::new());
        CommandBuffer { random, key, token, out }
    }

    /// Encodes `SET NX` with a new random token.
    fn set(&mut self, key: &str) -> &[u8] {
        self.key.clear();
        self.key += key;
        self.token.clear();
        let high = self.random.next_u64() >> 32;
        let low = self.random.next_u64();
        write!(self.token, "{high:08x}{low:016x}").expect("a string");
        let CommandBuffer { token, out, .. } = self;
        out.clear();
        write!(
            out,
            "*6\r\n$3\r\nSET\r\n${}\r\n{key}\r\n${}\r\n{token}\r\n$2\r\nNX\r\n$2\r\nPX\r\n\
             $5\r\n{}\r\n",
            key.len(),
            token.len(),
            TTL.as_millis()
        )
        .expect("a string");
        out.as_bytes()
    }

    fn release(&mut self) -> &[u8] {
        let CommandBuffer { key, token, out, .. } = self;
        out.clear();
        write!(
            out,
            "*5\r\n$4\r\nEVAL\r\n${}\r\n{RELEASE_SCRIPT}\r\n$1\r\n1\r\n${}\r\n{key}\r\n${}\r\n{token}\r\n",
            RELEASE_SCRIPT.len(),
            key.len(),
            token.len()
        )
        .expect("a string");
        out.as_bytes()
    }
}

fn now_ns() -> u64 {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::Realtime);
    time.tv_sec as u64 * 1_000_000_000 + time.tv_nsec as u64
}

const SET: &[u8] = b"+OK\r\n";
const RELEASED: &[u8] = b":1\r\n";

fn address(url: &str) -> &str {
    url.strip_prefix("redis://").expect("a URL with a port")
}

/// See [`Implementation::ByHand`] and [`Implementation::ByHandWithTimeout`].
#[derive(Debug)]
pub struct ByHand {
    streams: Vec<TcpStream>,
    commands: CommandBuffer,
    timeout: Option<Duration>,
}

impl ByHand {
    pub async fn connect(urls: &[String], timeout: Option<Duration>) -> ByHand {
        let mut streams = Vec::new();
        for url in urls {
            let stream = TcpStream::connect(address(url)).await.expect("a server that runs");
            stream.set_nodelay(true).expect("a TCP stream");
            streams.push(stream);
        }
        ByHand { streams, commands: CommandBuffer::new(), timeout }
    }
}

/// [`round`], with a time limit if there is one.
async fn round_within(
    timeout: Option<Duration>,
    streams: &mut [TcpStream],
    command: &[u8],
    answer: &[u8],
) {
    let round = round(streams, command, answer);
    match timeout {
        None => round.await,
        Some(limit) => tokio::time::timeout(limit, round).await.expect("servers that answer"),
    }
}

/// Sends a command to all servers and checks their replies.
async fn round(streams: &mut [TcpStream], command: &[u8], answer: &[u8]) {
    for stream in &mut *streams {
        stream.write_all(command).await.expect("a server that runs");
    }
    for stream in streams {
        // The buffer is larger than the reply. After a short read, tokio knows that the socket is
        // empty and saves another system call.
        let mut reply = [0; 64];
        let length = stream.read(&mut reply).await.expect("a server that runs");
        assert_eq!(&reply[..length], answer);
    }
}

impl LockClient for ByHand {
    type Held = ();

    async fn acquire(&mut self, key: &str) {
        round_within(self.timeout, &mut self.streams, self.commands.set(key), SET).await;
    }

    async fn release(&mut self, (): ()) {
        round_within(self.timeout, &mut self.streams, self.commands.release(), RELEASED).await;
    }
}

/// See [`Implementation::Raw`].
#[derive(Debug)]
pub struct Raw {
    streams: Vec<BlockingStream>,
    commands: CommandBuffer,
}

impl Raw {
    pub fn connect(urls: &[String]) -> Raw {
        let streams = urls.iter().map(|url| {
            let stream = BlockingStream::connect(address(url)).expect("a server that runs");
            stream.set_nodelay(true).expect("a TCP stream");
            stream
        });
        let streams = streams.collect();
        Raw { streams, commands: CommandBuffer::new() }
    }

    /// Acquires and releases all keys with two rounds in total. This measures the throughput of the
    /// servers.
    pub fn batch(&mut self, keys: &[String]) {
        let mut sets = Vec::new();
        let mut releases = Vec::new();
        for key in keys {
            sets.extend_from_slice(self.commands.set(key));
            releases.extend_from_slice(self.commands.release());
        }
        blocking_round(&mut self.streams, &sets, &SET.repeat(keys.len()));
        blocking_round(&mut self.streams, &releases, &RELEASED.repeat(keys.len()));
    }
}

/// Like [`round`], with blocking sockets and any number of commands.
fn blocking_round(streams: &mut [BlockingStream], commands: &[u8], answers: &[u8]) {
    for stream in &mut *streams {
        stream.write_all(commands).expect("a server that runs");
    }
    let mut reply = [0; 512];
    let reply = &mut reply[..answers.len()];
    for stream in streams {
        stream.read_exact(reply).expect("a server that runs");
        assert_eq!(reply, answers);
    }
}

impl LockClient for Raw {
    type Held = ();

    async fn acquire(&mut self, key: &str) {
        blocking_round(&mut self.streams, self.commands.set(key), SET);
    }

    async fn release(&mut self, (): ()) {
        blocking_round(&mut self.streams, self.commands.release(), RELEASED);
    }
}
