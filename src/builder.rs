//! The settings of a client, and its start.

use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use tokio::sync::{mpsc, oneshot};

use crate::client::{Client, Shared};
use crate::clock::{Clock, duration_of, span_of};
use crate::connect_error::{BadUrl, ConnectError, SettingsError, UrlProblem};
use crate::defect::Defect;
use crate::endpoint::{AddressMap, CredentialsProvider, Discovery, Endpoint, IntoEndpoint};
use crate::events::EventSender;
use crate::fresh::FreshServers;
use crate::label::{self, Label, LabelError};
use crate::metrics;
use crate::net::connection::Connection;
use crate::net::listener::Listener;
use crate::net::node::Node;
use crate::net::replicas::Replicas;
use crate::net::standing::GuardSettings;
use crate::options::{Options, Retry};
use crate::prefix::Prefix;
use crate::protocol::tenure::{MaxTtl, Rule};
use crate::protocol::{Drift, Fencing};
use crate::recording::ClientRecorder;
use crate::report::Reporter;
use crate::task::Task;
use crate::task::cluster::Cluster;
use crate::task::lease_table::LeaseTable;
use crate::task::startup::Startup;
use crate::token::Random;

/// Opening a connection may always take this long, and so may its handshake.
const ATTEMPT_TIMEOUT_MIN: Duration = Duration::from_secs(1);

/// Settings of a [`Client`]. Only the nodes are required.
#[derive(Clone)]
#[must_use = "a builder does nothing until connect is called"]
pub struct Builder {
    nodes: Vec<Result<Endpoint, BadUrl>>,
    mapped_addresses: Vec<(String, String)>,
    credentials: Option<CredentialsProvider>,
    #[cfg(feature = "tls")]
    tls: Option<crate::net::tls::TlsConfig>,
    pub(crate) options: Options,
    connect_timeout: Duration,
    retry: Retry,
    wake_up: bool,
    pub(crate) prefix: Prefix,
    label: Option<Result<Label, LabelError>>,
    /// `None`: as the environment says.
    fresh_servers: Option<bool>,
    allow_eviction: bool,
    ordered_commands: bool,
    pub(crate) replicas: u8,
    recording_folder: Option<std::path::PathBuf>,
    recorder: ClientRecorder,
    #[cfg(feature = "testing")]
    observer: Option<crate::testing::Observer>,
}

impl std::fmt::Debug for Builder {
    /// Omits the URLs, because they may contain passwords.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mut builder = f.debug_struct("Builder");
        builder.field("nodes", &self.nodes.len()).field("options", &self.options);
        builder.field("connect_timeout", &self.connect_timeout).field("retry", &self.retry);
        builder.field("wake_up", &self.wake_up).finish_non_exhaustive()
    }
}

impl Default for Builder {
    fn default() -> Builder {
        Builder {
            nodes: Vec::new(),
            mapped_addresses: Vec::new(),
            credentials: None,
            #[cfg(feature = "tls")]
            tls: None,
            options: Options::default(),
            connect_timeout: Duration::from_secs(3),
            retry: Retry::default(),
            wake_up: false,
            prefix: Prefix::default(),
            label: None,
            fresh_servers: None,
            allow_eviction: false,
            ordered_commands: false,
            replicas: 0,
            recording_folder: None,
            recorder: ClientRecorder::default(),
            #[cfg(feature = "testing")]
            observer: None,
        }
    }
}

impl Builder {
    /// The length of the longest [`label`](Self::label), in bytes.
    pub const LABEL_MAX: usize = label::LABEL_MAX;

    /// Adds a node: a `redis::Client`, a `redis::ConnectionInfo`, or a URL such as
    /// `redis://user:password@host:port/db`. [`Endpoint::parse`] lists all URLs, also those for TLS,
    /// Sentinels and clusters.
    ///
    /// All clients that share locks must use the same nodes, and no server may belong to two of
    /// them.
    pub fn node(mut self, node: impl IntoEndpoint) -> Builder {
        self.nodes.push(node.into_endpoint());
        self
    }

    /// Adds several nodes. See [`node`](Self::node).
    pub fn nodes<E: IntoEndpoint>(mut self, nodes: impl IntoIterator<Item = E>) -> Builder {
        self.nodes.extend(nodes.into_iter().map(IntoEndpoint::into_endpoint));
        self
    }

