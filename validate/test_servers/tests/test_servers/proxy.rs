//! Tests each fault of the proxy in front of a real server.

use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;
use std::thread::sleep;
use std::time::Duration;

use leasehold_test_servers::proxy::{Proxy, Rule, Upstream};
use leasehold_test_servers::{Program, Server, TIMEOUT, TestServerError, eventually, now};

/// How long to wait before concluding that no reply comes.
const SILENCE: Duration = Duration::from_millis(100);

fn ms(count: u64) -> Duration {
    Duration::from_millis(count)
}

fn rules(texts: &[&str]) -> Vec<Rule> {
    texts.iter().map(|text| text.parse().unwrap()).collect()
}

fn start(texts: &[&str]) -> (Server, Proxy) {
    let server = Server::start(Program::Redis, &[]).unwrap();
    let proxy = Proxy::start(&server, rules(texts)).unwrap();
    (server, proxy)
}

/// A client that sends commands and returns the raw bytes that it receives.
struct Client(TcpStream);

#[derive(Debug, PartialEq, Eq)]
enum Received {
    Bytes(String),
    Nothing,
    End,
    Reset,
}

fn bytes(text: &str) -> Received {
    Received::Bytes(text.to_owned())
}

impl Client {
    fn connect(proxy: &Proxy) -> Client {
        Client(TcpStream::connect(proxy.address()).unwrap())
    }

    fn send(&mut self, command: &str) {
        let words: Vec<String> =
            command.split(' ').map(|word| format!("${}\r\n{word}\r\n", word.len())).collect();
        self.0.write_all(format!("*{}\r\n{}", words.len(), words.concat()).as_bytes()).unwrap();
    }

    fn receive_within(&mut self, time: Duration) -> Received {
        self.0.set_read_timeout(Some(time)).unwrap();
        let mut chunk = [0; 4096];
        match self.0.read(&mut chunk) {
            Ok(0) => Received::End,
            Ok(length) => Received::Bytes(String::from_utf8(chunk[..length].to_vec()).unwrap()),
            Err(error) if error.kind() == ErrorKind::ConnectionReset => Received::Reset,
            Err(error) if error.kind() == ErrorKind::WouldBlock => Received::Nothing,
            // The servers of other tests cause SIGCHLD, and a read with a timeout is never restarted.
            Err(error) if error.kind() == ErrorKind::Interrupted => self.receive_within(time),
            Err(error) => panic!("{error}"),
        }
    }

    fn receive(&mut self) -> Received {
        self.receive_within(TIMEOUT)
    }

    /// Asserts that exactly `text` arrives, possibly in several parts.
    fn expect(&mut self, text: &str) {
        let mut received = String::new();
        while received.len() < text.len() {
            let Received::Bytes(more) = self.receive() else { panic!("{received}") };
            received += &more;
        }
        assert_eq!(received, text);
    }

    fn query(&mut self, command: &str) -> Received {
        self.send(command);
        self.receive()
    }

    fn expect_nothing(&mut self) {
        assert_eq!(self.receive_within(SILENCE), Received::Nothing);
    }
}

fn get(server: &Server, key: &str) -> Option<String> {
    server.query(&["GET", key]).unwrap()
}

/// Asserts that `key` gets `value` in time and keeps it for at least 20 ms.
fn expect_value(server: &Server, key: &str, value: &str) {
    assert!(eventually(|| get(server, key).as_deref() == Some(value)), "{:?}", get(server, key));
    sleep(ms(20));
    assert_eq!(get(server, key).as_deref(), Some(value));
}

/// Returns for each rule how many requests matched it, and into how many the fault was injected.
fn fault_counts(proxy: &Proxy) -> Vec<(u64, u64)> {
    proxy.counts().faults.iter().map(|fault| (fault.matched, fault.injected)).collect()
}

#[test]
fn without_rules_data_is_forwarded_unchanged_however_it_is_chunked() {
    let (server, proxy) = start(&[]);
    let mut client = Client::connect(&proxy);
    for chunk in [
        "*3\r\n$3\r\nSE",
        "T\r\n$1\r",
        "\nk\r\n$4\r\na\r\n",
        "b\r\n*2\r\n$3\r\nGET\r\n$1\r\nk\r",
        "\n",
    ] {
        client.0.write_all(chunk.as_bytes()).unwrap();
        sleep(ms(5));
    }
    client.expect("+OK\r\n$4\r\na\r\nb\r\n");
    assert_eq!(get(&server, "k").as_deref(), Some("a\r\nb"));
    let long = "x".repeat(1 << 20);
    assert_eq!(client.query(&format!("SET long {long}")), bytes("+OK\r\n"));
    assert_eq!(get(&server, "long"), Some(long));
    let counts = proxy.counts();
    assert_eq!((counts.connections, counts.requests, counts.replies), (1, 3, 3));
}

