//! No copies wait for each other's locks.
//!
//! - **Violated** if each of several copies has a lease, and has last been denied the key of another, when the run is
//!   cut off or one of those leases expires. No message may be held by then.
//!
//! A program that gives up or backs off in time is not accused. Nor is a service, which may keep one lock while it
//! tries for another.

use std::collections::BTreeMap;

use super::{Basis, Oracle, Violation};
use crate::analysis::interleaving::Interleaving;
use crate::log::{Effect, End, Event, Key, Micros, Scheduling};
use crate::work::shortened;
use crate::{Hazard, Role};

pub(super) struct Deadlock;

impl Oracle for Deadlock {
    fn hazards(&self) -> &[Hazard] {
        &[]
    }

    fn race(&self, turns: &Interleaving<'_>) -> Option<Violation> {
        let log = turns.run.log;
        let is_cut_short = turns.hold().is_some_and(|(_, end)| end == log.until);
        if !turns.is_reached || is_cut_short || turns.run.profile.is_service() {
            return None;
        }
        let expired = turns.leases().filter(|lease| lease.has_expired(log.until));
        let ends = expired.map(|lease| (lease.until, Some(&lease.key)));
        let mut ends = ends.chain((log.end == End::CutOff).then_some((log.until, None)));
        ends.find_map(|(at, expired)| {
            let mut steps = log.between(0, at).iter().filter_map(|entry| entry.event.scheduling());
            let last =
                steps.rfind(|it| matches!(it, Scheduling::Held(_) | Scheduling::HoldEnded(_)));
            let keys = cycle(turns, at);
            let is_stuck = keys.len() > 1 && expired.is_none_or(|key| keys.contains(&key));
            let keys = Vec::from_iter(keys.into_iter().map(|key| shortened(key))).join(" and ");
            let text = format!("each copy holds one of {keys}, and waits for another");
            (is_stuck && !matches!(last, Some(Scheduling::Held(_)))).then(|| {
                Violation::new(Hazard::LockOrderDeadlock, at, "", text).on(Basis::Requests)
            })
        })
    }
}

/// The keys that copies are waiting for at this time, and that belong to copies which wait too.
fn cycle<'a>(turns: &Interleaving<'a>, at: Micros) -> Vec<&'a Key> {
    let is_shared = turns.run.profile.harness.shares_proxy();
    // By waiter and key. A copy no longer waits once it works, gets a lock or ends. A `BLPOP` may be how it waits.
    let mut waits: BTreeMap<(usize, &Key), usize> = BTreeMap::new();
    for entry in turns.run.log.between(0, at) {
        let mut sections = turns.run.profile.baseline(entry.copy).sections.values();
        let works = entry
            .event
            .call()
            .is_some_and(|call| sections.any(|it| it.calls.contains_key(&call.kind())));
        let is_granted = entry.event.request().is_some_and(|it| it.effect() == Effect::Added);
        let has_gone_on = (works || is_granted) && !is_shared;
        if has_gone_on || matches!(entry.event, Event::Exited(_)) {
            waits.retain(|(waiter, _), _| *waiter != entry.copy && !is_shared);
        }
        let Some(attempt) = entry.event.request().filter(|it| it.role() == Some(Role::Acquire))
        else {
            continue;
        };
        let holder = turns.run.copies.iter().position(|copy| {
            let mut leases = copy.ledger.leases.iter();
            leases
                .any(|lease| lease.key == attempt.key && lease.covers(entry.at) && lease.covers(at))
        });
        waits.remove(&(entry.copy, &attempt.key));
        // The requests of a web server are all logged for one copy.
        let holder =
            holder.filter(|holder| attempt.is_denied() && (is_shared || *holder != entry.copy));
        waits.extend(holder.map(|holder| ((entry.copy, &attempt.key), holder)));
    }
    for _ in &turns.run.copies {
        let waiters = Vec::from_iter(waits.keys().map(|(waiter, _)| *waiter));
        waits.retain(|_, holder| waiters.contains(holder));
    }
    let mut keys = Vec::from_iter(waits.into_keys().map(|(_, key)| key));
    keys.sort();
    keys.dedup();
    keys
}
