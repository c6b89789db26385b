//! This library and go-redsync exclude each other on the same key.
//!
//! The tests need Go, and a network connection for the first build. Without them they are skipped,
//! or fail with `REQUIRE_ALL=1`.
#![allow(clippy::unwrap_used, clippy::panic, clippy::print_stderr, reason = "these are tests")]

use std::ffi::OsString;
use std::io::{BufRead, BufReader, Write};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::sync::OnceLock;
use std::time::Duration;

use leasehold::Retry;
use leasehold::{AcquireError, Client, Loss, Vote};
use leasehold_tests::{LONG_TTL, Server, eventually, library_paths, servers, stored, urls};

/// Builds the program that uses go-redsync and returns its command line, or `None` if it cannot be
/// built.
fn program() -> Option<&'static [OsString]> {
    static PROGRAM: OnceLock<Option<Vec<OsString>>> = OnceLock::new();
    let build = || {
        let why = match library_paths().go_program("go-redsync") {
            Ok(program) => return Some(program),
            Err(why) => why,
        };
        leasehold_tests::skip(&why);
        None
    };
    PROGRAM.get_or_init(build).as_deref()
}

/// A process that uses go-redsync. `tests/interop/go-redsync/main.go` describes its commands.
struct Redsync {
    child: Child,
    input: ChildStdin,
    output: BufReader<ChildStdout>,
}

impl Redsync {
    fn start(nodes: &[Server]) -> Option<Redsync> {
        let (program, words) = program()?.split_first().unwrap();
        let mut command = Command::new(program);
        command.args(words).args(urls(nodes)).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.spawn().unwrap();
        let input = child.stdin.take().unwrap();
        let output = BufReader::new(child.stdout.take().unwrap());
        Some(Redsync { child, input, output })
    }

    fn query(&mut self, command: &str) -> String {
        self.send(command);
        self.answer()
    }

    fn send(&mut self, command: &str) {
        writeln!(self.input, "{command}").unwrap();
    }

    fn answer(&mut self) -> String {
        let mut line = String::new();
        self.output.read_line(&mut line).unwrap();
        line.trim_end().to_owned()
    }
}

impl Drop for Redsync {
    fn drop(&mut self) {
        // These only fail if the process has already ended.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

async fn connect(nodes: &[Server], ttl: Duration) -> Client {
    let retry = Retry {
        attempts: None,
        delay_min: Duration::from_millis(5),
        delay_max: Duration::from_millis(10),
    };
    let builder = Client::builder().nodes(urls(nodes)).restart_guard(false).retry(retry);
    builder.ttl(ttl).connect().await.unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs other programs"]
async fn the_libraries_exclude_each_other() {
    for count in [1, 3] {
        let nodes = servers(count);
        let Some(mut redsync) = Redsync::start(&nodes) else { return };
        let client = connect(&nodes, Duration::from_secs(2)).await;

        assert_eq!(redsync.query("try k 60000"), "ok");
        let error = client.try_acquire("k").await.unwrap_err();
        let AcquireError::Taken { last, .. } = &error else { panic!("{error:?}") };
        assert!(last.iter().any(|(_, vote)| *vote == Vote::Taken), "{error}");
        // The failed attempt did not delete the key.
        assert_eq!(redsync.query("extend"), "ok");
        assert_eq!(redsync.query("unlock"), "ok");
        assert_eq!(stored(&nodes, "k"), 0);

        let guard = client.acquire("k").await.unwrap();
        assert!(eventually(|| stored(&nodes, "k") == count));
        assert_eq!(redsync.query("try k 60000"), "taken");
        // The lock survives two renewals after that attempt.
        let until = guard.valid_until();
        assert!(eventually(|| guard.valid_until() > until + Duration::from_millis(1_200)));
        assert_eq!(redsync.query("try k 60000"), "taken");
        assert!(guard.release().await.unwrap().unsettled.is_empty());
        assert_eq!(redsync.query("try k 60000"), "ok");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs other programs"]
async fn neither_changes_the_lock_of_the_other() {
    let nodes = servers(3);
    let Some(mut redsync) = Redsync::start(&nodes) else { return };
    let client = connect(&nodes, LONG_TTL).await;
    let guard = client.acquire("k").await.unwrap();
    assert!(eventually(|| stored(&nodes, "k") == 3));
    nodes.iter().for_each(|node| node.query::<()>(&["DEL", "k"]));
    assert_eq!(redsync.query("try k 60000"), "ok");
    guard.extend().await.unwrap_err();
    assert_eq!(guard.lost().await, Loss::Taken);
    drop(guard);
    assert!(client.shutdown().await.unwrap().unsettled.is_empty());
    assert_eq!(stored(&nodes, "k"), 3);

    nodes.iter().for_each(|node| node.query::<()>(&["DEL", "k"]));
    let client = connect(&nodes, LONG_TTL).await;
    let guard = client.acquire("k").await.unwrap();
    assert!(redsync.query("extend").starts_with("failed"));
    assert!(redsync.query("unlock").starts_with("failed"));
    assert!(guard.is_held() && guard.extend().await.is_ok());
}

/// Both clients increment a counter by reading and then writing it. Without mutual exclusion,
/// updates would be lost.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs other programs"]
async fn no_update_is_lost_under_contention() {
    const TIMES: u32 = 100;
    let (nodes, database) = (servers(3), Server::start());
    let Some(mut redsync) = Redsync::start(&nodes) else { return };
    let client = connect(&nodes, LONG_TTL).await;
    redsync.send(&format!("add k 2000 {TIMES} {} sum", database.url()));
    for _ in 0..TIMES {
        let guard = client.acquire("k").await.unwrap();
        let before: u32 = database.get("sum").map_or(0, |sum| sum.parse().unwrap());
        guard.extend().await.unwrap();
        tokio::time::sleep(Duration::from_millis(2)).await;
        guard.ensure_held().unwrap();
        database.query::<()>(&["SET", "sum", &(before + 1).to_string()]);
        let _ = guard.release().await.unwrap();
        // Gives the other client a chance to acquire the lock.
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    assert_eq!(redsync.answer(), format!("done {TIMES}"));
    assert_eq!(database.get("sum").unwrap(), (2 * TIMES).to_string());
}
