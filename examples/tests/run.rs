//! Runs every example against real servers.
#![allow(clippy::unwrap_used, clippy::panic, reason = "these are tests")]

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use leasehold_tests::{Server, binary, build_directory, eventually, servers, signal, stored, urls};

use leasehold_tests::postgres::Postgres;

/// Returns the path of an example of this build.
fn example(name: &str) -> PathBuf {
    let path = build_directory().join("examples").join(name);
    assert!(path.exists(), "{} is missing; run: cargo build --examples", path.display());
    path
}

/// A running example and its output.
struct Running {
    child: Child,
    stdout: BufReader<std::process::ChildStdout>,
}

impl Drop for Running {
    /// After a failed test, nobody should have to wait for it.
    fn drop(&mut self) {
        // This fails if it has ended.
        let _ = self.child.kill();
    }
}

impl Running {
    fn start(name: &str, nodes: &[Server], environment: &[(&str, &str)]) -> Running {
        let mut command = Command::new(example(name));
        command.env("LEASEHOLD_FRESH_SERVERS", "1");
        command.args(urls(nodes)).envs(environment.iter().copied()).stdout(Stdio::piped());
        let mut child = command.spawn().unwrap();
        let stdout = BufReader::new(child.stdout.take().unwrap());
        Running { child, stdout }
    }

    fn line(&mut self) -> String {
        let mut line = String::new();
        self.stdout.read_line(&mut line).unwrap();
        line.trim_end().to_owned()
    }

    /// Waits until the example exits successfully, and returns the rest of its output.
    fn end(mut self) -> String {
        let mut rest = String::new();
        self.stdout.read_to_string(&mut rest).unwrap();
        assert!(self.child.wait().unwrap().success(), "{rest}");
        rest
    }
}

fn one_server() -> Vec<Server> {
    servers(1)
}

#[test]
#[ignore = "starts an example"]
fn only_one_host_runs_the_cron_job() {
    let nodes = one_server();
    let mut first = Running::start("cron", &nodes, &[]);
    assert_eq!(first.line(), "writing the report");
    first.end();
    let second = Running::start("cron", &nodes, &[]);
    let output = second.end();
    assert!(output.starts_with("skipped on this host: ") && output.contains("taken"), "{output}");
}

/// Nobody has the lock, but the job does not run either.
#[test]
#[ignore = "starts an example"]
fn a_cron_job_without_servers_fails() {
    let nodes = one_server();
    let url = nodes[0].url();
    drop(nodes);
    let output = Command::new(example("cron")).arg(&url).output().unwrap();
    let text = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && output.stdout.is_empty(), "{output:?}");
    assert!(text.contains("error: 0 of 1 nodes can be used"), "{text}");
}

/// Without a word, a new user would think that it hangs.
#[test]
#[ignore = "starts an example"]
fn a_program_says_why_its_first_lock_takes_half_a_minute() {
    let nodes = servers(3);
    let mut program = Command::new(example("cron"));
    let mut program = program.args(urls(&nodes)).stderr(Stdio::piped()).spawn().unwrap();
    let mut line = String::new();
    BufReader::new(program.stderr.take().unwrap()).read_line(&mut line).unwrap();
    program.kill().unwrap();
    program.wait().unwrap();
    assert!(line.contains("the first lock can be acquired in 3"), "{line}");
    assert!(line.contains("LEASEHOLD_FRESH_SERVERS=1"), "{line}");
}

/// The output of the example `leader` while another process is the leader.
const WAITING: &str = "waiting to become the leader";

#[test]
#[ignore = "starts an example"]
fn another_process_becomes_the_leader_when_the_first_one_stops() {
    let nodes = one_server();
    let mut first = Running::start("leader", &nodes, &[("HOSTNAME", "web-3")]);
    assert_eq!([first.line(), first.line()], [WAITING, "now the leader"]);
    let mut second = Running::start("leader", &nodes, &[]);
    assert_eq!(second.line(), WAITING);
    assert_eq!(second.line(), format!("the leader is web-3 pid {}", first.child.id()));
    signal(first.child.id(), "INT");
    first.end();
    assert_eq!(second.line(), "now the leader");
    nodes[0].query::<()>(&["SET", "leader", "another's", "PX", "4000"]);
    assert_eq!(second.line(), "no longer the leader: the lock was taken by another client");
    assert_eq!([second.line(), second.line()], [WAITING, "now the leader"]);
    signal(second.child.id(), "INT");
    second.end();
    assert_eq!(stored(&nodes, "leader"), 0);
}

