//! `leasehold doctor` on real Redis servers.

use std::process::{Command, Output, Stdio};

use leasehold_test_servers::Replica;
use leasehold_tests::proxy::Proxy;
use leasehold_tests::{Program, Server, binary, eventually, is_installed, servers, urls};
use serde_json::{Value, json};

/// Runs `doctor` on `urls`, for 300 ms unless `options` contain another time.
fn doctor(urls: &[String], options: &[&str]) -> (i32, String, String) {
    let mut doctor = Command::new(binary());
    doctor.arg("doctor").args(options);
    if !options.contains(&"--for") {
        doctor.args(["--for", "300ms"]);
    }
    for url in urls {
        doctor.args(["--node", url]);
    }
    let Output { status, stdout, stderr } = doctor.output().unwrap();
    let (stdout, stderr) = (String::from_utf8(stdout).unwrap(), String::from_utf8(stderr).unwrap());
    for line in stdout.lines().filter(|_| !options.contains(&"--json")) {
        assert!(line.chars().count() <= 100, "{line}");
        assert!(!line.contains('\u{1b}'), "colour without a terminal: {line}");
    }
    (status.code().unwrap(), stdout, stderr)
}

fn diagnose(urls: &[String], options: &[&str]) -> (i32, Value) {
    let options: Vec<&str> = options.iter().copied().chain(["--json"]).collect();
    let (code, stdout, stderr) = doctor(urls, &options);
    assert_eq!(stderr, "");
    (code, serde_json::from_str(&stdout).unwrap())
}

/// The findings of a level: the name of the check and the numbers of the nodes.
fn findings(report: &Value, level: &str) -> Vec<(String, Vec<u64>)> {
    let findings = report["findings"].as_array().unwrap().iter();
    let numbers =
        |nodes: &Value| nodes.as_array().unwrap().iter().flat_map(Value::as_u64).collect();
    let finding = |it: &Value| (it["check"].as_str().unwrap().to_owned(), numbers(&it["nodes"]));
    findings.filter(|it| it["level"] == level).map(finding).collect()
}

fn finding(check: &str, nodes: &[u64]) -> Vec<(String, Vec<u64>)> {
    vec![(check.to_owned(), nodes.to_vec())]
}

fn set(server: &Server, name: &str, value: &str) {
    server.query::<()>(&["CONFIG", "SET", name, value]);
}

/// Configures a server to persist every write before it acknowledges it.
fn persist_all(server: &Server) {
    set(server, "appendfsync", "always");
    set(server, "appendonly", "yes");
}

#[test]
fn healthy_servers_are_suitable() {
    let servers = servers(3);
    servers.iter().for_each(persist_all);
    let (code, stdout, stderr) = doctor(&urls(&servers), &["--no-restart-guard", "--for", "2s"]);
    assert_eq!((code, stderr.as_str()), (0, ""), "{stdout}");
    let findings = stdout.lines().skip_while(|line| !line.starts_with('└')).skip(1);
    assert!(
        findings.eq([
            "Acquired, renewed and released a lock. Fencing tokens would work.",
            "Deployment: 3 independent servers, without the restart guard.",
            "Two clients can hold a lock after: clock step.",
            "What would help most: let the time service slew the servers' clocks, never step them.",
            "Suitable for locks.",
        ]),
        "{stdout}"
    );
    for url in urls(&servers) {
        assert!(stdout.contains(&url), "{stdout}");
    }
    // No key is left on the servers.
    for server in &servers {
        assert_eq!(server.query::<u32>(&["DBSIZE"]), 0);
    }
}

#[test]
#[ignore = "slow"]
fn servers_without_persistence_need_the_restart_guard() {
    let servers = servers(3);
    let (code, guarded) = diagnose(&urls(&servers), &[]);
    assert_eq!(code, 0, "{guarded}");
    assert!(findings(&guarded, "note").contains(&finding("persistence", &[1, 2, 3])[0]));
    assert_eq!(guarded["suitable"], true);
    assert_eq!(guarded["deployment"]["unsafe_after"], json!(["clock step"]));
    let (code, alone) = diagnose(&urls(&servers), &["--no-restart-guard"]);
    assert_eq!(code, 5, "{alone}");
    assert_eq!(findings(&alone, "error"), finding("persistence", &[1, 2, 3]));
    assert_eq!(alone["suitable"], false);
    // With two servers, too, the restart guard is on by default.
    let two = &urls(&servers)[..2];
    assert_eq!((diagnose(two, &["--no-restart-guard"]).0, diagnose(two, &[]).0), (5, 0));
    // For a single server this is only a warning.
    let (code, one) = diagnose(&two[..1], &["--no-restart-guard"]);
    assert_eq!((code, findings(&one, "warning")), (0, finding("persistence", &[1])));
}

