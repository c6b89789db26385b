//! `leasehold proxy` in front of a real Redis server.

use std::io::{BufRead, BufReader, ErrorKind, Read, Write};
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt;
use std::process::{Child, ChildStderr, Command, Stdio};

use leasehold_tests::command::leasehold;
use leasehold_tests::tls::TlsServer;
use leasehold_tests::{Server, binary, eventually, ms, signal};
use serde_json::{Value, json};

/// A running `leasehold proxy`.
struct Proxy {
    child: Child,
    stderr: BufReader<ChildStderr>,
    url: String,
}

impl Proxy {
    fn start(to: &str, options: &[&str]) -> Proxy {
        let mut command = Command::new(binary());
        command.args(["proxy", "--to", to]).args(options).stdin(Stdio::null());
        let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        let mut stderr = BufReader::new(child.stderr.take().unwrap());
        let url = next_url(&mut stderr, to);
        Proxy { child, stderr, url }
    }

    fn client(&self) -> TcpStream {
        let client = TcpStream::connect(self.url.trim_start_matches("redis://")).unwrap();
        client.set_read_timeout(Some(ms(1_000))).unwrap();
        client
    }

    /// Ends the proxy with a signal and returns what it printed to both outputs.
    fn end(mut self, name: &str) -> (String, String) {
        signal(self.child.id(), name);
        let (mut stdout, mut stderr) = (String::new(), String::new());
        self.child.stdout.take().unwrap().read_to_string(&mut stdout).unwrap();
        self.stderr.read_to_string(&mut stderr).unwrap();
        assert_eq!(self.child.wait().unwrap().code(), Some(0), "{stderr}");
        (stdout, stderr)
    }
}

/// Reads the line that names the proxy of the server `to`.
fn next_url(stderr: &mut impl BufRead, to: &str) -> String {
    let mut line = String::new();
    stderr.read_line(&mut line).unwrap();
    let url = line.split(' ').find(|word| word.starts_with("redis://"));
    let url = url.unwrap_or_else(|| panic!("{line}")).to_owned();
    let name = to.split('?').next().unwrap();
    assert!(line.ends_with(&format!("{url} forwards to {name}, seed 7\n")), "{line}");
    url
}

/// Runs a command on a new connection, and returns the first line of its reply.
fn ask(url: &str, command: &str) -> String {
    let mut client = TcpStream::connect(url.trim_start_matches("redis://")).unwrap();
    let words: Vec<&str> = command.split(' ').collect();
    // A proxy that cannot reach its server resets the connection, which leaves the reply empty.
    let _ = client.write_all(&redis::cmd(words[0]).arg(&words[1..]).get_packed_command());
    let mut reply = String::new();
    let _ = BufReader::new(client).read_line(&mut reply);
    reply
}

/// Returns the reply. Unlike the redis crate, `read_line` continues after the SIGCHLD of another test.
fn incr(client: &mut TcpStream) -> Result<String, ErrorKind> {
    client.write_all(&redis::cmd("INCR").arg("n").get_packed_command()).unwrap();
    let mut reply = String::new();
    BufReader::new(client).read_line(&mut reply).map_err(|error| error.kind())?;
    Ok(reply)
}

#[test]
fn faults_are_logged_and_counted() {
    let server = Server::start();
    let options = ["--seed", "7", "--fault", "delay 1ms incr #1", "--fault", "reply_loss INCR #2"];
    let proxy = Proxy::start(&server.url(), &options);
    let mut client = proxy.client();
    assert_eq!(incr(&mut client).unwrap(), ":1\r\n");
    assert_eq!(incr(&mut client), Err(ErrorKind::WouldBlock));
    assert!(eventually(|| server.get("n").as_deref() == Some("2")));

    let (stdout, stderr) = proxy.end("INT");
    let lines: Vec<&str> = stderr.lines().collect();
    assert_eq!(lines.len(), 2, "{stderr}");
    assert!(lines[0].contains("delay 1ms") && lines[0].contains("command=INCR"), "{stderr}");
    assert!(lines[1].contains("reply_loss") && lines[1].contains("connection=1"), "{stderr}");
    assert!(stdout.lines().all(|line| line.chars().count() <= 100), "{stdout}");
    let row =
        |at: usize| -> Vec<&str> { stdout.lines().nth(at).unwrap().split_whitespace().collect() };
    assert_eq!(row(1), ["│", "fault", "matched", "injected", "│"], "{stdout}");
    assert_eq!(row(3), ["│", "delay", "1ms", "incr", "#1", "2", "1", "│"], "{stdout}");
    assert_eq!(row(4), ["│", "reply_loss", "INCR", "#2", "2", "1", "│"], "{stdout}");
    assert!(stdout.contains("1 connection, "), "{stdout}");
}

