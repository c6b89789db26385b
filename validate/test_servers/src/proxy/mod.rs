//! A TCP proxy for a Redis server that injects network faults.
//!
//! It parses RESP, so that a fault can apply to certain commands only, and forwards the bytes
//! unchanged. Data that is not RESP, or that follows the `PSYNC` of a replica, is forwarded too,
//! but only faults of whole connections apply to it.
//!
//! For each connection, `relay` moves the bytes, and `pairing` tells which request a reply answers.
//! With a [`Recording`], `transcript` follows databases and transactions, and hands each command with
//! its reply to the `queue`, which another thread writes to a file.

mod conversation;
mod network;
pub mod pairing;
mod queue;
mod recording;
mod relay;
pub mod resp;
mod rule;
mod transcript;

pub use network::{Counts, FaultCount};
pub use recording::{Recorded, Recording, Trouble};
pub use rule::{Rule, RuleError, SYNTAX};

use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::PathBuf;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use leasehold::Endpoint;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;
use redis::ConnectionAddr;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpStream, UnixStream};
use tokio::sync::oneshot;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::ClientConfig;
use tokio_rustls::rustls::pki_types::ServerName;

use crate::{Server, TestServerError};
use network::Network;
use queue::Queue;

/// A proxy in front of one server. Dropping it closes its connections and frees its port.
#[derive(Debug)]
pub struct Proxy {
    address: SocketAddr,
    network: Arc<Network>,
    stop: Option<oneshot::Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

/// The address that a proxy forwards to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Upstream {
    /// Host and port.
    Tcp(String, u16),
    /// The path of a unix socket.
    Unix(PathBuf),
}

/// How a proxy reaches its server, and where it records the traffic.
#[derive(Debug)]
pub struct Route {
    upstream: Upstream,
    tls: Option<(Arc<ClientConfig>, ServerName<'static>)>,
    queue: Option<Arc<Queue>>,
}

impl Proxy {
    /// Starts a proxy on a free port of the loopback interface, with seed 0.
    ///
    /// # Errors
    /// If no port is free or no thread can be started.
    pub fn start(to: impl Into<Upstream>, rules: Vec<Rule>) -> Result<Proxy, TestServerError> {
        Proxy::listen(SocketAddr::from((Ipv4Addr::LOCALHOST, 0)), to, rules, 0)
    }

    /// Starts a proxy at `address`. Port 0 selects a free port. With the same seed, the same
    /// requests on the same connections get the same faults.
    ///
    /// # Errors
    /// If the address is in use or no thread can be started.
    pub fn listen(
        address: SocketAddr,
        to: impl Into<Upstream>,
        rules: Vec<Rule>,
        seed: u64,
    ) -> Result<Proxy, TestServerError> {
        Proxy::listen_with_route(address, Route::new(to), rules, seed)
    }

    /// Like [`listen`](Self::listen), for a route with TLS or a recording.
    ///
    /// # Errors
    /// If the address is in use or no thread can be started.
    pub fn listen_with_route(
        address: SocketAddr,
        route: Route,
        rules: Vec<Rule>,
        seed: u64,
    ) -> Result<Proxy, TestServerError> {
        let refused = |error| TestServerError::Listen { address, error };
        let listener = TcpListener::bind(address).map_err(refused)?;
        listener.set_nonblocking(true).map_err(refused)?;
        let address = listener.local_addr().map_err(refused)?;
        let runtime = crate::runtime()?;
        let network = Arc::new(Network::new(rules));
        let (stop, stopped) = oneshot::channel();
        let shared = Arc::clone(&network);
        let run = move || {
            runtime.block_on(async {
                tokio::select! {
                    () = serve(listener, Arc::new(route), shared, seed) => {}
                    _ = stopped => {}
                }
            });
        };
        let thread = thread::Builder::new().name("proxy".to_owned()).spawn(run);
        let thread = thread.map_err(TestServerError::system("starting the thread of a proxy"))?;
        Ok(Proxy { address, network, stop: Some(stop), thread: Some(thread) })
    }

    /// The address on which the proxy listens.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// The URL for clients.
    pub fn url(&self) -> String {
        format!("redis://{}", self.address)
    }

    /// Adds a fault rule.
    pub fn add(&self, rule: Rule) {
        self.network.add(rule);
    }

    /// Removes all rules. Messages that they have delayed stay delayed.
    pub fn clear(&self) {
        self.network.clear();
    }

    /// Holds back requests on all open connections until [`deliver`](Self::deliver).
    pub fn hold(&self) {
        self.network.change_all(|connection| connection.is_held = true);
    }

    /// Forwards the requests that [`hold`](Self::hold) has held back, and those that follow.
    pub fn deliver(&self) {
        self.network.change_all(|connection| connection.is_held = false);
    }

    /// Closes all open connections on the client side. The server still receives the requests that
    /// were sent before, including those held back, once they are delivered.
    pub fn cut(&self) {
        self.network.change_all(|connection| connection.is_cut = true);
    }