#[test]
#[ignore = "slow"]
fn servers_that_have_just_started_are_reported_with_the_wait() {
    let servers = servers(3);
    let (code, report) = diagnose(&urls(&servers), &[]);
    assert_eq!(code, 0);
    let wait_s = report["leases_can_start_in_s"].as_u64().unwrap();
    assert!((1..=31).contains(&wait_s), "{wait_s}");
    let uptime = finding("uptime", &[1, 2, 3]);
    assert!(findings(&report, "note").contains(&uptime[0]), "{report}");
    let (_, text, _) = doctor(&urls(&servers), &["--max-ttl", "1h"]);
    assert!(text.contains("nodes 1, 2, 3: started less than 3600s ago; leases can start in 3"));
    // Without the restart guard, clients do not wait.
    let (_, report) = diagnose(&urls(&servers), &["--no-restart-guard"]);
    assert!(findings(&report, "note").iter().all(|it| it.0 != "uptime"), "{report}");
    assert!(report["leases_can_start_in_s"].is_null());
}

#[test]
fn servers_that_evict_locks_need_the_restart_guard() {
    let servers = servers(3);
    for (server, policy) in servers.iter().zip(["allkeys-lru", "volatile-ttl", "allkeys-random"]) {
        set(server, "maxmemory", "100mb");
        set(server, "maxmemory-policy", policy);
    }
    set(&servers[2], "maxmemory", "0");
    let (code, text, _) = doctor(&urls(&servers), &["--no-restart-guard"]);
    assert_eq!(code, 5);
    assert!(text.contains("CONFIG SET maxmemory-policy noeviction"), "{text}");
    assert!(text.contains("NOT suitable for locks."), "{text}");
    let (_, report) = diagnose(&urls(&servers), &[]);
    let warnings = [finding("eviction", &[1]), finding("eviction", &[2])].concat();
    assert_eq!(findings(&report, "warning"), warnings);
    // Without maxmemory nothing is evicted, so the policy is only a note.
    assert!(findings(&report, "note").contains(&finding("eviction", &[3])[0]));
}

#[test]
fn two_urls_of_one_server_are_not_suitable() {
    let servers = servers(2);
    let other_name = Proxy::start(&servers[0]);
    let named = [servers[0].url(), servers[1].url(), other_name.url()];
    let (code, report) = diagnose(&named, &[]);
    assert_eq!(code, 5);
    assert_eq!(findings(&report, "error"), finding("distinct", &[1, 3]));
    let (code, text, _) = doctor(&[named[1].clone(), named[1].clone()], &[]);
    assert_eq!(code, 5);
    assert!(text.contains("nodes 1, 2: one server"), "{text}");
}

#[test]
fn a_replica_is_not_suitable_and_its_primary_is_named() {
    let servers = servers(3);
    set(&servers[0], "repl-diskless-sync-delay", "0");
    let primary = Proxy::start(&servers[0]);
    let port = primary.url().rsplit_once(':').unwrap().1.to_owned();
    servers[2].query::<()>(&["REPLICAOF", "127.0.0.1", &port]);
    let is_synchronised = || {
        let info: String = servers[2].query(&["INFO", "replication"]);
        info.contains("master_link_status:up")
    };
    assert!(eventually(is_synchronised));
    // The replica knows its primary by another address; their replication id is the same.
    let (code, report) = diagnose(&urls(&servers), &[]);
    assert_eq!(code, 5);
    assert_eq!(findings(&report, "error"), finding("replication", &[3]));
    let text = report["findings"][0]["text"].as_str().unwrap();
    assert!(text.contains(&servers[0].url()) && text.contains("also a node"), "{text}");
    // The primary is not one of the nodes.
    let (code, text, _) = doctor(&urls(&servers[1..]), &[]);
    assert_eq!(code, 5);
    assert!(text.contains(&format!("is a replica of 127.0.0.1:{port}")), "{text}");
}

