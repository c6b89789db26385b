//! The errors of connecting a client. Each message names the value, the rule and what to do.

use std::fmt;
use std::io;
use std::time::Duration;

use crate::clock::span_of;
use crate::endpoint::BoxError;
use crate::label::LabelError;
use crate::options::TTL_MAX;
use crate::protocol::ConfigError;
use crate::votes::group_nodes;

/// Why a client could not connect.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ConnectError {
    /// The builder has no nodes.
    #[error(
        "no Redis server given: pass the URLs of 1, 3 or 5 independent servers, such as \
         redis://10.0.0.1:6379"
    )]
    NoNode,
    /// A URL is not that of a node.
    #[error(transparent)]
    BadUrl(#[from] BadUrl),
    /// Two URLs lead to the same server process, which would have two votes.
    #[error(
        "{first} and {second} are the same server: the nodes of a lock must be independent, so \
         pass each server once"
    )]
    DuplicateNode {
        /// The first of the two nodes.
        first: String,
        /// The second of the two nodes.
        second: String,
    },
    /// The settings are invalid.
    #[error(transparent)]
    Settings(#[from] SettingsError),
    /// Less than a majority of the nodes can be used. Returned at the end of
    /// [`connect_timeout`](crate::Builder::connect_timeout), or earlier if waiting cannot help, for
    /// instance because of a wrong password.
    #[error(
        "{ready} of {} nodes can be used, but a majority is needed: {}",
        nodes.len(),
        NodeErrors(nodes)
    )]
    Unreachable {
        /// The number of nodes that can be used.
        ready: usize,
        /// Every node, and why it cannot be used; `None` if it can.
        nodes: Vec<(String, Option<NodeError>)>,
    },
    /// A node uses TLS, and the system has no trusted certificate authorities.
    #[error(
        "no trusted certificate authorities found on this system ({0}); set a TLS configuration \
         with Builder::tls"
    )]
    Trust(String),
    /// The thread of a blocking client could not be started.
    #[error("cannot start the client's thread: {0}")]
    NoThread(io::Error),
    /// The file for the recording could not be created.
    #[error("cannot create a recording in {}: {error}; choose a writable folder", folder.display())]
    Recording {
        /// The folder for recordings.
        folder: std::path::PathBuf,
        /// The error of the operating system.
        error: io::Error,
    },
    /// Connecting needs a tokio runtime.
    #[error("no tokio runtime: call connect from async code, or use leasehold::blocking")]
    NoRuntime,
    /// The operating system provided no random bytes.
    #[error("the operating system provided no random bytes: {0}")]
    NoRandomness(getrandom::Error),
    /// The runtime was shut down while the client was connecting.
    #[error("the tokio runtime was shut down while the client was connecting")]
    Closed,
}

/// A URL that is not that of a node. [`Endpoint::parse`](crate::Endpoint::parse) lists the forms.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{url}: {problem}")]
#[non_exhaustive]
pub struct BadUrl {
    /// The URL, with `***` for every part that may contain a secret.
    pub url: String,
    /// What is wrong with it.
    pub(crate) problem: UrlProblem,
}

