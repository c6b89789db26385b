//! Whether the faults of a run have created the situation that they aim at.

use super::void::Void;
use crate::analysis::Run;
use crate::analysis::activity::Activity;
use crate::inference::thresholds::{
    ASSUMED_TTL, HARMLESS_STALL, JOIN, LONGEST_TAIL, OUTPUT_LAG, PAUSE_SETTLING,
};
use crate::log::{Effect, End, Entry, Event, Events, Log, Micros, Request, SECOND};
use crate::profile::{Apart, Lock};
use crate::verdict::Outcome;
use crate::work::Work;
use crate::{Fault, Role};

/// An error says what in the program has kept them from hitting.
pub(super) fn missed_faults(run: &Run<'_>) -> Result<Option<Void>, Outcome> {
    let (log, steps) = (run.log, &run.play.plan.steps);
    if run.contention.has_wiped {
        return Err(Outcome::without_copies(Apart::Wipes));
    }
    if has_stall_delayed_pause(run) {
        return Ok(Some(Void::Stalled));
    }
    if let Some(obstacle) = escaped_pause(log) {
        return Err(obstacle);
    }
    let Some(copy) = run.alone() else {
        if have_stalls_upset_a_copy(run) || may_stall_hide_overlap(run) {
            return Ok(Some(Void::Stalled));
        }
        let is_hit = (0..steps.len()).all(|index| log.fired(index).is_some())
            && super::two_holders::reach(run)?
            && matches!(log.end, End::CutOff | End::Decided);
        return Ok((!is_hit).then_some(Void::NotReached));
    };
    let has_had_time = log.end.is_complete() || log.end == End::Decided;
    Ok(if !has_had_time || !(0..steps.len()).all(|index| has_step_hit(run, copy, index)) {
        Some(Void::NotReached)
    } else if log.time_of(|event| matches!(event, Event::WriteBlocked)).is_some() {
        Some(Void::BlockedWork)
    } else if is_spoilt_by_any_stall(run) && has_stalled(run, run.lock, log.until) {
        Some(Void::Stalled)
    } else {
        None
    })
}

/// Whether the first copy has done another step while a stall kept its pause from beginning. That step is then
/// missing after the pause, where it would have been late.
fn has_stall_delayed_pause(run: &Run<'_>) -> bool {
    let first = run.first();
    let is_pause = |entry: &Entry| matches!(entry.event, Event::Fault { fault: Fault::Pause, .. });
    let Some((pause, &Entry { at: due, .. })) = first.log.entries().find(|(_, it)| is_pause(it))
    else {
        return false;
    };
    let until = first.resumption().unwrap_or(run.log.until);
    // Lines that were read together have almost the same time, so only their order tells.
    let slipped = first.steps.iter().find(|step| step.entry > pause && step.at < until);
    run.overlaps.first.is_none()
        && slipped.is_some_and(|step| run.log.has_stalled(0, due - OUTPUT_LAG, step.at))
}

/// Whether the first copy has done enough late steps for an overlap, but during a stall. Their times are then those
/// at which they were read, and do not show it.
fn may_stall_hide_overlap(run: &Run<'_>) -> bool {
    let first = run.first();
    let Some(resumed) = first.resumption() else { return false };
    let mut late = first.steps.iter().filter(|step| step.at >= resumed && step.lease.is_none());
    let last = late.nth(run.profile.work.steps_to_notice() - 1);
    run.overlaps.first.is_none()
        && last.is_some_and(|step| {
            run.log.has_stalled(
                0,
                resumed,
                step.at.min(resumed + run.profile.work.time_to_notice()),
            )
        })
}

/// Whether a copy has failed, or printed something new, right after stalls that add up to more than is harmless. They
/// may have fired its timeouts, and a copy that has stopped working shows no overlap. A denial explains that too.
fn have_stalls_upset_a_copy(run: &Run<'_>) -> bool {
    let Run { log, profile, .. } = run;
    let since = run.first().admission().unwrap_or(0);
    let stalls = Vec::from_iter(log.stalls().filter(|(at, _)| *at > since));
    let mut is_denied = vec![false; log.copy_count()];
    let is_upset = |Entry { at: now, copy, event }: &Entry| {
        is_denied[*copy] = event.request().map_or(is_denied[*copy], Request::is_denied);
        let recent = stalls.iter().filter(|(at, _)| (now - SECOND..now + OUTPUT_LAG).contains(at));
        !is_denied[*copy]
            && recent.map(|(_, time)| time).sum::<Micros>() > HARMLESS_STALL
            && (matches!(event, Event::Exited(Some(1..)))
                || event.line().is_some_and(|line| !profile.is_usual(line)))
    };
    run.overlaps.first.is_none() && log.entries.iter().any(is_upset)
}

