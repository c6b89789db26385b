//! Finds the processes that the command has started, in Linux's `/proc`.
//!
//! A process group is not enough: on a terminal the command shares that of `run`, and programs such
//! as `timeout` and `setsid` leave it. So this process adopts orphans (`PR_SET_CHILD_SUBREAPER`), and
//! everything that the command starts remains its descendant.

use std::collections::BTreeMap;
use std::{fmt, fs, iter};

use leasehold_proc_files as proc_files;
use rustix::process::{Pid, Signal, getpid, kill_process, test_kill_process};

/// A row of the process table.
pub struct Entry {
    pub(crate) id: Pid,
    pub(super) group: Option<Pid>,
    pub(super) session: i32,
    /// Whether all its threads have ended, and it only waits to be collected.
    pub(super) has_exited: bool,
    /// Its CPU time, and that of the children that it has waited for.
    pub(super) cpu_ticks: u64,
    pub(crate) parent: Option<Pid>,
    name: String,
}

impl Entry {
    pub(super) fn read(id: Pid) -> Option<Entry> {
        let stat = proc_files::stat(&id)?;
        Some(Entry {
            id,
            // A parent or a group outside this namespace has the id 0.
            parent: positive_id(stat.ppid),
            group: positive_id(stat.pgrp),
            session: stat.session,
            has_exited: stat.state == 'Z' && stat.num_threads <= 1,
            cpu_ticks: (stat.utime + stat.stime).saturating_add_signed(stat.cutime + stat.cstime),
            name: stat.comm,
        })
    }

    /// Whether the environment that the process started with contains `text`.
    pub(super) fn has_in_environment(&self, text: &str) -> bool {
        let environment = fs::read(format!("/proc/{}/environ", self.id)).unwrap_or_default();
        String::from_utf8_lossy(&environment).contains(text)
    }
}

impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.id, self.name.escape_debug())
    }
}

/// Reads a process id, which must be positive.
pub fn parse_id(text: &str) -> Option<Pid> {
    positive_id(text.parse().ok()?)
}

fn positive_id(id: i32) -> Option<Pid> {
    if id > 0 { Pid::from_raw(id) } else { None }
}

/// The `/proc` of another PID namespace would name the wrong processes.
fn is_readable() -> bool {
    let own = fs::read_link("/proc/self").ok().and_then(|id| parse_id(id.to_str()?));
    cfg!(target_os = "linux") && own == Some(getpid())
}

/// Makes this process the parent of its orphaned descendants. Returns whether the system can do
/// that and list them.
pub(super) fn adopt_orphans() -> bool {
    #[cfg(target_os = "linux")]
    if is_readable() {
        return rustix::process::set_child_subreaper(Some(getpid())).is_ok();
    }
    false
}

/// The selected children of this process and all their descendants, parents first.
pub(crate) fn descendants(select_child: impl Fn(&Entry) -> bool) -> Vec<Entry> {
    if !is_readable() {
        return Vec::new();
    }
    let files = fs::read_dir("/proc").into_iter().flatten().flatten();
    let mut children: BTreeMap<i32, Vec<Entry>> = BTreeMap::new();
    for entry in files.filter_map(|file| Entry::read(parse_id(file.file_name().to_str()?)?)) {
        children.entry(Pid::as_raw(entry.parent)).or_default().push(entry);
    }
    let mut children_of = |id: Pid| children.remove(&id.as_raw_pid()).unwrap_or_default();
    let mut unvisited = children_of(getpid());
    unvisited.retain(select_child);
    let mut found = Vec::new();
    while let Some(entry) = unvisited.pop() {
        unvisited.extend(children_of(entry.id));
        found.push(entry);
    }
    found
}

/// The children and adopted orphans of this process. Unlike a search of all processes, this takes only microseconds.
pub(super) fn children() -> Vec<Pid> {
    let list = fs::read_to_string(format!("/proc/self/task/{}/children", getpid()));
    list.unwrap_or_default().split_whitespace().filter_map(parse_id).collect()
}

/// Whether this process descends from `id`. Without `/proc`: whether `id` exists.
pub fn may_descend_from(id: Pid) -> bool {
    if !is_readable() {
        return test_kill_process(id).is_ok();
    }
    let line = iter::successors(Some(getpid()), |id| Entry::read(*id)?.parent);
    line.skip(1).any(|ancestor| ancestor == id)
}

/// Whether a process has been sent this signal, and has not handled it yet.
pub(crate) fn is_pending(id: Pid, signal: Signal) -> bool {
    proc_files::status(&id).is_some_and(|it| proc_files::has_signal(it.shdpnd, signal.as_raw()))
}

/// Sends a signal to each of them that still exists.
pub(crate) fn send(processes: &[Pid], signal: Signal) {
    for id in processes {
        let _ = kill_process(*id, signal);
    }
}
