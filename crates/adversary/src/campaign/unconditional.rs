//! Locks that are stored without a condition. They have no lease to disturb, so only the lock history finds them.

use leasehold_history::Cause;
use wildmatch::WildMatch;

use super::Campaign;
use super::runner::Player;
use super::tally::Tally;
use crate::inference::template::mask;
use crate::log::{Effect, Event, Events, Log, Logged, Request};
use crate::oracles::history::without_lease;
use crate::play::Play;
use crate::profile::{Lock, Source};
use crate::verdict::{Refusal, Results};
use crate::{Hazard, Role};

impl<P: Player> Campaign<'_, P> {
    /// Call this after all faults, since it adds a lock to the profile that none can hit.
    pub(super) fn add_unconditional_lock(&self, logs: &[Log], results: &mut Results) {
        let found = || logs.iter().filter_map(|log| Some((log, self.unconditional_lock(log)?)));
        let Some((_, first)) = found().next() else { return };
        let mut lock = Lock {
            pattern: mask(&first.key, '*'),
            example: first.key.clone(),
            source: Source::Observed,
            is_chosen: true,
            ..Lock::default()
        };
        let allowed = self.options.allowed.iter().filter(|allowance| allowance.names(&lock));
        lock.allowed = allowed.map(|allowance| allowance.hazard).collect();
        let mut play = Play::undisturbed(&results.profile);
        play.lock = play.profile.locks.len();
        play.profile.locks.push(lock.clone());
        let mut tally = Tally::default();
        for (log, logged) in found() {
            let log = with_lock(log, &logged.key, play.lock);
            tally.add(&play.plan, without_lease(&play, &log, logged));
        }
        results.profile.locks.push(Lock { is_chosen: false, ..lock });
        results.add(tally.findings());
        if let Some(refusal @ (Refusal::NoLock | Refusal::NoWaiting(_) | Refusal::ShortWork(_))) =
            &mut results.refusal
        {
            *refusal = Refusal::NoCondition;
        }
    }

    fn unconditional_lock<'l>(&self, log: &'l Log) -> Option<&'l Logged> {
        let keys = &self.options.keys;
        log.logged.iter().find(|Logged { hazard, key, .. }| {
            let is_lock = match keys[..] {
                [] => log.sure_locks.contains(key),
                _ => keys.iter().any(|pattern| WildMatch::new(pattern).matches(key)),
            };
            let mut requests = log.requests().filter(|(_, request)| request.key == *key);
            *hazard == Hazard::Logged(Cause::Overwritten)
                && is_lock
                && requests.next().is_some_and(|(_, first)| first.is_write && !first.is_conditional)
        })
    }
}

/// The requests on this key, with their roles for the timeline.
fn with_lock(log: &Log, key: &str, lock: usize) -> Log {
    let writes = log.requests().filter(|(_, request)| request.key == key && request.is_write);
    let events = writes.map(|(at, request)| {
        let role = if request.effect() == Effect::Removed { Role::Release } else { Role::Acquire };
        let request = Request { part: Some((lock, role)), ..request.clone() };
        (at, Event::Request(Box::new(request)))
    });
    Log { until: log.until, end: log.end, ..Log::of(events) }
}
