//! What one copy has done: its leases, its requests on locks, and its steps of work.

use std::collections::BTreeSet;

use super::ledger::{Anomaly, Lease, Ledger};
use super::unprotected::{Lapse, Tracker, Unprotected};
use crate::Role;
use crate::guesses::thresholds::{OUTPUT_LAG, RECENT_LEASES};
use crate::log::{CopyLog, Entry, Event, Events, Key, Micros, NEVER, Request};
use crate::profile::Profile;
use crate::profile::work::{Recogniser, WorkStep};

/// What one copy of the program has done in a run.
pub struct Activity<'a> {
    pub log: CopyLog<'a>,
    pub ledger: Ledger,
    pub(crate) requests: Vec<LockRequest<'a>>,
    /// Steps after the shutdown of a service are left out, because work that drains is no effect of a fault.
    pub(crate) steps: Vec<WorkDone<'a>>,
    /// The first work without a lease, for each kind of [`Lapse`].
    pub(crate) unprotected: Vec<Unprotected>,
    /// The first work that has gone on after a renewal was refused, while the lease would otherwise have lasted.
    pub(crate) after_refusal: Option<Unprotected>,
    /// Whether some late steps would count if the first of them was read late, by up to [`OUTPUT_LAG`].
    pub(crate) has_borderline_lapse: bool,
    /// The first line of a job that has begun without a lease, but may not need one. That line is not among the steps.
    pub(crate) unclear_job: Option<&'a str>,
}

/// A request on a lock that a server has run, and the state in which it has found the key.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LockRequest<'a> {
    pub(crate) at: Micros,
    /// The index in the log.
    pub(crate) entry: usize,
    pub(crate) request: &'a Request,
    /// The index of the lock in the profile.
    pub(crate) lock: usize,
    pub(crate) role: Role,
    pub(crate) anomaly: Option<Anomaly>,
    /// Whether a rival had taken the key at this server.
    pub(crate) follows_rival: bool,
}

/// A step of work.
pub(crate) struct WorkDone<'a> {
    pub(crate) at: Micros,
    /// The index in the log.
    pub(crate) entry: usize,
    pub(crate) event: &'a Event,
    pub(crate) work: WorkStep<'a>,
    /// The index of the lease that covers the step.
    pub(crate) lease: Option<usize>,
}

