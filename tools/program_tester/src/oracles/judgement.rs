//! Asks all oracles about a run, and keeps the violations that count.

use leasehold_history::Severity;

use super::hang_up::{HangUp, hang_up, timed_out_early};
use super::hit::{escaped_pause, unplayed_fault};
use super::slow_reply::{Shorter, shorter_delay};
use super::void::{Void, why_void};
use super::{Basis, ORACLES, Violation, oracle_of, stalls};
use crate::analysis::Run;
use crate::analysis::activity::Activity;
use crate::analysis::interleaving::Interleaving;
use crate::analysis::timeline::{timeline, whole_timeline};
use crate::log::{Effect, End, Events, Log, Micros};
use crate::profile::play::Play;
use crate::results::{Finding, Outcome, Verdict};
use crate::{Fault, Hazard, Observed, Timeline};

/// The hazards that cost only time, and that nearly any program has after some fault. A cell reports them only if it aims
/// at them.
pub(crate) const ONLY_IF_AIMED_AT: [Hazard; 4] = [
    Hazard::BlockedByOwnKey,
    Hazard::RetriesWithoutPause,
    Hazard::CrashBlocksLock,
    Hazard::ReleaseFailsJob,
];

/// What one run proves.
#[derive(Debug, Default)]
pub(crate) struct Judgement {
    /// Why the run does not count. Its findings stand all the same.
    pub(crate) void: Option<Void>,
    /// Whether the run is void as [`Void::NotReached`], and stalls of the machine may be why.
    has_missed_in_stall: bool,
    /// The violations that count: one for each hazard.
    pub(crate) findings: Vec<(Hazard, Finding)>,
    /// A *caveat* is what a hazard that the run aims at gets in place of a plain "clean": either "not checked" with the
    /// reason, or "clean" with a remark.
    pub(crate) caveats: Vec<(Hazard, Outcome)>,
    /// Whether two copies have worked at once.
    pub(crate) has_overlap: bool,
    /// Whether the program has got the lock although an imitated rival had it.
    pub(crate) has_passed_rival: bool,
    /// If the run counts only provided that the client has cancelled its held renewal, and has not timed out: for how
    /// long it had waited. One run cannot tell the two apart.
    pub(crate) cancelled_after: Option<Micros>,
    /// If the program has given up on a reply that was to be just in time: how long that may take in the next run.
    pub(crate) shorter_delay: Option<Shorter>,
    /// What a single copy has done around its fault, if the run counts.
    pub(crate) observed: Option<Observed>,
    /// The whole run, if its play asks for that.
    pub(crate) timeline: Option<Timeline>,
}

/// Judges a run that has ended: whether it counts, which violations it proves, and which caveats apply to the hazards
/// that it aims at. If the program has kept the faults from hitting, that is the caveat of each of those hazards.
pub(crate) fn judge(play: &Play, log: &Log) -> Judgement {
    let run = Run::new(play, log);
    let (void, explanation) = why_void(&run).unzip();
    let caveats = play.wanted.iter().filter_map(|&hazard| {
        Some((hazard, explanation.clone().flatten().or_else(|| caveat(hazard, &run))?))
    });
    let mut judgement = Judgement {
        caveats: caveats.collect(),
        void,
        has_missed_in_stall: void == Some(Void::NotReached) && stalls::may_explain_miss(&run),
        findings: Vec::new(),
        shorter_delay: shorter_delay(&run),
        observed: run.alone().filter(|_| void.is_none()).and_then(|_| Observed::new(&run)),
        timeline: play.keeps_timeline.then(|| whole_timeline(&run)),
        has_overlap: run.overlaps.first.is_some(),
        // The rival of `busy` leaves after one request, so the program rightly gets the lock afterwards.
        has_passed_rival: run.alone().is_some_and(has_passed_rival) && !play.plan.has(Fault::Busy),
        cancelled_after: match run.alone().and_then(|copy| hang_up(&run, copy)) {
            Some(HangUp::AtEnd(wait)) if void.is_none() => Some(wait),
            Some(_) | None => None,
        },
    };
    for violation in violations(&run) {
        judgement.consider(&run, violation);
    }
    judgement
}

