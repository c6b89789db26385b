//! Clients use the servers, cause faults with `FAKE`, and read the report.
#![allow(clippy::unwrap_used, clippy::panic, reason = "these are tests")]

use std::net::SocketAddr;
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use leasehold_fake::Servers;
use redis::{Connection, RedisResult};
use serde_json::{Value, json};

const ACQUIRE: &str = "return redis.call('set', KEYS[1], ARGV[1], 'nx', 'px', ARGV[2])";
const EXTEND: &str = "if redis.call('get', KEYS[1]) == ARGV[1] then
    return redis.call('pexpire', KEYS[1], ARGV[2]) end";
const EXTEND_OR_SET: &str = "if redis.call('get', KEYS[1]) == ARGV[1] then
    return redis.call('pexpire', KEYS[1], ARGV[2]) end
    return redis.call('set', KEYS[1], ARGV[1], 'nx', 'px', ARGV[2])";
const RELEASE: &str = "if redis.call('get', KEYS[1]) == ARGV[1] then
    return redis.call('del', KEYS[1]) end";

/// A connection to each of some servers, which run until the end of the tests.
struct Nodes {
    addresses: Vec<SocketAddr>,
    clients: Vec<Connection>,
}

fn connect(address: &SocketAddr) -> RedisResult<Connection> {
    redis::Client::open(format!("redis://{address}"))?.get_connection()
}

impl Nodes {
    fn start(count: usize) -> Nodes {
        let (sender, receiver) = mpsc::channel();
        thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            runtime.unwrap().block_on(async {
                let addresses = vec![SocketAddr::from(([127, 0, 0, 1], 0)); count];
                let servers = Servers::start(&addresses, 7).await.unwrap();
                sender.send(servers.addresses().to_vec()).unwrap();
                std::future::pending::<()>().await;
            });
        });
        let addresses = receiver.recv().unwrap();
        let clients = addresses.iter().map(|address| connect(address).unwrap()).collect();
        Nodes { addresses, clients }
    }

    fn reconnect(&mut self, node: usize) {
        self.clients[node] = connect(&self.addresses[node]).unwrap();
    }

    fn ask(&mut self, node: usize, command: &str) -> RedisResult<Option<String>> {
        let mut words = command.split(' ');
        let mut command = redis::cmd(words.next().unwrap());
        words.for_each(|word| {
            command.arg(word);
        });
        command.query(&mut self.clients[node])
    }

    /// Asks one node after the other, as slowly as a busy machine may. A token then needs eight characters: a shorter
    /// one may be the constant value of several clients, and only joins a round that is quick.
    fn ask_all(&mut self, command: &str) {
        for node in 0..self.clients.len() {
            self.ask(node, command).unwrap();
            thread::sleep(Duration::from_millis(60));
        }
    }

    /// Runs a script on the first node.
    fn eval(&mut self, script: &str, token: &str) {
        let mut command = redis::cmd("EVAL");
        command.arg(script).arg(1).arg("lock").arg(token).arg(5_000);
        command.exec(&mut self.clients[0]).unwrap();
    }

    fn report(&mut self) -> Value {
        serde_json::from_str(&self.ask(0, "FAKE REPORT").unwrap().unwrap()).unwrap()
    }
}

#[test]
fn faults_have_the_names_of_the_other_commands() {
    let mut nodes = Nodes::start(2);
    for (fault, keeps_key) in
        [("CRASH 1", true), ("amnesia 1", false), ("JUMP 2h 0", true), ("JUMP 2h", false)]
    {
        nodes.ask(1, "SET lock a PX 3600000").unwrap();
        nodes.ask(0, &format!("FAKE {fault}")).unwrap();
        assert_eq!(nodes.ask(1, "PING").is_ok(), fault.starts_with("JUMP"), "{fault}");
        nodes.reconnect(1);
        assert_eq!(nodes.ask(1, "GET lock").unwrap().is_some(), keeps_key, "{fault}");
    }
}

