//! Clients of the releases and of this version exclude each other, share increasing tokens, and hand
//! locks over. Those of this version use repair, with and without a label.
//!
//! The released libraries are built from the git history. Without that, the tests are skipped, or fail
//! with `REQUIRE_ALL=1`.

use std::fs;
use std::io::{BufRead, BufReader, Lines, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::sync::OnceLock;

use leasehold::blocking::Client;
use leasehold::{Builder, KeyState, Lock, Ticket};
use leasehold_test_servers::Connection;
use leasehold_tests::{
    LONG_TTL, Server, TIMEOUT, done, eventually, programs, servers, stored, urls,
};
use redis::{cmd, from_redis_value_ref};

const SOURCE: &str = include_str!("../interop/released/client.rs");

struct Release {
    commit: &'static str,
    /// What its library can do, as the names for `--cfg` in [`SOURCE`].
    abilities: &'static [&'static str],
    /// The program with its client, which is built when it is first needed.
    program: OnceLock<Option<PathBuf>>,
}

impl Release {
    const fn new(commit: &'static str, abilities: &'static [&'static str]) -> Release {
        Release { commit, abilities, program: OnceLock::new() }
    }

    fn has(&self, ability: &str) -> bool {
        self.abilities.contains(&ability)
    }
}

/// From the oldest to the latest. `cli/tests/released/README.md` has their versions.
static RELEASES: [Release; 8] = [
    Release::new("db5fa1c9a431ba881b5e5dbbb37a5eef8c471dba", &[]),
    Release::new("b36f5d9c11670903f66e700fe2dec3b9ec232248", &["hand_over"]),
    Release::new("1d794d2108d48b62cf521b48e800638229a0cc80", &["hand_over", "label"]),
    Release::new("d72e991d0b781af07051818443fe567c9cf12b2e", &["hand_over", "label"]),
    Release::new("dfb613dc7d509eae16b0f79bfd68015fb2fb2b6d", &["hand_over", "label"]),
    Release::new("26d07f72ca73b440f3334699e007dad6c193dba5", &["hand_over", "label"]),
    Release::new("726dfce203cc79e52a0bae4ea27c827b57303d7b", &["hand_over", "label"]),
    Release::new("d8daf8d13f1bf8fe75a330441a1ce77830fd7b87", &["hand_over", "label"]),
];

/// Builds [`SOURCE`] as a program of the released package, with that release's dependencies.
fn build(commit: &str, abilities: &[&str]) -> Option<PathBuf> {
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
        .args(["rustc", "--locked", "-p", "leasehold", "--bin", "client", "--target-dir", "target"])
        .args(["--config", "profile.dev.opt-level=0", "--config", "profile.dev.debug=false"])
        .args(["--", "--allow", "unexpected_cfgs"])
        .args(abilities.iter().flat_map(|ability| ["--cfg", *ability])));
    Some(folder.join("target/debug/client"))
}

/// A process with a client of a release.
struct OldClient {
    child: Child,
    answers: Lines<BufReader<ChildStdout>>,
}