/// What the oracles report about a run, before it is decided what counts. A schedule is played either for the user's
/// checks or for one hazard of the lock, and reports only the hazards of its kind. A run without a schedule
/// reports nothing once a copy has wiped the keys of another, as the fixtures of tests do, since no lock survives that.
pub(crate) fn violations(run: &Run<'_>) -> Vec<Violation> {
    if let Some(interleaving) = Interleaving::of(run) {
        let races = ORACLES.iter().filter_map(|oracle| oracle.race(&interleaving));
        return races
            .filter(|race| race.hazard.shows_in_races() == run.play.is_checked())
            .collect();
    }
    let oracles = ORACLES.iter().filter(|_| !run.contention.has_wiped);
    let mut violations = Vec::from_iter(oracles.flat_map(|oracle| oracle.violations(run)));
    if run.play.tests_only_recovery() {
        // The replay of any other hazard would have a rival, and so could not repeat this run.
        violations.retain(|violation| run.play.wanted.contains(&violation.hazard));
    }
    violations
}

/// Whether a run that still goes on has already shown or ruled out each hazard that it aims at, so that it can end
/// early. A run without aims looks for anything, and is never done. A violation is no answer if the user allows it at
/// the lock where it was seen, but not at the lock under test, whose verdict is then still open.
pub(crate) fn are_aims_answered(run: &Run<'_>) -> bool {
    let violations = violations(run);
    let is_answered = |&hazard: &Hazard| {
        let is_allowed_only_elsewhere = |violation: &Violation| {
            !run.lock.allows(hazard) && run.profile.locks[lock_of(run, violation)].allows(hazard)
        };
        violations.iter().any(|it| it.hazard == hazard && !is_allowed_only_elsewhere(it))
            || oracle_of(hazard).is_some_and(|oracle| oracle.has_held(run))
    };
    !run.play.wanted.is_empty() && run.play.wanted.iter().all(is_answered)
}

impl Judgement {
    /// Whether the machine may be why the run does not count. Such a run says nothing about the program, so whoever
    /// has asked for it repeats it.
    pub(crate) fn is_spoilt(&self) -> bool {
        matches!(self.void, Some(Void::Stalled | Void::UnclearTimes)) || self.has_missed_in_stall
    }

    /// Makes the run void, because what looked like the cancellation of its held renewal may have been a timeout.
    pub(crate) fn void_as_timed_out(&mut self, play: &Play) {
        self.void = Some(Void::NotReached);
        self.caveats = play.wanted.iter().map(|hazard| (*hazard, timed_out_early())).collect();
    }

    /// The judgement of a run whose one violation the caller has found by itself. No oracle looks at the run, but the
    /// violation must count by the usual rules.
    pub(super) fn only(run: &Run<'_>, violation: Violation) -> Judgement {
        let mut judgement = Judgement::default();
        judgement.consider(run, violation);
        judgement
    }

    /// Makes a finding of a violation, unless the program cannot be blamed for it. One that rests on timing is dropped
    /// if stalls of the machine may have cost the lease. With a single copy, a violation is also dropped if its finding
    /// would name a lock that is not tested, or if the user allows it only at another lock, since it must not take the
    /// place of this lock's verdict.
    fn consider(&mut self, run: &Run<'_>, violation: Violation) {
        let Play { profile, plan, .. } = run.play;
        let Violation { hazard, basis, at, .. } = violation;
        let seen_at = lock_of(run, &violation);
        // A finding names the lock that its replay must disturb.
        let index = if plan.steps.is_empty() { seen_at } else { run.play.lock };
        let lock = &profile.locks[index];
        let rests_on_timing = !matches!(basis, Basis::Requests | Basis::Schedule);
        if rests_on_timing && stalls::may_have_cost_lease(run, lock, at) {
            return self.void_after_stalls(run);
        }
        let is_allowed = !hazard.is_users_check() && profile.locks[seen_at].allows(hazard);
        let is_allowed_only_elsewhere = is_allowed && !lock.allows(hazard);
        let concerns_other_lock =
            run.alone().is_some() && (!lock.is_chosen || is_allowed_only_elsewhere);
        if counts(run, hazard, basis) && !concerns_other_lock {
            self.add_finding(run, violation, index, is_allowed);
        }
    }

    /// Makes a run void whose violation was dropped because of stalls, since it must not pass for a clean one. A run
    /// with faults against a single copy needs nothing here: heavy stalls make it void with or without a violation.
    fn void_after_stalls(&mut self, run: &Run<'_>) {
        if run.play.plan.schedule.is_some() {
            self.void = Some(Void::NotReached);
            self.has_missed_in_stall = true;
        } else if !stalls::is_timed_by_lease(run) {
            self.void = Some(Void::Stalled);
        }
    }

