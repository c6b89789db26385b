//! Finds the work that no lease covers.

use std::collections::BTreeMap;

use leasehold_failures::counted;
use leasehold_history::words::duration;

use super::activity::{Activity, LockRequest, WorkDone};
use super::ledger::{Anomaly, Lease};
use crate::Role;
use crate::guesses::thresholds::{GAP_SPREAD, OUTPUT_LAG};
use crate::log::{Key, Micros};
use crate::profile::work::{Work, quoted};
use crate::profile::{Lock, Profile};

/// How work has come to be without a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Lapse {
    /// A job has begun without a lease. Its first step already counts.
    Starts,
    /// A job has gone on after its lease. That counts after at least [`STEPS`] steps and [`GRACE`], or in virtual time
    /// once it has lasted longer than a step.
    ///
    /// [`STEPS`]: crate::guesses::thresholds::STEPS
    /// [`GRACE`]: crate::guesses::thresholds::GRACE
    GoesOn,
    /// A job has gone on after its lease, but no sooner than it does in a run without faults.
    Overruns,
}

/// Work without a lease.
#[derive(Clone, Debug)]
pub(crate) struct Unprotected {
    pub(crate) kind: Lapse,
    pub(crate) at: Micros,
    /// Empty if the copy has had neither a lease for this work nor an attempt on a lock.
    pub(crate) key: Key,
    /// What was seen, as the end of a sentence.
    pub(crate) text: String,
}

/// What a job should have stopped at.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Ending {
    Lease,
    Refusal,
}

/// The steps of one kind that have followed an [`Ending`].
#[derive(Clone, Copy)]
struct Streak {
    first: Micros,
    /// From when the step in flight has had its time.
    since: Micros,
    count: usize,
}

impl Streak {
    /// Whether the steps up to this time are more than those in flight.
    fn is_noticed(&self, work: &Work, at: Micros) -> bool {
        work.is_noticed(self.count, at - self.first)
            || work.outlasts_a_step(self.count, at - self.since)
    }
}

/// Follows the requests and steps of one copy, in order.
pub(super) struct Tracker<'a> {
    profile: &'a Profile,
    /// The first work of each kind of [`Lapse`].
    pub(super) found: Vec<Unprotected>,
    /// See [`Activity::has_borderline_lapse`].
    pub(super) has_borderline_lapse: bool,
    /// See [`Activity::after_refusal`].
    pub(super) after_refusal: Option<Unprotected>,
    /// For each kind of step: those after the end of each lease, and those after its refusal.
    streaks: BTreeMap<(usize, Ending, String), Streak>,
    last_attempt: Option<LockRequest<'a>>,
    has_renewed_rival: bool,
}

impl<'a> Tracker<'a> {
    pub(super) fn new(profile: &'a Profile) -> Self {
        Tracker {
            profile,
            found: Vec::new(),
            has_borderline_lapse: false,
            after_refusal: None,
            streaks: BTreeMap::new(),
            last_attempt: None,
            has_renewed_rival: false,
        }
    }

    /// Notes what later findings need from a request on a lock: the latest attempt, which marks a new job, and whether
    /// a renewal has changed the key of a rival, which explains why the program went on.
    pub(super) fn request(&mut self, ran: LockRequest<'a>) {
        self.has_renewed_rival |=
            (ran.role, ran.anomaly) == (Role::Renew, Some(Anomaly::ChangedRival));
        if ran.role == Role::Acquire {
            self.last_attempt = Some(ran);
        }
    }

    /// Whether a step without a lease belongs to another job than the lease that has ended `last`. It does if there was
    /// no lease, or if the copy has released that and has tried for a lock again. Output can lag, so an attempt right
    /// after the release does not count: the step may be a late line of the old job.
    pub(super) fn is_new_job(&self, last: Option<&Lease>) -> bool {
        last.is_none_or(|lease| {
            lease.is_released
                && self.last_attempt.is_some_and(|ran| ran.at > lease.until + OUTPUT_LAG)
        })
    }

    /// Decides whether a step of work lacks a lease, and if so, whether its job has started without one or has gone on
    /// after it. A job has gone on only if the lease that has ended `last` covered some of its steps. While the leases
    /// of any lock are unknown, nothing is judged, since one of those may cover the step. `copy` has the requests and
    /// steps before this step.
    pub(super) fn step(&mut self, copy: &Activity<'_>, step: &WorkDone<'_>, last: Option<usize>) {
        if step.lease.is_some() || !self.profile.knows_all_leases() || !self.is_real(copy, step) {
            return;
        }
        let Some(index) = last else {
            let key = self.last_attempt.map_or("", |ran| &ran.request.key);
            return self.report_start(step, key, None);
        };
        let work = &self.profile.work;
        let lease = &copy.ledger.leases[index];
        if self.is_new_job(Some(lease)) {
            return self.report_start(step, &lease.key, None);
        }
        // If such lines also follow the release in undisturbed runs, only two copies can show that they need the lock.
        let follows_release = lease.is_released || work.may_trail() && lease.let_go.is_some();
        if work.trails && follows_release {
            return;
        }
        // A lock may be several keys, of which only one gets the steps.
        let is_own = |own| own == index || !work.names_keys;
        let is_covered =
            |step: &&WorkDone<'_>| step.at <= lease.until && step.lease.is_some_and(is_own);
        match copy.steps_during(index).filter(is_covered).count() {
            0 => self.report_start(step, &lease.key, (!lease.is_released).then_some(lease.until)),
            covered => self.count_late_step(copy, step, (index, lease), covered),
        }
    }

