//! The user's command, together with the processes that it starts, for `run`, `fake` and `test`.

mod fault_signals;
pub mod guarded;
pub mod guardian;
mod leftovers;
pub mod signals;
pub(crate) mod sockets;
pub mod suspend;
pub mod tree;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::File;
use std::io::{self, IsTerminal};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Child, Command, ExitStatus};
use std::sync::{Mutex, MutexGuard, PoisonError};

use leasehold_libc::children::{kill_with_parent, unblock_signals};
use rustix::process::{
    Pid, Signal, WaitOptions, getpgrp, getpid, kill_process, kill_process_group,
    test_kill_process_group, wait, waitpid,
};

use signals::Arrivals;
use tree::Entry;

/// The running command and its descendants.
pub struct Job {
    command: Pid,
    /// Set when the command has ended. Its id may then be reused.
    status: Option<ExitStatus>,
    /// The parent of the command, while that is a [`guardian`] which has not ended.
    guardian: Option<Pid>,
    child_ended: Arrivals,
    /// Whether the command has its own process group. On a terminal it has not, because it could
    /// not read from the terminal.
    leads_group: bool,
    adopts_orphans: bool,
    /// Whether `run` may have children that the command did not start: after
    /// `service & exec leasehold run`, or as the first process of a container.
    has_other_children: bool,
    /// A text in the environment of the command, which tells its orphans from those children.
    mark: String,
}

impl Job {
    /// `prepare` sets the streams and the environment, which must contain the text `mark`. On Linux, the command is
    /// killed when the thread that calls this ends.
    pub fn start(
        command: &[OsString],
        mark: String,
        prepare: impl FnOnce(&mut Command) -> io::Result<()>,
    ) -> io::Result<Job> {
        let (program, arguments) = command.split_first().ok_or(io::ErrorKind::InvalidInput)?;
        let mut command = Command::new(program);
        command.args(arguments);
        kill_with_parent(&mut command);
        unblock_signals(&mut command, fault_signals::signals());
        prepare(&mut command)?;
        Job::spawn(mark, |adopts_orphans| {
            // Where only a group can reach the descendants, that matters more than prompts on /dev/tty.
            let may_prompt = adopts_orphans && File::open("/dev/tty").is_ok();
            let leads_group = !io::stdin().is_terminal() && !may_prompt;
            if leads_group {
                command.process_group(0);
            }
            Ok((command.spawn()?, leads_group))
        })
    }

    /// `spawn` is told whether this process adopts orphans. It returns the child, and whether that leads a group.
    fn spawn(
        mark: String,
        spawn: impl FnOnce(bool) -> io::Result<(Child, bool)>,
    ) -> io::Result<Job> {
        let child_ended = Arrivals::of(&[Signal::CHILD])?;
        let adopts_orphans = tree::adopt_orphans();
        let has_other_children = getpid().is_init() || reap();
        let (child, leads_group) = spawn(adopts_orphans)?;
        commands().insert(Pid::from_child(&child).as_raw_pid(), None);
        Ok(Job {
            command: Pid::from_child(&child),
            status: None,
            guardian: None,
            child_ended,
            leads_group,
            adopts_orphans,
            has_other_children,
            mark,
        })
    }

    /// From now on, the child that was started is the guardian of this command.
    fn follow(&mut self, command: Pid, leads_group: bool) {
        self.guardian = Some(std::mem::replace(&mut self.command, command));
        self.leads_group = leads_group;
    }

    /// Kills the guardian and collects it. The processes of the job go on.
    fn dismiss_guardian(&mut self) {
        if let Some(guardian) = self.guardian.take() {
            // It may have ended already, but its id is not reused before it is collected.
            let _ = kill_process(guardian, Signal::KILL);
            let _ = waitpid(Some(guardian), WaitOptions::empty());
        }
    }

    /// Waits until the command itself ends. This is cancel safe.
    pub async fn command_ended(&mut self) -> ExitStatus {
        loop {
            self.reap();
            if let Some(status) = self.status {
                return status;
            }
            self.child_ended.next().await;
        }
    }

    /// Whether the command or a process that it has started still exists.
    pub fn is_running(&mut self) -> bool {
        let has_children = self.reap();
        // A guardian ends when the last process of its job has.
        if self.status.is_none() || self.guardian.is_some() {
            true
        } else if !self.adopts_orphans {
            self.leads_group
                && test_kill_process_group(self.command) != Err(rustix::io::Errno::SRCH)
        } else if self.has_other_children {
            !self.processes().is_empty()
        } else {
            // Unlike a search of the process table, this cannot miss a process.
            has_children
        }
    }

