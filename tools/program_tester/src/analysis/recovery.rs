//! When the faults of a run have ended, and how long the program then gets to go on with its work.

use crate::guesses::thresholds::{ENDLESS_RENEWALS, SLOW_START};
use crate::log::{Event, Events, Log, Micros};
use crate::plan::SHORT_OUTAGE;
use crate::profile::play::Play;
use crate::{Fault, Role, Step};

/// When the last fault of a plan ended. `None` while one is still to come or goes on, and if one lasts for good.
pub(crate) fn end_of_faults(play: &Play, log: &Log) -> Option<Micros> {
    log.fired(play.plan.steps.len().checked_sub(1)?)?;
    play.plan.steps.iter().all(|step| step.number.is_some()).then_some(())?;
    let mut going_on = 0;
    let mut end = 0;
    for (at, event) in log.events() {
        if let Event::Fault { fault, .. } = event {
            going_on += i32::from(!is_instant(*fault));
            end = at;
        } else if matches!(event, Event::Resumed)
            || event.request().is_some_and(|request| request.fault == Some(Fault::Overdue))
        {
            going_on -= 1;
            end = at;
        }
    }
    (going_on == 0).then_some(end)
}

/// Whether a fault is over with the request that it meets.
pub(crate) fn is_instant(fault: Fault) -> bool {
    matches!(
        fault,
        Fault::Busy
            | Fault::Amnesia
            | Fault::Scripts
            | Fault::Refusal
            | Fault::Reset
            | Fault::ReplyLoss
    )
}

/// Whether a correct program may have to wait for a key to expire after this fault. An attempt that has not run leaves
/// no key behind, and has seen none.
pub(crate) fn may_cost_ttl(step: &Step) -> bool {
    !matches!(
        (step.fault, step.role),
        (Fault::Refusal | Fault::Reset | Fault::ShortOutage, Role::Acquire)
    )
}

/// How long a program gets after its faults: a slow run of its job or a slow round of its loop, a TTL until the lock is
/// free, and `--patience` for a backoff. Enough renewals must also have been due to tell whether they go on.
fn time_to_recover(play: &Play) -> Micros {
    let Play { profile, plan, .. } = play;
    let lock = play.target();
    let usual = if !profile.is_service() {
        profile.duration - profile.lead
    } else if lock.is_kept() {
        // A leader must also keep its next lease for a whole TTL.
        let term = lock.interval.and(lock.ttl).unwrap_or(0).min(lock.longest(|lease| lease.length));
        lock.longest(|lease| lease.first_step) + profile.work.pace + term
    } else {
        lock.longest(|lease| lease.length).max(lock.period.unwrap_or(0))
    };
    let ttl = lock.ttl.filter(|_| plan.steps.iter().any(may_cost_ttl)).unwrap_or(0);
    // The interval of a lock whose jobs are too short for a renewal is unknown, but below the TTL.
    let interval = lock.interval.unwrap_or(if plan.has(Fault::Overdue) { ttl } else { 0 });
    let renewals = ENDLESS_RENEWALS as Micros * interval;
    SLOW_START * usual + (ttl + profile.patience).max(renewals)
}

/// Whether a run has waited for long enough. Stalls of the machine do not count. A fault that does not end, as in a
/// plan of the user's own, leaves nothing to wait for once all faults that do end would be over.
pub(crate) fn has_had_time_to_recover(play: &Play, log: &Log) -> bool {
    let time = time_to_recover(play);
    match end_of_faults(play, log) {
        Some(end) => log.has_had(time, end),
        None => {
            let last_fault = log.fired(play.plan.steps.len().saturating_sub(1));
            log.has_had(2 * time + SHORT_OUTAGE, last_fault.map_or(0, |(at, _)| at))
        }
    }
}
