//! Who holds which lock: the leases that follow from what each server has promised to the program.
//!
//! A promise lasts until the TTL ends, the program releases the key, or a fixture, a flush or the scheduler removes it.
//! A promise does not end when a rival takes the key, because no program can know that. Once a server has told the
//! program, the lease is *refused*.

use std::collections::{BTreeMap, BTreeSet};

use super::promises::{Holder, KeyState, Promise};
use crate::guesses::thresholds::RENEWAL_ROUND;
use crate::log::{Effect, Event, Hint, Key, Micros, NEVER, Request, Scheduling, Token, tokens};
use crate::profile::{Lock, Usage};
use crate::{Fault, MAX_NODES, Role};

/// A time in which a majority of the servers had promised a key to one token.
#[derive(Clone, Debug)]
pub struct Lease {
    pub(crate) lock: usize,
    pub key: Key,
    pub token: Token,
    pub from: Micros,
    /// The time of the release, or else the end of the promises so far.
    pub until: Micros,
    /// The first TTL.
    pub(crate) ttl: Option<Micros>,
    /// Whether a release, a fixture, a flush or the scheduler has ended the lease before it expired.
    pub is_released: bool,
    /// When the program's release ran, even if the lease had expired by then.
    pub let_go: Option<Micros>,
    /// When the program had heard so many servers refuse a renewal that no majority was left. Errors and timeouts are
    /// no refusals.
    pub(crate) refused: Option<Micros>,
    /// When renewals moved `until`.
    pub(crate) renewals: Vec<Micros>,
}

impl Lease {
    pub(crate) fn covers(&self, at: Micros) -> bool {
        (self.from..=self.until).contains(&at)
    }

    /// Whether the lease has run out by `now` without a release in time.
    pub fn has_expired(&self, now: Micros) -> bool {
        !self.is_released && self.until < now
    }

    /// When the lease was last renewed, or else when it began.
    pub(crate) fn last_grant(&self) -> Micros {
        self.renewals.last().copied().unwrap_or(self.from)
    }
}

/// What is wrong with a request, given the state in which it has found the key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Anomaly {
    DeletedRival,
    ChangedRival,
    /// A renewal has run after the release.
    Stray,
    /// The late clean-up of an earlier attempt has deleted a key that a later attempt needed for its majority.
    UndidLease,
}

/// The promises and leases of one copy. Pass it the requests in the order in which they ran.
#[derive(Clone, Debug, Default)]
pub struct Ledger {
    /// In the order in which they began.
    pub leases: Vec<Lease>,
    keys: BTreeMap<Key, KeyState>,
}

impl Ledger {
    /// The role of a request that is about to run. What such requests did in the undisturbed runs decides, or for a new
    /// kind of request, the commands in it. Some libraries use one script for two roles, which the state of the
    /// sender's token at this server tells apart.
    pub(crate) fn role(&self, lock: &Lock, request: &Request) -> Role {
        let learned = lock.usages.get(&request.signature).copied();
        let usage = learned.unwrap_or_else(|| Usage::guessed(request.hint));
        let holder = self.holder(request, usage.has_token);
        let promise = holder.map(|holder| holder.promises[request.node]).unwrap_or_default();
        // A script that both acquires and renews is an attempt until the program has heard of a grant.
        let renews_own_key = usage.renews && promise.is_known_to_program;
        // An `EXPIRE` that also renews sets the first TTL only if the key has none, as after `SETNX`.
        let sets_first_ttl = usage.arms && (promise.until == NEVER || !usage.renews);
        // A deletion without a lease cleans up after a failed attempt.
        let ends_lease = promise.awaits_release || usage.stores_result;
        if usage.acquires && !renews_own_key {
            Role::Acquire
        } else if sets_first_ttl {
            Role::Arm
        } else if usage.renews {
            Role::Renew
        } else if usage.releases {
            if ends_lease { Role::Release } else { Role::Cleanup }
        } else if usage.is_fixture {
            Role::Fixture
        } else if learned.is_some() && request.hint == Hint::None {
            Role::Check
        } else {
            Role::Other
        }
    }