    /// Connects to `reachable` wherever Sentinels or a cluster announce `announced`. Use it for
    /// servers behind NAT, in containers or behind a tunnel, once for each server and replica.
    ///
    /// Each address is `host:port` or a host alone. As `announced`, a host stands for all its ports
    /// that have no mapping of their own; as `reachable`, it keeps the port. The addresses in URLs
    /// are not mapped. With TLS, the certificate must be valid for the reachable host.
    ///
    /// [`connect`](Self::connect) fails if an address is malformed or has two mappings, or if no
    /// node announces addresses.
    ///
    /// ```
    /// let builder = leasehold::Client::builder()
    ///     .node("redis+sentinel://localhost/mymaster")
    ///     .map_address("172.18.0.2:6379", "localhost:7001")
    ///     .map_address("172.18.0.3:6379", "localhost:7002");
    /// ```
    pub fn map_address(mut self, announced: &str, reachable: &str) -> Builder {
        self.mapped_addresses.push((announced.to_owned(), reachable.to_owned()));
        self
    }

    /// Sets a function that returns the user and the password for each new connection, instead of
    /// those in the URLs. Use it for passwords that expire, such as the tokens of AWS IAM and
    /// Microsoft Entra ID.
    ///
    /// It gets the [name](Endpoint::name) of the node, and must not block. If it returns an error or
    /// takes longer than ten seconds, the client tries again, as after a failed connection.
    ///
    /// ```no_run
    /// # async fn example() -> Result<(), leasehold::ConnectError> {
    /// # async fn new_token(node: &str) -> Result<String, std::io::Error> { Ok(String::new()) }
    /// let client = leasehold::Client::builder()
    ///     .node("rediss://cache.example.com")
    ///     .credentials(|node| async move { Ok(("app".to_owned(), new_token(&node).await?)) })
    ///     .connect()
    ///     .await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn credentials<F, R>(mut self, provide: F) -> Builder
    where
        F: Fn(String) -> R + Send + Sync + 'static,
        R: Future<Output = Result<(String, String), Box<dyn std::error::Error + Send + Sync>>>
            + Send
            + 'static,
    {
        self.credentials = Some(Arc::new(move |node| Box::pin(provide(node))));
        self
    }

    /// Sets the rustls configuration for `rediss://` nodes. Default: trusts the system's
    /// certificate authorities, and sends no client certificate.
    #[cfg(feature = "tls")]
    pub fn tls(mut self, config: impl Into<Arc<rustls::ClientConfig>>) -> Builder {
        self.tls = Some(config.into());
        self
    }

    /// Sets a short text that tells others who holds this client's locks, such as host and process. They
    /// see it as [`Holder::label`](crate::Holder::label). Default: no label.
    ///
    /// The keys store the label behind the token, so it ends with the lease and needs no further command
    /// or permission. Clients with and without labels exclude each other. Everyone who may read the keys
    /// sees it, and any client can choose any label: put no secret in it, and grant nothing because of it.
    ///
    /// [`connect`](Self::connect) fails if the label is empty, has more than
    /// [`LABEL_MAX`](Self::LABEL_MAX) bytes, or contains control characters, line breaks or marks of
    /// text direction.
    ///
    /// ```
    /// let builder = leasehold::Client::builder().label(&format!("web-3 pid {}", std::process::id()));
    /// ```
    pub fn label(mut self, label: &str) -> Builder {
        self.label = Some(Label::new(label));
        self
    }

    /// Sets how long a lock stays held after its holder has died: the expiry time of its keys,
    /// which renewals reset. Rounded down to whole milliseconds. Default: 10 s.
    pub fn ttl(mut self, ttl: Duration) -> Builder {
        self.options.ttl = ttl;
        self
    }

    /// Sets the allowance for clocks that run at different rates: `factor_ppm` millionths of the
    /// TTL, plus `floor`. Default: 10 000 ppm (1 %) and 2 ms.
    pub fn drift(mut self, factor_ppm: u32, floor: Duration) -> Builder {
        self.options.drift = Drift { factor_ppm, floor: span_of(floor) };
        self
    }

    /// Sets the time from the start of one renewal to the start of the next. Each renewal starts up
    /// to a tenth of the interval earlier, at random. Default: a third of the TTL.
    pub fn renew_every(mut self, interval: Duration) -> Builder {
        self.options.renew_every = Some(interval);
        self
    }