#[test]
fn a_majority_that_forgets_a_lock_gives_it_to_another_client() {
    let mut nodes = Nodes::start(3);
    nodes.ask_all("SET lock holder-a NX PX 5000");
    for node in [1, 2] {
        nodes.ask(0, &format!("FAKE RESTART {node} EMPTY")).unwrap();
        let dropped = nodes.ask(node, "PING").unwrap_err();
        assert!(dropped.is_connection_dropped(), "{dropped}");
        nodes.reconnect(node);
        assert_eq!(nodes.report()["overlaps"], json!([]));
        nodes.ask(node, "SET lock holder-b NX PX 5000").unwrap();
    }
    let report = nodes.report();
    let overlap = &report["overlaps"][0];
    let names = [&overlap["holder"], &overlap["other"], &overlap["fault"]];
    assert_eq!(names, ["holder-a", "holder-b", "FAKE RESTART 2 EMPTY"]);
    let lasts_ms = overlap["until_ms"].as_f64().unwrap() - overlap["from_ms"].as_f64().unwrap();
    assert!((1.0..5_000.0).contains(&lasts_ms), "{report}");
    let left = |index: usize| {
        (&report["keys_left"][index]["holder"], &report["keys_left"][index]["nodes"])
    };
    assert_eq!(
        [left(0), left(1)],
        [(&json!("holder-a"), &json!([0])), (&json!("holder-b"), &json!([1, 2]))]
    );
}

#[test]
fn a_released_or_expired_lock_is_free() {
    let mut nodes = Nodes::start(3);
    nodes.ask_all("SET lock holder-a NX PX 5000");
    nodes.eval(EXTEND, "holder-a");
    nodes.eval(RELEASE, "holder-a");
    nodes.ask(1, "DEL lock").unwrap();
    nodes.ask(0, "SET lock holder-b NX PX 50").unwrap();
    nodes.ask(1, "SET lock holder-b NX PX 50").unwrap();
    nodes.ask(2, "SET lock holder-b NX PX 50").unwrap();
    thread::sleep(Duration::from_millis(60));
    nodes.ask_all("SET lock holder-c NX PX 5000");
    let report = nodes.report();
    assert_eq!(report["overlaps"], json!([]));
    let lease = |index: usize| {
        let lease = &report["leases"][index];
        (
            lease["holder"].as_str().unwrap(),
            lease["end"].as_str().unwrap(),
            lease["renewals"].as_u64(),
        )
    };
    let expected = [
        ("holder-a", "released", Some(1)),
        ("holder-b", "expired", Some(0)),
        ("holder-c", "held", Some(0)),
    ];
    assert_eq!([0, 1, 2].map(lease), expected);
}

#[test]
fn a_renewal_after_the_release_is_found() {
    let mut nodes = Nodes::start(1);
    for (token, extend, stores_key) in [("a", EXTEND, false), ("b", EXTEND_OR_SET, true)] {
        for script in [ACQUIRE, extend, RELEASE, extend] {
            nodes.eval(script, token);
        }
        let late = &nodes.report()["late_renewals"];
        let last = late.as_array().unwrap().last().unwrap();
        assert_eq!([&last["holder"], &last["stores_key"]], [&json!(token), &json!(stores_key)]);
    }
    assert_eq!(nodes.report()["keys_left"][0]["is_released"], true);
}

#[test]
fn a_token_may_be_used_again() {
    let mut nodes = Nodes::start(1);
    for script in [ACQUIRE, EXTEND, RELEASE, ACQUIRE, EXTEND, ACQUIRE, RELEASE] {
        nodes.eval(script, "worker-1");
    }
    let report = nodes.report();
    assert_eq!((&report["late_renewals"], &report["overlaps"]), (&json!([]), &json!([])));
    assert_eq!(report["leases"].as_array().unwrap().len(), 2);
}

