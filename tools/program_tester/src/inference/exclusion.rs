//! What a run of two copies shows about a lock: whether it keeps the second out.

use std::collections::BTreeSet;

use super::service::first_job;
use super::waiter::Waiter;
use super::with_roles;
use crate::Role;
use crate::analysis::Run;
use crate::guesses::thresholds::LATE_START;
use crate::log::{Event, Events, Hint, Log, Micros};
use crate::profile::play::Play;
use crate::profile::{Apart, Exclusion, Profile};

/// Reads a run in which the first copy has kept the lock until the second had tried to get it.
pub(crate) fn exclusion(play: &Play, log: &Log) -> (Exclusion, Waiter) {
    let run = Run::new(play, log);
    let apart = |reason| (Exclusion::Apart(reason), Waiter::default());
    let Some(attempt) = run.attempt() else {
        let failure = log.time_of(|event| matches!(event, Event::Exited(code) if *code != Some(0)));
        return apart(if failure.is_some() { Apart::Fails } else { Apart::NoAttempt });
    };
    if run.contention.has_wiped {
        apart(Apart::Wipes)
    } else if has_waited(&run, attempt) {
        (Exclusion::Excluded, Waiter::new(&run, attempt))
    } else if run.own_keys().is_some() {
        (Exclusion::OwnKeys, Waiter::default())
    } else if !run.contention.shared.is_empty() {
        apart(Apart::SharedLock)
    } else {
        apart(Apart::NoWaiting)
    }
}

/// A denial shows that the second copy has waited. Where none can be seen, the time of its work must.
fn has_waited(run: &Run<'_>, attempt: Micros) -> bool {
    if !run.lock.is_opaque {
        return run.contention.contended.iter().any(|(lock, _)| *lock == run.play.lock);
    }
    let steps: Vec<Micros> = run.first().steps.iter().map(|step| step.at).collect();
    let last_step = first_job(run.profile, &steps).last().copied().unwrap_or(0);
    last_step > attempt + run.profile.time_to_work(run.lock)
        && run.takeover().is_none_or(|step| step > last_step)
}

/// Whether the second copy has worked as soon as it had the key, and the first has worked too.
pub(crate) fn works_once_free(play: &Play, log: &Log) -> bool {
    let run = Run::new(play, log);
    let grant = run.others().iter().find_map(|other| other.leases(play.lock).next());
    let delay = grant.zip(run.takeover()).map(|(lease, step)| step - lease.from);
    !run.first().steps.is_empty()
        && delay.is_some_and(|delay| delay <= run.profile.time_to_work(run.lock) + LATE_START)
}

/// Whether another copy has got the lock under test.
pub(crate) fn has_passed_on(play: &Play, log: &Log) -> bool {
    let run = Run::new(play, log);
    let mut leases = run.others().iter().flat_map(|other| other.leases(play.lock));
    !run.contention.has_wiped
        && run.contention.shared.is_empty()
        && leases.any(|lease| run.first().tried_keys(play.lock).any(|key| *key == lease.key))
}

/// Whether the first thing that the program writes to a lock's key is a deletion without a token.
pub(crate) fn clears_lock(log: &Log) -> bool {
    let mut written = BTreeSet::new();
    log.requests().filter(|(_, request)| request.is_write && request.error.is_none()).any(
        |(_, request)| {
            let is_blind = !request.is_conditional || request.role() == Some(Role::Fixture);
            written.insert(&request.key) && request.hint == Hint::Deletes && is_blind
        },
    )
}

/// Whether the program flushes the database of a lock, or plants or deletes keys as a fixture does.
pub(crate) fn wipes(profile: &Profile, undisturbed: &Log) -> bool {
    let log = with_roles(profile, undisturbed);
    // Any key may be an opaque lock.
    let of_locks = if profile.knows_all_leases() { &log } else { undisturbed };
    let is_flush = |event: &Event| {
        matches!(event, Event::Flushed { .. })
            && of_locks.requests().any(|(_, request)| event.flushes(request.node, request.database))
    };
    log.time_of(is_flush).is_some()
        || clears_lock(&log)
        || log.requests().any(|(_, request)| request.role() == Some(Role::Fixture))
}
