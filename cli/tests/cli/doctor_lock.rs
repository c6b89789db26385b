//! `doctor` takes a real lock, and it and `validate --node` connect as the client does.

use std::fs;
use std::path::Path;

use leasehold_test_servers::Replica;
use leasehold_tests::command::leasehold;
use leasehold_tests::relay::Relay;
use leasehold_tests::tls::{TlsServer, sign_certificate};
use leasehold_tests::{Server, done, eventually, ms, programs, servers, urls};

const LOCKED: &str = "Acquired, renewed and released a lock.";

/// Runs the program, and checks its exit code and that it says `text`.
#[track_caller]
fn expect(arguments: &str, code: i32, text: &str) -> String {
    let ended = leasehold(Path::new("."), &arguments.split_whitespace().collect::<Vec<_>>());
    let all = ended.stdout + &ended.stderr;
    let all = all.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(ended.code == code && all.contains(text), "{arguments}: {} {all}", ended.code);
    all
}

#[track_caller]
fn doctor(url: &str, options: &str, code: i32, text: &str) -> String {
    expect(&format!("doctor --for 20ms --node {url} {options}"), code, text)
}

fn run(server: &Server, command: &str) {
    server.query::<()>(&command.split(' ').collect::<Vec<_>>());
}

fn keys(server: &Server) -> u32 {
    server.query(&["DBSIZE"])
}

