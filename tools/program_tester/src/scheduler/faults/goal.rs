//! What a run with faults waits for. Once it has seen that, it ends before its deadline.

use leasehold_history::Severity;

use crate::analysis::Run;
use crate::guesses::thresholds::{OUTPUT_LAG, PACES_AT_WORK};
use crate::inference::waiter::Waiter;
use crate::log::{Events, Log, MS, Micros, SECOND};
use crate::oracles::judgement::{are_aims_answered, violations};
use crate::oracles::slow_reply::has_timed_out;
use crate::oracles::{Basis, Violation, oracle_of};
use crate::profile::play::Play;
use crate::{Fault, Hazard, Plan};

/// How long a client gets to notice that its server is back.
const RECONNECTION: Micros = SECOND;
/// How long a waiter gets to react to a fault, besides its usual time to begin.
const REACTION: Micros = SECOND;
/// How long a run goes on after a violation. If a copy has deleted another's key, their work may be about to overlap.
const AFTER_VIOLATION: Micros = 100 * MS;
/// How long a third copy gets to follow the second.
const AFTER_TAKEOVER: Micros = 500 * MS;
/// An overlap shows within so many steps.
const PACES_TO_NOTICE: Micros = 4;

/// What a run is to show.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Goal {
    /// With a single copy: whether the hazards that the run aims at happen.
    Hazards,
    /// Whether the second copy works if it finds the key free.
    FreeKey,
    /// Whether the second copy is turned away, and what it does afterwards.
    Denial,
    /// Whether the lock passes on after the holder was killed.
    Succession,
    /// What the holder does after its pause.
    Pause,
    /// What the holder does when its servers are back.
    Reconnection,
    /// What happens until the first copy has done its job.
    WholeJob,
    /// What happens when another copy takes over.
    Takeover,
}

impl Goal {
    /// The goal of a plan. A saved plan has only its faults and its number of copies, so the goal must follow from
    /// those. Without a fault that has a goal of its own, two copies are watched for the whole job of the first, and
    /// three until a waiter takes over, since the waiters race each other only then.
    fn of(plan: &Plan) -> Goal {
        let by_fault = [
            (Fault::Linger, if plan.has(Fault::Amnesia) { Goal::FreeKey } else { Goal::Denial }),
            (Fault::Kill, Goal::Succession),
            (Fault::Pause, Goal::Pause),
            (Fault::Blackout, Goal::Reconnection),
            (Fault::Partition, Goal::Takeover),
        ];
        match (plan.others, by_fault.into_iter().find(|(fault, _)| plan.has(*fault))) {
            (0, _) => Goal::Hazards,
            (_, Some((_, goal))) => goal,
            (1, None) => Goal::WholeJob,
            (_, None) => Goal::Takeover,
        }
    }
}

/// Whether a run with faults has shown all that it is played for, so that it need not wait for its deadline. A single
/// copy must have answered the hazards that it aims at. Several copies are mostly done at the first violation, or once
/// one has wiped the other's keys, after which nothing counts. Otherwise, what they wait for depends on their faults.
pub(crate) fn is_decided(play: &Play, log: &Log) -> bool {
    // Such a cell also shows what the program does much later: how it recovers, or when it gives up.
    if play.is_cell
        && (play.tests_recovery() || play.plan.has(Fault::Overdue) && play.plan.steps.len() == 1)
    {
        return false;
    }
    let run = &Run::new(play, log);
    match Goal::of(&play.plan) {
        _ if has_timed_out(run) => true,
        Goal::Hazards if play.is_cell && play.wanted.is_empty() => {
            !run.first().unprotected.is_empty()
                && violations(run)
                    .iter()
                    .any(|it| it.basis == Basis::Work && it.hazard.severity() == Severity::Error)
        }
        Goal::Hazards => are_aims_answered(run),
        Goal::FreeKey => has_reacted_to_free_key(run),
        _ if run.contention.has_wiped || has_shown_violation(run) => true,
        Goal::Denial => has_shown_denial(run),
        Goal::Succession => has_lock_passed_on(run),
        Goal::Pause => has_reacted_to_pause(run),
        Goal::Reconnection => has_reacted_to_reconnection(run),
        goal @ (Goal::WholeJob | Goal::Takeover) => have_waiters_had_chance(run, goal),
    }
}

/// Whether a service has gone on as usual since its faults ended.
pub(super) fn has_recovered(play: &Play, log: &Log) -> bool {
    play.profile.is_service()
        && oracle_of(Hazard::NeverRecovers).is_some_and(|it| it.has_held(&Run::new(play, log)))
}

/// For a run that deletes a key just before the second copy asks for it, to learn whether the key is a lock: whether
/// both copies have worked, or the second has had its time to begin. An overlap is intended here, and ends nothing.
fn has_reacted_to_free_key(run: &Run<'_>) -> bool {
    let have_both_worked = run.takeover().is_some() && !run.first().steps.is_empty();
    have_both_worked || has_passed(run, run.attempt(), time_to_react(run))
}

/// Whether another copy has got the lock after its holder was killed, which shows that a crash does not block it for
/// ever. The leases of an opaque lock cannot be seen, so it also suffices that another copy has worked for a while.
fn has_lock_passed_on(run: &Run<'_>) -> bool {
    run.others().iter().any(|other| other.leases(run.play.lock).next().is_some())
        || has_passed(run, run.takeover(), time_to_notice(run))
}

