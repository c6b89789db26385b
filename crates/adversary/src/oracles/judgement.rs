//! Asks all oracles about a run, and keeps the violations that count.

use super::hit::escaped_pause;
use super::void::{Void, void};
use super::{Basis, ORACLES, Violation, oracle_of, stalls};
use crate::analysis::Run;
use crate::analysis::activity::Activity;
use crate::analysis::interleaving::Interleaving;
use crate::analysis::timeline::timeline;
use crate::log::{Effect, End, Events, Log};
use crate::profile::play::Play;
use crate::results::{Finding, Outcome, Verdict};
use crate::{Fault, Hazard};

/// What one run proves.
#[derive(Debug, Default)]
pub(crate) struct Judgement {
    pub(crate) void: Option<Void>,
    /// Whether its faults have not hit, and the machine has stalled meanwhile.
    has_missed_in_stall: bool,
    /// The violations that count: one for each hazard.
    pub(crate) findings: Vec<(Hazard, Finding)>,
    /// The hazards that the run aims at and that are unknown, or have held with a remark.
    pub(crate) reservations: Vec<(Hazard, Outcome)>,
    /// Whether two copies have worked at once.
    pub(crate) has_overlap: bool,
    /// Whether the program has got the lock although an imitated rival had it.
    pub(crate) has_passed_rival: bool,
}

/// Judges a run that has ended.
pub(crate) fn judge(play: &Play, log: &Log) -> Judgement {
    let run = Run::new(play, log);
    let (void, obstacle) = void(&run).unzip();
    let reservations = play.wanted.iter().filter_map(|&hazard| {
        Some((hazard, obstacle.clone().flatten().or_else(|| reservation(hazard, &run))?))
    });
    let mut judgement = Judgement {
        reservations: reservations.collect(),
        void,
        has_missed_in_stall: void == Some(Void::NotReached) && stalls::may_explain_miss(&run),
        findings: Vec::new(),
        has_overlap: run.overlaps.first.is_some(),
        // A busy rival leaves by itself.
        has_passed_rival: run.alone().is_some_and(has_passed_rival) && !play.plan.has(Fault::Busy),
    };
    for violation in violations(&run) {
        judgement.consider(&run, violation);
    }
    judgement
}

/// What all oracles report. Nothing counts once a copy has wiped the keys of another, as the fixtures of tests do.
pub(crate) fn violations(run: &Run<'_>) -> Vec<Violation> {
    if let Some(turns) = Interleaving::of(run) {
        let found = ORACLES.iter().filter_map(|oracle| oracle.race(&turns));
        return found
            .filter(|found| found.hazard.is_users_check() == run.play.is_checked())
            .collect();
    }
    let oracles = ORACLES.iter().filter(|_| !run.contention.has_wiped);
    oracles.flat_map(|oracle| oracle.violations(run)).collect()
}

/// Whether each hazard that a run aims at has been seen or ruled out, while the run still goes on.
pub(crate) fn are_aims_answered(run: &Run<'_>) -> bool {
    let violations = violations(run);
    let is_answered = |&hazard: &Hazard| {
        let mut own = violations.iter().filter(|violation| violation.hazard == hazard);
        own.any(|violation| {
            run.lock.allows(hazard) || !run.profile.locks[lock_of(run, violation)].allows(hazard)
        }) || oracle_of(hazard).is_some_and(|oracle| oracle.has_held(run))
    };
    !run.play.wanted.is_empty() && run.play.wanted.iter().all(is_answered)
}

impl Judgement {
    /// Whether the machine may be why the run does not count. Such a run says nothing about the program, so whoever
    /// has asked for it repeats it.
    pub(crate) fn is_spoilt(&self) -> bool {
        matches!(self.void, Some(Void::Stalled | Void::UnclearTimes)) || self.has_missed_in_stall
    }

    /// The judgement of a run with this one violation. No oracle looks at the run.
    pub(super) fn only(run: &Run<'_>, violation: Violation) -> Judgement {
        let mut judgement = Judgement::default();
        judgement.consider(run, violation);
        judgement
    }

    fn consider(&mut self, run: &Run<'_>, violation: Violation) {
        let Play { profile, plan, .. } = run.play;
        let seen_at = lock_of(run, &violation);
        // A finding names the lock that its replay must disturb.
        let index = if plan.steps.is_empty() { seen_at } else { run.play.lock };
        let lock = &profile.locks[index];
        let Violation { hazard, at, key, text, remedy, severity, basis, has_stored_key } =
            violation;
        if !matches!(basis, Basis::Requests | Basis::Schedule)
            && stalls::may_have_cost_lease(run, lock, at)
        {
            if plan.schedule.is_some() {
                self.void = Some(Void::NotReached);
            } else if !stalls::is_timed_by_lease(run) {
                self.void = Some(Void::Stalled);
            }
            return;
        }
        let is_allowed = !hazard.is_users_check() && profile.locks[seen_at].allows(hazard);
        // What is allowed at another lock must not take the place of this one's verdict.
        let is_elsewhere = !lock.is_chosen || is_allowed && !lock.allows(hazard);
        if !counts(run, hazard, basis) || is_elsewhere && run.alone().is_some() {
            return;
        }
        if !is_allowed {
            self.findings.retain(|(known, found)| !(found.is_allowed && known.is_like(hazard)));
        }
        if self.findings.iter().all(|(known, _)| !known.is_like(hazard)) {
            let (plan, timeline) = (plan.clone(), timeline(run, at, &key, &text));
            let finding = Finding {
                lock: index,
                plan,
                text,
                timeline,
                remedy,
                severity,
                is_allowed,
                has_stored_key,
            };
            self.findings.push((hazard, finding));
        }
    }
}

/// See [`Basis`].
fn counts(run: &Run<'_>, hazard: Hazard, basis: Basis) -> bool {
    let Play { plan, wanted, .. } = run.play;
    match basis {
        Basis::Requests | Basis::Copies => true,
        // Copies that have run to their ends have shown a real order, even if not the one that was meant.
        Basis::Schedule => {
            run.log.end == End::Decided && matches!(void(run), None | Some((Void::NotReached, _)))
        }
        Basis::Work => escaped_pause(run.log).is_none(),
        Basis::Plan => {
            let last_fault = plan.steps.len().checked_sub(1);
            last_fault.is_none_or(|index| run.log.fired(index).is_some())
                && (wanted.is_empty() || wanted.contains(&hazard))
                && escaped_pause(run.log).is_none()
        }
    }
}

/// The index of its lock. That may be another than the disturbed one.
fn lock_of(run: &Run<'_>, violation: &Violation) -> usize {
    let lease = run.alone().and_then(|copy| copy.ledger.latest(&violation.key));
    lease.map_or(run.play.lock, |lease| lease.lock)
}

fn reservation(hazard: Hazard, run: &Run<'_>) -> Option<Outcome> {
    let oracle = oracle_of(hazard)?;
    let remark = || Some(Outcome::new(Verdict::Clean, oracle.remark(hazard, run)?, ""));
    oracle.unknown(hazard, run).or_else(remark)
}

fn has_passed_rival(copy: &Activity<'_>) -> bool {
    let mut attempts = copy.attempts().filter(|ran| ran.follows_rival).map(|ran| ran.request);
    attempts.any(|request| {
        matches!((request.effect(), &request.before), (Effect::Replaced, _) | (Effect::Added, None))
    })
}