#[test]
fn pushes_do_not_count_as_replies() {
    let (_server, proxy) = start(&["reply_loss GET"]);
    let mut client = Client::connect(&proxy);
    let Received::Bytes(hello) = client.query("HELLO 3") else { panic!() };
    assert!(hello.starts_with('%'), "{hello}");
    assert_eq!(client.query("SUBSCRIBE c"), bytes(">3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n"));
    assert_eq!(client.query("SET k v"), bytes("+OK\r\n"));
    client.send("GET k");
    client.expect_nothing();
    assert_eq!(fault_counts(&proxy), [(1, 1)]);
}

#[test]
fn a_delay_also_delays_later_commands_on_the_connection() {
    let (server, proxy) = start(&["delay 500ms set"]);
    let mut client = Client::connect(&proxy);
    let started = now();
    assert_eq!(client.query("GET k"), bytes("$-1\r\n"));
    let quick = started.elapsed();
    let started = now();
    client.send("SET k v");
    client.send("PING");
    assert_eq!(Client::connect(&proxy).query("PING"), bytes("+PONG\r\n"));
    assert_eq!(get(&server, "k"), None);
    client.expect("+OK\r\n+PONG\r\n");
    assert!(started.elapsed() >= ms(500) && quick < TIMEOUT);
    assert_eq!(fault_counts(&proxy), [(1, 1)]);
}

#[test]
fn a_reply_delay_does_not_delay_the_command() {
    let (server, proxy) = start(&["reply_delay 150ms SET"]);
    let mut client = Client::connect(&proxy);
    let started = now();
    client.send("SET k v");
    expect_value(&server, "k", "v");
    assert_eq!(client.receive(), bytes("+OK\r\n"));
    assert!(started.elapsed() >= ms(150));
}

#[test]
fn a_dropped_request_is_not_executed_and_nothing_after_it_is_answered() {
    let (server, proxy) = start(&["loss SET #1"]);
    let mut client = Client::connect(&proxy);
    client.send("SET k v");
    client.send("SET l v");
    client.expect_nothing();
    assert_eq!((get(&server, "k"), get(&server, "l")), (None, None));
    // Other connections are not affected, and this SET is not the first one.
    assert_eq!(Client::connect(&proxy).query("SET k v"), bytes("+OK\r\n"));
    assert_eq!(fault_counts(&proxy), [(2, 1)]);
    // The server still notices when the client disconnects.
    drop(client);
    assert!(eventually(|| proxy.open_connections() == 0));
}

#[test]
fn the_command_of_a_dropped_reply_is_executed() {
    let (server, proxy) = start(&["reply_loss SET with=k"]);
    let mut client = Client::connect(&proxy);
    assert_eq!(client.query("SET other v"), bytes("+OK\r\n"));
    client.send("SET k v");
    client.expect_nothing();
    expect_value(&server, "k", "v");
    // Later commands are executed too, and their replies are lost too.
    client.send("INCR n");
    expect_value(&server, "n", "1");
    client.expect_nothing();
    assert_eq!(fault_counts(&proxy), [(1, 1)]);
}

#[test]
fn a_drop_with_a_time_resets_the_connection() {
    let (server, proxy) = start(&["loss 50ms SET", "reply_loss 50ms INCR"]);
    let mut client = Client::connect(&proxy);
    assert_eq!(client.query("SET k v"), Received::Reset);
    assert_eq!(get(&server, "k"), None);
    let mut client = Client::connect(&proxy);
    assert_eq!(client.query("INCR n"), Received::Reset);
    expect_value(&server, "n", "1");
    assert!(eventually(|| proxy.open_connections() == 0));
}

#[test]
fn a_request_on_a_half_open_connection_arrives_after_the_client_disconnects() {
    let (server, proxy) = start(&["late_execution 500ms SET"]);
    let mut client = Client::connect(&proxy);
    let started = now();
    assert_eq!(client.query("SET k v"), Received::End);
    drop(client);
    assert!(started.elapsed() < TIMEOUT && get(&server, "k").is_none());
    assert_eq!(Client::connect(&proxy).query("SETNX k other"), bytes(":1\r\n"));
    expect_value(&server, "k", "v");
    assert!(started.elapsed() >= ms(500));
    assert!(eventually(|| proxy.open_connections() == 0));
}

