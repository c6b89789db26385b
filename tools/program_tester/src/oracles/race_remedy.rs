//! What to change after a failed check, as far as the run shows it. No verdict depends on this.

use std::collections::BTreeSet;

use crate::Role;
use crate::analysis::conflicts::{AnnotatedRequest, annotated_requests};
use crate::analysis::interleaving::Interleaving;
use crate::log::quoting::shortened;
use crate::log::{Admission, Call, HoldEnd, Until, calls};

const SERIAL: &str = "The copies did not overlap. Correct the check, let --setup reset all data, or let the \
    program see that its work is already done: a lock alone does not make a job run once.";
const ONLY_GRANTED: &str =
    "Do not go on unless the lock was granted, also when the wait for it times out.";
const BROKEN: &str = "Do not delete or overwrite the key of another holder, however long the wait: it may only be \
    slow. Let the TTL free the lock after a crash.";
const OWN_THREADS: &str = "One copy went on while a request of its own was still on its way. Await every request, \
    and join every thread that sends one, before the release.";
const SHARED_STATE: &str = "One thread went on just after another of the same copy had got the lock. Give each thread a \
    lock object of its own, and change what they share only before the release is sent.";
const AWAIT_LOCK: &str = "One copy went on while its request for the lock was still on its way. Await the \
    acquisition, and work only if it succeeds.";
const GAVE_UP: &str = "One copy was denied the lock, and never got it. Let it wait, or stop without any work. If \
    it may give up, let the check accept that; $LEASEHOLD_EXITS has the exit codes.";
const TOO_LATE: &str = "What one copy sent after it was turned away came too late for the other. If it leaves \
    work for the holder, send that before the attempt, and let the holder look again after its release.";
const SAME_KEY: &str =
    "The copies locked different keys. Name the key after the data that they share.";
const READ_AGAIN: &str = "Read again under the lock, in a new transaction: what was read or checked before it \
    may be out of date.";
const COMMIT_FIRST: &str = "Commit before the release: take the lock outside the transaction, and await all \
    work under it.";

/// The remedy for a lock that is taken in two requests, such as `GET` and then `SET`.
pub(super) fn one_request(key: &str) -> String {
    format!(
        "Both copies checked {}, and then both set it. Take a lock in one request, SET with NX and PX, and work \
         only if that succeeds.",
        shortened(key)
    )
}

/// The advice for a failed check, by the first cause that the run shows: a disturbance, no overlap at all, no lock, a
/// waiter that does not respect the lock, comes too late or gives up, different keys, a request under the lease that was
/// not awaited, or work outside the lease. Returns `None` if the run shows none, since the hazard's general advice is
/// better than a wrong one.
pub(super) fn race_remedy(interleaving: &Interleaving<'_>) -> Option<String> {
    let was_denied = interleaving.after_denials().next().is_some();
    let remedy = if let Some((_, disturbance)) = interleaving.disturbed {
        disturbance.words().remedy
    } else if interleaving.is_held_until(Until::OwnThreadHasLock) {
        interleaving.has_hold_ended(HoldEnd::Granted).then_some(SHARED_STATE)?
    } else if interleaving.admission == Admission::Serial {
        SERIAL
    } else if interleaving.leases().next().is_none() {
        return interleaving.checked_then_set().map(|key| without_lock(interleaving, key));
    } else if was_denied && interleaving.has_broken_lock() {
        BROKEN
    } else if interleaving.is_held_until(Until::WaitersGiveUp) || interleaving.has_ignored_denial()
    {
        ONLY_GRANTED
    } else if was_denied && interleaving.has_hold_ended(HoldEnd::NextIsHeld) {
        TOO_LATE
    } else if was_denied && interleaving.leases().count() == 1 {
        GAVE_UP
    } else if have_locked_different_keys(interleaving) {
        SAME_KEY
    } else if interleaving.is_held_under_lease() {
        let has_run_ahead =
            interleaving.overtaking_release.is_some() || interleaving.has_leader_run_ahead();
        has_run_ahead.then_some(OWN_THREADS)?
    } else {
        outside_lease(interleaving)?
    };
    Some(remedy.to_owned())
}

