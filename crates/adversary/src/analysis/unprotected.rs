//! Finds the work that no lease covers.

use std::collections::BTreeMap;

use leasehold_history::words::duration;
use leasehold_world::counted;

use super::activity::{Activity, LockRequest, WorkDone};
use super::ledger::{Anomaly, Lease};
use crate::Role;
use crate::inference::thresholds::{GAP_SPREAD, OUTPUT_LAG};
use crate::log::{Key, Micros};
use crate::profile::{Lock, Profile};
use crate::work::quoted;

/// How work has come to be without a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Lapse {
    /// A job has begun without one. Its first step counts.
    Starts,
    /// A job has gone on after its lease. That counts after [`STEPS`] steps and [`GRACE`].
    ///
    /// [`STEPS`]: crate::inference::thresholds::STEPS
    GoesOn,
    /// The same, but no sooner than in a run without faults.
    Overruns,
}

/// Work without a lease.
#[derive(Clone, Debug)]
pub(crate) struct Unprotected {
    pub(crate) kind: Lapse,
    pub(crate) at: Micros,
    /// Empty if no request on a lock has run.
    pub(crate) key: Key,
    /// What was seen, as the end of a sentence.
    pub(crate) text: String,
}

/// Follows the requests and steps of one copy, in order.
pub(super) struct Tracker<'a> {
    profile: &'a Profile,
    /// The first of each kind.
    pub(super) found: Vec<Unprotected>,
    /// For each lease that has ended and each kind of step: the first such step since, and their number.
    streaks: BTreeMap<(usize, String), (Micros, usize)>,
    last_attempt: Option<LockRequest<'a>>,
    has_renewed_rival: bool,
}

impl<'a> Tracker<'a> {
    pub(super) fn new(profile: &'a Profile) -> Self {
        Tracker {
            profile,
            found: Vec::new(),
            streaks: BTreeMap::new(),
            last_attempt: None,
            has_renewed_rival: false,
        }
    }

    pub(super) fn request(&mut self, ran: LockRequest<'a>) {
        self.has_renewed_rival |=
            (ran.role, ran.anomaly) == (Role::Renew, Some(Anomaly::ChangedRival));
        if ran.role == Role::Acquire {
            self.last_attempt = Some(ran);
        }
    }

    /// Whether a step without a lease belongs to another job than the lease that has ended `last`.
    pub(super) fn is_new_job(&self, last: Option<&Lease>) -> bool {
        last.is_none_or(|lease| {
            lease.is_released
                && self.last_attempt.is_some_and(|ran| ran.at > lease.until + OUTPUT_LAG)
        })
    }

    /// `copy` has all that came before the step. `last` is the index of the lease that has ended last.
    pub(super) fn step(&mut self, copy: &Activity<'_>, step: &WorkDone<'_>, last: Option<usize>) {
        if step.lease.is_some() || !self.profile.knows_all_leases() || !self.is_real(copy, step) {
            return;
        }
        let Some(index) = last else {
            return self.starts(step, self.last_attempt.map_or("", |ran| &ran.request.key), None);
        };
        let (work, lease) = (&self.profile.work, &copy.ledger.leases[index]);
        if self.is_new_job(Some(lease)) {
            return self.starts(step, &lease.key, None);
        }
        if work.trails && (lease.is_released || work.may_trail() && lease.let_go.is_some()) {
            // Only two copies can show that this is work.
            return;
        }
        // A lock may be several keys, of which only one gets the steps.
        let is_own = |own| own == index || !work.names_keys;
        let is_covered =
            |step: &&WorkDone<'_>| step.at <= lease.until && step.lease.is_some_and(is_own);
        match copy.steps_during(index).filter(is_covered).count() {
            0 => self.starts(step, &lease.key, (!lease.is_released).then_some(lease.until)),
            covered => self.goes_on(step, (index, lease), covered),
        }
    }

    /// The user's expression may also match a stack trace, or a log that a test runner prints again. But those are
    /// unlike the lines of undisturbed runs, and come all at once.
    fn is_real(&self, copy: &Activity<'_>, step: &WorkDone<'_>) -> bool {
        let gap = self.profile.work.gap;
        let usual = gap / GAP_SPREAD..=gap * GAP_SPREAD;
        gap == 0
            || copy.steps.last().is_some_and(|before| usual.contains(&(step.at - before.at)))
            || step.event.line().is_none_or(|line| self.profile.is_usual(line))
    }

    fn starts(&mut self, step: &WorkDone<'_>, key: &str, expiry: Option<Micros>) {
        let when = expiry.map_or("without the lock".to_owned(), |expiry| {
            format!("{} after the lease had ended", duration(step.at - expiry))
        });
        self.add(Lapse::Starts, step, key, || {
            format!("the work began {when}: {}", quoted(step.event))
        });
    }

    /// The lease has `covered` so many steps before it ended.
    fn goes_on(&mut self, step: &WorkDone<'_>, (index, lease): (usize, &Lease), covered: usize) {
        let profile = self.profile;
        let streak = self.streaks.entry((index, step.work.kind.clone())).or_insert((step.at, 0));
        streak.1 += 1;
        let (first, count) = *streak;
        if !profile.work.is_noticed(count, step.at - first) {
            return;
        }
        // Beside another lock, the steps of one lease cannot be counted.
        let is_unclear = |lock: &Lock| lock.overrun.is_some() && !profile.can_attribute(lock);
        let is_usual =
            profile.locks[lease.lock].overrun.is_some_and(|usual| covered + count >= usual)
                || profile.locks.iter().any(is_unclear);
        let remark = if self.has_renewed_rival {
            "; the renewal that should have been refused had succeeded"
        } else {
            ""
        };
        self.add(if is_usual { Lapse::Overruns } else { Lapse::GoesOn }, step, &lease.key, || {
            format!(
                "{} of work in the {} after the lease had ended, such as {}{remark}",
                counted(count, "step"),
                duration(step.at - lease.until),
                quoted(step.event)
            )
        });
    }

    fn add(&mut self, kind: Lapse, step: &WorkDone<'_>, key: &str, text: impl FnOnce() -> String) {
        if self.found.iter().all(|known| known.kind != kind) {
            self.found.push(Unprotected { kind, at: step.at, key: key.to_owned(), text: text() });
        }
    }
}
