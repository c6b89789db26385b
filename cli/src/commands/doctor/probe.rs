//! Queries the servers of one node for everything that the checks need.

use std::thread;
use std::time::{Duration, Instant};

use leasehold::conformance::{
    Capabilities, LeaseCommands, Link, Locator, ServerInfo as Hello, Target, commands_of_scripts,
};
use leasehold::{Endpoint, NodeError};
use leasehold_protocol::permissions::{CommandSet, Feature, Needs, RedisCommand, Support};
use leasehold_protocol::{Answer, Command};
use leasehold_world::counted;
use redis::{FromRedisValue, InfoDict, Value};
use serde::Serialize;

use super::clock::{Clock, Sample, measure};
use super::members::{self, Member};
use super::server_info::{Role, ServerInfo, Settings};
use crate::progress::now;
use crate::servers::connection::with_option_names;

#[derive(Clone, Copy, Debug)]
pub(super) struct ProbeOptions<'a> {
    /// How long to sample the clock.
    pub(super) sample_for: Duration,
    /// How long the server waits for its replicas.
    pub(super) replica_timeout: Duration,
    /// How many replicas the clients wait for.
    pub(super) replicas: u64,
    /// The random beginning of the keys that may be written.
    pub(super) trial_name: &'a str,
    /// The key for which permissions are checked. It is never written.
    pub(super) key: &'a str,
}

#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct Node {
    /// Without the password.
    pub(super) url: String,
    /// The name of the Redis user.
    #[serde(skip)]
    pub(super) user: String,
    /// The key for which permissions were checked.
    #[serde(skip)]
    pub(super) key: String,
    /// The key of the counter for fencing tokens.
    #[serde(skip)]
    pub(super) counter: String,
    /// The error that ended the queries, if any.
    pub(super) error: Option<String>,
    pub(super) info: ServerInfo,
    /// Commands that the server refused, each with the error.
    pub(super) refused: Vec<(&'static str, String)>,
    /// What a client finds out when it connects; `None` if it would not use the server.
    #[serde(skip)]
    pub(super) hello: Option<Hello>,
    pub(super) round_trips: Option<RoundTrips>,
    pub(super) clock: Option<Clock>,
    /// This server and those that may take over its locks. Empty if there are no others.
    pub(super) members: Vec<Member>,
    /// Why clients could not count fencing tokens here.
    pub(super) fencing_error: Option<String>,
    /// Why clients could not wait for all replicas. Tried only if they wait for fewer.
    pub(super) wait_error: Option<String>,
    /// An unused key for each server that stores locks: one, except in a cluster.
    #[serde(skip)]
    pub(super) trial_keys: Vec<String>,
    /// In a cluster with several shards, the address of the primary that gave these answers.
    pub(super) shard: Option<String>,
    /// The shards after the first. Their `members` and `trial_keys` are listed by the first.
    pub(super) other_shards: Vec<Node>,
}

impl Node {
    /// Whether Sentinels, or the primaries of a cluster, tell clients which server is the primary.
    pub(super) fn has_witnesses(&self) -> bool {
        self.url.contains("+sentinel://") || self.url.contains("+cluster://")
    }

    /// The servers that store locks: one, except in a cluster.
    pub(super) fn shards(&self) -> impl Iterator<Item = &Node> + Clone {
        [self].into_iter().chain(&self.other_shards)
    }