    /// The token for which a request acts. A kind of request that never has a token, such as a plain `DEL`, is taken to
    /// act for the latest lease of its key. If its kind `has_token`, but this one is unknown, it acts for no lease.
    fn token(&self, request: &Request, has_token: bool) -> Option<Token> {
        let latest = || (!has_token).then_some(self.latest(&request.key)?.token);
        request.token.or_else(latest)
    }

    /// The promises to the token for which a request acts.
    fn holder(&self, request: &Request, has_token: bool) -> Option<&Holder> {
        self.keys.get(&request.key)?.holders.get(&self.token(request, has_token)?)
    }

    pub(crate) fn leases_of(&self, lock: usize) -> impl DoubleEndedIterator<Item = &Lease> {
        self.leases.iter().filter(move |lease| lease.lock == lock)
    }

    /// The latest lease of a key, whether or not it has ended.
    pub fn latest(&self, key: &str) -> Option<&Lease> {
        self.keys.get(key)?.lease.map(|index| &self.leases[index])
    }

    /// The index of the latest lease of a token.
    pub fn lease_of(&self, key: &str, token: Token) -> Option<usize> {
        self.keys.get(key)?.holders.get(&token)?.lease
    }

    /// Whether the lease for which a request acts has already been released at the request's server. A renewal that
    /// runs then is a stray.
    pub(crate) fn is_released(&self, lock: &Lock, request: &Request) -> bool {
        self.holder(request, usually_has_token(lock, request))
            .is_some_and(|holder| holder.promises[request.node].is_released)
    }

    pub(crate) fn has_rival(&self, node: usize, key: &str) -> bool {
        self.keys.get(key).is_some_and(|state| state.rivals.contains(&node))
    }

    pub fn add_rival(&mut self, node: usize, key: &str, database: u32) {
        state_of(&mut self.keys, key, database).rivals.insert(node);
    }

    /// A key that some server keeps for the program without a TTL, so that a crash would leave it locked for ever.
    pub(crate) fn key_without_ttl(&self) -> Option<&Key> {
        self.keys.iter().find(|(_, state)| state.lacks_ttl()).map(|(key, _)| key)
    }

    /// Updates the ledger for any event of its copy. Besides requests, a rival can take a key, the program can flush a
    /// server, and the scheduler can delete a key at all servers, as for `--lose-lock`.
    pub(crate) fn follow(&mut self, locks: &[Lock], at: Micros, event: &Event) {
        if let Event::Request(request) = event {
            self.apply(locks, at, request);
        } else if let Event::Rival { node, key, database } = event {
            self.add_rival(*node, key, *database);
        } else if let Event::Flushed { node, database } = event {
            self.flush(locks, at, *node, *database);
        } else if let Event::Scheduled(
            Scheduling::Disturbed { key, .. } | Scheduling::Expired(key),
        ) = event
        {
            (0..MAX_NODES).for_each(|node| self.forget(locks, at, node, key));
        }
    }

    /// Updates the ledger for a request that a server has run, and returns what is wrong with the request. Requests
    /// that have failed without an effect, or concern no lock, are ignored. What the fixture of a test does to a key is
    /// no mistake of the program, and neither is storing a result in the key.
    pub fn apply(&mut self, locks: &[Lock], at: Micros, request: &Request) -> Option<Anomaly> {
        let (index, role) = request.part?;
        // A request of a web server may be left from a run that knew other locks.
        let lock = locks.get(index)?;
        let effect = request.effect();
        let has_failed = request.error.is_some() && effect == Effect::None;
        if has_failed || request.is_on_other_field() {
            return None;
        }
        let plants_key = role == Role::Other && effect == Effect::Added && !request.is_conditional;
        if role == Role::Fixture || plants_key {
            self.apply_fixture(locks, at, request);
            return None;
        }
        let has_stored_result = request.after.is_some()
            && effect != Effect::None
            && lock.usages.get(&request.signature).is_some_and(|usage| usage.stores_result);
        if has_stored_result {
            // A cache may replace its marker with the computed page, which ends the lease as a deletion would. But the
            // key stays and lets nobody in, so replacing a rival's marker is no anomaly.
            self.apply(locks, at, &Request { after: None, token: None, ..request.clone() });
            return None;
        }
        self.apply_to_promises((index, lock), role, at, request)
    }