/// The remedy if no lease was seen, and both copies have read a key and then written it. If the program also deletes
/// that key, it is a home-made lock. Any other key may as well be data.
fn without_lock(interleaving: &Interleaving<'_>, key: &str) -> String {
    let mut calls = calls(&interleaving.run.log.entries);
    let deletes = |call: &Call| ["DEL", "UNLINK"].contains(&call.verb());
    if calls.any(|call| deletes(call) && call.uses.iter().any(|used| used.key == key)) {
        return one_request(key);
    }
    format!(
        "Both copies read {}, and then both wrote it. Let one request do both, or keep the two under one lock.",
        shortened(key)
    )
}

/// The advice for a race that showed while the leader was held without a lease. If it writes while its attempt on the
/// lock is held, it has not awaited the lock. If it writes after its lease, it must commit first. If it goes on to take
/// the lock with a stale read, it must read again.
fn outside_lease(interleaving: &Interleaving<'_>) -> Option<&'static str> {
    let ((from, held), (until, _)) = interleaving.held.zip(interleaving.hold_end)?;
    let mut own = annotated_requests(interleaving);
    own.retain(|request| request.copy == Some(interleaving.leader));
    let (before, after) = own.split_at(own.partition_point(|request| request.sent.entry < from));
    let next_attempt = after.iter().position(|request| request.has_role(Role::Acquire));
    if held.call.role == Some(Role::Acquire) {
        let writes_in_hold =
            after.iter().any(|it| is_conflicting_write(it) && it.sent.entry < until);
        if writes_in_hold {
            return Some(AWAIT_LOCK);
        }
        return may_have_read_too_early(interleaving, before).then_some(READ_AGAIN);
    }
    let unlocked = &after[..next_attempt.unwrap_or(after.len())];
    if unlocked.iter().any(is_conflicting_write) {
        let had_lease = interleaving.leases_before_followers().next().is_some();
        had_lease.then_some(COMMIT_FIRST)
    } else if next_attempt.is_some() {
        before.iter().any(|request| request.is_stale).then_some(READ_AGAIN)
    } else {
        // If no later request explains a race right after the release, work that sends none must, as on a file.
        let is_at_release = held.call.role == Some(Role::Release);
        (is_at_release && !after.iter().any(is_readable_conflict)).then_some(COMMIT_FIRST)
    }
}

/// Whether a race at the leader's held attempt on the lock comes from a read among its requests `before` that. A stale
/// read shows it. The read may also send no request, as with a file. We assume that if the followers have finished
/// during the hold, unless the leader has already written shared data: reading again would not help then.
fn may_have_read_too_early(interleaving: &Interleaving<'_>, before: &[AnnotatedRequest]) -> bool {
    // A web server may still be at work for a client that has ended.
    let have_followers_finished = interleaving.has_hold_ended(HoldEnd::Ended)
        && !interleaving.run.profile.harness.has_instances();
    let has_written = before.iter().any(|it| is_readable_conflict(it) && is_conflicting_write(it));
    before.iter().any(|request| request.is_stale) || have_followers_finished && !has_written
}

fn is_conflicting_write(request: &AnnotatedRequest) -> bool {
    request.conflicts && request.sent.call.access.may_write()
}

/// Whether a request is seen to conflict. An unreadable one, as over TLS, is only assumed to.
fn is_readable_conflict(request: &AnnotatedRequest) -> bool {
    request.conflicts && request.sent.call.access.is_known
}

/// Whether the first two copies have locked different keys, so that neither could keep the other out. Each must have
/// used a key that the other has not, and each locked key must have been used by exactly one of them.
fn have_locked_different_keys(interleaving: &Interleaving<'_>) -> bool {
    let [one, other] = [0, 1].map(|copy| {
        let uses = interleaving.key_uses();
        let own = uses.filter(|(index, _)| interleaving.copy_of(*index) == Some(copy));
        own.map(|(_, used)| &used.key).collect::<BTreeSet<_>>()
    });
    !one.is_subset(&other)
        && !other.is_subset(&one)
        && interleaving.leases().all(|it| one.contains(&it.key) != other.contains(&it.key))
}
