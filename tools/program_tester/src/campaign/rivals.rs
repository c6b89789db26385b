//! Lets real copies overrule what an imitated rival has shown.
//!
//! A rival only has the key, and does no work. So it cannot stop a late holder as a real *successor* can, whose newer
//! fencing token makes the storage reject the holder's writes. And its key is old, so it may not keep the program out.

use super::Campaign;
use super::optional::with_late_renewer;
use super::parallel::in_parallel;
use super::scenarios::Scenario;
use super::tally::{ROUNDS, Tally};
use crate::analysis::Run;
use crate::guesses::thresholds::{PACES_AT_WORK, SLOW_START, STEPS};
use crate::log::{Effect, Events, Log, Micros};
use crate::oracles::judgement::{Judgement, judge};
use crate::oracles::stalls::has_heavy_stalls;
use crate::oracles::void::Void;
use crate::profile::play::Play;
use crate::profile::work::beats;
use crate::profile::{Exclusion, Fencing, Profile};
use crate::results::{Finding, Outcome, Results, Verdict};
use crate::{Fault, Hazard, Plan, Role, Step};

/// In how many runs a successor must stop the holder before the holder is acquitted. A finding needs as many.
const ACQUITTALS: usize = 2;

const STOPPED_BY_SUCCESSOR: &str =
    "the work went on after its lease, but stopped once another copy had taken over";
const ONLY_STOPPED_AFTER_PAUSE: &str = "the work went on after its lease; another copy stops it after a pause, but \
                                        none took over in time after this fault";

/// What the plan of a finding shows when a real copy takes the lock over.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Succession {
    HolderStops,
    HolderWorksOn,
    /// The runs show neither. For example, the holder times out on a slow grant and the other copy wins, or the holder
    /// has finished its job before the other has started.
    Unknown,
    /// The machine has spoilt too many runs.
    Spoilt,
}

