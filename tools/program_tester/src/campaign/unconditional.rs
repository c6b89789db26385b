//! Locks that are stored without a condition. They have no lease to disturb, so only the undisturbed runs show them.

use std::collections::{BTreeMap, BTreeSet};

use leasehold_history::Cause;

use super::Campaign;
use super::tally::Tally;
use crate::guesses::template::mask;
use crate::inference::locks::matches_any;
use crate::log::{
    Effect, Event, Events, Hint, Log, Logged, Micros, NEVER, Operation, Request, Stored,
};
use crate::oracles::history::without_lease;
use crate::profile::play::Play;
use crate::profile::{Lock, Source};
use crate::results::allowance::allowed_at;
use crate::results::{Refusal, Results};
use crate::{Hazard, Role};

impl Campaign<'_> {
    /// Reports a lock that the undisturbed runs have stored without a condition, as by `SET` without `NX`, so that it
    /// keeps nobody out. If the test was refused for want of a lock, this becomes the reason. Call this after all
    /// faults, since it adds a lock to the profile that no fault can hit.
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
        // A finding counts only at a chosen lock. In the results, the lock is not chosen, because it has got no faults.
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

    /// Finds a lock that a run has stored without a condition. The rules of `diagnose` must have reported its key as
    /// overwritten, and the first request on it must be a plain write: a lock that is read first is checked and then
    /// set, which two copies show. Ordinary data is written like that too, so the key must be named by `--key`, or
    /// without that option be a sure lock to those rules. If there is no such key, [`set_and_deleted`] looks for a
    /// named one that the rules have missed.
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
        // A lock without a token looks like a flag, so it is reported only if the user has named it.
        logged.cloned().or_else(|| set_and_deleted(log, is_named))
    }
}

/// Finds a key that the user has named as a lock, and that is only ever overwritten and then deleted, as by `SET job 1`
/// and `DEL job`. Any other request on the key, such as a read that may be the missing check, rules it out. Setting its
/// TTL does not.
fn set_and_deleted(log: &Log, is_named: impl Fn(&str) -> bool) -> Option<Logged> {
    // For each overwritten key: when it was last deleted.
    let mut overwritten: BTreeMap<&str, Option<Micros>> = BTreeMap::new();
    let mut ruled_out = BTreeSet::new();
    for (at, request) in log.requests().filter(|(_, request)| is_named(&request.key)) {
        let key = request.key.as_str();
        let operation = Operation::of(&request.signature, request.is_write, request.is_conditional);
        match (operation, overwritten.get_mut(key)) {
            (Some(Operation::Overwrite), _) => _ = overwritten.entry(key).or_default(),
            (_, Some(deleted)) if request.hint == Hint::Deletes => *deleted = Some(at),
            (None, _) if request.is_write => {}
            _ => _ = ruled_out.insert(key),
        }
    }
    overwritten.retain(|key, _| !ruled_out.contains(key));
    let (key, at) =
        overwritten.into_iter().find_map(|(key, deleted)| Some((key.to_owned(), deleted?)))?;
    let hazard = Hazard::Logged(Cause::Overwritten);
    Some(Logged { hazard, key, at, count: 1, remedy: hazard.remedy(), is_assumed: false })
}

/// A log with only the writes to this key, for the timeline of a finding. The proxy does not read a key around a plain
/// write, so the effects are filled in: each deletion is shown as a release of the lock with this index, and any other
/// write as an acquisition.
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