#[test]
#[ignore = "slow"]
fn unguarded_clients_should_wait_for_the_replicas_of_a_primary() {
    let primary = Server::start();
    let _replica = Replica::start(&primary).unwrap();
    let is_connected = || primary.query::<String>(&["INFO", "replication"]).contains("slaves:1");
    assert!(eventually(is_connected));
    let (code, report) = diagnose(&[primary.url()], &["--no-restart-guard"]);
    assert_eq!(code, 0, "{report}");
    let deployment = &report["deployment"];
    assert_eq!(deployment["topology"], "one address with replicas behind it");
    assert_eq!(
        deployment["unsafe_after"],
        json!(["failover", "crash", "power loss", "clock step"])
    );
    assert!(deployment["improvement"].as_str().unwrap().contains("`Builder::replicas(1)`"));
    let (_, followed) = diagnose(&[primary.url()], &["--no-restart-guard", "--replicas", "1"]);
    assert_eq!(findings(&followed, "warning"), finding("persistence", &[1]));
    let deployment = &followed["deployment"];
    assert_eq!(deployment["topology"], "primary, clients wait for all replicas");
    // The primary may restart without its locks before a replica takes over.
    assert_eq!(
        deployment["unsafe_after"],
        json!(["failover", "crash", "power loss", "clock step"])
    );
    // A failover stays a risk because this replica has no TCP port, so its clock is unknown.
    assert!(clock_offsets(&followed)[0].contains("could not be read"), "{followed}");
    let (_, text, _) = doctor(&[primary.url()], &["--replicas", "2"]);
    assert!(text.contains("fewer replicas (1) than clients wait for (2)"), "{text}");
}

#[test]
fn a_failover_of_one_node_among_three_is_not_safe() {
    let servers = servers(3);
    let _replica = Replica::start(&servers[1]).unwrap();
    let (_, report) = diagnose(&urls(&servers), &[]);
    assert_eq!(report["deployment"]["unsafe_after"], json!(["planned failover", "clock step"]));
    let (_, text, _) = doctor(&urls(&servers), &[]);
    assert!(text.trim_end().ends_with("Locks work, but can have TWO HOLDERS."), "{text}");
    assert!(report["deployment"]["improvement"].as_str().unwrap().contains("Sentinel or Cluster"));
}

fn clock_offsets(report: &Value) -> Vec<&str> {
    let findings = report["findings"].as_array().unwrap().iter();
    findings.filter(|it| it["check"] == "clock-offset").flat_map(|it| it["text"].as_str()).collect()
}

/// Starts a server on a TCP port, with a running clock that shows the time of `like`.
fn start_with_time_of(like: &Server, settings: &[&str]) -> (Server, String) {
    let port = Server::start_on_free_port("--port", settings).1.to_string();
    let server = Server::start_with_clock(Program::Redis, &[&["--port", &port], settings].concat());
    let (seconds, micros): (i64, i64) = like.query(&["TIME"]);
    server.clock().set(seconds * 1_000_000 + micros).unwrap();
    server.clock().run(0).unwrap();
    (server, port)
}

/// The drift allowance is 6 s, so delays in a test do not matter.
const LONG_TTL: [&str; 5] = ["--ttl", "10m", "--max-ttl", "10m", "--restart-guard"];

#[test]
#[ignore = "slow"]
fn a_replica_whose_clock_is_ahead_is_named() {
    let (primary, port) =
        Server::start_on_free_port("--port", &["--repl-diskless-sync-delay", "0"]);
    let (replica, replica_port) = start_with_time_of(&primary, &[]);
    replica.query::<()>(&["REPLICAOF", "127.0.0.1", &port.to_string()]);
    assert!(eventually(|| replica.query::<String>(&["INFO"]).contains("master_link_status:up")));
    for server in [&primary, &replica] {
        set(server, "requirepass", "secret");
    }
    let url = [format!("redis://:secret@127.0.0.1:{port}")];
    let check = || diagnose(&url, &[&LONG_TTL[..], &["--replicas", "1"]].concat()).1;
    let report = check();
    assert!(clock_offsets(&report).is_empty(), "{report}");
    assert_eq!(report["deployment"]["unsafe_after"], json!(["clock step"]));
    // A primary that is ahead is a replica that is ahead after the next failover.
    for (step_s, ahead) in [
        (20, format!("the clock of replica 127.0.0.1:{replica_port} is ")),
        (-40, format!("the clock of primary 127.0.0.1:{port} is ")),
    ] {
        replica.clock().step(step_s * 1_000_000).unwrap();
        let report = check();
        assert!(matches!(clock_offsets(&report)[..], [it] if it.starts_with(&ahead)), "{report}");
        assert_eq!(report["deployment"]["unsafe_after"], json!(["clock step"]));
        let options = ["--ttl", "10m", "--replicas", "1", "--no-restart-guard"];
        assert_eq!(diagnose(&url, &options).1["deployment"]["unsafe_after"][0], "failover");
    }
}

