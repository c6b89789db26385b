//! `diagnose --node` on Sentinels and clusters that change, and its questions about keys.

use leasehold_tests::{Server, eventually};

use super::{Capture, RELEASE, await_polls, is_monitored, renew_after_release, run, two_shards};
use crate::validate_nodes::on_port;

const QUICK_SYNC: [&str; 4] = ["--repl-diskless-sync-delay", "0", "--hz", "100"];

fn await_text(server: &Server, command: &str, text: &str) {
    let words: Vec<&str> = command.split(' ').collect();
    let reply = || format!("{:?}", server.query::<redis::Value>(&words));
    assert!(eventually(|| reply().contains(text)), "{command}: {}", reply());
}

fn acquire(server: &Server, key: &str, token: &str) -> bool {
    server.query(&["SET", key, &format!("token-of-client-{token}"), "NX", "PX", "600000"])
}

fn release(server: &Server, key: &str, token: &str) {
    server.query::<()>(&["EVAL", RELEASE, "1", key, &format!("token-of-client-{token}")]);
}

/// Makes attempts that are denied, until the capture has sent `PTTL`.
fn deny_until_asked(server: &Server, deny: impl Fn(&str)) {
    let mut attempts = 0;
    assert!(eventually(|| {
        attempts += 1;
        deny(&attempts.to_string());
        await_polls(server);
        server.query::<String>(&["INFO", "commandstats"]).contains("cmdstat_pttl")
    }));
    await_polls(server);
}

/// A primary and its replica under one Sentinel.
struct Group {
    old: Server,
    new: Server,
    new_port: u16,
    sentinel: Server,
    url: String,
}

impl Group {
    fn start() -> Group {
        let (old, old_port) = on_port(&QUICK_SYNC);
        let (new, new_port) = on_port(&["--replicaof", "127.0.0.1", &old_port.to_string()]);
        await_text(&new, "INFO replication", "master_link_status:up");
        let (sentinel, port) = on_port(&["--sentinel"]);
        run(&sentinel, "SENTINEL DEBUG INFO-PERIOD 100 PING-PERIOD 100");
        run(&sentinel, &format!("SENTINEL MONITOR main 127.0.0.1 {old_port} 1"));
        await_text(&sentinel, "SENTINEL REPLICAS main", "\"ok\"");
        let url = format!("redis+sentinel://127.0.0.1:{port}/main");
        Group { old, new, new_port, sentinel, url }
    }

    /// The old primary stays one for some seconds.
    fn fail_over(&self) {
        // A Sentinel gives up if the replica has been slow to answer.
        assert!(eventually(|| {
            let (_, port): (String, u16) =
                self.sentinel.query(&["SENTINEL", "GET-MASTER-ADDR-BY-NAME", "main"]);
            if port != self.new_port {
                drop((*self.sentinel).query::<()>(&["SENTINEL", "FAILOVER", "main"]));
            }
            port == self.new_port
        }));
    }
}

#[test]
#[ignore = "slow"]
fn both_primaries_of_a_planned_failover_are_watched() {
    let group = Group::start();
    let Group { old, new, .. } = &group;
    let capture = Capture::start(&[&group.url], &[old]);
    group.fail_over();
    assert!(eventually(|| is_monitored(new)));
    assert!(acquire(old, "lock:a", "a") && acquire(new, "lock:a", "b"));
    await_polls(old);
    release(old, "lock:a", "a");
    release(new, "lock:a", "b");
    await_polls(old);
    run(old, &format!("REPLICAOF 127.0.0.1 {}", group.new_port));
    assert!(eventually(|| !is_monitored(old)));
    let verdict = capture.interrupt();
    verdict.assert(1, &["two_primaries"], &format!("to 127.0.0.1:{} after", group.new_port));
    assert!(!verdict.output.contains("not watched"), "{}", verdict.output);
}

