//! Runs a sequence on a model and on a real server, and compares them after every operation.

mod faults;

use std::collections::BTreeMap;

use leasehold::conformance::{LeaseCommands, ServerInfo, is_noscript, load_extend_script};
use leasehold_protocol::permissions::{Feature, RedisCommand};
use leasehold_protocol::{Answer, Command, Extend};
use leasehold_tests::{Clock, Program, Server, done};
use leasehold_world::WorldTime;
use redis::{Value, cmd};

use crate::connection::Connection;
use crate::model::{Model, Stored};
use crate::sequence::{CLIENTS, Op, Request, Sequence};

/// The keys of a lease; a lease on one key is on the first.
const KEYS: [&str; 3] = ["lock:a", "lock:b", "lock:c"];

/// `DEBUG SLEEP` keeps a server busy.
const SETTINGS: [&str; 2] = ["--dbfilename", "dump"];

/// Starts a server without active expiry. It then keeps a key for a millisecond longer than Redis 8
/// does otherwise, like the model, if the TTL is that of the lease and not [that of its
/// keys](leasehold_protocol::validity::key_ttl_ms). The tests in `expiry.rs` cover the difference.
pub(crate) fn start_server(program: Program) -> Server {
    let server = Server::start_with_clock(program, &[&SETTINGS, debug_settings(program)].concat());
    stop_active_expiry(&server);
    server
}

/// Allows `DEBUG`. Redis 6.2 always does, and does not know the setting.
pub(crate) fn debug_settings(program: Program) -> &'static [&'static str] {
    if program == Program::Redis6_2 { &[] } else { &["--enable-debug-command", "local"] }
}

fn stop_active_expiry(server: &Server) {
    server.query::<()>(&["DEBUG", "SET-ACTIVE-EXPIRE", "0"]);
}

/// The value that the other client stores.
const OTHER_VALUE: &[u8] = b"other";

/// An error describes a difference.
pub(crate) type Outcome = Result<(), String>;

/// One server, used for many sequences.
pub(crate) struct Harness {
    server: Server,
    admin: Connection,
    /// How often each case occurred.
    pub(crate) coverage: BTreeMap<String, u64>,
}

/// A command that was sent but has not run: its bytes are for the connection number `epoch`.
#[derive(Debug)]
struct Pending {
    epoch: usize,
    command: Command,
    lease: LeaseCommands,
    bytes: Vec<u8>,
}

/// The connections of a client, and its pending commands in the order of the model's pipe.
#[derive(Debug)]
struct Client {
    /// The current one is the last. Failed ones are kept until they are killed.
    connections: Vec<Option<(Connection, ServerInfo)>>,
    pending: Vec<Pending>,
}

/// One sequence.
struct Run<'r, I> {
    harness: &'r mut Harness,
    sequence: &'r Sequence,
    model: Model<I>,
    clients: Vec<Client>,
    /// The server's clock when the model's is zero.
    origin_us: i64,
    /// When the last key expired or will expire.
    expires_us: Option<i64>,
}

impl Harness {
    /// Starts a server.
    pub(crate) fn start(program: Program) -> Harness {
        let server = start_server(program);
        let admin = Connection::open(&server);
        Harness { server, admin, coverage: BTreeMap::new() }
    }

    /// Runs a sequence on `model` and on the server, up to the first difference.
    pub(crate) fn run<I: WorldTime>(&mut self, sequence: &Sequence, model: Model<I>) -> Outcome {
        // Later than the last sequence, so that the server's clock does not go back.
        let now_us = self.server.clock().now_us().max(Clock::START_US);
        let origin_us = (now_us / 1_000 + 1) * 1_000;
        done(self.server.clock().set(origin_us + model.now_us()));
        self.admin.ask(&[
            cmd("CONFIG").arg("SET").arg("maxmemory").arg(0).to_owned(),
            cmd("FLUSHALL").to_owned(),
            cmd("SCRIPT").arg("FLUSH").to_owned(),
        ]);
        let mut run = Run {
            harness: self,
            sequence,
            model,
            clients: Vec::new(),
            origin_us,
            expires_us: None,
        };
        run.connect_all();
        for (at, &op) in sequence.ops.iter().enumerate() {
            run.execute(op).map_err(|why| format!("operation {at}, {op:?}: {why}"))?;
        }
        run.compare_keys().map_err(|why| format!("at the end: {why}"))
    }

    pub(crate) fn version(&self) -> String {
        done(self.server.version())
    }

    fn cover(&mut self, what: impl Into<String>) {
        *self.coverage.entry(what.into()).or_default() += 1;
    }
}