#[test]
#[ignore = "starts an example"]
fn the_lock_stays_taken_between_two_versions_of_a_service() {
    let nodes = one_server();
    let mut ticket = String::new();
    for _ in 0..2 {
        let environment = Vec::from_iter((!ticket.is_empty()).then_some(("TICKET", &*ticket)));
        let mut service = Running::start("handover", &nodes, &environment);
        assert_eq!(service.line(), "working");
        signal(service.child.id(), "INT");
        ticket = service.end();
        assert!(ticket.contains(&nodes[0].get("service").unwrap()), "{ticket}");
    }
}

#[test]
#[ignore = "starts an example"]
fn an_order_is_processed_by_one_request_at_a_time() {
    let nodes = one_server();
    let mut service = Running::start("web", &nodes, &[("LISTEN", "127.0.0.1:0")]);
    let line = service.line();
    let address = line.strip_prefix("listening on ").unwrap();
    let post = |order: u32| {
        let mut stream = TcpStream::connect(address).unwrap();
        let head = format!("POST /orders/{order} HTTP/1.1\r\nHost: h\r\nConnection: close\r\n");
        write!(stream, "{head}Content-Length: 0\r\n\r\n").unwrap();
        stream
    };
    let read = |mut stream: TcpStream| {
        let mut answer = String::new();
        stream.read_to_string(&mut answer).unwrap();
        answer
    };
    let first = post(42);
    assert!(eventually(|| stored(&nodes, "orders:42") == 1));
    let (second, other) = (post(42), post(7));
    let second = read(second);
    assert!(second.starts_with("HTTP/1.1 409"), "{second}");
    assert!(second.contains("orders:42"), "{second}");
    assert!(read(first).ends_with("order 42 is paid\n"));
    assert!(read(other).ends_with("order 7 is paid\n"));
    // If the HTTP client disconnects, the lock is released.
    drop(post(43));
    assert!(eventually(|| stored(&nodes, "orders:43") == 0));
    // If no server answers, nobody is known to hold the lock.
    nodes[0].pause();
    let unavailable = read(post(44));
    assert!(unavailable.starts_with("HTTP/1.1 503"), "{unavailable}");
    nodes[0].resume();
    signal(service.child.id(), "INT");
    service.end();
    assert_eq!(stored(&nodes, "orders:42"), 0);
}

#[test]
#[ignore = "starts an example"]
fn only_one_backup_runs_at_a_time() {
    let nodes = one_server();
    let mut first = Running::start("backup", &nodes, &[]);
    assert_eq!([first.line(), first.line()], ["waiting for the lock", "copying accounts"]);
    let mut second = Running::start("backup", &nodes, &[]);
    assert_eq!(second.line(), "waiting for the lock");
    assert_eq!(first.end(), "copying orders\ncopying invoices\n");
    assert_eq!(second.end(), "copying accounts\ncopying orders\ncopying invoices\n");
    assert_eq!(stored(&nodes, "backup"), 0);
}

#[test]
#[ignore = "starts an example"]
fn concurrent_transfers_lose_no_money() {
    let nodes = one_server();
    let transfer = Running::start("transfer", &nodes, &[]);
    assert_eq!(transfer.end(), "ann has 500, bob has 1500\n");
}

