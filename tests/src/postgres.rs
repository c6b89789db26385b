//! A PostgreSQL server for tests.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use crate::{eventually, signal};

pub struct Postgres {
    process: Child,
    directory: String,
}

impl Postgres {
    /// Starts a server with an empty database. If none is installed, prints that the test is skipped,
    /// or panics with `REQUIRE_ALL=1`.
    pub fn start() -> Option<Postgres> {
        crate::needs_external("PostgreSQL");
        let Some(programs) = programs() else {
            crate::skip("PostgreSQL is missing; install it with apt-get install postgresql");
            return None;
        };
        let created = unprivileged("mktemp").arg("-d").output().unwrap();
        let directory = String::from_utf8(created.stdout).unwrap().trim_end().to_owned();
        let data = format!("{directory}/data");
        let create = unprivileged(programs.join("initdb"))
            .current_dir("/")
            .args(["-D", &data])
            .args(["-U", "test", "-A", "trust", "--no-sync"])
            .output()
            .unwrap();
        assert!(create.status.success(), "{create:?}");
        let process = unprivileged(programs.join("postgres"))
            .current_dir("/")
            .args(["-F", "-D", &data, "-k", &directory, "-c", "listen_addresses="])
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let database = Postgres { process, directory };
        let is_ready = || database.psql(&["-c", "SELECT 1"]).output().unwrap().status.success();
        assert!(eventually(is_ready));
        Some(database)
    }

    /// The variables with which `psql` finds the server.
    pub fn environment(&self) -> [(&str, &str); 3] {
        [("PGHOST", &self.directory), ("PGUSER", "test"), ("PGDATABASE", "postgres")]
    }

    pub fn socket(&self) -> PathBuf {
        Path::new(&self.directory).join(".s.PGSQL.5432")
    }

    fn psql(&self, arguments: &[&str]) -> Command {
        let mut psql = Command::new("psql");
        psql.args(["-v", "ON_ERROR_STOP=1"]).args(arguments).envs(self.environment());
        psql
    }

    /// Runs `psql` and returns its output.
    pub fn run(&self, arguments: &[&str]) -> String {
        let output = self.psql(arguments).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap().trim_end().to_owned()
    }
}

impl Drop for Postgres {
    fn drop(&mut self) {
        // Ends at once. A program that changes the user passes the signal on.
        signal(self.process.id(), "TERM");
        let _ = self.process.wait();
        let _ = fs::remove_dir_all(&self.directory);
    }
}

/// The directory with the programs of the server. On Debian, they are not in `PATH`.
fn programs() -> Option<PathBuf> {
    let versions = fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
    let debian = versions.map(|version| version.path().join("bin"));
    let path = std::env::var_os("PATH").unwrap_or_default();
    debian.chain(std::env::split_paths(&path)).find(|directory| directory.join("initdb").exists())
}

/// A command that does not run as root, because PostgreSQL refuses that.
fn unprivileged(program: impl AsRef<Path>) -> Command {
    let program = program.as_ref();
    if !fs::metadata("/proc/self").is_ok_and(|process| is_root(&process)) {
        return Command::new(program);
    }
    let mut command = Command::new("setpriv");
    command.args(["--reuid=nobody", "--regid=nogroup", "--clear-groups"]).arg(program);
    command
}

fn is_root(process: &fs::Metadata) -> bool {
    use std::os::unix::fs::MetadataExt;
    process.uid() == 0
}