#[test]
#[ignore = "slow"]
fn another_server_at_the_address_of_a_replica_is_not_taken_for_it() {
    let (primary, port) = Server::start_on_free_port("--port", &[]);
    let (_other, other_port) = Server::start_on_free_port("--port", &[]);
    let replica = Server::start_with(&["--replica-announce-port", &other_port.to_string()]);
    replica.query::<()>(&["REPLICAOF", "127.0.0.1", &port.to_string()]);
    assert!(eventually(|| primary.query::<String>(&["INFO"]).contains("slave0:")));
    let (_, report) = diagnose(&[primary.url()], &[]);
    assert!(
        matches!(clock_offsets(&report)[..], [it] if it.contains("another server")),
        "{report}"
    );
}

#[test]
#[ignore = "slow"]
fn a_shard_whose_clock_is_ahead_is_named() {
    let cluster = ["--cluster-enabled", "yes"];
    let (first, port) = Server::start_on_free_port("--port", &cluster);
    let (second, second_port) = start_with_time_of(&first, &cluster);
    second.clock().step(20_000_000).unwrap();
    first.query::<()>(&["CLUSTER", "ADDSLOTSRANGE", "0", "16383"]);
    first.query::<()>(&["CLUSTER", "MEET", "127.0.0.1", &second_port]);
    let id: String = second.query(&["CLUSTER", "MYID"]);
    let says = |command, text: &str| first.query::<String>(&["CLUSTER", command]).contains(text);
    assert!(eventually(|| says("NODES", &id) && says("INFO", "cluster_state:ok")));
    let (_, report) = diagnose(&[format!("redis+cluster://127.0.0.1:{port}")], &LONG_TTL);
    let ahead = format!("the clock of primary 127.0.0.1:{second_port} is ");
    assert!(matches!(clock_offsets(&report)[..], [it] if it.starts_with(&ahead)), "{report}");
    assert_eq!(report["deployment"]["unsafe_after"], json!(["slot move", "clock step"]));
}

#[test]
#[ignore = "slow"]
fn a_power_loss_is_not_safe_if_fsync_is_suspended() {
    let servers = servers(3);
    servers.iter().for_each(persist_all);
    set(&servers[0], "no-appendfsync-on-rewrite", "yes");
    for count in [1, 3] {
        let deployment =
            |guard| diagnose(&urls(&servers[..count]), &[guard]).1["deployment"].take();
        let unguarded = deployment("--no-restart-guard");
        assert_eq!(unguarded["unsafe_after"], json!(["power loss", "clock step"]));
        assert_eq!(deployment("--restart-guard")["unsafe_after"], json!(["clock step"]));
    }
}

#[test]
fn the_protocol_in_a_url_causes_no_warning() {
    let server = Server::start();
    let (code, text, _) = doctor(&[format!("{}?protocol=resp3", server.url())], &[]);
    assert!(code == 0 && !text.contains("lacks"), "{text}");
}

#[test]
fn a_server_without_config_is_suitable() {
    let server = Server::start_with(&["--rename-command", "CONFIG", "HIDDEN"]);
    let (code, report) = diagnose(&[server.url()], &[]);
    assert_eq!(code, 0, "{report}");
    assert!(findings(&report, "note").contains(&finding("refused", &[1])[0]), "{report}");
}

