//! The commands sent on a new connection before it is used: login, server information, and the
//! [probes](crate::net::probes) of the commands for leases.
//!
//! The kernel accepts connections even for a stopped server process, so a connection counts as up
//! only after the last reply.
//!
//! Some commands follow only if the first replies call for them, because each that the user may not run
//! leaves an entry in `ACL LOG`.

use std::collections::VecDeque;

use redis::{RedisConnectionInfo, ToRedisArgs, Value};

use crate::connect_error::NodeError;
use crate::net::capabilities::{Capabilities, MissingPermission, loss_without};
use crate::net::probes::Probes;
use crate::net::resp;
use crate::prefix::Prefix;
use crate::protocol::permissions::{Feature, Lack, Needs};
use crate::protocol::process::ServerIdentity;
use crate::protocol::tenure::history::Epoch;

/// What the handshake found out. Optional fields are `None` if the user lacks the permission to
/// ask.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ServerInfo {
    /// The connection's `CLIENT ID`.
    pub connection_id: Option<i64>,
    /// Whether the user may run `CLIENT KILL`.
    pub may_kill: bool,
    /// The `run_id` of the server process.
    pub run_id: Option<String>,
    /// Its `process_id`.
    pub process_id: Option<String>,
    /// Whether it lacks the marker that this client has loaded on an earlier connection.
    pub lacks_marker: bool,
    /// The uptime of the server process, in whole seconds.
    pub uptime_s: Option<i64>,
    /// The `master_replid`, which identifies the data of the server.
    pub data_id: Option<String>,
    /// Whether the server has been a replica before.
    pub was_replica: bool,
    /// How many keys the server has evicted.
    pub evictions: Option<u64>,
    /// The time on its clock, in microseconds since 1970.
    pub time_us: Option<i64>,
    /// The `maxmemory` of the server, in bytes; 0 for no limit.
    pub max_memory: Option<u64>,
    /// Its `maxmemory_policy`.
    pub eviction_policy: String,
    /// Whether the server is part of a cluster.
    pub is_in_cluster: bool,
    /// How leases are extended and released.
    pub capabilities: Capabilities,
}

/// The features of leases that an ordinary lock can do without.
const OPTIONAL: [Feature; 4] =
    [Feature::WakeUp, Feature::RenewWhenFull, Feature::AcquireSeveral, Feature::AdoptSeveral];

