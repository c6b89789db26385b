//! Whether the faults of a run have created the situation that they aim at.

use super::hang_up::{HangUp, hang_up, timed_out_early};
use super::slow_reply::shorter_delay;
use super::void::Void;
use super::{held_renewal, stalls};
use crate::analysis::Run;
use crate::analysis::activity::Activity;
use crate::guesses::thresholds::PAUSE_SETTLING;
use crate::log::{Effect, End, Event, Events, Log};
use crate::profile::Apart;
use crate::results::Outcome;
use crate::{Fault, Role, Step};

/// Why a run with faults does not count, or `Ok(None)` if it has hit: it has come to the situation that its plan aims
/// at, on a machine that kept up. A [`Void`] may be bad luck, which another run can avoid. An error says what in the
/// program keeps the faults from hitting, such as copies that flush each other's keys. It becomes the outcome of the
/// hazards if no run hits.
pub(super) fn missed_faults(run: &Run<'_>) -> Result<Option<Void>, Outcome> {
    if run.contention.has_wiped {
        return Err(Outcome::without_copies(Apart::Wipes));
    }
    // Stalls are looked at first, because one can delay a pause for so long that the program seems to escape it.
    let is_about_work = !run.play.tests_only_recovery() || escaped_pause(run.log).is_some();
    let unclear_work = stalls::unclear_late_work(run).filter(|_| is_about_work);
    if unclear_work == Some(Void::Stalled) {
        return Ok(unclear_work);
    }
    if let Some(not_checked) = escaped_pause(run.log) {
        return Err(not_checked);
    }
    let miss = match run.alone() {
        Some(copy) => miss_with_one_copy(run, copy)?,
        None => miss_with_several_copies(run)?,
    };
    let borderline_work = stalls::has_borderline_late_work(run).then_some(Void::UnclearTimes);
    Ok(miss.or(unclear_work).or(borderline_work))
}

/// Why a run with several copies has not hit, in the form of [`missed_faults`]. That no overlap shows is evidence only
/// if stalls cannot have hidden one, all faults have happened, the copies have competed for the lock, and the scheduler
/// has ended the run, rather than `--timeout` or the user.
fn miss_with_several_copies(run: &Run<'_>) -> Result<Option<Void>, Outcome> {
    if stalls::may_hide_overlap(run) {
        return Ok(Some(Void::Stalled));
    }
    let have_faults_happened = (0..run.play.plan.steps.len()).all(|it| run.log.fired(it).is_some());
    let has_had_time = matches!(run.log.end, End::CutOff | End::Decided);
    let is_hit = have_faults_happened && super::two_holders::reach(run)? && has_had_time;
    Ok((!is_hit).then_some(Void::NotReached))
}

/// Why a run with one copy has not hit, in the form of [`missed_faults`]. Each fault must have had its effect, and the
/// program must have had time to react. Even then the run proves nothing if the work stood still only because its
/// writes were queued behind an unanswered request on the lock, or if heavy stalls may have cost the lease.
fn miss_with_one_copy(run: &Run<'_>, copy: &Activity<'_>) -> Result<Option<Void>, Outcome> {
    if hang_up(run, copy) == Some(HangUp::Early) {
        return Err(timed_out_early());
    }
    if has_ended_before_renewal(run) {
        let reason = "the job ended before its renewer woke up";
        return Err(Outcome::not_checked(reason, "let a job last until its second renewal"));
    }
    let log = run.log;
    let has_had_time = log.end.is_complete() || log.end == End::Decided;
    let mut faults = 0..run.play.plan.steps.len();
    Ok(if !has_had_time || !faults.all(|index| has_fault_hit(run, copy, index)) {
        Some(Void::NotReached)
    } else if log.time_of(|event| matches!(event, Event::WriteBlocked)).is_some() {
        Some(Void::BlockedWork)
    } else if stalls::is_timed_by_lease(run)
        && stalls::may_have_cost_lease(run, run.lock, log.until)
    {
        Some(Void::Stalled)
    } else {
        None
    })
}

