//! Compares the server of `leasehold::testing` with real ones: random commands must give the same
//! bytes on every connection.

mod data;
mod lua;
mod scenarios;
mod streams;

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::io::{ErrorKind, Read, Write};
use std::os::unix::net::UnixStream;
use std::time::Duration;

use leasehold::conformance::{Capabilities, LeaseCommands, load_extend_script};
use leasehold::testing::server::{
    ConnectionId, Options, Product, Server as Simulated, ServerClock, State, User, Version,
};
use leasehold_protocol::{Command, Extend};
use leasehold_tests::{Program, Server, done, is_installed};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::test_runner::{Config, RngSeed, TestCaseError, TestRunner};
use redis::cmd;

use crate::connection::Connection;
use crate::harness::debug_settings;
use crate::{env_number, sequence_count};

const SEQUENCES: u64 = 1_000;

/// The last one speaks RESP3.
const CONNECTIONS: usize = 3;

const DAY: Duration = Duration::from_secs(86_400);

/// The rules of the user `app`.
const RULES: &str = "on >pw ~lock:* ~a &c1 +@all -@dangerous";

const KEYS: [&str; 4] = ["a", "b", "lock:a", "lock:b"];
const LEASES: [&[&str]; 3] = [&["a"], &["lock:a"], &["lock:a", "lock:b"]];

/// Commands to choose from. A capital letter stands for one of the words below.
const COMMANDS: &[&str] = &[
    "set K V",
    "set K V O",
    "set K V O O",
    "set K V NX PX T",
    "set K V px T O",
    "set K V IFEQ V KEEPTTL",
    "set K V NX IFEQ V",
    "set K V IFEQ V PX T GET",
    "setnx K V",
    "setex K N V",
    "psetex K T V",
    "get K",
    "getset K V",
    "getdel K",
    "getrange K R R",
    "mget K K",
    "mset K V K V",
    "msetnx K V K V",
    "msetex 2 K V K V O",
    "msetex N K V",
    "del K K",
    "unlink K",
    "delifeq K V",
    "delex K",
    "delex K IFEQ V",
    "delex K IFNE V",
    "delex K O V",
    "exists K K",
    "type K",
    "incr K",
    "decr K",
    "incrby K N",
    "decrby K N",
    "expire K N",
    "pexpire K T",
    "pexpire K T E",
    "pexpire K N E E",
    "pexpireat K N",
    "expireat K N E",
    "persist K",
    "ttl K",
    "pttl K",
    "keys a",
    "keys lock:[^a]",
    "scan 0 match a count 100",
    "scan 0 O O",
    "dbsize",
    "flushall",
    "flushdb O",
    "hset K F V",
    "hset K F V F V",
    "hsetnx K F V",
    "hget K F",
    "hdel K F F",
    "hexists K F",
    "hincrby K F N",
    "hlen K",
    "hgetall K",
    "lpush K V V",
    "rpush K V V V",
    "lpop K",
    "lpop K N",
    "rpop K",
    "rpop K R",
    "llen K",
    "lrange K R R",
    "xadd K * F V",
    "xadd K I F V F V",
    "xadd K maxlen N I F V",
    "xadd K maxlen ~ N * F V",
    "xadd K nomkstream * F V",
    "xlen K",
    "xrange K I I",
    "xdel K I",
    "xtrim K minid I",
    "xrevrange K + -",
    "xrevrange K I I count N",
    "multi",
    "exec",
    "discard",
    "watch K",
    "watch K K",
    "unwatch",
    "subscribe C",
    "subscribe C C",
    "unsubscribe C",
    "psubscribe c*",
    "punsubscribe c*",
    "publish C V",
    "client tracking on bcast prefix lock:",
    "client tracking on bcast prefix K prefix K noloop",
    "client tracking off",
    "client setname V",
    "client getname",
    "client kill id 123456789",
    "client kill id 0",
    "client O O",
    "auth app pw",
    "auth default V",
    "auth V",
    "hello O",
    "acl whoami",
    "acl dryrun app get K",
    "acl dryrun app info",
    "acl dryrun app publish C V",
    "script exists 0 V",
    "script flush",
    "script O",
    "evalsha 0000000000000000000000000000000000000000 T K",
    "select 0",
    "select 1",
    "select x",
    "select 16",
    "select 3000000000000",
    "ping",
    "ping V",
    "echo V",
    "time",
    "wait 0 0",
    "config get maxmemory-policy",
    "reset",
    "quit",
    "unknown K V",
];

