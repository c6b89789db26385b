//! `leasehold validate --node`: the library against running servers. See `docs/validation.md`.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::{Mutex, mpsc};

use leasehold_test_servers::Connection;
use leasehold_tests::command::{Ended, command};
use leasehold_tests::relay::Relay;
use leasehold_tests::tls::TlsServer;
use leasehold_tests::{Program, Server, done, eventually, programs, servers, signal, urls};
use redis::cmd;
use serde_json::Value;

const SECRET: &str = "hunter2";

/// Runs `validate --node` in an empty directory.
fn validate_with(arguments: &[&str], variables: &[(&str, &str)]) -> Ended {
    let folder = tempfile::tempdir().unwrap();
    let mut command = command(folder.path(), &[&["validate", "--node"], arguments].concat());
    // It needs no server program.
    command.env("PATH", "").env_remove("REDISCLI_AUTH").envs(variables.iter().copied());
    let ended = Ended::from(command.output().unwrap());
    assert!(!format!("{ended:?}").contains(SECRET), "{ended:?}");
    ended
}

fn validate(arguments: &[&str]) -> Ended {
    validate_with(arguments, &[])
}

fn json(arguments: &[&str], code: i32) -> Value {
    let ended = validate(&[arguments, &["--json"]].concat());
    assert_eq!(ended.code, code, "{}{}", ended.stdout, ended.stderr);
    serde_json::from_str(&ended.stdout).unwrap()
}

/// The names of the checks with this outcome.
fn names(results: &Value, outcome: &str) -> BTreeSet<String> {
    let checks = results["checks"].as_array().unwrap().iter().filter(|it| it["outcome"] == outcome);
    checks.map(|check| check["name"].as_str().unwrap().to_owned()).collect()
}

fn assert_says(ended: &Ended, code: i32, text: &str) {
    let all = format!("{}{}", ended.stdout, ended.stderr);
    assert_eq!(ended.code, code, "{all}");
    assert!(all.split_whitespace().collect::<Vec<_>>().join(" ").contains(text), "{text}: {all}");
}

fn assert_fits_a_screen(ended: &Ended) {
    let text = &ended.stdout;
    assert!(text.lines().count() <= 24, "{text}");
    assert!(text.lines().all(|line| line.chars().count() <= 100), "{text}");
}

/// Asserts that the server has stored keys, and has none left in any database.
fn assert_used_and_empty(server: &Server) {
    assert!(server.query::<String>(&["INFO", "commandstats"]).contains("cmdstat_set:"));
    assert_eq!(server.query::<String>(&["INFO", "keyspace"]).trim(), "# Keyspace");
}

fn run(server: &Server, command: &str) {
    server.query::<()>(&command.split(' ').collect::<Vec<_>>());
}

pub(crate) fn on_port(settings: &[&str]) -> (Server, u16) {
    Server::start_on_free_port("--port", &[&["--bind", "127.0.0.1"], settings].concat())
}

fn scenario(name: &str) -> String {
    format!("{}/../tests/scenarios/{name}.trace", env!("CARGO_MANIFEST_DIR"))
}

#[test]
#[ignore = "slow"]
fn three_new_servers_pass_as_the_manual_shows() {
    let servers = servers(3);
    let urls = urls(&servers);
    let ended = validate(&[&urls[0], &urls[1], "--node", &urls[2]]);
    assert_says(&ended, 0, "PASSED");
    assert_fits_a_screen(&ended);
    servers.iter().for_each(assert_used_and_empty);
    let page = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/validation.md");
    let page = std::fs::read_to_string(page).unwrap();
    let varies = |line: &str| line.contains("unix://") || line.starts_with("All keys");
    for line in ended.stdout.lines().filter(|line| !varies(line)) {
        assert!(page.contains(line), "docs/validation.md lacks: {line}");
    }
}

#[test]
#[ignore = "needs other programs"]
fn every_server_program_passes_and_every_trace_is_accounted_for() {
    let mut prefixes = BTreeSet::new();
    for program in programs() {
        let server = Server::start_program(program);
        let results = json(&[&server.url()], 0);
        assert_eq!(results["verdict"], "passed");
        assert_eq!(results["servers"][0]["version"], done(server.version()));
        assert!(prefixes.insert(results["prefix"].to_string()));
        let listed = &names(&results, "passed") | &names(&results, "skipped");
        for (name, _) in done(leasehold_validate::built_in_traces()) {
            assert!(listed.contains(name.to_str().unwrap()), "{name:?}");
        }
        assert_used_and_empty(&server);
    }
}

