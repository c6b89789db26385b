//! Blocking connections for any command, which find their server and log in as those of a client do.
//!
//! Nothing here may be called on a thread that runs async code.

use std::sync::Arc;
use std::time::Duration;

use redis::{Cmd, ConnectionAddr, RedisConnectionInfo, Value};
use tokio::runtime::Runtime;
use tokio::time::timeout;

use crate::builder::Builder;
use crate::connect_error::{ConnectError, NodeError};
use crate::endpoint::{Discovery, Endpoint, display_address};
use crate::key::name_in_slot;
use crate::net::connection::BufferedStream;
use crate::net::handshake::{self, Handshake, ServerInfo};
use crate::net::stream::Stream;
use crate::net::{discovery, resp};
use crate::prefix::Prefix;
use crate::protocol::scripts;
use crate::protocol::slots::SLOTS;

/// A node of a builder, whose servers are not located yet.
#[derive(Clone, Debug)]
pub struct Locator {
    endpoint: Endpoint,
    open_timeout: Duration,
    reply_timeout: Duration,
}

impl Locator {
    /// One for each node. Their connections wait for `reply_timeout` for each reply.
    ///
    /// # Errors
    /// If the builder's nodes or settings are invalid.
    pub fn all(builder: &Builder, reply_timeout: Duration) -> Result<Vec<Locator>, ConnectError> {
        let endpoints = builder.endpoints()?;
        builder.options.config(endpoints.len())?;
        builder.prefix.check(endpoints.iter().any(|it| it.topology().is_some()))?;
        let open_timeout = builder.attempt_timeout();
        let locator = |endpoint| Locator { endpoint, open_timeout, reply_timeout };
        Ok(endpoints.into_iter().map(locator).collect())
    }

    /// The name of the node.
    pub fn name(&self) -> &str {
        self.endpoint.name()
    }

    /// The servers that store the keys of the node now: one, or the primary of each shard.
    ///
    /// # Errors
    /// If no server knows the addresses or answers in time.
    pub fn locate(&self) -> Result<Vec<Target>, NodeError> {
        let first = self.find(0)?;
        Ok(match &self.endpoint.discovery {
            Discovery::Address => vec![first],
            Discovery::Sentinel { sentinels, .. } => {
                // A Sentinel may not have heard of a failover. Then a client asks the next one.
                let others = (1..sentinels.len()).filter_map(|attempt| self.find(attempt).ok());
                let mut named = [first.clone()]
                    .into_iter()
                    .chain(others.filter(|it| it.address != first.address));
                let usable = named.find(|it| it.open().and_then(|mut link| link.greet()).is_ok());
                vec![usable.unwrap_or_else(|| first.clone())]
            }
            Discovery::Cluster { topology, .. } => {
                let primary = |shard| {
                    let slot = (0..SLOTS).find(|slot| topology.owner(*slot) == Some(shard))?;
                    Some(Target {
                        node: self.clone(),
                        address: topology.primary(shard)?,
                        slot: Some(slot),
                    })
                };
                (0..topology.shards()).filter_map(primary).collect()
            }
        })
    }

    /// The Sentinels in the URL, if it has any. None is connected yet.
    pub fn sentinels(&self) -> Vec<Sentinel> {
        let Discovery::Sentinel { sentinels, primary } = &self.endpoint.discovery else {
            return Vec::new();
        };
        let sentinel = |address: &ConnectionAddr| Sentinel {
            node: self.clone(),
            address: address.clone(),
            primary: primary.clone(),
            link: None,
        };
        sentinels.iter().map(sentinel).collect()
    }

    fn find(&self, attempt: usize) -> Result<Target, NodeError> {
        let address = runtime()?.block_on(async {
            let login = self.endpoint.login().await?;
            let found =
                timeout(self.open_timeout, discovery::find(&self.endpoint, &login, attempt));
            found
                .await
                .map_err(|_| discovery::no_answer(&self.endpoint, None, self.open_timeout))?
        })?;
        Ok(Target { node: self.clone(), address, slot: None })
    }
}

/// One Sentinel of a node.
pub struct Sentinel {
    node: Locator,
    address: ConnectionAddr,
    /// The name under which it knows the primary.
    primary: String,
    link: Option<Link>,
}

impl Sentinel {
    /// The server that it names now, which is sent no command. The connection is kept until it fails.
    ///
    /// # Errors
    /// If the Sentinel does not answer in time, or names no server.
    pub fn primary(&mut self) -> Result<Target, NodeError> {
        let mut link = self.link.take().map_or_else(|| self.open(), Ok)?;
        let reply = link.ask(&discovery::primary_question(&self.primary))?;
        let address =
            discovery::primary_address(&self.node.endpoint, &self.address, &self.primary, &reply)?;
        self.link = Some(link);
        Ok(Target { node: self.node.clone(), address, slot: None })
    }

