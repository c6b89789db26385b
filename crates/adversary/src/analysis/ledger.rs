//! Who holds which lock: what each server has promised to the program, and the leases that follow.
//!
//! A promise lasts until the TTL ends or the program releases it. It does not end when a rival takes
//! the key, because no program can know that.

use std::collections::{BTreeMap, BTreeSet};

use crate::inference::thresholds::RENEWAL_ROUND;
use crate::log::{Effect, Event, Hint, Key, Micros, NEVER, Request, Scheduling, Token, tokens};
use crate::profile::{Lock, Usage};
use crate::{MAX_NODES, Role};

/// A time in which a majority of the servers had promised a key to one token.
#[derive(Clone, Debug)]
pub(crate) struct Lease {
    pub(crate) lock: usize,
    pub(crate) key: Key,
    pub(crate) token: Token,
    pub(crate) from: Micros,
    /// Its release, or the end of the promises so far.
    pub(crate) until: Micros,
    /// The first TTL.
    pub(crate) ttl: Option<Micros>,
    /// Whether the program has ended it before it expired.
    pub(crate) is_released: bool,
    /// When the program released it, in time or not.
    pub(crate) let_go: Option<Micros>,
    /// When renewals moved `until`.
    pub(crate) renewals: Vec<Micros>,
}

impl Lease {
    pub(crate) fn covers(&self, at: Micros) -> bool {
        (self.from..=self.until).contains(&at)
    }

    pub(crate) fn has_expired(&self, now: Micros) -> bool {
        !self.is_released && self.until < now
    }

    /// The start or the last renewal.
    pub(crate) fn last_grant(&self) -> Micros {
        self.renewals.last().copied().unwrap_or(self.from)
    }
}

/// One token at one server.
#[derive(Clone, Copy, Debug, Default)]
struct Promise {
    until: Micros,
    /// When the request that got it reached the proxy.
    asked: Micros,
    /// Whether the program has received the grant.
    is_told: bool,
    /// Whether a lease awaits its release here.
    is_owed: bool,
    /// Whether that release has run, and no attempt since.
    is_released: bool,
    /// Whether a late clean-up has deleted the key.
    is_undone: bool,
}

#[derive(Clone, Debug, Default)]
struct Holder {
    promises: [Promise; MAX_NODES],
    /// The index of its latest lease.
    lease: Option<usize>,
}

#[derive(Clone, Debug, Default)]
struct KeyState {
    database: u32,
    holders: BTreeMap<Token, Holder>,
    /// The servers at which a rival has it.
    rivals: BTreeSet<usize>,
    /// The index of its latest lease.
    lease: Option<usize>,
}

/// What is wrong with a request, by the state that it has met.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Anomaly {
    DeletedRival,
    ChangedRival,
    /// A renewal has run after the release.
    Stray,
    /// An earlier request has deleted the last key that gave a later attempt its majority.
    UndidLease,
}

/// The promises and leases of one copy. Pass it the requests in the order in which they ran.
#[derive(Clone, Debug, Default)]
pub(crate) struct Ledger {
    /// By their start.
    pub(crate) leases: Vec<Lease>,
    keys: BTreeMap<Key, KeyState>,
}

impl Ledger {
    /// The role of a request that is about to run. Some libraries use one script for two roles.
    pub(crate) fn role(&self, lock: &Lock, request: &Request) -> Role {
        let learned = lock.usages.get(&request.signature).copied();
        let usage = learned.unwrap_or_else(|| Usage::guessed(request.hint));
        let holder = self.holder(request, usage.has_token);
        let promise = holder.map(|holder| holder.promises[request.node]).unwrap_or_default();
        if usage.acquires && !(usage.renews && promise.is_told) {
            Role::Acquire
        } else if usage.arms && (promise.until == NEVER || !usage.renews) {
            Role::Arm
        } else if usage.renews {
            Role::Renew
        } else if usage.releases {
            if promise.is_owed || usage.stores_result { Role::Release } else { Role::Cleanup }
        } else if usage.is_fixture {
            Role::Fixture
        } else if learned.is_some() && request.hint == Hint::None {
            Role::Check
        } else {
            Role::Other
        }
    }

