//! Opens the connection to a node. Sentinels and clusters are first asked where the primary is, so
//! every new connection follows a failover.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::task::Poll;
use std::time::Duration;

use redis::{ConnectionAddr, RedisConnectionInfo, Value};
use tokio::time::timeout;

use crate::connect_error::{AnnouncedError, NodeError};
use crate::endpoint::{Discovery, Endpoint, UNKNOWN_HOST, display_address, host_port};
use crate::net::connection::BufferedStream;
use crate::net::handshake::auth;
use crate::net::resp;
use crate::net::stream::Stream;
use crate::net::topology::Topology;

/// Limit for the function that provides the credentials, which may have to ask another service.
const CREDENTIALS_TIMEOUT: Duration = Duration::from_secs(10);

/// If a server has not answered in this time, the next one is asked as well. The time is halved
/// with each silent server, so that many of them do not use up the time limit.
const HEAD_START: Duration = Duration::from_millis(200);
const HEAD_START_MIN: Duration = Duration::from_millis(20);

/// A new connection to the server that stores the keys of a node.
pub(crate) struct Opened {
    pub(crate) stream: Stream,
    pub(crate) login: RedisConnectionInfo,
    /// The address of the server, if the name of the node does not contain it.
    pub(crate) server: Option<String>,
}

/// Opens a socket to the server that stores the keys of the node now.
///
/// `attempt` is the number of earlier connections. Each asks another server first, in case one
/// does not answer or has not heard of a failover. Nobody is asked if the primary was `announced`.
pub(crate) async fn open(
    endpoint: Endpoint,
    announced: Option<ConnectionAddr>,
    attempt: usize,
    limit: Duration,
) -> Result<Opened, NodeError> {
    let login = login(&endpoint).await?;
    if let Discovery::Address = endpoint.discovery {
        let opening = timeout(limit, Stream::open(&endpoint, endpoint.connection_info().addr()));
        let stream = opening.await.map_err(|_| NodeError::Silent(limit))?.map_err(NodeError::Io)?;
        return Ok(Opened { stream, login, server: None });
    }
    let address = match announced {
        Some(address) => address,
        None => timeout(limit, find(&endpoint, &login, attempt))
            .await
            .map_err(|_| no_answer(&endpoint, None, limit))??,
    };
    if host_port(&address).is_some_and(|(host, _)| host == UNKNOWN_HOST) {
        return Err(NodeError::Io(io::Error::other(AnnouncedError::UnknownHost)));
    }
    let stream = timeout(limit, Stream::open(&endpoint, &address))
        .await
        .map_err(|_| no_answer(&endpoint, Some(&address), limit))?
        .map_err(|error| unreachable(&endpoint, &address, error))?;
    Ok(Opened { stream, login, server: Some(display_address(&address)) })
}

/// The error for a socket that is not open after `waited`. `announced` is the primary, if known.
pub(crate) fn no_answer(
    endpoint: &Endpoint,
    announced: Option<&ConnectionAddr>,
    waited: Duration,
) -> NodeError {
    let error = io::Error::new(io::ErrorKind::TimedOut, format!("no answer within {waited:?}"));
    match (announced, &endpoint.discovery) {
        (Some(address), _) => unreachable(endpoint, address, error),
        (None, Discovery::Sentinel { primary, .. }) => {
            let text = format!("no Sentinel has named the primary {primary:?}: {error}");
            NodeError::Io(io::Error::new(error.kind(), text))
        }
        (None, Discovery::Address | Discovery::Cluster { .. }) => NodeError::Silent(waited),
    }
}

fn unreachable(endpoint: &Endpoint, announced: &ConnectionAddr, error: io::Error) -> NodeError {
    let address = endpoint.address_map.describe(announced);
    NodeError::Io(io::Error::new(error.kind(), AnnouncedError::Unreachable(address, error)))
}

fn no_sentinel(error: &io::Error) -> NodeError {
    NodeError::Io(io::Error::new(error.kind(), format!("no Sentinel can be reached: {error}")))
}