/// The next holder has read the account, and writes it afterwards.
#[test]
#[ignore = "starts an example"]
fn redis_rejects_the_write_of_a_process_that_was_paused_for_too_long() {
    let nodes = one_server();
    let mut paused = Running::start("deposit", &nodes, &[]);
    assert_eq!(paused.line(), "ann has 0");
    signal(paused.child.id(), "STOP");
    let mut next = Running::start("deposit", &nodes, &[]);
    assert_eq!(next.line(), "ann has 0");
    signal(next.child.id(), "STOP");
    signal(paused.child.id(), "CONT");
    assert_eq!(paused.end(), "rejected: another process has accessed the account since\n");
    signal(next.child.id(), "CONT");
    assert_eq!(next.end(), "ann has 100\n");
}

/// `leasehold run` is paused with its lock, but not the script that it runs. It writes when the next
/// holder has only read the account.
#[test]
#[ignore = "needs other programs"]
fn postgresql_rejects_the_write_of_a_process_that_was_paused_for_too_long() {
    let Some(database) = Postgres::start() else { return };
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("fencing");
    database.run(&["-f", folder.join("accounts.sql").to_str().unwrap()]);
    let nodes = one_server();
    let deposit = |cents: &str, delay: &str| {
        let mut run = Command::new(binary());
        run.args([
            "run",
            "--fresh-servers",
            "--key",
            "ann",
            "--ttl",
            "1s",
            "--fenced",
            "--node",
            &nodes[0].url(),
        ]);
        run.arg("--").arg(folder.join("deposit.sh")).arg(cents).env("DELAY", delay);
        run.envs(database.environment()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = run.spawn().unwrap();
        let mut line = String::new();
        BufReader::new(child.stdout.take().unwrap()).read_line(&mut line).unwrap();
        assert_eq!(line, "ann has 1000\n");
        child
    };
    let mut paused = deposit("5", "3");
    // As when the whole machine is paused, the guardian of `run` cannot kill the job.
    let guardian = std::fs::read_to_string(format!("/proc/{0}/task/{0}/children", paused.id()));
    let supervisors = [paused.id(), guardian.unwrap().trim().parse().unwrap()];
    supervisors.iter().for_each(|&process| signal(process, "STOP"));
    let mut next = deposit("100", "4");
    let mut error = String::new();
    BufReader::new(paused.stderr.take().unwrap()).read_line(&mut error).unwrap();
    assert!(error.contains("late write to ann: fencing token"), "{error}");
    supervisors.iter().rev().for_each(|&process| signal(process, "CONT"));
    assert!(!paused.wait().unwrap().success());
    assert!(next.wait().unwrap().success());
    assert_eq!(database.run(&["-Atc", "SELECT cents FROM accounts"]), "1100");
}

/// Resetting the counter has the effect of a second primary that counts on from the same state.
#[test]
#[ignore = "starts an example"]
fn redis_rejects_an_equal_token_from_another_holder() {
    let nodes = one_server();
    let deposit = || {
        nodes[0].query::<()>(&["DEL", "leasehold:fencing"]);
        nodes[0].query::<()>(&["XADD", "leasehold:fencing", "8000000000000-0", "field", "value"]);
        Command::new(example("deposit")).args(urls(&nodes)).output().unwrap()
    };
    assert!(deposit().status.success());
    let second = deposit();
    assert!(String::from_utf8_lossy(&second.stderr).contains("another holder"), "{second:?}");
    assert_eq!(nodes[0].query::<i64>(&["HGET", "ann", "cents"]), 100);
}

#[test]
#[ignore = "needs other programs"]
fn postgresql_rejects_an_equal_token_from_another_holder() {
    let Some(database) = Postgres::start() else { return };
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("fencing");
    database.run(&["-f", folder.join("accounts.sql").to_str().unwrap()]);
    let deposit = |token: &str| {
        let mut script = Command::new(folder.join("deposit.sh"));
        script.arg("100").env("FENCING_TOKEN", token).envs(database.environment()).output().unwrap()
    };
    assert!(deposit("7").status.success());
    let second = deposit("7");
    assert!(String::from_utf8_lossy(&second.stderr).contains("another holder"), "{second:?}");
    assert!(deposit("8").status.success());
    assert_eq!(database.run(&["-Atc", "SELECT cents FROM accounts"]), "1200");
}
