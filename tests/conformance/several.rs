//! Leases on overlapping sets of keys. Each key behaves like the model's node. A script changes all of
//! its keys or none. Without scripts, only acquiring does.

use std::cell::RefCell;

use leasehold::conformance::{Capabilities, LeaseCommands};
use leasehold_protocol::permissions::{Availability, RedisCommand};
use leasehold_protocol::{
    Answer, Command, Config, Drift, Extend, Instant, Micros, Settings, Transport,
};
use leasehold_tests::{Clock, Program, Server, done, is_installed};
use leasehold_world::{Node, Value as Owner, WorldTime};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::test_runner::{Config as Proptest, RngSeed, TestCaseError, TestRunner};
use redis::{Value, cmd};

use crate::connection::Connection;
use crate::harness::start_server;
use crate::{env_number, sequence_count};

const KEYS: [&str; 3] = ["a", "b", "c"];
/// By client.
const TTLS_MS: [i64; 3] = [7, 20, 500];
/// Stores lists.
const OTHER_CLIENT: u8 = 9;
const SEQUENCES: u64 = 2_000;

#[derive(Clone, Copy, Debug)]
enum Op {
    /// `keys` is a bit set.
    Run {
        client: u8,
        command: Command,
        keys: u8,
    },
    /// From when this key expires, if there is one, or from now.
    Advance {
        to_end_of: Option<usize>,
        by_us: i64,
    },
    /// Stores a list if the key is free.
    SetByOther {
        key: usize,
    },
    Memory {
        full: bool,
    },
}

/// The scripts or commands, on one node per key.
struct Model {
    nodes: [Node<Micros>; 3],
    extend: Extend,
    scripts: bool,
    full: bool,
}

impl Model {
    fn run(&mut self, client: u8, command: Command, keys: u8) -> Answer {
        let (own, config) = (Owner::new(client, 1), config(client, self.extend));
        let named = |key: &usize| keys & 1 << key != 0;
        let mine: Vec<usize> = (0..KEYS.len()).filter(named).collect();
        let held: Vec<Owner> = mine.iter().map(|&key| self.nodes[key].key).collect();
        let missing = held.iter().any(|held| held.is_none());
        let foreign = held.iter().any(|&held| !held.is_none() && held != own);
        let full = self.full;
        let mut each = |command| {
            let run = |&key: &usize| self.nodes[key].run(command, own, &config, None);
            let answers: Vec<Answer> = mine.iter().map(run).collect();
            answers
        };
        if !self.scripts {
            return match command {
                Command::Set | Command::Extend if full => Answer::Refused,
                Command::Set if held.iter().any(|held| !held.is_none()) => Answer::Foreign,
                // `DELIFEQ` and `DELEX` do not tell whether the key is missing.
                Command::Release if missing => {
                    each(command).into_iter().max().unwrap().max(Answer::Foreign)
                }
                _ => each(command).into_iter().max().unwrap(),
            };
        }
        match command {
            Command::Set if mine.len() == 1 && full => Answer::Refused,
            Command::Set if mine.len() == 1 => each(Command::Set)[0],
            Command::Set | Command::Extend if foreign => Answer::Foreign,
            Command::Extend if missing && self.extend == Extend::Touch => Answer::Missing,
            Command::Set if full => Answer::Refused,
            Command::Extend if missing && full => Answer::Refused,
            Command::Set | Command::Extend => {
                each(Command::Set);
                each(Command::Extend);
                Answer::Done
            }
            Command::Release => {
                each(Command::Release);
                match (foreign, missing) {
                    (true, _) => Answer::Foreign,
                    (false, true) => Answer::Missing,
                    (false, false) => Answer::Done,
                }
            }
            Command::Kill => panic!("{command:?} is not compared"),
        }
    }

    fn advance(&mut self, by_us: i64) {
        for node in &mut self.nodes {
            node.now = node.now.plus(by_us);
            node.expire();
        }
    }
}

fn config(client: u8, extend: Extend) -> Config {
    let ttl_ms = TTLS_MS.get(usize::from(client)).copied().unwrap_or(TTLS_MS[0]);
    Config::new(Settings {
        nodes: 1,
        ttl: ttl_ms * 1_000,
        drift: Drift { factor_ppm: 0, floor: 0 },
        renew_every: Some(1),
        min_validity: 0,
        max_hold: None,
        renew_retry: 1,
        node_timeout: 1,
        release_within: 1,
        extend,
        transport: Transport::Fifo,
        max_ttl: None,
        repair: false,
    })
    .unwrap()
}

fn lease_of(client: u8, keys: u8) -> LeaseCommands {
    let names: Vec<&str> = KEYS
        .into_iter()
        .enumerate()
        .filter(|(key, _)| keys & 1 << key != 0)
        .map(|(_, name)| name)
        .collect();
    LeaseCommands::new(&names, [client; 12]).unwrap()
}

fn ops() -> impl Strategy<Value = Vec<Op>> {
    let command = prop_oneof![Just(Command::Set), Just(Command::Extend), Just(Command::Release)];
    let step = prop_oneof![1_i64..3_000, 1_i64..30_000];
    let op = prop_oneof![
        20 => (0_u8..3, command, 1_u8..8)
            .prop_map(|(client, command, keys)| Op::Run { client, command, keys }),
        2 => step.prop_map(|by_us| Op::Advance { to_end_of: None, by_us }),
        4 => (0_usize..3, -1_i64..1)
            .prop_map(|(key, by_us)| Op::Advance { to_end_of: Some(key), by_us }),
        1 => (0_usize..3).prop_map(|key| Op::SetByOther { key }),
        1 => any::<bool>().prop_map(|full| Op::Memory { full }),
    ];
    vec(op, 1..30)
}