#[test]
#[ignore = "slow"]
fn other_clients_and_their_data_are_left_alone() {
    let server = Server::start();
    run(&server, "MSET lock theirs leasehold-validate:other theirs");
    let script: String = server.query(&["SCRIPT", "LOAD", "return 7"]);
    let mut bystander = done(Connection::open(&server));
    let mut monitor = done(Connection::open(&server));
    done(monitor.ask(&[cmd("MONITOR")]));

    let results = json(&[&server.url()], 0);

    run(&server, "ECHO end");
    let prefix = results["prefix"].as_str().unwrap();
    let mut keys_seen = 0;
    loop {
        let line: String = redis::from_redis_value(done(monitor.reply())).unwrap();
        let words: Vec<&str> = line.split('"').skip(1).step_by(2).collect();
        let keys = match words.as_slice() {
            ["ECHO", "end"] => break,
            ["PING"] | ["INFO", ..] | ["CLIENT", "ID"] | ["SCRIPT", "LOAD", _] => continue,
            // The library's test of its permission. No connection has this id.
            ["CLIENT", "KILL", "ID", "9223372036854775807"] => continue,
            ["DELEX" | "DELIFEQ", "leasehold:handshake", ..] => continue,
            ["SET" | "GET" | "PTTL" | "PEXPIRE" | "DELEX" | "DELIFEQ", ..] => &words[1..2],
            ["DEL", keys @ ..] => keys,
            ["EVAL" | "EVALSHA", _, count, rest @ ..] => &rest[..count.parse().unwrap()],
            _ => panic!("{line}"),
        };
        assert!(keys.iter().all(|key| key.starts_with(prefix)), "{line}");
        assert!(words[0] != "SET" || words.contains(&"PX"), "{line}");
        keys_seen += keys.len();
    }
    assert!(keys_seen > 500, "{keys_seen}");
    // MONITOR does not show administrative commands.
    let used: String = server.query(&["INFO", "commandstats"]);
    for command in ["config", "debug", "save", "replicaof", "acl", "pause", "flush"] {
        assert!(!used.contains(command), "{used}");
    }
    let replies = bystander.ask(&[cmd("EVALSHA").arg(script).arg(0).clone(), cmd("DBSIZE")]);
    assert_eq!(done(replies), [7, 2].map(redis::Value::Int));
}

fn ignore_nx(words: &mut Vec<String>) {
    words.retain(|word| word != "NX");
}

/// Asserts that these checks fail if the server gets the commands as `defect` changes them.
fn assert_found(defect: fn(&mut Vec<String>), expected: &[&str]) {
    let server = Server::start();
    // Without the commands of newer servers, the library uses its scripts.
    let relay = Relay::start(&server, move |words| match words[0].as_str() {
        "DELEX" | "DELIFEQ" => words[0] = "UNKNOWN".to_owned(),
        _ => defect(words),
    });
    let failed = names(&json(&[&relay.url()], 1), "failed");
    for name in expected {
        assert!(failed.contains(*name), "{name}: {failed:#?}");
    }
    assert_used_and_empty(&server);
}

fn replace(words: &mut [String], old: &str, new: &str) {
    words.iter_mut().for_each(|word| *word = word.replace(old, new));
}

#[test]
#[ignore = "slow"]
fn a_server_that_grants_a_taken_key_fails() {
    let expected = [
        "only a free key is granted",
        "a renewed lock is taken until its release",
        "a race has one winner at most",
        "scenarios/15-denied-by-own-corpse",
    ];
    assert_found(ignore_nx, &expected);
}

#[test]
#[ignore = "slow"]
fn a_server_that_ignores_ttls_fails() {
    let expected =
        ["a new key lives for its TTL", "the lock of a dead holder is free after its TTL"];
    let defect = |words: &mut Vec<String>| {
        if words[0] == "SET" {
            words.truncate(4);
        }
    };
    assert_found(defect, &expected);
}

#[test]
#[ignore = "slow"]
fn a_server_that_only_pretends_to_renew_fails() {
    let expected = [
        "only the holder renews",
        "an expired key stays free",
        "a renewed key lives for its new TTL",
        "scenarios/12-key-expired-first",
    ];
    assert_found(|words| replace(words, "'PEXPIRE', key, ARGV[2]", "'GET', key"), &expected);
}

#[test]
#[ignore = "slow"]
fn a_server_that_compares_no_tokens_fails() {
    let defect = |words: &mut Vec<String>| {
        replace(words, "v==ARGV[1]", "true");
        replace(words, "held ~= ARGV[1]", "false");
    };
    let expected = [
        "only the holder renews",
        "only the holder releases",
        "a released key stays free",
        "several keys are granted together",
    ];
    assert_found(defect, &expected);
}

