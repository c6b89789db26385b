//! The *leftovers* of a job: its processes that are still in our session after the command has ended.
//!
//! A daemon leaves the session, as with `setsid`, and is then no leftover.

use leasehold_proc_files as proc_files;
use rustix::process::{Pid, getpid};

use super::Job;
use super::tree::Entry;

/// Tells whether there are leftovers, without reading the whole process table each time.
#[derive(Default)]
pub(super) struct Leftovers {
    /// Those of the latest search that may still exist.
    known: Vec<Pid>,
}

impl Leftovers {
    /// For a job that is still running. Only the process that collects its orphans may ask.
    pub(super) fn exist(&mut self, job: &Job) -> bool {
        if !job.lists_processes() {
            // What is running is in the process group of the command.
            return true;
        }
        let session = own_session();
        while let Some(&id) = self.known.last() {
            if Entry::read(id).is_some_and(|it| it.session == session && !it.has_exited) {
                return true;
            }
            self.known.pop();
        }
        // The table is no snapshot, so it may lack a process whose parent has just started it and exited. That parent,
        // or an ancestor of it, is then an exited child of ours, and counts until we have collected it.
        let may_work = |process: &Entry| !process.has_exited || process.parent == Some(getpid());
        let processes = job.processes().into_iter();
        let leftovers = processes.filter(|process| process.session == session && may_work(process));
        self.known = leftovers.map(|process| process.id).collect();
        !self.known.is_empty()
    }
}

/// The leftovers among the processes of a job, for a message.
pub(super) fn among(mut processes: Vec<Entry>) -> Vec<Entry> {
    let session = own_session();
    processes.retain(|process| process.session == session && !process.has_exited);
    processes
}

/// As `/proc` shows it: 0 if its leader is outside this namespace.
fn own_session() -> i32 {
    proc_files::stat(&"self").map_or(0, |stat| stat.session)
}
