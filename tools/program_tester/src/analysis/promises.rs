//! What each server has promised about one key of a lock. The ledger derives the leases from these promises.

use std::collections::{BTreeMap, BTreeSet};

use super::ledger::Anomaly;
use crate::MAX_NODES;
use crate::log::{Effect, Micros, NEVER, Request, Token};

/// One server's promise to keep a key for one token.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Promise {
    pub(super) until: Micros,
    /// When the request that stored the token reached the proxy.
    pub(super) requested_at: Micros,
    /// Whether the reply that grants the key could reach the program.
    pub(super) is_known_to_program: bool,
    /// Whether the token has got a lease, whose release has not yet run at this server.
    pub(super) awaits_release: bool,
    /// Whether that release has run, and no attempt since.
    pub(super) is_released: bool,
    /// Whether the late clean-up of an earlier attempt has deleted the key.
    pub(super) is_undone: bool,
    /// Whether the program has heard this server refuse a renewal, and the server has not stored the token since.
    pub(super) is_refused: bool,
}

/// What the servers have promised to one token.
#[derive(Clone, Debug, Default)]
pub(super) struct Holder {
    pub(super) promises: [Promise; MAX_NODES],
    /// The index of the token's latest lease.
    pub(super) lease: Option<usize>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct KeyState {
    pub(super) database: u32,
    pub(super) holders: BTreeMap<Token, Holder>,
    /// The servers at which a rival has the key.
    pub(super) rivals: BTreeSet<usize>,
    /// The index of the key's latest lease.
    pub(super) lease: Option<usize>,
}

impl KeyState {
    /// Whether some server keeps this key for the program without a TTL. A server at which a rival has replaced the key
    /// no longer does.
    pub(super) fn lacks_ttl(&self) -> bool {
        let mut promises =
            self.holders.values().flat_map(|holder| holder.promises.iter().enumerate());
        promises.any(|(node, promise)| promise.until == NEVER && !self.rivals.contains(&node))
    }

    /// If a rival, our imitation of another holder, has the key at the request's server: returns how the request has
    /// harmed the rival, and notes whether the rival still has the key.
    pub(super) fn meet_rival(&mut self, request: &Request) -> Option<Anomaly> {
        if !self.rivals.contains(&request.node) {
            return None;
        }
        let (rival_stays, anomaly) = match request.effect() {
            Effect::None => (request.before.is_some(), None),
            // The rival has left, or the lock is shared.
            Effect::Added => (false, None),
            Effect::Removed => (false, Some(Anomaly::DeletedRival)),
            Effect::Replaced => (false, Some(Anomaly::ChangedRival)),
            Effect::Counted | Effect::Armed | Effect::Renewed => {
                (true, Some(Anomaly::ChangedRival))
            }
        };
        if !rival_stays {
            self.rivals.remove(&request.node);
        }
        anomaly
    }

    /// Updates the promises of the request's server from what the request has done to the key. If it was a late request
    /// that has deleted the key of a later attempt, returns the token of that attempt.
    pub(super) fn apply(&mut self, request: &Request, at: Micros) -> Option<Token> {
        let effect = request.effect();
        self.add_holder(request);
        let undone = if effect == Effect::Removed { self.end_promises(request, at) } else { None };
        if effect == Effect::Replaced {
            self.drop_replaced_tokens(request);
        }
        if effect != Effect::None {
            self.set_expiry(request);
        }
        undone
    }

    /// Begins a promise to the token that a request has stored, if it has stored one. A hash may get several fields at
    /// once, so the token among the request's arguments is preferred.
    fn add_holder(&mut self, request: &Request) {
        let own = request.token.filter(|own| request.added().any(|token| token == *own));
        let Some(token) = own.or_else(|| request.added().next()) else { return };
        let effect = request.effect();
        let predecessor = request.removed().find_map(|old| self.holders.get(&old).cloned());
        if let Some(holder) = predecessor.filter(|_| effect == Effect::Replaced) {
            // Some locks store a new value with each renewal, so the new token inherits the lease of the old one.
            self.holders.entry(token).or_insert(holder);
        }
        if effect != Effect::Removed {
            let promise = &mut self.holders.entry(token).or_default().promises[request.node];
            promise.requested_at = request.arrived;
            promise.is_undone = false;
        }
    }

    /// Ends the promises to the tokens that a request has deleted. A deletion that was sent before the token was stored
    /// is no release, but the late clean-up of an earlier attempt. The program still relies on that promise, so it is
    /// only marked as undone, and its token is returned.
    fn end_promises(&mut self, request: &Request, at: Micros) -> Option<Token> {
        let mut undone = None;
        for token in request.removed() {
            let Some(holder) = self.holders.get_mut(&token) else { continue };
            let promise = &mut holder.promises[request.node];
            if promise.requested_at > request.arrived {
                promise.is_undone = true;
                undone = Some(token);
            } else {
                promise.until = at;
                promise.is_known_to_program = false;
            }
        }
        undone
    }

    /// Detaches the tokens that a request has overwritten from their promise and their lease. The lease does not end,
    /// because the new token has inherited it.
    fn drop_replaced_tokens(&mut self, request: &Request) {
        for token in request.removed() {
            if let Some(holder) = self.holders.get_mut(&token) {
                holder.promises[request.node] = Promise::default();
                holder.lease = None;
            }
        }
    }

    /// Lets the promise to each token in the key last until the key expires. The program learns of that only if the
    /// reply can reach it.
    fn set_expiry(&mut self, request: &Request) {
        let Some(stored) = &request.after else { return };
        for token in &stored.tokens {
            if let Some(holder) = self.holders.get_mut(token) {
                let promise = &mut holder.promises[request.node];
                promise.until = stored.expires;
                promise.is_refused = false;
                promise.is_known_to_program |= !request.is_abandoned;
            }
        }
    }
}
