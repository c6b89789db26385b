//! A Redis server that can be paused, killed and restarted.

use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;
use std::{fs, thread};

use redis::InfoDict;
use rustix::process::Signal;
use tempfile::TempDir;

use crate::processes::{Process, killed_with_parent, spawn};
use crate::{Clock, Connection, Program, TIMEOUT, TestServerError, eventually, now};

/// A server on a unix socket in its own directory. Dropping it kills the server and removes the
/// directory. The server also dies if this process is killed.
#[derive(Debug)]
pub struct Server {
    /// Declared before the directory, so that it is dropped first.
    process: Process,
    directory: TempDir,
    program: Program,
    executable: PathBuf,
    arguments: Vec<String>,
    clock: Option<Clock>,
}

impl Server {
    /// Starts a server with additional command-line settings, such as `["--maxmemory", "1mb"]`, and
    /// waits until it answers.
    ///
    /// # Errors
    /// If the program is missing or does not start.
    pub fn start(program: Program, settings: &[&str]) -> Result<Server, TestServerError> {
        Server::launch(program, installed(program)?, settings, |_| Ok(None))
    }

    /// Like [`start`](Self::start), for any executable that takes the options of `redis-server`.
    ///
    /// # Errors
    /// If it does not start.
    pub fn start_executable(
        executable: &Path,
        settings: &[&str],
    ) -> Result<Server, TestServerError> {
        Server::launch(Program::Redis, executable, settings, |_| Ok(None))
    }

    /// Like [`start`](Self::start), with a frozen wall clock. [`clock`](Self::clock) controls it.
    ///
    /// # Errors
    /// If the program is missing or does not start, or on a platform without controlled clocks.
    pub fn start_with_clock(
        program: Program,
        settings: &[&str],
    ) -> Result<Server, TestServerError> {
        let clock = |directory: &Path| Clock::create(directory).map(Some);
        Server::launch(program, installed(program)?, settings, clock)
    }

    /// Starts Redis with a free TCP port as the value of `option`, such as `--port`. Also returns the port.
    ///
    /// # Errors
    /// If the program is missing or does not start.
    pub fn start_on_free_port(
        option: &str,
        settings: &[&str],
    ) -> Result<(Server, u16), TestServerError> {
        let start = || {
            let address = TcpListener::bind("127.0.0.1:0").and_then(|it| it.local_addr());
            let port = address.map_err(TestServerError::system("finding a free port"))?.port();
            let number = port.to_string();
            Ok((Server::start(Program::Redis, &[&[option, &number], settings].concat())?, port))
        };
        // Another process may have taken the port, or that of the cluster bus, which is 10000 higher.
        (1..20).find_map(|_| start().ok()).map_or_else(start, Ok)
    }

    fn launch(
        program: Program,
        executable: &Path,
        settings: &[&str],
        clock: impl FnOnce(&Path) -> Result<Option<Clock>, TestServerError>,
    ) -> Result<Server, TestServerError> {
        let directory = tempfile::Builder::new().prefix("leasehold-server-").tempdir();
        let directory =
            directory.map_err(TestServerError::system("creating a directory for a server"))?;
        let clock = clock(directory.path())?;
        let arguments: Vec<String> = settings.iter().copied().map(String::from).collect();
        let process = start_process(executable, directory.path(), &arguments, clock.as_ref())?;
        let executable = executable.to_owned();
        let mut server = Server { process, directory, program, executable, arguments, clock };
        server.wait_until_ready()?;
        Ok(server)
    }

    /// The controlled wall clock of a server that was [started with one](Self::start_with_clock).
    pub fn clock(&self) -> Option<&Clock> {
        self.clock.as_ref()
    }

    pub fn program(&self) -> Program {
        self.program
    }

    /// The working directory of the server.
    pub fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// The path of the server's unix socket.
    pub fn socket(&self) -> PathBuf {
        self.directory.path().join("s")
    }

    pub fn url(&self) -> String {
        format!("unix://{}", self.socket().display())
    }

    /// The process id of the server.
    pub fn process(&self) -> u32 {
        self.process.id()
    }

    fn wait_until_ready(&mut self) -> Result<(), TestServerError> {
        let started = now();
        while started.elapsed() < TIMEOUT {
            let status = self
                .process
                .status()
                .map_err(TestServerError::system("reading the exit status of a server"))?;
            if let Some(status) = status {
                let log = fs::read_to_string(self.directory().join("log")).unwrap_or_default();
                return Err(TestServerError::Ended { program: self.program.name(), status, log });
            }
            if self.query::<String>(&["PING"]).is_ok() {
                return Ok(());
            }
            thread::sleep(Duration::from_micros(500));
        }
        Err(TestServerError::Timeout { what: "waiting for the first reply of a server" })
    }

    /// Runs one command on a new connection.
    ///
    /// # Errors
    /// If the server replies with an error or not at all.
    pub fn query<T: redis::FromRedisValue>(&self, command: &[&str]) -> Result<T, TestServerError> {
        // A connection of the redis crate fails if a signal, such as SIGCHLD, interrupts a read.
        let mut connection = Connection::open(self)?;
        connection.send(&redis::Cmd::new().arg(command).get_packed_command())?;
        let reply = connection.reply()?.extract_error();
        let result = reply.and_then(|reply| Ok(redis::from_redis_value(reply)?));
        result.map_err(|error| TestServerError::Query { command: command.join(" "), error })
    }

