//! Child processes that are killed when this process ends.

use std::ffi::OsStr;
use std::os::unix::process::CommandExt;
use std::process::{Child, ChildStderr, ChildStdout, Command, ExitStatus, Stdio};
use std::sync::{OnceLock, mpsc};
use std::time::Duration;
use std::{io, thread};

use rustix::process::{Pid, Signal, kill_process};

use crate::now;

/// How often to check whether a process has ended.
const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// A child process, killed when it is dropped.
#[derive(Debug)]
pub struct Process(Child);

impl Process {
    pub fn id(&self) -> u32 {
        self.0.id()
    }

    /// Takes the pipe from its standard output. Returns `None` after the first call.
    pub fn take_stdout(&mut self) -> Option<ChildStdout> {
        self.0.stdout.take()
    }

    /// Takes the pipe from its standard error. Returns `None` after the first call.
    pub fn take_stderr(&mut self) -> Option<ChildStderr> {
        self.0.stderr.take()
    }

    pub fn signal(&self, signal: Signal) -> io::Result<()> {
        Ok(kill_process(Pid::from_child(&self.0), signal)?)
    }

    /// Whether the process is stopped by SIGSTOP.
    pub fn is_stopped(&self) -> bool {
        leasehold_proc_files::stat(&self.id()).is_some_and(|stat| stat.state == 'T')
    }

    /// The exit status, or `None` while the process is running.
    pub fn status(&mut self) -> io::Result<Option<ExitStatus>> {
        self.0.try_wait()
    }

    pub fn close_input(&mut self) {
        drop(self.0.stdin.take());
    }

    /// Closes its standard input and waits until it exits. Kills it after `timeout`.
    pub fn end(&mut self, timeout: Duration) -> io::Result<ExitStatus> {
        self.close_input();
        let started = now();
        while started.elapsed() < timeout {
            if let Some(status) = self.status()? {
                return Ok(status);
            }
            thread::sleep(POLL_INTERVAL);
        }
        self.kill()
    }

    /// Kills the process with SIGKILL if it is running, and returns its exit status.
    pub fn kill(&mut self) -> io::Result<ExitStatus> {
        // This only fails if the process has exited.
        let _ = self.0.kill();
        self.0.wait()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // This only fails if the process has already been waited for.
        let _ = self.kill();
    }
}

type Request = (Command, mpsc::Sender<io::Result<Process>>);

/// Starts a process.
///
/// `PR_SET_PDEATHSIG` (see [`killed_with_parent`]) sends its signal when the *thread* that started
/// the process ends. So all processes are started by one thread that lives as long as this process.
pub fn spawn(command: Command) -> io::Result<Process> {
    static SPAWNER: OnceLock<mpsc::Sender<Request>> = OnceLock::new();
    let spawner = SPAWNER.get_or_init(|| {
        let (requests, received) = mpsc::channel::<Request>();
        thread::spawn(move || {
            for (mut command, reply) in received {
                let _ = reply.send(command.spawn().map(Process));
            }
        });
        requests
    });
    let (reply, spawned) = mpsc::channel();
    let ended = || io::Error::other("the thread that starts processes has ended");
    spawner.send((command, reply)).map_err(|_| ended())?;
    spawned.recv().map_err(|_| ended())?
}

/// Returns a command whose process the kernel kills when this process ends. That needs `setpriv`;
/// without it the command is the plain program. `words` are the program and its arguments.
pub fn killed_with_parent<S: AsRef<OsStr>>(words: &[S]) -> Command {
    let mut command = Command::new("setpriv");
    command.args(["--pdeathsig", "KILL"]).args(words);
    if let Some((program, arguments)) = words.split_first()
        && !has_setpriv()
    {
        command = Command::new(program);
        command.args(arguments);
    }
    // With its own process group, the child does not receive Ctrl-C from the terminal.
    command.process_group(0);
    command
}

pub(crate) fn has_setpriv() -> bool {
    static HAS: OnceLock<bool> = OnceLock::new();
    *HAS.get_or_init(|| {
        let mut setpriv = Command::new("setpriv");
        setpriv.arg("--version").stdout(Stdio::null()).stderr(Stdio::null());
        setpriv.status().is_ok_and(|status| status.success())
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::eventually;

    #[test]
    fn a_stopped_process_is_killed_after_the_timeout() {
        let mut process = spawn(killed_with_parent(&["sleep", "60"])).unwrap();
        assert!(!process.is_stopped() && process.status().unwrap().is_none());
        process.signal(Signal::STOP).unwrap();
        assert!(
            !std::path::Path::new("/proc/self").exists() || eventually(|| process.is_stopped())
        );
        let status = process.end(Duration::ZERO).unwrap();
        assert!(!status.success());
        assert_eq!(process.status().unwrap(), Some(status));
        assert_eq!(process.kill().unwrap(), status);
    }

    #[test]
    fn a_process_that_reads_its_input_exits_by_itself() {
        let mut command = killed_with_parent(&["cat"]);
        command.stdin(Stdio::piped());
        let status = spawn(command).unwrap().end(crate::TIMEOUT).unwrap();
        assert!(status.success(), "{status}");
    }
}