/// Why a URL was refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum UrlProblem {
    #[error(
        "not a Redis URL; write redis://host:port, redis://user:password@host/db or unix:///path"
    )]
    Unparsable,
    #[error(
        "a special character is out of place; percent-encode those in a password: %23 for #, %2F \
         for /, %3F for ?, %40 for @, and remove tabs and line breaks"
    )]
    Unescaped,
    #[error("a percent-encoded part is not UTF-8; write %25 for a % in a password")]
    Encoding,
    #[error(
        "not a Redis URL, but a list of settings with a password; write \
         redis://user:password@host:port, or rediss:// for TLS"
    )]
    ConnectionString,
    #[error("several URLs in one; pass each by itself, and write %2F for a / in a password")]
    SeveralUrls,
    #[error("write a Unix socket as unix:///path or unix:///path?db=3&user=name&pass=password")]
    Socket,
    #[error("0.0.0.0 and :: are wildcard addresses for listening; write that of the server")]
    Wildcard,
    #[error("the database must be a whole number from 0, as in redis://host/3")]
    Database,
    #[error("a cluster has only the database 0; remove the database from the URL")]
    ClusterDatabase,
    #[error("?db={wanted} is not supported; end the path with /{wanted} instead")]
    DatabaseOption { wanted: i64 },
    #[error(
        "the option ssl or tls does not match the scheme; remove it, and write rediss:// for TLS \
         or redis:// for none"
    )]
    TlsOption,
    #[error("a login is not supported as an option; write user:password@ before the first host")]
    LoginOption,
    #[error("the option protocol must be 2, 3, resp2 or resp3; locks do not need it, so remove it")]
    Protocol,
    #[error("the option {0:?} is not supported and would have no effect; remove it")]
    UnknownOption(String),
    #[error("an option is unknown or has no value; remove it, or write %26 for a & in a password")]
    MalformedOption,
    #[error("the option {0:?} is repeated; give it only once")]
    RepeatedOption(String),
    #[error("write Sentinels as redis+sentinel://host:port,host:port/name")]
    Sentinel,
    #[error(
        "the name of the primary is missing; write redis+sentinel://host:port,host:port/name, with \
         a name that `redis-cli -p 26379 SENTINEL MASTERS` lists"
    )]
    NoPrimary,
    #[error("write a cluster as redis+cluster://host:port,host:port")]
    Cluster,
    #[error(
        "a cluster cannot be combined with other nodes; use only the cluster, or single servers"
    )]
    ClusterAmongOthers,
    #[error(
        "several hosts in one URL; pass one URL per server, or write \
         redis+sentinel://host:port,host:port/name for Sentinels and \
         redis+cluster://host:port,host:port for a cluster"
    )]
    List,
    #[error("TLS needs leasehold's feature `tls`; enable it in Cargo.toml")]
    Tls,
    #[error(
        "#insecure would accept any certificate; remove it, and set a TLS configuration that \
         trusts the server with Builder::tls"
    )]
    Insecure,
    #[error(
        "not an address that can be mapped; write host:port, [IPv6 address]:port or a host alone"
    )]
    MappedAddress,
    #[error("this address is mapped to two others; remove one of the mappings")]
    MappedTwice,
    #[error(
        "mapping this address would have no effect, because only Sentinels and clusters announce \
         addresses; remove the mapping, and write the reachable address in the URL"
    )]
    NeverAnnounced,
}

/// Why a node cannot be used. The message says what to do about it.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum NodeError {
    /// The connection could not be opened, or it failed.
    #[error("{error}; {}", io_remedy(.0), error = .0)]
    Io(io::Error),
    /// The server did not accept the connection or did not answer in time.
    #[error("no answer within {0:?}; check the server, its address and the firewall")]
    Silent(Duration),
    /// The server closed the connection.
    #[error("the server closed the connection")]
    Hangup,
    /// The server refused a command of the handshake.
    #[error("{command} was refused: {}", Explained(reply))]
    Refused {
        /// The command.
        command: &'static str,
        /// The error reply.
        reply: String,
    },
    /// The server is a replica, for instance after a failover, or its cluster is down.
    #[error(
        "the server is a replica, or its cluster is down; unless that changes soon, use the address \
         of the primary"
    )]
    Replica,
    /// The server sent a reply that no Redis server sends.
    #[error("the server does not speak the Redis protocol; check the port, and rediss:// for TLS")]
    Protocol,
    /// The URL is for another kind of server: this one runs in the mode `standalone`, `sentinel` or
    /// `cluster`.
    #[error("the server runs in {mode} mode; {}", url_for_mode(.0), mode = .0)]
    Mode(String),
    /// The Sentinels do not know a primary with the name in the URL.
    #[error(
        "the Sentinels know no primary {0:?}; `redis-cli -p 26379 SENTINEL MASTERS` lists the names"
    )]
    UnknownPrimary(String),
    /// No server of the cluster owns hash slots.
    #[error(
        "the cluster has no hash slots; assign them with `redis-cli --cluster create` or `fix`"
    )]
    NoSlots,
    /// The function given to [`Builder::credentials`](crate::Builder::credentials) failed.
    #[error("no credentials: {0}")]
    Credentials(BoxError),
    /// Another node is the same server process.
    #[error("same server as {0}")]
    Duplicate(String),
    /// The Sentinels name another server as the primary now.
    #[error("the Sentinels have made {0} the primary; the client follows them")]
    Replaced(String),
    /// The server closed a new connection instead of answering its first commands.
    #[error(
        "the server closed the connection during the handshake; if the address is that of a \
         forwarder, such as a container's port, a tunnel or a load balancer, check that the server \
         behind it is running; a proxy such as twemproxy also does that for commands that it does \
         not know, so behind one, use the address of the server itself"
    )]
    HandshakeHangup,
}