/// Faults against one copy are timed by its lease. In other runs, a stall matters only if something follows it.
pub(super) fn is_spoilt_by_any_stall(run: &Run<'_>) -> bool {
    run.alone().is_some() && !run.play.plan.steps.is_empty()
}

/// Whether a stall of the machine may have cost a lease that mattered `until` this time.
pub(super) fn has_stalled(run: &Run<'_>, lock: &Lock, until: Micros) -> bool {
    let from = if run.alone().is_some() {
        let ttl = lock.ttl.unwrap_or(0);
        run.log.fired(0).map_or(until - ttl, |(fault, _)| fault) - ttl
    } else {
        until - lock.ttl.unwrap_or(ASSUMED_TTL)
    };
    run.log.has_stalled(lock.tolerated_stall(), from, until)
}

/// Whether the machine, and not the program, may be why the faults of a run have not hit.
pub(super) fn may_stall_explain_miss(run: &Run<'_>) -> bool {
    let Run { log, lock, play, .. } = run;
    let first_request = log.requests().next();
    play.plan.schedule.is_none()
        && first_request
            .is_some_and(|(at, _)| log.has_stalled(lock.tolerated_stall(), at, log.until))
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
        (Fault::Hold, _) if has_killed_renewal(log, index) => true,
        (Fault::Hold, _) => met.any(|(at, held)| {
            has_raced(run.lock, log, at, held) || has_held_work(&run.profile.work, copy, at, held)
        }),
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

/// Whether a held renewal has never run, although its release was answered. The proxy lets it run before that
/// answer, so the client has had the server close its connection, as our own library does.
fn has_killed_renewal(log: &Log, step: usize) -> bool {
    let Some((since, key)) = log.fired(step) else { return false };
    let later = log.requests().filter(|(at, request)| *at >= since && request.key == *key);
    let mut later = later.map(|(_, request)| request);
    !matches!(log.end, End::Exited(None | Some(1..)))
        && later.clone().all(|request| request.role() != Some(Role::Renew))
        && later.any(|request| {
            request.role() == Some(Role::Release)
                && request.replied.is_some()
                && !request.is_abandoned
        })
}

/// Whether the work stood still while a renewal was held, and went on when that ran `at` this time. Then the
/// work itself renews, so its release cannot overtake a renewal.
fn has_held_work(work: &Work, copy: &Activity<'_>, at: Micros, held: &Request) -> bool {
    let next = copy.steps.iter().find(|step| step.at > held.arrived + OUTPUT_LAG);
    !held.is_abandoned
        && work.gap > 0
        && at - held.arrived > work.time_to_notice()
        && next.is_some_and(|step| {
            (at..at + work.gap + OUTPUT_LAG).contains(&step.at) && step.lease.is_some()
        })
}

/// Whether the program wanted to release while a renewal was held, which ran `at` this time.
fn has_raced(lock: &Lock, log: &Log, at: Micros, held: &Request) -> bool {
    let later = log.requests().map(|(_, request)| request).filter(|other| {
        let is_own = held.token.zip(other.token).is_none_or(|(one, other)| one == other);
        (other.node, &other.key) == (held.node, &held.key) && is_own && other.arrived > held.arrived
    });
    let arrivals = |role| {
        later.clone().filter(move |other| other.role() == Some(role)).map(|other| other.arrived)
    };
    let Some(release) = arrivals(Role::Release).min() else { return false };
    // A renewal just before the release repeats the held one, or is the last tick of its timer.
    let went_on = arrivals(Role::Renew).any(|renewal| renewal < release - JOIN);
    let tail =
        lock.longest(|lease| if lease.steps > 0 { lease.length - lease.last_step } else { 0 });
    let was_waiting = release <= at + JOIN + tail.min(LONGEST_TAIL);
    let has_outlasted_work = at - held.arrived >= lock.longest(|lease| lease.quiet);
    release < at && !held.is_abandoned || !went_on && (was_waiting || has_outlasted_work)
}