    /// A request without a token stands for the latest lease of its key.
    fn token(&self, request: &Request, has_token: bool) -> Option<Token> {
        let latest = || Some(self.latest(&request.key)?.token).filter(|_| !has_token);
        request.token.or_else(latest)
    }

    fn holder(&self, request: &Request, has_token: bool) -> Option<&Holder> {
        self.keys.get(&request.key)?.holders.get(&self.token(request, has_token)?)
    }

    pub(crate) fn leases_of(&self, lock: usize) -> impl DoubleEndedIterator<Item = &Lease> {
        self.leases.iter().filter(move |lease| lease.lock == lock)
    }

    pub(crate) fn latest(&self, key: &str) -> Option<&Lease> {
        self.keys.get(key)?.lease.map(|index| &self.leases[index])
    }

    /// The index of the latest lease of a token.
    pub(crate) fn lease_of(&self, key: &str, token: Token) -> Option<usize> {
        self.keys.get(key)?.holders.get(&token)?.lease
    }

    /// Whether the release of this renewal's lease has run at its server.
    pub(crate) fn is_released(&self, lock: &Lock, request: &Request) -> bool {
        let has_token = lock.usages.get(&request.signature).is_some_and(|usage| usage.has_token);
        self.holder(request, has_token)
            .is_some_and(|holder| holder.promises[request.node].is_released)
    }

    pub(crate) fn has_rival(&self, node: usize, key: &str) -> bool {
        self.keys.get(key).is_some_and(|state| state.rivals.contains(&node))
    }

    pub(crate) fn add_rival(&mut self, node: usize, key: &str, database: u32) {
        state_of(&mut self.keys, key, database).rivals.insert(node);
    }

    /// A key that some server keeps for ever.
    pub(crate) fn key_without_ttl(&self) -> Option<&Key> {
        let is_endless = |state: &KeyState| {
            let mut promises =
                state.holders.values().flat_map(|holder| holder.promises.iter().enumerate());
            promises.any(|(node, promise)| promise.until == NEVER && !state.rivals.contains(&node))
        };
        self.keys.iter().find(|(_, state)| is_endless(state)).map(|(key, _)| key)
    }

    /// Takes any event into account.
    pub(crate) fn follow(&mut self, locks: &[Lock], at: Micros, event: &Event) {
        if let Event::Request(request) = event {
            self.apply(locks, at, request);
        } else if let Event::Rival { node, key, database } = event {
            self.add_rival(*node, key, *database);
        } else if let Event::Flushed { node, database } = event {
            self.flush(locks, at, *node, *database);
        } else if let Event::Scheduled(Scheduling::Disturbed { key, .. }) = event {
            (0..MAX_NODES).for_each(|node| self.forget(locks, at, node, key));
        }
    }