#[test]
#[ignore = "needs other programs"]
fn the_lock_leaves_no_key_and_changes_no_counter() {
    for program in programs() {
        let server = Server::start_program(program);
        doctor(&server.url(), "", 0, "Fencing tokens would work");
        assert_eq!(keys(&server), 0);
        run(&server, "XADD leasehold:fencing 5-0 a b");
        doctor(&server.url(), "--json", 0, r#""outcome": "passed" }, "fencing_works": true"#);
        assert_eq!(server.query::<u32>(&["XLEN", "leasehold:fencing"]), 1);
        run(&server, "SET leasehold:fencing data");
        doctor(&server.url(), "", 0, "Fencing tokens would NOT work");
    }
}

#[test]
#[ignore = "slow"]
fn each_step_of_the_lock_can_fail() {
    for (step, old, new) in [
        ("acquire", "PX", "UNKNOWN"),
        ("renew", "'PEXPIRE', key", "'UNKNOWN', key"),
        ("release", "call('DEL'", "call('EXISTS'"),
    ] {
        let server = Server::start();
        let relay = Relay::start(&server, move |words| match words[0].as_str() {
            "DELEX" | "DELIFEQ" => words[0] = "UNKNOWN".to_owned(),
            _ => words.iter_mut().for_each(|word| *word = word.replace(old, new)),
        });
        doctor(&relay.url(), "", 5, &format!("the client could not {step} a lock"));
        assert_eq!(keys(&server), u32::from(step == "release"));
    }
}

#[test]
fn the_least_permissions_are_enough() {
    let server = Server::start();
    run(&server, "ACL SETUSER app on >secret ~shop:* +set +get +del +pexpire +eval");
    let url = format!("{}?user=app&pass=secret", server.url());
    assert!(!doctor(&url, "", 3, "NOT CHECKED: whether a lock can be taken").contains("Suitable"));
    doctor(&url, "--prefix other:", 5, "may not access");
    doctor(&url, "--key shop:1", 3, LOCKED);
    doctor(&url, "--prefix shop:", 3, "`ACL SETUSER app +xadd`, and `~leasehold:fencing*`");
    run(&server, "ACL SETUSER app +xadd");
    doctor(&url, "--prefix shop:", 3, "another --internal-prefix");
    doctor(&url, "--prefix shop: --internal-prefix shop:", 3, "Fencing tokens would work");
    run(&server, "ACL SETUSER app +info");
    doctor(&url, "--prefix shop: --internal-prefix shop:", 0, LOCKED);
    doctor(&url, "--internal-prefix=", 2, "prefix is empty");
    // A lock that could not be released is not taken.
    run(&server, "ACL SETUSER app -del");
    doctor(&url, "--prefix shop:", 5, "the user lacks +del: locks cannot be released");
    assert_eq!(keys(&server), 0);
}

#[test]
fn the_database_of_the_url_is_used() {
    let server = Server::start();
    doctor(&format!("{}?db=99", server.url()), "", 5, "SELECT was refused");
}

#[test]
#[ignore = "slow"]
fn replicas_must_confirm_a_lock() {
    let primary = Server::start();
    let replica = done(Replica::start(&primary));
    let url = primary.url();
    doctor(&url, "--replicas 1", 0, LOCKED);
    assert!(!doctor(&url, "--node-timeout 10s", 0, LOCKED).contains("could not wait"));
    done(replica.server().pause());
    doctor(&url, "", 0, "0 of 1 confirmed a lock");
    doctor(&url, "--replicas 1", 5, "could not acquire");
    done(replica.server().resume());
    run(&primary, "ACL SETUSER default -wait");
    doctor(&url, "", 0, "`ACL SETUSER default +wait`");
    doctor(&url, "--replicas 1", 5, "NOPERM");
    assert_eq!(keys(&primary), 0);
}

#[test]
#[ignore = "slow"]
fn the_node_timeout_decides_about_slow_writes() {
    let server = Server::start();
    let relay = Relay::start(&server, |words| {
        if words[0] == "SET" {
            std::thread::sleep(ms(700));
        }
    });
    doctor(&relay.url(), "--timeout 10s", 5, "could not acquire");
    doctor(&relay.url(), "--ttl 1m --node-timeout 10s", 0, LOCKED);
}

#[test]
#[ignore = "slow"]
fn a_sentinel_that_names_a_former_primary_is_passed_over() {
    let [(_primary, port), (former, former_port)] =
        [(); 2].map(|()| Server::start_on_free_port("--port", &[]));
    former.pause();
    let (_sentinels, url) = sentinels_of([former_port, port, port]);
    doctor(&url, "--connect-timeout 6s", 0, LOCKED);
}

/// Starts one Sentinel for each of these ports of a primary, and returns them with their URL.
fn sentinels_of(primaries: [u16; 3]) -> ([Server; 3], String) {
    let mut addresses = Vec::new();
    let sentinels = primaries.map(|primary| {
        let (sentinel, port) = Server::start_on_free_port("--port", &["--sentinel"]);
        run(&sentinel, &format!("SENTINEL MONITOR main 127.0.0.1 {primary} 2"));
        addresses.push(format!("127.0.0.1:{port}"));
        sentinel
    });
    (sentinels, format!("redis+sentinel://{}/main", addresses.join(",")))
}

#[test]
#[ignore = "slow"]
fn most_sentinels_are_needed_however_young_the_server_is() {
    let (primary, port) = Server::start_on_free_port("--port", &[]);
    let ([_first, second, third], url) = sentinels_of([port; 3]);
    // No server is as old as this wait.
    let options = "--max-ttl 1h";
    drop(third);
    doctor(&url, options, 0, LOCKED);
    drop(second);
    doctor(&url, options, 5, "locks need a majority of the Sentinels");
    run(&primary, "ACL SETUSER default -info");
    doctor(&url, options, 5, "locks need a majority of the Sentinels");
    doctor(&url, "--no-restart-guard", 0, LOCKED);
}

#[test]
#[ignore = "slow"]
fn an_announced_address_is_named_and_can_be_mapped() {
    let shards = ["0 99", "100 16383"].map(|slots| {
        let (server, port) = Server::start_on_free_port("--port", &["--cluster-enabled", "yes"]);
        run(&server, &format!("CLUSTER ADDSLOTSRANGE {slots}"));
        (server, port)
    });
    let [(first, port), (second, reachable)] = &shards;
    // This server ends at once, and leaves a closed port.
    let closed = Server::start_on_free_port("--port", &[]).1;
    run(second, &format!("CONFIG SET cluster-announce-port {closed}"));
    run(second, &format!("CLUSTER MEET 127.0.0.1 {port}"));
    for server in [first, second] {
        assert!(eventually(|| server.query::<String>(&["CLUSTER", "INFO"]).contains("state:ok")));
    }
    let url = format!("redis+cluster://127.0.0.1:{port}");
    let announced = format!("announced address 127.0.0.1:{closed}");
    let mapping = format!("--map-address 127.0.0.1:{closed}=127.0.0.1:{reachable}");
    assert!(doctor(&url, "", 5, &announced).contains("--map-address"));
    assert!(!doctor(&url, &mapping, 0, LOCKED).contains("could not be read"));
    assert!(expect(&format!("validate --node {url}"), 4, &announced).contains("--map-address"));
    expect(&format!("validate --node {url} {mapping}"), 0, "PASSED");
    expect(&format!("run --node {url} {mapping} --key a --timeout 30s -- true"), 0, "");
    assert_eq!(keys(first) + keys(second), 0);

    run(second, "CONFIG SET maxmemory 1");
    doctor(&url, &mapping, 5, "OOM");
    let with_password = format!("--map-address redis://:secret@127.0.0.1:{closed}=localhost");
    assert!(!doctor(&url, &with_password, 2, "ANNOUNCED=REACHABLE").contains("secret"));
    expect(&format!("validate {mapping}"), 2, "add --node");
}

#[test]
#[ignore = "slow"]
fn tls_files_are_used() {
    let server = TlsServer::start(true);
    let directory = tempfile::tempdir().unwrap();
    let option = |name: &str, text: String| {
        let path = directory.path().join(name);
        fs::write(&path, text).unwrap();
        format!(" --tls-{name} {}", path.display())
    };
    let (certificate, key) = sign_certificate(&server.authority);
    let authority = option("ca", server.authority.pem());
    let identity = option("cert", certificate.pem()) + &option("key", key.serialize_pem());
    let url = server.url();
    for (command, code) in [("doctor --for 20ms", 5), ("validate", 4)] {
        expect(&format!("{command} --node {url}"), code, "--tls-ca");
        expect(&format!("{command} --node {url} {authority}"), code, "--tls-cert");
        expect(&format!("{command} --node {url} {authority} {identity}"), 0, "");
        expect(&format!("{command} --node {}", url.replace("rediss", "redis")), code, "rediss://");
    }
}

#[test]
#[ignore = "slow"]
fn every_shard_is_judged() {
    let settings = ["--cluster-enabled", "yes", "--repl-diskless-sync-delay", "0"];
    let [(first, port), (second, second_port), (replica, _)] =
        [(); 3].map(|()| Server::start_on_free_port("--port", &settings));
    let says = |server: &Server, command: &[&str], text: &str| {
        assert!(eventually(|| server.query::<String>(command).contains(text)), "{text}");
    };
    run(&first, "CLUSTER ADDSLOTSRANGE 0 99");
    run(&second, "CLUSTER ADDSLOTSRANGE 100 16383");
    for server in [&first, &replica] {
        run(server, &format!("CLUSTER MEET 127.0.0.1 {second_port}"));
    }
    for server in [&first, &second, &replica] {
        says(server, &["CLUSTER", "INFO"], "state:ok");
    }
    let url = format!("redis+cluster://127.0.0.1:{port}");
    for (shard, port) in [(&second, second_port), (&first, port)] {
        run(shard, "CONFIG SET maxmemory 1gb maxmemory-policy allkeys-lru");
        let text =
            doctor(&url, "--no-restart-guard", 5, &format!("shard 127.0.0.1:{port}: evicts locks"));
        assert!(text.contains(" s yes ") && text.contains("every shard: loses locks"), "{text}");
        run(shard, "CONFIG SET maxmemory-policy noeviction");
    }
    run(&first, "CONFIG SET appendonly yes appendfsync always");
    assert!(
        doctor(&url, "--no-restart-guard", 0, "after: crash, power loss").contains("without AOF")
    );
    run(&first, "ACL SETUSER default -time");
    doctor(&url, "", 0, "after: slot move");
    run(&first, "ACL SETUSER default +time");

    run(&replica, &format!("CLUSTER REPLICATE {}", second.query::<String>(&["CLUSTER", "MYID"])));
    says(&second, &["INFO"], "state=online");
    let text = doctor(
        &url,
        "--no-restart-guard",
        0,
        &format!("shard 127.0.0.1:{second_port}: has replicas"),
    );
    assert!(text.contains("after: failover"), "{text}");
    assert!(!doctor(&url, "", 0, "with the restart guard").contains("after: failover"));
    assert_eq!(keys(&first) + keys(&second), 0);
}

#[test]
fn missing_replicas_are_an_error_unless_a_lock_was_acquired() {
    let servers = servers(3);
    run(&servers[0], "ACL SETUSER app on >secret ~job +@all");
    let url = format!("{}?user=app&pass=secret", servers[0].url());
    doctor(&url, "--key job --replicas 1", 5, "error: node 1: reports fewer replicas");
    let _replicas = [1, 2].map(|index| done(Replica::start(&servers[index])));
    let all = urls(&servers).join(" --node ");
    doctor(&all, "--replicas 1", 0, "warning: node 1: reports fewer replicas");
}

#[test]
fn the_advice_for_a_user_with_one_key_works() {
    let server = Server::start();
    run(&server, "ACL SETUSER app on >secret ~job +@all");
    let url = format!("{}?user=app&pass=secret", server.url());
    let advice = "ACL SETUSER app ~job:leasehold-doctor:*";
    doctor(&url, "--key job --json", 3, advice);
    run(&server, advice);
    doctor(&url, "--key job", 0, LOCKED);
}

#[test]
#[ignore = "slow"]
fn a_wait_after_an_eviction_is_named_with_its_length() {
    let server = Server::start_with(&["--maxmemory-policy", "allkeys-lru"]);
    for command in ["SET cached 1", "CONFIG SET maxmemory 1", "CONFIG SET maxmemory 0"] {
        run(&server, command);
    }
    let uptime_s = || done(server.info("server")).get::<i64>("uptime_in_seconds");
    assert!(eventually(|| uptime_s() > Some(11)));
    let text = doctor(&server.url(), "", 0, "may have evicted keys");
    assert!(text.contains("no lock can be acquired for"), "{text}");
}

#[test]
fn without_time_a_failover_is_a_risk() {
    let primary = Server::start();
    run(&primary, "ACL SETUSER default -time");
    doctor(&primary.url(), "--restart-guard", 0, "after: clock step");
    let _replica = done(Replica::start(&primary));
    doctor(&primary.url(), "--no-restart-guard --replicas 1", 0, "after: failover, crash");
}

#[test]
#[ignore = "slow"]
fn five_primaries_with_replicas_are_not_called_independent_servers() {
    let servers = servers(5);
    let all = urls(&servers).join(" --node ");
    doctor(&all, "", 0, "Deployment: 5 independent servers");
    let _replica = done(Replica::start(&servers[4]));
    doctor(&all, "", 0, "Deployment: 5 primaries with replicas (not model-checked)");
}