/// Runs a sequence on the model and on a server.
fn run(server: &Server, scripts: bool, extend: Extend, ops: &[Op]) -> Result<(), String> {
    let origin_us = (server.clock().now_us() / 1_000 + 1) * 1_000;
    done(server.clock().set(origin_us));
    let (mut connection, server_info) = Connection::open_with_handshake(server, extend);
    let mut capabilities = server_info.capabilities;
    // Only Valkey can do without scripts, and no command does what the script for `TouchOrSet` does.
    let scripts = scripts || !capabilities.support.is_valkey() || extend == Extend::TouchOrSet;
    if scripts {
        capabilities = Capabilities::for_scripts(capabilities.extend_sha);
    } else {
        capabilities.support.note(RedisCommand::Eval, Availability::Forbidden);
        capabilities.support.note(RedisCommand::Msetex, Availability::Permitted);
    }
    let no_bound = cmd("CONFIG").arg("SET").arg("maxmemory").arg(0).to_owned();
    connection.ask(&[no_bound, cmd("FLUSHALL").to_owned()]);
    let mut model = Model { nodes: [Node::default(); 3], extend, scripts, full: false };
    for (at, &op) in ops.iter().enumerate() {
        match op {
            Op::Run { client, command, keys } => {
                let (lease, ttl_ms) = (lease_of(client, keys), TTLS_MS[usize::from(client)] as u64);
                let mut bytes = Vec::new();
                let count = lease.encode(&mut bytes, command, &capabilities, ttl_ms, client == 0);
                connection.send(&bytes);
                let replies = Vec::from_iter((0..count).map(|_| connection.reply()));
                let got = replies.iter().map(|reply| lease.answer(command, reply).unwrap()).max();
                let expected = model.run(client, command, keys);
                if got != Some(expected) {
                    return Err(format!("{at}, {op:?}: expected {expected:?}, got {replies:?}"));
                }
            }
            Op::Advance { to_end_of, by_us } => {
                let node = to_end_of.map(|key| model.nodes[key]).filter(|node| !node.key.is_none());
                let until = node.map_or(0, |node| node.gone_at.since(node.now));
                model.advance((until + by_us).max(0));
                done(server.clock().set(origin_us + model.nodes[0].now.offset()));
            }
            Op::SetByOther { key } if !model.full && model.nodes[key].key.is_none() => {
                let config = config(OTHER_CLIENT, extend);
                let other = Owner::new(OTHER_CLIENT, 1);
                let _ = model.nodes[key].run(Command::Set, other, &config, None);
                let push = cmd("RPUSH").arg(KEYS[key]).arg("other").to_owned();
                let bound = cmd("PEXPIRE").arg(KEYS[key]).arg(TTLS_MS[0]).to_owned();
                connection.ask(&[push, bound]);
            }
            Op::SetByOther { .. } => {}
            Op::Memory { full } => {
                model.full = full;
                let set = cmd("CONFIG").arg("SET").arg("maxmemory").arg(u8::from(full)).to_owned();
                connection.ask(&[set]);
            }
        }
        compare_keys(&mut connection, &model).map_err(|why| format!("{at}, {op:?}: {why}"))?;
    }
    Ok(())
}

fn compare_keys(connection: &mut Connection, model: &Model) -> Result<(), String> {
    for (node, key) in model.nodes.iter().zip(KEYS) {
        let found =
            connection.ask(&[cmd("GET").arg(key).to_owned(), cmd("PTTL").arg(key).to_owned()]);
        let left_ms = (node.gone_at.offset() - 1) / 1_000 - node.now.offset() / 1_000;
        let same = match &found[0] {
            Value::Nil => node.key.is_none(),
            Value::BulkString(value) => {
                *value == lease_of(node.key.client(), 1).value() && found[1] == Value::Int(left_ms)
            }
            Value::ServerError(_) => {
                node.key.client() == OTHER_CLIENT && found[1] == Value::Int(left_ms)
            }
            _ => false,
        };
        if !same {
            return Err(format!("{key}: expected {:?} for {left_ms} ms, got {found:?}", node.key));
        }
    }
    Ok(())
}

fn all_or_none(program: Program) {
    run_sequences(program, sequence_count(SEQUENCES));
}

#[test]
fn leases_on_several_keys_agree_with_redis_on_a_few_sequences() {
    run_sequences(Program::Redis, crate::QUICK_SEQUENCES);
}

fn run_sequences(program: Program, cases: u32) {
    if !is_installed(program) {
        return;
    }
    let server = RefCell::new(start_server(program));
    done(server.borrow().clock().set(Clock::START_US));
    let config = Proptest {
        cases,
        rng_seed: RngSeed::Fixed(env_number("LEASEHOLD_SEED", 0)),
        failure_persistence: None,
        ..Proptest::default()
    };
    let extend = prop_oneof![Just(Extend::Touch), Just(Extend::TouchOrSet)];
    let sequences = (any::<bool>(), extend, ops());
    let result = TestRunner::new(config).run(&sequences, |(scripts, extend, ops)| {
        run(&server.borrow(), scripts, extend, &ops).map_err(TestCaseError::fail)
    });
    result.unwrap_or_else(|error| panic!("{}: {error}", program.name()));
}

test_on_each_server!(leases_on_several_keys, super::all_or_none);
