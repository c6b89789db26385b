//! The commands sent on a new connection before it is used: login, server information, and what shows
//! how leases can be extended and released.
//!
//! The kernel accepts connections even for a stopped server process, so a connection counts as up
//! only after the last reply.
//!
//! Some commands follow only if the first replies call for them, because each that the user may not run
//! leaves an entry in `ACL LOG`.

use std::collections::VecDeque;

use redis::{RedisConnectionInfo, ToRedisArgs, Value};

use crate::connect_error::NodeError;
use crate::key::Key;
use crate::net::resp;
use crate::prefix::Prefix;
use crate::protocol::process::ServerIdentity;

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
    /// The `maxmemory` of the server, in bytes; 0 for no limit.
    pub max_memory: u64,
    /// Its `maxmemory_policy`.
    pub eviction_policy: String,
    /// Whether the server is part of a cluster.
    pub is_in_cluster: bool,
    /// Whether it has `DELEX` but not `DELIFEQ`, like Redis since 8.4. There, `SET IFEQ` can overwrite another key or
    /// crash the server, if the table of keys is shrinking. Redis 8.6 and 8.8 do so; Valkey does not.
    pub has_risky_set_ifeq: bool,
    /// How leases are extended and released.
    pub capabilities: Capabilities,
}

/// A permission that the user lacks. Locks work without it, but not as well.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the user lacks {rules}: {lost}")]
pub struct MissingPermission {
    /// The rules for `ACL SETUSER` that grant it.
    pub rules: &'static str,
    /// What the user loses.
    pub lost: &'static str,
}

impl ServerInfo {
    /// The permissions that the user lacks. `restart_guard` is whether the client has one.
    pub fn missing_permissions(&self, restart_guard: bool) -> Vec<MissingPermission> {
        let mut missing = Vec::new();
        if self.uptime_s.is_none() {
            let lost = match &self.capabilities.extend_sha {
                _ if !restart_guard => "signs that the server has lost locks go unnoticed",
                Some(_) => {
                    "the restart guard counts the uptime from when the client first connected"
                }
                None => "the restart guard takes every new connection for a restart of the server",
            };
            missing.push(MissingPermission { rules: "+info", lost });
        }
        if self.connection_id.is_none() || !self.may_kill {
            missing.push(MissingPermission {
                rules: "+client|id +client|kill",
                lost: "after a connection failure, a late command may set a released key again for one \
                       TTL",
            });
        }
        if self.has_risky_set_ifeq && self.capabilities.set_ifeq {
            missing.push(MissingPermission {
                rules: "+@scripting +get +pexpire",
                lost: "renewals use SET IFEQ, which in Redis 8.6 and 8.8 can destroy other keys, such as \
                       locks, or crash the server",
            });
        } else if !self.capabilities.scripts && !self.capabilities.set_ifeq {
            missing.push(MissingPermission {
                rules: "+@scripting",
                lost: "leases cannot be renewed, because the server has no SET IFEQ",
            });
        } else if !self.capabilities.scripts {
            missing.push(MissingPermission {
                rules: "+@scripting",
                lost: "releases do not notify waiting clients (wake_up), and leases are lost while the \
                       server's memory is full",
            });
        }
        missing
    }
}

/// How a connection acquires, extends and releases leases: by commands that compare the value of a key,
/// or else by scripts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Capabilities {
    /// The command that releases a key, if there is one.
    pub delete: Option<Delete>,
    /// Whether `SET IFEQ` extends the lease on a key.
    pub set_ifeq: bool,
    /// Whether the user may run scripts.
    pub scripts: bool,
    /// The SHA-1 of the extend script, for `EVALSHA`. Without it, each extend contains the script.
    pub extend_sha: Option<String>,
}

/// A command that deletes a key if it has a certain value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Delete {
    /// `DELIFEQ`, since Valkey 9.0.
    DelIfEq,
    /// `DELEX IFEQ`, since Redis 8.4.
    DelEx,
}

