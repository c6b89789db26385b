//! Whether a run with a held renewal has put the program's stop to the test. The proxy holds the renewal so that it is
//! still under way when the work ends. Only then does the run show whether the release waits for it.

use crate::analysis::Run;
use crate::analysis::activity::Activity;
use crate::guesses::thresholds::{BEAT, JOIN, LONGEST_TAIL, OUTPUT_LAG, STEPS};
use crate::log::{End, Event, Events, Log, Micros, Request};
use crate::profile::Lock;
use crate::profile::work::Work;
use crate::{Fault, Role};

/// Whether the renewal that this `step` of the plan holds back was held until the program wanted to release. It also
/// counts if the work stood still meanwhile, since no release can then overtake a renewal.
pub(super) fn has_met_release(run: &Run<'_>, copy: &Activity<'_>, step: usize) -> bool {
    was_killed_before_release(run.log, step)
        || held_renewals(run.log).any(|(ran_at, held)| {
            has_raced_with_release(run.lock, run.log, ran_at, held)
                || has_blocked_work(&run.profile.work, copy, ran_at, held)
        })
}

/// Each held renewal, with the time at which its server has finally run it.
fn held_renewals(log: &Log) -> impl Iterator<Item = (Micros, &Request)> {
    log.requests().filter(|(_, request)| request.fault == Some(Fault::Hold))
}

/// Whether a held renewal has never run, although the release was answered and the program has not failed. The proxy
/// lets the renewal run before that answer, so the client must have had the server close the renewal's connection, as
/// our own library does.
fn was_killed_before_release(log: &Log, step: usize) -> bool {
    let Some((held_at, key)) = log.fired(step) else { return false };
    let later = log.requests().filter(|(at, request)| *at >= held_at && request.key == *key);
    let mut later = later.map(|(_, request)| request);
    let has_failed = matches!(log.end, End::Exited(None | Some(1..)));
    let has_renewed = later.clone().any(|request| request.role() == Some(Role::Renew));
    let is_answered_release = |request: &Request| {
        request.role() == Some(Role::Release) && request.replied.is_some() && !request.is_abandoned
    };
    !has_failed && !has_renewed && later.any(is_answered_release)
}

/// Whether the work stood still while a renewal was held, and went on once that had run. The work itself then sends
/// the renewals, so its release cannot overtake one.
fn has_blocked_work(work: &Work, copy: &Activity<'_>, ran_at: Micros, held: &Request) -> bool {
    let was_held_long = work.gap > 0 && ran_at - held.arrived > work.time_to_notice();
    let next_step = copy.steps.iter().find(|step| step.at > held.arrived + OUTPUT_LAG);
    let right_afterwards = ran_at..ran_at + work.gap + OUTPUT_LAG;
    let has_gone_on =
        next_step.is_some_and(|step| right_afterwards.contains(&step.at) && step.lease.is_some());
    !held.is_abandoned && was_held_long && has_gone_on
}

/// Whether the program wanted to release while a renewal was held: its release has overtaken the renewal, or has waited
/// for it.
fn has_raced_with_release(lock: &Lock, log: &Log, ran_at: Micros, held: &Request) -> bool {
    let later = log.requests().map(|(_, request)| request).filter(|other| {
        let is_own = held.token.zip(other.token).is_none_or(|(one, other)| one == other);
        (other.node, &other.key) == (held.node, &held.key) && is_own && other.arrived > held.arrived
    });
    let arrivals = |role| {
        later.clone().filter(move |other| other.role() == Some(role)).map(|other| other.arrived)
    };
    let Some(release) = arrivals(Role::Release).min() else { return false };
    if release < ran_at && !held.is_abandoned {
        return true;
    }
    // A renewal just before the release repeats the held one, or is the last tick of its timer. An earlier one shows
    // that the job was not over yet.
    let has_renewed_again = arrivals(Role::Renew).any(|renewal| renewal < release - JOIN);
    let usual_tail =
        lock.longest(|lease| if lease.steps > 0 { lease.length - lease.last_step } else { 0 });
    let has_released_promptly = release <= ran_at + JOIN + usual_tail.min(LONGEST_TAIL);
    let has_outlasted_work = ran_at - held.arrived >= lock.longest(|lease| lease.quiet);
    !has_renewed_again && (has_released_promptly || has_outlasted_work)
}

