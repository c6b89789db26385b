//! Replays traces of the model checker and the simulator on real Redis servers.
//!
//! The model ([`World`]) takes every step first, which determines what the clients send. Each
//! command that runs at a node of the model is then sent to the corresponding server, with the
//! library's own bytes or the plain commands of a home-made lock. The server must give the same
//! answer and store the same key, to the millisecond; the replay ends at the first difference. So
//! if a trace violates a property, real servers allow that violation.
//!
//! The servers' wall clocks are frozen until a step moves them. `docs/internals/conformance.md` lists what
//! each kind of step does on the servers.

use std::collections::BTreeMap;
use std::fmt;

use leasehold::conformance::{Capabilities, LeaseCommands, kill, load_extend_script};
use leasehold_protocol::{Command, Extend, Mutant};
use leasehold_test_servers::{Clock, Connection, Program, Replica, Server, TestServerError};
use leasehold_world::message::Link;
use leasehold_world::narrate::{said, verb};
use leasehold_world::{
    Effects, Executed, Property, ReplayError, Scope, Step, Trace, Transition, Value, Visitor,
    World, WorldTime, narrate, visit,
};
use redis::{Value as Reply, cmd};
use serde::Serialize;

use crate::home_made::PlainCommand;

/// The duration of one tick of the model checker on a server.
const TICK_US: i64 = 1_000_000;

/// What `PTTL` replies for a key that never expires.
const NO_TTL: i64 = -1;

/// The key of all leases.
const KEY: &str = "lock";

/// The file in which a server saves its keys.
const DUMP: &str = "dump.rdb";

#[derive(Clone, Debug, Serialize)]
pub struct ServerReplay {
    /// The name and version of the server program.
    pub server: String,
    /// The replayed steps, up to the first difference.
    pub steps: Vec<ReplayedStep>,
    /// The violated properties, each with the number of the step that first violated it, from 1.
    pub violations: Vec<(usize, &'static str)>,
    /// The first difference between the model and a server, if there is one.
    pub difference: Option<Difference>,
}

/// One step on real servers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ReplayedStep {
    /// The time on the first client's clock since the beginning, in the unit of the trace.
    pub elapsed: i64,
    /// The step as it is written in the trace.
    pub step: String,
    /// A sentence that describes the step.
    pub note: String,
    /// The server's reply; empty if the step sent no command.
    pub reply: String,
    /// The value that each server stores, and its remaining TTL.
    pub stored: String,
}

/// The first difference between the model and a server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Difference {
    /// The number of the step after which they differ, from 1.
    pub step: usize,
    /// The number of the node, from 0.
    pub node: u8,
    /// The command whose answers differ, or the key.
    pub subject: String,
    /// The answer or the key in the model.
    pub expected: String,
    /// The answer or the key on the server.
    pub actual: String,
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Difference { step, node, subject, expected, actual } = self;
        write!(f, "step {step}, n{node}, {subject}: expected {expected}, the server says {actual}")
    }
}

impl ServerReplay {
    /// Whether the servers behaved as in the trace, and violated the property that the trace names.
    pub fn confirms(&self, trace: &Trace) -> bool {
        let is_violated =
            |property: Property| self.violations.iter().any(|(_, it)| *it == property.name());
        self.difference.is_none() && trace.breaks.is_none_or(is_violated)
    }
}

/// Replays one trace after the other. It reuses its servers, and starts more when a trace has more
/// nodes.
#[derive(Debug)]
pub struct Replayer {
    program: Program,
    version: String,
    nodes: Vec<Node>,
}

impl Replayer {
    /// Starts the first server.
    ///
    /// # Errors
    /// If the program is missing or does not start, or on a platform without controlled clocks.
    pub fn start(program: Program) -> Result<Replayer, TestServerError> {
        let node = Node::start(program)?;
        let version = node.server.version()?;
        Ok(Replayer { program, version, nodes: vec![node] })
    }

    /// The name and version of the servers, such as `redis 7.0.15`.
    pub fn version(&self) -> &str {
        &self.version
    }

    /// Replays `trace` on real servers.
    ///
    /// # Errors
    /// If a server fails, or the model does not allow a step of the trace.
    pub fn replay(&mut self, trace: &Trace) -> Result<ServerReplay, TestServerError> {
        let scope = &trace.scope;
        let replay = self.begin(trace)?;
        visit(scope, &trace.unit, replay).map_err(replay_error)?
    }

