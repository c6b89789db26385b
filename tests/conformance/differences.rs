//! The known differences between `model/world` and real servers. The random sequences avoid them.

use leasehold::conformance::{Capabilities, LeaseCommands};
use leasehold_protocol::{Answer, Command, Extend, Micros};
use leasehold_tests::{Server, done, programs};
use redis::{Value, cmd};

use crate::connection::Connection;
use crate::harness::start_server;
use crate::model::{Model, Stored};
use crate::sequence::{Request, Sequence};

const TTL_MS: i64 = 10;
const TOKEN: [u8; 12] = [7; 12];

fn model() -> Model<Micros> {
    let sequence = Sequence {
        extend: Extend::Touch,
        keys: 1,
        ttls_ms: [TTL_MS; 3],
        phase_us: 0,
        scripts_only: true,
        notify: false,
        ops: Vec::new(),
    };
    Model::new(&sequence, None, None)
}

fn modelled(model: &mut Model<Micros>, client: u8, command: Command) -> Answer {
    assert!(model.send(Request { client, command, lease: 1 }));
    let answer = model.run(client, 0, 1, false);
    model.receive_replies(client);
    answer
}

/// A server of each installed program.
fn servers() -> impl Iterator<Item = Server> {
    programs().map(start_server)
}

/// Runs a command of a lease on the keys `names`.
fn ask(
    connection: &mut Connection,
    capabilities: &Capabilities,
    names: &[&str],
    command: Command,
) -> Option<Answer> {
    let (lease, mut bytes) = (LeaseCommands::new(names, TOKEN).unwrap(), Vec::new());
    lease.encode(&mut bytes, command, capabilities, TTL_MS as u64, false);
    connection.send(&bytes);
    lease.answer(command, &connection.reply())
}

/// If the clock jumps past the expiry of a key and back, a server still has the key unless
/// something accessed it or active expiry ran in between. The model deletes it at once.
///
/// Nothing is missed: the key then only lives longer, as after any jump back, and no other client
/// can have acquired it in between.
#[test]
#[ignore = "needs other programs"]
fn a_key_may_come_back_with_the_clock() {
    let mut model = model();
    assert_eq!(modelled(&mut model, 0, Command::Set), Answer::Done);
    model.advance(20_000);
    model.advance(-20_000);
    assert_eq!(model.stored(), None);
    assert_eq!(modelled(&mut model, 0, Command::Extend), Answer::Missing);
    for server in servers() {
        let (mut connection, server_info) = Connection::open_with_handshake(&server, Extend::Touch);
        let mut ask = |command| ask(&mut connection, &server_info.capabilities, &["k"], command);
        assert_eq!(ask(Command::Set), Some(Answer::Done));
        done(server.clock().step(20_000));
        done(server.clock().step(-20_000));
        assert_eq!(server.query::<i64>(&["PTTL", "k"]), TTL_MS);
        assert_eq!(ask(Command::Extend), Some(Answer::Done));
    }
}

/// A second `SET NX` by the same lease, after a retry or a repair, is refused like any other. The
/// script for several keys accepts it and sets the TTL again. The model has only one key.
#[test]
#[ignore = "needs other programs"]
fn several_keys_are_granted_again_to_their_own_lease() {
    let mut model = model();
    assert_eq!(modelled(&mut model, 0, Command::Set), Answer::Done);
    model.advance(4_000);
    assert_eq!(modelled(&mut model, 0, Command::Set), Answer::Foreign);
    assert!(matches!(model.stored(), Some(Stored { ttl_ms: 6, .. })));
    for server in servers() {
        let (mut connection, server_info) = Connection::open_with_handshake(&server, Extend::Touch);
        for (names, again, ttl_ms) in
            [(&["k"][..], Answer::Foreign, 6), (&["k", "l"], Answer::Done, TTL_MS)]
        {
            server.flush();
            let mut set = || ask(&mut connection, &server_info.capabilities, names, Command::Set);
            assert_eq!(set(), Some(Answer::Done));
            done(server.clock().step(4_000));
            assert_eq!(set(), Some(again));
            let left = connection.ask(&[cmd("PTTL").arg("k").to_owned()]);
            assert_eq!(left, [Value::Int(ttl_ms)]);
        }
    }
}
