//! Detects a `run` inside a `run` with the same lock. Each would wait for the other.

use leasehold::Endpoint;
use leasehold_processes::job::tree;
use rustix::process::{Pid, getpid};

/// Has one line for each enclosing `run`: its process id and the name of its lock.
pub(super) const VARIABLE: &str = "LEASEHOLD_HELD";

/// A key with its servers and databases, on one line and without logins.
pub(super) struct LockName(String);

impl LockName {
    pub(super) fn new(key: &str, nodes: &[Endpoint]) -> LockName {
        let name = |node: &Endpoint| {
            format!("{}/{}", node.name(), node.connection_info().redis_settings().db())
        };
        let mut nodes: Vec<String> = nodes.iter().map(name).collect();
        nodes.sort();
        LockName(format!("{key:?} {nodes:?}"))
    }

    /// The enclosing `run` that holds this lock.
    pub(super) fn outer_holder(&self) -> Option<Pid> {
        let held = std::env::var(VARIABLE).ok()?;
        let locks = held.lines().filter_map(|line| line.split_once(' '));
        let same = locks.filter(|(_, name)| *name == self.0);
        // A daemon keeps the variable after the `run` that started it has ended.
        same.filter_map(|(id, _)| tree::parse_id(id)).find(|id| tree::may_descend_from(*id))
    }

    /// The line of this process in [`VARIABLE`].
    pub(super) fn line(&self) -> String {
        format!("{} {}", getpid(), self.0)
    }

    /// The value of [`VARIABLE`] for the command.
    pub(super) fn with_outer_locks(&self) -> String {
        std::env::var(VARIABLE).map_or(String::new(), |outer| outer + "\n") + &self.line()
    }
}