    fn begin<'a>(&'a mut self, trace: &'a Trace) -> Result<Replay<'a>, TestServerError> {
        let scope = &trace.scope;
        let count = usize::from(scope.config.nodes());
        while self.nodes.len() < count {
            self.nodes.push(Node::start(self.program)?);
        }
        let nodes = &mut self.nodes[..count];
        for node in nodes.iter_mut() {
            node.reset(scope.config.extend())?;
            node.start_replicas(scope.settings().replicas)?;
        }
        let server = self.version.clone();
        let result =
            ServerReplay { server, steps: Vec::new(), violations: Vec::new(), difference: None };
        let (connections, values) = (BTreeMap::new(), BTreeMap::new());
        Ok(Replay { trace, nodes, connections, values, result })
    }
}

/// The state of one replay.
struct Replay<'a> {
    trace: &'a Trace,
    nodes: &'a mut [Node],
    /// Indexed by client and node.
    connections: BTreeMap<(u8, u8), Connections>,
    /// Maps the value that a server stores to the value in the model.
    values: BTreeMap<Vec<u8>, Value>,
    result: ServerReplay,
}

/// The connections of a client to a server. Failed ones stay open, because the server has not
/// noticed the failure and may still run the commands on them.
#[derive(Default)]
struct Connections {
    current: Option<Connection>,
    failed: Vec<Connection>,
}

fn replay_error(error: ReplayError) -> TestServerError {
    TestServerError::Replay(Box::new(error))
}

impl Visitor for Replay<'_> {
    type Output = Result<ServerReplay, TestServerError>;

    fn visit<I: WorldTime, const N: usize, const C: usize>(
        mut self,
        world: World<I, N, C>,
    ) -> Self::Output {
        let trace = self.trace;
        let mut last = world;
        for (transition, line) in world.replay(trace).zip(&trace.steps) {
            let Transition { number, step, effects, after, broken, .. } =
                transition.map_err(replay_error)?;
            last = after;
            self.result.steps.push(ReplayedStep {
                elapsed: after.clients[0].now.offset(),
                step: line.step.clone(),
                note: narrate(&step, &effects),
                reply: String::new(),
                stored: String::new(),
            });
            self.apply(&trace.scope, &after, &step, &effects)?;
            // Reading an expired key would delete it. The next command must be the first to find it
            // expired.
            if !matches!(step, Step::Advance { .. }) {
                self.compare_keys(&after)?;
            }
            let broken = broken.into_iter().map(|property| (number, property.name()));
            self.result.violations.extend(broken);
            if self.result.difference.is_some() {
                return Ok(self.result);
            }
        }
        self.compare_keys(&last)?;
        Ok(self.result)
    }
}