/// Why the client cannot connect to a server that Sentinels or a cluster have announced.
#[derive(Debug, thiserror::Error)]
pub(crate) enum AnnouncedError {
    #[error("cannot reach the announced address {0}: {1}")]
    Unreachable(String, io::Error),
    #[error("the cluster announces \"?\" as the host of a primary")]
    UnknownHost,
}

fn io_remedy(error: &io::Error) -> &'static str {
    // This is how rustls reports a certificate that it does not trust.
    if error.kind() == io::ErrorKind::InvalidData {
        "trust the server's certificate authority with Builder::tls, and use the host name in its \
         certificate"
    } else {
        match error.get_ref().and_then(|cause| cause.downcast_ref()) {
            Some(AnnouncedError::Unreachable(..)) => {
                "check that the server is running; behind NAT, map the address to a reachable one \
                 with Builder::map_address"
            }
            Some(AnnouncedError::UnknownHost) => "set cluster-announce-hostname on every server",
            None => "check that the server is running, and its address",
        }
    }
}

/// What to write for a server that runs in this mode.
fn url_for_mode(mode: &str) -> &'static str {
    match mode {
        "standalone" => "write its URL as redis://host:port",
        "sentinel" => {
            "write redis+sentinel://host:port/name, with the name of the primary that it watches"
        }
        _ => "write its URL as redis+cluster://host:port",
    }
}

impl NodeError {
    /// This failure of a socket, if it has ended the handshake.
    pub(crate) fn in_handshake(self) -> NodeError {
        // A socket that is closed with unread commands is reset.
        let is_reset =
            matches!(&self, NodeError::Io(it) if it.kind() == io::ErrorKind::ConnectionReset);
        if is_reset || matches!(self, NodeError::Hangup) {
            NodeError::HandshakeHangup
        } else {
            self
        }
    }

    /// Whether two failures have the same cause, as far as the client can tell.
    pub(crate) fn has_same_cause_as(&self, other: &NodeError) -> bool {
        match (self, other) {
            (NodeError::Refused { reply: a, .. }, NodeError::Refused { reply: b, .. }) => a == b,
            _ => std::mem::discriminant(self) == std::mem::discriminant(other),
        }
    }

    /// Whether the node cannot be used until someone changes the settings.
    pub(crate) fn is_permanent(&self) -> bool {
        match self {
            NodeError::Refused { reply, .. } => is_permanent(reply),
            NodeError::Mode(_) | NodeError::Duplicate(_) => true,
            NodeError::Io(_)
            | NodeError::Silent(_)
            | NodeError::Hangup
            | NodeError::HandshakeHangup
            | NodeError::Replica
            | NodeError::Replaced(_)
            | NodeError::Protocol
            | NodeError::UnknownPrimary(_)
            | NodeError::NoSlots
            | NodeError::Credentials(_) => false,
        }
    }
}

/// A part of an error reply, and what to do about it.
type Remedy = (&'static str, &'static str);