    /// Sets how long an attempt or renewal waits for nodes whose answers it needs. Default: a
    /// twentieth of the TTL, but at least 50 ms, at most 500 ms, and never more than a quarter of
    /// the TTL.
    pub fn node_timeout(mut self, timeout: Duration) -> Builder {
        self.options.node_timeout = Some(timeout);
        self
    }

    /// Sets the time limit for the nodes to acknowledge a release.
    /// [`Guard::release`](crate::Guard::release) waits that long for a majority at most, and
    /// [`Client::shutdown`] for all nodes. Nodes that take longer are reported as
    /// [`Event::Unsettled`](crate::Event::Unsettled). Default: a quarter of the TTL, but at least
    /// 250 ms and at most 2 s.
    pub fn release_within(mut self, timeout: Duration) -> Builder {
        self.options.release_within = Some(timeout);
        self
    }

    /// Sets how long [`connect`](Self::connect) waits for a majority of the nodes. Default: 3 s.
    ///
    /// Opening a single connection may take a third of this time, but at least one second. That also
    /// applies to later connections, so choose a longer time if address lookups or TLS handshakes are
    /// slow.
    pub fn connect_timeout(mut self, timeout: Duration) -> Builder {
        self.connect_timeout = timeout;
        self
    }

    /// Sets how often a denied attempt is repeated, and after which random delays. Default: no
    /// limit, and 50 to 250 ms.
    ///
    /// A client that uses a lock again and again leaves it to others for the longest delay after
    /// twenty such delays, or after four if others want it too. All clients that share locks should
    /// use the same delays.
    pub fn retry(mut self, retry: Retry) -> Builder {
        self.retry = retry;
        self
    }

    /// Sets whether a lease sets its key at a node where a renewal finds none. Default: yes.
    ///
    /// Without it, a lease that a bare majority has granted, as is common after a race, ends when one of
    /// those nodes fails. No lease then survives a rolling restart of servers that lose their data.
    ///
    /// A repair never replaces another value, and counts from the next renewal on. A lease whose key is
    /// missing at a majority is lost, so to end one by hand, delete its key at all nodes at once. A node that
    /// has lost only some of several keys can only be repaired if the user may run scripts.
    pub fn repair(mut self, on: bool) -> Builder {
        self.options.repair = on;
        self
    }

    /// Sets the longest TTL that **any** client of these nodes uses. All clients must set the same value, because the
    /// [`restart_guard`](Self::restart_guard) waits for this long.
    ///
    /// With three or more nodes, or with `restart_guard(true)`, the default is 30 s, and locks with a longer TTL are
    /// refused. Otherwise each lock waits for its own TTL, and by default for at least 10 s.
    pub fn max_ttl(mut self, ttl: Duration) -> Builder {
        self.options.max_ttl = Some(ttl);
        self
    }

    /// Sets whether a server grants no lock until those that it may have forgotten have expired. Default: yes.
    ///
    /// A server may lack locks after a restart, a failover or an eviction. If it granted them at once, a second client
    /// could get a lock that the first still holds. So the client waits for [`max_ttl`](Self::max_ttl), and a holder
    /// meanwhile stores its key again. With Sentinel or Cluster, the answers of a server also count only while a
    /// majority of the Sentinels, or of the cluster's primaries, names it as the primary.
    ///
    /// This works only if all clients have it. It also applies to new servers that never held a lock; for those there is
    /// [`fresh_servers`](Self::fresh_servers).
    pub fn restart_guard(mut self, on: bool) -> Builder {
        self.options.restart_guard = Some(on);
        self
    }

    /// Declares that no client has held a lock on these servers yet, so that the first lock does not
    /// wait for the [`restart_guard`](Self::restart_guard). This is right for tests and for a new
    /// deployment, and wrong for servers that may have restarted. Default: only if the variable
    /// `LEASEHOLD_FRESH_SERVERS` is 1.
    ///
    /// It applies to the server processes that run when [`connect`](Self::connect) returns, so it
    /// must be true until then. The restart guard still ignores servers that start or restart later.
    /// A server that the client reaches only later must show by its uptime that it was running.
    pub fn fresh_servers(mut self, fresh: bool) -> Builder {
        self.fresh_servers = Some(fresh);
        self
    }