#[test]
#[ignore = "slow"]
fn a_new_primary_without_headroom_is_left_alone() {
    let group = Group::start();
    run(&group.new, "CONFIG SET maxmemory 4mb");
    let capture = Capture::start(&[&group.url], &[&group.old]);
    group.fail_over();
    // The capture tries it again and again. Each look at the count is a connection, too.
    let connections =
        || group.new.info("stats").unwrap().get::<u64>("total_connections_received").unwrap();
    let mut goal = connections() + 4;
    assert!(eventually(|| {
        goal += 1;
        connections() >= goal
    }));
    assert!(!is_monitored(&group.new));
    capture.interrupt().assert(3, &[], "left until maxmemory");
}

#[test]
#[ignore = "slow"]
fn in_redlock_the_log_of_a_node_moves_to_its_new_primary() {
    let (group, other) = (Group::start(), Server::start());
    let capture = Capture::start(&[&group.url, &other.url()], &[&group.old, &other]);
    group.fail_over();
    assert!(eventually(|| is_monitored(&group.new) && !is_monitored(&group.old)));
    renew_after_release(&group.new, "job");
    let verdict = capture.interrupt();
    verdict.assert(1, &["renewal_after_own_release"], "its log moved there");
    assert_eq!(verdict.saved.matches("lock traffic of").count(), 2);
}

#[test]
fn a_server_that_becomes_a_replica_gets_a_warning() {
    let (server, (_primary, port)) = (Server::start(), on_port(&[]));
    let capture = Capture::of(&server);
    // A capture that ends before its first line saves a log without a record, which `diagnose` refuses.
    await_polls(&server);
    run(&server, &format!("REPLICAOF 127.0.0.1 {port}"));
    assert!(eventually(|| !is_monitored(&server)));
    capture.interrupt().assert(3, &[], "became a replica");
}

#[test]
#[ignore = "slow"]
fn a_cluster_is_followed_from_the_address_of_one_member() {
    let settings = [&["--cluster-enabled", "yes"], &QUICK_SYNC[..]].concat();
    let [(first, port), (second, _), (added, added_port), (replica, _)] =
        [(); 4].map(|()| on_port(&settings));
    let id = |server: &Server| server.query::<String>(&["CLUSTER", "MYID"]);
    run(&first, "CLUSTER ADDSLOTSRANGE 0 8000");
    run(&second, "CLUSTER ADDSLOTSRANGE 8001 16383");
    let all = [&first, &second, &added, &replica];
    for (epoch, server) in (1..).zip(all) {
        run(server, &format!("CLUSTER SET-CONFIG-EPOCH {epoch}"));
    }
    for server in all {
        for port in all.map(|other| other.query::<(String, u16)>(&["CONFIG", "GET", "port"]).1) {
            run(server, &format!("CLUSTER MEET 127.0.0.1 {port}"));
        }
    }
    for server in all {
        all.iter().for_each(|other| await_text(server, "CLUSTER NODES", &id(other)));
    }
    run(&replica, &format!("CLUSTER REPLICATE {}", id(&second)));
    await_text(&replica, "INFO replication", "master_link_status:up");
    all.iter().for_each(|server| await_text(server, "CLUSTER INFO", "state:ok"));
    // `lock:d` belongs to the first shard, and `a` to the second.
    run(&first, "SET lock:d token-of-a-dead-client");

    let capture = Capture::start(&[&format!("redis://127.0.0.1:{port}")], &[&first, &second]);
    renew_after_release(&second, "a");
    deny_until_asked(&first, |token| assert!(!acquire(&first, "lock:d", token)));

    let slot: u16 = first.query(&["CLUSTER", "KEYSLOT", "b"]);
    for server in [&added, &first] {
        run(server, &format!("CLUSTER SETSLOT {slot} NODE {}", id(&added)));
    }
    assert!(eventually(|| is_monitored(&added)));
    renew_after_release(&added, "b");

    run(&replica, "CLUSTER FAILOVER TAKEOVER");
    assert!(eventually(|| is_monitored(&replica) && !is_monitored(&second)));
    renew_after_release(&replica, "{a}2");

    let mut verdict = capture.interrupt();
    verdict.causes.sort();
    let late = "renewal_after_own_release";
    for text in [
        "cluster of 2 shards",
        "1 slot of the cluster moved",
        "a shard failed over",
        &added_port.to_string(),
    ] {
        verdict.assert(1, &["no_ttl", late, late, late], text);
    }
    assert!(
        !verdict.output.contains("not watched") && !verdict.saved.contains("cLuStEr"),
        "{}",
        verdict.output
    );
}