#[test]
fn only_keys_with_a_token_are_locks() {
    let mut nodes = Nodes::start(1);
    for command in ["SET cache value PX 5000", "INCR counter", "HSET user name a", "SET lock a NX"]
    {
        nodes.ask(0, command).unwrap();
    }
    let report = nodes.report();
    let leases: Vec<&Value> = report["leases"].as_array().unwrap().iter().collect();
    assert_eq!((leases.len(), &leases[0]["lock"]), (1, &json!("lock")));
    assert_eq!(report["keys_left"][0]["ttl_ms"], Value::Null);
}

#[test]
fn clocks_can_be_moved() {
    let mut nodes = Nodes::start(2);
    nodes.ask_all("SET lock holder-a NX PX 5000");
    nodes.ask(0, "FAKE JUMP 10s 1").unwrap();
    assert_eq!(nodes.ask(1, "GET lock"), Ok(None));
    assert_eq!(nodes.ask(0, "GET lock"), Ok(Some("holder-a".to_owned())));
    nodes.ask(0, "fake jump -10s").unwrap();
    let ttl_ms: u64 = nodes.ask(0, "PTTL lock").unwrap().unwrap().parse().unwrap();
    assert!((14_000..=15_000).contains(&ttl_ms), "{ttl_ms}");
}

#[test]
#[expect(clippy::disallowed_methods, reason = "a stop lasts a real time")]
fn a_stopped_server_keeps_its_keys() {
    let mut nodes = Nodes::start(2);
    nodes.ask(1, "SET lock a NX").unwrap();
    nodes.ask(0, "FAKE STOP 1").unwrap();
    assert!(nodes.ask(1, "PING").unwrap_err().is_connection_dropped());
    assert!(connect(&nodes.addresses[1]).is_err());
    nodes.ask(0, "FAKE RESTART 1").unwrap();
    nodes.reconnect(1);
    assert_eq!(nodes.ask(1, "GET lock"), Ok(Some("a".to_owned())));
    // A client can stop its own server, and still gets the reply.
    let (began, stop) = (Instant::now(), Duration::from_millis(200));
    nodes.ask(1, "FAKE STOP 1 200ms").unwrap();
    while connect(&nodes.addresses[1]).is_err() {
        assert!(began.elapsed() < 100 * stop, "the server stays down");
        thread::sleep(stop / 20);
    }
    assert!(began.elapsed() >= stop);
}

#[test]
fn after_a_failover_old_connections_are_read_only() {
    let mut nodes = Nodes::start(1);
    nodes.ask(0, "SET lock a NX").unwrap();
    nodes.ask(0, "FAKE FAILOVER 0").unwrap();
    assert_eq!(nodes.ask(0, "GET lock"), Ok(Some("a".to_owned())));
    let error = nodes.ask(0, "DEL lock").unwrap_err();
    assert_eq!(error.code(), Some("READONLY"));
    nodes.reconnect(0);
    assert_eq!(nodes.ask(0, "GET lock"), Ok(None));
}

#[test]
fn errors_say_what_is_wrong() {
    let mut nodes = Nodes::start(2);
    for (command, problem) in [
        ("FAKE", "unknown subcommand or wrong number of arguments for ''. Try FAKE HELP."),
        ("FAKE PANIC", "wrong number of arguments for 'PANIC'. Try FAKE HELP."),
        ("FAKE STOP", "wrong number of arguments for 'STOP'. Try FAKE HELP."),
        ("FAKE STOP 2", "there is no node '2'; the nodes are 0 to 1"),
        ("FAKE JUMP 10", "'10' is not a time such as 500ms, 10s or 1m"),
        ("FAKE JUMP 100years", "'100years' is more than 35 years"),
        ("PANIC", "unknown command 'PANIC'"),
    ] {
        let error = nodes.ask(0, command).unwrap_err().to_string();
        assert!(error.contains(problem), "{command}: {error}");
    }
}
