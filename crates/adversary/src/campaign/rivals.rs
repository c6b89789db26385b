//! An imitated rival only has the key. Where real copies show something else, they overrule it.

use super::Campaign;
use super::runner::Player;
use super::scenarios::Scenario;
use super::tally::{ROUNDS, Tally};
use crate::analysis::Run;
use crate::guesses::thresholds::{PACES_AT_WORK, STEPS};
use crate::log::Log;
use crate::oracles::judgement::{Judgement, judge};
use crate::oracles::stalls::has_heavy_stalls;
use crate::oracles::void::Void;
use crate::profile::play::Play;
use crate::profile::work::beats;
use crate::profile::{Exclusion, Profile};
use crate::results::{Finding, Outcome, Verdict};
use crate::{Fault, Hazard, Plan, Role, Step};

/// In how many runs a successor must stop the holder before that is acquitted. A finding needs as many.
const ACQUITTALS: usize = 2;

const STOPPED_BY_SUCCESSOR: &str =
    "the work went on after its lease, but stopped once another copy had taken over";
const ONLY_STOPPED_AFTER_PAUSE: &str = "the work went on after its lease; another copy stops it after a pause, but \
                                        none took over in time after this fault";

/// What the plan of a finding shows when a real copy takes the lock over.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Succession {
    HolderStops,
    HolderWorksOn,
    /// The runs show neither. For example, the holder times out on a slow grant and the other copy wins, or the holder
    /// has finished its job before the other has started.
    Unknown,
    /// The machine has spoilt too many runs.
    Spoilt,
}

impl<P: Player> Campaign<'_, P> {
    /// Drops the findings of work after a lost lease that a real successor prevents, as with fencing tokens.
    pub(super) fn overrule_rivals(&self, profile: &Profile, tally: &mut Tally) {
        if tally.has_overlap {
            return;
        }
        for (hazard, (finding, _)) in tally.seen.clone() {
            if !Hazard::WORK_AFTER_LOSS.contains(&hazard) || finding.plan.is_plain() {
                continue;
            }
            let play = Play::new(profile, finding.lock, finding.plan.clone());
            match self.play_beside_successor(profile, &finding) {
                Succession::HolderStops => tally.acquit(hazard, STOPPED_BY_SUCCESSOR),
                Succession::HolderWorksOn => {}
                Succession::Spoilt => tally.leave_open(hazard, spoilt_succession()),
                // A program that is fenced after a pause may be fenced after this fault too, so it is not accused.
                Succession::Unknown => match self.succession_after_pause(&play) {
                    Succession::HolderStops => {
                        tally.leave_open(hazard, Outcome::out_of_reach(ONLY_STOPPED_AFTER_PAUSE));
                    }
                    Succession::Spoilt => tally.leave_open(hazard, spoilt_succession()),
                    Succession::HolderWorksOn | Succession::Unknown => {}
                },
            }
        }
    }

    /// What [`may_be_fenced`] reads from the scenarios, for a replay, which has none.
    pub(super) fn is_fenced_after_pause(&self, play: &Play) -> bool {
        self.succession_after_pause(play) == Succession::HolderStops
    }

    /// Pauses a holder alone, and if it then works late, beside a successor.
    fn succession_after_pause(&self, play: &Play) -> Succession {
        let plan = Plan::alone(play.plan.skip, &[Step::first(Fault::Pause, Role::Work)]);
        let pause = Play::new(&play.profile, play.lock, plan);
        let Some((_, judgement)) = self.unspoilt_runs(&pause).next() else {
            return Succession::Spoilt;
        };
        let late_work =
            judgement.findings.iter().find(|(hazard, _)| *hazard == Hazard::WorksAfterPause);
        late_work.map_or(Succession::Unknown, |(_, finding)| {
            self.play_beside_successor(&play.profile, finding)
        })
    }

    fn play_beside_successor(&self, profile: &Profile, finding: &Finding) -> Succession {
        let mut plan = Plan { others: 1, ..finding.plan.clone() };
        for step in plan.steps.iter_mut().filter(|step| step.fault == Fault::Steal) {
            step.fault = Fault::Amnesia;
        }
        let play = Play::new(profile, finding.lock, plan);
        if play.target().exclusion != Exclusion::Excluded || !profile.shows_work_of(play.target()) {
            return Succession::Unknown;
        }
        let runs = self.unspoilt_runs(&play);
        let mut shown = runs.filter_map(|(log, judgement)| {
            let run = Run::new(&play, &log);
            if judgement.void.is_none() && has_yielded(&run) {
                Some(Succession::HolderStops)
            } else if judgement.has_overlap || has_worked_on(&run) {
                Some(Succession::HolderWorksOn)
            } else {
                let is_due_to_machine = has_heavy_stalls(&log, run.lock, 0, log.until);
                (!is_due_to_machine).then_some(Succession::Unknown)
            }
        });
        let mut first_runs = (0..ACQUITTALS).map(|_| shown.next().unwrap_or(Succession::Spoilt));
        first_runs.find(|it| *it != Succession::HolderStops).unwrap_or(Succession::HolderStops)
    }

    /// Plays a plan for each item that is asked for, and again if the machine has spoilt that run.
    fn unspoilt_runs(&self, play: &Play) -> impl Iterator<Item = (Log, Judgement)> {
        let runs = (0..ACQUITTALS + ROUNDS).map(move |_| {
            let log = self.runner.run(Some(play));
            let judgement = judge(play, &log);
            (log, judgement)
        });
        runs.filter(|(_, judgement)| !judgement.is_spoilt())
    }
}

fn spoilt_succession() -> Outcome {
    let reason = "the work went on after its lease, and the machine stalled in the runs that were to show \
                  whether another copy stops it";
    Outcome::new(Verdict::Inconclusive, reason, Void::Stalled.hint())
}

/// Whether the first copy has done more than the steps in flight after another has begun to work.
fn has_worked_on(run: &Run<'_>) -> bool {
    let Some(takeover) = run.takeover() else { return false };
    let later = run.first().steps.iter().map(|step| step.at).filter(|at| *at >= takeover);
    beats(later).len() >= run.profile.work.steps_to_notice()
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
        || run.log.has_had(run.profile.work.time_to_notice(), awake);
    was_watched && has_work_left && was_at_work && !has_worked_on(run)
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
