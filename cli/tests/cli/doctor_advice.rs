//! `leasehold doctor` recommends what helps: each test starts a server with a problem, does what
//! `doctor` says, and runs it again. `docs/internals/doctor.md` lists the problems and recommendations.

use std::collections::BTreeMap;
use std::process::Command;
use std::thread;

use leasehold_tests::{Server, binary, eventually};
use serde_json::Value;

const DOCUMENTATION: &str = include_str!("../../../docs/internals/doctor.md");

/// Runs `doctor` for one server, and returns its exit code and findings. Options may follow its URL.
fn doctor(url: &str, password: &str) -> (i32, Vec<Value>) {
    let mut doctor = Command::new(binary());
    doctor
        .args(["doctor", "--json", "--for", "50ms", "--timeout", "5s", "--node"])
        .args(url.split(' '));
    let output = doctor.env("REDISCLI_AUTH", password).output().unwrap();
    let report: Value = serde_json::from_slice(&output.stdout).unwrap();
    (output.status.code().unwrap(), report["findings"].as_array().unwrap().clone())
}

fn unguarded(server: &Server) -> String {
    format!("{} --no-restart-guard", server.url())
}

fn find<'a>(findings: &'a [Value], problem: &str) -> Option<&'a Value> {
    findings.iter().find(|finding| finding["text"].as_str().unwrap().contains(problem))
}

/// Returns the recommendation for a problem. Checks that it is the documented one. An error makes
/// the server unsuitable, a warning does not.
#[track_caller]
fn advice(url: &str, level: &str, problem: &str, documented: &str) -> String {
    let (code, findings) = doctor(url, "");
    assert_eq!(code, if level == "error" { 5 } else { 0 }, "{findings:?}");
    let found = find(&findings, problem);
    let found = found.unwrap_or_else(|| panic!("no {problem:?} in {findings:?}"));
    assert_eq!(found["level"], level, "{found}");
    let advice = found["advice"].as_str().unwrap().to_owned();
    assert!(advice.contains(documented), "{advice}");
    let is_documented = |line: &str| line.contains(problem) && line.contains(documented);
    assert!(
        DOCUMENTATION.lines().any(is_documented),
        "{problem:?} is not in docs/internals/doctor.md"
    );
    advice
}

/// Checks that the server is suitable and the problem is gone.
#[track_caller]
fn helped(url: &str, password: &str, problem: &str) {
    let (code, findings) = doctor(url, password);
    assert_eq!((code, find(&findings, problem)), (0, None), "{findings:?}");
}

/// Runs the first `count` commands in a recommendation.
fn run_commands(server: &Server, advice: &str, count: usize) {
    let commands: Vec<&str> = advice.split('`').skip(1).step_by(2).take(count).collect();
    assert_eq!(commands.len(), count, "{advice}");
    for command in commands {
        server.query::<()>(&command.split(' ').collect::<Vec<_>>());
    }
}

/// Starts a server on a TCP port of this machine. Returns also its address.
fn start_on_port(settings: &[&str]) -> (Server, String) {
    let (server, port) = Server::start_on_free_port("--port", settings);
    (server, format!("127.0.0.1:{port}"))
}

#[test]
#[ignore = "slow"]
fn a_server_that_loads_its_data_needs_time() {
    let slowly = ["--loading-process-events-interval-bytes", "1024", "--key-load-delay", "300"];
    let server = Server::start_with(&[&slowly[..], &["--enable-debug-command", "yes"]].concat());
    server.query::<()>(&["DEBUG", "POPULATE", "10000", "key", "100"]);
    thread::scope(|scope| {
        scope.spawn(|| server.query::<()>(&["DEBUG", "RELOAD"]));
        assert!(eventually(|| find(&doctor(&server.url(), "").1, "LOADING").is_some()));
        advice(&server.url(), "error", "LOADING", "wait until the server has loaded its data");
    });
    helped(&server.url(), "", "LOADING");
}

#[test]
fn a_script_that_blocks_a_server_can_be_ended() {
    let server = Server::start_with(&["--busy-reply-threshold", "20"]);
    thread::scope(|scope| {
        // The script ends with an error.
        scope.spawn(|| (*server).query::<()>(&["EVAL", "while true do end", "0"]).unwrap_err());
        assert!(eventually(|| find(&doctor(&server.url(), "").1, "BUSY").is_some()));
        let advice = advice(&server.url(), "error", "BUSY", "`SCRIPT KILL`");
        run_commands(&server, &advice, 1);
    });
    helped(&server.url(), "", "BUSY");
}

#[test]
fn a_server_without_free_memory_needs_more() {
    let server = Server::start_with(&["--maxmemory", "1"]);
    advice(&server.url(), "error", "OOM", "raise maxmemory");
    server.query::<()>(&["CONFIG", "SET", "maxmemory", "100mb"]);
    helped(&server.url(), "", "OOM");
}

#[test]
fn a_server_with_a_password_needs_it_in_a_variable() {
    let server = Server::start();
    server.query::<()>(&["CONFIG", "SET", "requirepass", "secret"]);
    advice(&server.url(), "error", "NOAUTH", "set the password in the variable REDISCLI_AUTH");
    helped(&server.url(), "secret", "NOAUTH");
    let (code, findings) = doctor(&server.url(), "wrong");
    assert_eq!(code, 5);
    assert!(find(&findings, "WRONGPASS").is_some(), "{findings:?}");
}

