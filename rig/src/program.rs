//! The server programs that tests can run against.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::OnceLock;

/// A server program.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Program {
    /// `redis-server`, from the path in `LEASEHOLD_REDIS_SERVER` or from `PATH`.
    Redis,
    /// `valkey-server`, from the path in `VALKEY_SERVER`, from `target/servers` (version 8.0), or from
    /// `PATH`.
    Valkey,
    /// Redis 8.0, from `target/servers` like the others below.
    Redis8_0,
    /// Redis 8.6, with `DELEX`.
    Redis8_6,
    /// Valkey 9.1, with `DELIFEQ`.
    Valkey9_1,
}

/// Where `tests/get_servers.sh` puts the programs.
const SERVERS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../target/servers");

impl Program {
    /// All of them.
    pub const ALL: [Program; 5] =
        [Program::Redis, Program::Valkey, Program::Redis8_0, Program::Redis8_6, Program::Valkey9_1];

    /// The name of the executable.
    pub fn name(self) -> &'static str {
        match self {
            Program::Redis => "redis-server",
            Program::Redis8_0 => "redis-8.0",
            Program::Redis8_6 => "redis-8.6",
            Program::Valkey => "valkey-server",
            Program::Valkey9_1 => "valkey-9.1",
        }
    }

    /// The command that installs the program.
    pub fn advice(self) -> &'static str {
        match self {
            Program::Redis => "apt-get install redis-server",
            Program::Redis8_0 | Program::Redis8_6 | Program::Valkey | Program::Valkey9_1 => {
                "tests/get_servers.sh"
            }
        }
    }

    /// The path of the program, or `None` if it is not installed.
    pub fn path(self) -> Option<&'static Path> {
        static PATHS: [OnceLock<Option<PathBuf>>; Program::ALL.len()] =
            [const { OnceLock::new() }; Program::ALL.len()];
        let configured = match self {
            Program::Redis => std::env::var_os("LEASEHOLD_REDIS_SERVER"),
            Program::Valkey => std::env::var_os("VALKEY_SERVER"),
            Program::Redis8_0 | Program::Redis8_6 | Program::Valkey9_1 => None,
        };
        let candidates = || {
            let downloaded = Path::new(SERVERS).join(self.name());
            configured.map(PathBuf::from).into_iter().chain([downloaded, self.name().into()])
        };
        PATHS[self as usize].get_or_init(|| candidates().find(|path| runs(path))).as_deref()
    }
}

fn runs(program: &Path) -> bool {
    let mut command = Command::new(program);
    command.arg("--version").stdout(Stdio::null()).stderr(Stdio::null());
    command.status().is_ok_and(|status| status.success())
}