impl<'a> Activity<'a> {
    /// Reads the events of one copy in order, so that each request and each step of work is judged against the leases
    /// that the copy had at that moment. Steps after a service's shutdown are ignored: work that drains is no effect of
    /// a fault.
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
            after_refusal: None,
            has_borderline_lapse: false,
            unclear_job: None,
        };
        for (entry, &Entry { at, ref event, .. }) in log.entries() {
            if let Some(work) = recogniser.step(event).filter(|_| at <= shutdown) {
                let step = WorkDone { at, entry, event, work, lease: None };
                copy.add_step(profile, step, &mut tracker, &mut words_under_lock);
            } else if let Some(request @ &Request { part: Some((lock, role)), .. }) =
                event.request()
            {
                let follows_rival = copy.ledger.has_rival(request.node, &request.key);
                let anomaly = copy.ledger.apply(&profile.locks, at, request);
                let executed =
                    LockRequest { at, entry, request, lock, role, anomaly, follows_rival };
                tracker.request(executed);
                copy.requests.push(executed);
            } else {
                copy.ledger.follow(&profile.locks, at, event);
            }
        }
        let Tracker { found, after_refusal, has_borderline_lapse, .. } = tracker;
        Activity { unprotected: found, after_refusal, has_borderline_lapse, ..copy }
    }

    /// Records a step of work with the lease that covers it. Output is read late, so a lease also covers the steps just
    /// after its end. A step without a lease would accuse the program, so it is dropped if it may not be work that
    /// needs the lock.
    fn add_step(
        &mut self,
        profile: &Profile,
        mut step: WorkDone<'a>,
        tracker: &mut Tracker<'_>,
        words_under_lock: &mut BTreeSet<String>,
    ) {
        let closest = self.closest_lease(profile, step.at, &step.work);
        step.lease =
            closest.filter(|index| step.at <= self.ledger.leases[*index].until + OUTPUT_LAG);
        let new_words = profile.work.new_words(&step.work.kind, step.event);
        let may_be_covered = step.lease.is_some() || !profile.knows_all_leases();
        if let Some((lease, refused)) = self.refusal_before(profile, &step) {
            if new_words.iter().all(|word| words_under_lock.contains(word)) {
                tracker.step_after_refusal(self, &step, lease, refused);
            }
        } else if may_be_covered {
            words_under_lock.extend(new_words);
        } else if new_words.iter().any(|word| !words_under_lock.contains(word)) {
            // The pattern `billing: *` also matches "billing: still waiting", which no holder has printed.
            return;
        } else if tracker.is_new_job(closest.map(|index| &self.ledger.leases[index]))
            && !profile.work.needs_lock(step.event)
        {
            // Even undisturbed runs print such lines without the lock, as when only one of two jobs takes it.
            self.unclear_job = self.unclear_job.or(step.event.line());
            return;
        }
        tracker.step(self, &step, closest);
        self.steps.push(step);
    }

    /// The lease that covers a step and when it was refused, if that was before the step, and the step surely needs it.
    fn refusal_before(&self, profile: &Profile, step: &WorkDone<'_>) -> Option<(usize, Micros)> {
        let index = step.lease.filter(|_| profile.knows_all_leases() && !profile.work.trails)?;
        let lease = &self.ledger.leases[index];
        let refused = lease.refused.filter(|at| step.at > at + OUTPUT_LAG)?;
        profile.can_attribute(&profile.locks[lease.lock]).then_some((index, refused))
    }

    /// The index of the lease that covers a step, or else of the one that has ended last, which the step may have
    /// outlasted. Only the latest [`RECENT_LEASES`] are searched. If steps name their keys, only the leases of the
    /// named key count.
    fn closest_lease(&self, profile: &Profile, at: Micros, step: &WorkStep<'_>) -> Option<usize> {
        let recent = self.ledger.leases.iter().enumerate().rev().take(RECENT_LEASES);
        let own = recent.filter(|(_, lease)| profile.work.may_belong_to(step, &lease.key));
        let covering = own.clone().find(|(_, lease)| lease.covers(at));
        covering.or_else(|| own.max_by_key(|(_, lease)| lease.until)).map(|(index, _)| index)
    }

    pub(crate) fn leases(&self, lock: usize) -> impl Iterator<Item = &Lease> {
        self.ledger.leases_of(lock)
    }

    /// The copy's requests to acquire any lock.
    pub(crate) fn attempts(&self) -> impl Iterator<Item = &LockRequest<'a>> {
        self.requests.iter().filter(|executed| executed.role == Role::Acquire)
    }

    /// The key of each attempt on this lock.
    pub(crate) fn tried_keys(&self, lock: usize) -> impl Iterator<Item = &'a Key> {
        self.attempts()
            .filter(move |attempt| attempt.lock == lock)
            .map(|attempt| &attempt.request.key)
    }

    /// The stray renewals: those that a server has run after the release of their own lease.
    pub(crate) fn strays(&self) -> impl Iterator<Item = &LockRequest<'a>> {
        self.requests.iter().filter(|executed| executed.anomaly == Some(Anomaly::Stray))
    }

    /// The first work of this kind that the copy has done without a lease.
    pub(crate) fn unprotected(&self, kind: Lapse) -> Option<&Unprotected> {
        self.unprotected.iter().find(|work| work.kind == kind)
    }

    /// The times of the steps that belong to the lease with this index.
    pub(crate) fn steps_of(&self, index: usize) -> impl Iterator<Item = Micros> + Clone {
        self.steps_during(index).filter(move |step| step.lease == Some(index)).map(|step| step.at)
    }

    /// All steps in the time of the lease with this index, also those that other workers have done under other keys.
    /// Output is read late, so the steps just after its end are included.
    pub(crate) fn steps_during(&self, index: usize) -> impl Iterator<Item = &WorkDone<'a>> + Clone {
        let lease = &self.ledger.leases[index];
        let first = self.steps.partition_point(|step| step.at < lease.from);
        self.steps[first..].iter().take_while(|step| step.at <= lease.until + OUTPUT_LAG)
    }

    /// When the scheduler let the copy go on from its first attempt. Copies wait there for each other, so that a slow
    /// start does not decide which gets the lock.
    pub(crate) fn admission(&self) -> Option<Micros> {
        self.log.time_of(|event| matches!(event, Event::Admitted))
    }

    /// When the copy's command first ended after its admission. An earlier exit does not count, because a copy that
    /// gives up before it reaches the lock under test is started again.
    pub(crate) fn exit(&self) -> Option<Micros> {
        let since = self.admission().unwrap_or(0);
        let mut later = self.log.events().filter(|(at, _)| *at >= since);
        later.find(|(_, event)| matches!(event, Event::Exited(_))).map(|(at, _)| at)
    }

    /// When the copy's first pause or blackout ended.
    pub(crate) fn resumption(&self) -> Option<Micros> {
        self.log.time_of(|event| matches!(event, Event::Resumed))
    }
}
