//! What the servers really stored. The ledger has their promises, which outlast a key that is taken away.

use leasehold_program_tester::kept::{
    Anomaly, Effect, Entry, Event, Key, Ledger, NEVER, Request, Token,
};
use leasehold_program_tester::{Fault, Lock, Log, Micros, Role};

/// Whose a key or a request is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Owner {
    /// The index of a lease in the ledger.
    Lease(usize),
    Rival,
    /// A try of the program that got no majority.
    Try,
}

/// A time in which one server had a key with one token.
#[derive(Clone, Debug)]
pub(super) struct Stay {
    pub(super) node: usize,
    pub(super) key: Key,
    pub(super) owner: Owner,
    /// `None` for the rival.
    token: Option<Token>,
    /// The index of the request that has stored it. `None` for the rival.
    pub(super) grant: Option<usize>,
    pub(super) from: Micros,
    /// When it was removed, or when it expires.
    pub(super) until: Micros,
    /// When it would have expired.
    pub(super) expires: Micros,
    pub(super) ending: Ending,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ending {
    /// Perhaps only after the run.
    Expiry,
    /// The runtime has removed it.
    Vanished,
    Flushed,
    /// The rival has released it.
    Left,
    /// By the request with this index.
    Removed(usize),
}

/// A request on a lock that a server has run.
#[derive(Clone, Debug)]
pub(super) struct Ran<'a> {
    pub(super) at: Micros,
    pub(super) request: &'a Request,
    pub(super) role: Role,
    /// The lease that it is about.
    pub(super) sender: Owner,
    /// The indices of the stays that it has met.
    pub(super) met: Vec<usize>,
    pub(super) is_stray: bool,
}

#[derive(Debug, Default)]
pub(super) struct Storage<'a> {
    pub(super) ledger: Ledger,
    pub(super) requests: Vec<Ran<'a>>,
    pub(super) stays: Vec<Stay>,
}

impl<'a> Storage<'a> {
    pub(super) fn replay(locks: &[Lock], log: &'a Log) -> Storage<'a> {
        let mut storage = Storage::default();
        for Entry { at, event, .. } in &log.entries {
            if let Event::Request(request) = event {
                storage.request(locks, *at, request);
            } else if let Event::Fault {
                fault: Fault::Steal | Fault::Amnesia,
                node: Some(node),
                key,
                ..
            } = event
            {
                storage.end_all(*node, key, *at, Ending::Vanished);
            } else if let Event::Rival { node, key, database } = event {
                // `RESTORE` replaces no key.
                storage.end_all(*node, key, *at, Ending::Vanished);
                storage.ledger.add_rival(*node, key, *database);
                storage.stays.push(Stay::of_rival(*node, key, *at));
            } else if let Event::Flushed { node, database } = event {
                storage.ledger.flush(locks, *at, *node, *database);
                let stays = storage.stays.iter_mut().filter(|stay| stay.node == *node);
                stays
                    .filter(|stay| stay.until > *at)
                    .for_each(|stay| stay.end(*at, Ending::Flushed));
            }
        }
        storage
    }

    /// The indices of the stays that have not been ended, although they may have expired.
    fn open(&self, node: usize, key: &str) -> Vec<usize> {
        let is_open =
            |stay: &Stay| stay.node == node && stay.key == key && stay.ending == Ending::Expiry;
        (0..self.stays.len()).filter(|index| is_open(&self.stays[*index])).collect()
    }

    fn end_all(&mut self, node: usize, key: &str, at: Micros, ending: Ending) {
        for index in self.open(node, key) {
            self.stays[index].end(at, ending);
        }
    }

    fn request(&mut self, locks: &[Lock], at: Micros, request: &'a Request) {
        let Some((lock, role)) = request.part else { return };
        let (node, key, index) = (request.node, &request.key, self.requests.len());
        let has_token =
            locks[lock].usages.get(&request.signature).is_some_and(|usage| usage.has_token);
        let latest = || (!has_token).then_some(self.ledger.latest(key)?.token);
        let lease =
            request.token.or_else(latest).and_then(|token| self.ledger.lease_of(key, token));
        let is_of_try = matches!(role, Role::Acquire | Role::Cleanup | Role::Fixture);
        let sender = lease.filter(|_| !is_of_try).map_or(Owner::Try, Owner::Lease);

        let mut met = Vec::new();
        for open in self.open(node, key) {
            let stay = &mut self.stays[open];
            let is_there = request.before.as_ref().is_some_and(|before| {
                stay.token.is_none_or(|token| before.tokens.contains(&token))
                    // An earlier stay of this token has expired.
                    && stay.until >= before.expires.min(at)
            });
            if !is_there {
                stay.end(at, Ending::Vanished);
                continue;
            }
            met.push(open);
            let is_removed =
                request.removed().any(|token| stay.token.is_none_or(|own| own == token));
            if is_removed && request.effect() == Effect::Replaced && stay.owner == sender {
                // Some locks store a new value with each renewal.
                stay.token = request.added().next();
            } else if is_removed {
                stay.until = at;
                stay.ending = Ending::Removed(index);
                continue;
            }
            stay.expires = request.after.as_ref().map_or(at, |after| after.expires);
            stay.until = stay.expires;
        }
        for token in request.added() {
            if met.iter().all(|stay| self.stays[*stay].token != Some(token)) {
                let until = request.after.as_ref().map_or(at, |after| after.expires);
                let (token, grant) = (Some(token), Some(index));
                let stay = Stay::of_rival(node, key, at);
                self.stays.push(Stay {
                    owner: sender,
                    token,
                    grant,
                    until,
                    expires: until,
                    ..stay
                });
            }
        }
        if request.fault == Some(Fault::Busy) {
            for stay in met.iter().copied() {
                if self.stays[stay].owner == Owner::Rival {
                    self.stays[stay].end(at, Ending::Left);
                }
            }
        }
        let is_stray = self.ledger.apply(locks, at, request) == Some(Anomaly::Stray);
        self.requests.push(Ran { at, request, role, sender, met, is_stray });
        self.give_to_leases(key, at);
    }

    /// A try's keys belong to its lease once that has begun.
    fn give_to_leases(&mut self, key: &str, at: Micros) {
        let stays = self.stays.iter_mut().filter(|stay| stay.key == key && stay.until > at);
        for stay in stays.filter(|stay| stay.owner != Owner::Rival) {
            let lease = stay.token.and_then(|token| self.ledger.lease_of(key, token));
            let is_current = |lease: &usize| self.ledger.leases[*lease].until > at;
            if let Some(lease) = lease.filter(is_current) {
                stay.owner = Owner::Lease(lease);
            }
        }
    }
}

impl Ran<'_> {
    /// Whether it is an attempt that has found the lock taken. Some scripts say so with an error.
    pub(super) fn is_denied(&self) -> bool {
        self.role == Role::Acquire
            && self.request.effect() == Effect::None
            && !self.met.is_empty()
            && self.request.error.as_deref() != Some("NOSCRIPT")
    }
}

impl Stay {
    fn of_rival(node: usize, key: &str, from: Micros) -> Stay {
        Stay {
            node,
            key: key.to_owned(),
            owner: Owner::Rival,
            token: None,
            grant: None,
            from,
            until: NEVER,
            expires: NEVER,
            ending: Ending::Expiry,
        }
    }

    /// Does nothing if it has ended before.
    fn end(&mut self, at: Micros, ending: Ending) {
        if self.until > at {
            self.until = at;
            self.ending = ending;
        }
    }
}
