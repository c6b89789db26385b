//! The library's own commands on the simulated server.

use std::time::Duration;

use super::*;
use crate::key::Key;
use crate::net::handshake::{Handshake, ServerInfo};
use crate::net::resp;
use crate::protocol::scripts::{CHANNEL_PREFIX, EXTEND};
use crate::token::Token;

/// Sends bytes, and returns what the connection has received, with spaces for line breaks.
fn exchange(server: &mut Server, id: ConnectionId, bytes: &[u8]) -> String {
    let mut out = Vec::new();
    server.receive(Duration::ZERO, id, bytes);
    server.take_output(id, &mut out);
    String::from_utf8(out).unwrap().replace("\r\n", " ").trim_end().to_owned()
}

/// Runs the handshake of the library.
fn open(server: &mut Server, id: ConnectionId) -> ServerInfo {
    let login = redis::RedisConnectionInfo::default();
    let mut bytes = Vec::new();
    let prefix = crate::prefix::Prefix::default();
    let mut handshake = Handshake::start(&login, EXTEND, &prefix, None, &mut bytes);
    let mut replies = Vec::new();
    loop {
        server.receive(Duration::ZERO, id, &std::mem::take(&mut bytes));
        server.take_output(id, &mut replies);
        let (reply, length) = resp::parse(&replies).unwrap().unwrap();
        replies.drain(..length);
        if let Some(info) = handshake.handle_reply(&reply, &mut bytes).unwrap() {
            assert_eq!(replies, b"");
            return info;
        }
    }
}

#[test]
fn the_library_can_use_it() {
    let mut server = Server::new(Options::default());
    let [id, listener] = [(); 2].map(|()| server.connect());
    let info = open(&mut server, id);
    assert_eq!((info.connection_id, info.uptime_s), (Some(1), Some(86_400)));
    exchange(&mut server, listener, b"SUBSCRIBE leasehold:released:a\r\n");
    let one = Key::one("a");
    let two = Key::several(["a", "b"]).unwrap();
    let [own, other] = [1, 2].map(|byte| *Token::from_bytes([byte; 12]).text());
    for key in [&one, &two] {
        let mut send = |pack: &dyn Fn(&mut Vec<u8>) -> usize| {
            let mut bytes = Vec::new();
            pack(&mut bytes);
            exchange(&mut server, id, &bytes)
        };
        let known = &info.capabilities;
        let extend = |token| move |out: &mut Vec<u8>| resp::extend(out, known, key, token, 500);
        let set = |token| move |out: &mut Vec<u8>| resp::set(out, known, key, token, 100);
        assert_eq!(send(&extend(&own)), ":-1");
        assert!(["+OK", ":1"].contains(&&*send(&set(&own))));
        assert!(["$-1", ":0"].contains(&&*send(&set(&other))));
        assert_eq!(send(&extend(&other)), ":0");
        assert_eq!(send(&extend(&own)), ":1");
        assert_eq!(send(&|out| resp::release(out, known, key, &other, None)), ":0");
        assert_eq!(send(&|out| resp::release(out, known, key, &own, Some(CHANNEL_PREFIX))), ":1");
        assert_eq!(send(&|out| resp::release(out, known, key, &own, None)), ":-1");
        assert_eq!(
            exchange(&mut server, listener, b""),
            "*3 $7 message $20 leasehold:released:a $0"
        );
    }
    server.set_state(State::OutOfMemory);
    let mut bytes = Vec::new();
    resp::set(&mut bytes, &info.capabilities, &two, &own, 100);
    let reply = exchange(&mut server, id, &bytes);
    assert!(reply.starts_with("-OOM command not allowed") && reply.ends_with("@user_script:10."));
}
