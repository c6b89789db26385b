//! What a busy machine does to a run. The runtime logs a *stall* whenever its own timer fires late. A run that the
//! machine may have decided is *spoilt*: it says nothing about the program, and is repeated. Four rules tell:
//!
//! 1. Heavy stalls are a fault that is not in the plan: [`may_have_cost_lease`], [`may_hide_overlap`].
//! 2. So are lighter stalls if the program reacts to them: [`has_upset_a_copy`], [`has_upset_undisturbed_run`].
//! 3. Late output changes the times of steps, but never their order or number. If the number of steps would convict
//!    the program and only their times do not, the times are not trusted: [`unclear_late_work`],
//!    [`has_borderline_late_work`].
//! 4. The plan's fault `stall`, which we cause on purpose, must end before the lease does: [`has_resumed_too_late`].
//!
//! The scheduler adds a fifth: time in which the machine has stalled is not time that the program has had.
//! `simulation/seeds.rs` tests these rules.

use std::collections::BTreeMap;

use super::void::Void;
use crate::analysis::Run;
use crate::analysis::activity::WorkDone;
use crate::guesses::thresholds::{
    ASSUMED_TTL, GRACE, HARMFUL_STALL, HARMLESS_STALL, OUTPUT_LAG, SHORTEST_OVERLAP,
};
use crate::log::{Entry, Event, Events, Log, Micros, Request, SECOND};
use crate::profile::Lock;
use crate::{Fault, Hazard};

/// Whether the machine has stalled heavily between two times: once for longer than the lock's TTL tolerates, again and
/// again, or enough to fire a timeout of the program.
pub(crate) fn has_heavy_stalls(log: &Log, lock: &Lock, from: Micros, until: Micros) -> bool {
    log.has_stalled(lock.tolerated_stall(), from, until)
        || keeps_stalling(log, from, until)
        || has_caused_timeout(log, from, until)
}

/// Whether the machine has stalled again right after its stalls within one second have added up to more than
/// [`HARMFUL_STALL`]. No time in the log can then be trusted: a loop without a pause looks like a backoff, for example,
/// and two copies seem to take turns.
fn keeps_stalling(log: &Log, from: Micros, until: Micros) -> bool {
    let mut starts = log.stalls().map(|(end, length)| end - length);
    starts.any(|start| {
        (from..=until).contains(&start)
            && stalled_in_second_before(log, from, start) > HARMFUL_STALL
    })
}

/// Whether stalls may be why several copies show no overlap. The start-up of the copies is left out, because it often
/// stalls the machine, and no copy has the lock by then.
///
/// The run without faults is the only one that can make `two_holders` clean, and one long stall may cover a whole job.
/// Runs with faults last for a TTL or more, so a single stall counts only where it can hide their result.
pub(super) fn may_hide_overlap(run: &Run<'_>) -> bool {
    let Run { log, lock, play, .. } = run;
    let admitted = run.first().admission().unwrap_or(0);
    let is_too_busy = if play.plan.steps.is_empty() {
        has_heavy_stalls(log, lock, admitted, log.until)
    } else {
        keeps_stalling(log, admitted, log.until)
            || has_delayed_a_fault(run)
            || has_stalled_in_work_without_lease(run)
    };
    run.overlaps.first.is_none() && (is_too_busy || has_upset_a_copy(run, admitted))
}

/// Whether a fault has come right after a heavy stall, while the holder worked. Too little of its job may then be left.
fn has_delayed_a_fault(run: &Run<'_>) -> bool {
    let Some(began) = run.first().steps.first().map(|step| step.at) else { return false };
    run.log.faults().any(|(at, ..)| {
        at >= began && run.log.has_stalled(run.lock.tolerated_stall(), at - OUTPUT_LAG, at)
    })
}