    /// Accepts that a full server may evict a lock, which can then get a second holder. Default: no.
    ///
    /// Otherwise the [`restart_guard`](Self::restart_guard) waits after each eviction, so a cache that is always full
    /// grants no locks. It is better to keep locks on a server with `maxmemory-policy noeviction`.
    pub fn allow_eviction(mut self, allow: bool) -> Builder {
        self.allow_eviction = allow;
        self
    }

    /// Declares that each node runs the commands of a connection in order, also those on different
    /// keys. That saves a round trip for each [fenced](crate::Lock::fenced) lock. Default: no.
    ///
    /// It is true of Redis and Valkey themselves. It is wrong for a proxy or service that hides several
    /// shards behind one address, where a later holder could then get a smaller token. A cluster always
    /// saves the round trip, because a lock and its counter are in the same hash slot.
    pub fn ordered_commands(mut self, ordered: bool) -> Builder {
        self.ordered_commands = ordered;
        self
    }

    /// Sets how many replicas of a node must store a lock or its renewal before the node's answer
    /// counts. Default: 0, for nodes without replicas.
    ///
    /// Replication is asynchronous: without this, a failover to a replica that has not received the
    /// lock lets a second client acquire it. Use the number of **all** replicas. With a smaller one,
    /// a failover is safe only if it promotes one of those that have confirmed. The price is
    /// availability: while a replica or a former primary is down, no lock can be acquired or renewed.
    /// The clocks of primary and replicas must agree within the drift allowance.
    /// `reports/topologies.md` compares this with other deployments.
    ///
    /// The client sends `WAIT` together with the lock, so this takes no additional round trip.
    pub fn replicas(mut self, count: u8) -> Builder {
        self.replicas = count;
        self
    }

    /// Sets whether waiting clients are notified when a lock is released, also by other processes,
    /// so that they retry at once and not only after the delay of [`retry`](Self::retry). Default:
    /// no.
    ///
    /// Each release is then published on the channel `leasehold:released:<key>`, and a client with
    /// waiting requests opens one more connection, to one node at a time. A lost notification only
    /// costs the usual delay. All clients that share locks should use the same setting. Redis users
    /// with restricted channels need the permission `&leasehold:released:*`. Users that may not run
    /// scripts publish nothing.
    pub fn wake_up(mut self, on: bool) -> Builder {
        self.wake_up = on;
        self
    }

    /// Sets how the names of the library's own keys and channels start, for a Redis user that may only
    /// access certain names: the counter `<prefix>fencing` and the channels `<prefix>released:<key>`.
    /// The keys of locks stay as they are. Default: `leasehold:`.
    ///
    /// **Another prefix starts a new counter.** Clients with different prefixes exclude each other, but
    /// their fencing tokens are not ordered, and they do not [wake](Self::wake_up) each other. So all
    /// clients that share locks must use the same one; `docs/fencing.md` says how to change it.
    ///
    /// It must not be empty. In a cluster it must not contain `{`, because the client adds a hash tag.
    pub fn internal_prefix(mut self, prefix: &str) -> Builder {
        self.prefix = Prefix(prefix.into());
        self
    }

    /// Records the inputs and outputs of this client's state machines in a new file in `folder`,
    /// for `leasehold conform`. Default: no recording, unless the environment variable
    /// `LEASEHOLD_RECORD` names a folder; it applies to all clients of the process.
    ///
    /// The file contains the tokens of the leases. On Unix only its owner can read it. The client's task
    /// writes it, so a file system that hangs delays renewals.
    #[cfg(feature = "record")]
    pub fn record(mut self, folder: impl Into<std::path::PathBuf>) -> Builder {
        self.recording_folder = Some(folder.into());
        self
    }

    /// Records the client with this recorder, which may keep the recording in memory. Takes
    /// precedence over [`record`](Self::record).
    #[cfg(feature = "record")]
    #[doc(hidden)]
    pub fn record_with(mut self, recorder: Arc<leasehold_record::Recorder>) -> Builder {
        self.recorder = ClientRecorder::new(recorder);
        self
    }