/// Whether the client has given up on every held renewal before its work had ended. No renewal was then under way at
/// the release, so a missing join would not have shown.
pub(super) fn has_timed_out_early(run: &Run<'_>, copy: &Activity<'_>) -> bool {
    let Some((_, first_held)) = held_renewals(run.log).next() else { return false };
    let hang_ups = run.log.events().filter(|(_, event)| matches!(event, Event::GaveUp));
    let hang_ups = Vec::from_iter(hang_ups.map(|(at, _)| at));
    if hang_ups.is_empty() || held_renewals(run.log).any(|(_, held)| !held.is_abandoned) {
        return false;
    }
    // A client that cancels its renewer hangs up too. It does so only once, and usually without a complaint.
    let is_complaint = |(at, line)| at > first_held.arrived && !run.profile.is_usual(line);
    let may_be_cancellation =
        |hang_up| hang_up <= hang_ups[0] + BEAT && !run.log.lines().any(is_complaint);
    hang_ups.iter().all(|&hang_up| {
        // A hang-up that was noticed at the end of a stall may have come at any time during it.
        let is_time_unknown = run.log.has_stalled(0, hang_up - BEAT, hang_up);
        is_time_unknown || is_early(run, copy, hang_up, may_be_cancellation(hang_up))
    })
}

/// Whether a hang-up has come too early to say anything about the stop. A cancellation belongs to the stop if it comes
/// just as the work ends. A timeout must come clearly later, because only then has the release waited for it.
fn is_early(
    run: &Run<'_>,
    copy: &Activity<'_>,
    hang_up: Micros,
    may_be_cancellation: bool,
) -> bool {
    let releases = copy.requests.iter().filter(|request| request.role == Role::Release);
    let mut releases = releases.map(|release| release.request.arrived);
    let Some(release) = releases.find(|at| at + OUTPUT_LAG >= hang_up) else { return false };
    let has_released_much_later = hang_up + JOIN < release;
    match usual_end_of_work(run, copy, release) {
        _ if has_job_waited(run, copy, release) => false,
        _ if has_released_much_later => true,
        Some(end) if may_be_cancellation => hang_up + BEAT < end.min(release),
        Some(end) => hang_up < end + BEAT || is_job_cut_short(run, copy, release),
        None => false,
    }
}

/// When the work before a release has ended, if it took as long after its last step as it usually does.
fn usual_end_of_work(run: &Run<'_>, copy: &Activity<'_>, release: Micros) -> Option<Micros> {
    let whole_jobs = run.lock.leases().filter(|lease| lease.steps > 0 && !lease.is_cut_off);
    let usual_tail = whole_jobs.map(|lease| lease.length - lease.last_step).min()?;
    let last_step = copy.steps.iter().rfind(|step| step.at <= release)?;
    Some(last_step.at + usual_tail)
}

/// Whether the job before a release has done fewer steps than any undisturbed one, as if an error had ended it.
fn is_job_cut_short(run: &Run<'_>, copy: &Activity<'_>, release: Micros) -> bool {
    steps_of_job(copy, release).is_some_and(|steps| {
        run.lock.leases().all(|usual| steps < usual.steps && !usual.is_cut_off)
    })
}

/// Whether the job before a release has done far more steps than any undisturbed one. It has then kept working until
/// its renewer had ended, for example through a timeout and a retry, so its release does wait for the renewer.
fn has_job_waited(run: &Run<'_>, copy: &Activity<'_>, release: Micros) -> bool {
    steps_of_job(copy, release).is_some_and(|steps| {
        run.lock.leases().all(|usual| steps > 2 * usual.steps + STEPS && !usual.is_cut_off)
    })
}

/// How many steps the lease has covered under which the last step before a release was done.
fn steps_of_job(copy: &Activity<'_>, release: Micros) -> Option<usize> {
    let lease = copy.steps.iter().rfind(|step| step.at <= release)?.lease?;
    Some(copy.steps_of(lease).count())
}