/// Whether the machine has stalled while a copy did steps without a known lease. The steps are then read together, or
/// with a gap, so their times no longer show an overlap with another copy.
fn has_stalled_in_work_without_lease(run: &Run<'_>) -> bool {
    // If leases are unknown, all steps of a correct program lack one.
    let limit = if run.knows_leases() { HARMLESS_STALL } else { run.lock.tolerated_stall() };
    run.copies.iter().any(|copy| {
        let times = || copy.steps.iter().filter(|it| it.lease.is_none()).map(|it| it.at);
        let span = times().next().zip(times().next_back());
        span.is_some_and(|(first, last)| run.log.has_stalled(limit, first - OUTPUT_LAG, last))
    })
}

/// Whether heavy stalls may have cost a lease that mattered `until` this time. With several copies, the stalls within
/// one TTL before that time count. With a single copy, they count from one TTL before the first fault, because the
/// lease that this fault has met matters too. Without a fault, they count for two TTLs.
pub(super) fn may_have_cost_lease(run: &Run<'_>, lock: &Lock, until: Micros) -> bool {
    let from = if run.alone().is_some() {
        let ttl = lock.ttl.unwrap_or(0);
        let first_fault = run.log.fired(0).map_or(until - ttl, |(at, _)| at);
        first_fault - ttl
    } else {
        until - lock.ttl.unwrap_or(ASSUMED_TTL)
    };
    has_heavy_stalls(run.log, lock, from, until) || has_resumed_too_late(run, until)
}

/// Whether a lease has expired, `until` this time, during a `stall` or `short_stall` of the plan. Those must end before
/// the lease does, and with a short TTL a slight delay of ours uses up their margin. The program has then met a pause.
fn has_resumed_too_late(run: &Run<'_>, until: Micros) -> bool {
    let copy = run.first();
    let mut stall = None;
    copy.log.events().any(|(at, event)| {
        if let Event::Fault { fault: Fault::Stall | Fault::ShortStall, key, .. } = event {
            stall = Some((at, key));
        }
        stall.take_if(|_| matches!(event, Event::Resumed)).is_some_and(|(began, key)| {
            let lease = copy.ledger.leases.iter().rfind(|it| it.key == *key && it.from <= began);
            lease.is_some_and(|it| !it.has_expired(began) && it.has_expired(at.min(until)))
        })
    })
}

/// Whether heavy stalls spoil a run although it shows no violation. Faults against a single copy are timed by its
/// lease, so a stall shifts them. In other runs, a stall only discredits the violations that follow it. A program
/// must recover from stalls as from any other fault.
pub(super) fn is_timed_by_lease(run: &Run<'_>) -> bool {
    run.alone().is_some() && !run.play.plan.steps.is_empty() && !run.play.tests_only_recovery()
}

/// Whether the machine, and not the program, may be why the faults of a run have not hit.
pub(super) fn may_explain_miss(run: &Run<'_>) -> bool {
    let Run { log, lock, play, .. } = run;
    let Some((first_request, _)) = log.requests().next() else { return false };
    play.plan.schedule.is_none() && has_heavy_stalls(log, lock, first_request, log.until)
}

/// Whether a copy has failed, or has printed something new, right after stalls. Those may have fired its timeouts,
/// and a copy that has stopped working shows no overlap. A copy that was just denied the lock has another reason.
fn has_upset_a_copy(run: &Run<'_>, admitted: Micros) -> bool {
    let Run { log, profile, .. } = run;
    let mut was_denied = vec![false; log.copy_count()];
    log.entries.iter().any(|Entry { at, copy, event }| {
        was_denied[*copy] = event.request().map_or(was_denied[*copy], Request::is_denied);
        let has_failed = matches!(event, Event::Exited(Some(1..)));
        let has_news = || event.line().is_some_and(|line| !profile.is_usual(line));
        !was_denied[*copy] && (has_failed || has_news()) && follows_stalls(log, admitted, *at)
    })
}

/// Whether stalls have made the program time out or fail in a run without faults. The run then shows how it fails, and
/// not how it usually works. A failure before the first request has other reasons, such as a port that is in use.
pub(crate) fn has_upset_undisturbed_run(log: &Log) -> bool {
    let Some((first_request, _)) = log.requests().next() else { return false };
    let shutdown = log.cut();
    let failure = log.time_of(|event| matches!(event, Event::Exited(Some(1..))));
    let has_failed = failure
        .is_some_and(|at| (first_request..=shutdown).contains(&at) && follows_stalls(log, 0, at));
    has_failed || has_caused_timeout(log, 0, shutdown)
}

