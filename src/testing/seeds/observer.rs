//! Follows the requests and leases of all processes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock, Weak};

use super::fault::Trigger;
use super::history::{Event, Release};
use super::processes::Instance;
use super::requests::name_of_commands;
use super::run::Run;
use super::waits::{Blocked, Caller, Wait, Waiting, cycle};
use crate::clock::Clock;
use crate::key::Key;
use crate::protocol::{Commands, Span};
use crate::task::lease_table::LeaseStatus;
use crate::task::publisher::{Publisher, Subscriber};
use crate::{Lease, Loss};

/// Requests that have waited for each other for so long try only once in a TTL.
const SPARSE_RETRIES_AFTER_MS: u64 = 120_000;

/// When a lock was requested or granted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Moment {
    pub(super) at_ms: u64,
    pub(super) ttl_ms: u64,
}

/// The client of a process reports to this. What it reports after a kill is ignored.
#[derive(Clone)]
pub(crate) struct Observer {
    run: Arc<Run>,
    instance: Instance,
}

/// A request that is not granted yet.
pub(crate) struct Request<'a> {
    observer: &'a Observer,
    /// The number of earlier requests.
    number: usize,
    ttl_ms: u64,
}

/// The client's task reports to this what becomes of one request.
pub(crate) struct Watcher {
    /// The run has a view of each lease, and so would keep itself alive.
    run: Weak<Run>,
    process: usize,
    key: Key,
    number: usize,
    ttl: Span,
    release: OnceLock<Release>,
}

impl Observer {
    pub(super) fn new(run: &Arc<Run>, instance: &Instance) -> Observer {
        Observer { run: Arc::clone(run), instance: instance.clone() }
    }

    pub(crate) fn requested(
        &self,
        key: &Key,
        ttl: Span,
        handle: &Publisher,
    ) -> Option<Request<'_>> {
        if self.instance.is_killed() {
            return None;
        }
        let (run, process) = (&self.run, self.instance.process);
        let (at_ms, ttl_ms) = (run.now_ms(), ttl.unsigned_abs() / 1_000);
        let caller = Caller { process, task: tokio::task::try_id() };
        let mut state = run.state();
        let number = state.locks.requests.len();
        state.locks.requests.push(Moment { at_ms, ttl_ms });
        state.locks.waiting.insert(number, Waiting { caller, key: key.clone(), since_ms: at_ms });
        drop(state);
        run.recorder.record(process, Event::Asks(key.clone()));
        handle.watch_with(Watcher {
            run: Arc::downgrade(run),
            process,
            key: key.clone(),
            number,
            ttl,
            release: OnceLock::new(),
        });
        run.note_use_of_client(process);
        run.trigger(Trigger::Request(number), process);
        Some(Request { observer: self, number, ttl_ms })
    }

    /// Work was dropped just before its lease would have expired. The client then releases it as any
    /// other, but its caller is told of a loss.
    pub(crate) fn dropped_work(&self, key: &Key) {
        if !self.instance.is_killed() {
            self.run.state().locks.lost_earlier += 1;
            self.run.recorder.record(self.instance.process, Event::DropsWork(key.clone()));
        }
    }
}

impl Request<'_> {
    pub(crate) fn granted(self, lease: &Lease) {
        let Request { observer: Observer { run, instance }, number, ttl_ms } = self;
        let mut state = run.state();
        let locks = &mut state.locks;
        let Some(Waiting { caller, key, .. }) = locks.waiting.remove(&number) else { return };
        let view = LeaseView {
            snapshot: lease.snapshot.clone(),
            clock: lease.shared.clock.clone(),
            ttl_ms,
            caller,
        };
        key.names()
            .for_each(|name| run.recorder.keys().note_grant(instance.process, name.as_bytes()));
        let trigger = Trigger::Grant(locks.grants.len());
        locks.grants.push(Moment { at_ms: run.now_ms(), ttl_ms });
        let earlier = locks.latest.insert((instance.process, key), view);
        locks.lost_earlier += u64::from(earlier.is_some_and(|lease| lease.is_lost()));
        drop(state);
        run.trigger(trigger, instance.process);
    }
}

impl Drop for Request<'_> {
    fn drop(&mut self) {
        let Observer { run, instance } = self.observer;
        let waiting = run.state().locks.waiting.remove(&self.number);
        if let Some(Waiting { key, .. }) = waiting {
            run.recorder.record(instance.process, Event::GivesUp(key));
        }
    }
}

impl Watcher {
    /// The first reason counts: `with_lock` calls `release` after it has given its own.
    pub(crate) fn note_release(&self, why: Release) {
        self.release.get_or_init(|| why);
    }

    /// The client is about to send these commands to the nodes, and waits `timeout` for their replies.
    pub(crate) fn sends(&self, commands: Commands, timeout: Span) {
        if let Some(run) = self.run.upgrade()
            && let Some(name) = name_of_commands(commands, &self.key)
        {
            let key = self.key.names().next().map(str::as_bytes);
            run.note_request_of_client(self.process, name, key, timeout.unsigned_abs() / 1_000);
        }
    }

