//! Whether a run with a held renewal has put the program's stop to the test. The proxy holds the renewal so that it is
//! still under way when the work ends. Only then does the run show whether the release waits for it.

use crate::analysis::Run;
use crate::analysis::activity::Activity;
use crate::guesses::thresholds::{JOIN, LONGEST_TAIL, OUTPUT_LAG};
use crate::log::{End, Events, Log, Micros, Request};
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

/// Whether the job has ended while [`Fault::LongHold`] held its renewal. It has not if it was still renewed a whole
/// interval afterwards.
pub(super) fn was_last_renewal(run: &Run<'_>) -> bool {
    let mut held = run.log.requests().filter(|(_, request)| request.fault == Some(Fault::LongHold));
    let Some((ran_at, held)) = held.next_back() else { return true };
    let next_turn = ran_at + run.lock.interval.unwrap_or(0) + JOIN;
    let mut of_job = later_requests(run.log, held)
        .take_while(|it| !matches!(it.role(), Some(Role::Acquire | Role::Release)));
    !of_job.any(|it| it.role() == Some(Role::Renew) && it.arrived > next_turn)
}

/// Each held renewal, with the time at which its server has finally run it.
pub(super) fn held_renewals(log: &Log) -> impl Iterator<Item = (Micros, &Request)> {
    log.requests().filter(|(_, request)| request.fault == Some(Fault::Hold))
}

/// The requests of the same holder on the same key that have arrived after a held renewal, at any server.
pub(super) fn later_requests<'a>(
    log: &'a Log,
    held: &'a Request,
) -> impl Iterator<Item = &'a Request> + Clone {
    log.requests().map(|(_, request)| request).filter(|other| {
        let is_own = held.token.zip(other.token).is_none_or(|(one, other)| one == other);
        other.key == held.key && is_own && other.arrived > held.arrived
    })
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
    let later = later_requests(log, held).filter(|other| other.node == held.node);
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
