//! `diagnose --node` on real servers.

mod topology;

use std::io::{Read, Write};
use std::net::Shutdown;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;
use std::process::Child;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::thread;

use leasehold_tests::command::{Ended, command, leasehold};
use leasehold_tests::tls::TlsServer;
use leasehold_tests::{Server, eventually, ms, programs, signal};
use rustix::process::{Pid, Signal, WaitOptions, kill_process, waitpid};
use serde_json::Value;
use tempfile::TempDir;

use crate::validate_nodes::on_port;

const TOKEN: &str = "secret-token-0123456789";
const RENEW: &str = "if redis.call('GET', KEYS[1]) == ARGV[1] then redis.call('PEXPIRE', KEYS[1], ARGV[2]) end -- secret";
const RELEASE: &str =
    "if redis.call('GET', KEYS[1]) == ARGV[1] then redis.call('DEL', KEYS[1]) end";
const TTL: &str = "600000";
const SMALL: [&str; 4] = ["--maxmemory", "16mb", "--maxmemory-policy", "volatile-ttl"];

fn run(server: &Server, command: &str) {
    server.query::<()>(&command.split(' ').collect::<Vec<_>>());
}

fn renew(server: &Server, key: &str, ttl: &str) {
    server.query::<()>(&["EVAL", RENEW, "1", key, TOKEN, ttl]);
}

fn hold(server: &Server, key: &str) {
    run(server, &format!("SET {key} {TOKEN} NX PX {TTL}"));
    renew(server, key, TTL);
}

/// The race of go-redsync's issue 158.
fn renew_after_release(server: &Server, key: &str) {
    hold(server, key);
    server.query::<()>(&["EVAL", RELEASE, "1", key, TOKEN]);
    renew(server, key, TTL);
}

fn is_monitored(server: &Server) -> bool {
    server.query::<String>(&["CLIENT", "LIST"]).contains("flags=O")
}

/// Waits until the capture has polled a few more times, or is gone.
fn await_polls(server: &Server) {
    let calls = || {
        let stats: String = server.query(&["INFO", "commandstats"]);
        stats
            .split("cmdstat_info:calls=")
            .nth(1)
            .unwrap()
            .split(',')
            .next()
            .unwrap()
            .parse::<u64>()
            .unwrap()
    };
    let mut goal = calls() + 3;
    assert!(eventually(|| {
        goal += 1;
        calls() >= goal || !is_monitored(server)
    }));
}

/// Makes a megabyte of traffic that stores nothing.
fn make_traffic(server: &Server) {
    (0..16).for_each(|_| server.query::<()>(&["EXISTS", &"x".repeat(1 << 16)]));
}

struct Capture {
    child: Child,
    folder: TempDir,
}

struct Verdict {
    code: i32,
    causes: Vec<String>,
    output: String,
    saved: String,
}

impl Capture {
    fn start(arguments: &[&str], servers: &[&Server]) -> Capture {
        let folder = tempfile::tempdir().unwrap();
        let common = [
            "diagnose",
            "--json",
            "--save",
            "logs",
            "--node-timeout",
            "3s",
            "--for",
            "2m",
            "--node",
        ];
        let mut child = command(folder.path(), &[&common, arguments].concat()).spawn().unwrap();
        if !servers.iter().all(|server| eventually(|| is_monitored(server))) {
            child.kill().unwrap();
            panic!("{:?}", child.wait_with_output());
        }
        Capture { child, folder }
    }

    fn of(server: &Server) -> Capture {
        Capture::start(&[&server.url()], &[server])
    }

    fn interrupt(self) -> Verdict {
        signal(self.child.id(), "INT");
        self.wait()
    }