impl Capabilities {
    /// Those of a server without the newer commands.
    #[cfg(any(test, feature = "__conformance"))]
    pub fn for_scripts(extend_sha: Option<String>) -> Capabilities {
        Capabilities { scripts: true, extend_sha, ..Capabilities::default() }
    }

    /// Otherwise an extend is a `SET IFEQ` for each key.
    pub(crate) fn extends_by_script(&self, key: &Key) -> bool {
        !self.set_ifeq || self.runs_script_for(key)
    }

    /// A script changes all keys of a lease or none, so it is preferred for several keys.
    pub(crate) fn runs_script_for(&self, key: &Key) -> bool {
        match key {
            Key::One(_) => false,
            Key::Several(_) => self.scripts,
        }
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
    /// Of the extend script, which does nothing without keys.
    Eval,
    /// Of a script that does not exist.
    EvalSha,
    /// Of a key that never exists, like the next one.
    DelIfEq,
    DelEx,
    SetIfEq,
    /// A command that the extend script calls, on that key too.
    OfScript(&'static str),
    /// For servers that run no script without a key, like the next one.
    EvalWithKey,
    EvalShaWithKey,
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
        let evicts = self.max_memory > 0 && self.eviction_policy != "noeviction";
        evicts.then_some(self.eviction_policy.as_str()).filter(|policy| !policy.is_empty())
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
                Some(("maxmemory", bytes)) => {
                    self.max_memory = bytes.parse().unwrap_or(0);
                }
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
            Command::Eval | Command::EvalWithKey => "EVAL",
            Command::EvalSha | Command::EvalShaWithKey => "EVALSHA",
            Command::SetIfEq => "SET",
            Command::OfScript(name) => name,
            Command::Hello => "HELLO",
            Command::Role => "ROLE",
            Command::DelIfEq => "DELIFEQ",
            Command::DelEx => "DELEX",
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
    /// The extend script.
    script: &'static str,
    /// A key that never exists.
    probe_key: String,
    /// The SHA-1 of the marker.
    marker: Option<String>,
    /// Whether the user may not run a command that the extend script calls.
    is_script_useless: bool,
    /// Why leases cannot be released, unless there is another way.
    refusal: Option<NodeError>,
}

impl Handshake {
    /// Writes the first commands of the handshake to `out`. `marker` is the SHA-1 of a
    /// [marker](crate::net::scripts::marker) that this client has loaded on an earlier connection.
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
            script,
            probe_key: prefix.probe_key(),
            marker: marker.map(str::to_owned),
            is_script_useless: false,
            refusal: None,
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
        for section in ["server", "replication", "memory"] {
            handshake.send(Command::Info(section), section, out);
        }
        handshake.send(Command::ScriptLoad, script, out);
        handshake.send(Command::Eval, (script, 0), out);
        handshake.send(Command::EvalSha, (NO_SCRIPT, 0), out);
        handshake.send(Command::DelIfEq, (prefix.probe_key(), ""), out);
        handshake.send(Command::DelEx, (prefix.probe_key(), "IFEQ", ""), out);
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
        let earlier_delete = self.server.capabilities.delete;
        if matches!(reply, Value::ServerError(_)) {
            self.handle_error(command, reply)?;
        } else {
            self.handle_result(command, reply)?;
        }
        if (earlier_delete, self.server.capabilities.delete) == (None, Some(Delete::DelEx)) {
            self.suspect_set_ifeq(out);
        }
        self.follow_up(command, reply, out);
        if !self.unanswered.is_empty() {
            return Ok(None);
        }
        let Capabilities { delete, scripts, .. } = self.server.capabilities;
        if self.server.has_risky_set_ifeq && scripts && !self.is_script_useless {
            self.server.capabilities.set_ifeq = false;
        }
        match self.refusal.take() {
            Some(refusal) if delete.is_none() && !scripts => Err(refusal),
            _ => Ok(Some(std::mem::take(&mut self.server))),
        }
    }

    /// Finds out whether the extend script can take the place of a [risky](ServerInfo::has_risky_set_ifeq) `SET IFEQ`.
    fn suspect_set_ifeq(&mut self, out: &mut Vec<u8>) {
        self.server.has_risky_set_ifeq = true;
        if self.server.capabilities.scripts {
            let key = self.probe_key.clone();
            self.send(Command::OfScript("GET"), &key, out);
            self.send(Command::OfScript("PEXPIRE"), (key, 1), out);
        }
    }

    /// Sends the command that settles what this reply leaves open.
    fn follow_up(&mut self, command: Command, reply: &Value, out: &mut Vec<u8>) {
        let key = self.probe_key.clone();
        match (command, reply) {
            (Command::Info("replication"), _) if !resp::text(reply).contains("role:") => {
                self.send(Command::Hello, 2, out);
            }
            (Command::Hello, _) if !hello_as_info(reply).contains("role:") => {
                self.send(Command::Role, NO_ARGUMENTS, out);
            }
            (Command::Eval, _) if is_unsupported(reply) => {
                self.send(Command::EvalWithKey, (self.script, 1, key, "", 1), out);
            }
            (Command::EvalSha, _) if is_unsupported(reply) => {
                self.send(Command::EvalShaWithKey, (NO_SCRIPT, 1, key), out);
            }
            (Command::DelIfEq | Command::DelEx, Value::Int(_)) => {
                self.send(Command::SetIfEq, (key, "", "IFEQ", "", "PX", 1, "GET"), out);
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
            | Command::OfScript(_)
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
            Command::Eval | Command::EvalWithKey => capabilities.scripts = true,
            Command::DelIfEq => capabilities.delete = Some(Delete::DelIfEq),
            Command::DelEx => capabilities.delete = Some(Delete::DelEx),
            // A server that answers `OK` has ignored the condition.
            Command::SetIfEq => {
                capabilities.set_ifeq = matches!(reply, Value::Nil | Value::BulkString(_))
            }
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
        let text = resp::text_without_arguments(reply);
        let is_unsupported = is_unsupported(reply);
        // `NOPERM` is the code both for commands and for keys.
        let is_about_key = text.contains("access a key") || text.contains("of the keys");
        let is_unavailable = resp::is_unavailable(reply) && !is_about_key;
        let refusal = NodeError::Refused { command: command.name(), reply: text };
        let capabilities = &mut self.server.capabilities;
        match command {
            Command::Auth | Command::Select => return Err(refusal),
            Command::RunMarker => self.server.lacks_marker = resp::is_noscript(reply),
            Command::Eval | Command::EvalSha | Command::DelIfEq | Command::DelEx
                if is_unsupported => {}
            Command::Eval | Command::EvalWithKey if is_unavailable => {
                self.refusal.get_or_insert(refusal);
            }
            Command::DelIfEq | Command::DelEx if is_unavailable => self.refusal = Some(refusal),
            // The user may run the command, but not now or not for this key.
            Command::Eval | Command::EvalWithKey => capabilities.scripts = true,
            Command::DelIfEq | Command::DelEx => {
                capabilities.delete =
                    Some(if command == Command::DelEx { Delete::DelEx } else { Delete::DelIfEq });
                // A probe would fail in the same way, so the first renewal tries it.
                capabilities.set_ifeq = true;
            }
            Command::SetIfEq => capabilities.set_ifeq = !is_unsupported,
            Command::OfScript(_) => self.is_script_useless |= is_unavailable,
            Command::EvalSha | Command::EvalShaWithKey if is_unavailable => {
                capabilities.extend_sha = None
            }
            Command::EvalSha | Command::EvalShaWithKey | Command::Hello | Command::Role => {}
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
