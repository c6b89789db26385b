//! No copies wait for each other's locks.
//!
//! - **Violated** if each of several copies has a lease, and has last been denied the key of another, when the run is
//!   cut off or one of those leases expires. No message may be held by then.
//!
//! A program that gives up or backs off in time is not accused. Nor is a service, which may keep one lock while it
//! tries for another.

use std::collections::BTreeMap;

use super::{Basis, Oracle, Violation};
use crate::analysis::Run;
use crate::analysis::interleaving::Interleaving;
use crate::analysis::ledger::Lease;
use crate::log::quoting::shortened;
use crate::log::{Call, Effect, End, Entry, Event, Key, Log, Micros, Scheduling};
use crate::{Hazard, Profile, Role};

pub(super) struct Deadlock;

impl Oracle for Deadlock {
    /// No run calls a deadlock clean: reports list it only if it is found.
    fn hazards(&self) -> &[Hazard] {
        &[]
    }

    /// Reports copies that wait for each other's locks until the run is cut off, or until one of those locks expires.
    /// Only these two moments are examined, so a program that backs off in time is not accused. Nor is a service, which
    /// may keep one lock while it tries for another.
    fn race(&self, interleaving: &Interleaving<'_>) -> Option<Violation> {
        let Run { log, profile, .. } = interleaving.run;
        let has_ended_with_hold = interleaving.hold().is_some_and(|(_, end)| end == log.until);
        if !interleaving.is_reached || has_ended_with_hold || profile.is_service() {
            return None;
        }
        let expired = interleaving.leases().filter(|lease| lease.has_expired(log.until));
        let expiries = expired.map(|lease| (lease.until, Some(&lease.key)));
        let mut ends = expiries.chain((log.end == End::CutOff).then_some((log.until, None)));
        ends.find_map(|(at, expired)| {
            let keys = keys_in_cycle(interleaving, at);
            let is_stuck = keys.len() > 1 && expired.is_none_or(|key| keys.contains(&key));
            (is_stuck && !is_message_held(log, at)).then(|| {
                let keys = Vec::from_iter(keys.iter().map(|key| shortened(key))).join(" and ");
                let text = format!("each copy holds one of {keys}, and waits for another");
                Violation::new(Hazard::LockOrderDeadlock, at, "", text).on(Basis::Requests)
            })
        })
    }
}

/// Whether we were holding a message at this time. A copy may then wait because of us, and not because of a deadlock.
pub(super) fn is_message_held(log: &Log, at: Micros) -> bool {
    let mut steps = log.between(0, at).iter().filter_map(|entry| entry.event.scheduling());
    let last = steps.rfind(|it| matches!(it, Scheduling::Held(_) | Scheduling::HoldEnded(_)));
    matches!(last, Some(Scheduling::Held(_)))
}

/// The keys that copies wait for at this time, and whose holders are stuck too. A wait for a holder that does not wait
/// itself will end, so such waits are dropped, once for each copy, until only cycles and the waits for them remain.
fn keys_in_cycle<'a>(interleaving: &Interleaving<'a>, at: Micros) -> Vec<&'a Key> {
    let mut waits = wait_for_graph(interleaving.run, at);
    for _ in &interleaving.run.copies {
        let waiters = Vec::from_iter(waits.keys().map(|(waiter, _)| *waiter));
        waits.retain(|_, holder| waiters.contains(holder));
    }
    let mut keys = Vec::from_iter(waits.into_keys().map(|(_, key)| key));
    keys.sort();
    keys.dedup();
    keys
}

/// For each copy and key that it waits for at this time, the copy that holds the key. A copy waits from a denial until
/// it goes on or exits, if the same lease still lasts. A web server's requests are all logged for one copy. That copy
/// may then wait for itself, its other requests end no wait, and the exit of any client ends them all.
fn wait_for_graph<'a>(run: &Run<'a>, at: Micros) -> BTreeMap<(usize, &'a Key), usize> {
    let shares_proxy = run.profile.harness.shares_proxy();
    let mut waits = BTreeMap::new();
    for entry in run.log.between(0, at) {
        let has_gone_on = !shares_proxy && ends_wait(run.profile, entry);
        if has_gone_on || matches!(entry.event, Event::Exited(_)) {
            waits.retain(|(waiter, _), _| *waiter != entry.copy && !shares_proxy);
        }
        let Some(attempt) = entry.event.request().filter(|it| it.role() == Some(Role::Acquire))
        else {
            continue;
        };
        let blocks_until_then =
            |lease: &Lease| lease.key == attempt.key && lease.covers(entry.at) && lease.covers(at);
        let holder =
            run.copies.iter().position(|copy| copy.ledger.leases.iter().any(blocks_until_then));
        waits.remove(&(entry.copy, &attempt.key));
        let holder =
            holder.filter(|holder| attempt.is_denied() && (shares_proxy || *holder != entry.copy));
        waits.extend(holder.map(|holder| ((entry.copy, &attempt.key), holder)));
    }
    waits
}

/// Whether an entry shows that its copy no longer waits for a lock: it gets one, or sends a request of its critical
/// section. Other requests do not show that, since a `BLPOP` may be how it waits.
fn ends_wait(profile: &Profile, entry: &Entry) -> bool {
    let mut sections = profile.baseline(entry.copy).sections.values();
    let is_work = |call: &Call| sections.any(|section| section.calls.contains_key(&call.kind()));
    entry.event.call().is_some_and(is_work)
        || entry.event.request().is_some_and(|request| request.effect() == Effect::Added)
}
