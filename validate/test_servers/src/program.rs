//! The server programs that tests can run against.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::OnceLock;

use strum::IntoStaticStr;

use crate::TestServerError;

/// A server program.
#[derive(Clone, Copy, Debug, PartialEq, Eq, IntoStaticStr)]
pub enum Program {
    /// `redis-server`, from the path in `LEASEHOLD_REDIS_SERVER` or from `PATH`.
    #[strum(serialize = "redis-server")]
    Redis,
    /// `valkey-server`, from the path in `VALKEY_SERVER` or from `PATH`.
    #[strum(serialize = "valkey-server")]
    Valkey,
    /// Redis 8.0, which `tests/get_servers.sh` downloads like the others below.
    #[strum(serialize = "redis-8.0")]
    Redis8_0,
    /// Redis 8.6, with `DELEX`.
    #[strum(serialize = "redis-8.6")]
    Redis8_6,
    /// Valkey 9.1, with `DELIFEQ`.
    #[strum(serialize = "valkey-9.1")]
    Valkey9_1,
    /// Redis 6.2, the oldest supported version.
    #[strum(serialize = "redis-6.2")]
    Redis6_2,
}

/// See [`Program::search_first_in`].
static DOWNLOADS: OnceLock<PathBuf> = OnceLock::new();

impl Program {
    pub const ALL: [Program; 6] = [
        Program::Redis,
        Program::Valkey,
        Program::Redis8_0,
        Program::Redis8_6,
        Program::Valkey9_1,
        Program::Redis6_2,
    ];

    /// The name of the executable.
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// The command that installs the program.
    pub fn advice(self) -> &'static str {
        match self {
            Program::Redis => "apt-get install redis-server",
            Program::Valkey => "apt-get install valkey-server, or set VALKEY_SERVER to its path",
            Program::Redis6_2 | Program::Redis8_0 | Program::Redis8_6 | Program::Valkey9_1 => {
                "tests/get_servers.sh"
            }
        }
    }

    /// Lets this process look for programs in `directory` before `PATH`. Only the first call counts.
    /// It is for tests: the program `leasehold` runs nothing that its user has not chosen.
    pub fn search_first_in(directory: &Path) {
        DOWNLOADS.get_or_init(|| directory.to_owned());
    }

    /// The path of the program, or `None` if it is not installed.
    ///
    /// # Errors
    /// If its environment variable names something that does not run.
    pub fn path(self) -> Result<Option<&'static Path>, TestServerError> {
        static PATHS: [OnceLock<PathBuf>; Program::ALL.len()] =
            [const { OnceLock::new() }; Program::ALL.len()];
        let known = &PATHS[self as usize];
        if known.get().is_none()
            && let Some(path) = self.configured()?.or_else(|| self.installed())
        {
            known.get_or_init(|| path);
        }
        Ok(known.get().map(PathBuf::as_path))
    }

    fn configured(self) -> Result<Option<PathBuf>, TestServerError> {
        let variable = match self {
            Program::Redis => "LEASEHOLD_REDIS_SERVER",
            Program::Valkey => "VALKEY_SERVER",
            Program::Redis6_2 | Program::Redis8_0 | Program::Redis8_6 | Program::Valkey9_1 => {
                return Ok(None);
            }
        };
        let value = std::env::var_os(variable).filter(|value| !value.is_empty());
        let Some(value) = value.map(PathBuf::from) else { return Ok(None) };
        if let Err(why) = try_to_run(&value) {
            return Err(TestServerError::Misconfigured {
                variable,
                value,
                why,
                program: self.name(),
            });
        }
        if value.components().count() == 1 {
            return Ok(Some(value));
        }
        // A server runs in a directory of its own.
        std::path::absolute(value)
            .map(Some)
            .map_err(TestServerError::system("finding a server program"))
    }

    fn installed(self) -> Option<PathBuf> {
        let downloaded = DOWNLOADS.get().map(|directory| directory.join(self.name()));
        downloaded.into_iter().chain([self.name().into()]).find(|path| try_to_run(path).is_ok())
    }
}

/// Checks that `program` is a server.
///
/// # Errors
/// The reason why it is not.
pub fn try_to_run(program: &Path) -> Result<(), String> {
    let mut command = Command::new(program);
    command.arg("--version").stdin(Stdio::null()).stderr(Stdio::null());
    let output = command.output().map_err(|error| error.to_string())?;
    if !output.status.success() {
        return Err(format!("--version ends with {}", output.status));
    }
    // As in "Redis server v=7.0.15". Other programs, such as redis-cli, know --version too.
    if !String::from_utf8_lossy(&output.stdout).contains(" v=") {
        return Err("--version shows that it is not a server".to_owned());
    }
    Ok(())
}