#[test]
fn sigterm_ends_the_proxy_and_the_counts_can_be_json() {
    let server = Server::start();
    let options = ["--seed", "7", "--json", "--quiet", "--fault", "reset INCR"];
    let proxy = Proxy::start(&server.url(), &options);
    assert_eq!(incr(&mut proxy.client()), Err(ErrorKind::ConnectionReset));
    let (stdout, stderr) = proxy.end("TERM");
    assert_eq!(stderr, "");
    let report: Value = serde_json::from_str(&stdout).unwrap();
    assert_eq!(report["to"], server.url());
    assert_eq!((&report["seed"], &report["connections"]), (&json!(7), &json!(1)));
    let wanted = json!([{ "fault": "reset INCR", "matched": 1, "injected": 1 }]);
    assert_eq!(report["faults"], wanted);
}

#[test]
fn the_proxy_ends_after_the_given_time() {
    let server = Server::start();
    let proxy = Proxy::start(&server.url(), &["--seed", "7", "--for", "100ms"]);
    let Proxy { child, .. } = proxy;
    let ended = child.wait_with_output().unwrap();
    assert_eq!(ended.status.code(), Some(0));
    let text = String::from_utf8(ended.stdout).unwrap();
    assert_eq!(text, "0 connections, 0 requests, 0 replies\n");
}

#[test]
fn the_servers_of_redlock_are_recorded_with_equal_hashes_and_without_secrets() {
    let (first, second) = (Server::start(), TlsServer::start(false));
    let folder = tempfile::tempdir().unwrap();
    let logs = folder.path().join("logs");
    let (to, authority) = (second.url(), second.authority_file());
    let options = [
        ["--seed", "7"],
        ["--to", &to],
        ["--tls-ca", authority.to_str().unwrap()],
        ["--save", logs.to_str().unwrap()],
        ["--key", "job:*"],
    ];
    let options = [options.as_flattened(), &["--json"]].concat();
    let mut proxy = Proxy::start(&format!("{}?pass=secret", first.url()), &options);
    for url in [proxy.url.clone(), next_url(&mut proxy.stderr, &to)] {
        ask(&url, "AUTH default secret");
        assert_eq!(ask(&url, "SET job:1 secret-token-0123456789 NX PX 60000"), "+OK\r\n");
        assert_eq!(ask(&url, "GET job:1"), "$23\r\n");
        assert_eq!(ask(&url, "SET lock:secret secret NX PX 60000"), "+OK\r\n");
    }
    let (stdout, stderr) = proxy.end("INT");
    let report: Value = serde_json::from_str(&stdout).unwrap();
    assert_eq!((&report["requests"], &report["servers"][1]["replies"]), (&json!(8), &json!(4)));
    assert!(!(stdout + &stderr).contains("secret"));

    let files = [0, 1].map(|node| report["servers"][node]["saved"]["file"].as_str().unwrap());
    let hashes = files.map(|file| {
        assert_eq!(std::fs::metadata(file).unwrap().permissions().mode() & 0o777, 0o600);
        let text = std::fs::read_to_string(file).unwrap();
        assert!(!text.contains("secret") && text.contains("reply]"), "{text}");
        text.split("\"job:1\" ").nth(1).unwrap().split(' ').next().unwrap().to_owned()
    });
    assert_eq!(hashes[0], hashes[1]);
    let diagnosed = leasehold(folder.path(), &["diagnose", "--key", "job:*", files[0], files[1]]);
    assert!(diagnosed.code == 0 && diagnosed.stdout.contains("job:1"), "{diagnosed:?}");
}

#[test]
fn a_recording_can_be_read_while_it_grows_and_after_sigkill() {
    let server = Server::start();
    let folder = tempfile::tempdir().unwrap();
    let options = ["--seed", "7", "--key", "lock:*", "--save", folder.path().to_str().unwrap()];
    let mut proxy = Proxy::start(&server.url(), &options);
    ask(&proxy.url, "SET lock:1 token-0123456789 NX PX 60000");
    let read = || std::fs::read_to_string(folder.path().join("node0.log")).unwrap();
    assert!(eventually(|| read().contains("reply]")));
    proxy.child.kill().unwrap();
    proxy.child.wait().unwrap();
    let diagnosed = leasehold(folder.path(), &["diagnose", "--key", "lock:*", "node0.log"]);
    assert!(diagnosed.code == 0 && diagnosed.stdout.contains("lock:1"), "{diagnosed:?}");
}