#[test]
fn held_requests_arrive_after_their_connection_was_cut() {
    let (server, proxy) = start(&[]);
    let mut client = Client::connect(&proxy);
    assert_eq!(client.query("PING"), bytes("+PONG\r\n"));
    proxy.hold();
    client.send("SET k v");
    client.expect_nothing();
    proxy.cut();
    assert_eq!(client.receive(), Received::End);
    assert_eq!(get(&server, "k"), None);
    proxy.deliver();
    expect_value(&server, "k", "v");
}

#[test]
fn held_requests_arrive_after_their_client_disconnects() {
    let (server, proxy) = start(&[]);
    let mut client = Client::connect(&proxy);
    assert_eq!(client.query("PING"), bytes("+PONG\r\n"));
    proxy.hold();
    client.send("SET k v");
    drop(client);
    sleep(SILENCE);
    assert_eq!(get(&server, "k"), None);
    proxy.deliver();
    expect_value(&server, "k", "v");
    assert!(eventually(|| proxy.open_connections() == 0));
}

#[test]
fn a_reset_closes_both_sides_and_loses_the_request() {
    let (server, proxy) = start(&["reset SET"]);
    let mut client = Client::connect(&proxy);
    assert_eq!(client.query("PING"), bytes("+PONG\r\n"));
    assert_eq!(client.query("SET k v"), Received::Reset);
    assert!(eventually(|| proxy.open_connections() == 0));
    assert_eq!(get(&server, "k"), None);
    let mut client = Client::connect(&proxy);
    assert_eq!(client.query("PING"), bytes("+PONG\r\n"));
    proxy.reset();
    assert_eq!(client.receive(), Received::Reset);
}

#[test]
fn nothing_passes_in_a_partition_and_new_connections_wait() {
    let (server, proxy) = start(&["reply_delay 500ms INCR"]);
    let mut client = Client::connect(&proxy);
    client.send("INCR n");
    expect_value(&server, "n", "1");
    proxy.partition();
    // The partition also stops the delayed reply to the first INCR.
    client.send("INCR n");
    assert_eq!(client.receive_within(ms(700)), Received::Nothing);
    let mut new_client = Client::connect(&proxy);
    new_client.send("PING");
    new_client.expect_nothing();
    assert_eq!((get(&server, "n").as_deref(), proxy.connections()), (Some("1"), 1));
    proxy.heal();
    assert_eq!(new_client.receive(), bytes("+PONG\r\n"));
    client.expect(":1\r\n:2\r\n");

    proxy.add("partition refuse".parse().unwrap());
    let mut new_client = Client::connect(&proxy);
    assert_eq!(new_client.receive(), Received::Reset);
}

#[test]
fn a_partition_rule_lasts_for_its_time_window() {
    let (_server, proxy) = start(&["partition @0ms..600ms"]);
    let started = now();
    assert_eq!(Client::connect(&proxy).query("PING"), bytes("+PONG\r\n"));
    assert!(started.elapsed() >= ms(200));
    assert_eq!(fault_counts(&proxy), [(1, 1)]);
    proxy.add("partition".parse().unwrap());
    let mut client = Client::connect(&proxy);
    client.send("PING");
    client.expect_nothing();
    proxy.clear();
    assert_eq!(client.receive(), bytes("+PONG\r\n"));
    assert_eq!(fault_counts(&proxy), [(1, 1), (1, 1)]);
}

#[test]
fn outside_their_time_window_rules_inject_nothing() {
    let (_server, proxy) = start(&["loss PING @60m..", "reset @0ms..1ms"]);
    sleep(ms(5));
    assert_eq!(Client::connect(&proxy).query("PING"), bytes("+PONG\r\n"));
    assert_eq!(fault_counts(&proxy), [(0, 0), (0, 0)]);
}

#[test]
fn the_same_seed_selects_the_same_requests() {
    let server = Server::start(Program::Redis, &[]).unwrap();
    let address = "127.0.0.1:0".parse().unwrap();
    let injected = |seed| -> Vec<u64> {
        let proxy = Proxy::listen(address, &server, rules(&["delay 1us PING 30%"]), seed).unwrap();
        let mut client = Client::connect(&proxy);
        let ping = |_| {
            assert_eq!(client.query("PING"), bytes("+PONG\r\n"));
            fault_counts(&proxy)[0].1
        };
        (0..100).map(ping).collect()
    };
    let first = injected(7);
    assert_eq!(first, injected(7));
    assert_ne!(first, injected(8));
    assert!((10..=50).contains(&first[99]), "{first:?}");
}