/// Errors that last until someone changes the settings of the client or the server.
const PERMANENT: [Remedy; 8] = [
    ("NOAUTH", "add the password to the URL"),
    ("WRONGPASS", "correct the user and the password in the URL"),
    ("without any password configured", "remove the password from the URL"),
    ("NOPERM", "permit the command with `ACL SETUSER`"),
    ("ACL failure in script", "permit the command with `ACL SETUSER`"),
    ("The user executing the script can't", "permit the command with `ACL SETUSER`"),
    ("unknown command", "use a server that has this command"),
    ("DENIED", "set a password on the server, which ends its protected mode"),
];

/// Errors that may end without any change of the settings.
const TEMPORARY: [Remedy; 6] = [
    ("OOM", "delete data or raise maxmemory"),
    ("READONLY", "use the address of the primary"),
    ("MASTERDOWN", "use the address of the primary"),
    ("NOREPLICAS", "start the replicas or lower min-replicas-to-write"),
    ("MISCONF", "see the server's log: it cannot save its data to disk"),
    ("max number of clients", "close connections or raise maxclients"),
];

/// Errors of a server that is only busy.
const BUSY: [Remedy; 4] = [
    ("LOADING", "wait until the server has loaded its data"),
    ("BUSY", "end the script: `SCRIPT KILL`, or `SHUTDOWN NOSAVE` if it has written"),
    ("ASK ", "wait until the cluster has moved the hash slot"),
    ("TRYAGAIN", "wait until the cluster has moved the hash slot"),
];

/// Whether the server is only busy, so that waiting for it makes as much sense as for one that is down.
pub(crate) fn is_busy(reply: &str) -> bool {
    BUSY.iter().any(|(code, _)| reply.starts_with(code))
}

/// Whether a command that got this error reply will get it again.
pub(crate) fn is_permanent(reply: &str) -> bool {
    PERMANENT.iter().any(|(part, _)| reply.contains(part))
}

/// Splits an error reply into its first sentence and what to do about it, if that is known.
#[cfg_attr(
    not(feature = "__conformance"),
    allow(unreachable_pub, reason = "`conformance` exports it")
)]
pub fn explain_reply(reply: &str) -> (&str, Option<&'static str>) {
    let text = reply.split(". ").next().unwrap_or(reply).trim_end_matches('.');
    let remedy =
        PERMANENT.iter().chain(&TEMPORARY).chain(&BUSY).find(|(part, _)| reply.contains(part));
    (text, remedy.map(|(_, remedy)| *remedy))
}

/// An error reply with its remedy, for messages.
pub(crate) struct Explained<'a>(pub(crate) &'a str);

impl fmt::Display for Explained<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match explain_reply(self.0) {
            (text, Some(remedy)) => write!(f, "{text}; {remedy}"),
            (text, None) => f.write_str(text),
        }
    }
}

struct NodeErrors<'a>(&'a [(String, Option<NodeError>)]);

impl fmt::Display for NodeErrors<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let describe = |error: &Option<NodeError>| {
            error.as_ref().map_or_else(|| String::from("ready"), ToString::to_string)
        };
        let errors = self.0.iter().map(|(name, error)| (name.as_str(), describe(error)));
        for (at, (error, names)) in group_nodes(errors).iter().enumerate() {
            let separator = if at == 0 { "" } else { ". " };
            write!(f, "{separator}{}: {error}", names.join(", "))?;
        }
        Ok(())
    }
}

/// The settings of a client or lock are invalid. The message names the value, the rule and the
/// remedy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SettingsError {
    /// The settings violate a rule of the protocol. Its times are in microseconds.
    #[doc(hidden)]
    Rule(ConfigError),
    /// No lease is valid for as long as [`Lock::min_validity`](crate::Lock::min_validity) demands.
    MinValidity {
        /// The minimum.
        minimum: Duration,
        /// The TTL.
        ttl: Duration,
        /// How long a new lease is valid: the TTL less the drift allowance.
        validity: Duration,
    },
    /// With this [`Lock::grace`](crate::Lock::grace), work would be stopped before it starts.
    Grace {
        /// The grace period.
        grace: Duration,
        /// The TTL.
        ttl: Duration,
    },
    /// The TTL is longer than 24 hours.
    TtlTooLong(Duration),
    /// The minimum hold is longer than 24 hours.
    MinHoldTooLong(Duration),
    /// The internal prefix is empty.
    EmptyPrefix,
    /// The internal prefix would change the hash slot of the counters in a cluster.
    HashTagInPrefix,
    /// [`Client::lock_all`](crate::Client::lock_all) was called without keys.
    NoKey,
    /// [`Client::lock_all`](crate::Client::lock_all) was called with keys in different hash slots of
    /// a cluster.
    SeveralSlots,
    /// The [label](crate::Builder::label) is invalid.
    Label(LabelError),
}