#[test]
fn traffic_goes_on_when_the_recording_cannot_be_written() {
    let (server, folder) = (Server::start(), tempfile::tempdir().unwrap());
    let mut command = Command::new("sh");
    command.args(["-c", "ulimit -f 0; exec \"$@\"", "sh"]).arg(binary());
    command.args(["proxy", "--seed", "7", "--to", &server.url(), "--save"]).arg(folder.path());
    let mut child = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    // The warning and the address come from different threads.
    let mut stderr = BufReader::new(child.stderr.take().unwrap()).lines().map(Result::unwrap);
    let mut lines: Vec<String> = stderr.by_ref().take(2).collect();
    lines.sort();
    assert!(lines[1].contains("node0.log ends here, but traffic goes on"), "{lines:?}");
    assert_eq!(ask(lines[0].split(' ').nth(2).unwrap(), "SET lock:1 token NX"), "+OK\r\n");
    signal(child.id(), "INT");
    assert!(stderr.any(|line| line.contains("cannot write")));
    assert_eq!(child.wait().unwrap().code(), Some(4));
}

#[test]
fn a_server_with_an_untrusted_certificate_gets_no_traffic() {
    let (server, other) = (TlsServer::start(false), TlsServer::start(false));
    let authority = other.authority_file();
    let options = ["--seed", "7", "--tls-ca", authority.to_str().unwrap()];
    let proxy = Proxy::start(&server.url(), &options);
    assert_eq!(ask(&proxy.url, "PING"), "");
    let (_, stderr) = proxy.end("INT");
    assert!(stderr.contains("TLS with the server failed: invalid peer certificate"), "{stderr}");
}

#[test]
fn a_proxy_that_cannot_listen_leaves_no_recording() {
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let taken = taken.local_addr().unwrap().to_string();
    let (server, folder) = (Server::start(), tempfile::tempdir().unwrap());
    let arguments = ["proxy", "--to", &server.url(), "--save", "logs", "--for", "1ms"];
    assert_eq!(leasehold(folder.path(), &[&arguments[..], &["--listen", &taken]].concat()).code, 4);
    let ended = leasehold(folder.path(), &arguments);
    assert!(ended.code == 0 && ended.stdout.contains("leasehold diagnose logs/*.log"), "{ended:?}");
}

#[test]
fn invalid_arguments_are_refused_in_one_line() {
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let taken = taken.local_addr().unwrap().to_string();
    for (arguments, code, says) in [
        (["--to", "http://h", "--seed", "1"], 2, "--to: cannot forward to"),
        (["--to", "redis://h", "--to", "redis://h:6379"], 2, "named twice"),
        (["--to", "redis://h", "--tls-ca", "ca.pem"], 2, "no --to uses TLS"),
        (["--to", "redis://h", "--save", env!("CARGO_MANIFEST_DIR")], 2, "not empty"),
        (["--to", "redis://h", "--fault", "slow SET"], 2, "\"slow\" is not a fault; choose one of"),
        (["--to", "redis://h", "--fault", "delay SET"], 2, "as in delay 50ms"),
        (["--to", "redis://h", "--listen", &taken], 4, "choose another address"),
    ] {
        let output = Command::new(binary()).arg("proxy").args(arguments).output().unwrap();
        let stderr = String::from_utf8(output.stderr).unwrap();
        assert_eq!(output.status.code(), Some(code), "{stderr}");
        assert!(stderr.lines().count() == 1 && stderr.contains(says), "{stderr}");
        assert!(output.stdout.is_empty());
    }
}

#[test]
fn help_and_documentation_contain_the_syntax_of_faults() {
    let output = Command::new(binary()).args(["proxy", "--help"]).output().unwrap();
    let help = String::from_utf8(output.stdout).unwrap();
    let page =
        std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/internals/proxy.md"));
    let page = page.unwrap();
    for line in leasehold_test_servers::proxy::SYNTAX.lines() {
        assert!(help.contains(line), "{line} is not in --help");
        assert!(page.contains(line), "{line} is not in docs/internals/proxy.md");
    }
    // The examples in the documentation are valid.
    let examples: Vec<&str> = page.split("--fault '").skip(1).collect();
    assert!(examples.len() >= 8, "{}", examples.len());
    for example in examples {
        let text = example.split('\'').next().unwrap();
        text.parse::<leasehold_test_servers::proxy::Rule>().unwrap();
    }
}