    /// Also checks that the saved logs have the same findings.
    fn wait(self) -> Verdict {
        let findings = |ended: &Ended| -> Vec<[Value; 4]> {
            let json: Value =
                serde_json::from_str(&ended.stdout).unwrap_or_else(|_| panic!("{ended:?}"));
            let fields =
                |it: &Value| ["cause", "key", "count", "seen"].map(|name| it[name].clone());
            json["findings"].as_array().unwrap().iter().map(fields).collect()
        };
        let live = Ended::from(self.child.wait_with_output().unwrap());
        let logs: Vec<_> = self
            .folder
            .path()
            .join("logs")
            .read_dir()
            .unwrap()
            .map(|it| it.unwrap().path())
            .collect();
        let saved: String = logs.iter().map(|it| std::fs::read_to_string(it).unwrap()).collect();
        let again =
            command(self.folder.path(), &["diagnose", "--json"]).args(&logs).output().unwrap();
        let mut again = findings(&again.into());
        // The logs hide the name of a key whose token nobody has compared.
        for (again, live) in again.iter_mut().zip(findings(&live)) {
            if !saved.contains(&live[1].to_string()) {
                again[1] = live[1].clone();
            }
        }
        assert_eq!(findings(&live), again, "{saved}");
        let causes = findings(&live).iter().map(|it| it[0].as_str().unwrap().to_owned()).collect();
        Verdict { code: live.code, causes, output: live.stderr + &live.stdout, saved }
    }
}

impl Verdict {
    #[track_caller]
    fn assert(&self, code: i32, causes: &[&str], text: &str) {
        assert!(
            self.code == code && self.causes == causes && self.output.contains(text),
            "exit {}\n{}\n{}",
            self.code,
            self.output,
            self.saved
        );
    }
}

#[track_caller]
fn assert_ends(arguments: &[&str], code: i32, text: &str) {
    let folder = tempfile::tempdir().unwrap();
    let ended = leasehold(folder.path(), &[&["diagnose", "--for", "200ms"], arguments].concat());
    let output = ended.stderr + &ended.stdout;
    assert!(
        ended.code == code && output.contains(text) && !output.contains("secret"),
        "exit {}: {output}",
        ended.code
    );
}

#[test]
#[ignore = "needs other programs"]
fn a_late_renewal_is_found_and_saved_without_secrets_on_every_server() {
    for server in programs().map(Server::start_program) {
        run(
            &server,
            "ACL SETUSER watch on >secret +monitor +info +client|id +client|list +client|kill",
        );
        let capture =
            Capture::start(&[&format!("{}?user=watch&pass=secret", server.url())], &[&server]);
        run(&server, "AUTH watch secret");
        run(&server, "SET secret:key secret");
        run(&server, "SET cache secret NX EX 60");
        renew_after_release(&server, "job");
        let verdict = capture.interrupt();
        verdict.assert(1, &["renewal_after_own_release"], "it was interrupted");
        let all = verdict.output + &verdict.saved;
        assert!(["secret", "iNfO", "refused CLIENT"].iter().all(|it| !all.contains(it)), "{all}");
    }
}

#[test]
fn values_are_saved_on_request_but_no_password() {
    let server = Server::start();
    let capture = Capture::start(&[&server.url(), "--save-values", "--key", "*"], &[&server]);
    run(&server, "AUTH default hunter2");
    hold(&server, "job");
    let saved = capture.interrupt().saved;
    assert!(saved.contains(TOKEN) && !saved.contains("AUTH"), "{saved}");
}

#[test]
fn an_idle_server_shows_no_traffic() {
    let server = Server::start();
    assert_ends(&["--node", &server.url(), "--json"], 3, "\"records\": 0");
    assert_ends(&["--node", &server.url()], 3, "CPU time");
}

#[test]
fn a_named_key_is_read_before_its_first_attempt() {
    let server = Server::start();
    run(&server, "SET nightly left-by-a-dead-holder");
    let capture = Capture::start(&[&server.url(), "--key", "nightly"], &[&server]);
    await_polls(&server);
    run(&server, "SET nightly token-of-the-job NX");
    let verdict = capture.interrupt();
    verdict.assert(1, &["no_ttl"], "nightly");
    assert_eq!(verdict.saved.matches("\"FOUND\"").count(), 2, "{}", verdict.saved);
}

#[test]
fn an_eviction_is_named() {
    let server = Server::start_with(&SMALL);
    let capture = Capture::start(&[&server.url(), "--risk-eviction"], &[&server]);
    hold(&server, "job");
    run(&server, "SETRANGE big 20000000 x");
    run(&server, "DEL big");
    renew(&server, "job", TTL);
    capture.interrupt().assert(1, &["evicted"], "evicted 1 key");
}