    pub(crate) fn changed(&self, before: LeaseStatus, after: LeaseStatus) {
        let key = || self.key.clone();
        let event = match (before, after) {
            (LeaseStatus::Acquiring, LeaseStatus::Held { .. }) => Event::Gets(key()),
            (LeaseStatus::Held { .. }, LeaseStatus::Lost(loss)) if loss != Loss::Closed => {
                Event::Loses(key(), loss)
            }
            (LeaseStatus::HandedOver(_), _) | (_, LeaseStatus::Held { .. }) => return,
            (_, LeaseStatus::HandedOver(_)) => Event::HandsOver(key()),
            (LeaseStatus::Held { .. }, LeaseStatus::Lost(_)) => {
                Event::Releases(key(), Release::ClientClosed)
            }
            (LeaseStatus::Held { .. }, _) => {
                Event::Releases(key(), *self.release.get_or_init(|| Release::GuardDropped))
            }
            _ => return,
        };
        self.run.upgrade().inspect(|run| run.recorder.record(self.process, event));
    }

    /// The delay before the next attempt. In a deadlock, attempts are nearly all the work of a run, and
    /// a timer of the test may still end it. So the run goes on to its time limit, but with few of them.
    pub(crate) fn retry_delay(&self, usual: Span) -> Span {
        let Some(run) = self.run.upgrade() else { return usual };
        let (locks, now_ms) = (&run.state().locks, run.now_ms());
        let is_old = |since_ms: u64| now_ms - since_ms >= SPARSE_RETRIES_AFTER_MS;
        let is_stuck = locks.waiting.get(&self.number).is_some_and(|own| is_old(own.since_ms))
            && cycle(&locks.blocked(), locks.waiting.range(..self.number).count())
                .is_some_and(|cycle| cycle.iter().all(|wait| is_old(wait.since_ms)));
        if is_stuck { usual.max(self.ttl) } else { usual }
    }
}

#[derive(Default)]
pub(super) struct Locks {
    pub(super) requests: Vec<Moment>,
    pub(super) grants: Vec<Moment>,
    /// By the number of the request.
    waiting: BTreeMap<usize, Waiting>,
    /// The latest lease of each process and key.
    latest: BTreeMap<(usize, Key), LeaseView>,
    lost_earlier: u64,
}

impl Locks {
    pub(super) fn lost(&self) -> u64 {
        self.lost_earlier + self.latest.values().filter(|lease| lease.is_lost()).count() as u64
    }

    /// Forgets the requests and leases of a process that is killed.
    pub(super) fn forget(&mut self, process: usize) {
        self.waiting.retain(|_, waiting| waiting.caller.process != process);
        self.latest.retain(|(holder, _), lease| {
            self.lost_earlier += u64::from(*holder == process && lease.is_lost());
            *holder != process
        });
    }

    fn held_by(&self, process: usize) -> impl Iterator<Item = (&Key, u64)> {
        let own = self.latest.iter().filter(move |((holder, _), _)| *holder == process);
        own.filter_map(|((_, key), lease)| Some((key, lease.left_ms()?)))
    }

    pub(super) fn names_held_by(&self, process: usize) -> BTreeSet<Vec<u8>> {
        self.held_by(process).flat_map(|(key, _)| key.names()).map(Vec::from).collect()
    }

    /// The time until the first lease of a process ends, unless it is renewed.
    pub(super) fn left_ms(&self, process: usize) -> Option<u64> {
        self.held_by(process).map(|(_, left_ms)| left_ms).min()
    }

    fn blocked(&self) -> Vec<Blocked<'_>> {
        let held = self.latest.iter().filter(|(_, lease)| lease.status().valid_until().is_some());
        let held: Vec<_> = held.map(|((_, key), lease)| (key, lease.caller)).collect();
        let blocked = self.waiting.values().map(|waiting| {
            let is_needed = |name: &str| waiting.key.names().any(|needed| needed == name);
            let holders = held.iter().filter(|(key, _)| key.names().any(is_needed));
            Blocked { waiting, holders: holders.map(|(_, caller)| *caller).collect() }
        });
        blocked.collect()
    }

    /// All requests that are not granted.
    pub(super) fn waits(&self) -> Vec<Wait> {
        self.blocked().iter().map(|blocked| blocked.wait_for(blocked.holders.first())).collect()
    }

    /// Some requests that wait for each other.
    pub(super) fn deadlock(&self) -> Option<Vec<Wait>> {
        let blocked = self.blocked();
        (0..blocked.len()).find_map(|first| cycle(&blocked, first))
    }

    /// How long a process can be paused now without making a write late for which it has just checked
    /// its lease. No fixed length would do: after failed renewals, the shortest pause outlasts a lease.
    pub(super) fn harmless_pause_ms(&self, process: usize) -> u64 {
        // A request may be granted without the process having seen it yet.
        let of_requests = self.requests.iter().map(|request| request.ttl_ms / 4);
        let leases = self.latest.iter().filter(|((holder, _), _)| *holder == process);
        of_requests.chain(leases.filter_map(|(_, lease)| lease.spare_ms())).min().unwrap_or(0)
    }
}

/// Unlike a [`Lease`], it does not keep the client running.
struct LeaseView {
    snapshot: Subscriber,
    clock: Clock,
    ttl_ms: u64,
    caller: Caller,
}

impl LeaseView {
    fn status(&self) -> LeaseStatus {
        self.snapshot.read(|snapshot| snapshot.status)
    }

    fn is_lost(&self) -> bool {
        matches!(self.status(), LeaseStatus::Lost(loss) if loss != Loss::Closed)
    }

    /// The time until only a third of the TTL is left; `None` if its holder has given it up.
    fn spare_ms(&self) -> Option<u64> {
        if self.is_lost() {
            // A write may still be under way.
            return Some(0);
        }
        Some(self.left_ms()?.saturating_sub(self.ttl_ms / 3))
    }

    /// `None` if it is not held.
    fn left_ms(&self) -> Option<u64> {
        Some(self.clock.remaining(self.status().valid_until()?).as_millis() as u64)
    }
}