impl ServerInfo {
    /// The permissions that the user lacks. `restart_guard` is whether the client has one.
    pub fn missing_permissions(&self, restart_guard: bool) -> Vec<MissingPermission> {
        let mut support = self.capabilities.support;
        let mut missing = Vec::from_iter(MissingPermission::of_lease(support, Needs::ORDINARY));
        if let Some(Lack::Forbidden(rules)) = missing.first().map(|it| it.lack) {
            support = support.with_permitted(rules);
        }
        let without = |feature: Feature, lost: Option<&str>| MissingPermission {
            lack: Lack::Forbidden(feature.portable_way().needs),
            lost: lost.unwrap_or(loss_without(feature)).to_owned(),
            refuses_locks: false,
        };
        if self.uptime_s.is_none() {
            let lost = match &self.capabilities.extend_sha {
                Some(_) => {
                    "the restart guard counts the uptime from when the client first connected, and sees no evictions"
                }
                None => {
                    "the restart guard takes every new connection for a restart of the server, and sees no evictions"
                }
            };
            missing.push(without(Feature::Uptime, restart_guard.then_some(lost)));
        }
        if self.connection_id.is_none() || !self.may_kill {
            missing.push(without(Feature::Kill, None));
        }
        missing.extend(MissingPermission::of_features(support, OPTIONAL.into_iter()));
        missing
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Command {
    Auth,
    Select,
    ClientId,
    /// Kills no connection.
    ClientKill,
    /// Older servers accept only one section at a time.
    Info(&'static str),
    ScriptLoad,
    /// Of a script that does not exist.
    EvalSha,
    /// For servers that run no script without a key.
    EvalShaWithKey,
    /// One of the [`Probes`].
    Probe,
    /// Tells the role and the mode. Unlike `INFO` and `ROLE`, no ACL can forbid it.
    Hello,
    Role,
    /// Runs the marker of an earlier connection, if the server process has it.
    RunMarker,
    Ping,
}

impl ServerInfo {
    /// The policy by which the server deletes locks when its memory is full, if it does.
    pub(crate) fn evicts_by(&self) -> Option<&str> {
        let evicts = self.max_memory.is_some() && !self.keeps_keys();
        evicts.then_some(self.eviction_policy.as_str()).filter(|policy| !policy.is_empty())
    }

    /// Whether the server says that it evicts no keys.
    pub(crate) fn keeps_keys(&self) -> bool {
        self.max_memory == Some(0) || self.eviction_policy == "noeviction"
    }

    pub(crate) fn identity(&self) -> ServerIdentity<String> {
        ServerIdentity {
            process: self.run_id.clone(),
            uptime_s: self.uptime_s,
            connection: self.connection_id,
            data: self.data_id.clone(),
            was_replica: self.was_replica,
        }
    }

    pub(crate) fn epoch(&self) -> Epoch<String> {
        let promotion = self.data_id.clone().filter(|_| self.was_replica);
        Epoch { process: self.run_id.clone(), promotion, evictions: self.evictions.unwrap_or(0) }
    }

    /// Reads one or more sections of `INFO`.
    pub(crate) fn read_info(&mut self, info: &str) -> Result<(), NodeError> {
        for line in info.lines() {
            match line.trim_end().split_once(':') {
                Some(("run_id", id)) => self.run_id = Some(id.to_string()),
                Some(("process_id", id)) => self.process_id = Some(id.to_string()),
                Some(("uptime_in_seconds", seconds)) => {
                    self.uptime_s = seconds.parse().ok();
                }
                Some(("mode" | "redis_mode" | "server_mode", "cluster")) => {
                    self.is_in_cluster = true
                }
                Some(("mode" | "redis_mode" | "server_mode", mode)) if mode != "standalone" => {
                    return Err(NodeError::Mode(mode.to_string()));
                }
                // It would accept writes if `replica-read-only` were off, and then forget them.
                Some(("role", role)) if role != "master" => return Err(NodeError::Replica),
                Some(("master_replid", id)) => self.data_id = Some(id.to_string()),
                Some(("master_replid2", id)) => {
                    self.was_replica = id.bytes().any(|byte| byte != b'0');
                }
                Some(("evicted_keys", count)) => self.evictions = count.parse().ok(),
                Some(("server_time_usec", time)) => self.time_us = time.parse().ok(),
                Some(("maxmemory", bytes)) => self.max_memory = bytes.parse().ok(),
                Some(("maxmemory_policy", policy)) => {
                    self.eviction_policy = policy.to_string();
                }
                _ => {}
            }
        }
        Ok(())
    }
}

impl Command {
    fn name(self) -> &'static str {
        match self {
            Command::Auth => "AUTH",
            Command::Select => "SELECT",
            Command::ClientId => "CLIENT ID",
            Command::ClientKill => "CLIENT KILL",
            Command::Info(_) => "INFO",
            Command::ScriptLoad => "SCRIPT LOAD",
            Command::EvalSha | Command::EvalShaWithKey => "EVALSHA",
            Command::Probe => "a probe",
            Command::Hello => "HELLO",
            Command::Role => "ROLE",
            Command::RunMarker => "EVALSHA",
            Command::Ping => "PING",
        }
    }
}

/// `AUTH`, if there is a password.
pub(crate) fn auth(login: &RedisConnectionInfo) -> Option<redis::Cmd> {
    let password = login.password()?;
    let mut auth = redis::cmd("AUTH");
    if let Some(user) = login.username() {
        auth.arg(user);
    }
    auth.arg(password);
    Some(auth)
}

const NO_ARGUMENTS: &[&str] = &[];

/// The SHA-1 of no script.
const NO_SCRIPT: &str = "0000000000000000000000000000000000000000";

#[derive(Debug)]
pub(crate) struct Handshake {
    /// The commands without a reply, in the order sent.
    unanswered: VecDeque<Command>,
    server: ServerInfo,
    probes: Probes,
    /// A key that never exists.
    probe_key: String,
    /// The SHA-1 of the marker.
    marker: Option<String>,
}

impl Handshake {
    /// Writes the first commands of the handshake to `out`. `marker` is the SHA-1 of a
    /// [marker](crate::protocol::scripts::marker) that this client has loaded on an earlier connection.
    pub(crate) fn start(
        login: &RedisConnectionInfo,
        script: &'static str,
        prefix: &Prefix,
        marker: Option<&str>,
        out: &mut Vec<u8>,
    ) -> Self {
        let mut handshake = Handshake {
            unanswered: VecDeque::new(),
            server: ServerInfo::default(),
            probes: Probes::start(prefix),
            probe_key: prefix.probe_key(),
            marker: marker.map(str::to_owned),
        };
        if let Some(auth) = auth(login) {
            auth.write_packed_command(out);
            handshake.unanswered.push_back(Command::Auth);
        }
        if login.db() != 0 {
            handshake.send(Command::Select, login.db(), out);
        }
        handshake.send(Command::ClientId, NO_ARGUMENTS, out);
        handshake.send(Command::ClientKill, ("ID", i64::MAX), out);
        for section in ["server", "replication", "memory", "stats"] {
            handshake.send(Command::Info(section), section, out);
        }
        handshake.send(Command::ScriptLoad, script, out);
        handshake.send(Command::EvalSha, (NO_SCRIPT, 0), out);
        handshake.send_probes(out);
        if let Some(marker) = marker {
            handshake.send(Command::RunMarker, (marker, 0), out);
        }
        handshake.send(Command::Ping, NO_ARGUMENTS, out);
        handshake
    }

    fn send(&mut self, command: Command, arguments: impl ToRedisArgs, out: &mut Vec<u8>) {
        let name: Vec<_> = command.name().split(' ').collect();
        redis::Cmd::new().arg(name).arg(arguments).write_packed_command(out);
        self.unanswered.push_back(command);
    }

    fn send_probes(&mut self, out: &mut Vec<u8>) {
        for request in self.probes.take_unsent() {
            request.write_packed_command(out);
            self.unanswered.push_back(Command::Probe);
        }
    }

    /// Handles one reply, and writes to `out` what it calls for. Returns the server information after
    /// the last one.
    pub(crate) fn handle_reply(
        &mut self,
        reply: &Value,
        out: &mut Vec<u8>,
    ) -> Result<Option<ServerInfo>, NodeError> {
        let Some(command) = self.unanswered.pop_front() else {
            return Err(NodeError::Protocol);
        };
        if matches!(reply, Value::ServerError(_)) {
            self.handle_error(command, reply)?;
        } else {
            self.handle_result(command, reply)?;
        }
        self.follow_up(command, reply, out);
        let support = self.probes.support().filter(|_| self.unanswered.is_empty());
        Ok(support.map(|support| {
            self.server.capabilities.support = support;
            std::mem::take(&mut self.server)
        }))
    }

    /// Why a client must not use this connection, although the handshake is complete.
    pub(crate) fn refusal(&self) -> Option<NodeError> {
        self.probes.refusal()
    }

    /// Sends the command that settles what this reply leaves open.
    fn follow_up(&mut self, command: Command, reply: &Value, out: &mut Vec<u8>) {
        match (command, reply) {
            (Command::Info("replication"), _) if !resp::text(reply).contains("role:") => {
                self.send(Command::Hello, 2, out);
            }
            (Command::Hello, _) if !hello_as_info(reply).contains("role:") => {
                self.send(Command::Role, NO_ARGUMENTS, out);
            }
            (Command::EvalSha, _) if is_unsupported(reply) => {
                self.send(Command::EvalShaWithKey, (NO_SCRIPT, 1, self.probe_key.clone()), out);
            }
            (Command::Probe, _) => {
                self.probes.handle_reply(reply);
                self.send_probes(out);
            }
            _ => {}
        }
    }

    fn handle_result(&mut self, command: Command, reply: &Value) -> Result<(), NodeError> {
        let ServerInfo { connection_id, may_kill, run_id, capabilities, .. } = &mut self.server;
        match command {
            Command::Auth
            | Command::Select
            | Command::EvalSha
            | Command::EvalShaWithKey
            | Command::Probe
            | Command::Ping => {}
            Command::ClientId => {
                let Value::Int(id) = reply else {
                    return Err(NodeError::Protocol);
                };
                *connection_id = Some(*id);
            }
            Command::ClientKill => *may_kill = true,
            Command::Info(_) => self.server.read_info(&resp::text(reply))?,
            Command::Hello => self.server.read_info(&hello_as_info(reply))?,
            Command::Role => {
                match reply.as_sequence().and_then(<[_]>::first).map(resp::text).as_deref() {
                    None | Some("master") => {}
                    Some(mode @ "sentinel") => return Err(NodeError::Mode(mode.to_owned())),
                    Some(_) => return Err(NodeError::Replica),
                }
            }
            Command::ScriptLoad => capabilities.extend_sha = Some(resp::text(reply)),
            Command::RunMarker => {
                if matches!(reply, Value::BulkString(_)) && run_id.is_none() {
                    *run_id = self.marker.take();
                }
            }
        }
        Ok(())
    }

    /// Only the login is always needed. A connection without `CLIENT KILL`, for instance, is still
    /// usable.
    fn handle_error(&mut self, command: Command, reply: &Value) -> Result<(), NodeError> {
        let is_unavailable = resp::is_unavailable(reply) && !resp::is_about_key(reply);
        let text = resp::text_without_arguments(reply);
        let refusal = NodeError::Refused { command: command.name(), reply: text };
        match command {
            Command::Auth | Command::Select => return Err(refusal),
            Command::RunMarker => self.server.lacks_marker = resp::is_noscript(reply),
            Command::EvalSha if is_unsupported(reply) => {}
            Command::EvalSha | Command::EvalShaWithKey if is_unavailable => {
                self.server.capabilities.extend_sha = None
            }
            Command::EvalSha
            | Command::EvalShaWithKey
            | Command::Probe
            | Command::Hello
            | Command::Role => {}
            // A server that cannot save refuses `PING` to alert its monitors, but it still answers reads.
            Command::Ping if resp::cannot_save(reply) => {}
            _ if !is_unavailable => return Err(refusal),
            Command::ClientId
            | Command::ClientKill
            | Command::Info(_)
            | Command::ScriptLoad
            | Command::Ping => {}
        }
        Ok(())
    }
}

/// Whether the server lacks the command or this form of it, in whatever words.
fn is_unsupported(reply: &Value) -> bool {
    matches!(reply, Value::ServerError(error) if error.code() == "ERR")
}

/// The fields in the reply to `HELLO`, as lines of `INFO`.
fn hello_as_info(reply: &Value) -> String {
    let fields = reply.as_map_iter().into_iter().flatten();
    fields.map(|(name, value)| resp::text(name) + ":" + &resp::text(value) + "\n").collect()
}