    /// Updates the promises and leases for a request of the program on its lock. Returns the first anomaly that
    /// applies: the request has harmed a rival's key, is a renewal after its own release, or is a late clean-up that
    /// has cost a later lease its majority.
    fn apply_to_promises(
        &mut self,
        (index, lock): (usize, &Lock),
        role: Role,
        at: Micros,
        request: &Request,
    ) -> Option<Anomaly> {
        let is_stray = role == Role::Renew && self.is_released(lock, request);
        let sender = self.token(request, usually_has_token(lock, request));
        let state = state_of(&mut self.keys, &request.key, request.database);
        let harm_to_rival = state.meet_rival(request);
        // A rival's key promises nothing to the program, even if the program has renewed it.
        let is_own_key = harm_to_rival.is_none() && !state.rivals.contains(&request.node);
        let undone = if is_own_key { state.apply(request, at) } else { None };
        if let Some(token) = sender {
            self.track_release(token, role, at, request);
        }
        let concerned = tokens(&request.before).iter().chain(tokens(&request.after));
        for token in concerned.copied().collect::<BTreeSet<Token>>() {
            self.update_lease((index, lock), request, token, at);
        }
        if let Some(token) = sender {
            self.track_refusal(lock, token, at, request);
        }
        let has_undone_lease =
            undone.is_some_and(|token| self.has_lost_majority(lock, &request.key, token, at));
        harm_to_rival
            .or(is_stray.then_some(Anomaly::Stray))
            .or(has_undone_lease.then_some(Anomaly::UndidLease))
    }

    /// Notes that the program has released a token at one server, whether or not the key still had it. Later renewals
    /// are then strays, until a new attempt uses the token again. The inner release of a re-entrant lock only lowers a
    /// counter, and releases nothing. Nor does a release that was sent before the token was stored.
    fn track_release(&mut self, token: Token, role: Role, at: Micros, request: &Request) {
        let Some(state) = self.keys.get_mut(&request.key) else { return };
        let Some(holder) = state.holders.get_mut(&token) else { return };
        let promise = &mut holder.promises[request.node];
        if role == Role::Acquire {
            promise.is_released = false;
        } else if role == Role::Release
            && request.effect() != Effect::Counted
            && request.arrived >= promise.requested_at
        {
            *promise = Promise { until: promise.until, is_released: true, ..Promise::default() };
            if let Some(lease) = holder.lease {
                self.leases[lease].let_go.get_or_insert(at);
            }
        }
    }

    /// Notes that a server has refused to renew a token, and whether a majority is still possible. A reply that a fault
    /// delays may never be read, so it does not count.
    fn track_refusal(&mut self, lock: &Lock, token: Token, at: Micros, request: &Request) {
        let holders = self.keys.get_mut(&request.key).map(|state| &mut state.holders);
        let Some(holder) = holders.and_then(|it| it.get_mut(&token)) else { return };
        let is_prompt = request
            .fault
            .is_none_or(|it| matches!(it, Fault::Steal | Fault::Busy | Fault::Amnesia));
        holder.promises[request.node].is_refused |= request.role() == Some(Role::Renew)
            && request.effect() == Effect::None
            && !tokens(&request.before).contains(&token)
            && is_prompt
            && !request.is_abandoned;
        let refusals = holder.promises.iter().filter(|promise| promise.is_refused).count();
        let lacks_majority = refusals + lock.quorum() > lock.nodes.len();
        if let Some(lease) = holder.lease.map(|index| &mut self.leases[index]) {
            lease.refused = lease.refused.or(Some(at)).filter(|_| lacks_majority);
        }
    }

