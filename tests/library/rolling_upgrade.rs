//! Clients of the last release and of this version exclude each other, share increasing tokens, and hand
//! locks over. Those of this version use repair, with and without a label.
//!
//! The released library is built from the git history. Without that, the tests are skipped, or fail
//! with `REQUIRE_ALL=1`.

use std::fs;
use std::io::{BufRead, BufReader, Lines, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::sync::LazyLock;

use leasehold::blocking::Client;
use leasehold::{Builder, KeyState, Lock, Ticket};
use leasehold_test_servers::Connection;
use leasehold_tests::{
    LONG_TTL, Server, TIMEOUT, done, eventually, programs, servers, stored, urls,
};
use redis::{cmd, from_redis_value_ref};

const SOURCE: &str = include_str!("../interop/released/client.rs");

/// The commit of the last release, 0.1.7.
const LAST_RELEASE: &str = "16df302e6c5517947b8068a8eb9f5f5ba5e48066";

/// The program with the released client, which is built when it is first needed.
static PROGRAM: LazyLock<Option<PathBuf>> = LazyLock::new(|| build(LAST_RELEASE));

/// Builds [`SOURCE`] as a program of the released package, with that release's dependencies.
fn build(commit: &str) -> Option<PathBuf> {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(commit);
    fs::create_dir_all(folder.join("src/bin")).unwrap();
    let _lock = leasehold_interop::lock_directory(&folder).unwrap();
    let mut git = Command::new("git");
    git.current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/.."));
    git.args(["archive", commit, "--output"]).arg(folder.join("release.tar"));
    if !git.output().is_ok_and(|output| output.status.success()) {
        let why = format!("git cannot export commit {commit}; use a clone with the full history");
        leasehold_tests::skip(&why);
        return None;
    }
    let run = |command: &mut Command| {
        let output = command.current_dir(&folder).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    };
    // The files have the time of the commit, so cargo compiles them only once.
    run(Command::new("tar").args(["-xf", "release.tar"]));
    let source = folder.join("src/bin/client.rs");
    if !fs::read_to_string(&source).is_ok_and(|text| text == SOURCE) {
        fs::write(source, SOURCE).unwrap();
    }
    run(Command::new(env!("CARGO"))
        .args(["build", "--locked", "-p", "leasehold", "--bin", "client", "--target-dir", "target"])
        .args(["--config", "profile.dev.opt-level=0", "--config", "profile.dev.debug=false"]));
    Some(folder.join("target/debug/client"))
}

/// A process with a client of the last release.
struct OldClient {
    child: Child,
    answers: Lines<BufReader<ChildStdout>>,
}

impl OldClient {
    fn start(urls: &[String]) -> Option<OldClient> {
        leasehold_tests::needs_external("the git history");
        let mut command = Command::new(PROGRAM.as_ref()?);
        command.args(urls).env_remove("LEASEHOLD_RECORD");
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let answers = BufReader::new(child.stdout.take().unwrap()).lines();
        Some(OldClient { child, answers })
    }

    fn ask(&mut self, command: &str) -> String {
        writeln!(self.child.stdin.as_mut().unwrap(), "{command}").unwrap();
        self.answers.next().unwrap().unwrap()
    }

    /// Returns the token if the lock is granted.
    fn try_acquire(&mut self, keys: &str) -> Option<u64> {
        self.ask(&format!("acquire {keys}")).parse().ok()
    }

    /// Tries again, because the last release may not have reached all nodes yet.
    fn acquire(&mut self, keys: &str) -> u64 {
        let mut token = None;
        assert!(eventually(|| {
            token = self.try_acquire(keys);
            token.is_some()
        }));
        token.unwrap()
    }
}

impl Drop for OldClient {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

#[derive(Debug, PartialEq, Eq)]
enum Violation {
    TwoHolders,
    TokenNotGreater,
}

fn builder(urls: &[String]) -> Builder {
    let builder = leasehold::Client::builder().nodes(urls).ttl(LONG_TTL).max_ttl(LONG_TTL);
    builder
        .fresh_servers(true)
        .repair(true)
        .connect_timeout(TIMEOUT)
        .node_timeout(TIMEOUT)
        .release_within(TIMEOUT)
}

/// A client without a label, and one with.
fn new_clients(builder: impl Fn() -> Builder) -> [Client; 2] {
    [builder(), builder().label("web-3 pid 4711")]
        .map(|builder| Client::connect_with(builder).unwrap())
}

/// Sets all counters to a time that is centuries ahead. Counters follow the clock, so otherwise even
/// separate ones would give increasing tokens.
fn advance_counters(server: &Server, database: u8) {
    let mut connection = done(Connection::open(server));
    let replies = done(
        connection
            .ask(&[cmd("SELECT").arg(database).clone(), cmd("KEYS").arg("*fencing*").clone()]),
    );
    for counter in from_redis_value_ref::<Vec<String>>(&replies[1]).unwrap() {
        done(connection.ask(&[cmd("XADD").arg(counter).arg(&["8000000000000-0", "", ""]).clone()]));
    }
}

/// Passes locks back and forth between the two versions.
fn take_turns(
    mut old: OldClient,
    new: &[Client; 2],
    servers: &[Server],
    database: u8,
) -> Result<(), Violation> {
    // In a cluster, `a` and `b` are on different shards.
    for keys in ["a", "b", "{c}:1 {c}:2"] {
        let locks = new.each_ref().map(|new| new.lock_all(keys.split(' ')).with(Lock::fenced));
        let mut tokens = vec![old.acquire(keys)];
        assert_eq!(old.ask("release"), "ok");
        servers.iter().for_each(|server| advance_counters(server, database));
        for turn in 0..4 {
            let (lock, other) = (&locks[turn % 2], &locks[1 - turn % 2]);
            tokens.push(old.acquire(keys));
            assert_eq!(old.ask("extend"), "ok");
            if lock.try_acquire().is_ok() {
                return Err(Violation::TwoHolders);
            }
            assert_eq!(old.ask("release"), "ok");

            let guard = lock.acquire_within(TIMEOUT).unwrap();
            tokens.push(guard.fencing_token());
            guard.extend().unwrap();
            if old.try_acquire(keys).is_some() || other.try_acquire().is_ok() {
                return Err(Violation::TwoHolders);
            }
            guard.release().unwrap();
        }
        assert!(tokens[1] >= 8_000_000_000_000_000, "no counter was advanced: {tokens:?}");
        if !tokens.is_sorted_by(|earlier, later| earlier < later) {
            return Err(Violation::TokenNotGreater);
        }
    }
    Ok(())
}

/// Passes a lock from the released client through both new ones and back, without a release.
fn hand_over_in_a_circle(mut old: OldClient, [plain, labelled]: &[Client; 2]) {
    for keys in ["d", "{e}:1 {e}:2"] {
        let [plain, labelled] =
            [plain, labelled].map(|new| new.lock_all(keys.split(' ')).with(Lock::fenced));
        let mut tokens = vec![old.acquire(keys)];
        for new in [&labelled, &plain] {
            let ticket: Ticket = old.ask("hand_over").parse().unwrap();
            assert!(new.try_acquire().is_err());
            let guard = new.adopt(&ticket).unwrap();
            tokens.push(guard.fencing_token());
            guard.extend().unwrap();
            assert_eq!(old.try_acquire(keys), None);
            assert!(old.ask(&format!("adopt {ticket}")).parse::<u64>().is_err(), "adopted twice");

            let ticket = guard.hand_over().unwrap();
            let guard = new.adopt(&ticket).unwrap();
            tokens.push(guard.fencing_token());

            let ticket = guard.hand_over().unwrap().to_string();
            let adopted = old.ask(&format!("adopt {ticket}"));
            tokens.push(adopted.parse().unwrap_or_else(|_| panic!("{adopted}")));
            assert_eq!(old.ask("extend"), "ok");
            assert!(plain.try_acquire().is_err() && labelled.try_acquire().is_err());
        }
        assert_eq!(old.ask("release"), "ok");
        tokens.push(labelled.acquire_within(TIMEOUT).unwrap().fencing_token());
        assert!(tokens.is_sorted_by(|earlier, later| earlier < later), "{tokens:?}");
    }
}

#[track_caller]
fn assert_compatible(urls: &[String], servers: &[Server], database: u8) {
    let Some(old) = OldClient::start(urls) else { return };
    let new = new_clients(|| builder(urls));
    let result = take_turns(old, &new, servers, database);
    assert_eq!(result, Ok(()), "{urls:?} on {}", servers[0].program().name());
    hand_over_in_a_circle(OldClient::start(urls).unwrap(), &new);
}

#[test]
#[ignore = "builds the last release from the git history"]
fn read_each_others_labels() {
    let servers = servers(1);
    let urls = urls(&servers);
    let Some(mut old) = OldClient::start(&urls) else { return };
    let [_, labelled] = new_clients(|| builder(&urls));
    old.acquire("a");
    let KeyState::Locked { label, .. } = labelled.status("a").state else { panic!("not locked") };
    assert_eq!(label.as_deref(), Some("released: café"));
    let _guard = labelled.acquire_within("b", TIMEOUT).unwrap();
    assert_eq!(old.ask("holder b"), "web-3 pid 4711");
}

#[test]
#[ignore = "builds the last release from the git history"]
fn one_and_three_servers_of_every_program() {
    for program in programs() {
        for count in [1, 3] {
            let servers: Vec<_> = (0..count).map(|_| Server::start_program(program)).collect();
            assert_compatible(&urls(&servers), &servers, 0);
        }
    }
}

#[test]
#[ignore = "builds the last release from the git history"]
fn a_database_number_in_every_kind_of_url() {
    let (server, port) = Server::start_on_free_port("--port", &[]);
    let (sentinel, sentinel_port) = Server::start_on_free_port("--port", &["--sentinel"]);
    sentinel.query::<()>(&["SENTINEL", "MONITOR", "main", "127.0.0.1", &port.to_string(), "1"]);
    for (database, url) in [
        (1, format!("redis://127.0.0.1:{port}/1")),
        (2, format!("{}?db=2", server.url())),
        (3, format!("redis+sentinel://127.0.0.1:{sentinel_port}/main/3")),
    ] {
        assert_compatible(&[url], std::slice::from_ref(&server), database);
    }
}

#[test]
#[ignore = "builds the last release from the git history"]
fn a_cluster() {
    let shards = [["0", "9999"], ["10000", "16383"]].map(|[first, last]| {
        let (server, port) = Server::start_on_free_port("--port", &["--cluster-enabled", "yes"]);
        server.query::<()>(&["CLUSTER", "ADDSLOTSRANGE", first, last]);
        (server, port.to_string())
    });
    shards[1].0.query::<()>(&["CLUSTER", "MEET", "127.0.0.1", &shards[0].1]);
    let url = format!("redis+cluster://127.0.0.1:{}", shards[0].1);
    let servers = shards.map(|(server, _)| server);
    for server in &servers {
        assert!(eventually(|| server.query::<String>(&["CLUSTER", "INFO"]).contains("state:ok")));
    }
    assert_compatible(&[url], &servers, 0);
}

#[test]
#[ignore = "builds the last release from the git history"]
fn a_lease_that_is_repaired_at_every_server() {
    let servers = servers(3);
    let urls = urls(&servers);
    let Some(mut old) = OldClient::start(&urls) else { return };
    for (new, key) in new_clients(|| builder(&urls)).iter().zip(["a", "b"]) {
        let guard = new.lock(key).with(Lock::fenced).acquire_within(TIMEOUT).unwrap();
        let repair = || {
            assert!(eventually(|| {
                guard.extend().unwrap();
                let values: Vec<_> = servers.iter().map(|server| server.get(key)).collect();
                values.iter().all(|value| *value == values[0])
            }));
        };
        repair();
        for server in &servers {
            server.query::<()>(&["DEL", key]);
            assert_eq!(old.try_acquire(key), None);
            repair();
        }
        let token = guard.fencing_token();
        guard.release().unwrap();
        assert!(eventually(|| stored(&servers, key) == 0));
        assert!(old.acquire(key) > token);
        assert_eq!(old.ask("release"), "ok");
    }
}

#[test]
#[ignore = "builds the last release from the git history"]
fn a_moved_lock_or_counter_is_noticed() {
    for expected in [Violation::TwoHolders, Violation::TokenNotGreater] {
        let servers = [Server::start()];
        let urls = urls(&servers);
        let Some(old) = OldClient::start(&urls) else { return };
        let new = new_clients(|| match expected {
            Violation::TwoHolders => builder(&[format!("{}?db=1", urls[0])]),
            Violation::TokenNotGreater => builder(&urls).internal_prefix("other:"),
        });
        assert_eq!(take_turns(old, &new, &servers, 0), Err(expected));
    }
}