#[test]
fn a_restart_is_told_from_a_gap() {
    for restarts in [true, false] {
        let mut server = Server::start();
        let capture = Capture::of(&server);
        hold(&server, "job");
        await_polls(&server);
        if restarts {
            server.restart();
        } else {
            let mut connection = redis::Client::open(server.url()).unwrap();
            redis::pipe()
                .cmd("CLIENT")
                .arg(&["KILL", "TYPE", "normal"])
                .del("job")
                .exec(&mut connection)
                .unwrap();
        }
        assert!(eventually(|| is_monitored(&server)));
        renew(&server, "job", TTL);
        let (cause, text) = if restarts {
            ("restarted_empty", "failed over 1 time")
        } else {
            ("gone_early", "kept running")
        };
        capture.interrupt().assert(1, &[cause], text);
    }
}

#[test]
fn a_server_that_stays_away_truncates_the_capture() {
    let mut server = Server::start();
    let capture = Capture::of(&server);
    await_polls(&server);
    server.kill();
    capture.interrupt().assert(3, &[], "was not watched until the end");
}

#[test]
#[ignore = "slow"]
fn a_stall_is_told_from_a_quiet_time() {
    let server = Server::start();
    let capture = Capture::of(&server);
    run(&server, &format!("SET job {TOKEN} NX PX 300"));
    thread::sleep(ms(400));
    await_polls(&server);
    renew(&server, "job", "300");
    server.pause();
    thread::sleep(ms(2_000));
    server.resume();
    let verdict = capture.interrupt();
    verdict.assert(1, &["expired_nobody_holds"], "");
    assert!(verdict.saved.contains("STALLED"), "{}", verdict.saved);
}

#[test]
fn refusals_have_a_remedy() {
    let server = Server::start();
    let url = server.url();
    let as_user = format!("{url}?user=app&pass=secret");
    run(&server, "ACL SETUSER app on >secret");
    assert_ends(&["--node", &as_user], 4, "+info");
    run(&server, "ACL SETUSER app +info");
    assert_ends(&["--node", &as_user], 4, "ACL SETUSER name +monitor");
    assert_ends(&["--node", &url, "--save", server.directory().to_str().unwrap()], 2, "not empty");
    assert_ends(&["--example"], 2, "need --node");
    let renamed = Server::start_with(&["--rename-command", "MONITOR", "other"]);
    assert_ends(&["--node", &url, &renamed.url()], 4, "disabled or renamed");
    run(&server, "CONFIG SET requirepass secret");
    assert_ends(&["--node", &url], 4, "REDISCLI_AUTH");
}

#[test]
fn a_server_without_headroom_is_left_alone() {
    let server = Server::start_with(&SMALL);
    let capture = Capture::of(&server);
    await_polls(&server);
    run(&server, "CONFIG SET maxmemory 4mb");
    capture.wait().assert(3, &[], "left until maxmemory");
    assert_ends(&["--node", &server.url()], 4, "--risk-eviction");
}

#[test]
#[ignore = "slow"]
fn a_held_lock_survives_ctrl_z_but_not_sigstop() {
    for stop in [Signal::TSTP, Signal::STOP] {
        let server = Server::start_with(&SMALL);
        let mut capture = Capture::of(&server);
        hold(&server, "held");
        await_polls(&server);
        let process = Pid::from_child(&capture.child);
        kill_process(process, stop).unwrap();
        assert!(waitpid(Some(process), WaitOptions::UNTRACED).unwrap().unwrap().1.stopped());
        (0..24).for_each(|_| make_traffic(&server));
        assert_eq!(server.get("held").is_some(), stop == Signal::TSTP);
        if stop == Signal::STOP {
            capture.child.kill().unwrap();
            capture.child.wait().unwrap();
        } else {
            signal(capture.child.id(), "CONT");
            assert!(eventually(|| is_monitored(&server)));
            renew_after_release(&server, "job");
            capture.interrupt().assert(1, &["renewal_after_own_release"], "during 1 gap");
        }
    }
}