/// Redis considers 127.0.0.1 local, but not 127.0.0.2.
#[test]
#[cfg(target_os = "linux")]
fn protected_mode_ends_with_a_password() {
    use tokio::io::copy_bidirectional;
    use tokio::net::{TcpListener, TcpSocket};

    let (server, address) = start_on_port(&[]);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
    let url = format!("redis://{}", listener.local_addr().unwrap());
    let forward = async move {
        while let Ok((mut client, _)) = listener.accept().await {
            let socket = TcpSocket::new_v4().unwrap();
            socket.bind("127.0.0.2:0".parse().unwrap()).unwrap();
            let mut server = socket.connect(address.parse().unwrap()).await.unwrap();
            tokio::spawn(async move { copy_bidirectional(&mut client, &mut server).await });
        }
    };
    thread::spawn(move || runtime.block_on(forward));
    advice(&url, "error", "protected mode", "set a password on the server");
    server.query::<()>(&["CONFIG", "SET", "requirepass", "secret"]);
    helped(&url, "secret", "protected mode");
}

#[test]
fn instead_of_a_replica_its_primary_can_be_used() {
    let (_primary, address) = start_on_port(&[]);
    let replica = Server::start();
    let (host, port) = address.split_once(':').unwrap();
    replica.query::<()>(&["REPLICAOF", host, port]);
    let advice = advice(&replica.url(), "error", "is a replica of", "use its primary instead");
    helped(advice.split_once("--node ").unwrap().1, "", "is a replica of");
}

#[test]
#[ignore = "slow"]
fn a_cluster_needs_another_url() {
    let (server, address) = start_on_port(&["--cluster-enabled", "yes"]);
    server.query::<()>(&["CLUSTER", "ADDSLOTSRANGE", "0", "16383"]);
    let is_ready = || server.query::<String>(&["CLUSTER", "INFO"]).contains("cluster_state:ok");
    assert!(eventually(is_ready));
    let problem = "runs in cluster mode";
    advice(&format!("redis://{address}"), "error", problem, "redis+cluster://host:port");
    helped(&format!("redis+cluster://{address}"), "", problem);
}

#[test]
fn a_sentinel_needs_another_url() {
    let (_primary, primary_address) = start_on_port(&[]);
    let (host, port) = primary_address.split_once(':').unwrap();
    let (sentinel, address) = start_on_port(&["--sentinel"]);
    sentinel.query::<()>(&["SENTINEL", "MONITOR", "main", host, port, "1"]);
    let problem = "runs in sentinel mode";
    advice(&format!("redis://{address}"), "error", problem, "redis+sentinel://host:port/name");
    let masters: Vec<BTreeMap<String, String>> = sentinel.query(&["SENTINEL", "MASTERS"]);
    helped(&format!("redis+sentinel://{address}/{}", masters[0]["name"]), "", problem);
}

#[test]
fn missing_permissions_can_be_granted() {
    let server = Server::start();
    let url = format!("{}?user=app&pass=secret", server.url());
    for (missing, level, problem, documented) in [
        ("-info", "warning", "the user lacks +info", "`ACL SETUSER app +info`"),
        ("-@scripting", "error", "the user lacks +eval", "`ACL SETUSER app +eval`"),
    ] {
        let rules = ["reset", "on", ">secret", "~*", "&*", "+@all", missing];
        server.query::<()>(&[&["ACL", "SETUSER", "app"][..], &rules].concat());
        let advice = advice(&url, level, problem, documented);
        run_commands(&server, &advice, 1);
        helped(&url, "", problem);
    }
}

#[test]
fn eviction_can_be_turned_off() {
    let evicting = ["--maxmemory", "100mb", "--maxmemory-policy", "allkeys-lru"];
    let server = Server::start_with(&evicting);
    let noeviction = "`CONFIG SET maxmemory-policy noeviction`";
    let advice = advice(&server.url(), "warning", "evicts locks", noeviction);
    run_commands(&server, &advice, 1);
    helped(&server.url(), "", "evicts locks");
}

#[test]
fn one_development_server_is_suitable_and_can_persist_locks() {
    let server = Server::start();
    let commands = "`CONFIG SET appendonly yes` and `CONFIG SET appendfsync always`";
    let advice = advice(&unguarded(&server), "warning", "loses locks when it crashes", commands);
    run_commands(&server, &advice, 2);
    helped(&unguarded(&server), "", "loses locks when it crashes");
}

#[test]
fn fsync_can_continue_while_a_server_saves() {
    let server = Server::start_with(&["--appendonly", "yes", "--appendfsync", "always"]);
    server.query::<()>(&["CONFIG", "SET", "no-appendfsync-on-rewrite", "yes"]);
    let problem = "can lose locks in a power loss";
    let command = "`CONFIG SET no-appendfsync-on-rewrite no`";
    run_commands(&server, &advice(&unguarded(&server), "warning", problem, command), 1);
    helped(&unguarded(&server), "", problem);
}
