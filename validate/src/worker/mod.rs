//! Worker processes that use a lock library and report events on standard output.

mod holdings;

pub use holdings::{Comparison, Holding, Overlap, compare, holdings};

use std::io::{BufRead, BufReader, Read, Write};
use std::process::{Command, ExitStatus, Stdio};
use std::sync::mpsc::{self, Receiver, SyncSender};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use leasehold_test_servers::monotonic_us;
use leasehold_test_servers::processes::{Process, spawn};
use leasehold_test_servers::{TIMEOUT, TestServerError};
use rustix::process::Signal;
use serde::{Deserialize, Serialize};

/// An event of a task, which a worker prints as a line of JSON. `tests/interop/README.md` describes the
/// format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// The time of the event on `CLOCK_MONOTONIC`, in microseconds.
    pub at_us: i64,
    /// The number of the task.
    pub task: u32,
    pub event: EventKind,
    /// The key; empty if each task always uses the same one.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub key: String,
    /// When the lease ends. Without it, the lease counts as held until the task stops.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until_us: Option<i64>,
    /// Whether the library reported that another client holds the lock.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub taken: bool,
    /// The error of the library, or the reason why the lock ended.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub error: String,
}

/// The kinds of events. Their names are part of the format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum EventKind {
    /// An attempt to acquire the lock starts.
    Asks,
    /// The attempt has succeeded.
    Held,
    /// The attempt has failed.
    Denied,
    /// A renewal has succeeded.
    Extended,
    /// A renewal has failed.
    Failed,
    /// The task no longer relies on the lock. The release follows.
    Stops,
    /// The release has succeeded.
    Released,
    /// The release has failed.
    Unreleased,
    /// An error that must never occur, such as an acquisition that hangs.
    Wrong,
    /// The process ends normally.
    Done,
}

impl Event {
    /// Creates an event with the current time.
    pub fn now(task: u32, event: EventKind) -> Event {
        let (key, error) = (String::new(), String::new());
        Event { at_us: monotonic_us(), task, event, key, until_us: None, taken: false, error }
    }

    /// Prints the event to standard output, as a line of JSON.
    pub fn print(&self) {
        let line = serde_json::to_string(self).unwrap_or_default();
        // This fails if the parent process has closed the pipe; then this worker is about to be
        // killed.
        let _ = writeln!(std::io::stdout().lock(), "{line}");
    }
}

/// A running worker process, whose output is read in the background.
#[derive(Debug)]
pub struct Worker {
    process: Process,
    events: JoinHandle<Vec<Event>>,
    stderr: JoinHandle<String>,
    first_event: Receiver<()>,
}

impl Worker {
    /// Starts a worker. It runs until its standard input is closed or its work is done.
    pub fn start(mut command: Command) -> Result<Worker, TestServerError> {
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut process =
            spawn(command).map_err(TestServerError::system("starting a worker process"))?;
        let (stdout, stderr) = (process.take_stdout(), process.take_stderr());
        let (on_event, first_event) = mpsc::sync_channel(1);
        let events = thread::spawn(move || {
            stdout.map(|stdout| read_events(stdout, &on_event)).unwrap_or_default()
        });
        let stderr = thread::spawn(move || {
            let mut text = String::new();
            // An error is ignored, because the text is only used in error messages.
            let _ = stderr.map(|mut stderr| stderr.read_to_string(&mut text));
            text
        });
        Ok(Worker { process, events, stderr, first_event })
    }

    /// Waits until the worker has reported an event or has ended, for at most [`TIMEOUT`].
    pub fn await_first_event(&self) {
        // A worker without events shows when it ends.
        let _ = self.first_event.recv_timeout(TIMEOUT);
    }

    /// Sends the worker a signal.
    pub fn signal(&self, signal: Signal) -> Result<(), TestServerError> {
        self.process.signal(signal).map_err(TestServerError::system("sending a signal to a worker"))
    }

    /// Tells the worker to end, and does not wait for that.
    pub fn ask_to_end(&mut self) {
        self.process.close_input();
    }

    /// Closes the worker's standard input, waits until it exits, and kills it after `timeout`.
    pub fn end(mut self, timeout: Duration) -> Result<WorkerOutput, TestServerError> {
        let status =
            self.process.end(timeout).map_err(TestServerError::system("waiting for a worker"))?;
        let events = self.events.join().unwrap_or_default();
        Ok(WorkerOutput { status, events, stderr: self.stderr.join().unwrap_or_default() })
    }
}

/// The exit status and the complete output of a worker.
#[derive(Debug)]
pub struct WorkerOutput {
    pub status: ExitStatus,
    pub events: Vec<Event>,
    pub stderr: String,
}

/// Reads all events. If the process was killed, its last line may be incomplete and is skipped.
fn read_events(stdout: impl Read, on_event: &SyncSender<()>) -> Vec<Event> {
    let lines = BufReader::new(stdout).lines().map_while(Result::ok);
    let events = lines.filter_map(|line| serde_json::from_str(&line).ok());
    events.inspect(|_| _ = on_event.try_send(())).collect()
}