    fn open(&self) -> Result<Link, NodeError> {
        let Locator { endpoint, open_timeout, reply_timeout } = &self.node;
        let runtime = runtime()?;
        let opening =
            discovery::open_sentinel(endpoint, &self.address, &self.primary, *open_timeout);
        let stream = runtime.block_on(opening)?;
        Ok(Link { stream, runtime, prefix: endpoint.prefix.clone(), timeout: *reply_timeout })
    }
}

/// One server of a node.
#[derive(Clone, Debug)]
pub struct Target {
    node: Locator,
    address: ConnectionAddr,
    /// A hash slot that it owns, if it is a shard.
    slot: Option<u16>,
}

impl Target {
    /// `host:port`, or the path of a Unix socket.
    pub fn address(&self) -> String {
        display_address(&self.address)
    }

    /// The number of the database.
    pub fn database(&self) -> i64 {
        self.node.endpoint.connection_info().redis_settings().db()
    }

    /// Appends a hash tag to `name`, so that this server stores the key.
    pub fn key(&self, name: &str) -> String {
        self.slot
            .map_or_else(|| format!("{name}:{{0}}"), |slot| name_in_slot(name, slot).to_string())
    }

    /// The key of a counter for fencing tokens on this server.
    pub fn counter(&self) -> Arc<str> {
        self.node.endpoint.prefix.counter(self.slot)
    }

    /// The server that this one announces with this host and port.
    pub fn announced(&self, host: &str, port: u16) -> Target {
        let address = self.node.endpoint.address_map.resolve(&self.address, host, port);
        Target { node: self.node.clone(), address, slot: None }
    }

    /// Connects, logs in and selects the database.
    ///
    /// # Errors
    /// If the server cannot be reached, or refuses `AUTH` or `SELECT`.
    pub fn open(&self) -> Result<Link, NodeError> {
        let endpoint = &self.node.endpoint;
        let limit = self.node.open_timeout;
        let runtime = runtime()?;
        let (stream, login) = runtime.block_on(async {
            if let Discovery::Address = endpoint.discovery {
                // The address may be that of a replica, and not the one in the URL.
                let stream = timeout(limit, Stream::open(endpoint, &self.address)).await;
                let stream =
                    stream.map_err(|_| NodeError::Silent(limit))?.map_err(NodeError::Io)?;
                return Ok((stream, endpoint.login().await?));
            }
            let opened = discovery::open(endpoint.clone(), Some(self.address.clone()), 0, limit);
            opened.await.map(|opened| (opened.stream, opened.login))
        })?;
        let stream = BufferedStream::new(stream);
        let mut link = Link {
            stream,
            runtime,
            prefix: endpoint.prefix.clone(),
            timeout: self.node.reply_timeout,
        };
        let select = (login.db() != 0).then(|| redis::cmd("SELECT").arg(login.db()).clone());
        for (command, request) in [("AUTH", handshake::auth(&login)), ("SELECT", select)] {
            if let Some(request) = request
                && let refusal @ Value::ServerError(_) = link.ask(&request)?
            {
                return Err(NodeError::Refused {
                    command,
                    reply: resp::text_without_arguments(&refusal),
                });
            }
        }
        Ok(link)
    }
}

/// A connection. Do not use it after a timeout: the late reply would be taken for the next one.
pub struct Link {
    stream: BufferedStream,
    runtime: Runtime,
    prefix: Prefix,
    timeout: Duration,
}

impl Link {
    /// Queues commands, which [`reply`](Self::reply) sends.
    pub fn queue(&mut self, bytes: &[u8]) {
        self.stream.output.extend_from_slice(bytes);
    }

    /// Waits for the next reply, which may be an error reply.
    ///
    /// # Errors
    /// If the connection fails, or there is no reply in time.
    pub fn reply(&mut self) -> Result<Value, NodeError> {
        let reply = async { timeout(self.timeout, discovery::next_reply(&mut self.stream)).await };
        self.runtime.block_on(reply).map_err(|_| NodeError::Silent(self.timeout))?
    }

    /// Sends a command and waits for its reply.
    ///
    /// # Errors
    /// See [`reply`](Self::reply).
    pub fn ask(&mut self, command: &Cmd) -> Result<Value, NodeError> {
        command.write_packed_command(&mut self.stream.output);
        self.reply()
    }

    /// Performs the handshake of a client. After an error, replies may be left unread.
    ///
    /// # Errors
    /// If a client would not use this server, for another reason than its
    /// [missing permissions](ServerInfo::missing_permissions).
    pub fn greet(&mut self) -> Result<ServerInfo, NodeError> {
        // The connection is logged in already.
        let no_login = RedisConnectionInfo::default();
        let mut handshake = Handshake::start(
            &no_login,
            scripts::EXTEND,
            &self.prefix,
            None,
            &mut self.stream.output,
        );
        loop {
            if let Some(server) = handshake.handle_reply(&self.reply()?, &mut self.stream.output)? {
                return Ok(server);
            }
        }
    }
}

fn runtime() -> Result<Runtime, NodeError> {
    tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(NodeError::Io)
}
