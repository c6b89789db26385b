//! Helpers that the tests of several packages share: real servers, and the program `leasehold`.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, reason = "only used by tests")]

use std::ops::{Deref, DerefMut};
use std::path::{Path, PathBuf};
use std::time::Duration;

use leasehold_interop::Paths;
use rustix::process::{Pid, Signal, kill_process};

pub mod command;
pub mod homemade;
pub mod permissions;
pub mod postgres;
pub mod proxy;
pub mod relay;
pub mod tls;
mod waiting;

pub use leasehold_test_servers::{Clock, Program, TIMEOUT, TestServerError, eventually, now};
pub use waiting::{await_work, lengthening};

/// A TTL that is longer than any test, for leases that must not expire.
pub const LONG_TTL: Duration = Duration::from_secs(60);

pub const fn ms(count: u64) -> Duration {
    Duration::from_millis(count)
}

/// The path of the program `leasehold`: from `LEASEHOLD_BIN`, or the binary of this build.
///
/// # Panics
/// If the binary has not been built.
pub fn binary() -> PathBuf {
    if let Some(path) = std::env::var_os("LEASEHOLD_BIN") {
        return PathBuf::from(path);
    }
    let path = build_directory().join("leasehold");
    assert!(path.exists(), "{} is missing; run ./test.sh", path.display());
    path
}

/// The paths of the programs that use other lock libraries.
pub fn library_paths() -> Paths {
    needs_external("other lock libraries");
    let interop = Path::new(env!("CARGO_MANIFEST_DIR")).join("interop");
    Paths { interop, built: build_directory().join("interop") }
}

/// The directory with the programs of this build, such as `target/debug`.
pub fn build_directory() -> PathBuf {
    // Cargo does not promise how deep in it a test or bench is, but it locks the directory itself.
    let this = std::env::current_exe().expect("the path of this test");
    let locked = this.ancestors().find(|folder| folder.join(".cargo-lock").exists());
    locked.expect("this test is in Cargo's build directory").to_owned()
}

/// A Redis server. Errors panic, which fails the test.
#[derive(Debug)]
pub struct Server(leasehold_test_servers::Server);

impl Server {
    /// Starts a server and waits until it answers.
    pub fn start() -> Server {
        Server::start_with(&[])
    }

    /// Like [`start`](Self::start), with command-line settings such as `["--maxmemory", "1mb"]`.
    pub fn start_with(settings: &[&str]) -> Server {
        Server(done(leasehold_test_servers::Server::start(Program::Redis, settings)))
    }

    /// See [`leasehold_test_servers::Server::start_on_free_port`].
    pub fn start_on_free_port(option: &str, settings: &[&str]) -> (Server, u16) {
        let (server, port) =
            done(leasehold_test_servers::Server::start_on_free_port(option, settings));
        (Server(server), port)
    }

    /// Starts another server program.
    pub fn start_program(program: Program) -> Server {
        Server::start_program_with(program, &[])
    }

    /// Like [`start_with`](Self::start_with), for another server program.
    pub fn start_program_with(program: Program, settings: &[&str]) -> Server {
        Server(done(leasehold_test_servers::Server::start(with_downloads(program), settings)))
    }

    /// Like [`start_with`](Self::start_with), with a frozen wall clock that the test controls
    /// through [`clock`](Self::clock). The clock keeps its time when the server restarts.
    pub fn start_with_clock(program: Program, settings: &[&str]) -> Server {
        Server(done(leasehold_test_servers::Server::start_with_clock(
            with_downloads(program),
            settings,
        )))
    }

    /// The controlled wall clock of a server that was [started with one](Self::start_with_clock).
    pub fn clock(&self) -> &Clock {
        self.0.clock().expect("a server that was started with a clock")
    }

    /// Runs one command on a new connection.
    pub fn query<T: redis::FromRedisValue>(&self, command: &[&str]) -> T {
        done(self.0.query(command))
    }

    pub fn get(&self, key: &str) -> Option<String> {
        self.query(&["GET", key])
    }

    /// Stops the server with SIGSTOP. The kernel still accepts connections and data for it, but
    /// nothing answers.
    pub fn pause(&self) {
        done(self.0.pause());
    }

