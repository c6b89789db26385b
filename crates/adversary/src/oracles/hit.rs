//! Whether the faults of a run have created the situation that they aim at.

use super::void::Void;
use super::{held_renewal, stalls};
use crate::analysis::Run;
use crate::analysis::activity::Activity;
use crate::guesses::thresholds::PAUSE_SETTLING;
use crate::log::{Effect, End, Event, Events, Log};
use crate::profile::Apart;
use crate::results::Outcome;
use crate::{Fault, Role};

/// An error says what in the program has kept them from hitting.
pub(super) fn missed_faults(run: &Run<'_>) -> Result<Option<Void>, Outcome> {
    let (log, steps) = (run.log, &run.play.plan.steps);
    if run.contention.has_wiped {
        return Err(Outcome::without_copies(Apart::Wipes));
    }
    // A stall can delay a pause for so long that the program seems to escape it.
    let unclear_work = stalls::unclear_late_work(run);
    if unclear_work == Some(Void::Stalled) {
        return Ok(unclear_work);
    }
    if let Some(obstacle) = escaped_pause(log) {
        return Err(obstacle);
    }
    let Some(copy) = run.alone() else {
        if stalls::may_hide_overlap(run) {
            return Ok(Some(Void::Stalled));
        }
        let is_hit = (0..steps.len()).all(|index| log.fired(index).is_some())
            && super::two_holders::reach(run)?
            && matches!(log.end, End::CutOff | End::Decided);
        return Ok(if is_hit { unclear_work } else { Some(Void::NotReached) });
    };
    if held_renewal::has_timed_out_early(run, copy) {
        let reason = "the delayed renewal timed out before the work ended";
        let hint = "give the program's requests a longer timeout in the test";
        return Err(Outcome { is_out_of_reach: true, ..Outcome::not_checked(reason, hint) });
    }
    if has_ended_before_renewal(run) {
        let reason = "the job ended before its renewer woke up";
        return Err(Outcome::not_checked(reason, "let a job last until its second renewal"));
    }
    let has_had_time = log.end.is_complete() || log.end == End::Decided;
    Ok(if !has_had_time || !(0..steps.len()).all(|index| has_step_hit(run, copy, index)) {
        Some(Void::NotReached)
    } else if log.time_of(|event| matches!(event, Event::WriteBlocked)).is_some() {
        Some(Void::BlockedWork)
    } else if stalls::is_timed_by_lease(run)
        && stalls::may_have_cost_lease(run, run.lock, log.until)
    {
        Some(Void::Stalled)
    } else {
        unclear_work
    })
}

/// Whether a stall was to make a renewal due, and the job has ended without one. That happens if the renewer sets its
/// timer only after the step at which the job was stalled.
fn has_ended_before_renewal(run: &Run<'_>) -> bool {
    let [stall, next] = run.play.plan.steps[..] else { return false };
    let is_renewal_provoked = stall.fault == Fault::Stall && next.role == Role::Renew;
    let has_missed_renewal = run.log.fired(0).is_some() && run.log.fired(1).is_none();
    is_renewal_provoked && has_missed_renewal && run.log.end.has_command_ended()
}

/// Why a run proves nothing, if the first copy has gone on during its pause.
pub(crate) fn escaped_pause(log: &Log) -> Option<Outcome> {
    let first = log.of_copy(0);
    let (from, ..) = first.faults().find(|(_, fault, _)| fault.pauses())?;
    let resumed = first.time_of(|event| matches!(event, Event::Resumed));
    let pause = from + PAUSE_SETTLING..resumed.unwrap_or(log.until);
    first.events().find(|(at, event)| match event.request() {
        Some(request) => pause.contains(&request.arrived),
        None => pause.contains(at) && matches!(event, Event::Line(_) | Event::Write { .. }),
    })?;
    let reason = "the program went on while its processes were stopped";
    Some(Outcome::not_checked(reason, "run it directly, not in a container or a build daemon"))
}

fn has_step_hit(run: &Run<'_>, copy: &Activity<'_>, index: usize) -> bool {
    let (log, step) = (run.log, run.play.plan.steps[index]);
    let mut met = log.requests().filter(|(_, request)| request.fault == Some(step.fault));
    match (step.fault, step.role) {
        (Fault::Hold, _) => held_renewal::has_met_release(run, copy, index),
        // A program that sends no clean-up has none that could be late.
        (Fault::Late, Role::Cleanup) if index > 0 => true,
        (Fault::Steal, Role::Acquire) => copy.attempts().any(|ran| {
            ran.follows_rival
                && ran.request.before.is_some()
                && ran.request.effect() != Effect::Added
        }),
        (Fault::ReplyLoss | Fault::ReplyDelay | Fault::SlowReply | Fault::Kill, Role::Acquire)
            if index == 0 =>
        {
            met.any(|(_, request)| request.effect() == Effect::Added)
        }
        _ => log.fired(index).is_some(),
    }
}
