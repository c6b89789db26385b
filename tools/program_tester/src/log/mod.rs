//! What was seen in one run: one list of events, in the order in which they happened. Every verdict rests on it.

mod access;
pub(crate) mod by_copy;
mod call;
mod event;
mod origin;
mod query;
pub(crate) mod quoting;
mod request;
mod scheduling;
pub(crate) mod traffic;

use serde::{Deserialize, Serialize};

use crate::{Hazard, Traffic};
pub(crate) use access::Access;
pub use call::Verified;
pub(crate) use call::{
    Answer, Call, ENCRYPTED, KeyUse, Operation, REDIS, SUBSCRIPTIONS, is_readable,
};
pub use event::Deployment;
pub use event::Event;
pub(crate) use event::Resource;
pub use origin::{Origin, RequestId};
pub use query::Events;
pub(crate) use query::{CopyLog, calls};
pub use request::{Effect, Request, tokens};
pub(crate) use request::{Hint, Stored};
pub(crate) use scheduling::{Admission, Held, HoldEnd, Scheduling, Until};

/// Microseconds; an instant counts from the start of the run.
pub type Micros = i64;
pub const MS: Micros = 1_000;
pub const SECOND: Micros = 1_000_000;
/// When a key without a TTL expires. Small enough to add times to it.
pub const NEVER: Micros = Micros::MAX / 4;

/// To two digits, because a measured time has the latency of its request in it.
pub fn rounded(micros: Micros) -> Micros {
    let unit = 10_i64.pow(micros.max(10).ilog10() - 1);
    (micros + unit / 2) / unit * unit
}

/// A key as users see it: its name, with its database unless that is 0.
pub type Key = String;
/// Stands for a value that may identify a holder. The value itself is not kept.
pub type Token = u32;

/// One run of one or more copies of the program.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Log {
    /// In the order of time.
    pub entries: Vec<Entry>,
    /// How far the log reaches.
    pub until: Micros,
    pub end: End,
    /// What the lock history has found. Only in undisturbed runs.
    pub logged: Vec<Logged>,
    /// The errors that the servers have answered. Only in undisturbed runs.
    #[serde(default)]
    pub errors: Vec<ErrorReply>,
    /// The latest different requests, each with its time, its command and its first key. Only in undisturbed runs.
    #[serde(default)]
    pub last_requests: Vec<(Micros, String)>,
    /// The waits for each key that had any, by the lock history. Only in undisturbed runs.
    #[serde(default)]
    pub waits: Vec<(Key, leasehold_history::Waits)>,
    /// The keys that the lock history is sure are locks. Only in undisturbed runs.
    pub sure_locks: Vec<Key>,
    /// The texts of the scripts that the program has sent.
    pub scripts: Vec<Vec<u8>>,
    /// Only if the order has asked for it. Nothing that judges a run reads it.
    pub traffic: Option<Box<Traffic>>,
    /// What `--verify` has said after a schedule.
    pub verified: Option<Verified>,
    /// Whether `--verify` had passed before the run already. See
    /// [`Order::verifies_first`](crate::Order::verifies_first).
    pub passed_before: Option<bool>,
    /// Whether any key has expired at a server. Only in schedules.
    pub has_expired_keys: bool,
    /// Whether keys are left, and none has a TTL or what may be a time. Only in runs of copies with a crash.
    pub are_keys_permanent: bool,
    /// What the copies were waiting for at the servers. Only in a schedule that was cut off.
    #[serde(default)]
    pub standstill: Option<Standstill>,
    /// Whether the proxy has confirmed a `WAIT`.
    pub has_waited_for_replicas: bool,
    /// A copy whose command succeeds while the queue's worker is stopped. Only in the first run.
    pub leaves_its_job: Option<usize>,
    /// What has gone wrong with the user's commands, in a run in which each copy has an instance of its own.
    #[serde(default)]
    pub failure_of_instances: Option<String>,
    /// What has kept a virtual clock at its real speed.
    #[serde(default)]
    pub hindrances: Vec<leasehold_virtual_time::Hindrance>,
}

/// An event, with its time and its copy.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Entry {
    pub at: Micros,
    /// Counted from 0. A stall of the machine concerns all copies, and is logged for one of them.
    pub copy: usize,
    pub event: Event,
}

/// Why a log ends.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum End {
    /// The run goes on.
    #[default]
    Running,
    /// The command has ended, with this code unless by a signal.
    Exited(Option<i32>),
    /// A service has had its time, and has got SIGTERM.
    Stopped,
    /// What the run was to show has been seen.
    Decided,
    /// The faults have had their time.
    CutOff,
    /// The command has exceeded `--timeout`.
    TimedOut,
    /// There are too many events.
    TooLong,
    /// The user has ended the test.
    Interrupted,
}