    /// Starts the client. Waits until a majority of the nodes is ready, and up to 250 ms more for
    /// the others. For a cluster, one shard is enough; the others have until
    /// [`connect_timeout`](Self::connect_timeout) to answer.
    ///
    /// Call it in a tokio runtime with I/O and time enabled. The client runs until that runtime
    /// ends.
    ///
    /// Cancel safe: dropping the future closes all connections.
    ///
    /// # Errors
    /// A [`ConnectError`] if there are no nodes, if a URL is invalid, if two nodes are the same
    /// server, if the settings are invalid, or if no majority is ready within
    /// [`connect_timeout`](Self::connect_timeout).
    pub async fn connect(self) -> Result<Client, ConnectError> {
        let endpoints = self.endpoints()?;
        let (reply, started) = oneshot::channel();
        let shared = self.start(endpoints, reply)?;
        started.await.map_err(|_| ConnectError::Closed)??;
        Ok(Client::new(Arc::new(shared)))
    }

    /// Starts the task, which sends the result of connecting, and ends if that is an error or if nobody
    /// waits for it.
    fn start(
        self,
        endpoints: Vec<Endpoint>,
        reply: oneshot::Sender<Result<(), ConnectError>>,
    ) -> Result<Shared, ConnectError> {
        let label = self.label.clone().transpose().map_err(SettingsError::Label)?;
        let config = Arc::new(self.options.config(endpoints.len())?);
        self.prefix.check(endpoints.iter().any(|endpoint| endpoint.topology().is_some()))?;
        let runtime = tokio::runtime::Handle::try_current().map_err(|_| ConnectError::NoRuntime)?;
        let (clock, random) = match endpoints.first().and_then(Endpoint::simulation) {
            Some(simulation) => simulation,
            #[cfg(feature = "testing")]
            None if crate::testing::refuses_real_client() => return Err(ConnectError::Closed),
            None => (Clock::start(), Random::from_system().map_err(ConnectError::NoRandomness)?),
        };
        let node_names: Arc<[String]> =
            endpoints.iter().map(|node| node.name().to_string()).collect();
        let timeout = self.attempt_timeout();
        let startup = Startup::new(self.connect_timeout, clock.now(), reply);
        #[cfg(feature = "testing")]
        let environment = endpoints.first().and_then(|node| node.environment.clone());
        #[cfg(feature = "testing")]
        let defect = environment.as_ref().map_or_else(Defect::default, |it| it.defect());
        #[cfg(not(feature = "testing"))]
        let defect = Defect::default();
        let fresh = FreshServers::new(self.fresh_servers, clock.is_simulated());
        let connected_by = startup.deadline();
        let guard = self.options.max_ttl(endpoints.len()).map(|max_ttl| GuardSettings {
            rule: Rule::new(false, self.options.drift),
            max_ttl: defect.configure(&config).max_ttl().map_or(max_ttl, MaxTtl::Limit),
            ttl: config.ttl(),
            allows_eviction: self.allow_eviction,
            defect,
        });
        let silence_timeout = duration_of(config.settings().node_timeout);
        let new_connection = {
            let (clock, random) = (clock.clone(), random.clone());
            move |endpoint| Connection::new(endpoint, timeout, clock.now(), random.clone())
        };
        let listener = self.wake_up.then(|| {
            // A cluster forwards the notifications to all its servers.
            let endpoints = endpoints.iter().map(|endpoint| endpoint.clone().with_shard(None));
            Listener::new(
                endpoints.map(&new_connection).collect(),
                silence_timeout,
                self.prefix.channels(),
            )
        });
        let new_node = {
            let (clock, replicas) = (clock.clone(), self.replicas);
            let Options { ttl, drift, .. } = self.options;
            let replica_timeout = duration_of(config.replica_timeout());
            move |endpoint: Endpoint| {
                let name = endpoint.name().to_string();
                let replicas = Replicas::new(replicas, replica_timeout);
                let rule = Rule::new(!matches!(endpoint.discovery, Discovery::Address), drift);
                let fresh_until = fresh.includes(&endpoint).then_some(connected_by);
                let guard = (guard.map(|guard| GuardSettings { rule, ..guard }), fresh_until);
                let connection = new_connection(endpoint).with_sentinels(&clock);
                Node::new(name, connection, guard, (silence_timeout, ttl), replicas, clock.clone())
            }
        };
        let cluster = endpoints.first().and_then(|endpoint| {
            let (topology, endpoint) = (Arc::clone(endpoint.topology()?), endpoint.clone());
            let new_node = new_node.clone();
            Some(Cluster::new(topology, move |shard| {
                new_node(endpoint.clone().with_shard(Some(shard)))
            }))
        });
        let is_cluster = cluster.is_some();
        let folder = self.recording_folder.as_deref();
        let recorder = self.recorder.or_create(folder, &node_names, is_cluster)?;
        let nodes = endpoints.into_iter().map(new_node).collect();
        let (sender, receiver) = mpsc::unbounded_channel();
        let events = Arc::new(EventSender::default());
        let reporter = Reporter {
            events: Arc::clone(&events),
            node_names: Arc::clone(&node_names),
            recorder,
            label: label.clone(),
        };
        let is_ordered = is_cluster || self.ordered_commands;
        let fencing = if is_ordered { Fencing::default() } else { Fencing::with_recount() };
        let leases = LeaseTable::new(random, reporter.clone(), fencing, defect);
        let release_within = config.settings().release_within;
        let mut task =
            Task::new(clock.clone(), nodes, leases, reporter, release_within, startup, receiver);
        (task.cluster, task.listener) = (cluster, listener);
        task.marker_key = self.prefix.tenure_marker();
        #[cfg(feature = "testing")]
        match environment {
            Some(environment) => runtime.spawn(environment.run(task)),
            None => runtime.spawn(task),
        };
        #[cfg(not(feature = "testing"))]
        runtime.spawn(task);
        metrics::start(&node_names);
        Ok(Shared {
            clock,
            node_names,
            options: self.options,
            config,
            retry: self.retry,
            events,
            messages: sender,
            next_request: AtomicU64::new(0),
            is_cluster,
            prefix: self.prefix,
            label,
            #[cfg(feature = "testing")]
            observer: self.observer,
        })
    }