impl Campaign<'_> {
    /// Notes in the results which locks seem to be fenced, and lets real successors overrule the findings of late work
    /// at those.
    pub(super) fn acquit_fenced_holders(
        &self,
        profile: &Profile,
        scenarios: &[Scenario],
        tallies: &mut [Tally],
        results: &mut Results,
    ) {
        for lock in (0..profile.locks.len()).filter(|lock| profile.locks[*lock].is_chosen) {
            results.profile.locks[lock].fencing = fencing(lock, scenarios, tallies);
        }
        in_parallel(scenarios.iter().zip(tallies), self.options.jobs, |(scenario, tally)| {
            let fencing = results.profile.locks[scenario.lock].fencing;
            self.acquit_if_fenced(fencing, profile, scenario.lock, &scenario.plans[0], tally);
        });
    }

    /// Lets real successors overrule the findings of late work that a plan has shown. That takes further runs, so it is
    /// not done for a lock that shows no sign of fencing tokens.
    pub(super) fn acquit_if_fenced(
        &self,
        fencing: Fencing,
        profile: &Profile,
        lock: usize,
        plan: &Plan,
        tally: &mut Tally,
    ) {
        match fencing {
            Fencing::NoSign => {}
            Fencing::Likely => self.overrule_rivals(profile, tally),
            Fencing::Unknown => self.overrule_after_pause(profile, lock, plan, tally),
        }
    }

    /// Takes back the findings of work after a lost lease that a real successor prevents. A program with fencing tokens
    /// rightly works on until its storage rejects a write, which no imitated rival brings about. So each finding's plan
    /// is played again beside a second copy. If those runs cannot decide, a finding may be left open. Nothing is taken
    /// back if two copies have worked at once in any run of this tally.
    fn overrule_rivals(&self, profile: &Profile, tally: &mut Tally) {
        if tally.has_overlap {
            return;
        }
        for (hazard, (finding, _)) in tally.seen.clone() {
            if !may_be_fenced(hazard, &finding) || finding.plan.is_plain() {
                continue;
            }
            let after_pause =
                || self.succession_after_pause(profile, finding.lock, finding.plan.skip);
            if !can_show_successor(profile, finding.lock) {
                continue;
            }
            match self.play_beside_successor(profile, &finding) {
                Succession::HolderStops => tally.acquit(hazard, STOPPED_BY_SUCCESSOR),
                Succession::HolderWorksOn => {}
                Succession::Spoilt => tally.leave_open(hazard, spoilt_succession()),
                // A program that is fenced after a pause may be fenced after this fault too, so it is not accused.
                Succession::Unknown => match after_pause() {
                    // The successor has stopped the holder before the plan's fault after the pause was due.
                    Succession::HolderStops if finding.plan.has(Fault::Pause) => {
                        tally.acquit(hazard, STOPPED_BY_SUCCESSOR);
                    }
                    Succession::HolderStops => {
                        tally.leave_open(hazard, Outcome::out_of_reach(ONLY_STOPPED_AFTER_PAUSE));
                    }
                    Succession::Spoilt => tally.leave_open(hazard, spoilt_succession()),
                    Succession::HolderWorksOn | Succession::Unknown => {}
                },
            }
        }
    }

    /// Like [`Self::overrule_rivals`], if no scenario has shown whether the lock is fenced. Only a pause shows that
    /// reliably: after other faults, a holder may just happen to stop when its successor begins. So for a plan without
    /// a pause, one is played too.
    fn overrule_after_pause(&self, profile: &Profile, lock: usize, plan: &Plan, tally: &mut Tally) {
        let mut overruled = tally.clone();
        self.overrule_rivals(profile, &mut overruled);
        let dropped = Vec::from_iter(
            tally.seen.keys().copied().filter(|it| !overruled.seen.contains_key(it)),
        );
        if dropped.is_empty() {
            return;
        }
        let after_pause = (!plan.has(Fault::Pause))
            .then(|| self.succession_after_pause(profile, lock, plan.skip));
        match after_pause {
            Some(Succession::HolderStops) | None => *tally = overruled,
            Some(Succession::Spoilt) => {
                dropped
                    .into_iter()
                    .for_each(|hazard| tally.leave_open(hazard, spoilt_succession()));
            }
            Some(Succession::HolderWorksOn | Succession::Unknown) => {}
        }
    }

    /// Finds out whether a successor stops a holder that is paused in the lease after `skip` others. A pause tells that
    /// most reliably, because it lasts until the successor works. The holder is first paused alone: if it then stops by
    /// itself, a successor has nothing to prevent, and the answer is unknown.
    fn succession_after_pause(&self, profile: &Profile, lock: usize, skip: usize) -> Succession {
        let plan = Plan::alone(skip, &[Step::first(Fault::Pause, Role::Work)]);
        let pause = Play::new(profile, lock, plan);
        let mut runs = self.unspoilt_runs(&pause).map(|(_, judgement)| judgement);
        let Some(first) = runs.next() else { return Succession::Spoilt };
        // A pause can miss by chance, as when a job of random length ends first.
        let judgement = if first.void.is_some() { runs.next().unwrap_or(first) } else { first };
        let late_work =
            judgement.findings.iter().find(|(hazard, _)| *hazard == Hazard::WorksAfterPause);
        late_work.map_or(Succession::Unknown, |(_, finding)| {
            self.play_beside_successor(profile, finding)
        })
    }

    /// Whether a successor prevents a finding. After a pause, a refused renewal can stop the holder as quickly as a
    /// fencing token would. To tell them apart, the plan is also played with that renewal left unanswered.
    fn play_beside_successor(&self, profile: &Profile, finding: &Finding) -> Succession {
        let play = |plan: &Plan| self.succession_with(profile, finding.lock, plan);
        let succession = play(&finding.plan);
        let without_refusal = with_late_renewer(&profile.locks[finding.lock], &finding.plan)
            .filter(|_| succession == Succession::HolderStops)
            .map(|plan| play(&plan));
        // A fenced holder may stop before its renewal is due, so that the second fault never happens.
        without_refusal.filter(|it| *it != Succession::Unknown).unwrap_or(succession)
    }

    /// Plays a plan with a real second copy in place of the imitated rival. The holder counts as stopped only if two
    /// runs in a row show that; the first run that shows anything else decides. Nothing is played unless the lock is
    /// known to keep a second copy out, and steps of work show who uses it.
    fn succession_with(&self, profile: &Profile, lock: usize, plan: &Plan) -> Succession {
        let mut plan = Plan { others: 1, ..plan.clone() };
        // The key is only deleted and not given to a rival, so that the second copy can take it.
        for step in plan.steps.iter_mut().filter(|step| step.removes_key()) {
            step.fault = Fault::Amnesia;
        }
        let play = Play::new(profile, lock, plan);
        if !can_show_successor(profile, lock) {
            return Succession::Unknown;
        }
        let runs = self.unspoilt_runs(&play);
        let mut shown =
            runs.filter_map(|(log, judgement)| succession_in(&Run::new(&play, &log), &judgement));
        let mut first_runs = (0..ACQUITTALS).map(|_| shown.next().unwrap_or(Succession::Spoilt));
        first_runs.find(|it| *it != Succession::HolderStops).unwrap_or(Succession::HolderStops)
    }

    /// Whether a waiter that has replaced the key of a rival in this run leaves that of a live copy alone, as it does if
    /// the value is a deadline. The live holder must outlast the waiter, or the time that this has waited for the rival.
    pub(super) fn spares_only_live_copies(&self, play: &Play, log: &Log) -> bool {
        let lock = play.target();
        let is_denial = matches!(
            play.plan.steps[..],
            [Step { fault: Fault::Steal | Fault::Busy, role: Role::Acquire, nodes: 0, .. }]
        );
        let can_meet = lock.exclusion == Exclusion::Excluded && self.runner.has_copies();
        let Some((denied, _)) = log.fired(0).filter(|_| is_denial && can_meet) else {
            return false;
        };
        let run = Run::new(play, log);
        let mut requests = run.first().requests.iter();
        let Some(takeover) =
            requests.find(|it| it.follows_rival && it.request.effect() == Effect::Replaced)
        else {
            return false;
        };
        let live = Play::new(
            &play.profile,
            play.lock,
            Plan { skip: play.plan.skip, ..Plan::together(&[]) },
        );
        let Some((log, _)) = self.unspoilt_runs(&live).next() else { return false };
        let pair = Run::new(&live, &log);
        let Some((asked, lease)) =
            pair.attempt().zip(pair.first().leases(play.lock).nth(play.plan.skip))
        else {
            return false;
        };
        let waiter = &pair.others()[0];
        let has_intruded = waiter.requests.iter().any(|it| {
            let takes_key = match it.request.effect() {
                Effect::Replaced | Effect::Removed => true,
                // Copies that start together may have the same token, such as a timestamp. The takeover then
                // changes only the TTL.
                Effect::Renewed => it.request.signature == takeover.request.signature,
                Effect::None | Effect::Added | Effect::Counted | Effect::Armed => false,
            };
            it.request.key == lease.key && lease.covers(it.at) && takes_key
        });
        let decided =
            waiter.exit().unwrap_or(Micros::MAX).min(asked + SLOW_START * (takeover.at - denied));
        let may_have_awaited_deadline =
            lock.has_deadline && lock.ttl.is_none_or(|ttl| takeover.at - denied <= ttl);
        !has_intruded && (decided < lease.until.min(log.until) || may_have_awaited_deadline)
    }

    /// The judged runs of a plan, without those that stalls of the machine have spoilt. A run is played only when the
    /// caller asks for the next item. Their number is limited, so that a machine which keeps stalling ends the search.
    fn unspoilt_runs(&self, play: &Play) -> impl Iterator<Item = (Log, Judgement)> {
        let runs = (0..ACQUITTALS + ROUNDS).map(move |_| {
            let log = self.runner.run(Some(play));
            let judgement = judge(play, &log);
            (log, judgement)
        });
        runs.filter(|(_, judgement)| !judgement.is_spoilt())
    }
}