    /// Whether the system can find the descendants of the command at all.
    pub fn knows_descendants(&self) -> bool {
        self.adopts_orphans || self.leads_group
    }

    /// Whether the system lists the processes of the job.
    pub(crate) fn lists_processes(&self) -> bool {
        self.adopts_orphans
    }

    /// The processes of the job, as far as the system lists them.
    pub fn processes(&self) -> Vec<Entry> {
        let mut processes = tree::descendants(|child| {
            !self.has_other_children
                || Some(child.id) == self.guardian
                || (self.status.is_none() && child.id == self.command)
                || child.group == Some(self.command)
                || child.has_in_environment(&self.mark)
        });
        processes.retain(|process| Some(process.id) != self.guardian);
        processes
    }

    /// The CPU time of its processes so far, in ticks of the system's clock.
    pub(crate) fn cpu_ticks(&self) -> u64 {
        self.processes().iter().map(|process| process.cpu_ticks).sum()
    }

    /// From now on, every child of this process belongs to the job.
    pub fn claim_all_children(&mut self) {
        self.has_other_children = false;
    }

    /// Sends a signal to every process of the job, once.
    pub fn send(&self, signal: Signal) {
        if signal == Signal::KILL {
            // A search of many processes takes time, in which they would go on working.
            self.send_to(&[], signal);
            // That search would also never catch up with a process that keeps starting a successor and then exits.
            if self.adopts_orphans && !self.has_other_children && self.guardian.is_none() {
                tree::send(&tree::children(), signal);
            }
        }
        self.send_to(&self.processes(), signal);
    }

    /// Sends a signal to the command alone.
    pub(crate) fn send_to_command(&self, signal: Signal) {
        if self.status.is_none() {
            // It may just have ended.
            let _ = kill_process(self.command, signal);
        }
    }

    /// Forwards a signal, unless the terminal has also sent it to the command. An interactive
    /// command gets it alone, any other together with its descendants in its process group.
    pub fn forward(&self, signal: Signal, from_terminal: bool) {
        if self.leads_group || !from_terminal {
            let group = if self.leads_group { self.command } else { getpgrp() };
            let mut others = if io::stdin().is_terminal() { Vec::new() } else { self.processes() };
            others.retain(|process| process.group == Some(group));
            self.send_to(&others, signal);
        }
    }

    /// Sends a signal to the command, to its own group, and to `others`. Errors are not returned:
    /// a process has either ended, or `is_running` still finds it.
    fn send_to(&self, others: &[Entry], signal: Signal) {
        let is_in_group = |process: &Entry| self.leads_group && process.group == Some(self.command);
        // The id of an empty group may be reused, too.
        let group_may_exist =
            self.status.is_none() || !self.adopts_orphans || others.iter().any(is_in_group);
        if self.leads_group && group_may_exist {
            let _ = kill_process_group(self.command, signal);
        } else if self.status.is_none() && others.iter().all(|other| other.id != self.command) {
            let _ = kill_process(self.command, signal);
        }
        for process in others.iter().filter(|process| !is_in_group(process)) {
            let _ = kill_process(process.id, signal);
        }
    }

    fn reap(&mut self) -> bool {
        let has_children = reap();
        let status_of = |id: Pid| commands().get(&id.as_raw_pid()).copied().flatten();
        let status_of_guardian = self.guardian.and_then(status_of);
        if status_of_guardian.is_some() {
            self.guardian = None;
        }
        // The command has ended before its guardian, or is killed with it.
        self.status = self.status.or_else(|| status_of(self.command)).or(status_of_guardian);
        has_children
    }
}

impl Drop for Job {
    /// Keeps a panic from leaving the command running without the lock.
    fn drop(&mut self) {
        self.reap();
        if self.status.is_none() {
            self.send(Signal::KILL);
        }
    }
}

/// How the command of each job has ended, by its process id. One job may collect the command of another.
fn commands() -> MutexGuard<'static, BTreeMap<i32, Option<ExitStatus>>> {
    static COMMANDS: Mutex<BTreeMap<i32, Option<ExitStatus>>> = Mutex::new(BTreeMap::new());
    COMMANDS.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Collects the children that have ended, also adopted ones. Returns whether others remain.
fn reap() -> bool {
    loop {
        match wait(WaitOptions::NOHANG) {
            Ok(Some((id, status))) => {
                if let Some(ended) = commands().get_mut(&id.as_raw_pid()) {
                    ended.get_or_insert(ExitStatus::from_raw(status.as_raw()));
                }
            }
            Ok(None) => return true,
            Err(_) => return false,
        }
    }
}