/// Returns the URL of a relay that stops reading from a monitor after its first lines.
fn stuck_relay(server: &Server, folder: &Path) -> (String, Arc<AtomicBool>) {
    let listener = UnixListener::bind(folder.join("relay")).unwrap();
    let socket = server.socket();
    let is_stuck = Arc::new(AtomicBool::new(false));
    let flag = Arc::clone(&is_stuck);
    thread::spawn(move || {
        for client in listener.incoming() {
            let mut client = client.unwrap();
            let mut server = UnixStream::connect(&socket).unwrap();
            let [mut from, mut to] = [&client, &server].map(|it| it.try_clone().unwrap());
            thread::spawn(move || {
                let _ = std::io::copy(&mut from, &mut to);
                to.shutdown(Shutdown::Both)
            });
            let flag = Arc::clone(&flag);
            thread::spawn(move || {
                let mut buffer = [0; 1 << 14];
                while let Ok(length @ 1..) = server.read(&mut buffer)
                    && client.write_all(&buffer[..length]).is_ok()
                {
                    if buffer[..length].ends_with(b"\"\r\n") {
                        return flag.store(true, SeqCst);
                    }
                }
            });
        }
    });
    (format!("unix://{}/relay", folder.display()), is_stuck)
}

#[test]
#[ignore = "slow"]
fn a_held_lock_survives_a_monitor_that_falls_behind() {
    let server = Server::start_with(&SMALL);
    hold(&server, "held");
    let (url, is_stuck) = stuck_relay(&server, server.directory());
    let capture = Capture::start(&[&url], &[&server]);
    assert!(eventually(|| is_stuck.load(SeqCst)));
    for _ in 0..24 {
        make_traffic(&server);
        await_polls(&server);
    }
    assert!(server.get("held").is_some());
    capture.wait().assert(3, &[], "the monitor fell behind");

    // Without `CLIENT LIST`, the lag shows it.
    let server = Server::start();
    run(&server, "ACL SETUSER app on nopass +info +monitor");
    let url = stuck_relay(&server, server.directory()).0 + "?user=app&pass=any";
    Capture::start(&[&url], &[]).wait().assert(3, &[], "more than a second");
}

#[test]
fn tls_and_sentinel_nodes_are_joined() {
    let tls = TlsServer::start(false);
    let (primary, primary_port) = on_port(&[]);
    let (sentinel, port) = on_port(&["--sentinel"]);
    run(&sentinel, &format!("SENTINEL MONITOR main 127.0.0.1 {primary_port} 1"));
    let url = format!("redis+sentinel://127.0.0.1:{port}/main");
    let servers = [&tls.server, &primary];
    let capture = Capture::start(
        &[&tls.url(), &url, "--tls-ca", tls.authority_file().to_str().unwrap()],
        &servers,
    );
    servers.iter().for_each(|server| hold(server, "job"));
    servers.iter().for_each(|server| run(server, "FLUSHALL"));
    servers.iter().for_each(|server| renew(server, "job", TTL));
    capture.interrupt().assert(1, &["flushed"], "2 servers");
    assert_ends(&["--node", &url, &primary.url()], 2, "same server");
    assert_ends(&["--node", &sentinel.url()], 4, "redis+sentinel://");
}

/// A cluster, with the ports of its servers.
fn two_shards() -> [(Server, u16); 2] {
    let [(first, port), (second, second_port)] = ["0 8000", "8001 16383"].map(|slots| {
        let (server, port) = on_port(&["--cluster-enabled", "yes"]);
        run(&server, &format!("CLUSTER ADDSLOTSRANGE {slots}"));
        (server, port)
    });
    run(&second, &format!("CLUSTER MEET 127.0.0.1 {port}"));
    for server in [&first, &second] {
        assert!(eventually(|| server.query::<String>(&["CLUSTER", "INFO"]).contains("state:ok")));
    }
    [(first, port), (second, second_port)]
}

#[test]
#[ignore = "slow"]
fn every_shard_of_a_cluster_is_captured() {
    let [(first, port), (second, _)] = two_shards();
    let capture =
        Capture::start(&[&format!("redis+cluster://127.0.0.1:{port}")], &[&first, &second]);
    renew_after_release(&first, "b");
    renew_after_release(&second, "a");
    capture.interrupt().assert(1, &["renewal_after_own_release"; 2], "2 servers");
}