#[test]
#[ignore = "slow"]
fn a_server_with_a_fast_clock_fails() {
    let server = Server::start_with_clock(Program::Redis, &[]);
    done(server.clock().run(900_000));
    assert!(names(&json(&[&server.url()], 1), "failed").contains("a new key lives for its TTL"));
}

#[test]
#[ignore = "slow"]
fn a_majority_does_not_hide_a_bad_server() {
    let servers = servers(3);
    let relay = Relay::start(&servers[1], ignore_nx);
    let ended = validate(&[&servers[0].url(), &relay.url(), &servers[2].url()]);
    let difference = "problems on server 2 → \"only a free key is granted\": step 2, SET: expected \
                      foreign, the server says done";
    assert_says(&ended, 1, difference);
    assert_fits_a_screen(&ended);
    servers.iter().for_each(assert_used_and_empty);
}

#[test]
fn a_failed_connection_is_no_pass_and_the_keys_are_removed() {
    let server = Server::start();
    let relay = Relay::start(&server, |words| {
        if words[0] == "SET" && words[1].ends_with(":2") {
            words.clear();
        }
    });
    assert_says(&validate(&[&relay.url()]), 4, "UNDECIDED");
    assert_used_and_empty(&server);
}

#[test]
#[ignore = "slow"]
fn keys_that_cannot_be_removed_are_reported() {
    let server = Server::start();
    // A user who may delete no key at all would be refused beforehand.
    run(&server, "ACL SETUSER default -@write +set +pexpire (+del ~other)");
    let ended = validate(&[&server.url()]);
    assert_says(&ended, 1, "may be left on server 1");
    assert!(!ended.stdout.contains("were removed"), "{ended:?}");
}

#[test]
#[ignore = "slow"]
fn signals_stop_the_run_and_the_keys_are_removed() {
    // While commands are compared, and while a real client acquires a lock.
    for (name, key) in [("INT", ":2"), ("INT", ":lock-0"), ("TERM", ":lock-0")] {
        let server = Server::start();
        let (send_process, process) = mpsc::channel();
        let process = Mutex::new(process);
        let relay = Relay::start(&server, move |words| {
            if words[0] == "SET"
                && words[1].ends_with(key)
                && let Ok(process) = process.lock().unwrap().recv()
            {
                signal(process, name);
            }
        });
        let child = command(Path::new("."), &["validate", "--node", &relay.url()]).spawn().unwrap();
        send_process.send(child.id()).unwrap();
        drop(send_process);
        assert_says(&child.wait_with_output().unwrap().into(), 3, "TRUNCATED");
        assert_used_and_empty(&server);
    }
}

#[test]
#[ignore = "slow"]
fn given_traces_pass_only_if_one_was_replayed() {
    let server = Server::start();
    let crash = scenario("loss-node-down");
    assert_says(&validate(&[&server.url(), &crash]), 1, "UNCHECKED");
    let both = validate(&[&server.url(), &crash, &scenario("12-key-expired-first")]);
    assert_says(&both, 0, "traces: 1 of 1 passed");
    assert_says(&both, 0, "skipped: 1 trace: needs a crash");
}

#[test]
#[ignore = "slow"]
fn passwords_and_databases_are_used() {
    let (server, port) = on_port(&[]);
    run(&server, &format!("ACL SETUSER app on >{SECRET} ~* +@all"));
    let mut monitor = done(Connection::open(&server));
    done(monitor.ask(&[cmd("MONITOR")]));
    let url = |login: &str, database: u8| format!("redis://{login}@127.0.0.1:{port}/{database}");
    let login = format!("app:{SECRET}");
    assert_says(&validate(&[&url(&login, 3)]), 0, "database 3");
    assert_says(&validate_with(&[&url("app", 3)], &[("REDISCLI_AUTH", SECRET)]), 0, "PASSED");
    assert_says(&validate(&[&url(&format!("{login}x"), 3)]), 4, "login was refused (WRONGPASS)");
    assert_says(&validate(&[&url(&login, 99)]), 4, "database 99 was refused");
    assert_used_and_empty(&server);
    let lines = std::iter::repeat_with(|| format!("{:?}", done(monitor.reply())));
    for line in lines.take_while(|line| !line.contains("keyspace")) {
        assert!(!line.contains("leasehold-validate:") || line.contains(" [3 "), "{line}");
    }
    // Such a server repeats the password in its error.
    let without_auth = Server::start_with(&["--rename-command", "AUTH", ""]);
    assert_says(&validate(&[&format!("{}?pass={SECRET}", without_auth.url())]), 4, "login");
}