/// Whether a finding is late work that no other copy was there to stop.
pub(super) fn may_be_fenced(hazard: Hazard, finding: &Finding) -> bool {
    Hazard::WORK_AFTER_LOSS.contains(&hazard)
        || hazard == Hazard::TwoHolders && finding.plan.delays_release()
}

/// Whether a second copy can be seen to take a lock over: the lock must keep it out, and steps must show who uses it.
fn can_show_successor(profile: &Profile, lock: usize) -> bool {
    let lock = &profile.locks[lock];
    lock.exclusion == Exclusion::Excluded && profile.shows_work_of(lock)
}

/// Whether the holder in this run has stopped or has worked on once a second copy took over. Only a run that counts can
/// acquit it. If the run shows neither and the machine has stalled heavily, this returns `None`, so that it is
/// repeated.
fn succession_in(run: &Run<'_>, judgement: &Judgement) -> Option<Succession> {
    if judgement.void.is_none() && was_stopped_by_successor(run) {
        Some(Succession::HolderStops)
    } else if judgement.has_overlap || has_worked_on(run, next_turn(run)) {
        Some(Succession::HolderWorksOn)
    } else {
        let is_due_to_machine = has_heavy_stalls(run.log, run.lock, 0, run.log.until);
        (!is_due_to_machine).then_some(Succession::Unknown)
    }
}

