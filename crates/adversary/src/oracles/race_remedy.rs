//! What to change after a failed check, as far as the run shows it. No verdict depends on this.

use std::collections::BTreeSet;

use crate::Role;
use crate::analysis::conflicts::{Turn, conflicts};
use crate::analysis::interleaving::Interleaving;
use crate::inference::baseline::calls;
use crate::log::{Admission, Call, HoldEnd, Until};
use crate::work::shortened;

const SERIAL: &str = "The copies did not overlap. Correct the check, let --setup reset all data, or let the \
    program see that its work is already done: a lock alone does not make a job run once.";
const ONLY_GRANTED: &str =
    "Do not go on unless the lock was granted, also when the wait for it times out.";
const BROKEN: &str = "Do not delete or overwrite the key of another holder, however long the wait: it may only be \
    slow. Let the TTL free the lock after a crash.";
const OWN_THREADS: &str = "One copy went on while a request of its own was still on its way. Await every request, \
    and join every thread that sends one, before the release.";
const AWAIT_LOCK: &str = "One copy went on while its request for the lock was still on its way. Await the \
    acquisition, and work only if it succeeds.";
const GAVE_UP: &str = "One copy was denied the lock, and never got it. Let it wait, or stop without any work. If \
    it may give up, let the check accept that; $LEASEHOLD_EXITS has the exit codes.";
const SAME_KEY: &str =
    "The copies locked different keys. Name the key after the data that they share.";
const READ_AGAIN: &str = "Read again under the lock, in a new transaction: what was read or checked before it \
    may be out of date.";
const COMMIT_FIRST: &str = "Commit before the release: take the lock outside the transaction, and await all \
    work under it.";

/// For a lock that is taken in two requests.
pub(super) fn one_request(key: &str) -> String {
    format!(
        "Both copies checked {}, and then both set it. Take a lock in one request, SET with NX and PX, and work \
         only if that succeeds.",
        shortened(key)
    )
}

pub(super) fn race_remedy(turns: &Interleaving<'_>) -> Option<String> {
    let remedy = if let Some((_, disturbance)) = turns.disturbed {
        disturbance.words().remedy
    } else if turns.admission == Admission::Serial {
        SERIAL
    } else if turns.leases().next().is_none() {
        return turns.checked_then_set().map(|key| unguarded(turns, key));
    } else if turns.has_broken_lock() && turns.after_denials().next().is_some() {
        BROKEN
    } else if turns.is_held_until(Until::WaitersGiveUp) || turns.has_ignored_denial() {
        ONLY_GRANTED
    } else if turns.after_denials().next().is_some() && turns.leases().count() == 1 {
        GAVE_UP
    } else if has_own_keys(turns) {
        SAME_KEY
    } else if turns.holds_owner()
        && (turns.overtaking_release.is_some() || turns.has_overtaken_itself())
    {
        OWN_THREADS
    } else if turns.held.is_none() || turns.holds_owner() {
        return None;
    } else {
        outside_lease(turns)?
    };
    Some(remedy.to_owned())
}

/// A key that its writer deletes again is a lock. Any other may as well be data.
fn unguarded(turns: &Interleaving<'_>, key: &str) -> String {
    let mut calls = calls(&turns.run.log.entries);
    let deletes = |call: &Call| ["DEL", "UNLINK"].contains(&call.verb());
    if calls.any(|call| deletes(call) && call.uses.iter().any(|used| used.key == key)) {
        return one_request(key);
    }
    format!(
        "Both copies read {}, and then both wrote it. Let one request do both, or keep the two under one lock.",
        shortened(key)
    )
}

/// For a hold while the leader had no lease. If that was right at the lock, the cause may be work that sends no request.
fn outside_lease(turns: &Interleaving<'_>) -> Option<&'static str> {
    let ((from, held), (until, _)) = turns.held.zip(turns.hold_end)?;
    let mut own = conflicts(turns);
    own.retain(|turn| turn.copy == Some(turns.leader));
    let (before, after) = own.split_at(own.partition_point(|turn| turn.sent.entry < from));
    let is_write = |turn: &Turn| turn.conflicts && turn.sent.call.access.may_write();
    let is_seen = |turn: &Turn| turn.conflicts && turn.sent.call.access.is_known;
    let is_at = |role| held.call.role == Some(role);
    let next_lease = after.iter().position(|turn| turn.has_role(Role::Acquire));
    let unlocked = &after[..next_lease.unwrap_or(after.len())];
    let had_lease = turns.early_leases().next().is_some();
    // A server may still be at work for a client that has ended.
    let was_alone = turns.has_hold_ended(HoldEnd::Ended) && !turns.run.profile.harness.has_server;
    let takes_lease = is_at(Role::Acquire) || next_lease.is_some();
    if is_at(Role::Acquire) && after.iter().any(|turn| is_write(turn) && turn.sent.entry < until) {
        Some(AWAIT_LOCK)
    } else if !is_at(Role::Acquire) && unlocked.iter().any(is_write) {
        had_lease.then_some(COMMIT_FIRST)
    } else if takes_lease && before.iter().any(|turn| turn.is_stale)
        || is_at(Role::Acquire)
            && was_alone
            && !before.iter().any(|turn| is_seen(turn) && is_write(turn))
    {
        Some(READ_AGAIN)
    } else {
        (is_at(Role::Release) && !takes_lease && !after.iter().any(is_seen)).then_some(COMMIT_FIRST)
    }
}

/// Whether each copy has used keys, and none that was locked is among those of both.
fn has_own_keys(turns: &Interleaving<'_>) -> bool {
    let [one, other] = [0, 1].map(|copy| {
        let own = turns.key_uses().filter(|(index, _)| turns.actor(*index) == Some(copy));
        own.map(|(_, used)| &used.key).collect::<BTreeSet<_>>()
    });
    !one.is_subset(&other)
        && !other.is_subset(&one)
        && turns.leases().all(|lease| one.contains(&lease.key) != other.contains(&lease.key))
}