async fn login(endpoint: &Endpoint) -> Result<RedisConnectionInfo, NodeError> {
    timeout(CREDENTIALS_TIMEOUT, endpoint.login()).await.map_err(|_| {
        NodeError::Credentials(format!("no answer within {CREDENTIALS_TIMEOUT:?}").into())
    })?
}

/// Opens a connection on which a Sentinel answers questions about `primary`.
pub(crate) async fn open_sentinel(
    endpoint: &Endpoint,
    sentinel: &ConnectionAddr,
    primary: &str,
    limit: Duration,
) -> Result<BufferedStream, NodeError> {
    let silent = |_| NodeError::Silent(limit);
    let mut stream =
        BufferedStream::new(timeout(limit, connect(endpoint, sentinel)).await.map_err(silent)??);
    let asker = Asker { endpoint, login: &login(endpoint).await?, attempt: 0 };
    // The first question shows whether it wants a login.
    timeout(limit, asker.ask_server(&mut stream, &primary_question(primary)))
        .await
        .map_err(silent)??;
    Ok(stream)
}

pub(crate) fn primary_question(primary: &str) -> redis::Cmd {
    let mut question = redis::cmd("SENTINEL");
    question.arg("GET-MASTER-ADDR-BY-NAME").arg(primary);
    question
}

/// Reads the reply to [`primary_question`].
pub(crate) fn primary_address(
    endpoint: &Endpoint,
    sentinel: &ConnectionAddr,
    primary: &str,
    reply: &Value,
) -> Result<ConnectionAddr, NodeError> {
    if *accepted(reply)? == Value::Nil {
        return Err(NodeError::UnknownPrimary(primary.to_owned()));
    }
    let (host, port): (String, u16) =
        redis::from_redis_value_ref(reply).map_err(|_| NodeError::Protocol)?;
    Ok(endpoint.address_map.resolve(sentinel, &host, port))
}

/// Returns the address of the server that stores the keys of the node now.
pub(crate) async fn find(
    endpoint: &Endpoint,
    login: &RedisConnectionInfo,
    attempt: usize,
) -> Result<ConnectionAddr, NodeError> {
    let asker = Asker { endpoint, login, attempt };
    match &endpoint.discovery {
        Discovery::Address => Ok(endpoint.connection_info().addr().clone()),
        Discovery::Sentinel { sentinels, primary } => asker.find_primary(sentinels, primary).await,
        Discovery::Cluster { topology, shard } => asker.find_shard(topology, *shard).await,
    }
}

/// Connects to a server that the name of the node does not identify, so errors must do it.
async fn connect(endpoint: &Endpoint, address: &ConnectionAddr) -> Result<Stream, NodeError> {
    Stream::open(endpoint, address).await.map_err(|error| {
        let text = format!("{}: {error}", display_address(address));
        NodeError::Io(io::Error::new(error.kind(), text))
    })
}

/// Asks servers where the primary is.
struct Asker<'a> {
    endpoint: &'a Endpoint,
    login: &'a RedisConnectionInfo,
    attempt: usize,
}

