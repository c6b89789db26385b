//! What a run waits for, and whether it has seen that. Then it ends before its deadline.

use crate::analysis::Run;
use crate::guesses::thresholds::{OUTPUT_LAG, PACES_AT_WORK};
use crate::inference::waiter::Waiter;
use crate::log::{Events, Log, MS, Micros, SECOND};
use crate::oracles::judgement::{are_aims_answered, violations};
use crate::oracles::{Basis, Violation};
use crate::profile::play::Play;
use crate::{Fault, Plan};

/// How long a client gets to notice that its server is back.
const RECONNECTION: Micros = SECOND;
/// How long a waiter gets to react to a fault, besides its usual time to begin.
const REACTION: Micros = SECOND;
/// How long a run goes on after a violation. An intrusion is followed by an overlap only if the work goes on.
const AFTER_VIOLATION: Micros = 100 * MS;
/// How long a third copy gets to follow the second.
const AFTER_TAKEOVER: Micros = 500 * MS;
/// An overlap shows within so many steps.
const PACES_TO_NOTICE: Micros = 4;

/// What a run is to show.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Goal {
    /// One copy: the hazards that it aims at.
    Hazards,
    /// Whether the second copy works if it finds the key free.
    FreeKey,
    /// Whether the second copy is turned away, and what it does then.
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
    /// A saved plan has only its faults, so the goal must follow from those.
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

/// Whether a run that goes on can show no more.
pub(crate) fn is_decided(play: &Play, log: &Log) -> bool {
    let run = &Run::new(play, log);
    let (first, notice) = (run.first(), time_to_notice(run));
    let reaction = run.profile.time_to_work(run.lock) + notice + REACTION;
    match Goal::of(&play.plan) {
        Goal::Hazards => are_aims_answered(run),
        Goal::FreeKey => {
            run.takeover().is_some() && !first.steps.is_empty()
                || has_passed(run, run.attempt(), reaction)
        }
        _ if run.contention.has_wiped || has_shown_violation(run) => true,
        Goal::Denial => has_shown_denial(run),
        Goal::Succession => {
            run.others().iter().any(|other| other.leases(play.lock).next().is_some())
                || has_passed(run, run.takeover(), notice)
        }
        Goal::Pause => {
            first.resumption().is_some() && is_job_done(run)
                || has_passed(run, first.resumption(), notice)
        }
        Goal::Reconnection => {
            is_job_done(run) || has_passed(run, first.resumption(), RECONNECTION + notice)
        }
        goal @ (Goal::WholeJob | Goal::Takeover) => {
            if let Some(time) = time_of_opaque_service(run).filter(|_| play.plan.steps.is_empty()) {
                // The second copy may only have been waiting for its next tick.
                has_passed(run, run.attempt(), time)
            } else if let [waiter] = run.others()
                && let Some((fault, _)) = waiter.log.fired(0)
            {
                has_passed(run, Some(fault), reaction)
            } else if goal == Goal::WholeJob {
                is_job_done(run) && run.attempt().is_some()
            } else {
                has_passed(run, run.takeover(), notice + AFTER_TAKEOVER)
            }
        }
    }
}

/// Whether something has happened, and the program has had more than `time` since.
fn has_passed(run: &Run<'_>, since: Option<Micros>, time: Micros) -> bool {
    since.is_some_and(|since| run.log.has_had(time, since))
}

fn time_to_notice(run: &Run<'_>) -> Micros {
    run.profile.work.time_to_notice().max(PACES_TO_NOTICE * run.profile.work.pace)
}

/// The value of `--for`, if neither an exit nor a release tells when a job ends.
fn time_of_opaque_service(run: &Run<'_>) -> Option<Micros> {
    run.profile.service_time.filter(|_| run.lock.is_opaque)
}

/// Work without a lease does not end the run, because an overlap may follow and says more.
fn has_shown_violation(run: &Run<'_>) -> bool {
    let is_shown = |found: &Violation| {
        found.basis != Basis::Work && has_passed(run, Some(found.at), AFTER_VIOLATION)
    };
    run.overlaps.first.is_some() || violations(run).iter().any(is_shown)
}

fn has_shown_denial(run: &Run<'_>) -> bool {
    let mut listening = OUTPUT_LAG;
    if run.lock.is_opaque || Waiter::is_worth_watching(run.play) {
        listening += run.profile.time_to_work(run.lock) + time_to_notice(run);
    }
    if time_of_opaque_service(run).is_some() && !run.lock.is_kept() {
        // In a queue, the first copy may go on to the job of the second.
        listening += run.lock.longest(|job| job.length) + time_to_notice(run);
    }
    has_passed(run, run.attempt(), listening)
        || run.attempt().is_none() && run.others()[0].exit().is_some()
        || is_job_done(run) && run.lock.is_confirmed()
}

/// Whether the first copy has stopped working. A job exits then, while a service releases its lock or falls silent.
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
    (first.exit().is_some() || run.profile.is_service() && is_idle)
        && has_passed(run, last_step, PACES_AT_WORK * run.profile.work.pace)
}