    /// One section of the server's `INFO`.
    ///
    /// # Errors
    /// If the server does not answer.
    pub fn info(&self, section: &str) -> Result<InfoDict, TestServerError> {
        self.query(&["INFO", section])
    }

    /// The server's name and version from `INFO`, such as `redis 7.0.15`.
    ///
    /// # Errors
    /// If the server does not answer.
    pub fn version(&self) -> Result<String, TestServerError> {
        version(&self.info("server")?)
            .ok_or_else(|| TestServerError::Unexpected("INFO without a version".to_owned()))
    }

    /// Stops the server with SIGSTOP. The kernel still accepts connections and data for it, but
    /// nothing answers.
    ///
    /// # Errors
    /// If the server is not running.
    pub fn pause(&self) -> Result<(), TestServerError> {
        self.signal(Signal::STOP)?;
        if Path::new("/proc/self").exists() && !eventually(|| self.process.is_stopped()) {
            return Err(TestServerError::Timeout { what: "waiting for a server to stop" });
        }
        Ok(())
    }

    /// Resumes a server after [`pause`](Self::pause).
    ///
    /// # Errors
    /// If the server is not running.
    pub fn resume(&self) -> Result<(), TestServerError> {
        self.signal(Signal::CONT)
    }

    fn signal(&self, signal: Signal) -> Result<(), TestServerError> {
        self.process.signal(signal).map_err(TestServerError::system("sending a signal to a server"))
    }

    /// Kills the server with SIGKILL. Its keys are lost.
    pub fn kill(&mut self) {
        // This only fails if the process has already been waited for.
        let _ = self.process.kill();
    }

    /// Kills the server if it is running, and starts an empty one at the same address.
    ///
    /// # Errors
    /// If the new server does not start.
    pub fn restart(&mut self) -> Result<(), TestServerError> {
        self.kill();
        let Server { executable, directory, arguments, clock, .. } = self;
        self.process = start_process(executable, directory.path(), arguments, clock.as_ref())?;
        self.wait_until_ready()
    }
}

/// The name and version of a server with this `INFO`.
pub fn version(info: &InfoDict) -> Option<String> {
    // Valkey also reports the Redis version that it is compatible with.
    ["valkey", "redis"].into_iter().find_map(|name| {
        let version: String = info.get(&format!("{name}_version"))?;
        Some(format!("{name} {version}"))
    })
}

fn installed(program: Program) -> Result<&'static Path, TestServerError> {
    program
        .path()?
        .ok_or(TestServerError::Missing { program: program.name(), advice: program.advice() })
}

fn start_process(
    executable: &Path,
    directory: &Path,
    arguments: &[String],
    clock: Option<&Clock>,
) -> Result<Process, TestServerError> {
    let mut command = killed_with_parent(&[executable]);
    if arguments.iter().any(|argument| argument == "--sentinel") {
        // A Sentinel stores its state in its configuration file.
        fs::write(directory.join("conf"), "")
            .map_err(TestServerError::system("configuring a Sentinel"))?;
        command.arg("conf");
    }
    command.args(["--port", "0", "--unixsocket", "s", "--save", "", "--appendonly", "no"]);
    command.args(["--logfile", "log", "--dir"]).arg(directory).current_dir(directory);
    command.args(arguments);
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    if let Some(clock) = clock {
        clock.preload(&mut command);
    }
    spawn(command).map_err(TestServerError::system("starting a server"))
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;
    use crate::processes::has_setpriv;

    const FILE: &str = "LEASEHOLD_TEST_FILE";

    #[test]
    fn servers_die_with_their_killed_parent() {
        // The test runs itself as the parent.
        if let Some(file) = std::env::var_os(FILE) {
            let server = Server::start(Program::Redis, &[]).unwrap();
            fs::write(file, server.process().to_string()).unwrap();
            thread::sleep(TIMEOUT);
            panic!("the parent was not killed");
        }
        if !has_setpriv() {
            return leasehold_tests::skip("setpriv is missing; install util-linux");
        }
        Program::Redis.path().unwrap().expect("install redis-server");
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("server");
        let mut test = Command::new(std::env::current_exe().unwrap());
        test.args(["--exact", "server::tests::servers_die_with_their_killed_parent"])
            .env(FILE, &file);
        // A killed process cannot remove its server's directory, so that is created inside this
        // one.
        test.env("TMPDIR", directory.path());
        let mut test = test.stdout(Stdio::null()).spawn().unwrap();
        let server = || fs::read_to_string(&file).ok().filter(|id| !id.is_empty());
        assert!(eventually(|| server().is_some()));
        test.kill().unwrap();
        test.wait().unwrap();
        let server = server().unwrap();
        // A dead server may remain as a zombie process.
        let dead = || leasehold_proc_files::stat(&server).is_none_or(|stat| stat.state == 'Z');
        assert!(eventually(dead));
    }

    #[test]
    fn version_comes_from_info() {
        let version = Server::start(Program::Redis, &[]).unwrap().version().unwrap();
        let major =
            version.strip_prefix("redis ").and_then(|it| it.split('.').next()?.parse().ok());
        assert!(major.is_some_and(|major: u32| major >= 6), "{version}");
    }

    #[test]
    fn an_invalid_setting_is_an_error() {
        let failed = Server::start(Program::Redis, &["--maxmemory", "a lot"]).unwrap_err();
        assert!(
            matches!(failed, TestServerError::Ended { program: "redis-server", .. }),
            "{failed}"
        );
    }
}