    /// Counts a step under a lease whose renewal has been `refused` at this time.
    pub(super) fn step_after_refusal(
        &mut self,
        copy: &Activity<'_>,
        step: &WorkDone<'_>,
        index: usize,
        refused: Micros,
    ) {
        if self.after_refusal.is_some() || !self.is_real(copy, step) {
            return;
        }
        let streak = self.extend_streak(copy, step, (index, Ending::Refusal), refused);
        self.after_refusal = streak.is_noticed(&self.profile.work, step.at).then(|| Unprotected {
            kind: Lapse::GoesOn,
            at: step.at,
            key: copy.ledger.leases[index].key.clone(),
            text: format!(
                "{} of work in the {} after the refusal, such as {}",
                counted(streak.count, "step"),
                duration(step.at - refused),
                quoted(step.event)
            ),
        });
    }

    /// Adds a step to those that have followed an ending at the time `end`. If a pause or a slow request has held the
    /// work up, the step in flight may come at any time, and only what follows it tells anything.
    fn extend_streak(
        &mut self,
        copy: &Activity<'_>,
        step: &WorkDone<'_>,
        (lease, ending): (usize, Ending),
        end: Micros,
    ) -> Streak {
        let longest = self.profile.work.longest_step.unwrap_or(0) + OUTPUT_LAG;
        let begin = || {
            let before = copy.steps.iter().rfind(|it| it.work.kind == step.work.kind);
            let resumed = copy.resumption().unwrap_or(0);
            let is_steady = before.is_some_and(|it| step.at - it.at <= longest && resumed < it.at);
            Streak { first: step.at, since: if is_steady { end } else { step.at }, count: 0 }
        };
        let streak =
            self.streaks.entry((lease, ending, step.work.kind.clone())).or_insert_with(begin);
        streak.count += 1;
        *streak
    }

    /// Whether a line that matches `--work` is really a step. The expression may also match a stack trace, or a log
    /// that a test runner prints again. But those come all at once, and are unlike the lines of undisturbed runs. So a
    /// step must come at the usual pace or look usual, unless no pace is known.
    fn is_real(&self, copy: &Activity<'_>, step: &WorkDone<'_>) -> bool {
        let gap = self.profile.work.gap;
        let usual = gap / GAP_SPREAD..=gap * GAP_SPREAD;
        gap == 0
            || copy.steps.last().is_some_and(|before| usual.contains(&(step.at - before.at)))
            || step.event.line().is_none_or(|line| self.profile.is_usual(line))
    }

    /// Records that a job has begun without a lease. `expiry` is the end of a lease that it had, but that ran out
    /// before its first step.
    fn report_start(&mut self, step: &WorkDone<'_>, key: &str, expiry: Option<Micros>) {
        let when = expiry.map_or("without the lock".to_owned(), |expiry| {
            format!("{} after the lease had ended", duration(step.at - expiry))
        });
        self.add(Lapse::Starts, step, key, || {
            format!("the work began {when}: {}", quoted(step.event))
        });
    }

    /// Counts a step after the end of a lease that had `covered` so many steps. No lock can stop a step in flight, so
    /// late steps are reported only once there are enough of them. If an undisturbed run also outlasts its lease after
    /// as many steps, the fault is not to blame, and the lapse is [`Lapse::Overruns`].
    fn count_late_step(
        &mut self,
        copy: &Activity<'_>,
        step: &WorkDone<'_>,
        (index, lease): (usize, &Lease),
        covered: usize,
    ) {
        let profile = self.profile;
        let streak = self.extend_streak(copy, step, (index, Ending::Lease), lease.until);
        let Streak { first, count, .. } = streak;
        if !streak.is_noticed(&profile.work, step.at) {
            let longest_time = step.at - first + OUTPUT_LAG;
            self.has_borderline_lapse |= profile.work.is_noticed(count, longest_time);
            return;
        }
        // If a lock is held beside another, its steps cannot be counted. Any late step may then be its usual overrun.
        let is_unclear = |lock: &Lock| lock.overrun.is_some() && !profile.can_attribute(lock);
        let happens_without_fault =
            profile.locks[lease.lock].overrun.is_some_and(|usual| covered + count >= usual)
                || profile.locks.iter().any(is_unclear);
        let remark = if self.has_renewed_rival {
            "; the renewal that should have been refused had succeeded"
        } else {
            ""
        };
        let end = if lease.is_released && lease.let_go.is_some() {
            "its release"
        } else {
            "the lease had ended"
        };
        let kind = if happens_without_fault { Lapse::Overruns } else { Lapse::GoesOn };
        self.add(kind, step, &lease.key, || {
            format!(
                "{} of work in the {} after {end}, such as {}{remark}",
                counted(count, "step"),
                duration(step.at - lease.until),
                quoted(step.event)
            )
        });
    }

    /// Records work without a lease, unless an earlier step has shown the same kind of lapse.
    fn add(&mut self, kind: Lapse, step: &WorkDone<'_>, key: &str, text: impl FnOnce() -> String) {
        if self.found.iter().all(|known| known.kind != kind) {
            self.found.push(Unprotected { kind, at: step.at, key: key.to_owned(), text: text() });
        }
    }
}
