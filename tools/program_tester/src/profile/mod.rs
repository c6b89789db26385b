//! What the undisturbed runs have shown: the locks, the role of each request, and how work looks.
//!
//! These are only facts. `inference` learns them, and all later layers read them.

pub(crate) mod baseline;
mod lock;
pub(crate) mod marks;
pub(crate) mod play;
pub(crate) mod shape;
pub(crate) mod work;

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use wildmatch::WildMatch;

use crate::guesses::template::{digest, mask};
use crate::guesses::thresholds::SLOW_START;
use crate::log::Micros;
use crate::{Harness, ProgramKind};
use baseline::Baseline;
pub use lock::Lock;
pub(crate) use lock::{Apart, Exclusion, Fencing, LockedOut, Sample, Source, Usage};
use work::Work;

/// What is known about a program.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Profile {
    /// The locks that the user has chosen come first.
    pub locks: Vec<Lock>,
    /// The patterns of keys that look like locks, but are not known to be.
    pub skipped_keys: Vec<String>,
    /// The patterns of the locks that a service holds only for a moment, beside the one that it works under.
    pub minor_locks: Vec<String>,
    /// For each pattern of `--key` whose leases cannot be followed: a sentence that says why.
    #[serde(skip)]
    pub unfollowed: Vec<String>,
    /// Whether a test runner runs the program.
    #[serde(default)]
    pub(crate) is_suite: bool,
    /// Whether the user has given `--work`, even one that does not fit.
    #[serde(skip)]
    pub(crate) is_work_named: bool,
    pub work: Work,
    /// The digests of the lines that it prints when nothing goes wrong. There may be megabytes of them.
    pub(crate) usual_lines: BTreeSet<u64>,
    /// Loaded before each run, so that no `NOSCRIPT` shifts the count of requests.
    pub scripts: BTreeSet<Vec<u8>>,
    /// The servers on which the program also keeps other keys.
    pub(crate) data_nodes: BTreeSet<usize>,
    /// How long the program gets to give up on a lock that it cannot have.
    pub(crate) patience: Micros,
    /// For how long one denied copy is watched in place of that.
    #[serde(default)]
    pub(crate) long_watch: Option<Micros>,
    /// Whether the runs have a virtual clock.
    #[serde(default)]
    pub(crate) has_virtual_time: bool,
    /// The length of the longest undisturbed run.
    pub(crate) duration: Micros,
    /// How long the program took at most until its first request on a key.
    pub(crate) lead: Micros,
    /// How many servers the program is given.
    pub(crate) servers: usize,
    /// What the user has put around it.
    #[serde(default)]
    pub harness: Harness,
    /// Whether no step of work is looked for, and no run waits for a TTL: the user's checks take their place.
    #[serde(default)]
    pub ignores_work: bool,
    /// For schedules that the user's checks judge: of the command, and of that of `--other`.
    #[serde(default)]
    pub(crate) baselines: [Baseline; 2],
    /// The kinds of requests that a server or a worker also sends while it is idle.
    #[serde(default)]
    pub(crate) idle: BTreeSet<String>,
    /// Whether the reply to a release is held for less time after a late renewal, because of its timeout.
    #[serde(default)]
    pub(crate) listens_briefly: bool,
    /// How long the faults `delay` and `overdue` last, in a run that is timed by a timeout of the program.
    #[serde(default)]
    pub(crate) delay: Option<Micros>,
    /// The database and the name of each key of a lock that `--setup` stores.
    #[serde(default)]
    pub(crate) planted_keys: BTreeSet<(u32, String)>,
    /// A key that it reads, sets without a condition, and then deletes or calls a lock.
    #[serde(default)]
    pub(crate) checked_then_set: Option<String>,
    /// The patterns of the keys that it reads, and later writes.
    #[serde(default)]
    pub(crate) read_then_written: BTreeSet<String>,
    #[serde(skip)]
    pub(crate) hidden_output: Option<HiddenOutput>,
}