/// The outcome of late work if stalls have spoilt the runs beside a successor. The program may be fenced or faulty, so
/// it is neither accused nor acquitted.
fn spoilt_succession() -> Outcome {
    let reason = "the work went on after its lease, and the machine stalled in the runs that were to show \
                  whether another copy stops it";
    Outcome::new(Verdict::Inconclusive, reason, Void::Stalled.hint())
}

/// When the first copy has got the lock after another began to work, as when its first try has timed out. It then has the
/// newest token, so its further steps say nothing against fencing.
fn next_turn(run: &Run<'_>) -> Micros {
    let mut grants = run.first().leases(run.play.lock).map(|lease| lease.from);
    run.takeover().and_then(|takeover| grants.find(|at| *at >= takeover)).unwrap_or(Micros::MAX)
}

/// Whether the first copy has kept working after another began to, and before `until`. No lock can stop the steps that
/// are in flight, so it takes several, and lines that were read together count as one.
fn has_worked_on(run: &Run<'_>, until: Micros) -> bool {
    let Some(takeover) = run.takeover() else { return false };
    let steps = run.first().steps.iter().map(|step| step.at);
    let later = steps.filter(|at| (takeover..until).contains(at));
    beats(later).len() >= run.profile.work.steps_to_notice()
}

/// Whether the first copy has stopped working because another took over, as with fencing tokens. That it has done no
/// more steps is not enough: its job may have been over anyway, it may have stopped by itself earlier, or the run may
/// have ended before its next steps were due.
fn was_stopped_by_successor(run: &Run<'_>) -> bool {
    let first = run.first();
    let Some(lease) = first.leases(run.play.lock).nth(run.play.plan.skip) else { return false };
    let Some(takeover) = run.takeover() else { return false };
    let steps_since = |since| first.steps.iter().filter(|step| step.at >= since).count();
    // A service that keeps its lock, as an elected leader does, always has more to do.
    let had_work_left = run.lock.is_kept()
        || run.lock.leases().any(|usual| usual.steps >= steps_since(lease.from) + STEPS);
    // A paused holder cannot have done a step just before the takeover.
    let was_at_work = run.play.plan.has(Fault::Pause)
        || steps_since(takeover - PACES_AT_WORK * run.profile.work.pace) > 0;
    // A copy that deletes another's key is a finding that ends the run, so a release is then no proof of a stop.
    let has_released = lease.let_go.is_some() && run.contention.intrusion.is_none();
    let awake = first.resumption().map_or(takeover, |at| at.max(takeover));
    let had_time_to_go_on = run.log.has_had(run.profile.work.time_to_notice(), awake);
    let was_watched = first.exit().is_some() || has_released || had_time_to_go_on;
    was_watched && had_work_left && was_at_work && !has_worked_on(run, Micros::MAX)
}

