//! What one copy has done: its leases, its requests on locks, and its steps of work.

use std::collections::BTreeSet;

use super::ledger::{Anomaly, Lease, Ledger};
use super::unprotected::{Lapse, Tracker, Unprotected};
use crate::Role;
use crate::inference::thresholds::{OUTPUT_LAG, RECENT_LEASES};
use crate::log::{CopyLog, Entry, Event, Events, Key, Micros, NEVER, Request};
use crate::profile::Profile;
use crate::work::{Recogniser, WorkStep};

/// One copy in a run.
pub(crate) struct Activity<'a> {
    pub(crate) log: CopyLog<'a>,
    pub(crate) ledger: Ledger,
    pub(crate) requests: Vec<LockRequest<'a>>,
    /// Without those after the shutdown of a service. Work that drains is no effect of a fault.
    pub(crate) steps: Vec<WorkDone<'a>>,
    /// The first of each kind.
    pub(crate) unprotected: Vec<Unprotected>,
    /// The first line of a job without a lease, of which it is not known whether that job needs one. It is no step.
    pub(crate) unclear_job: Option<&'a str>,
}

/// A request on a lock, and the state that it has met.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LockRequest<'a> {
    pub(crate) at: Micros,
    /// Its index in the log.
    pub(crate) entry: usize,
    pub(crate) request: &'a Request,
    /// The index of its lock in the profile.
    pub(crate) lock: usize,
    pub(crate) role: Role,
    pub(crate) anomaly: Option<Anomaly>,
    /// Whether a rival had taken the key at its server.
    pub(crate) follows_rival: bool,
}

/// A step of work.
pub(crate) struct WorkDone<'a> {
    pub(crate) at: Micros,
    /// Its index in the log.
    pub(crate) entry: usize,
    pub(crate) event: &'a Event,
    pub(crate) work: WorkStep<'a>,
    /// The index of the lease that covers it.
    pub(crate) lease: Option<usize>,
}

impl<'a> Activity<'a> {
    pub(crate) fn new(profile: &Profile, log: CopyLog<'a>) -> Self {
        let recogniser = Recogniser::new(&profile.work);
        let shutdown = log.time_of(|event| matches!(event, Event::Shutdown)).unwrap_or(NEVER);
        let mut tracker = Tracker::new(profile);
        let mut words_under_lock = BTreeSet::new();
        let mut copy = Activity {
            log,
            ledger: Ledger::default(),
            requests: Vec::new(),
            steps: Vec::new(),
            unprotected: Vec::new(),
            unclear_job: None,
        };
        for (entry, &Entry { at, ref event, .. }) in log.entries() {
            if let Some(work) = recogniser.step(event).filter(|_| at <= shutdown) {
                let closest = copy.closest_lease(profile, at, &work);
                let lease =
                    closest.filter(|index| at <= copy.ledger.leases[*index].until + OUTPUT_LAG);
                let new_words = profile.work.new_words(&work.kind, event);
                if lease.is_some() || !profile.knows_all_leases() {
                    words_under_lock.extend(new_words);
                } else if new_words.iter().any(|word| !words_under_lock.contains(word)) {
                    continue;
                } else if tracker.is_new_job(closest.map(|index| &copy.ledger.leases[index]))
                    && !profile.work.needs_lock(event)
                {
                    copy.unclear_job = copy.unclear_job.or(event.line());
                    continue;
                }
                let step = WorkDone { at, entry, event, work, lease };
                tracker.step(&copy, &step, closest);
                copy.steps.push(step);
            } else if let Some(request @ &Request { part: Some((lock, role)), .. }) =
                event.request()
            {
                let follows_rival = copy.ledger.has_rival(request.node, &request.key);
                let anomaly = copy.ledger.apply(&profile.locks, at, request);
                let ran = LockRequest { at, entry, request, lock, role, anomaly, follows_rival };
                tracker.request(ran);
                copy.requests.push(ran);
            } else {
                copy.ledger.follow(&profile.locks, at, event);
            }
        }
        Activity { unprotected: tracker.found, ..copy }
    }

    /// The index of the lease that covers a step, or else of the one that has ended last.
    fn closest_lease(&self, profile: &Profile, at: Micros, step: &WorkStep<'_>) -> Option<usize> {
        let recent = self.ledger.leases.iter().enumerate().rev().take(RECENT_LEASES);
        let own = recent.filter(|(_, lease)| profile.work.may_belong_to(step, &lease.key));
        let covering = own.clone().find(|(_, lease)| lease.covers(at));
        covering.or_else(|| own.max_by_key(|(_, lease)| lease.until)).map(|(index, _)| index)
    }

    pub(crate) fn leases(&self, lock: usize) -> impl Iterator<Item = &Lease> {
        self.ledger.leases_of(lock)
    }

    /// Its requests to acquire any lock.
    pub(crate) fn attempts(&self) -> impl Iterator<Item = &LockRequest<'a>> {
        self.requests.iter().filter(|ran| ran.role == Role::Acquire)
    }

    /// The key of each attempt on this lock.
    pub(crate) fn tried_keys(&self, lock: usize) -> impl Iterator<Item = &'a Key> {
        self.attempts().filter(move |ran| ran.lock == lock).map(|ran| &ran.request.key)
    }

    /// The renewals that have run after their release.
    pub(crate) fn strays(&self) -> impl Iterator<Item = &LockRequest<'a>> {
        self.requests.iter().filter(|ran| ran.anomaly == Some(Anomaly::Stray))
    }

    pub(crate) fn unprotected(&self, kind: Lapse) -> Option<&Unprotected> {
        self.unprotected.iter().find(|work| work.kind == kind)
    }

    /// The times of the steps that a lease covers.
    pub(crate) fn steps_of(&self, index: usize) -> impl Iterator<Item = Micros> + Clone {
        self.steps_during(index).filter(move |step| step.lease == Some(index)).map(|step| step.at)
    }

    /// All steps in the time of a lease, also those of other workers.
    pub(crate) fn steps_during(&self, index: usize) -> impl Iterator<Item = &WorkDone<'a>> + Clone {
        let lease = &self.ledger.leases[index];
        let first = self.steps.partition_point(|step| step.at < lease.from);
        self.steps[first..].iter().take_while(|step| step.at <= lease.until + OUTPUT_LAG)
    }

    /// When it came to the lock under test, and was let go on.
    pub(crate) fn admission(&self) -> Option<Micros> {
        self.log.time_of(|event| matches!(event, Event::Admitted))
    }

    /// When its command first ended after that.
    pub(crate) fn exit(&self) -> Option<Micros> {
        let since = self.admission().unwrap_or(0);
        let mut later = self.log.events().filter(|(at, _)| *at >= since);
        later.find(|(_, event)| matches!(event, Event::Exited(_))).map(|(at, _)| at)
    }

    /// When its first pause or blackout ended.
    pub(crate) fn resumption(&self) -> Option<Micros> {
        self.log.time_of(|event| matches!(event, Event::Resumed))
    }
}