/// A test runner may hold the program's output back, so hazards that show only there cannot be checked.
#[derive(Clone, Debug)]
pub(crate) struct HiddenOutput {
    /// For example, "pytest may hold output back".
    pub(crate) reason: String,
    /// How the user can let the output through.
    pub(crate) hint: String,
}

impl Profile {
    /// Whether a server also sends this request while it is idle. An unreadable label does not tell.
    pub(crate) fn is_idle(&self, call: &crate::log::Call) -> bool {
        !self.idle.is_empty() && call.is_readable() && self.idle.contains(&call.kind())
    }

    /// Whether the command never exits by itself.
    pub fn is_service(&self) -> bool {
        self.service_time().is_some()
    }

    /// If the program is a service: for how long the user lets it run.
    pub(crate) fn service_time(&self) -> Option<Micros> {
        if let ProgramKind::Service(time) = self.harness.kind { Some(time) } else { None }
    }

    pub(crate) fn baseline(&self, copy: usize) -> &Baseline {
        &self.baselines[usize::from(copy == 1)]
    }

    /// The locks that faults are played against.
    pub fn tested_locks(&self) -> impl Iterator<Item = &Lock> + Clone {
        self.locks.iter().filter(|lock| lock.is_chosen && lock.lease_count() > 0)
    }

    /// The lock that a request with this signature acquires, if any.
    pub(crate) fn lock_acquired_by(&self, key: &str, signature: &str) -> Option<usize> {
        let acquires = |lock: &Lock| lock.usages.get(signature).is_some_and(|usage| usage.acquires);
        let masked = mask(key, '*');
        let matching = self
            .locks
            .iter()
            .enumerate()
            .filter(|(_, lock)| acquires(lock) && WildMatch::new(&lock.pattern).matches(key));
        let closest =
            matching.min_by_key(|(_, lock)| (lock.pattern != key, lock.pattern != masked));
        closest.map(|(index, _)| index)
    }

    /// How long a copy that does not wait takes at most from its admission to its work.
    pub(crate) fn time_to_work(&self, lock: &Lock) -> Micros {
        SLOW_START * lock.longest(|lease| lease.first_step) + self.work.pace
    }

    /// Whether an undisturbed run has printed a line like this.
    pub(crate) fn is_usual(&self, line: &str) -> bool {
        self.usual_lines.contains(&digest(line))
    }

    /// The library that its scripts look like, among those with a recipe.
    pub fn library(&self) -> Option<&'static str> {
        let marks = [
            ("go-redsync", "elseif val == false then"),
            ("redis-py", "if not token or token ~= ARGV[1] then"),
            ("node-redlock", "for *this* lock value"),
            ("redisson", "redis.call('hincrby', KEYS[1], ARGV[2], 1); redis.call('pexpire'"),
        ];
        let has =
            |mark| self.scripts.iter().any(|text| String::from_utf8_lossy(text).contains(mark));
        marks.into_iter().find(|(_, mark)| has(*mark)).map(|(library, _)| library)
    }

    /// Whether any work was seen under the locks to disturb.
    pub fn has_work(&self) -> bool {
        self.work.trails || self.locks.iter().any(|lock| lock.is_chosen && lock.has_work())
    }

    /// If the leases of any lock are unknown, a step may be covered by one of those.
    pub(crate) fn knows_all_leases(&self) -> bool {
        self.locks.iter().all(|lock| !lock.is_opaque)
    }

    /// Whether there are steps of work that tell if this lock is in use.
    pub(crate) fn shows_work_of(&self, lock: &Lock) -> bool {
        lock.has_work() && self.can_attribute(lock)
    }

    /// Whether steps of work show when they are done without this lock.
    pub(crate) fn can_attribute(&self, lock: &Lock) -> bool {
        self.work.names_keys || !lock.is_concurrent
    }
}
