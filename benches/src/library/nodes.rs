//! Redis servers on TCP ports of the loopback interface, pinned to a core.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use leasehold_tests::Server;

use super::cores::pin_process;
use super::turn_stats::now;

/// A group of servers without persistence. They are killed when this is dropped.
#[derive(Debug)]
pub struct Nodes {
    servers: Vec<Server>,
    ports: Vec<u16>,
}

impl Nodes {
    /// Starts `count` servers on one core.
    ///
    /// # Panics
    /// If `redis-server` is missing or older than 7.0.
    pub fn start(count: usize, core: usize) -> Nodes {
        let servers = leasehold_tests::servers(count);
        let ports = servers.iter().map(|server| {
            let info: String = server.query(&["INFO", "server"]);
            let id = info.lines().find_map(|line| line.strip_prefix("process_id:"));
            let id = id.and_then(|id| id.trim().parse().ok()).expect("a process id");
            pin_process(id, core);
            open_port(server)
        });
        let ports = ports.collect();
        Nodes { servers, ports }
    }

    pub fn servers(&self) -> &[Server] {
        &self.servers
    }

    pub fn urls(&self) -> Vec<String> {
        self.ports.iter().map(|port| format!("redis://127.0.0.1:{port}")).collect()
    }

    /// Resets the command statistics of all servers.
    pub fn reset_commands(&self) {
        for server in &self.servers {
            server.query::<()>(&["CONFIG", "RESETSTAT"]);
        }
    }

    /// Returns how often all servers have run the commands `names`, including calls by scripts.
    pub fn commands(&self, names: &[&str]) -> f64 {
        let count = |server: &Server| -> f64 {
            let stats: String = server.query(&["INFO", "commandstats"]);
            let calls = stats.lines().filter_map(|line| {
                let (name, rest) = line.strip_prefix("cmdstat_")?.split_once(":calls=")?;
                let calls = rest.split(',').next()?.parse::<f64>().ok()?;
                names.contains(&name).then_some(calls)
            });
            calls.sum()
        };
        self.servers.iter().map(count).sum()
    }
}

/// The commands with which locks are acquired, renewed and released.
pub const LOCK_COMMANDS: &[&str] = &["set", "eval", "evalsha", "get", "del", "pexpire"];

/// Makes a server listen on a free port. Another process may take the port first, so this tries
/// several times.
fn open_port(server: &Server) -> u16 {
    server.query::<()>(&["CONFIG", "SET", "bind", "127.0.0.1"]);
    for _ in 0..10 {
        let free = TcpListener::bind("127.0.0.1:0").expect("a port");
        let port = free.local_addr().expect("its number").port();
        drop(free);
        let opened = redis::cmd("CONFIG").arg("SET").arg("port").arg(port).clone();
        let client = redis::Client::open(server.url()).expect("the URL of a server");
        let mut connection = client.get_connection().expect("a server that runs");
        if opened.query::<()>(&mut connection).is_ok() {
            return port;
        }
    }
    panic!("cannot change the port of the Redis server; this needs Redis 7.0 or later")
}

/// A TCP proxy in front of a server. It delays every reply by an adjustable time.
#[derive(Debug)]
pub struct DelayProxy {
    url: String,
    delay_us: Arc<AtomicU64>,
}

impl DelayProxy {
    /// Starts a proxy without delay in front of the server at `url`. It runs until the process
    /// ends.
    pub fn start(url: &str) -> DelayProxy {
        let node = url.strip_prefix("redis://").expect("the URL of a server").to_owned();
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let port = listener.local_addr().expect("its number").port();
        let delay_us = Arc::new(AtomicU64::new(0));
        let delay = Arc::clone(&delay_us);
        thread::spawn(move || {
            for client in listener.incoming() {
                let client = client.expect("a client");
                let server = TcpStream::connect(&node).expect("a node that runs");
                let copy = |stream: &TcpStream| stream.try_clone().expect("a second handle");
                client.set_nodelay(true).expect("a TCP stream");
                server.set_nodelay(true).expect("a TCP stream");
                forward(copy(&client), copy(&server), Arc::default());
                forward(server, client, Arc::clone(&delay));
            }
        });
        DelayProxy { url: format!("redis://127.0.0.1:{port}"), delay_us }
    }

    pub fn url(&self) -> &str {
        &self.url
    }

    /// Sets the delay of all later replies.
    pub fn set_delay(&self, delay: Duration) {
        let delay_us = u64::try_from(delay.as_micros()).expect("a short delay");
        self.delay_us.store(delay_us, Ordering::Relaxed);
    }
}

/// Forwards data in one direction, delayed by `delay_us`.
fn forward(mut from: TcpStream, mut to: TcpStream, delay_us: Arc<AtomicU64>) {
    let (sender, chunks) = mpsc::channel::<(Instant, Vec<u8>)>();
    thread::spawn(move || {
        let mut chunk = [0; 4096];
        while let Ok(length @ 1..) = from.read(&mut chunk) {
            let delay = Duration::from_micros(delay_us.load(Ordering::Relaxed));
            if sender.send((now() + delay, chunk[..length].to_vec())).is_err() {
                break;
            }
        }
    });
    thread::spawn(move || {
        for (due, chunk) in chunks {
            thread::sleep(due.saturating_duration_since(now()));
            if to.write_all(&chunk).is_err() {
                break;
            }
        }
        // This fails if the connection is already closed.
        let _ = to.shutdown(Shutdown::Both);
    });
}