fn words(kind: &str) -> &'static [&'static str] {
    match kind {
        "K" => &KEYS,
        "V" => &["x", "y", "10", "a b", ""],
        "F" => &["f", "g", "h"],
        "C" => &["c1", "c2", "d"],
        "O" => &["NX", "xx", "GET", "KEEPTTL", "EX", "1", "100", "sync", "x"],
        "E" => &["NX", "XX", "GT", "LT", "x"],
        "T" => &["1", "2", "10", "1000", "60000"],
        "N" => &["0", "1", "-1", "7", "3000000000000", "9223372036854775807", "01", "x", ""],
        "R" => &["0", "1", "2", "-1", "-2", "-7", "-9", "9223372036854775807", "x"],
        "I" => &["*", "5", "5-1", "5-*", "9-9", "+", "-", "0-0", "x", "3000000000000"],
        _ => &[],
    }
}

#[derive(Clone, Debug)]
enum Op {
    /// One of [`COMMANDS`]. `choices` decides about its words, and `extra` sometimes adds or
    /// removes one.
    Run {
        connection: usize,
        command: &'static str,
        choices: [u8; 6],
        extra: u8,
    },
    /// What the library sends.
    Lease {
        connection: usize,
        action: Action,
        lease: usize,
        token: u8,
        ttl_ms: u64,
    },
    /// One connection kills another.
    Kill {
        connection: usize,
        other: usize,
    },
    Advance {
        by_us: u64,
    },
    /// To the last microsecond of the key that expires next, or to the first without it.
    AdvanceToExpiry {
        is_gone: bool,
    },
    SetState(State),
}

#[derive(Clone, Copy, Debug)]
enum Action {
    Load,
    Run { command: Command, notify: bool },
}

fn ops() -> impl Strategy<Value = Vec<Op>> {
    let connection = || 0..CONNECTIONS;
    let command =
        prop::sample::select([Command::Set, Command::Extend, Command::Release].as_slice());
    let action = prop_oneof![
        1 => Just(Action::Load),
        12 => (command, any::<bool>()).prop_map(|(command, notify)| Action::Run { command, notify }),
    ];
    let state = prop_oneof![
        4 => Just(State::Normal),
        1 => Just(State::OutOfMemory),
        1 => Just(State::Replica),
        1 => Just(State::MasterDown),
        1 => Just(State::NoReplicas),
    ];
    let run = (connection(), prop::sample::select(COMMANDS), any::<[u8; 6]>(), 0..60_u8);
    let lease = (connection(), action, 0..LEASES.len(), 0..2_u8, 1..2_000_u64);
    let op = prop_oneof![
        100 => run.prop_map(|(connection, command, choices, extra)| {
            Op::Run { connection, command, choices, extra }
        }),
        20 => lease.prop_map(|(connection, action, lease, token, ttl_ms)| {
            Op::Lease { connection, action, lease, token, ttl_ms }
        }),
        1 => (connection(), connection())
            .prop_map(|(connection, other)| Op::Kill { connection, other }),
        5 => (1..2_000_000_u64).prop_map(|by_us| Op::Advance { by_us }),
        5 => any::<bool>().prop_map(|is_gone| Op::AdvanceToExpiry { is_gone }),
        5 => state.prop_map(Op::SetState),
    ];
    vec(op, 1..60)
}

/// The bytes of a command.
fn render(command: &str, choices: [u8; 6], extra: u8) -> Vec<u8> {
    let mut choices = choices.iter().copied().cycle();
    let mut chosen: Vec<&str> = command
        .split(' ')
        .map(|word| match words(word) {
            [] => word,
            words => words[usize::from(choices.next().unwrap_or(0)) % words.len()],
        })
        .collect();
    match extra {
        1 => chosen.push("x"),
        // Without names the order of the replies is arbitrary; HELLO alone answers an id.
        2 if !command.contains("unsubscribe") && command != "hello O" => drop(chosen.pop()),
        _ => {}
    }
    match chosen.split_first() {
        Some((name, arguments)) => cmd(name).arg(arguments).get_packed_command(),
        None => Vec::new(),
    }
}