    /// The shortest uptime of the shards, if all report theirs.
    pub(super) fn uptime_s(&self) -> Option<i64> {
        self.shards().map(|shard| shard.info.uptime_s).min().flatten()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub(super) struct RoundTrips {
    pub(super) median_ms: f64,
    pub(super) max_ms: f64,
}

/// Queries the server at `endpoint`; of a cluster, all shards at the same time.
pub(super) fn probe(endpoint: &Endpoint, locator: &Locator, options: &ProbeOptions) -> Node {
    let user = endpoint.connection_info().redis_settings().username().unwrap_or("default");
    let (url, user) = (endpoint.name().to_owned(), user.to_owned());
    let blank = Node { url, user, key: options.key.to_owned(), ..Node::default() };
    let failed = |error| Node { error: Some(with_option_names(&describe(error))), ..blank.clone() };
    let servers = match locator.locate() {
        Ok(servers) => servers,
        Err(error) => return failed(error),
    };
    let Some((first, others)) = servers.split_first() else { return failed(NodeError::NoSlots) };
    let query = |server: &Target, is_first| {
        let shard = (!others.is_empty()).then(|| server.address());
        let mut node = Node { shard, counter: server.counter().to_string(), ..blank.clone() };
        let error = query_server(server, is_first, options, &mut node).err();
        Node { error: error.map(|error| with_option_names(&error)), ..node }
    };
    let mut node = thread::scope(|scope| {
        let threads: Vec<_> =
            others.iter().map(|it| scope.spawn(move || query(it, false))).collect();
        let node = query(first, true);
        // `join` fails only if a thread panics, which it does not.
        let other_shards = threads.into_iter().map(|it| it.join().unwrap_or_default()).collect();
        Node { other_shards, ..node }
    });
    node.trial_keys = servers.iter().map(|server| server.key(options.trial_name)).collect();
    node
}

/// Only the first shard compares the clocks of all members.
fn query_server(
    server: &Target,
    is_first: bool,
    options: &ProbeOptions,
    node: &mut Node,
) -> Result<(), String> {
    let mut prober = Prober::log_in(server, options)?;
    if let Err(refusal) = prober.try_query::<()>(&["PING"])?
        && !refusal.starts_with("NOPERM")
        && !refusal.contains("unknown command")
    {
        return Err(refusal);
    }
    let info: Option<InfoDict> = prober.query_if_permitted("INFO", &["INFO"])?;
    let settings = prober.settings()?;
    let info = info.unwrap_or_else(|| InfoDict::new(""));
    node.info = ServerInfo::new(&info, &settings);
    let refused_before = prober.refused.len();
    match server.open().map_err(describe)?.greet() {
        Ok(hello) => {
            prober.check_key(hello.capabilities.support)?;
            node.hello = Some(hello);
        }
        Err(NodeError::Refused { command, reply }) => prober.refused.push((command, reply)),
        // Other checks say more about these.
        Err(NodeError::Replica | NodeError::Mode(_)) if node.info.mode.is_some() => {}
        Err(error) => return Err(describe(error)),
    }
    let support = node.hello.as_ref().map(|hello| hello.capabilities.support).unwrap_or_default();
    // If the user may run no `SET` at all, the missing permissions of the handshake say so.
    if support.can_run(RedisCommand::Set) {
        prober.check_set()?;
    }
    let may_lock = Needs::ORDINARY.are_met_by(support)
        && prober.refused[refused_before..].iter().all(|(_, reply)| is_redirection(reply));
    if let (Some(hello), Some(Role::Primary { replicas })) = (&node.hello, &node.info.role)
        && may_lock
        && *replicas > options.replicas
    {
        node.wait_error = prober.check_wait(&hello.capabilities, *replicas)?;
    }
    node.fencing_error = prober.check_fencing()?;
    let mut sampled = prober.sample_clock(node);
    if is_first {
        sampled = sampled.and_then(|()| prober.compare_clocks(&info, node));
    }
    node.refused = prober.refused;
    sampled
}

/// The TTL of the key that replicas confirm.
const WAIT_TTL_MS: u64 = 10_000;

/// Whether the user may run the command in the arguments. Redis before 7.0 cannot tell that, so there it
/// returns 1.
const PERMISSION_SCRIPT: &str =
    "return (not redis.acl_check_cmd or redis.acl_check_cmd(unpack(ARGV))) and 1 or 0";

pub(super) struct Prober<'a> {
    server: &'a Target,
    link: Link,
    options: &'a ProbeOptions<'a>,
    refused: Vec<(&'static str, String)>,
}

impl<'a> Prober<'a> {
    pub(super) fn log_in(
        server: &'a Target,
        options: &'a ProbeOptions<'a>,
    ) -> Result<Prober<'a>, String> {
        Ok(Prober { server, link: server.open().map_err(describe)?, options, refused: Vec::new() })
    }

    pub(super) fn query<T: FromRedisValue>(&mut self, command: &[&str]) -> Result<T, String> {
        self.try_query(command)?
    }

    /// The inner error is the refusal of this command. After the outer one, no command works.
    fn try_query<T: FromRedisValue>(
        &mut self,
        command: &[&str],
    ) -> Result<Result<T, String>, String> {
        match self.link.ask(redis::Cmd::new().arg(command)) {
            Ok(Value::ServerError(error)) => {
                let details = error.details().and_then(|it| it.split(", with args").next());
                let text = format!("{} {}", error.code(), details.unwrap_or_default());
                if matches!(error.code(), "BUSY" | "LOADING") { Err(text) } else { Ok(Err(text)) }
            }
            Ok(reply) => {
                Ok(redis::from_redis_value(reply).map_err(|_| "an unexpected reply".to_owned()))
            }
            // This is how some proxies refuse a command.
            Err(NodeError::Hangup) => {
                self.link = self.server.open().map_err(describe)?;
                Ok(Err(describe(NodeError::Hangup)))
            }
            Err(error) => Err(describe(error)),
        }
    }

    /// Runs a command. If the server refuses it, returns `None` and records the refusal under
    /// `name`.
    fn query_if_permitted<T: FromRedisValue>(
        &mut self,
        name: &'static str,
        command: &[&str],
    ) -> Result<Option<T>, String> {
        Ok(self.try_query(command)?.map_err(|refusal| self.refused.push((name, refusal))).ok())
    }

    /// Reads the settings one by one, because Redis before 7.0 accepts only one name for each
    /// command.
    fn settings(&mut self) -> Result<Settings, String> {
        let mut settings = Settings::new();
        for name in [
            "maxmemory",
            "maxmemory-policy",
            "appendonly",
            "appendfsync",
            "no-appendfsync-on-rewrite",
        ] {
            match self.query_if_permitted::<Settings>("CONFIG GET", &["CONFIG", "GET", name])? {
                Some(setting) => settings.extend(setting),
                None => break,
            }
        }
        Ok(settings)
    }

    /// Checks whether the user may release and extend a lock on the key. The handshake has shown which commands
    /// it may run at all.
    fn check_key(&mut self, support: Support) -> Result<(), String> {
        let key = self.options.key;
        // No lock has this value.
        let value = "leasehold-doctor";
        let refused_before = self.refused.len();
        let release = support.way(Feature::Release).map(|way| way.sends);
        if release == Some(RedisCommand::DelIfEq) {
            self.query_if_permitted::<Value>("DELIFEQ", &["DELIFEQ", key, value])?;
        } else if release == Some(RedisCommand::DelEx) {
            self.query_if_permitted::<Value>("DELEX", &["DELEX", key, "IFEQ", value])?;
        }
        if self.refused.len() > refused_before {
            return Ok(());
        }
        let ways = Needs::ORDINARY.to_start().filter_map(|feature| support.way(feature));
        let scripts = ways.filter(|way| way.sends == RedisCommand::Eval);
        let called = scripts.fold(CommandSet::default(), |all, way| all.or(way.needs));
        for (command, arguments) in commands_of_scripts().filter(|(it, _)| called.contains(*it)) {
            let eval = ["EVAL", PERMISSION_SCRIPT, "1", key, command.name(), key];
            match self.try_query::<bool>(&[&eval, arguments].concat())? {
                Ok(false) => {
                    self.refused
                        .push((command.name(), "NOPERM the user may not run it".to_owned()));
                }
                Err(refusal) if refusal.starts_with("NOPERM") => {
                    self.refused.push(("EVAL", refusal));
                    break;
                }
                // Clients do not run this script, so its other errors say nothing about locks.
                Ok(true) | Err(_) => {}
            }
        }
        Ok(())
    }

    /// Checks whether the user may acquire a lock on the key.
    fn check_set(&mut self) -> Result<(), String> {
        let key = self.options.key;
        // NX contradicts XX, so this is a syntax error and never stores anything. A server that
        // refuses all writes reports that instead.
        if let Err(refusal) = self.try_query::<Value>(&["SET", key, "", "NX", "XX"])?
            && !refusal.starts_with("ERR")
            && !self.refused.iter().any(|(name, _)| *name == "SET")
        {
            self.refused.push(("SET", refusal));
        }
        Ok(())
    }

    /// Returns why the server would not count fencing tokens. A fenced lock would show that too,
    /// but its counter must never be removed.
    fn check_fencing(&mut self) -> Result<Option<String>, String> {
        let counter = self.server.counter();
        // This creates no counter, and every counter is beyond this id.
        let reply = self.try_query::<Value>(&["XADD", &counter, "NOMKSTREAM", "0-1", "", ""])?;
        // A server without NOMKSTREAM takes that word for the id.
        let is_about_id =
            |it: &str| it.contains("equal or smaller") || it.contains("Invalid stream ID");
        let refusal = reply.err().filter(|it| !is_about_id(it) && !is_redirection(it));
        Ok(refusal.map(|refusal| format!("XADD on {counter} is refused: {refusal}")))
    }

    /// Returns why this many replicas do not confirm a lock. `WAIT` covers only the writes of its
    /// own connection, so this sets a key and releases it.
    fn check_wait(
        &mut self,
        capabilities: &Capabilities,
        replicas: u64,
    ) -> Result<Option<String>, String> {
        let key = self.server.key(&format!("{}:wait", self.options.trial_name));
        let Some(lease) = LeaseCommands::new(&[&key], [0; 12]) else { return Ok(None) };
        let run = |link: &mut Link, command| {
            let mut bytes = Vec::new();
            lease.encode(&mut bytes, command, capabilities, WAIT_TTL_MS, false);
            link.queue(&bytes);
            link.reply().map(|reply| lease.answer(command, &reply)).map_err(describe)
        };
        let is_stored = run(&mut self.link, Command::Set)? == Some(Answer::Done);
        let timeout = self.options.replica_timeout;
        // 0 would mean no limit.
        let timeout_ms = timeout.as_millis().max(1).to_string();
        let confirmed = self.try_query::<u64>(&["WAIT", &replicas.to_string(), &timeout_ms])?;
        if is_stored {
            run(&mut self.link, Command::Release)?;
        }
        Ok(match confirmed {
            Ok(count) if count >= replicas => None,
            Ok(count) => Some(format!("{count} of {replicas} confirmed a lock within {timeout:?}")),
            Err(refusal) => Some(format!("WAIT is refused: {refusal}")),
        })
    }

    /// Samples the server's clock for the time in the options.
    fn sample_clock(&mut self, node: &mut Node) -> Result<(), String> {
        if self.query_if_permitted::<(f64, f64)>("TIME", &["TIME"])?.is_none() {
            return Ok(());
        }
        let started = now();
        let pause = self.options.sample_for / 100;
        let pause = pause.clamp(Duration::from_millis(2), Duration::from_millis(100));
        let mut samples = Vec::new();
        let sampled = loop {
            match self.sample(started) {
                Ok(sample) => samples.push(sample),
                Err(error) => {
                    break Err(format!(
                        "stopped answering after {}: {error}",
                        counted(samples.len(), "answer")
                    ));
                }
            }
            if started.elapsed() >= self.options.sample_for {
                break Ok(());
            }
            thread::sleep(pause);
        };
        node.clock = measure(&samples);
        let mut took: Vec<f64> = samples.iter().map(|sample| sample.round_trip() / 1e3).collect();
        took.sort_by(f64::total_cmp);
        let median_and_max = took.get(took.len() / 2).zip(took.last());
        node.round_trips =
            median_and_max.map(|(&median_ms, &max_ms)| RoundTrips { median_ms, max_ms });
        sampled
    }

    /// Compares the clock of a primary with those of the servers that may take over its locks.
    fn compare_clocks(&mut self, info: &InfoDict, node: &mut Node) -> Result<(), String> {
        if node.round_trips.is_none() || !matches!(node.info.role, Some(Role::Primary { .. })) {
            return Ok(());
        }
        let cluster: Option<String> = match node.info.mode.as_deref() {
            Some("cluster") => self.query_if_permitted("CLUSTER NODES", &["CLUSTER", "NODES"])?,
            _ => None,
        };
        let others =
            cluster.as_deref().map_or_else(|| members::replicas(info), members::of_cluster);
        if !others.is_empty() {
            let started = now();
            let own = members::best_sample(self, started)?;
            node.members = members::compare(self.server, &own, started, &others, self.options);
        }
        Ok(())
    }

    pub(super) fn sample(&mut self, started: Instant) -> Result<Sample, String> {
        let elapsed_us = || started.elapsed().as_secs_f64() * 1e6;
        let sent = elapsed_us();
        let (seconds, micros): (f64, f64) = self.query(&["TIME"])?;
        Ok(Sample { sent, received: elapsed_us(), server: seconds * 1e6 + micros })
    }
}

/// Whether an error reply only says that another shard of the cluster has the key.
pub(super) fn is_redirection(reply: &str) -> bool {
    reply.starts_with("MOVED") || reply.starts_with("ASK")
}

/// The problem, and perhaps its remedy after a semicolon.
fn describe(error: NodeError) -> String {
    if let NodeError::Silent(timeout) = error {
        format!("no answer within {timeout:?}")
    } else if let NodeError::Refused { command: "AUTH", reply } = error {
        reply
    } else {
        error.to_string()
    }
}