/// Whether the plan has stopped the program so that a renewal becomes due, but the job has ended without sending one.
/// That happens if the renewer sets its timer only after the step at which the job was stopped. The fault at the
/// renewal then has nothing to meet.
fn has_ended_before_renewal(run: &Run<'_>) -> bool {
    let [stall, next, ..] = run.play.plan.steps[..] else { return false };
    let is_renewal_provoked = stall.fault == Fault::Stall && next.role == Role::Renew;
    let has_missed_renewal = run.log.fired(0).is_some() && run.log.fired(1).is_none();
    is_renewal_provoked && has_missed_renewal && run.log.end.has_command_ended()
}

/// The outcome "not checked", if the first copy has sent or printed something while we had stopped its processes.
/// SIGSTOP does not reach a program that runs in a container or a build daemon, so such a run says nothing about a
/// pause. What comes just after the signal was already on its way, and is ignored.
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

/// Whether the fault with this index in the plan has had the effect that it is played for. Most faults only need to
/// happen. But a lost reply, for example, tests nothing if the attempt was denied anyway.
fn has_fault_hit(run: &Run<'_>, copy: &Activity<'_>, index: usize) -> bool {
    let step = run.play.plan.steps[index];
    match (step.fault, step.role) {
        (Fault::Hold, _) => held_renewal::has_met_release(run, copy, index),
        _ if run.log.fired(index).is_none() => may_never_come(&run.play.plan.steps[..=index]),
        (Fault::LongHold, _) => held_renewal::was_last_renewal(run),
        (Fault::JustInTime, _) if shorter_delay(run).is_some() => false,
        // An attempt must have found the rival's key, and not simply have joined its holders, as with a read lock.
        (Fault::Steal, Role::Acquire) => copy.attempts().any(|attempt| {
            attempt.follows_rival
                && attempt.request.before.is_some()
                && attempt.request.effect() != Effect::Added
        }),
        // These faults are to strike a grant.
        (
            Fault::ReplyLoss
            | Fault::ReplyDelay
            | Fault::SlowReply
            | Fault::JustInTime
            | Fault::Kill,
            Role::Acquire,
        ) if index == 0 => {
            let mut requests = run.log.requests();
            requests.any(|(_, it)| it.fault == Some(step.fault) && it.effect() == Effect::Added)
        }
        _ => true,
    }
}

/// Whether the last of these steps waits for a request that a correct program need not send after the fault before it.
/// If it sends no clean-up after a failed try, for example, then it has none that could be late.
fn may_never_come(steps: &[Step]) -> bool {
    let [.., earlier, step] = steps else { return false };
    let is_follow_up = match (step.fault, step.role) {
        (Fault::Late | Fault::ReplyDelay, Role::Cleanup | Role::Release)
        | (Fault::Steal, Role::Cleanup | Role::Other) => true,
        // The retry of the call that has failed.
        (Fault::JustInTime, role) => role == earlier.role,
        // A client may stop after a slow reply, since little of its lease is left.
        (Fault::Partition, Role::Renew) => earlier.fault == Fault::JustInTime,
        _ => false,
    };
    let repeats = step.number.is_none() && (step.fault, step.role) == (earlier.fault, earlier.role);
    is_follow_up || repeats
}

/// What a replay that has hit must add to "clean", if one of its faults has met no request. That a program without a
/// clean-up has none that could be late goes without saying.
pub(super) fn unplayed_fault(run: &Run<'_>) -> Option<String> {
    let steps = &run.play.plan.steps;
    let is_unplayed =
        |index: &usize| run.log.fired(*index).is_none() && may_never_come(&steps[..=*index]);
    let index = (0..steps.len())
        .find(is_unplayed)
        .filter(|it| !run.play.is_cell && steps[*it].role != Role::Cleanup)?;
    Some(format!("the program sent no request for `{}`", steps[index]))
}