    /// The same settings for a process of a seeded test, without all that describes the real servers.
    #[cfg(feature = "testing")]
    pub(crate) fn simulated(
        &self,
        host: &crate::testing::Host,
        observer: crate::testing::Observer,
    ) -> Builder {
        Builder {
            nodes: host.into_iter().map(Ok).collect(),
            mapped_addresses: Vec::new(),
            credentials: None,
            // It would be untrue for a process that starts after a restart.
            fresh_servers: Some(false),
            observer: Some(observer),
            ..self.clone()
        }
    }

    /// The time limit for opening one connection, and for its handshake.
    pub(crate) fn attempt_timeout(&self) -> Duration {
        self.connect_timeout.min(ATTEMPT_TIMEOUT_MIN.max(self.connect_timeout / 3))
    }

    pub(crate) fn endpoints(&self) -> Result<Vec<Endpoint>, ConnectError> {
        if self.nodes.is_empty() {
            return Err(ConnectError::NoNode);
        }
        let address_map = AddressMap::parse(&self.mapped_addresses)?;
        let mut endpoints: Vec<Endpoint> = Vec::new();
        for node in &self.nodes {
            let mut endpoint = node.clone()?;
            endpoint.address_map.clone_from(&address_map);
            endpoint.prefix.clone_from(&self.prefix);
            endpoint.forget_shards();
            endpoint.credentials.clone_from(&self.credentials);
            if let Some(first) = endpoints.iter().find(|first| first.name() == endpoint.name()) {
                let (first, second) = (first.name().to_string(), endpoint.name().to_string());
                return Err(ConnectError::DuplicateNode { first, second });
            }
            endpoints.push(endpoint);
        }
        if let Some((announced, _)) = self.mapped_addresses.first()
            && endpoints.iter().all(|it| matches!(it.discovery, Discovery::Address))
        {
            return Err(
                BadUrl { url: announced.clone(), problem: UrlProblem::NeverAnnounced }.into()
            );
        }
        if let [_, _, ..] = endpoints.as_slice()
            && let Some(cluster) = endpoints.iter().find(|endpoint| endpoint.topology().is_some())
        {
            let (url, problem) = (cluster.name().to_string(), UrlProblem::ClusterAmongOthers);
            return Err(BadUrl { url, problem }.into());
        }
        #[cfg(feature = "tls")]
        self.configure_tls(&mut endpoints)?;
        Ok(endpoints)
    }

    #[cfg(feature = "tls")]
    fn configure_tls(&self, endpoints: &mut [Endpoint]) -> Result<(), ConnectError> {
        let mut config = self.tls.clone();
        for endpoint in endpoints.iter_mut().filter(|endpoint| endpoint.is_over_tls()) {
            if config.is_none() {
                config = Some(crate::net::tls::system_config()?);
            }
            endpoint.tls.clone_from(&config);
        }
        Ok(())
    }
}