impl std::error::Error for SettingsError {}

impl fmt::Display for SettingsError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let time = |span: i64| Duration::from_micros(span.unsigned_abs());
        let rule = match self {
            SettingsError::Rule(rule) => *rule,
            SettingsError::MinValidity { minimum, validity, .. } => ConfigError::MinValidity {
                minimum: span_of(*minimum),
                validity: span_of(*validity),
            },
            SettingsError::Grace { grace, ttl } => {
                return write!(
                    f,
                    "a grace of {grace:?} is too long: a lease with a TTL of {ttl:?} is not valid for \
                     longer, so no work could start; choose a shorter grace or a longer TTL"
                );
            }
            SettingsError::TtlTooLong(ttl) => {
                return write!(
                    f,
                    "a TTL of {ttl:?} is too long: if the holder crashes, the lock stays held for \
                     that time; choose at most {TTL_MAX:?}, since leases are renewed"
                );
            }
            SettingsError::MinHoldTooLong(time) => {
                return write!(
                    f,
                    "a minimum hold of {time:?} is too long: nobody can acquire the lock in that \
                     time; choose at most {TTL_MAX:?}"
                );
            }
            SettingsError::Label(error) => return error.fmt(f),
            SettingsError::EmptyPrefix => {
                return f.write_str(
                    "the internal prefix is empty, so its keys could clash with others; choose one \
                     such as shop:leasehold:",
                );
            }
            SettingsError::HashTagInPrefix => {
                return f.write_str(
                    "the internal prefix contains {, but in a cluster each fencing counter needs its \
                     own hash tag; choose a prefix without braces",
                );
            }
            SettingsError::NoKey => {
                return f.write_str("no keys given: a lock needs at least one");
            }
            SettingsError::SeveralSlots => {
                return f.write_str(
                    "the keys are in different hash slots of the cluster; give them the same hash \
                     tag, as in {order:7}:stock and {order:7}:invoice",
                );
            }
        };
        match rule {
            ConfigError::NoNodes | ConfigError::TooManyNodes(_) | ConfigError::NegativeDrift(_) => {
                rule.fmt(f)
            }
            ConfigError::TtlTooShort { ttl, drift } => write!(
                f,
                "a TTL of {:?} is too short: it must exceed the drift allowance of {:?}; choose a \
                 longer TTL",
                time(ttl),
                time(drift)
            ),
            ConfigError::TtlBeyondMax { ttl, max_ttl } => write!(
                f,
                "a TTL of {:?} exceeds max_ttl, {:?}, which is how long the restart guard waits; \
                 choose a shorter TTL, or a longer max_ttl for all clients",
                time(ttl),
                time(max_ttl)
            ),
            ConfigError::NotPositive { name, value } => write!(
                f,
                "{name} is {:?}, but must be positive; leave it unset to use the default",
                time(value)
            ),
            ConfigError::MinValidity { minimum, validity } => write!(
                f,
                "a minimum validity of {:?} is too long: a new lease is valid for {:?}; choose a \
                 shorter minimum or a longer TTL",
                time(minimum),
                time(validity)
            ),
            ConfigError::RenewsTooLate { renew_every, validity } => write!(
                f,
                "renew_every is {:?}, but a lease is only valid for {:?}; choose a shorter \
                 interval, usually a third of the TTL, or a longer TTL",
                time(renew_every),
                time(validity)
            ),
        }
    }
}
