//! The address and login of a node, from a URL or from a type of the redis crate.

mod address;
mod announced;
mod redact;
#[cfg(test)]
mod tests;
mod url;

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;

use redis::{ConnectionAddr, ConnectionInfo, RedisConnectionInfo};
use tokio::task::JoinSet;

use crate::clock::Clock;
use crate::connect_error::{BadUrl, NodeError, UrlProblem};
use crate::net::topology::Topology;
use crate::prefix::Prefix;
use crate::token::Random;
pub(crate) use address::{display_address, host_port};
pub(crate) use announced::{AddressMap, UNKNOWN_HOST};

/// The address of a node, and the login.
///
/// ```
/// use leasehold::Endpoint;
///
/// let node = Endpoint::parse("redis://me:secret@10.0.0.1/2")?;
/// assert_eq!(node.name(), "redis://10.0.0.1:6379");
/// # Ok::<(), leasehold::BadUrl>(())
/// ```
#[derive(Clone)]
pub struct Endpoint {
    name: String,
    /// The login, and the address of the server or of the first one that knows it.
    info: ConnectionInfo,
    /// Whether the password in `info` was given, rather than added by [`complete_login`].
    has_password: bool,
    pub(crate) discovery: Discovery,
    /// The login for the Sentinels, if they have their own.
    pub(crate) sentinel_login: Option<RedisConnectionInfo>,
    /// Set by the builder.
    pub(crate) prefix: Prefix,
    /// Set by the builder.
    pub(crate) address_map: AddressMap,
    /// Set by the builder. Replaces the user and password in `info`.
    pub(crate) credentials: Option<CredentialsProvider>,
    /// Set by the builder for nodes over TLS.
    #[cfg(feature = "tls")]
    pub(crate) tls: Option<crate::net::tls::TlsConfig>,
    /// Set for simulated nodes.
    #[cfg(feature = "testing")]
    pub(crate) environment: Option<crate::testing::Environment>,
}

/// How to find the server that stores the keys.
#[derive(Clone)]
pub(crate) enum Discovery {
    /// It is at the address in the URL.
    Address,
    /// Any of these Sentinels knows the address of the primary with this name.
    Sentinel { sentinels: Vec<ConnectionAddr>, primary: String },
    /// It is the primary of this shard of a cluster. Without a shard, any server will do.
    Cluster { topology: Arc<Topology>, shard: Option<usize> },
}

pub(crate) type BoxError = Box<dyn std::error::Error + Send + Sync>;

type CredentialsFuture = Pin<Box<dyn Future<Output = Result<(String, String), BoxError>> + Send>>;

/// Returns the user and password for a new connection to the node with this name.
pub(crate) type CredentialsProvider = Arc<dyn Fn(String) -> CredentialsFuture + Send + Sync>;

impl std::fmt::Debug for Endpoint {
    /// Omits user and password.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Endpoint").field(&self.name).finish()
    }
}

impl Endpoint {
    /// Parses the URL of a node. Does not connect.
    ///
    /// - A server: `redis://host:port` or `redis://user:password@host:port/db`.
    /// - A Unix socket: `unix:///path`, also with `?db=3&user=name&pass=password`.
    /// - The primary that Sentinels know by a name: `redis+sentinel://host:port,host:port/name`,
    ///   also with `user:password@` before the first host and `/db` at the end. Sentinels with
    ///   a login of their own get it from `?sentinel_username=name&sentinel_password=password`.
    /// - A cluster, by some of its servers: `redis+cluster://host:port,host:port`, also with
    ///   `user:password@`.
    ///
    /// With `rediss` instead of `redis`, all connections use TLS (feature `tls`). Special
    /// characters in a password must be percent-encoded, such as `%23` for `#`.
    ///
    /// # Errors
    /// [`BadUrl`] if `url` is none of these, or has a part that would have no effect, such as an
    /// unknown option. The error shows no password.
    pub fn parse(url: &str) -> Result<Endpoint, BadUrl> {
        url::parse(url).map_err(|problem| BadUrl { url: redact::redact(url), problem })
    }

    fn new(info: ConnectionInfo) -> Result<Endpoint, UrlProblem> {
        let scheme = match info.addr() {
            ConnectionAddr::Tcp(..) => "redis",
            ConnectionAddr::Unix(_) => "unix",
            ConnectionAddr::TcpTls { insecure: true, .. } => return Err(UrlProblem::Insecure),
            ConnectionAddr::TcpTls { .. } if cfg!(feature = "tls") => "rediss",
            ConnectionAddr::TcpTls { .. } => return Err(UrlProblem::Tls),
            _ => return Err(UrlProblem::Unparsable),
        };
        let name = format!("{scheme}://{}", display_address(info.addr()));
        let login = info.redis_settings().clone();
        Ok(Endpoint {
            name,
            has_password: login.password().is_some(),
            info: info.set_redis_settings(complete_login(login)),
            sentinel_login: None,
            discovery: Discovery::Address,
            address_map: AddressMap::default(),
            prefix: Prefix::default(),
            credentials: None,
            #[cfg(feature = "tls")]
            tls: None,
            #[cfg(feature = "testing")]
            environment: None,
        })
    }