impl Asker<'_> {
    async fn find_primary(
        &self,
        sentinels: &[ConnectionAddr],
        primary: &str,
    ) -> Result<ConnectionAddr, NodeError> {
        let parse = |sentinel: &ConnectionAddr, reply: &Value| {
            primary_address(self.endpoint, sentinel, primary, reply)
        };
        match self.ask(sentinels, &primary_question(primary), parse).await {
            Err(NodeError::Io(error)) => Err(no_sentinel(&error)),
            result => result,
        }
    }

    async fn find_shard(
        &self,
        topology: &Topology,
        shard: Option<usize>,
    ) -> Result<ConnectionAddr, NodeError> {
        let mut question = redis::cmd("CLUSTER");
        question.arg("SLOTS");
        let parse = |server: &ConnectionAddr, reply: &Value| {
            if topology.update(reply, server) {
                Ok(server.clone())
            } else {
                Err(NodeError::NoSlots)
            }
        };
        let answering = self.ask(&topology.servers(), &question, parse).await?;
        Ok(shard.and_then(|shard| topology.primary(shard)).unwrap_or(answering))
    }

    /// Asks one server after the other, without waiting long for a silent one.
    /// Returns the first useful answer. Otherwise, what a server has replied says more than a
    /// failed connection.
    async fn ask<T>(
        &self,
        servers: &[ConnectionAddr],
        question: &redis::Cmd,
        parse: impl Fn(&ConnectionAddr, &Value) -> Result<T, NodeError>,
    ) -> Result<T, NodeError> {
        let (asked, others) = servers.split_at(self.attempt % servers.len().max(1));
        let mut remaining = others
            .iter()
            .chain(asked)
            .map(|server| {
                Box::pin(async move {
                    let mut stream = BufferedStream::new(connect(self.endpoint, server).await?);
                    Ok((server, self.ask_server(&mut stream, question).await?))
                })
            })
            .collect::<VecDeque<_>>();
        let mut running = Vec::new();
        let mut failure = NodeError::Hangup;
        let mut head_start = HEAD_START;
        loop {
            running.extend(remaining.pop_front());
            if running.is_empty() {
                return Err(failure);
            }
            let Ok(reply) = timeout(head_start, first_of(&mut running)).await else {
                head_start = (head_start / 2).max(HEAD_START_MIN);
                continue;
            };
            match reply.and_then(|(server, reply)| parse(server, accepted(&reply)?)) {
                Ok(answer) => return Ok(answer),
                Err(error) if matches!(failure, NodeError::Io(_) | NodeError::Hangup) => {
                    failure = error
                }
                Err(_) => {}
            }
        }
    }

    /// Runs the first command on a connection, after the login. Only Sentinels without a login of their
    /// own are asked first: most have no password, and would refuse that of the primary.
    async fn ask_server(
        &self,
        stream: &mut BufferedStream,
        question: &redis::Cmd,
    ) -> Result<Value, NodeError> {
        let (login, command) = if let Some(login) = &self.endpoint.sentinel_login {
            (login, "the login with sentinel_username and sentinel_password")
        } else if self.endpoint.topology().is_some() {
            (self.login, "AUTH")
        } else {
            let reply = exchange(stream, question).await?;
            // `NOPERM`: the default user needs no password, but may not ask.
            let needs_login = matches!(&reply, Value::ServerError(it) if matches!(it.code(), "NOAUTH" | "NOPERM"));
            if !needs_login || self.login.password().is_none() {
                return Ok(reply);
            }
            (self.login, "the primary's login at a Sentinel (the URL has no sentinel_password)")
        };
        if let Some(auth) = auth(login)
            && let refusal @ Value::ServerError(_) = exchange(stream, &auth).await?
        {
            return Err(NodeError::Refused {
                command,
                reply: resp::text_without_arguments(&refusal),
            });
        }
        exchange(stream, question).await
    }
}

/// Waits until one of the futures is ready, and removes it.
async fn first_of<F: Future>(futures: &mut Vec<Pin<Box<F>>>) -> F::Output {
    poll_fn(|cx| {
        for at in 0..futures.len() {
            if let Poll::Ready(output) = futures[at].as_mut().poll(cx) {
                drop(futures.remove(at));
                return Poll::Ready(output);
            }
        }
        Poll::Pending
    })
    .await
}

fn accepted(reply: &Value) -> Result<&Value, NodeError> {
    let Value::ServerError(error) = reply else { return Ok(reply) };
    let details = error.details().unwrap_or_default();
    // A server that is neither a Sentinel nor in a cluster does not know the question.
    if details.starts_with("unknown command") || details.contains("cluster support disabled") {
        return Err(NodeError::Mode("standalone".to_owned()));
    }
    Err(NodeError::Refused { command: "the question for the primary", reply: resp::text(reply) })
}

async fn exchange(stream: &mut BufferedStream, command: &redis::Cmd) -> Result<Value, NodeError> {
    command.write_packed_command(&mut stream.output);
    next_reply(stream).await
}

/// Sends what is queued and waits for a reply. Nothing is lost if the future is dropped.
pub(crate) async fn next_reply(stream: &mut BufferedStream) -> Result<Value, NodeError> {
    poll_fn(|cx| {
        stream.on_wake();
        stream.poll(cx)
    })
    .await
}
