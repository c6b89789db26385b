//! The processes of one copy of the command, which follow the controls of the runtime.

use std::ffi::OsString;
use std::io;
use std::net::{Ipv4Addr, TcpListener};
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use leasehold_adversary::{Control, CopyHandle};
use rustix::process::Signal;
use tempfile::TempDir;
use tokio::sync::mpsc::Sender;
use tokio::time::{Instant, MissedTickBehavior, interval_at};

use super::terminal::Terminal;
use super::worker::system;
use crate::exit::Failure;
use crate::servers::command;
use crate::servers::job::Job;

/// A program that uses no CPU for this long has started, even if it takes its lock later.
const IDLE: Duration = Duration::from_millis(200);

pub(super) struct Instance {
    pub(super) job: Job,
    command: Vec<OsString>,
    /// Until the run ends. Its servers must not outlive that.
    handle: Option<CopyHandle>,
    terminal: Terminal,
    /// A program that is killed cannot remove its temporary files.
    folder: TempDir,
}

fn start(
    command: &[OsString],
    handle: &CopyHandle,
    terminal: &Terminal,
    folder: &Path,
) -> io::Result<Job> {
    let port = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?.local_addr()?.port();
    command::start(command, handle.addresses(), |command| {
        command.env("TMPDIR", folder).env("LEASEHOLD_PORT", port.to_string());
        command.env("NO_COLOR", "1").env("TERM", "dumb").stdin(Stdio::null());
        command.stdout(terminal.theirs.try_clone()?).stderr(terminal.theirs.try_clone()?);
        Ok(())
    })
}

impl Instance {
    pub(super) fn start(command: &[OsString], handle: CopyHandle) -> Result<Instance, Failure> {
        let folder = tempfile::Builder::new().prefix("leasehold-").tempdir();
        let folder = folder.map_err(system("creating a temporary directory"))?;
        let terminal = Terminal::open().map_err(system("opening a pseudo-terminal"))?;
        let job = start(command, &handle, &terminal, folder.path())
            .map_err(|error| command::cannot_execute(command, &error.to_string()))?;
        Ok(Instance { job, command: command.to_vec(), handle: Some(handle), terminal, folder })
    }

    /// Returns when the run ends. Drops `starting` once the start-up no longer needs a core: at the first request,
    /// or with `may_idle` also when the processes rest.
    pub(super) async fn attend(mut self, starting: Sender<()>, may_idle: bool) -> Instance {
        let Some(mut handle) = self.handle.take() else { return self };
        let mut starting = Some(starting);
        let mut idle = interval_at(Instant::from_std(leasehold_rig::now() + IDLE), IDLE);
        idle.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let (mut cpu_ticks, mut is_running, mut is_terminated) = (0, true, false);
        loop {
            tokio::select! {
                Ok(bytes) = self.terminal.read() => handle.output(&bytes),
                status = self.job.command_ended(), if is_running => {
                    is_running = false;
                    if is_terminated {
                        self.job.send(Signal::KILL);
                    }
                    self.drain(&mut handle);
                    handle.exited(status.code(), !is_terminated && self.job.is_running());
                }
                _ = idle.tick(), if may_idle && starting.is_some() => {
                    let before = std::mem::replace(&mut cpu_ticks, self.job.cpu_ticks());
                    starting.take_if(|_| cpu_ticks.abs_diff(before) <= 1);
                }
                control = handle.control() => match control {
                    Control::Started => starting = None,
                    Control::Stop => self.job.send(Signal::STOP),
                    Control::Continue => self.job.send(Signal::CONT),
                    Control::Kill => self.job.send(Signal::KILL),
                    Control::Term => {
                        is_terminated = true;
                        self.job.send_to_command(Signal::TERM);
                    }
                    Control::Restart => {
                        self.job.send(Signal::KILL);
                        // If that fails, no other copy works, and the run proves nothing.
                        if let Ok(job) = start(&self.command, &handle, &self.terminal, self.folder.path()) {
                            (self.job, is_running, is_terminated) = (job, true, false);
                        }
                    }
                    Control::End => break,
                },
            }
        }
        self.drain(&mut handle);
        self
    }

    fn drain(&self, handle: &mut CopyHandle) {
        // A process that is left may go on printing.
        for bytes in std::iter::from_fn(|| self.terminal.read_now().ok()).take(100) {
            handle.output(&bytes);
        }
        handle.output(b"\n");
    }
}