    /// Sets the password, for instance from an environment variable, if there is none in the URL.
    #[must_use]
    pub fn with_password(mut self, password: &str) -> Endpoint {
        if !self.has_password {
            self.has_password = true;
            let login = self.info.redis_settings().clone().set_password(password);
            self.info = self.info.set_redis_settings(login);
        }
        self
    }

    /// Returns the clock and the random numbers of a client of this node, if they are simulated.
    pub(crate) fn simulation(&self) -> Option<(Clock, Random)> {
        #[cfg(feature = "testing")]
        if let Some(environment) = &self.environment {
            return Some((environment.clock(), environment.random()));
        }
        None
    }

    #[cfg(feature = "tls")]
    pub(crate) fn is_over_tls(&self) -> bool {
        matches!(self.info.addr(), ConnectionAddr::TcpTls { .. })
    }

    /// The name of the node in messages: its URL without user, password and database.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The address and login for the redis crate, including the password. For Sentinels and
    /// clusters, the address is the first one in the URL.
    pub fn connection_info(&self) -> &ConnectionInfo {
        &self.info
    }

    /// The login for a new connection.
    pub(crate) async fn login(&self) -> Result<RedisConnectionInfo, NodeError> {
        let login = self.info.redis_settings().clone();
        let Some(provide) = self.credentials.clone() else { return Ok(login) };
        let node = self.name.clone();
        // In a task of its own, a panic does not end the client. The task ends with the set.
        let mut task = JoinSet::new();
        task.spawn(async move { provide(node).await });
        let provided = match task.join_next().await {
            Some(Ok(provided)) => provided,
            Some(Err(panic)) => Err(panic.into()),
            None => return Ok(login),
        };
        let (user, password) = provided.map_err(NodeError::Credentials)?;
        Ok(login.set_username(user).set_password(password))
    }

    /// `None` if the node is not a cluster.
    pub(crate) fn topology(&self) -> Option<&Arc<Topology>> {
        match &self.discovery {
            Discovery::Cluster { topology, .. } => Some(topology),
            Discovery::Address | Discovery::Sentinel { .. } => None,
        }
    }

    /// Forgets what other clients have found out about a cluster, because each follows the changes by itself.
    pub(crate) fn forget_shards(&mut self) {
        if let Discovery::Cluster { topology, .. } = &mut self.discovery {
            *topology = Arc::new(topology.without_shards(self.address_map.clone()));
        }
    }

    /// The same cluster, but another shard, or any server.
    pub(crate) fn with_shard(mut self, number: Option<usize>) -> Endpoint {
        if let Discovery::Cluster { shard, .. } = &mut self.discovery {
            *shard = number;
        }
        self
    }
}

/// Gives a user without a password the empty one, which Redis accepts for a `nopass` user. Without
/// any, there would be no `AUTH`, and the connection would belong to the user `default`.
fn complete_login(login: RedisConnectionInfo) -> RedisConnectionInfo {
    let is_default = matches!(login.username(), None | Some("" | "default"));
    if is_default || login.password().is_some() { login } else { login.set_password("") }
}

/// A type that can be converted to a node's [`Endpoint`]: a URL, or a type of the redis crate.
///
/// Of a `redis::Client` or a `ConnectionInfo`, only the address, user, password and database are
/// used. Pass certificates to the [`Builder`](crate::Builder).
pub trait IntoEndpoint {
    /// Converts `self`.
    ///
    /// # Errors
    /// [`BadUrl`] if it is not the address of a node (see [`Endpoint::parse`]).
    fn into_endpoint(self) -> Result<Endpoint, BadUrl>;
}

impl IntoEndpoint for Endpoint {
    fn into_endpoint(self) -> Result<Endpoint, BadUrl> {
        Ok(self)
    }
}

impl IntoEndpoint for &str {
    fn into_endpoint(self) -> Result<Endpoint, BadUrl> {
        Endpoint::parse(self)
    }
}

impl IntoEndpoint for &String {
    fn into_endpoint(self) -> Result<Endpoint, BadUrl> {
        Endpoint::parse(self)
    }
}

impl IntoEndpoint for String {
    fn into_endpoint(self) -> Result<Endpoint, BadUrl> {
        Endpoint::parse(&self)
    }
}

impl IntoEndpoint for ConnectionInfo {
    fn into_endpoint(self) -> Result<Endpoint, BadUrl> {
        let url = self.addr().to_string();
        Endpoint::new(self).map_err(|problem| BadUrl { url, problem })
    }
}

impl IntoEndpoint for &redis::Client {
    fn into_endpoint(self) -> Result<Endpoint, BadUrl> {
        self.get_connection_info().clone().into_endpoint()
    }
}

impl IntoEndpoint for redis::Client {
    fn into_endpoint(self) -> Result<Endpoint, BadUrl> {
        (&self).into_endpoint()
    }
}
