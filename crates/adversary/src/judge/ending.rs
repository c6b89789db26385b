//! When a run with several copies has shown all that it can.

use super::copies::Reading;
use super::waiter::Waiter;
use crate::Fault;
use crate::log::{Log, MS, Micros, SECOND};
use crate::play::Play;

/// How long a client gets to notice that its server is back.
const RECONNECTION: Micros = SECOND;

/// Whether a run that goes on can show no more.
pub(crate) fn is_over(play: &Play, logs: &[&Log]) -> bool {
    let reading = Reading::new(play, logs);
    let (first, plan, now) = (reading.first(), &play.plan, logs[0].until);
    let notice = play.profile.work.time_to_notice().max(4 * play.profile.work.pace);
    let has_lasted = |since: Option<Micros>, time| since.is_some_and(|since| now > since + time);
    let last_step = first.judgement.steps.last().map(|step| step.at);
    let is_done = play.profile.service_time.is_some()
        && match first.leases(play.lock).nth(plan.skip) {
            Some(lease) => lease.let_go.is_some(),
            None => {
                reading.lock.is_opaque && has_lasted(last_step.max(reading.resumed()), 2 * notice)
            }
        };
    let has_ended =
        (is_done || first.exit().is_some()) && has_lasted(last_step, 2 * play.profile.work.pace);
    if plan.has(Fault::Linger) && plan.has(Fault::Amnesia) {
        return (reading.takeover().is_some() && last_step.is_some())
            || has_lasted(reading.attempt(), reading.lead() + notice + SECOND);
    }
    let harms = reading.harms();
    // An intrusion is followed by an overlap only if the work goes on.
    let is_shown = harms
        .iter()
        .any(|harm| has_lasted(Some(harm.at), 100 * MS) || reading.encounter.overlap.is_some());
    if is_shown || reading.encounter.has_wiped {
        return true;
    }
    if plan.has(Fault::Linger) {
        let listens = reading.lock.is_opaque || Waiter::is_worth_watching(play);
        let listening = if listens { reading.lead() + notice } else { 0 };
        // In a queue, the first copy may go on to the job of the second.
        let may_be_queue = reading.lock.is_opaque
            && play.profile.service_time.is_some()
            && !reading.lock.is_kept();
        let listening = listening
            + if may_be_queue { reading.lock.longest(|job| job.length) + notice } else { 0 };
        let attempt = reading.attempt();
        return has_lasted(attempt, listening + 50 * MS)
            || attempt.is_none() && reading.others()[0].exit().is_some()
            || (has_ended && reading.lock.is_confirmed);
    }
    if let Some(time) =
        play.profile.service_time.filter(|_| reading.lock.is_opaque && plan.steps.is_empty())
    {
        // The second copy may only have been waiting for its next tick.
        return has_lasted(reading.attempt(), time);
    }
    if plan.has(Fault::Kill) {
        return reading.others().iter().any(|other| other.leases(play.lock).next().is_some())
            || has_lasted(reading.takeover(), notice);
    }
    if plan.has(Fault::Pause) {
        return reading.resumed().is_some_and(|at| has_ended || has_lasted(Some(at), notice));
    }
    if plan.has(Fault::Blackout) {
        return has_ended || has_lasted(reading.resumed(), RECONNECTION + notice);
    }
    let fault_of_other = reading.others().iter().find_map(|other| other.log.fired(0));
    if let Some((at, _)) = fault_of_other.filter(|_| plan.others == 1) {
        return has_lasted(Some(at), reading.lead() + notice + SECOND);
    }
    if plan.others == 1 && !plan.has(Fault::Partition) {
        return has_ended && reading.attempt().is_some();
    }
    has_lasted(reading.takeover(), notice + SECOND / 2)
}