    /// A request on a lock has run.
    pub(crate) fn apply(
        &mut self,
        locks: &[Lock],
        at: Micros,
        request: &Request,
    ) -> Option<Anomaly> {
        let (index, role) = request.part?;
        // A request of a web server may be left from a run that knew other locks.
        let lock = locks.get(index)?;
        let effect = request.effect();
        if (request.error.is_some() && effect == Effect::None) || request.is_on_other_field() {
            return None;
        }
        if role == Role::Fixture
            || role == Role::Other && effect == Effect::Added && !request.is_conditional
        {
            self.apply_fixture(locks, at, request);
            return None;
        }
        if request.after.is_some()
            && effect != Effect::None
            && lock.usages.get(&request.signature).is_some_and(|usage| usage.stores_result)
        {
            // It ends the lease as a deletion would. But it lets nobody in, even in place of a rival's marker.
            self.apply(locks, at, &Request { after: None, token: None, ..request.clone() });
            return None;
        }
        let is_stray = role == Role::Renew && self.is_released(lock, request);
        let has_token = lock.usages.get(&request.signature).is_some_and(|usage| usage.has_token);
        let token = self.token(request, has_token);
        let state = state_of(&mut self.keys, &request.key, request.database);
        let anomaly = state.meet_rival(request);
        let is_ours = anomaly.is_none() && !state.rivals.contains(&request.node);
        let undone = if is_ours { state.store(request, at) } else { None };
        if let Some(holder) = token.and_then(|token| state.holders.get_mut(&token)) {
            let promise = &mut holder.promises[request.node];
            if role == Role::Acquire {
                promise.is_released = false;
            } else if role == Role::Release && effect != Effect::Counted {
                *promise =
                    Promise { until: promise.until, is_released: true, ..Promise::default() };
                if let Some(lease) = holder.lease {
                    self.leases[lease].let_go.get_or_insert(at);
                }
            }
        }
        let concerned = tokens(&request.before).iter().chain(tokens(&request.after));
        for token in concerned.copied().collect::<BTreeSet<Token>>() {
            self.settle((index, lock), request, token, at);
        }
        let has_lost_majority =
            undone.and_then(|token| self.keys[&request.key].holders.get(&token));
        let has_lost_majority = has_lost_majority.is_some_and(|holder| {
            let kept =
                holder.promises.iter().filter(|promise| promise.until > at && !promise.is_undone);
            holder.lease.is_some_and(|lease| self.leases[lease].covers(at))
                && kept.count() < lock.quorum()
        });
        anomaly
            .or(is_stray.then_some(Anomaly::Stray))
            .or(has_lost_majority.then_some(Anomaly::UndidLease))
    }

    /// A test plants the key of another holder, or removes what the test before has left.
    fn apply_fixture(&mut self, locks: &[Lock], at: Micros, request: &Request) {
        if request.after.is_none() {
            self.forget(locks, at, request.node, &request.key);
        } else if request.effect() != Effect::None {
            self.add_rival(request.node, &request.key, request.database);
        }
    }

    /// A server was emptied.
    pub(crate) fn flush(&mut self, locks: &[Lock], at: Micros, node: usize, database: Option<u32>) {
        let emptied = self
            .keys
            .iter()
            .filter(|(_, state)| database.is_none_or(|number| number == state.database));
        for key in emptied.map(|(key, _)| key.clone()).collect::<Vec<_>>() {
            self.forget(locks, at, node, &key);
        }
    }

    /// Ends all promises of a key at a server, so that a lease that a test has left covers no later work.
    fn forget(&mut self, locks: &[Lock], at: Micros, node: usize, key: &str) {
        let Some(state) = self.keys.get_mut(key) else { return };
        state.rivals.remove(&node);
        for holder in state.holders.values_mut() {
            holder.promises[node].until = holder.promises[node].until.min(at);
            let Some(lease) = holder.lease.map(|lease| &mut self.leases[lease]) else { continue };
            let kept = holder.promises.iter().filter(|promise| promise.until > at);
            if lease.covers(at) && kept.count() < locks[lease.lock].quorum() {
                lease.until = at;
                lease.is_released = true;
            }
        }
    }

    /// Begins, extends or ends the lease of a token whose promises may have changed.
    fn settle(
        &mut self,
        (index, lock): (usize, &Lock),
        request: &Request,
        token: Token,
        at: Micros,
    ) {
        let Some(state) = self.keys.get_mut(&request.key) else { return };
        let Some(holder) = state.holders.get_mut(&token) else { return };
        let mut ends = holder.promises.map(|promise| promise.until);
        ends.sort_unstable_by(|one, other| other.cmp(one));
        let until = ends[lock.quorum() - 1];
        let ttl = (until < NEVER).then_some(until - at);
        let current = holder.lease.map(|lease| &mut self.leases[lease]);
        if let Some(lease) = current.filter(|lease| !lease.is_released && lease.covers(at)) {
            let is_new_round = at - lease.last_grant() > RENEWAL_ROUND || lease.renewals.is_empty();
            if request.role() == Some(Role::Renew) && until != lease.until && is_new_round {
                lease.renewals.push(at);
            }
            lease.token = token;
            lease.ttl = lease.ttl.or(ttl.filter(|ttl| *ttl > 0));
            lease.is_released = until <= at;
            lease.until = until.max(at);
        } else if until > at {
            holder.lease = Some(self.leases.len());
            state.lease = holder.lease;
            holder.promises.iter_mut().for_each(|promise| promise.is_owed = true);
            self.leases.push(Lease {
                lock: index,
                key: request.key.clone(),
                token,
                from: at,
                until,
                ttl,
                is_released: false,
                let_go: None,
                renewals: Vec::new(),
            });
        }
    }
}