impl Replay<'_> {
    /// Applies `step`, which the model has already taken, to the servers.
    fn apply<I: WorldTime, const N: usize, const C: usize>(
        &mut self,
        scope: &Scope,
        world: &World<I, N, C>,
        step: &Step<I, N, C>,
        effects: &Effects<I>,
    ) -> Result<(), TestServerError> {
        if let Some(executed) = &effects.executed {
            let ttl_us = scope.config_of(executed.client).ttl() * unit_us::<I>();
            // Redis keeps a key for up to a millisecond longer than its TTL. In ticks the model is
            // exact, so the TTL is a millisecond shorter there.
            let ttl_ms = ttl_us.div_euclid(1_000) - i64::from(I::IN_TICKS);
            let (node, meets_rival) =
                (usize::from(executed.node), matches!(step, Step::MeetRival { .. }));
            if meets_rival {
                self.nodes[node].ask(cmd("SET").arg(KEY).arg("rival"))?;
            }
            let plain = PlainCommand::of(scope, executed.command, effects.half);
            self.execute(scope, executed, plain, u64::try_from(ttl_ms).unwrap_or(0))?;
            if meets_rival && world.nodes[node].key.is_none() {
                self.nodes[node].ask(cmd("DEL").arg(KEY))?;
            }
        }
        let replicas = scope.settings().replicas;
        let ahead_us = scope.settings().replica_clock_ahead * unit_us::<I>();
        // Servers do not notice any other step, apart from its commands.
        if let Step::Reset { client, node } = *step {
            self.connection(client, node, false)?;
            let connections = self.connections.entry((client, node)).or_default();
            connections.failed.extend(connections.current.take());
        } else if let Step::Crash { node, keeps } = *step {
            self.connections.retain(|(_, other), _| *other != node);
            self.nodes[usize::from(node)].crash(keeps)?;
        } else if let Step::Restart(node) = *step {
            self.nodes[usize::from(node)].restart()?;
        } else if let Step::Replicate(node) = *step {
            self.nodes[usize::from(node)].replicate()?;
        } else if let Step::FailOver(node) = *step {
            self.connections.retain(|(_, other), _| *other != node);
            self.nodes[usize::from(node)].fail_over(replicas, ahead_us)?;
        } else if let Step::Promote(node) = *step {
            // Connections are opened on first use, which would lead to the new primary.
            for (pipes, client) in world.pipes.iter().zip(0..) {
                if pipes[usize::from(node)].link == Link::OldPrimary {
                    self.connection(client, node, false)?;
                }
            }
            self.nodes[usize::from(node)].promote(replicas, ahead_us)?;
        } else if let Step::Follow { client, node } = *step {
            self.connections.remove(&(client, node));
        } else if let Step::Advance { nodes: by, .. } = *step {
            for ((node, by), modelled) in self.nodes.iter_mut().zip(by).zip(&world.nodes) {
                if by.offset() < 0 && node.is_up() {
                    // The model deletes an expired key at once, Redis when the key is next used.
                    // Without this GET, an expired key would reappear when the clock jumps back.
                    node.ask(cmd("GET").arg(KEY))?;
                }
                node.set_clock(modelled.now.offset() * unit_us::<I>())?;
            }
        }
        for (node, modelled) in self.nodes.iter_mut().zip(&world.nodes) {
            node.set_script(!modelled.scripts_lost, scope.config.extend())?;
        }
        Ok(())
    }

    /// Sends a command that has just run in the model to the server, and compares the answers.
    fn execute(
        &mut self,
        scope: &Scope,
        executed: &Executed,
        plain: Option<PlainCommand>,
        ttl_ms: u64,
    ) -> Result<(), TestServerError> {
        let Executed { client, node, command, value, answer: expected, stray, .. } = *executed;
        if command == Command::Kill {
            return self.kill_failed_connections(client, node);
        }
        let giver = (!executed.ticket.is_none()).then(|| lease(executed.ticket)).transpose()?;
        let lease = lease(value)?;
        self.values.insert(lease.value(), value);
        let mut bytes = Vec::new();
        let capabilities = &self.nodes[usize::from(node)].capabilities;
        if let Some(plain) = plain {
            bytes = plain.request(KEY, &lease.value(), ttl_ms).get_packed_command();
        } else if let Some(giver) = &giver {
            lease.encode_exchange(&mut bytes, giver, capabilities, ttl_ms);
        } else {
            lease.encode(&mut bytes, command, capabilities, ttl_ms, false);
        }
        let connection = self.connection(client, node, stray)?;
        connection.send(&bytes)?;
        let reply = connection.reply()?;
        let mut actual = match (plain, &giver) {
            (Some(plain), _) => plain.answer(&reply, &lease.value()),
            (None, Some(giver)) => giver.exchange_answer(&reply),
            (None, None) => lease.answer(command, &reply),
        };
        let token = self
            .values
            .iter()
            .find(|(token, _)| matches!(&reply, Reply::BulkString(it) if it == *token));
        let reply = token.map_or_else(|| reply_text(&reply), |(_, value)| format!("{value:?}"));
        let needed = scope.settings().confirmations;
        if needed > 0 {
            // The last replica lags. With a frozen clock, waiting for it would never time out.
            let others = scope.settings().replicas.saturating_sub(1);
            let confirmed = confirmed_replicas(self.connection(client, node, stray)?, others)?;
            actual = actual.map(|answer| answer.with_replicas(command, confirmed, needed));
        }
        if actual != Some(expected) {
            let actual = format!("{} ({reply})", actual.map_or("something else", said));
            let subject = format!("{} of {value:?}", verb(command));
            self.record_difference(node, subject, said(expected), actual);
        }
        if let Some(step) = self.result.steps.last_mut() {
            step.reply = reply;
        }
        Ok(())
    }

    /// Kills the failed connections of a client, so that no command on them can run any more.
    fn kill_failed_connections(&mut self, client: u8, node: u8) -> Result<(), TestServerError> {
        let connections = self.connections.entry((client, node)).or_default();
        for mut failed in std::mem::take(&mut connections.failed) {
            let id = failed.ask(&[cmd("CLIENT").arg("ID").clone()])?;
            let [Reply::Int(id)] = id[..] else {
                return Err(TestServerError::Unexpected(format!("{id:?} to CLIENT ID")));
            };
            let mut bytes = Vec::new();
            kill(&mut bytes, id);
            let connection = self.connection(client, node, false)?;
            connection.send(&bytes)?;
            let killed = connection.reply()?;
            if killed != Reply::Int(1) || failed.reply_or_end()?.is_some() {
                self.record_difference(
                    node,
                    "CLIENT KILL".to_owned(),
                    "a closed connection",
                    format!("{killed:?}"),
                );
            }
        }
        Ok(())
    }

    /// Returns the client's current connection to a server, or for a stray the last failed one.
    fn connection(
        &mut self,
        client: u8,
        node: u8,
        stray: bool,
    ) -> Result<&mut Connection, TestServerError> {
        let Connections { current, failed } = self.connections.entry((client, node)).or_default();
        match (failed.last_mut(), current) {
            (Some(failed), _) if stray => Ok(failed),
            (_, Some(current)) => Ok(current),
            (_, current) => {
                Ok(current.insert(Connection::open(&self.nodes[usize::from(node)].server)?))
            }
        }
    }

    /// Compares the key on every server with the model.
    fn compare_keys<I: WorldTime, const N: usize, const C: usize>(
        &mut self,
        world: &World<I, N, C>,
    ) -> Result<(), TestServerError> {
        let mut all = Vec::with_capacity(self.nodes.len());
        for number in 0..self.nodes.len() as u8 {
            let modelled = &world.nodes[usize::from(number)];
            let node = &mut self.nodes[usize::from(number)];
            if !node.is_up() {
                all.push("down".to_owned());
                continue;
            }
            let (now, gone_at) = (modelled.now.offset(), modelled.gone_at.offset());
            let (now_us, gone_us) = (now * unit_us::<I>(), gone_at * unit_us::<I>());
            // PTTL counts whole milliseconds, and is 0 in the last one.
            let pttl_ms = (gone_us - 1).div_euclid(1_000) - now_us.div_euclid(1_000);
            let lacks_ttl = modelled.gone_at == I::never()
                && self.trace.scope.tasks().calls.sets_ttl_separately;
            let pttl_ms = if lacks_ttl { NO_TTL } else { pttl_ms };
            let expected =
                describe(&format!("{:?}", modelled.key), pttl_ms, modelled.key.is_none());
            let (value, pttl) = (node.ask(cmd("GET").arg(KEY))?, node.ask(cmd("PTTL").arg(KEY))?);
            let actual = if let (Reply::BulkString(bytes), Reply::Int(pttl_ms)) = (&value, &pttl) {
                let text = || String::from_utf8_lossy(bytes).into_owned();
                let name = self.values.get(bytes).map_or_else(text, |value| format!("{value:?}"));
                describe(&name, *pttl_ms, false)
            } else {
                describe("", 0, value == Reply::Nil)
            };
            if actual != expected {
                self.record_difference(number, "the key".to_owned(), &expected, actual.clone());
            }
            all.push(actual);
        }
        if let Some(step) = self.result.steps.last_mut() {
            step.stored = all.join(" | ");
        }
        Ok(())
    }

    /// Records a difference, unless there is an earlier one.
    fn record_difference(&mut self, node: u8, subject: String, expected: &str, actual: String) {
        let (step, expected) = (self.result.steps.len(), expected.to_owned());
        let difference = Difference { step, node, subject, expected, actual };
        self.result.difference.get_or_insert(difference);
    }
}