    /// Resets all open connections on both sides. Requests that were held back are lost.
    pub fn reset(&self) {
        self.network.change_all(|connection| connection.is_reset = true);
    }

    /// Blocks all traffic until [`heal`](Self::heal). New connections wait.
    pub fn partition(&self) {
        self.network.set_partitioned(true);
    }

    /// Ends a [`partition`](Self::partition).
    pub fn heal(&self) {
        self.network.set_partitioned(false);
    }

    /// The number of connections made through the proxy so far.
    pub fn connections(&self) -> u64 {
        self.counts().connections
    }

    /// The number of connections that are still open on the server side.
    pub fn open_connections(&self) -> usize {
        self.network.open_connections()
    }

    /// The connections, requests, replies and faults counted so far.
    pub fn counts(&self) -> Counts {
        self.network.counts()
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        drop(self.stop.take());
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

async fn serve(listener: TcpListener, route: Arc<Route>, network: Arc<Network>, seed: u64) {
    // This only fails outside a tokio runtime.
    let Ok(listener) = tokio::net::TcpListener::from_std(listener) else { return };
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    for connection in 0..u64::MAX {
        rng.set_stream(connection);
        match listener.accept().await {
            Ok((client, address)) => {
                let (route, network) = (Arc::clone(&route), Arc::clone(&network));
                tokio::spawn(relay::relay(client, address, route, network, rng.clone()));
            }
            // No file descriptors are left; some may be freed soon.
            Err(_) => tokio::time::sleep(Duration::from_millis(10)).await,
        }
    }
}

impl From<&Server> for Upstream {
    fn from(server: &Server) -> Upstream {
        Upstream::Unix(server.socket())
    }
}

trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

impl Upstream {
    /// Parses `redis://host:port` or `unix:///path`.
    ///
    /// # Errors
    /// If `url` has another form.
    pub fn parse(url: &str) -> Result<Upstream, TestServerError> {
        let why = "write redis://host:port or unix:///path";
        // The URL as given may contain a password.
        let refused = |url: &str| TestServerError::Upstream { url: url.to_owned(), why };
        let endpoint = Endpoint::parse(url).map_err(|bad| refused(&bad.url))?;
        // TLS needs a configuration: see `Route::over_tls`.
        if let ConnectionAddr::Tcp(host, port) = endpoint.connection_info().addr() {
            Ok(Upstream::Tcp(host.clone(), *port))
        } else if let ConnectionAddr::Unix(path) = endpoint.connection_info().addr() {
            Ok(Upstream::Unix(path.clone()))
        } else {
            Err(refused(endpoint.name()))
        }
    }

    async fn connect(&self) -> io::Result<Box<dyn Stream>> {
        Ok(match self {
            Upstream::Tcp(host, port) => {
                let stream = TcpStream::connect((host.as_str(), *port)).await?;
                stream.set_nodelay(true)?;
                Box::new(stream)
            }
            Upstream::Unix(path) => Box::new(UnixStream::connect(path).await?),
        })
    }
}

impl Route {
    /// Without TLS or a recording.
    pub fn new(to: impl Into<Upstream>) -> Route {
        Route { upstream: to.into(), tls: None, queue: None }
    }

    /// To a server whose certificate must be valid for `host`. Clients still connect without TLS.
    ///
    /// # Errors
    /// If no certificate can be valid for `host`.
    pub fn over_tls(
        host: &str,
        port: u16,
        config: Arc<ClientConfig>,
    ) -> Result<Route, TestServerError> {
        let name =
            ServerName::try_from(host.to_owned()).map_err(|_| TestServerError::Upstream {
                url: host.to_owned(),
                why: "TLS needs a DNS name or an IP address",
            })?;
        Ok(Route { tls: Some((config, name)), ..Route::new(Upstream::Tcp(host.to_owned(), port)) })
    }

    /// Passes the traffic to `recording`, as the server sees it.
    #[must_use]
    pub fn recorded(self, recording: &Recording) -> Route {
        Route { queue: Some(Arc::clone(&recording.queue)), ..self }
    }

    async fn connect(&self) -> io::Result<Box<dyn Stream>> {
        let stream = self.upstream.connect().await;
        let is_down = stream.as_ref().is_err_and(|error| {
            matches!(error.kind(), io::ErrorKind::ConnectionRefused | io::ErrorKind::NotFound)
        });
        if let Some(queue) = self.queue.as_ref().filter(|_| is_down || stream.is_ok()) {
            queue.connected(!is_down);
        }
        let Some((config, name)) = self.tls.clone() else { return stream };
        let stream = TlsConnector::from(config).connect(name, stream?).await;
        Ok(Box::new(stream.inspect_err(log_tls_error)?))
    }
}

/// The client only sees that its connection ends.
fn log_tls_error(error: &io::Error) {
    tracing::warn!("TLS with the server failed: {error}");
}
