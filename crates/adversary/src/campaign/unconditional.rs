//! Locks that are stored without a condition. They have no lease to disturb, so only the undisturbed runs show them.

use std::collections::{BTreeMap, BTreeSet};

use leasehold_history::Cause;

use super::Campaign;
use super::runner::Player;
use super::tally::Tally;
use crate::allowance::allowed_at;
use crate::inference::locks::matches_any;
use crate::inference::template::mask;
use crate::log::{
    Effect, Event, Events, Hint, Log, Logged, Micros, NEVER, Operation, Request, Stored,
};
use crate::oracles::history::without_lease;
use crate::play::Play;
use crate::profile::{Lock, Source};
use crate::verdict::{Refusal, Results};
use crate::{Hazard, Role};

impl<P: Player> Campaign<'_, P> {
    /// Call this after all faults, since it adds a lock to the profile that none can hit.
    pub(super) fn add_unconditional_lock(&self, logs: &[Log], results: &mut Results) {
        let found = logs.iter().filter_map(|log| Some((log, self.unconditional_lock(log)?)));
        let found = Vec::from_iter(found);
        let Some((_, first)) = found.first() else { return };
        let mut lock = Lock {
            pattern: mask(&first.key, '*'),
            example: first.key.clone(),
            source: Source::Observed,
            is_chosen: true,
            ..Lock::default()
        };
        lock.allowed = allowed_at(&self.options.allowed, &lock);
        let mut play = Play::undisturbed(&results.profile);
        play.lock = play.profile.locks.len();
        play.profile.locks.push(lock.clone());
        let mut tally = Tally::default();
        for (log, logged) in found {
            let log = with_lock(log, &logged.key, play.lock);
            tally.add(&play.plan, without_lease(&play, &log, &logged));
        }
        results.profile.locks.push(Lock { is_chosen: false, ..lock });
        results.add(tally.findings());
        if let Some(refusal @ (Refusal::NoLock | Refusal::NoWaiting(_) | Refusal::ShortWork(_))) =
            &mut results.refusal
        {
            *refusal = Refusal::NoCondition;
        }
    }

    fn unconditional_lock(&self, log: &Log) -> Option<Logged> {
        let keys = &self.options.keys;
        let is_named = matches_any(keys);
        let is_unchecked = |key: &str| {
            let mut requests = log.requests().filter(|(_, request)| request.key == key);
            requests.next().is_some_and(|(_, first)| first.is_write && !first.is_conditional)
        };
        let logged = log.logged.iter().find(|Logged { hazard, key, .. }| {
            let is_lock =
                if keys.is_empty() { log.sure_locks.contains(key) } else { is_named(key) };
            *hazard == Hazard::Logged(Cause::Overwritten) && is_lock && is_unchecked(key)
        });
        // Without a token, only the user can tell such a lock from a flag.
        logged.cloned().or_else(|| set_and_deleted(log, is_named))
    }
}

/// A key that gets nothing but plain writes, and is deleted again.
fn set_and_deleted(log: &Log, is_named: impl Fn(&str) -> bool) -> Option<Logged> {
    let mut plain: BTreeMap<&str, Option<Micros>> = BTreeMap::new();
    let mut others = BTreeSet::new();
    for (at, request) in log.requests().filter(|(_, request)| is_named(&request.key)) {
        let key = request.key.as_str();
        let operation = Operation::of(&request.signature, request.is_write, request.is_conditional);
        match (operation, plain.get_mut(key)) {
            (Some(Operation::Overwrite), _) => _ = plain.entry(key).or_default(),
            (_, Some(deleted)) if request.hint == Hint::Deletes => *deleted = Some(at),
            (None, _) if request.is_write => {}
            _ => _ = others.insert(key),
        }
    }
    plain.retain(|key, _| !others.contains(key));
    let (key, at) =
        plain.into_iter().find_map(|(key, deleted)| Some((key.to_owned(), deleted?)))?;
    let hazard = Hazard::Logged(Cause::Overwritten);
    Some(Logged { hazard, key, at, count: 1, remedy: hazard.remedy() })
}

/// The requests on this key, with their roles and effects for the timeline. No probe shows those of a plain write.
fn with_lock(log: &Log, key: &str, lock: usize) -> Log {
    let writes = log.requests().filter(|(_, request)| request.key == key && request.is_write);
    let events = writes.map(|(at, request)| {
        let stored =
            Some(Stored { tokens: vec![0], content: 0, expires: NEVER, is_deadline: false });
        let (role, before, after) =
            if request.hint == Hint::Deletes || request.effect() == Effect::Removed {
                (Role::Release, stored, None)
            } else {
                (Role::Acquire, None, stored)
            };
        let request = Request { part: Some((lock, role)), before, after, ..request.clone() };
        (at, Event::Request(Box::new(request)))
    });
    Log { until: log.until, end: log.end, ..Log::of(events) }
}
