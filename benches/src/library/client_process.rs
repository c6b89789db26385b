//! Client processes that run the workload of a bench, one turn at a time.

use std::ffi::OsString;
use std::io::{BufRead, BufReader, Write};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::sync::LazyLock;
use std::time::Duration;

use leasehold_tests::library_paths;

use super::implementations::Implementation;
use super::turn_stats::TurnStats;
use super::work::Task;

/// The argument with which the bench runs itself as a client. The arguments of its [`Task`] follow.
pub const CLIENT: &str = "--client";

/// A client process. It is killed when this is dropped.
#[derive(Debug)]
pub struct ClientProcess {
    process: Child,
    stdin: ChildStdin,
    stdout: BufReader<ChildStdout>,
}

impl ClientProcess {
    /// Starts a client and waits until it is ready.
    pub fn start(task: &Task) -> ClientProcess {
        let mut command = match task.implementation {
            Implementation::GoRedsync => go_client(&GO_REDSYNC, task),
            Implementation::Rueidislock => go_client(&RUEIDISLOCK, task),
            Implementation::Leasehold
            | Implementation::Rslock
            | Implementation::ByHand
            | Implementation::ByHandWithTimeout
            | Implementation::Raw => {
                let bench = std::env::current_exe().expect("the path of this bench");
                let mut command = Command::new(bench);
                command.arg(CLIENT).args(task.to_args());
                command
            }
        };
        let process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mut process = process.expect("a program that can run");
        let stdin = process.stdin.take().expect("a pipe");
        let stdout = BufReader::new(process.stdout.take().expect("a pipe"));
        let mut client = ClientProcess { process, stdin, stdout };
        assert_eq!(client.line(), "ready", "{task:?}");
        client
    }

    /// Starts a turn of `length`, without waiting for its end.
    pub fn begin(&mut self, length: Duration) {
        writeln!(self.stdin, "{}", length.as_millis()).expect("the client is running");
    }

    /// Waits for the end of the turn and returns its measurements.
    pub fn end(&mut self) -> TurnStats {
        let line = self.line();
        line.parse().unwrap_or_else(|error| panic!("{error}: {line}"))
    }

    /// Runs a turn of `length` and returns its measurements.
    pub fn turn(&mut self, length: Duration) -> TurnStats {
        self.begin(length);
        self.end()
    }

    fn line(&mut self) -> String {
        let mut line = String::new();
        self.stdout.read_line(&mut line).expect("the client is running");
        line.trim().to_owned()
    }
}

static GO_REDSYNC: LazyLock<Vec<OsString>> = LazyLock::new(|| go_program("go-redsync"));
static RUEIDISLOCK: LazyLock<Vec<OsString>> = LazyLock::new(|| go_program("rueidislock"));

/// Builds a Go program in `tests/interop` if necessary, and returns its command line.
fn go_program(name: &str) -> Vec<OsString> {
    library_paths().go_program(name).expect("Go, to build this program")
}

/// The command line of a client that is a Go program.
fn go_client(program: &[OsString], task: &Task) -> Command {
    let mut command = Command::new("taskset");
    command.arg("-c").arg(task.core.to_string()).args(program).args(["bench", task.work.name()]);
    command.arg(task.count.to_string()).arg(&task.key).args(&task.urls);
    command
}

impl Drop for ClientProcess {
    fn drop(&mut self) {
        // These only fail if the process has already ended.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