    /// Whether late clean-ups have left a current lease with its key at fewer than a majority of the servers. With
    /// three servers, the first key that a lease loses may do no harm, but after the second, another client can get the
    /// lock.
    fn has_lost_majority(&self, lock: &Lock, key: &str, token: Token, at: Micros) -> bool {
        let Some(holder) = self.keys[key].holders.get(&token) else { return false };
        let kept =
            holder.promises.iter().filter(|promise| promise.until > at && !promise.is_undone);
        holder.lease.is_some_and(|lease| self.leases[lease].covers(at))
            && kept.count() < lock.quorum()
    }

    /// Follows a request of a test's fixture. A deletion removes what the previous test has left, and so ends its
    /// promises. A write plants the key of another holder, which is then treated as a rival.
    fn apply_fixture(&mut self, locks: &[Lock], at: Micros, request: &Request) {
        if request.after.is_none() {
            self.forget(locks, at, request.node, &request.key);
        } else if request.effect() != Effect::None {
            self.add_rival(request.node, &request.key, request.database);
        }
    }

    /// Ends the promises of a server that the program has emptied, as tests do between their cases: those in one
    /// database after `FLUSHDB`, and all after `FLUSHALL`.
    pub fn flush(&mut self, locks: &[Lock], at: Micros, node: usize, database: Option<u32>) {
        let emptied = self
            .keys
            .iter()
            .filter(|(_, state)| database.is_none_or(|number| number == state.database));
        for key in emptied.map(|(key, _)| key.clone()).collect::<Vec<_>>() {
            self.forget(locks, at, node, &key);
        }
    }

    /// Ends all promises of a key at one server, because a fixture, a flush or the scheduler has removed the key. A
    /// lease that loses its majority by that counts as released, so that a lease which one test has left covers no work
    /// of the next.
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

    /// Begins, extends or ends the lease of a token after a request may have changed its promises. A lease lasts for as
    /// long as a majority of the servers keeps the token. One that has ended is never revived: a new majority begins a
    /// new lease.
    fn update_lease(
        &mut self,
        (index, lock): (usize, &Lock),
        request: &Request,
        token: Token,
        at: Micros,
    ) {
        let Some(state) = self.keys.get_mut(&request.key) else { return };
        let Some(holder) = state.holders.get_mut(&token) else { return };
        let mut latest_first = holder.promises.map(|promise| promise.until);
        latest_first.sort_unstable_by(|one, other| other.cmp(one));
        let until = latest_first[lock.quorum() - 1];
        let ttl = (until < NEVER).then_some(until - at);
        let current = holder.lease.map(|lease| &mut self.leases[lease]);
        if let Some(lease) = current.filter(|lease| !lease.is_released && lease.covers(at)) {
            // A renewal reaches the servers one after the other, but counts only once.
            let is_new_round = at - lease.last_grant() > RENEWAL_ROUND || lease.renewals.is_empty();
            if request.role() == Some(Role::Renew) && until != lease.until && is_new_round {
                lease.renewals.push(at);
            }
            lease.token = token;
            // After `SETNX`, the first TTL comes only with a later request.
            lease.ttl = lease.ttl.or(ttl.filter(|ttl| *ttl > 0));
            lease.is_released = until <= at;
            lease.until = until.max(at);
        } else if until > at {
            holder.lease = Some(self.leases.len());
            state.lease = holder.lease;
            holder.promises.iter_mut().for_each(|promise| promise.awaits_release = true);
            self.leases.push(Lease {
                lock: index,
                key: request.key.clone(),
                token,
                from: at,
                until,
                ttl,
                is_released: false,
                let_go: None,
                refused: None,
                renewals: Vec::new(),
            });
        }
    }
}

/// Whether requests of this kind had a token among their arguments in the undisturbed runs.
fn usually_has_token(lock: &Lock, request: &Request) -> bool {
    lock.usages.get(&request.signature).is_some_and(|usage| usage.has_token)
}

fn state_of<'a>(
    keys: &'a mut BTreeMap<Key, KeyState>,
    key: &str,
    database: u32,
) -> &'a mut KeyState {
    keys.entry(key.to_owned()).or_insert_with(|| KeyState { database, ..KeyState::default() })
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
