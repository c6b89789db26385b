//! Who waits for whom.

use std::fmt;

use tokio::task;

use super::fault::Seconds;
use super::texts::shown;
use crate::key::Key;

/// The task that has asked for a lock, with the client of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Caller {
    pub(super) process: usize,
    /// `None` for the test itself.
    pub(super) task: Option<task::Id>,
}

/// A request that is not granted yet.
#[derive(Clone, Debug)]
pub(super) struct Waiting {
    pub(super) caller: Caller,
    pub(super) key: Key,
    pub(super) since_ms: u64,
}

/// A request, and those who have acquired a key that it needs.
pub(super) struct Blocked<'a> {
    pub(super) waiting: &'a Waiting,
    pub(super) holders: Vec<Caller>,
}

/// A line of the report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Wait {
    process: usize,
    pub(super) key: Key,
    pub(super) since_ms: u64,
    holder: Option<usize>,
}

impl Blocked<'_> {
    pub(super) fn wait_for(&self, holder: Option<&Caller>) -> Wait {
        let Waiting { caller, key, since_ms } = self.waiting.clone();
        Wait { process: caller.process, key, since_ms, holder: holder.map(|it| it.process) }
    }
}

impl fmt::Display for Wait {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (key, since) = (shown(self.key.display_name()), Seconds(self.since_ms));
        write!(f, "since {since}: process {} waits for {key}", self.process)?;
        self.holder.map_or(Ok(()), |holder| write!(f, ", which process {holder} holds"))
    }
}

/// The cycle that leads from the request `all[first]` back to its own task, if there is one.
///
/// It is one of tasks. Processes that wait for each other need not be stuck: each may lead one shard,
/// and stand by for the other in a second task.
pub(super) fn cycle(all: &[Blocked<'_>], first: usize) -> Option<Vec<Wait>> {
    fn extend(
        all: &[Blocked<'_>],
        (at, goal): (usize, Caller),
        is_visited: &mut [bool],
    ) -> Option<Vec<Wait>> {
        if std::mem::replace(&mut is_visited[at], true) {
            return None;
        }
        all[at].holders.iter().find_map(|holder| {
            let rest = if *holder == goal {
                Vec::new()
            } else {
                let mut next = (0..all.len()).filter(|it| all[*it].waiting.caller == *holder);
                next.find_map(|next| extend(all, (next, goal), is_visited))?
            };
            Some([vec![all[at].wait_for(Some(holder))], rest].concat())
        })
    }
    extend(all, (first, all[first].waiting.caller), &mut vec![false; all.len()])
}