    /// Resumes a server after [`pause`](Self::pause).
    pub fn resume(&self) {
        done(self.0.resume());
    }

    /// Kills the server if it is running, and starts an empty one at the same address.
    pub fn restart(&mut self) {
        done(self.0.restart());
    }

    /// Deletes every key.
    pub fn flush(&self) {
        self.query::<()>(&["FLUSHALL"]);
    }
}

impl Deref for Server {
    type Target = leasehold_test_servers::Server;

    fn deref(&self) -> &leasehold_test_servers::Server {
        &self.0
    }
}

impl DerefMut for Server {
    fn deref_mut(&mut self) -> &mut leasehold_test_servers::Server {
        &mut self.0
    }
}

/// Returns the value of `result`. Panics with a readable message if it is an error.
pub fn done<T>(result: Result<T, TestServerError>) -> T {
    result.unwrap_or_else(|error| panic!("{error}"))
}

/// Returns `program`, which from now on is also found where `tests/get_servers.sh` puts it.
fn with_downloads(program: Program) -> Program {
    if program != Program::Redis {
        needs_external(program.name());
    }
    Program::search_first_in(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../target/servers"));
    program
}

/// The path of a server program that is installed or downloaded.
pub fn program_path(program: Program) -> Option<&'static Path> {
    done(with_downloads(program).path())
}

/// Declares that the running test needs more than `./test.sh` installs for the quick tests.
///
/// # Panics
/// If it runs as one of them.
pub fn needs_external(what: &str) {
    let is_quick = std::env::var_os("LEASEHOLD_QUICK_TESTS").is_some();
    assert!(!is_quick, "this test needs {what}; mark it with #[ignore]");
}

/// Reports that the running test leaves something out. `./test.sh` repeats these lines at its end.
///
/// # Panics
/// With `REQUIRE_ALL=1`.
pub fn skip(why: &str) {
    assert!(!std::env::var("REQUIRE_ALL").is_ok_and(|all| all == "1"), "{why}");
    let line = format!("SKIPPED: {} ({why})\n", std::thread::current().name().unwrap_or("a test"));
    // The harness would hide what `eprintln!` prints in a test that passes.
    let _ = std::io::Write::write_all(&mut std::io::stderr(), line.as_bytes());
}

/// Whether a server program is installed. If not, the test is [skipped](skip).
pub fn is_installed(program: Program) -> bool {
    let is_installed = program_path(program).is_some();
    if !is_installed {
        skip(&format!("{} is missing; install it: {}", program.name(), program.advice()));
    }
    is_installed
}

/// The installed server programs. Tests on the others are [skipped](is_installed).
pub fn programs() -> impl Iterator<Item = Program> {
    Program::ALL.into_iter().filter(|program| is_installed(*program))
}

pub fn servers(count: usize) -> Vec<Server> {
    (0..count).map(|_| Server::start()).collect()
}

pub fn urls(servers: &[Server]) -> Vec<String> {
    servers.iter().map(|server| server.url()).collect()
}

/// Returns the number of servers on which `key` exists.
pub fn stored(servers: &[Server], key: &str) -> usize {
    servers.iter().filter(|server| server.get(key).is_some()).count()
}

/// Sends a signal to a process. `name` is the signal without `SIG`, such as `INT`.
///
/// # Panics
/// If the process does not exist or the signal is not in the list below.
pub fn signal(process: u32, name: &str) {
    let signal = match name {
        "CONT" => Signal::CONT,
        "HUP" => Signal::HUP,
        "INT" => Signal::INT,
        "KILL" => Signal::KILL,
        "QUIT" => Signal::QUIT,
        "STOP" => Signal::STOP,
        "TERM" => Signal::TERM,
        "USR1" => Signal::USR1,
        "USR2" => Signal::USR2,
        _ => panic!("unknown signal SIG{name}: add it to this list"),
    };
    let id = i32::try_from(process).ok().and_then(Pid::from_raw).expect("a process id");
    kill_process(id, signal).unwrap_or_else(|error| panic!("SIG{name} to {process}: {error}"));
}
