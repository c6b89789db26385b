//! An imitated rival only has the key. Where real copies show something else, they overrule it.

use super::Campaign;
use super::runner::Player;
use super::scenarios::Scenario;
use super::tally::{ROUNDS, Tally};
use crate::analysis::Run;
use crate::inference::thresholds::{PACES_AT_WORK, STEPS};
use crate::oracles::judgement::judge;
use crate::oracles::void::Void;
use crate::play::Play;
use crate::profile::{Exclusion, Profile};
use crate::verdict::{Finding, Outcome};
use crate::work::beats;
use crate::{Fault, Hazard, Plan, Role, Step};

impl<P: Player> Campaign<'_, P> {
    /// Drops the findings of work after a lost lease that a real successor prevents, as with fencing tokens.
    pub(super) fn overrule_rivals(&self, profile: &Profile, tally: &mut Tally) {
        let is_in_question = |hazard, finding: &Finding| {
            Hazard::WORK_AFTER_LOSS.contains(hazard)
                && !finding.plan.is_plain()
                && !tally.has_overlap
        };
        let seen =
            tally.seen.iter().filter(|(hazard, (finding, _))| is_in_question(hazard, finding));
        let stopped =
            seen.filter(|(_, (finding, _))| self.is_stopped_by_successor(profile, finding));
        for hazard in Vec::from_iter(stopped.map(|(hazard, _)| *hazard)) {
            tally.acquit(
                hazard,
                "the work went on after its lease, but stopped once another copy had taken over",
            );
        }
    }

    /// What [`may_be_fenced`] reads from the scenarios, for a replay, which has none.
    pub(super) fn is_fenced_after_pause(&self, play: &Play) -> bool {
        let plan = Plan::alone(play.plan.skip, &[Step::first(Fault::Pause, Role::Work)]);
        let mut tally = Tally::default();
        self.repeat(&Play::new(&play.profile, play.lock, plan), 1, &mut tally);
        let late_work = tally.seen.get(&Hazard::WorksAfterPause);
        late_work.is_some_and(|(finding, _)| self.is_stopped_by_successor(&play.profile, finding))
    }

    /// Plays the plan of a finding beside a real copy. An acquittal must recur, as the finding has.
    fn is_stopped_by_successor(&self, profile: &Profile, finding: &Finding) -> bool {
        let mut plan = Plan { others: 1, ..finding.plan.clone() };
        for step in plan.steps.iter_mut().filter(|step| step.fault == Fault::Steal) {
            step.fault = Fault::Amnesia;
        }
        let play = Play::new(profile, finding.lock, plan);
        // A run that the machine has spoilt says nothing against the program.
        let logs = (0..2 + ROUNDS).map(|_| self.runner.run(Some(&play)));
        let mut logs = logs.filter(|log| judge(&play, log).void != Some(Void::Stalled));
        play.target().exclusion == Exclusion::Excluded
            && profile.shows_work_of(play.target())
            && (0..2).all(|_| logs.next().is_some_and(|log| has_yielded(&Run::new(&play, &log))))
    }
}

/// Whether the first copy had work left when another took over, and has not gone on with it.
fn has_yielded(run: &Run<'_>) -> bool {
    let (first, plan) = (run.first(), &run.play.plan);
    let (Some(lease), Some(takeover)) =
        (first.leases(run.play.lock).nth(plan.skip), run.takeover())
    else {
        return false;
    };
    let steps = |since| first.steps.iter().map(|step| step.at).filter(move |at| *at >= since);
    let has_work_left = run.lock.is_kept()
        || run.lock.leases().any(|usual| usual.steps >= steps(lease.from).count() + STEPS);
    // A holder that has stopped by itself, but too late, was not stopped by its successor.
    let was_at_work = plan.has(Fault::Pause)
        || steps(takeover - PACES_AT_WORK * run.profile.work.pace).next().is_some();
    // Another finding may have ended the run before the holder's next steps were due.
    let awake = first.resumption().map_or(takeover, |at| at.max(takeover));
    let was_watched = (first.exit().is_some()
        || lease.let_go.is_some() && run.contention.intrusion.is_none())
        || run.log.until > awake + run.profile.work.time_to_notice();
    judge(run.play, run.log).void.is_none()
        && was_watched
        && has_work_left
        && was_at_work
        && beats(steps(takeover)).len() < run.profile.work.steps_to_notice()
}

/// Whether the pause of a single copy has shown late work, and that of a copy with a successor has not.
pub(super) fn may_be_fenced(lock: usize, scenarios: &[Scenario], tallies: &[Tally]) -> bool {
    let mut pauses = scenarios
        .iter()
        .zip(tallies)
        .filter(|(scenario, _)| scenario.lock == lock && scenario.plans[0].has(Fault::Pause));
    let is_seen = |tally: &Tally| tally.seen.contains_key(&Hazard::WorksAfterPause);
    pauses.clone().any(|(scenario, tally)| scenario.plans[0].others > 0 && !is_seen(tally))
        && pauses.any(|(_, tally)| is_seen(tally))
}

/// A rival is the key from an earlier run. If its value has a deadline, that has passed, and the program rightly takes
/// it over. Where a live copy keeps the program out but a rival does not, this drops what rivals have shown. Returns
/// those locks.
pub(super) fn refute_rivals(
    profile: &Profile,
    scenarios: &[Scenario],
    tallies: &mut [Tally],
) -> Vec<usize> {
    let passed = scenarios.iter().zip(&*tallies).filter(|(_, tally)| tally.has_passed_rival);
    let locks = passed.map(|(scenario, _)| scenario.lock);
    let refuted: Vec<usize> =
        locks.filter(|lock| profile.locks[*lock].exclusion == Exclusion::Excluded).collect();
    for (scenario, tally) in
        scenarios.iter().zip(tallies).filter(|(scenario, _)| refuted.contains(&scenario.lock))
    {
        tally.seen.retain(|hazard, _| !rests_on_rival(&scenario.plans[0], *hazard));
    }
    refuted
}

pub(super) fn rests_on_rival(plan: &Plan, hazard: Hazard) -> bool {
    let is_about_keys =
        matches!(hazard, Hazard::DeletedByAnothersRelease | Hazard::RenewsAnothersLock);
    plan.others == 0 && (plan.has(Fault::Steal) || plan.has(Fault::Busy) || is_about_keys)
}

pub(super) fn stale_rival() -> Outcome {
    Outcome::not_checked(
        "a live copy keeps the program out, but its key from an earlier run does not",
        "",
    )
}