    /// Records a violation as a finding at this lock. A run keeps only the first finding of each defect, but one that
    /// the user has not allowed replaces one that is allowed, so that an allowance at one lock cannot hide another.
    /// A finding at a key that may be a queue's own is only a warning.
    fn add_finding(&mut self, run: &Run<'_>, violation: Violation, lock: usize, is_allowed: bool) {
        let Violation { hazard, at, key, text, mut remedy, mut severity, form, .. } = violation;
        if !hazard.is_users_check() && run.profile.locks[lock].may_be_foreign(&run.profile.harness)
        {
            if severity == Severity::Error {
                remedy = format!(
                    "If {} is your lock, name it with --key. {remedy}",
                    run.profile.locks[lock].name()
                );
            }
            severity = Severity::Warning;
        }
        if !is_allowed {
            self.findings.retain(|(known, found)| !(found.is_allowed && known.is_like(hazard)));
        }
        if self.findings.iter().all(|(known, _)| !known.is_like(hazard)) {
            let finding = Finding {
                lock,
                plan: run.play.plan.clone(),
                play: (!run.play.plan.is_plain()).then(|| run.play.clone().into()),
                timeline: timeline(run, at, &key, &text),
                text,
                remedy,
                severity,
                is_allowed,
                form,
            };
            self.findings.push((hazard, finding));
        }
    }
}

/// Whether this run can prove a violation, given what that rests on. Deleting a rival's key is wrong in any run. But
/// late work proves nothing if the pause has not really stopped the program, and a wrong reaction to faults proves
/// nothing unless all of them have happened, and the run is a cell, or aims at this hazard or at none in particular.
fn counts(run: &Run<'_>, hazard: Hazard, basis: Basis) -> bool {
    let Play { plan, wanted, is_cell, .. } = run.play;
    match basis {
        Basis::Requests | Basis::Copies => true,
        // Copies that have run to their ends have shown a real order, even if not the one that was meant.
        Basis::Schedule => {
            run.log.end == End::Decided
                && matches!(why_void(run), None | Some((Void::NotReached, _)))
        }
        Basis::Work => escaped_pause(run.log).is_none(),
        Basis::Plan => {
            let last_fault = plan.steps.len().checked_sub(1);
            let have_faults_happened = last_fault.is_none_or(|it| run.log.fired(it).is_some());
            let counts_unasked =
                if *is_cell { !ONLY_IF_AIMED_AT.contains(&hazard) } else { wanted.is_empty() };
            let is_wanted = counts_unasked || wanted.contains(&hazard);
            have_faults_happened && is_wanted && escaped_pause(run.log).is_none()
        }
    }
}

/// The index of the lock at which a violation was seen. A job that holds two locks may mishandle one while we disturb
/// the other. With faults against several copies, or if the key has had no lease, we take the disturbed lock.
fn lock_of(run: &Run<'_>, violation: &Violation) -> usize {
    let mut copies = run.copies.iter().filter(|_| run.alone().is_some() || run.play.is_checked());
    let lease = copies.find_map(|copy| copy.ledger.latest(&violation.key));
    lease.map_or(run.play.lock, |lease| lease.lock)
}

/// What a hazard's oracle says against a plain "clean" for this run: that the run cannot rule the hazard out, as when a
/// test runner may have hidden a complaint, or else that it is clean with a remark.
fn caveat(hazard: Hazard, run: &Run<'_>) -> Option<Outcome> {
    let oracle = oracle_of(hazard)?;
    let remark = || oracle.remark(hazard, run).or_else(|| unplayed_fault(run));
    oracle.unknown(hazard, run).or_else(|| Some(Outcome::new(Verdict::Clean, remark()?, "")))
}

/// Whether the program has taken a lock that we had given to an imitated rival: an attempt has overwritten the rival's
/// key, or has found it gone. The program may be right, because that key is from an earlier run and may hold a deadline
/// that has passed. What the run shows against such a rival may then have to be taken back.
fn has_passed_rival(copy: &Activity<'_>) -> bool {
    let mut attempts = copy.attempts().filter(|it| it.follows_rival).map(|it| it.request);
    attempts.any(|request| {
        matches!((request.effect(), &request.before), (Effect::Replaced, _) | (Effect::Added, None))
    })
}