/// Formats a reply similar to `redis-cli`.
pub(crate) fn reply_text(reply: &Reply) -> String {
    if let Reply::Int(number) = reply {
        number.to_string()
    } else if let Reply::ServerError(error) = reply {
        error.code().to_owned()
    } else {
        format!("{reply:?}")
    }
}

fn describe(value: &str, pttl_ms: i64, is_missing: bool) -> String {
    if is_missing {
        "-".to_owned()
    } else if pttl_ms == NO_TTL {
        format!("{value} no TTL")
    } else {
        format!("{value} {pttl_ms} ms")
    }
}

fn unit_us<I: WorldTime>() -> i64 {
    if I::IN_TICKS { TICK_US } else { 1 }
}

/// Returns the lease, in the library's format, that stands for `value` of the model.
fn lease(value: Value) -> Result<LeaseCommands, TestServerError> {
    let mut token = [0; 12];
    token[..2].copy_from_slice(&[value.client() + 1, value.generation()]);
    LeaseCommands::new(&[KEY], token).ok_or(TestServerError::Closed)
}

/// A server, and a connection that inspects and prepares it.
#[derive(Debug)]
struct Node {
    server: Server,
    /// `None` while the server is down.
    admin: Option<Connection>,
    /// The time on the server's clock that corresponds to 0 on the clock of the node in the model.
    origin_us: i64,
    /// Leases use scripts, as in the model, and not the commands of newer servers.
    capabilities: Capabilities,
    has_script: bool,
    /// The last one lags, and takes over in a failover.
    replicas: Vec<Replica>,
    /// The primary from before a planned failover, until it is demoted.
    old_primary: Option<Box<Node>>,
}