#[test]
#[ignore = "needs other programs"]
fn the_least_permissions_are_enough() {
    for program in programs() {
        let server = Server::start_program(program);
        let commands = match program {
            Program::Redis8_6 => "+set +delex +get +pexpire +eval",
            Program::Valkey9_1 => "+set +delifeq",
            Program::Redis | Program::Redis6_2 | Program::Redis8_0 | Program::Valkey => {
                "+set +get +del +pexpire +eval"
            }
        };
        run(&server, &format!("ACL SETUSER app on >{SECRET} ~orders:* {commands}"));
        let url = format!("{}?user=app&pass={SECRET}", server.url());
        assert_says(&validate(&[&url]), 4, "--prefix");
        let ended = validate(&[&url, "--prefix", "orders:"]);
        assert_says(&ended, 0, "skipped: stored TTLs: the user may not run PTTL");
        assert_fits_a_screen(&ended);
        assert_used_and_empty(&server);
    }
}

#[test]
#[ignore = "slow"]
fn tls_needs_a_trusted_certificate() {
    let [tls, other] = [false; 2].map(TlsServer::start);
    let trusting = |trusted: &TlsServer| {
        let file = trusted.authority_file();
        validate_with(&[&tls.url()], &[("SSL_CERT_FILE", file.to_str().unwrap())])
    };
    assert_says(&trusting(&tls), 0, "PASSED");
    assert_says(&trusting(&other), 4, "--tls-ca");
    assert_used_and_empty(&tls.server);
}

#[test]
#[ignore = "slow"]
fn sentinels_lead_to_their_primary() {
    let (primary, primary_port) = on_port(&[]);
    let (sentinel, port) = on_port(&["--sentinel"]);
    run(&sentinel, &format!("SENTINEL MONITOR main 127.0.0.1 {primary_port} 1"));
    let url = format!("redis+sentinel://127.0.0.1:{port}/main/2");
    assert_says(&validate(&[&url]), 0, "database 2");
    assert_used_and_empty(&primary);
    assert_says(&validate(&[&format!("redis://127.0.0.1:{port}")]), 4, "redis+sentinel://");
}

#[test]
#[ignore = "slow"]
fn every_shard_of_a_cluster_is_tested() {
    let shards = ["0 99", "100 16383"].map(|slots| {
        let (server, port) = on_port(&["--cluster-enabled", "yes"]);
        run(&server, &format!("CLUSTER ADDSLOTSRANGE {slots}"));
        (server, port)
    });
    let port = shards[0].1;
    run(&shards[1].0, &format!("CLUSTER MEET 127.0.0.1 {port}"));
    for (server, _) in &shards {
        assert!(eventually(|| server.query::<String>(&["CLUSTER", "INFO"]).contains("state:ok")));
    }
    let url = format!("redis+cluster://127.0.0.1:{port}");
    assert_says(&validate(&[&url]), 0, "skipped: contention on other shards");
    shards.iter().for_each(|(server, _)| assert_used_and_empty(server));
    assert_says(&validate(&[&url, "--prefix", "{a}"]), 2, "remove the braces");
    assert_says(&validate(&[&format!("redis://127.0.0.1:{port}")]), 4, "redis+cluster://");
}

#[test]
fn unusable_nodes_and_invalid_arguments_are_refused_before_any_write() {
    let (server, port) = on_port(&[]);
    let url = server.url();
    let mut other = Server::start();
    other.pause();
    assert_says(&validate(&[&other.url(), "--timeout", "100ms"]), 4, "no answer within 100ms");
    other.kill();
    assert_says(&validate(&[&url, &other.url()]), 4, "nothing was checked");
    assert_says(&validate(&[&url, &url]), 2, "the same server");
    assert_says(&validate(&[&url, "--timeout", "1m"]), 2, "longer than 10s");
    assert_says(&validate(&[&url, "--from", "reports"]), 2, "cannot be used with");
    for bad in [
        format!("127.0.0.1:{port},password={SECRET}"),
        format!("redis://127.0.0.1:{port}?password={SECRET}"),
        format!("redis+sentinel://127.0.0.1:{port}/main?password={SECRET}"),
        format!("app:{SECRET}@127.0.0.1:{port}"),
        format!("{url},redis://:{SECRET}@127.0.0.1:{port}"),
        format!("redis://127.0.0.1:{port} redis://:{SECRET}@127.0.0.1:{port}"),
    ] {
        assert_says(&validate(&[&url, &bad]), 2, "URL 2 of --node");
    }
    assert!(!server.query::<String>(&["INFO", "commandstats"]).contains("cmdstat_set:"));
}