impl<I: WorldTime> Run<'_, I> {
    fn connect_all(&mut self) {
        let connect = |_| Client { connections: vec![Some(self.connect())], pending: Vec::new() };
        self.clients = (0..CLIENTS).map(connect).collect();
    }

    fn connect(&self) -> (Connection, ServerInfo) {
        let Sequence { extend, scripts_only, .. } = *self.sequence;
        // No command does what the script for `TouchOrSet` does.
        if scripts_only || extend == Extend::TouchOrSet {
            Connection::open_for_scripts(&self.harness.server, extend)
        } else {
            Connection::open_with_handshake(&self.harness.server, extend)
        }
    }

    /// Whether leases are extended and released by commands, and not by scripts.
    fn uses_commands(&self) -> bool {
        let (_, server_info) = self.clients[0].connections.iter().flatten().last().expect("one");
        let renewal = server_info.capabilities.support.command(Feature::Renew);
        self.sequence.keys == 1 && renewal == RedisCommand::SetIfEq
    }

    fn execute(&mut self, op: Op) -> Outcome {
        match op {
            Op::Run(request) => {
                let alone = self.current_is_idle(request.client);
                if self.queue(request) && alone {
                    self.run_at(
                        request.client,
                        self.clients[at(request.client)].pending.len() - 1,
                    )?;
                }
                Ok(())
            }
            Op::Queue(request) => {
                self.queue(request);
                Ok(())
            }
            Op::Deliver { client, which } => {
                let ready = self.model.ready(client);
                match ready.get(usize::from(which) % ready.len().max(1)) {
                    Some(&index) => self.run_at(client, index),
                    None => Ok(()),
                }
            }
            Op::DeliverAll { client } => self.deliver_all(client),
            Op::Reset { client } => {
                self.reset(client);
                Ok(())
            }
            Op::Kill { client } => self.kill(client),
            Op::Advance { by_us } => {
                self.advance(by_us);
                Ok(())
            }
            Op::AdvanceToExpiry { off_us } => {
                if let Some(expires_us) = self.model.expires_us() {
                    self.advance((expires_us + off_us - self.model.now_us()).max(0));
                }
                Ok(())
            }
            Op::ClockBack { by_us } => {
                // Accesses the keys, since the server may otherwise restore an expired one; see
                // `differences.rs`.
                self.compare_keys()?;
                self.advance(-by_us);
                self.harness.cover("clock jumped back");
                Ok(())
            }
            Op::SetByOther { kind, which } => self.set_by_other(kind, usize::from(which)),
            Op::FlushScripts => {
                if !self.uses_commands() {
                    self.model.lose_scripts();
                }
                self.harness.admin.ask(&[cmd("SCRIPT").arg("FLUSH").to_owned()]);
                Ok(())
            }
            Op::Memory { full } => {
                self.model.set_full(full);
                let bytes = u8::from(full);
                let set = cmd("CONFIG").arg("SET").arg("maxmemory").arg(bytes).to_owned();
                same("CONFIG SET", &self.harness.admin.ask(&[set]), &vec![Value::Okay])
            }
            Op::Crash { keeps, down_us } => self.crash(keeps, down_us),
        }
    }

    // ---- commands ----------------------------------------------------------------------------

    fn lease_of(&self, request: Request) -> LeaseCommands {
        lease_of(request.client, request.lease, self.sequence.keys)
    }

    fn queue(&mut self, request: Request) -> bool {
        let sender = &self.clients[at(request.client)];
        let lease = self.lease_of(request);
        if !self.model.send(request) {
            return false;
        }
        let epoch = sender.connections.len() - 1;
        let (_, server_info) = sender.connections[epoch].as_ref().expect("the current connection");
        let capabilities = &server_info.capabilities;
        let ttl_ms = self.model.ttl_ms(request.client);
        let mut bytes = Vec::new();
        let notify = self.sequence.notify;
        lease.encode(&mut bytes, request.command, capabilities, ttl_ms, notify);
        let pending = Pending { epoch, command: request.command, lease, bytes };
        self.clients[at(request.client)].pending.push(pending);
        true
    }

    fn current_is_idle(&self, client: u8) -> bool {
        let sender = &self.clients[at(client)];
        sender.pending.iter().all(|pending| pending.epoch + 1 < sender.connections.len())
    }

    /// Runs a pending command.
    fn run_at(&mut self, client: u8, index: usize) -> Outcome {
        let pending = self.clients[at(client)].pending.remove(index);
        let stray = pending.epoch + 1 < self.clients[at(client)].connections.len();
        let (connection, _) = self.connection(client, pending.epoch);
        connection.send(&pending.bytes);
        let reply = connection.reply();
        self.compare(client, index, &pending, &reply)?;
        self.receive_replies(client, &[&reply][usize::from(stray)..]);
        self.compare_keys()
    }

    fn compare(&mut self, client: u8, index: usize, sent: &Pending, reply: &Value) -> Outcome {
        let stray = sent.epoch + 1 < self.clients[at(client)].connections.len();
        let got = sent.lease.answer(sent.command, reply).ok_or_else(|| format!("{reply:?}"))?;
        let moment = match self.expires_us.map(|expires_us| self.model.now_us() - expires_us) {
            Some(-1) => " in the last microsecond of a key",
            Some(0) => " in the first microsecond without a key",
            _ => "",
        };
        let uses_commands = self.uses_commands();
        let mut expected = self.model.run(client, index, self.sequence.keys, uses_commands);
        // `DELIFEQ` and `DELEX` reply in the same way if the key has another value.
        if expected == Answer::Missing && *reply == Value::Int(0) {
            expected = Answer::Foreign;
        }
        self.expires_us = self.model.expires_us().or(self.expires_us);
        if !moment.is_empty() {
            self.harness.cover(format!("{:?}{moment}: {got:?}", sent.command));
        }
        let kind = if stray { "stray " } else { "" };
        self.harness.cover(format!("{kind}{:?}: {got:?}", sent.command));
        if expected == got {
            return Ok(());
        }
        Err(format!(
            "{:?} of {client}: the model answers {expected:?}, the server {got:?}: {reply:?}",
            sent.command
        ))
    }

    /// A client receives the replies on its current connection, not those to strays. If the script
    /// is missing, it loads it.
    fn receive_replies(&mut self, client: u8, replies: &[&Value]) {
        self.model.receive_replies(client);
        let current = self.clients[at(client)].connections.len() - 1;
        for _ in replies.iter().filter(|reply| is_noscript(reply)) {
            let mut load = Vec::new();
            load_extend_script(&mut load, self.sequence.extend);
            let (connection, _) = self.connection(client, current);
            connection.send(&load);
            connection.reply();
        }
    }

    /// Sends everything that is pending on the current connection in one message.
    fn deliver_all(&mut self, client: u8) -> Outcome {
        let current = self.clients[at(client)].connections.len() - 1;
        let mut sent = Vec::new();
        let pending = &mut self.clients[at(client)].pending;
        let Some(first) = pending.iter().position(|pending| pending.epoch == current) else {
            return Ok(());
        };
        while pending.len() > first {
            sent.push(pending.remove(first));
        }
        let (connection, _) = self.connection(client, current);
        connection.send(&sent.iter().flat_map(|sent| sent.bytes.clone()).collect::<Vec<u8>>());
        let replies: Vec<Value> = sent.iter().map(|_| connection.reply()).collect();
        if sent.len() > 1 {
            self.harness.cover("several commands in one message");
        }
        for (sent, reply) in sent.iter().zip(&replies) {
            let next = self.model.ready(client).last().copied().expect("a pending command");
            self.compare(client, next, sent, reply)?;
        }
        self.receive_replies(client, &replies.iter().collect::<Vec<_>>());
        self.compare_keys()
    }

    fn connection(&mut self, client: u8, epoch: usize) -> &mut (Connection, ServerInfo) {
        let connection = &mut self.clients[at(client)].connections[epoch];
        connection.as_mut().expect("a connection with pending commands")
    }

    /// Compares values and TTLs.
    fn compare_keys(&mut self) -> Outcome {
        let keys = &KEYS[..self.sequence.keys];
        let ask = |key: &&str| ["GET", "PTTL", "TYPE"].map(|name| cmd(name).arg(key).to_owned());
        let asked: Vec<redis::Cmd> = keys.iter().flat_map(ask).collect();
        let replies = self.harness.admin.ask(&asked);
        let found: Vec<&[Value]> = replies.chunks(3).collect();
        let stored = self.model.stored();
        let by_other = stored.filter(|stored| stored.owner.client() == CLIENTS);
        let there: Vec<&&[Value]> = found.iter().filter(|key| key[1] != Value::Int(-2)).collect();
        // A lease has all of its keys or none; the other client sets one.
        let wanted = match (stored, by_other) {
            (None, _) => 0,
            (Some(_), Some(_)) => 1,
            (Some(_), None) => keys.len(),
        };
        let same = there.len() == wanted
            && there.iter().all(|key| stored.is_some_and(|stored| agree(stored, key)));
        if same {
            return Ok(());
        }
        Err(format!("the model stores {stored:?}, the server {found:?} (GET, PTTL, TYPE)"))
    }
}

fn agree(stored: Stored, found: &[Value]) -> bool {
    let Stored { owner, ttl_ms } = stored;
    let holds = match &found[0] {
        Value::BulkString(value) if owner.client() == CLIENTS => value == OTHER_VALUE,
        Value::BulkString(value) => {
            *value == lease_of(owner.client(), owner.generation(), 1).value()
        }
        // A key of another type.
        Value::ServerError(_) => owner.client() == CLIENTS,
        _ => false,
    };
    holds && found[1] == Value::Int(ttl_ms)
}

/// A lease of `client`, on the first `keys` keys.
fn lease_of(client: u8, lease: u8, keys: usize) -> LeaseCommands {
    let mut bytes = [0; 12];
    bytes[..2].copy_from_slice(&[client + 1, lease]);
    LeaseCommands::new(&KEYS[..keys], bytes).expect("there are keys")
}

fn at(client: u8) -> usize {
    usize::from(client)
}

fn same<T: PartialEq + std::fmt::Debug>(what: &str, got: &T, expected: &T) -> Outcome {
    if got == expected {
        return Ok(());
    }
    Err(format!("{what}: expected {expected:?}, the server says {got:?}"))
}
