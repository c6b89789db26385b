//! Starts a worker process, gives it orders, and reads its messages.

use std::ffi::OsString;
use std::io::{self, BufRead, BufReader, Write};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::time::Duration;

use leasehold_program_tester::{Order, Pose, Servers};
use rustix::process::Pid;

use super::{Message, NAME};
use crate::error::Error;
use crate::hooks::Commands;
use crate::other_servers::Watch;
use crate::this_program::this_program;

/// How long a worker that has exceeded its limit in real time gets to clean up.
const CLEAN_UP: Duration = Duration::from_secs(10);

/// A worker process. Dropping this waits until it has cleaned up and ended.
pub struct Worker {
    child: Child,
    lines: Receiver<String>,
    has_virtual_time: bool,
    /// What the worker's servers pose as. That cannot change once they have started.
    pose: Option<Pose>,
}

impl Worker {
    /// Starts a worker for runs of `command` like that of `order`. `prepare` sets its directory and its variables.
    pub fn start(
        command: &[OsString],
        order: &Order,
        has_virtual_time: bool,
        prepare: impl FnOnce(&mut Command),
    ) -> io::Result<Worker> {
        let mut worker = this_program("leasehold")?;
        worker.arg(NAME).args(has_virtual_time.then_some("--virtual-time"));
        worker.arg("--").args(command);
        prepare(&mut worker);
        let mut child = worker.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let output = BufReader::new(child.stdout.take().ok_or(io::ErrorKind::BrokenPipe)?);
        let (sender, lines) = mpsc::channel();
        std::thread::spawn(move || {
            output.lines().map_while(Result::ok).try_for_each(|line| sender.send(line))
        });
        Ok(Worker { child, lines, has_virtual_time, pose: order.pose.clone() })
    }

    /// Whether its servers are of the kind that `order` needs.
    pub fn can_play(&self, order: &Order) -> bool {
        self.pose == order.pose
    }

    /// Begins a run. Returns false if the worker has ended or was interrupted.
    pub fn play(
        &mut self,
        servers: &Servers,
        commands: &Commands,
        order: &Order,
    ) -> Result<bool, Error> {
        let request = serde_json::to_string(&(servers, commands, order)).map_err(Error::Json)?;
        Ok(self.child.stdin.as_mut().is_some_and(|input| writeln!(input, "{request}").is_ok()))
    }

    /// Waits for its next line, which gives `None` if it is no message.
    pub fn receive(&self, timeout: Duration) -> Result<Option<Message>, RecvTimeoutError> {
        self.lines.recv_timeout(timeout).map(|line| serde_json::from_str(&line).ok())
    }

    /// Begins to watch where the processes of its run connect.
    pub fn watch(&self) -> Watch {
        Watch::new(Pid::from_child(&self.child), self.has_virtual_time)
    }

    /// Closes its input, after which it ends its run, cleans up and exits.
    pub fn interrupt(&mut self) {
        self.child.stdin = None;
    }

    /// Whether its input has been closed.
    pub fn is_interrupted(&self) -> bool {
        self.child.stdin.is_none()
    }

    /// Lets the worker clean up, and kills it if its clock does not let it finish that.
    pub fn end(&mut self) {
        self.interrupt();
        while self.lines.recv_timeout(CLEAN_UP).is_ok() {}
        let _ = self.child.kill();
    }

    /// Closes its input, and waits until it has exited.
    pub fn wait(&mut self) -> io::Result<ExitStatus> {
        self.child.wait()
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        let _ = self.wait();
    }
}