impl OldClient {
    fn start(release: &Release, urls: &[String]) -> Option<OldClient> {
        leasehold_tests::needs_external("the git history");
        let program = release.program.get_or_init(|| build(release.commit, release.abilities));
        let mut command = Command::new(program.as_ref()?);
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
fn hand_over_in_a_circle(mut old: OldClient, knows_labels: bool, [plain, labelled]: &[Client; 2]) {
    for keys in ["d", "{e}:1 {e}:2"] {
        let [plain, labelled] =
            [plain, labelled].map(|new| new.lock_all(keys.split(' ')).with(Lock::fenced));
        let mut tokens = vec![old.acquire(keys)];
        for first in [&labelled, &plain] {
            let ticket: Ticket = old.ask("hand_over").parse().unwrap();
            assert!(first.try_acquire().is_err());
            let guard = first.adopt(&ticket).unwrap();
            tokens.push(guard.fencing_token());
            guard.extend().unwrap();
            assert_eq!(old.try_acquire(keys), None);
            assert!(old.ask(&format!("adopt {ticket}")).parse::<u64>().is_err(), "adopted twice");

            let ticket = guard.hand_over().unwrap();
            if std::ptr::eq(first, &labelled) && !knows_labels {
                // The release cannot read this ticket, and leaves it usable.
                let refusal = old.ask(&format!("adopt {ticket}"));
                assert!(refusal.contains("ticket"), "{refusal}");
            }
            let second = if knows_labels { first } else { &plain };
            let guard = second.adopt(&ticket).unwrap();
            tokens.push(guard.fencing_token());

            let ticket = guard.hand_over().unwrap().to_string();
            // A release that does not know this mark of a fenced giver must ignore it.
            assert!(ticket.split(':').skip(2).any(|field| field.starts_with('+')), "{ticket}");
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
fn assert_compatible(release: &Release, urls: &[String], servers: &[Server], database: u8) {
    let Some(old) = OldClient::start(release, urls) else { return };
    let new = new_clients(|| builder(urls));
    let result = take_turns(old, &new, servers, database);
    assert_eq!(result, Ok(()), "{urls:?} on {}", servers[0].program().name());
    if release.has("hand_over") {
        hand_over_in_a_circle(OldClient::start(release, urls).unwrap(), release.has("label"), &new);
    }
}

/// Defines a module with tests that call these functions for the latest release, or in the large size for all.
macro_rules! for_each_release {
    ($($test:ident),*) => {
        mod for_each_release {
            $(#[test]
            #[ignore = "builds releases from the git history"]
            fn $test() {
                for release in super::RELEASES.iter().rev().take(leasehold_test_size::sized(1, usize::MAX)) {
                    eprintln!("release {}", release.commit);
                    super::$test(release);
                }
            })*
        }
    };
}

for_each_release!(
    one_and_three_servers_of_every_program,
    a_database_number_in_every_kind_of_url,
    a_cluster,
    a_lease_that_is_repaired_at_every_server,
    a_moved_lock_or_counter_is_noticed,
    read_each_others_labels
);

fn read_each_others_labels(release: &Release) {
    if !release.has("label") {
        return;
    }
    let servers = servers(1);
    let urls = urls(&servers);
    let Some(mut old) = OldClient::start(release, &urls) else { return };
    let [_, labelled] = new_clients(|| builder(&urls));
    old.acquire("a");
    let KeyState::Locked { label, .. } = labelled.status("a").state else { panic!("not locked") };
    assert_eq!(label.as_deref(), Some("released: café"));
    let _guard = labelled.acquire_within("b", TIMEOUT).unwrap();
    assert_eq!(old.ask("holder b"), "web-3 pid 4711");
}

fn one_and_three_servers_of_every_program(release: &Release) {
    for program in programs() {
        for count in [1, 3] {
            let servers: Vec<_> = (0..count).map(|_| Server::start_program(program)).collect();
            assert_compatible(release, &urls(&servers), &servers, 0);
        }
    }
}

fn a_database_number_in_every_kind_of_url(release: &Release) {
    let (server, port) = Server::start_on_free_port("--port", &[]);
    let (sentinel, sentinel_port) = Server::start_on_free_port("--port", &["--sentinel"]);
    sentinel.query::<()>(&["SENTINEL", "MONITOR", "main", "127.0.0.1", &port.to_string(), "1"]);
    for (database, url) in [
        (1, format!("redis://127.0.0.1:{port}/1")),
        (2, format!("{}?db=2", server.url())),
        (3, format!("redis+sentinel://127.0.0.1:{sentinel_port}/main/3")),
    ] {
        assert_compatible(release, &[url], std::slice::from_ref(&server), database);
    }
}

fn a_cluster(release: &Release) {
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
    assert_compatible(release, &[url], &servers, 0);
}

fn a_lease_that_is_repaired_at_every_server(release: &Release) {
    let servers = servers(3);
    let urls = urls(&servers);
    let Some(mut old) = OldClient::start(release, &urls) else { return };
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

fn a_moved_lock_or_counter_is_noticed(release: &Release) {
    for expected in [Violation::TwoHolders, Violation::TokenNotGreater] {
        let servers = [Server::start()];
        let urls = urls(&servers);
        let Some(old) = OldClient::start(release, &urls) else { return };
        let new = new_clients(|| match expected {
            Violation::TwoHolders => builder(&[format!("{}?db=1", urls[0])]),
            Violation::TokenNotGreater => builder(&urls).internal_prefix("other:"),
        });
        assert_eq!(take_turns(old, &new, &servers, 0), Err(expected));
    }
}