/// Whether the program has hung up right after stalls, on a request that has met no fault.
fn has_caused_timeout(log: &Log, from: Micros, until: Micros) -> bool {
    log.requests().any(|(at, request)| {
        let has_timed_out = request.is_abandoned && request.fault.is_none();
        has_timed_out && (from..=until).contains(&at) && follows_stalls(log, 0, at)
    })
}

/// Whether the stalls just before an event add up to enough to fire a timeout. The event may be logged a little
/// before the stall that it follows.
fn follows_stalls(log: &Log, not_before: Micros, event: Micros) -> bool {
    stalled_in_second_before(log, not_before, event + OUTPUT_LAG) > HARMLESS_STALL
}

fn stalled_in_second_before(log: &Log, not_before: Micros, until: Micros) -> Micros {
    log.stalled_between((until - SECOND).max(not_before), until)
}

/// Why a run with a pause does not count, if the paused copy has done enough late steps for a finding, and there is
/// none.
///
/// Take a job that checks its lease before every fourth step, so that three steps are late. One of them may slip in
/// before the pause takes effect, or two may be read together, or the successor may end its job during a stall.
pub(super) fn unclear_late_work(run: &Run<'_>) -> Option<Void> {
    let first = run.first();
    let is_pause = |entry: &Entry| matches!(entry.event, Event::Fault { fault: Fault::Pause, .. });
    let (pause, &Entry { at: due, .. }) = first.log.entries().find(|(_, it)| is_pause(it))?;
    let has_finding = run.overlaps.first.is_some() || !first.unprotected.is_empty();
    if has_finding || !would_convict_at_usual_pace(run, most_late_steps_of_a_kind(run, pause)) {
        return None;
    }
    if run.log.has_stalled(0, due - OUTPUT_LAG, run.log.until) {
        return Some(Void::Stalled);
    }
    // Where leases are unknown, or lines go on after each release, a correct program has such steps in every run.
    let are_steps_surely_late = run.knows_leases() && !run.profile.work.trails;
    are_steps_surely_late.then_some(Void::UnclearTimes)
}

/// Whether a run that looks for late work has seen some, and only the lag of the output may have kept it from counting.
/// Five steps that are 100 ms apart last just longer than [`GRACE`], but not if the first is read a millisecond late.
pub(super) fn has_borderline_late_work(run: &Run<'_>) -> bool {
    let is_wanted = run.play.wanted.iter().any(|it| Hazard::WORK_AFTER_LOSS.contains(it));
    is_wanted && run.alone().is_some_and(|it| it.has_borderline_lapse && it.unprotected.is_empty())
}

/// Counts the steps of the first copy that follow the log's entry `pause`, unless a new lease covers them, and returns
/// the count of the most frequent kind.
fn most_late_steps_of_a_kind(run: &Run<'_>, pause: usize) -> usize {
    let first = run.first();
    let resumed = first.resumption().unwrap_or(run.log.until);
    let is_late = |step: &&WorkDone<'_>| {
        // The user's expression for work may also match the lines of a stack trace.
        let is_usual = step.event.line().is_none_or(|line| run.profile.is_usual(line));
        step.entry > pause && (step.at < resumed || step.lease.is_none()) && is_usual
    };
    let mut counts = BTreeMap::new();
    for step in first.steps.iter().filter(is_late) {
        *counts.entry(&step.work.kind).or_insert(0) += 1;
    }
    counts.into_values().max().unwrap_or(0)
}

fn would_convict_at_usual_pace(run: &Run<'_>, late_steps: usize) -> bool {
    let work = &run.profile.work;
    let needed_time = if run.alone().is_some() { GRACE } else { SHORTEST_OVERLAP };
    late_steps >= work.steps_to_notice() && (late_steps as Micros - 1) * work.gap > needed_time
}