/// Whether a holder whose pause is over has shown if it works on beside its successor: it has stopped working, or has
/// had time for enough late steps.
fn has_reacted_to_pause(run: &Run<'_>) -> bool {
    let resumed = run.first().resumption();
    resumed.is_some() && is_job_done(run) || has_passed(run, resumed, time_to_notice(run))
}

/// Whether a holder that was cut off from its servers has shown if it works on once they are back: it has stopped
/// working for good, or has had time to reconnect and to do enough late steps.
fn has_reacted_to_reconnection(run: &Run<'_>) -> bool {
    is_job_done(run)
        || has_passed(run, run.first().resumption(), RECONNECTION + time_to_notice(run))
}

/// Whether the copies that wait for the lock have had their chance to work beside its holder, so that it means
/// something if they have not.
fn have_waiters_had_chance(run: &Run<'_>, goal: Goal) -> bool {
    if let Some(time) = time_of_opaque_service(run).filter(|_| run.play.plan.steps.is_empty()) {
        // The second copy may only have been waiting for its next tick, so it gets as long as an undisturbed run.
        has_passed(run, run.attempt(), time)
    } else if let [waiter] = run.others()
        && let Some((fault, _)) = waiter.log.fired(0)
    {
        // The fault has struck the waiter. If that takes an error for a grant, for example, it begins at once.
        has_passed(run, Some(fault), time_to_react(run))
    } else if goal == Goal::WholeJob {
        is_job_done(run) && run.attempt().is_some()
    } else {
        has_passed(run, run.takeover(), time_to_notice(run) + AFTER_TAKEOVER)
    }
}

/// Whether something has happened, and the program has had more than `time` since. Stalls of the machine do not count,
/// because the program may have stood still too.
fn has_passed(run: &Run<'_>, since: Option<Micros>, time: Micros) -> bool {
    since.is_some_and(|since| run.log.has_had(time, since))
}

/// How long a copy must go on working until an oracle would see it, as work without a lease or as an overlap. A single
/// step proves nothing, because it may have been in flight.
fn time_to_notice(run: &Run<'_>) -> Micros {
    run.profile.work.time_to_notice().max(PACES_TO_NOTICE * run.profile.work.pace)
}

/// How long a waiting copy gets to react to a fault, to begin its work, and to do enough of it to be noticed.
fn time_to_react(run: &Run<'_>) -> Micros {
    run.profile.time_to_work(run.lock) + time_to_notice(run) + REACTION
}

/// The value of `--for`, if the program is a service whose leases cannot be followed. Neither an exit nor a release
/// then tells when a job ends, so a run can only go by time.
fn time_of_opaque_service(run: &Run<'_>) -> Option<Micros> {
    run.profile.service_time().filter(|_| run.lock.is_opaque)
}

/// Whether a run with several copies can end because it has its finding: an overlap, or another violation that no
/// overlap has followed at once. Work without a lease does not end the run, because an overlap may follow and says
/// more.
fn has_shown_violation(run: &Run<'_>) -> bool {
    let is_shown = |found: &Violation| {
        found.basis != Basis::Work && has_passed(run, Some(found.at), AFTER_VIOLATION)
    };
    run.overlaps.first.is_some() || violations(run).iter().any(is_shown)
}

/// For a run in which the second copy asks for the lock while the first holds it: whether the second was watched for
/// long enough afterwards. There is also nothing more to see if it has exited without asking, or if the key is known to
/// be a lock and the holder's job is over.
fn has_shown_denial(run: &Run<'_>) -> bool {
    let has_left_without_attempt = || run.attempt().is_none() && run.others()[0].exit().is_some();
    has_passed(run, run.attempt(), time_to_watch_waiter(run))
        || has_left_without_attempt()
        || is_job_done(run) && run.lock.is_confirmed()
}

/// How long the second copy is watched after it has asked for a lock that the first holds. Usually the denial tells
/// all. But if no denial can be seen, or if it is still a guess which key is the lock or which lines are work, the copy
/// must get time to show whether it works.
fn time_to_watch_waiter(run: &Run<'_>) -> Micros {
    let mut time = OUTPUT_LAG;
    if run.lock.is_opaque || Waiter::is_worth_watching(run.play) {
        time += run.profile.time_to_work(run.lock) + time_to_notice(run);
    }
    if time_of_opaque_service(run).is_some() && !run.lock.is_kept() {
        // With a shared queue, the second copy may be idle only because the first goes on to do its job too.
        time += run.lock.longest(|job| job.length) + time_to_notice(run);
    }
    time
}

/// Whether the first copy has stopped working. A job exits then. A service releases its lock, or falls silent if its
/// leases cannot be followed. The next step must also be overdue, since work may go on after a release or an exit.
fn is_job_done(run: &Run<'_>) -> bool {
    let first = run.first();
    let last_step = first.steps.last().map(|step| step.at);
    let is_idle = match first.leases(run.play.lock).nth(run.play.plan.skip) {
        Some(lease) => lease.let_go.is_some(),
        None => {
            run.lock.is_opaque
                && has_passed(run, last_step.max(first.resumption()), 2 * time_to_notice(run))
        }
    };
    let seems_done = first.exit().is_some() || run.profile.is_service() && is_idle;
    seems_done && has_passed(run, last_step, PACES_AT_WORK * run.profile.work.pace)
}