impl Node {
    fn start(program: Program) -> Result<Node, TestServerError> {
        Node::new(Server::start_with_clock(program, &[])?, Clock::START_US)
    }

    fn new(server: Server, origin_us: i64) -> Result<Node, TestServerError> {
        let admin = Some(Connection::open(&server)?);
        Ok(Node {
            server,
            admin,
            origin_us,
            capabilities: Capabilities::default(),
            has_script: false,
            replicas: Vec::new(),
            old_primary: None,
        })
    }

    /// Empties the server for the next trace.
    fn reset(&mut self, extend: Extend) -> Result<(), TestServerError> {
        self.replicas.clear();
        self.old_primary = None;
        if self.admin.is_none() {
            self.restart()?;
        }
        // Later than the end of the last trace, so that the clock does not jump back.
        let now_us = self.clock()?.now_us();
        self.origin_us = (now_us / 1_000_000 + 1) * 1_000_000;
        self.set_clock(0)?;
        self.ask(&cmd("FLUSHALL"))?;
        self.set_script(false, extend)?;
        self.set_script(true, extend)
    }

    fn clock(&self) -> Result<&Clock, TestServerError> {
        self.server.clock().ok_or(TestServerError::NoClock)
    }

    fn set_clock(&self, us: i64) -> Result<(), TestServerError> {
        self.old_primary.iter().try_for_each(|old| old.set_clock(us))?;
        let replicas = self.replicas.iter().filter_map(|replica| replica.server().clock());
        replicas.chain([self.clock()?]).try_for_each(|clock| clock.set(self.origin_us + us))
    }

    fn is_up(&self) -> bool {
        self.admin.is_some()
    }

    fn ask(&mut self, command: &redis::Cmd) -> Result<Reply, TestServerError> {
        let admin = self.admin.as_mut().ok_or(TestServerError::Closed)?;
        admin.send(&command.get_packed_command())?;
        admin.reply()
    }

    /// Loads or flushes the extend script, unless the server is already in that state.
    fn set_script(&mut self, present: bool, extend: Extend) -> Result<(), TestServerError> {
        if present == self.has_script || !self.is_up() {
            return Ok(());
        }
        self.has_script = present;
        if !present {
            return self.ask(cmd("SCRIPT").arg("FLUSH")).map(drop);
        }
        let admin = self.admin.as_mut().ok_or(TestServerError::Closed)?;
        let mut load = Vec::new();
        load_extend_script(&mut load, extend);
        admin.send(&load)?;
        let sha = redis::from_redis_value(admin.reply()?)
            .map_err(|error| TestServerError::Unexpected(format!("{error} to SCRIPT LOAD")))?;
        self.capabilities = Capabilities::for_scripts(Some(sha));
        Ok(())
    }

    /// Kills the server. With `keeps` it saves its keys first, and loads them when it restarts.
    fn crash(&mut self, keeps: bool) -> Result<(), TestServerError> {
        let dump = self.server.directory().join(DUMP);
        if keeps && self.ask(&cmd("SAVE"))? != Reply::Okay {
            return Err(TestServerError::Unexpected("an error to SAVE".to_owned()));
        }
        self.server.kill();
        (self.admin, self.has_script) = (None, false);
        if !keeps && dump.exists() {
            std::fs::remove_file(dump)
                .map_err(TestServerError::system("deleting the saved keys of a server"))?;
        }
        Ok(())
    }