#[test]
fn servers_that_do_not_answer_are_not_suitable() {
    let mut servers = servers(3);
    servers[0].kill();
    servers[1].pause();
    let (code, report) = diagnose(&urls(&servers), &["--timeout", "300ms"]);
    assert_eq!(code, 5);
    let errors = [finding("reachable", &[1]), finding("reachable", &[2])].concat();
    assert_eq!(findings(&report, "error"), errors);
    let error = |at: usize| report["nodes"][at]["error"].as_str().unwrap_or_default().to_owned();
    assert!(error(0).contains("refused"), "{}", error(0));
    assert_eq!(error(1), "no answer within 300ms");
    assert!(report["nodes"][2]["error"].is_null());
    assert!(report["leases_can_start_in_s"].is_null(), "one of three is not a majority");
}

#[test]
fn a_server_that_stops_answering_is_not_suitable() {
    let server = Server::start();
    let mut doctor = Command::new(binary());
    doctor.args(["doctor", "--for", "60s", "--timeout", "300ms", "--node", &server.url()]);
    let doctor = doctor.stdout(Stdio::piped()).spawn().unwrap();
    let is_sampling = || {
        let calls: String = server.query(&["INFO", "commandstats"]);
        calls.contains("cmdstat_time:") && !calls.contains("cmdstat_time:calls=1,")
    };
    assert!(eventually(is_sampling));
    server.pause();
    let output = doctor.wait_with_output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    assert_eq!(output.status.code(), Some(5), "{text}");
    assert!(text.contains("stopped answering after"), "{text}");
}

/// Checks a server as a user with these rules. Returns the exit code, and the errors and warnings about
/// permissions.
fn grant(server: &Server, rules: &str, options: &[&str]) -> (i32, Vec<String>, Vec<String>) {
    let command = format!("ACL SETUSER joe reset on >secret {rules}");
    server.query::<()>(&command.split(' ').collect::<Vec<_>>());
    let (code, report) = diagnose(&[format!("{}?user=joe&pass=secret", server.url())], options);
    let permissions = |level| -> Vec<String> {
        let of = |it: &&Value| it["check"] == "permissions" && it["level"] == level;
        let all = report["findings"].as_array().unwrap();
        all.iter().filter(of).map(|it| it["text"].as_str().unwrap().to_owned()).collect()
    };
    (code, permissions("error"), permissions("warning"))
}

#[test]
#[ignore = "needs other programs"]
fn only_valkey_needs_no_permission_for_scripts() {
    if is_installed(Program::Valkey9_1) {
        let server = Server::start_program(Program::Valkey9_1);
        let (code, errors, warned) = grant(&server, "~* +@all -@scripting", &[]);
        assert_eq!((code, errors.len(), warned.len()), (0, 0, 1), "{errors:?} {warned:?}");
        assert!(
            warned[0].contains("leases are lost while the server's memory is full"),
            "{warned:?}"
        );
        let (code, errors, _) = grant(&server, "~* +@all -@scripting -delifeq", &[]);
        assert!(code == 5 && errors[0].contains("the user lacks +delifeq: "), "{errors:?}");
    }
    if is_installed(Program::Redis8_6) {
        let server = Server::start_program(Program::Redis8_6);
        let (code, errors, _) = grant(&server, "~* +@all -@scripting", &[]);
        assert!(code == 5 && errors[0].contains("+eval: leases cannot be renewed"), "{errors:?}");
    }
}

