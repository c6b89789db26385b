//! The exchange of tokens on real servers, with a script and with `SET IFEQ`.

use leasehold::blocking::Client;
use leasehold::{AcquireError, Builder};
use leasehold_tests::{LONG_TTL, Program, Server, TIMEOUT, programs};

fn connect(server: &Server, label: Option<&str>) -> Client {
    let builder = leasehold::Client::builder()
        .node(server.url())
        .fresh_servers(true)
        .connect_timeout(TIMEOUT);
    let builder = label.into_iter().fold(builder, Builder::label);
    Client::connect_with(builder.ttl(LONG_TTL)).unwrap()
}

fn hand_over(server: &Server, keys: &[&str]) {
    hand_over_between(server, keys, [None, None]);
    hand_over_between(server, keys, [Some("old: é"), Some("new")]);
}

/// Hands the keys over and adopts them once; a second adoption changes nothing.
fn hand_over_between(server: &Server, keys: &[&str], labels: [Option<&str>; 2]) {
    let [giver, adopter] = labels.map(|label| connect(server, label));
    let ticket = giver.lock_all(keys.iter().copied()).acquire().unwrap().hand_over().unwrap();
    let given = server.get(keys[0]).unwrap();
    let guard = adopter.adopt(&ticket.to_string().parse().unwrap()).unwrap();
    let adopted = server.get(keys[0]).unwrap();
    assert_ne!(given, adopted);
    assert_eq!(adopted.split_once(":leasehold-label-1:").map(|(_, label)| label), labels[1]);
    assert!(giver.adopt(&ticket).unwrap_err().is_taken());
    for key in keys {
        assert_eq!(server.get(key).as_ref(), Some(&adopted));
        assert!(server.query::<i64>(&["PTTL", key]) > 0);
    }
    guard.extend().unwrap();
    guard.release().unwrap();
    assert!(matches!(giver.adopt(&ticket), Err(AcquireError::TicketExpired { .. })));
    assert!(keys.iter().all(|key| server.get(key).is_none()));
}

#[test]
#[ignore = "needs other programs"]
fn a_ticket_is_adopted_once_on_every_server() {
    for program in programs() {
        let server = Server::start_program(program);
        hand_over(&server, &["k"]);
        hand_over(&server, &["a", "b"]);
        if program == Program::Valkey9_1 {
            server.query::<()>(&["ACL", "SETUSER", "default", "-@scripting"]);
            hand_over(&server, &["k"]);
        }
    }
}
