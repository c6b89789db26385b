//! The copies do not all wait for Redis. Nobody else uses the servers of a test, so nothing could end such a wait. Unlike
//! `deadlock`, this needs no known lock.
//!
//! - **Violated** if a schedule is cut off, and for all of `--patience` no message was held, and each copy that is left
//!   has only been blocked, subscribed or polling. No key may be about to expire.
//!
//! The serial runs have shown that each copy ends if they take turns. Services and workers wait for Redis when they are
//! idle, and are not judged.

use std::collections::{BTreeMap, BTreeSet};

use leasehold_history::words::{duration, list};

use super::deadlock::is_message_held;
use super::{Basis, Oracle, Violation};
use crate::analysis::Run;
use crate::analysis::hang::standing;
use crate::analysis::interleaving::Interleaving;
use crate::log::quoting::shortened;
use crate::log::{
    Admission, Answer, Call, Effect, Entry, Event, Events, Micros, REDIS, Standstill, calls,
};
use crate::{Hazard, Role};

const REMEDY: &str = "Never wait while holding something that the release needs, and take locks in one order. If the \
                      wait has a longer timeout, raise --patience.";
const WAKE_WAITERS: &str = "Release and wake the waiters on every path, and let a waiter look again after a timeout. If \
                            it already does, raise --patience.";

pub(super) struct AllWait;

impl Oracle for AllWait {
    /// No run calls a deadlock clean: reports list it only if it is found.
    fn hazards(&self) -> &[Hazard] {
        &[]
    }

    fn race(&self, interleaving: &Interleaving<'_>) -> Option<Violation> {
        let run @ Run { log, profile, .. } = interleaving.run;
        let standstill = log.standstill.as_ref()?;
        // A timeout or a disturbance that we have caused may have left the lock taken.
        let was_upset = interleaving.disturbed.is_some()
            || log.time_of(|it| matches!(it, Event::GaveUp)).is_some();
        let is_serial_run =
            interleaving.admission == Admission::Serial && interleaving.held.is_none();
        if profile.harness.waits_when_idle() || was_upset || is_serial_run {
            return None;
        }
        let since = last_progress(run);
        let awaits_database =
            calls(&log.entries).any(|call| call.answer == Answer::Pending && call.is_readable());
        if !log.has_had(profile.patience, since)
            || is_message_held(log, log.until)
            || awaits_database
        {
            return None;
        }
        // If the copies take turns, the next has not begun while the threads of the first wait for each other.
        let has_begun = |copy: usize| {
            interleaving.admission != Admission::Serial || run.copies[copy].admission().is_some()
        };
        let left = (0..run.copies.len())
            .filter(|copy| has_begun(*copy) && interleaving.exit(*copy).is_none());
        let left = Vec::from_iter(left);
        // A single waiter may rightly wait for a key that an earlier copy has left to expire, however long that takes.
        let awaits_expiry =
            standstill.shortest_ttl.is_some_and(|ttl| ttl <= profile.patience || left.len() == 1);
        let waits = waits(run, standstill);
        let do_all_wait = if profile.harness.shares_proxy() {
            waits.len() >= left.len()
        } else {
            left.iter().all(|copy| waits.iter().any(|(waiter, _)| waiter == copy))
        };
        (!left.is_empty() && do_all_wait && !awaits_expiry).then(|| {
            let (who, remedy) = if left.len() == 1 {
                ("the last copy has", WAKE_WAITERS)
            } else {
                ("all copies have", REMEDY)
            };
            let how = list(BTreeSet::from_iter(waits.into_iter().map(|(_, how)| how)), 3);
            let mut text =
                format!("{who} waited for Redis for {}: {how}", duration(log.until - since));
            text.extend(standing(&run.copies, log.until).first().map(|key| format!("; {key}")));
            Violation::new(Hazard::LockOrderDeadlock, log.until, "", text)
                .advising(Some(remedy.to_owned()))
                .on(Basis::Requests)
        })
    }
}

/// When the scheduler last acted, a copy exited, or a lock changed hands. A request is progress too, but only as often as
/// a copy sends it when it runs alone.
fn last_progress(Run { log, profile, .. }: &Run<'_>) -> Micros {
    let mut counts = BTreeMap::new();
    let mut last = 0;
    for Entry { at, copy, event } in &log.entries {
        let is_progress = match (event.call(), event.request()) {
            (Some(call), _) if profile.is_idle(call) || call.role == Some(Role::Renew) => false,
            (Some(call), _) => {
                let count = counts.entry((*copy, call.kind())).or_insert(0);
                *count += 1;
                call.server != REDIS
                    || *count <= *profile.baseline(*copy).counts.get(&call.kind()).unwrap_or(&1)
            }
            (_, Some(request)) => matches!(request.effect(), Effect::Added | Effect::Removed),
            _ => matches!(event, Event::Scheduled(_) | Event::Admitted | Event::Exited(_)),
        };
        if is_progress {
            last = *at;
        }
    }
    last
}

/// For each connection that waits for Redis at the end of a run without progress: its copy, and how it waits.
fn waits(Run { log, profile, .. }: &Run<'_>, standstill: &Standstill) -> Vec<(usize, String)> {
    let is_of_job = |call: &&Call| {
        call.server == REDIS && !profile.is_idle(call) && call.role != Some(Role::Renew)
    };
    let latest = BTreeMap::from_iter(log.entries.iter().filter_map(|entry| {
        let call = entry.event.call().filter(is_of_job)?;
        Some(((entry.copy, call.connection), (entry.at, call)))
    }));
    let requests = latest.into_iter().filter_map(|(sender @ (copy, _), (at, call))| {
        let is_blocked = call.blocks && standstill.blocked.contains(&sender);
        let how = if is_blocked { "blocked in" } else { "repeating" };
        (is_blocked || at > log.until - profile.patience)
            .then(|| (copy, format!("{how} {}", shortened(&call.label))))
    });
    // A web server may keep a subscription for other reasons than a request.
    let subscribers = standstill.subscribers.iter().filter(|_| !profile.harness.has_instances());
    requests.chain(subscribers.map(|copy| (*copy, "listening on a channel".to_owned()))).collect()
}