/// A real server, used for many sequences.
struct Real {
    server: Server,
    admin: Connection,
    version: Version,
    /// Whether active expiry may delete a key in the last millisecond of its TTL.
    expires_early: bool,
}

/// A connection to both servers.
struct Both {
    stream: UnixStream,
    /// What the real server calls it.
    real_id: String,
    id: ConnectionId,
}

impl Real {
    fn start(program: Program) -> Real {
        let server = Server::start_with_clock(program, debug_settings(program));
        let mut admin = Connection::open(&server);
        let mut user = cmd("ACL");
        user.arg("SETUSER").arg("app").arg(RULES.split(' ').collect::<Vec<_>>());
        admin.ask(&[user, cmd("DEBUG").arg("SET-ACTIVE-EXPIRE").arg(0).to_owned()]);
        let (version, expires_early) = parse_version(&done(server.version()));
        Real { server, admin, version, expires_early }
    }

    fn set_state(&mut self, state: State) {
        let is_replica = matches!(state, State::Replica | State::MasterDown);
        let primary = if is_replica { ["127.0.0.1", "1"] } else { ["NO", "ONE"] };
        let set =
            |name: &str, value: &str| cmd("CONFIG").arg("SET").arg(name).arg(value).to_owned();
        let if_state = |wanted, yes, no| if state == wanted { yes } else { no };
        self.admin.ask(&[
            cmd("REPLICAOF").arg(&primary).to_owned(),
            set("maxmemory", if_state(State::OutOfMemory, "1", "0")),
            set("min-replicas-to-write", if_state(State::NoReplicas, "1", "0")),
            set("replica-serve-stale-data", if_state(State::MasterDown, "no", "yes")),
        ]);
    }

    /// Makes the server notice keys that have expired.
    fn expire(&mut self) {
        let exists = cmd("EXISTS").arg(&KEYS).to_owned();
        let select = |database| cmd("SELECT").arg(database).to_owned();
        self.admin.ask(&[select(1), exists.clone(), select(0), exists]);
    }
}

/// A version such as `redis 7.0.15`, and whether it is Redis 8 or later.
fn parse_version(text: &str) -> (Version, bool) {
    let (product, number) = text.split_once(' ').unwrap();
    let number: Vec<u8> = number.split('.').map(|part| part.parse().unwrap()).collect();
    let product = if product == "redis" { Product::Redis } else { Product::Valkey };
    let version = Version::new(product, number[0], number[1], number[2]);
    (version, product == Product::Redis && number[0] >= 8)
}

/// One sequence.
struct Run<'r> {
    real: &'r mut Real,
    simulated: Simulated,
    connections: Vec<Both>,
    /// Since the simulation began, when both clocks showed `origin_us`.
    now: Duration,
    origin_us: i64,
    state: State,
}

