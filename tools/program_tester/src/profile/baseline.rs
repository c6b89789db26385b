//! What a command does while it has the servers to itself. Schedules are timed and judged by that.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::marks::Marks;
use crate::log::{Access, Call, MS, Micros, NEVER};

/// By how much a silence varies between runs, beside its share.
const JITTER: Micros = 100 * MS;

/// What a command does alone, from two runs.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Baseline {
    /// The time from the command's start to its first request, or to its end if it sends none.
    pub(crate) lead: Micros,
    /// The time from the first request to the end.
    pub(crate) length: Micros,
    /// The longest silence after the first request.
    pub(crate) gap: Micros,
    /// The longest silence on any one connection, or in the output. One thread may sleep for so long while the requests
    /// of another leave no `gap`.
    #[serde(default)]
    pub(crate) gap_of_thread: Micros,
    /// How long a web server goes on after its client has ended.
    pub(crate) tail: Micros,
    /// How often the command sends each kind of request.
    pub(crate) counts: BTreeMap<String, usize>,
    /// For each kind of request to a server of `--via`: its longest wait for an answer. `NEVER` if one got none.
    #[serde(default)]
    pub(crate) latencies: BTreeMap<String, Micros>,
    /// For each kind of request that may write: the data that it uses.
    #[serde(default)]
    pub(crate) writes: BTreeMap<String, Access>,
    /// How many lines the command prints.
    #[serde(default)]
    pub(crate) lines: usize,
    /// What the command has done in both runs.
    pub(crate) marks: Marks,
    /// What the command has done under its first lease of each lock, by the index of the lock.
    pub(crate) sections: BTreeMap<usize, Marks>,
}

impl Baseline {
    /// A copy that has been silent for longer waits for something.
    pub(crate) fn longest_silence(&self) -> Micros {
        self.gap * 3 / 2 + JITTER
    }

    /// Whether a request that has `waited` so long for its answer is held up by something, unlike a long poll that takes as
    /// long when the command runs alone. Of the requests that it never sends alone, a mere read may be such a poll.
    pub(crate) fn is_overdue(&self, call: &Call, waited: Micros) -> bool {
        match self.latencies.get(&call.kind()) {
            Some(&usual) => usual < NEVER && waited > usual * 3 / 2 + JITTER,
            None => call.access.may_write() && waited > JITTER,
        }
    }

    /// Whether a copy that repeats this request, or is blocked in it, may be waiting for this command: the command
    /// changes that data with another kind of request. Nothing but the next heartbeat changes a heartbeat.
    pub(crate) fn may_end_wait(&self, call: &Call) -> bool {
        let own_kind = call.kind();
        self.writes.iter().any(|(kind, access)| *kind != own_kind && access.writes_to(&call.access))
    }

    /// By when a thread that is only asleep has woken, in a copy that `began` its requests at the one time and has been
    /// silent `since` the other. No thread sleeps beyond the usual end of the job.
    pub(crate) fn end_of_sleep(&self, began: Micros, since: Micros) -> Micros {
        (since + self.gap_of_thread).min(began + self.length) + JITTER
    }
}
