//! What was seen in one run. All that judges a run reads only this.

mod event;
mod request;

use serde::{Deserialize, Serialize};

use crate::{Fault, Hazard, Role, Traffic};
pub use event::Deployment;
pub(crate) use event::Event;
pub(crate) use request::{Effect, Hint, Request, Stored, tokens};

/// Microseconds; an instant counts from the start of the run.
pub type Micros = i64;
pub(crate) const MS: Micros = 1_000;
/// One second.
pub const SECOND: Micros = 1_000_000;
/// When a key without a TTL expires. Small enough to add times to it.
pub(crate) const NEVER: Micros = Micros::MAX / 4;

/// To two digits, because a measured time has the latency of its request in it.
pub fn rounded(micros: Micros) -> Micros {
    let unit = 10_i64.pow(micros.max(10).ilog10() - 1);
    (micros + unit / 2) / unit * unit
}

/// A key as users see it: its name, with its database unless that is 0.
pub(crate) type Key = String;
/// Stands for a value that may identify a holder. The value itself is not kept.
pub(crate) type Token = u32;

/// One run, as its first copy has seen it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Log {
    /// In the order of time.
    pub events: Vec<(Micros, Event)>,
    /// How far it reaches.
    pub until: Micros,
    /// Why it ends there.
    pub end: End,
    /// What the lock history has found. Only in undisturbed runs.
    pub logged: Vec<Logged>,
    /// The keys that the lock history is sure are locks. Only in undisturbed runs.
    pub sure_locks: Vec<Key>,
    /// The texts of the scripts that the program has sent.
    pub scripts: Vec<Vec<u8>>,
    /// Only if the order has asked for it. Nothing that judges a run reads it.
    pub traffic: Option<Box<Traffic>>,
    /// The same run as the other copies have seen it.
    pub others: Vec<Log>,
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

/// A finding of the lock history.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Logged {
    /// Its cause.
    pub hazard: Hazard,
    /// The key.
    pub key: Key,
    /// When it first showed.
    pub at: Micros,
    /// With how many leases.
    pub count: u64,
    /// What to change.
    pub remedy: String,
}

impl Log {
    /// What each copy has seen.
    pub(crate) fn copies(&self) -> Vec<&Log> {
        std::iter::once(self).chain(&self.others).collect()
    }

    /// When the first event of a kind happened.
    pub(crate) fn time_of(&self, is_meant: impl Fn(&Event) -> bool) -> Option<Micros> {
        self.events.iter().find(|(_, event)| is_meant(event)).map(|(at, _)| *at)
    }

    /// How far it reaches without the shutdown of a service.
    pub(crate) fn cut(&self) -> Micros {
        self.time_of(|event| matches!(event, Event::Shutdown)).unwrap_or(self.until)
    }

    /// Drops what any copy has seen after this time.
    pub(crate) fn truncate(&mut self, until: Micros) {
        self.events.retain(|(at, _)| *at <= until);
        self.until = self.until.min(until);
        self.others.iter_mut().for_each(|other| other.truncate(until));
    }

    /// The faults that have begun, with their points.
    pub(crate) fn faults(&self) -> impl DoubleEndedIterator<Item = (Micros, Fault, Role)> {
        self.events.iter().filter_map(|(at, event)| {
            if let Event::Fault { fault, role, .. } = event {
                Some((*at, *fault, *role))
            } else {
                None
            }
        })
    }

    pub(crate) fn requests(&self) -> impl DoubleEndedIterator<Item = (Micros, &Request)> + Clone {
        self.events.iter().filter_map(|(at, event)| {
            if let Event::Request(request) = event { Some((*at, &**request)) } else { None }
        })
    }

    /// What the program has printed.
    pub fn lines(&self) -> impl DoubleEndedIterator<Item = (Micros, &str)> + Clone {
        self.events.iter().filter_map(|(at, event)| Some((*at, event.line()?)))
    }

    /// When a step of the plan first happened, and at which key.
    pub(crate) fn fired(&self, index: usize) -> Option<(Micros, &Key)> {
        self.events.iter().find_map(|(at, event)| {
            let Event::Fault { step, key, .. } = event else { return None };
            (*step == index).then_some((*at, key))
        })
    }

    /// Whether the machine has stalled for more than `limit` at some time between `from` and `until`.
    pub(crate) fn has_stalled(&self, limit: Micros, from: Micros, until: Micros) -> bool {
        self.events.iter().any(|(at, event)| {
            matches!(event, Event::Stalled(time) if *time > limit && *at >= from && at - time <= until)
        })
    }

    /// What a client has expected in place of a single server.
    pub(crate) fn expects(&self) -> Option<Deployment> {
        self.events.iter().find_map(|(_, event)| {
            if let Event::Expects(deployment) = event { Some(*deployment) } else { None }
        })
    }
}