fn state_of<'a>(
    keys: &'a mut BTreeMap<Key, KeyState>,
    key: &str,
    database: u32,
) -> &'a mut KeyState {
    keys.entry(key.to_owned()).or_insert_with(|| KeyState { database, ..KeyState::default() })
}

impl KeyState {
    /// Notes whether the rival still has the key, and returns what the request has done to it.
    fn meet_rival(&mut self, request: &Request) -> Option<Anomaly> {
        if !self.rivals.contains(&request.node) {
            return None;
        }
        let (stays, anomaly) = match request.effect() {
            Effect::None => (request.before.is_some(), None),
            // The rival has left, or the lock is shared.
            Effect::Added => (false, None),

            Effect::Removed => (false, Some(Anomaly::DeletedRival)),
            Effect::Replaced => (false, Some(Anomaly::ChangedRival)),
            Effect::Counted | Effect::Armed | Effect::Renewed => {
                (true, Some(Anomaly::ChangedRival))
            }
        };
        if !stays {
            self.rivals.remove(&request.node);
        }
        anomaly
    }

    /// Changes the promises of a server. Returns a token whose key an earlier request has deleted.
    fn store(&mut self, request: &Request, at: Micros) -> Option<Token> {
        let effect = request.effect();
        let own = request.token.filter(|own| request.added().any(|token| token == *own));
        if let Some(token) = own.or_else(|| request.added().next()) {
            let replaced = request.removed().find_map(|old| self.holders.get(&old).cloned());
            if let Some(holder) = replaced.filter(|_| effect == Effect::Replaced) {
                // Some locks store a new value with each renewal.
                self.holders.entry(token).or_insert(holder);
            }
            if effect != Effect::Removed {
                let promise = &mut self.holders.entry(token).or_default().promises[request.node];
                promise.asked = request.arrived;
                promise.is_undone = false;
            }
        }
        let mut undone = None;
        for token in request.removed().filter(|_| effect == Effect::Removed) {
            let Some(holder) = self.holders.get_mut(&token) else { continue };
            let promise = &mut holder.promises[request.node];
            if promise.asked > request.arrived {
                promise.is_undone = true;
                undone = Some(token);
            } else {
                promise.until = at;
                promise.is_told = false;
            }
        }
        for token in request.removed().filter(|_| effect == Effect::Replaced) {
            if let Some(holder) = self.holders.get_mut(&token) {
                holder.promises[request.node] = Promise::default();
                holder.lease = None;
            }
        }
        let stored = request.after.as_ref().filter(|_| effect != Effect::None);
        for (stored, token) in
            stored.iter().flat_map(|stored| stored.tokens.iter().map(move |token| (stored, token)))
        {
            if let Some(holder) = self.holders.get_mut(token) {
                let promise = &mut holder.promises[request.node];
                promise.until = stored.expires;
                promise.is_told |= !request.is_abandoned;
            }
        }
        undone
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flush_goes_by_the_database_of_a_key_and_not_by_its_text() {
        let keys = [("job", 0), ("job (db 1)", 1), ("backup (db 1)", 0)];
        let left_by = |flushed| {
            let mut ledger = Ledger::default();
            keys.iter().for_each(|(key, database)| ledger.add_rival(0, key, *database));
            ledger.flush(&[], 0, 0, flushed);
            keys.map(|(key, _)| ledger.has_rival(0, key))
        };
        assert_eq!(left_by(Some(0)), [false, true, false]);
        assert_eq!(left_by(Some(1)), [true, false, true]);
        assert_eq!(left_by(None), [false; 3]);
    }
}