    fn start_replicas(&mut self, count: u8) -> Result<(), TestServerError> {
        let replicas = (0..count).map(|_| Replica::start(&self.server));
        self.replicas = replicas.collect::<Result<_, _>>()?;
        self.replicas.last().into_iter().for_each(Replica::interrupt);
        Ok(())
    }

    /// Waits until all replicas have all data, and interrupts the replication to the last one again.
    fn replicate(&mut self) -> Result<(), TestServerError> {
        if self.old_primary.take().is_some() {
            // A demoted primary drops its data, so it is like a new replica.
            self.replicas.push(Replica::start(&self.server)?);
        }
        let last = self.replicas.last().ok_or(TestServerError::Closed)?;
        last.resume();
        let admin = self.admin.as_mut().ok_or(TestServerError::Closed)?;
        // Since Redis 7.2, WAIT covers only what precedes the last write of its connection.
        admin.ask(&[cmd("INCR").arg("replications").clone()])?;
        confirmed_replicas(admin, self.replicas.len() as u8)?;
        last.interrupt();
        Ok(())
    }

    /// Kills the server, and continues with the replica that lags as the new primary of `count`
    /// replicas.
    fn fail_over(&mut self, count: u8, ahead_us: i64) -> Result<(), TestServerError> {
        self.server.kill();
        *self = self.successor(ahead_us)?;
        self.start_replicas(count)
    }

    /// Like [`fail_over`](Self::fail_over), but the server keeps running. Both primaries have one
    /// replica less than `count`.
    fn promote(&mut self, count: u8, ahead_us: i64) -> Result<(), TestServerError> {
        let mut successor = self.successor(ahead_us)?;
        for _ in 1..count {
            successor.replicas.push(Replica::start(&successor.server)?);
        }
        self.old_primary = Some(Box::new(std::mem::replace(self, successor)));
        Ok(())
    }

    /// Makes the replica that lags a primary, with a clock that is ahead by `ahead_us`.
    fn successor(&mut self, ahead_us: i64) -> Result<Node, TestServerError> {
        let replica = self.replicas.pop().ok_or(TestServerError::Closed)?;
        let successor = Node::new(replica.promote()?, self.origin_us + ahead_us)?;
        successor.clock()?.step(ahead_us)?;
        Ok(successor)
    }

    fn restart(&mut self) -> Result<(), TestServerError> {
        self.server.restart()?;
        self.admin = Some(Connection::open(&self.server)?);
        Ok(())
    }
}

/// Waits until at least `count` replicas have confirmed the commands sent on this connection. Returns
/// how many have.
fn confirmed_replicas(connection: &mut Connection, count: u8) -> Result<u64, TestServerError> {
    let replies = connection.ask(&[cmd("WAIT").arg(count).arg(0).clone()])?;
    match replies[..] {
        [Reply::Int(confirmed)] => Ok(u64::try_from(confirmed).unwrap_or(0)),
        _ => Err(TestServerError::Unexpected(format!("{replies:?} to WAIT"))),
    }
}

/// Whether `scope` has a mutant of a Lua script. Real servers run the library's correct scripts, so
/// they must behave differently from such a trace.
pub fn breaks_a_script(scope: &Scope) -> bool {
    scope.mutant.is_some_and(Mutant::is_of_script)
}

#[cfg(test)]
mod tests {
    use leasehold_protocol::Ticks;

    use super::*;

    /// Returns a trace with one node and two clients.
    fn trace(unit: &str, faults: &str, steps: &[&str]) -> Trace {
        let ms = if unit == "us" { 1_000 } else { 1 };
        let [ttl, interval] = [6 * ms, 2 * ms];
        let steps: String =
            (1..).zip(steps).map(|(number, step)| format!("{number} {step}\n")).collect();
        let role = r#"{"starts":2,"renewals":2,"stops":true}"#;
        let text = format!(
            r#"leasehold trace 1
unit {unit}
scope {{"lifecycle":"joined","transport":"fifo","extend":"touch","nodes":1,"ttl":{ttl},"drift_ppm":0,"drift_floor":0,"renew_every":{interval},"renew_retry":{ms},"node_timeout":{interval},"release_within":{interval},"renewal_timeout":null,"roles":[{role},{role}],"faults":{{{faults}}}}}
{steps}end {}
"#,
            steps.lines().count()
        );
        text.parse().unwrap()
    }

    fn replay(trace: &Trace) -> Result<ServerReplay, TestServerError> {
        Replayer::start(Program::Redis)?.replay(trace)
    }