#[test]
#[ignore = "slow"]
fn missing_permissions_are_found() {
    let server = Server::start();
    persist_all(&server);
    let grant = |rules: &str, options: &[&str]| grant(&server, rules, options);
    let (code, errors, warned) = grant("~* +@all", &[]);
    assert_eq!((code, errors.len(), warned.len()), (0, 0, 0));
    let (code, errors, warned) = grant("~* +@all -client|kill", &[]);
    assert_eq!((code, errors.len(), warned.len()), (0, 0, 1));
    assert!(warned[0].contains("a late command may set a released key again"), "{warned:?}");
    let (code, errors, warned) = grant("~* +@all -info", &["--restart-guard"]);
    assert_eq!((code, errors.len(), warned.len()), (0, 0, 1));
    assert!(warned[0].contains("the restart guard counts the uptime from"), "{warned:?}");
    let (code, errors, _) = grant("~* +@all -eval", &[]);
    assert_eq!((code, errors.len()), (5, 1));
    assert!(errors[0].contains("the user lacks +eval: "), "{errors:?}");
    let (code, errors, _) = grant("~* +@all -set -pexpire", &[]);
    assert_eq!(code, 5);
    assert!(errors.len() == 1 && errors[0].contains("lacks +set +pexpire: "), "{errors:?}");
    // A selector permits `DEL` for other keys than that of the lock.
    let (code, errors, _) = grant("~* +@all -del (+del ~other)", &["--key", "lock:1"]);
    assert!(code == 5 && errors[0].contains("refuses DEL"), "{errors:?}");
    // The user may only access some keys. --key tells whether the lock's key is one of them.
    let (code, errors, warned) = grant("~lock:* +@all", &[]);
    assert_eq!((code, errors.len()), (3, 0), "{warned:?}");
    assert!(warned.iter().any(|text| text.contains("key")), "{warned:?}");
    let (code, _, warned) = grant("~lock:* +@all", &["--key", "lock:1"]);
    assert_eq!((code, warned.len()), (0, 0), "{warned:?}");
    let (code, errors, _) = grant("~lock:* +@all", &["--key", "other"]);
    assert_eq!(code, 5, "{errors:?}");
    assert_eq!(server.query::<u32>(&["DBSIZE"]), 0);
    // The login fails.
    let wrong = format!("{}?user=joe&pass=wrong", server.url());
    let (code, text, _) = doctor(&[wrong], &[]);
    assert_eq!(code, 5);
    assert!(text.contains("cannot be used") && !text.contains("wrong"), "{text}");
}

#[test]
fn a_server_that_refuses_writes_is_not_suitable() {
    let server = Server::start();
    set(&server, "min-replicas-to-write", "1");
    let (code, text, _) = doctor(&[server.url()], &[]);
    assert_eq!(code, 5);
    assert!(text.contains("refuses SET: NOREPLICAS"), "{text}");
}

#[test]
fn clocks_and_round_trips_are_measured() {
    let server = Server::start_with_clock(Program::Redis, &[]);
    server.clock().run(0).unwrap();
    let (_, report) = diagnose(&[server.url()], &[]);
    let node = &report["nodes"][0];
    let number = |value: &Value| value.as_f64().unwrap();
    let drift = number(&node["clock"]["drift_ppm"]).abs();
    assert!(drift <= number(&node["clock"]["uncertainty_ppm"]), "{node}");
    assert_eq!(number(&node["clock"]["step_us"]), 0.0);
    let trips = &node["round_trips"];
    assert!(
        0.0 < number(&trips["median_ms"])
            && number(&trips["median_ms"]) <= number(&trips["max_ms"])
    );

    // The server's clock runs twice as fast as this machine's.
    server.clock().run(1_000_000).unwrap();
    let (code, report) = diagnose(&[server.url()], &[]);
    assert_eq!((code, findings(&report, "error")), (5, finding("clock", &[1])), "{report}");
}

#[test]
fn invalid_arguments_are_refused_in_one_line() {
    for (arguments, says) in [
        (&["--node", "http://u:secret@h"][..], "not a Redis URL"),
        (&["--node", "redis://u:secret@h:x"][..], "not a Redis URL"),
        (&["--node", "rediss://h#insecure"][..], "certificate"),
        (&["--node", "redis://a,b"][..], "one URL per server"),
        (&["--node", "redis://h", "--restart-guard", "--ttl", "1m"][..], "--max-ttl"),
        (&["--node", "redis://h", "--ttl", "2ms"][..], "drift"),
        (&["--node", "redis://h", "--for", "1h"][..], "ten minutes"),
    ] {
        let output = Command::new(binary()).arg("doctor").args(arguments).output().unwrap();
        let stderr = String::from_utf8(output.stderr).unwrap();
        assert_eq!(output.status.code(), Some(2), "{stderr}");
        assert_eq!(stderr.lines().count(), 1, "{stderr}");
        assert!(stderr.contains(says) && !stderr.contains("secret"), "{stderr}");
    }
    let many: Vec<String> = (0..17).map(|port| format!("redis://h:{port}")).collect();
    let (code, _, stderr) = doctor(&many, &[]);
    assert_eq!(code, 2);
    assert!(stderr.contains("at most 16"), "{stderr}");
    for arguments in [&[][..], &["--node", "redis://h", "--for", "0s"][..]] {
        let output = Command::new(binary()).arg("doctor").args(arguments).output().unwrap();
        assert_eq!(output.status.code(), Some(2));
    }
}