/// What the pauses among the scenarios of a lock say about fencing tokens.
fn fencing(lock: usize, scenarios: &[Scenario], tallies: &[Tally]) -> Fencing {
    let pauses = scenarios
        .iter()
        .zip(tallies)
        .filter(|(scenario, _)| scenario.lock == lock && scenario.plans[0].has(Fault::Pause));
    let (alone, beside_successor): (Vec<_>, Vec<_>) =
        pauses.partition(|(scenario, _)| scenario.plans[0].others == 0);
    let has_worked_late =
        |(_, tally): &(_, &Tally)| tally.seen.contains_key(&Hazard::WorksAfterPause);
    if alone.iter().chain(&beside_successor).any(has_worked_late)
        && !beside_successor.iter().all(has_worked_late)
    {
        Fencing::Likely
    } else if alone.iter().any(|(_, tally)| tally.is_spoilt()) {
        Fencing::Unknown
    } else {
        Fencing::NoSign
    }
}

/// Drops the findings against imitated rivals at each lock where a live copy keeps the program out, but a rival does
/// not. Returns those locks. A rival is the key from an earlier run. If its value is a deadline, that has passed, so
/// the program rightly takes the key over, and must not be accused of ignoring or deleting it.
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
        let hazards = Vec::from_iter(
            tally.seen.keys().copied().filter(|it| rests_on_rival(&scenario.plans[0], *it)),
        );
        hazards.into_iter().for_each(|hazard| tally.dismiss(hazard));
    }
    refuted
}

/// Whether what a plan shows about a hazard holds only if an imitated rival is as good as a real copy. That is so if a
/// single copy's plan gives the key to a rival. It is also so for the hazards of touching another's key, whatever the
/// plan: after a pause, for example, a rival takes the expired key.
pub(super) fn rests_on_rival(plan: &Plan, hazard: Hazard) -> bool {
    let gives_key_to_rival = plan.has(Fault::Steal) || plan.has(Fault::Busy);
    let touches_anothers_key =
        matches!(hazard, Hazard::DeletedByAnothersRelease | Hazard::RenewsAnothersLock);
    plan.others == 0 && (gives_key_to_rival || touches_anothers_key)
}

/// The outcome of a hazard that needs an imitated rival, if the program takes the rival's old key over although a real
/// copy keeps it out. Such runs say nothing about how the program treats a real holder.
pub(super) fn stale_rival() -> Outcome {
    Outcome::not_checked(
        "a live copy keeps the program out, but its key from an earlier run does not",
        "",
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::oracles::test_case::Case;

    fn succession(script: &str) -> Option<Succession> {
        let (play, log) = Case::new(Hazard::WorksAfterExpiry).played(script);
        succession_in(&Run::new(&play, &log), &judge(&play, &log))
    }

    #[test]
    fn a_copy_that_had_the_lock_first_is_no_successor() {
        let earlier = "0 print hello, 10 b acquire, 100..900 b work, 1000 b release";
        let script = format!("{earlier}, 1100 acquire, 1200..4000 work");
        assert_eq!(succession(&script), Some(Succession::Unknown));
        assert_eq!(succession(&format!("{script}, 1050 stall")), None);
    }

    #[test]
    fn work_after_a_successor_counts_although_the_holder_takes_the_lock_again() {
        let successor = "2100 b acquire, 2150 b work, 2160 b release";
        let script = format!("0 acquire, 100..3000 work, {successor}, 3100 acquire");
        assert_eq!(succession(&script), Some(Succession::HolderWorksOn));
    }
}