    /// Returns the difference that the replay finds if another client runs `command` after a SET.
    fn difference_after(command: &redis::Cmd) -> String {
        let trace = trace("ticks", "", &[]);
        let mut replayer = Replayer::start(Program::Redis).unwrap();
        let mut replay = replayer.begin(&trace).unwrap();
        let mut world: World<Ticks, 1, 2> = World::new(&trace.scope);
        for step in ["start c0", "run c0 n0 #0"] {
            let step = step.parse().unwrap();
            let effects = world.apply(&trace.scope, step);
            replay.apply(&trace.scope, &world, &step, &effects).unwrap();
        }
        replay.nodes[0].ask(command).unwrap();
        replay.compare_keys(&world).unwrap();
        replay.result.difference.map_or(String::new(), |difference| difference.to_string())
    }

    #[test]
    fn any_difference_of_a_key_is_found() {
        assert_eq!(difference_after(&cmd("PING")), "");
        let difference = "step 0, n0, the key: expected c0/1 5999 ms, the server says";
        let shorter = difference_after(cmd("PEXPIRE").arg(KEY).arg(5_998));
        assert_eq!(shorter, format!("{difference} c0/1 5998 ms"));
        assert_eq!(difference_after(cmd("DEL").arg(KEY)), format!("{difference} -"));
        let other = difference_after(cmd("SET").arg(KEY).arg("other").arg("PX").arg(5_999));
        assert_eq!(other, format!("{difference} other 5999 ms"));
    }

    #[test]
    fn impossible_traces_are_rejected() {
        let error = replay(&trace("ticks", "", &["run c0 n0 #0"])).unwrap_err().to_string();
        assert!(error.contains("line 4: \"run c0 n0 #0\" is not enabled"), "{error}");
        let mut other = trace("us", "", &["start c0"]);
        other.unit = "years".to_owned();
        let error = replay(&other).unwrap_err().to_string();
        assert!(error.contains("\"years\""), "{error}");
    }

    #[test]
    fn a_trace_is_confirmed_only_with_its_violation() {
        let mut trace = trace("ticks", "", &["start c0", "run c0 n0 #0"]);
        assert!(replay(&trace).unwrap().confirms(&trace));
        trace.breaks = Some(Property::NoOrphan);
        assert!(!replay(&trace).unwrap().confirms(&trace));
    }

    /// The first KILL arrives late, over a connection that has failed itself.
    #[test]
    fn failed_connections_are_killed() {
        let steps = [
            "start c0",
            "reset c0 n0",
            "connect c0 n0",
            "reset c0 n0",
            "connect c0 n0",
            "run c0 n0 #1",
            "run c0 n0 #0",
            "run c0 n0 #0",
            "run c0 n0 #1",
        ];
        let result = replay(&trace("ticks", r#""reset":2"#, &steps)).unwrap();
        assert_eq!(result.difference, None, "{result:#?}");
    }

    #[test]
    fn expired_keys_do_not_reappear_when_the_clock_jumps_back() {
        let steps = [
            "start c0",
            "run c0 n0 #0",
            "start c1",
            "advance n 9000 c 0 0",
            "advance n -9000 c 0 0",
            "run c1 n0 #0",
        ];
        let result = replay(&trace("us", "", &steps)).unwrap();
        assert_eq!(result.difference, None, "{result:#?}");
    }

    #[test]
    fn scripts_are_missing_until_they_are_loaded() {
        let renewal = [
            "start c0",
            "run c0 n0 #0",
            "reply c0 n0 #0",
            "advance n 1 c 1 1",
            "advance n 1 c 1 1",
        ];
        // A new connection loads the script again. Without one, extensions are refused.
        let reconnected = ["scripts n0", "reset c1 n0", "connect c1 n0", "tick c0", "run c0 n0 #0"];
        let missing = ["tick c0", "resend c0 n0 #0", "scripts n0", "run c0 n0 #0", "run c0 n0 #0"];
        for (end, refused) in [(reconnected, 0), (missing, 2)] {
            let faults = r#""reset":1,"resend":1,"scripts":1"#;
            let result = replay(&trace("ticks", faults, &[renewal, end].concat())).unwrap();
            assert_eq!(result.difference, None, "{result:#?}");
            let replies = result.steps.iter().filter(|step| step.reply.contains("NOSCRIPT"));
            assert_eq!(replies.count(), refused, "{result:#?}");
        }
    }
}