impl End {
    /// Whether the command has come to its end: a job by itself, or a service after SIGTERM.
    pub(crate) fn has_command_ended(self) -> bool {
        matches!(self, End::Exited(_) | End::Stopped)
    }

    /// Whether the program has had all its time, so that a missing action counts as evidence.
    pub(crate) fn is_complete(self) -> bool {
        self.has_command_ended() || self == End::CutOff
    }
}

/// The state of the servers at the end of a run whose copies have not ended.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Standstill {
    /// The connections whose latest request is unanswered, each after the number of its copy.
    pub blocked: Vec<(usize, u32)>,
    /// The copy of each connection that listens on a channel.
    pub subscribers: Vec<usize>,
    /// The time until the next key expires, if any has a TTL.
    pub shortest_ttl: Option<Micros>,
}

/// An error with which a server has answered requests of one kind.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ErrorReply {
    /// The name of the command.
    pub command: String,
    pub error: String,
    pub count: usize,
    /// The first such request with its keys and options, but without tokens or other values.
    #[serde(default)]
    pub request: Option<String>,
}

/// A finding of the lock history.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Logged {
    pub hazard: Hazard,
    pub key: Key,
    /// When the finding first showed.
    pub at: Micros,
    /// With how many leases.
    pub count: u64,
    pub remedy: String,
    /// Whether the finding rests on a guess, which its remedy names.
    #[serde(default)]
    pub is_assumed: bool,
}

impl Log {
    /// A log with these events of one copy, and nothing else.
    pub(crate) fn of(events: impl IntoIterator<Item = (Micros, Event)>) -> Log {
        let entries = events.into_iter().map(|(at, event)| Entry { at, copy: 0, event });
        Log { entries: entries.collect(), ..Log::default() }
    }

    /// How many copies the log has events of, and at least one.
    pub fn copy_count(&self) -> usize {
        self.entries.iter().map(|entry| entry.copy + 1).fold(1, usize::max)
    }

    /// The entries from one time to another, inclusive.
    pub(crate) fn between(&self, from: Micros, until: Micros) -> &[Entry] {
        let rest = &self.entries[self.entries.partition_point(|entry| entry.at < from)..];
        &rest[..rest.partition_point(|entry| entry.at <= until)]
    }

    /// Whether a job has exited with 0, or a service has run until its time was up.
    pub fn has_succeeded(&self) -> bool {
        matches!(self.end, End::Exited(Some(0)) | End::Stopped)
    }

    pub(crate) fn has_failed_verify(&self) -> bool {
        self.verified.as_ref().is_some_and(|verified| verified.code != 0)
    }

    /// How far the log reaches without the shutdown of a service.
    pub(crate) fn cut(&self) -> Micros {
        self.time_of(|event| matches!(event, Event::Shutdown)).unwrap_or(self.until)
    }

    /// Drops what has happened after this time.
    pub(crate) fn truncate(&mut self, until: Micros) {
        self.entries.retain(|entry| entry.at <= until);
        self.until = self.until.min(until);
    }

    /// Whether the machine has stalled for more than `limit` at some time between `from` and `until`.
    pub fn has_stalled(&self, limit: Micros, from: Micros, until: Micros) -> bool {
        self.stalls().any(|(at, time)| time > limit && at >= from && at - time <= until)
    }

    /// For how long the machine has stalled after `from`, in the stalls that had ended by `until`.
    pub(crate) fn stalled_between(&self, from: Micros, until: Micros) -> Micros {
        let length = |entry: &Entry| {
            if let Event::Stalled(time) = entry.event { time.min(entry.at - from) } else { 0 }
        };
        self.between(from, until).iter().map(length).sum()
    }

    /// Whether the program has had more than `time` since an instant. Stalls of the machine do not count, because the
    /// program may have stood still too.
    pub(crate) fn has_had(&self, time: Micros, since: Micros) -> bool {
        let spare = self.until - since - time;
        spare > 0 && spare > self.stalled_between(since, self.until)
    }

    /// When each stall of the machine has ended, and how long it was.
    pub(crate) fn stalls(&self) -> impl Iterator<Item = (Micros, Micros)> {
        self.events().filter_map(|(at, event)| {
            if let Event::Stalled(time) = event { Some((at, *time)) } else { None }
        })
    }

    pub(crate) fn has_connected(&self) -> bool {
        self.time_of(|event| matches!(event, Event::Connected | Event::Request(_))).is_some()
    }

    pub(crate) fn has_requests(&self) -> bool {
        self.requests().next().is_some()
    }

    /// What a client has expected in place of a single server.
    pub fn expects(&self) -> Option<Deployment> {
        self.events().find_map(|(_, event)| {
            if let Event::Expects(deployment) = event { Some(*deployment) } else { None }
        })
    }
}