impl<'r> Run<'r> {
    fn start(real: &'r mut Real) -> Run<'r> {
        Run::start_with(real, Simulated::new)
    }

    fn start_with(real: &'r mut Real, create: fn(Options) -> Simulated) -> Run<'r> {
        real.set_state(State::Normal);
        let flush_scripts = cmd("SCRIPT").arg("FLUSH").to_owned();
        // The server may not have noticed yet that the connections of the last run are closed, and
        // would count their subscriptions.
        let kill = |kind| cmd("CLIENT").arg(&["KILL", "TYPE", kind]).to_owned();
        real.admin.ask(&[cmd("FLUSHALL"), flush_scripts, kill("normal"), kill("pubsub")]);
        let origin_us = (real.server.clock().now_us() / 1_000 + 1) * 1_000;
        done(real.server.clock().set(origin_us));
        let simulated = create(Options {
            version: real.version,
            clock: ServerClock::new(origin_us),
            users: vec![User::new("app", RULES).unwrap()],
            ..Options::default()
        });
        let (connections, state) = (Vec::new(), State::Normal);
        let mut run = Run { real, simulated, connections, now: Duration::ZERO, origin_us, state };
        for index in 0..CONNECTIONS {
            let connection = run.connect(index);
            run.connections.push(connection);
        }
        run
    }

    fn connect(&mut self, index: usize) -> Both {
        let mut stream = UnixStream::connect(self.real.server.socket()).unwrap();
        stream.set_read_timeout(Some(Duration::from_secs(1))).unwrap();
        let id = self.simulated.connect();
        stream.write_all(b"CLIENT ID\r\n").unwrap();
        let real_id = read_until(&mut stream, "\r\n").trim_start_matches(':').to_owned();
        if index == CONNECTIONS - 1 {
            // The id and the modules differ, so that the reply is not compared.
            stream.write_all(b"HELLO 3\r\nECHO end\r\n").unwrap();
            read_until(&mut stream, "end\r\n");
            self.simulated.receive(self.now, id, b"HELLO 3\r\n");
            self.simulated.take_output(id, &mut Vec::new());
        }
        Both { stream, real_id, id }
    }

    fn execute(&mut self, op: &Op) -> Result<(), String> {
        match *op {
            Op::Run { connection, command, choices, extra } => {
                self.send(connection, &render(command, choices, extra));
            }
            Op::Lease { connection, action, lease, token, ttl_ms } => {
                let lease = LeaseCommands::new(LEASES[lease], [token; 12]).unwrap();
                let mut bytes = Vec::new();
                match action {
                    Action::Load => load_extend_script(&mut bytes, Extend::Touch),
                    Action::Run { command, notify } => {
                        lease.encode(&mut bytes, command, &for_scripts(), ttl_ms, notify);
                    }
                }
                self.send(connection, &bytes);
            }
            Op::Kill { connection, other } => {
                let Both { real_id, id, .. } = &self.connections[other];
                let [real, simulated] = [real_id.clone(), id.number().to_string()]
                    .map(|id| cmd("CLIENT").arg("KILL").arg("ID").arg(id).get_packed_command());
                self.send_each(connection, &real, &simulated);
            }
            Op::Advance { by_us } => self.advance(self.now + Duration::from_micros(by_us)),
            Op::AdvanceToExpiry { is_gone } => {
                let expiry = self.simulated.next_expiry();
                if let Some(expiry) = expiry.filter(|expiry| *expiry < self.now + DAY) {
                    let before = Duration::from_micros(u64::from(!is_gone));
                    self.advance(expiry.saturating_sub(before).max(self.now));
                }
            }
            Op::SetState(state) => {
                self.state = state;
                self.real.set_state(state);
                self.simulated.set_state(state);
            }
        }
        self.compare()
    }

    fn send(&mut self, connection: usize, bytes: &[u8]) {
        self.send_each(connection, bytes, bytes);
    }

    fn send_each(&mut self, connection: usize, real: &[u8], simulated: &[u8]) {
        let Both { stream, id, .. } = &mut self.connections[connection];
        stream.write_all(real).unwrap();
        self.simulated.receive(self.now, *id, simulated);
    }

    fn advance(&mut self, mut to: Duration) {
        // A replica does not delete expired keys.
        if matches!(self.state, State::Replica | State::MasterDown) {
            return;
        }
        if self.real.expires_early {
            let now_ms = |now: Duration| (self.origin_us + now.as_micros() as i64) / 1_000;
            let keys = self.simulated.keys(self.now).filter_map(|key| key.ttl);
            let ends: BTreeSet<i64> =
                keys.map(|ttl| now_ms(self.now) + ttl.as_millis() as i64).collect();
            while ends.contains(&now_ms(to)) {
                to += Duration::from_millis(1);
            }
        }
        self.now = to;
        done(self.real.server.clock().set(self.origin_us + to.as_micros() as i64));
        self.real.expire();
        self.simulated.advance(to);
    }

    fn compare(&mut self) -> Result<(), String> {
        for index in 0..CONNECTIONS {
            let Both { stream, id, .. } = &mut self.connections[index];
            let is_open = self.simulated.is_open(*id);
            let (mut expected, mut got) = (Vec::new(), Vec::new());
            self.simulated.take_output(*id, &mut expected);
            while got.len() < expected.len() && read(stream, &mut got, expected.len()) {}
            if got != expected {
                stream.set_read_timeout(Some(Duration::from_millis(20))).unwrap();
                read(stream, &mut got, 1 << 16);
                let [got, expected] =
                    [got, expected].map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
                return Err(format!("connection {index}: {expected:?}, the server: {got:?}"));
            }
            if !is_open {
                if !matches!(stream.read_to_end(&mut Vec::new()), Ok(0)) {
                    return Err(format!("the server has not closed connection {index}"));
                }
                self.connections[index] = self.connect(index);
            }
        }
        Ok(())
    }

    /// A reply too many shows up before the next one.
    fn finish(&mut self) -> Result<(), String> {
        for connection in 0..CONNECTIONS {
            self.send(connection, b"ECHO end\r\n");
        }
        self.compare()
    }
}

/// Reads some bytes, at most up to a length of `length`. Returns whether there were any.
fn read(stream: &mut UnixStream, out: &mut Vec<u8>, length: usize) -> bool {
    let mut chunk = vec![0; length.saturating_sub(out.len()).max(1)];
    match stream.read(&mut chunk) {
        Ok(count) => {
            out.extend_from_slice(&chunk[..count]);
            count > 0
        }
        Err(error) if error.kind() == ErrorKind::Interrupted => true,
        Err(_) => false,
    }
}

fn read_until(stream: &mut UnixStream, end: &str) -> String {
    let mut reply = Vec::new();
    while !reply.ends_with(end.as_bytes()) {
        let length = reply.len() + 1;
        assert!(read(stream, &mut reply, length), "{reply:?}");
    }
    String::from_utf8(reply).unwrap().trim_end().to_owned()
}

/// For leases that use scripts. The commands of newer servers are among [`COMMANDS`].
fn for_scripts() -> Capabilities {
    let mut server = Simulated::new(Options::default());
    let (id, mut load, mut reply) = (server.connect(), Vec::new(), Vec::new());
    load_extend_script(&mut load, Extend::Touch);
    server.receive(Duration::ZERO, id, &load);
    server.take_output(id, &mut reply);
    let sha = String::from_utf8(reply).unwrap().lines().nth(1).unwrap().to_owned();
    Capabilities::for_scripts(Some(sha))
}

fn runner(sequences: u64) -> TestRunner {
    runner_of(sequence_count(sequences))
}

fn runner_of(cases: u32) -> TestRunner {
    TestRunner::new(Config {
        cases,
        rng_seed: RngSeed::Fixed(env_number("LEASEHOLD_SEED", 0)),
        failure_persistence: None,
        ..Config::default()
    })
}

fn compare(program: Program) {
    compare_sequences(program, runner(SEQUENCES));
}

#[test]
fn the_simulated_server_agrees_with_redis_on_a_few_sequences() {
    compare_sequences(Program::Redis, runner_of(crate::QUICK_SEQUENCES));
}

/// Random sequences hardly ever ask for the very expiry that a key already has.
#[test]
fn each_condition_of_pexpire_agrees_with_redis_around_the_keys_own_expiry() {
    if !is_installed(Program::Redis) {
        return;
    }
    let mut real = Real::start(Program::Redis);
    for before in ["del a", "set a x", "set a x PX 1000"] {
        for change in ["pexpire a 999 E", "pexpire a 1000 E", "pexpire a 1001 E"] {
            let mut run = Run::start(&mut real);
            for (choice, condition) in (0..).zip(words("E")) {
                for command in [before, change, "pttl a"] {
                    let op = Op::Run { connection: 0, command, choices: [choice; 6], extra: 0 };
                    let result = run.execute(&op);
                    assert_eq!(result, Ok(()), "{before}; {change}, where E is {condition}");
                }
            }
        }
    }
}

fn compare_sequences(program: Program, mut runner: TestRunner) {
    if !is_installed(program) {
        return;
    }
    let real = RefCell::new(Real::start(program));
    let result = runner.run(&ops(), |ops| {
        let mut real = real.borrow_mut();
        let mut run = Run::start(&mut real);
        for (at, op) in ops.iter().enumerate() {
            run.execute(op).map_err(|why| TestCaseError::fail(format!("{at}, {op:?}: {why}")))?;
        }
        run.finish().map_err(TestCaseError::fail)
    });
    result.unwrap_or_else(|error| panic!("{}: {error}", program.name()));
}

test_on_each_server!(the_simulated_server_agrees_with, super::compare, from_7);