#[test]
fn a_member_that_does_not_name_the_shards_is_captured_alone() {
    let (server, port) = on_port(&["--cluster-enabled", "yes"]);
    run(&server, "ACL SETUSER default -cluster");
    let capture = Capture::start(&[&format!("redis://127.0.0.1:{port}")], &[&server]);
    capture.interrupt().assert(3, &[], "other shards were not captured");
}

#[test]
#[ignore = "slow"]
fn a_lock_that_is_only_polled_is_asked_about() {
    let server = Server::start();
    run(&server, "SET prices~lock 1");
    let capture = Capture::start(&[&server.url()], &[&server]);
    deny_until_asked(&server, |_| assert!(server.query::<bool>(&["EXISTS", "prices~lock"])));
    capture.interrupt().assert(1, &["no_ttl"], "prices~lock");
}

#[test]
#[ignore = "slow"]
fn a_key_that_is_only_denied_is_asked_about_in_its_database() {
    for (rules, causes, text) in
        [("+pttl ~*", &["no_ttl"][..], "lock:report"), ("-pttl", &[], "refused PTTL with NOPERM")]
    {
        let server = Server::start();
        run(
            &server,
            &format!("ACL SETUSER watch on nopass +monitor +info +client +select {rules}"),
        );
        let set = |token: &str, options: &[&str]| {
            let mut client = redis::Client::open(format!("{}?db=3", server.url())).unwrap();
            let token = format!("token-of-client-{token}");
            redis::cmd("SET")
                .arg("lock:report")
                .arg(token)
                .arg(options)
                .query::<bool>(&mut client)
                .unwrap()
        };
        assert!(set("dead", &[]));
        let capture =
            Capture::start(&[&format!("{}?user=watch&pass=any", server.url())], &[&server]);
        deny_until_asked(&server, |token| assert!(!set(token, &["NX", "PX", "1000"])));
        let verdict = capture.interrupt();
        verdict.assert(if causes.is_empty() { 3 } else { 1 }, causes, text);
        assert_eq!(has_found_no_ttl(&verdict.saved), !causes.is_empty(), "{}", verdict.saved);
    }
}

#[test]
#[ignore = "slow"]
fn a_question_follows_its_key_to_another_shard() {
    let [(first, port), (second, second_port)] = two_shards();
    let id = |server: &Server| server.query::<String>(&["CLUSTER", "MYID"]);
    run(&first, "SET lock:d token-of-a-dead-client");
    let slot: u16 = first.query(&["CLUSTER", "KEYSLOT", "lock:d"]);
    run(&second, &format!("CLUSTER SETSLOT {slot} IMPORTING {}", id(&first)));
    run(&first, &format!("CLUSTER SETSLOT {slot} MIGRATING {}", id(&second)));
    let url = format!("redis+cluster://127.0.0.1:{port}");
    let capture = Capture::start(&[&url], &[&first, &second]);
    // In one write, so that the key has left before the capture can ask.
    let mut commands = redis::pipe();
    for token in ["token-of-client-a", "token-of-client-b"] {
        commands.cmd("SET").arg(&["lock:d", token, "NX", "PX", "1000"]);
    }
    commands.cmd("MIGRATE").arg("127.0.0.1").arg(second_port).arg(&["lock:d", "0", "10000"]);
    commands.exec(&mut redis::Client::open(first.url()).unwrap()).unwrap();
    await_text(&second, "INFO commandstats", "cmdstat_pttl");
    await_polls(&second);
    let saved = capture.interrupt().saved;
    assert!(has_found_no_ttl(&saved), "{saved}");
}

/// Whether saved logs say that a key `lock:…` has no TTL.
fn has_found_no_ttl(saved: &str) -> bool {
    saved.lines().any(|line| line.contains(r#""FOUND" "lock:"#) && line.ends_with(r#" "-1""#))
}