#[test]
fn other_protocols_are_forwarded_unchanged() {
    let (_server, proxy) = start(&["loss GET"]);
    let mut client = Client::connect(&proxy);
    client.0.write_all(b"PING\r\nGET k\r\n").unwrap();
    client.expect("+PONG\r\n$-1\r\n");
}

#[test]
fn a_replica_can_replicate_through_the_proxy() {
    let (server, proxy) = start(&[]);
    server.query::<()>(&["CONFIG", "SET", "repl-diskless-sync-delay", "0"]).unwrap();
    server.query::<()>(&["SET", "k", "v"]).unwrap();
    let replica = Server::start(Program::Redis, &[]).unwrap();
    let port = proxy.address().port().to_string();
    replica.query::<()>(&["REPLICAOF", "127.0.0.1", &port]).unwrap();
    expect_value(&replica, "k", "v");
    server.query::<()>(&["SET", "k", "w"]).unwrap();
    expect_value(&replica, "k", "w");
}

#[test]
fn clients_are_disconnected_while_the_server_is_down() {
    let (mut server, proxy) = start(&[]);
    let mut client = Client::connect(&proxy);
    assert_eq!(client.query("PING"), bytes("+PONG\r\n"));
    server.kill();
    assert!(matches!(client.receive(), Received::End | Received::Reset));
    assert_eq!(Client::connect(&proxy).receive(), Received::Reset);
    server.restart().unwrap();
    assert_eq!(Client::connect(&proxy).query("PING"), bytes("+PONG\r\n"));
}

#[test]
fn three_hundred_connections_work_at_once() {
    let (server, proxy) = start(&["delay 1ms..5ms"]);
    let mut clients: Vec<Client> = (0..300).map(|_| Client::connect(&proxy)).collect();
    for client in &mut clients {
        client.send("INCR n");
    }
    for client in &mut clients {
        assert!(matches!(client.receive(), Received::Bytes(_)));
    }
    expect_value(&server, "n", "300");
    assert_eq!(proxy.open_connections(), 300);
}

#[test]
fn dropping_the_proxy_closes_its_connections_and_frees_its_address() {
    let (server, proxy) = start(&[]);
    let mut client = Client::connect(&proxy);
    assert_eq!(client.query("PING"), bytes("+PONG\r\n"));
    let at = proxy.address();
    let taken = Proxy::listen(at, &server, Vec::new(), 0).unwrap_err();
    assert!(matches!(taken, TestServerError::Listen { .. }));
    assert!(taken.to_string().contains("choose another address"), "{taken}");
    drop(proxy);
    assert!(matches!(client.receive(), Received::End | Received::Reset));
    // A process that another test is starting has a copy of the socket until it calls `exec`.
    let mut again = None;
    assert!(eventually(|| {
        again = Proxy::listen(at, &server, Vec::new(), 0).ok();
        again.is_some()
    }));
    assert_eq!(Client::connect(&again.unwrap()).query("PING"), bytes("+PONG\r\n"));
}

#[test]
fn the_server_can_be_reached_over_tcp() {
    let (server, first) = start(&[]);
    let second =
        Proxy::start(Upstream::parse(&first.url()).unwrap(), rules(&["reset SET"])).unwrap();
    let mut client = Client::connect(&second);
    assert_eq!(client.query("INCR n"), bytes(":1\r\n"));
    assert_eq!(client.query("SET k v"), Received::Reset);
    assert!(eventually(|| first.open_connections() == 0));
    assert_eq!(get(&server, "n").as_deref(), Some("1"));
}

#[test]
fn urls_are_parsed_or_rejected() {
    let tcp = |host: &str, port| Upstream::Tcp(host.to_owned(), port);
    for (url, upstream) in [
        ("redis://10.0.0.1", tcp("10.0.0.1", 6379)),
        ("redis://host:7000/", tcp("host", 7000)),
        ("unix:///run/s", Upstream::Unix("/run/s".into())),
    ] {
        assert_eq!(Upstream::parse(url).unwrap(), upstream, "{url}");
    }
    for (url, shown) in
        [("rediss://host", "rediss://host:6379"), ("", ""), ("redis://host:x", "redis://***")]
    {
        let error = Upstream::parse(url).unwrap_err().to_string();
        assert!(
            error.starts_with(&format!("cannot forward to \"{shown}\": write redis://")),
            "{error}"
        );
    }
}

#[test]
fn a_refused_upstream_shows_no_password() {
    for url in ["rediss://:secret@localhost", "redis://localhost?password=secret"] {
        let error = Upstream::parse(url).unwrap_err().to_string();
        assert!(error.contains("localhost") && !error.contains("secret"), "{error}");
    }
}
