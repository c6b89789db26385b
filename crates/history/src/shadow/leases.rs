//! All leases that are not judged yet, and how to find them by their tokens.

use slotmap::SlotMap;
use smallvec::SmallVec;

use super::state::{KeyId, Lease, LeaseId};
use crate::Map;
use crate::client::Client;
use crate::names::Token;

/// The leases that are not judged yet.
#[derive(Clone, Debug, Default)]
pub(crate) struct Leases {
    pub(crate) all: SlotMap<LeaseId, Lease>,
    /// The latest lease, by the fingerprint of its key and token.
    pub(crate) by_token: Map<u64, LeaseId>,
    /// The latest denied try on each connection. The lease may have been forgotten since.
    pub(crate) by_waiter: Map<(KeyId, Client), LeaseId>,
    /// The latest leases, oldest first.
    pub(crate) recent: std::collections::VecDeque<LeaseId>,
    /// See [`Options::tokens_are_fresh`](crate::Options::tokens_are_fresh).
    pub(crate) tokens_are_fresh: bool,
}

impl Leases {
    /// The latest lease of this key with this token, unless it has been forgotten.
    pub(crate) fn latest(&self, key: KeyId, token: &[u8]) -> Option<LeaseId> {
        self.by_token.get(&crate::fingerprint((key, token))).copied()
    }

    /// Begins a lease, which becomes the latest one of its token. If the token was used before, the new lease inherits
    /// the nodes that it has tried, and whether it has held the lock without releasing it, as a holder has that stores
    /// a lost key again.
    pub(crate) fn insert(&mut self, key: KeyId, token: &[u8]) -> LeaseId {
        let id = self.all.insert_with_key(|id| Lease {
            key,
            token: Token(SmallVec::from(token)),
            earlier: self.by_token.insert(crate::fingerprint((key, token)), id),
            ..Lease::default()
        });
        if let Some(earlier) = self.all[id].earlier.and_then(|earlier| self.all.get_mut(earlier)) {
            earlier.is_superseded = true;
            let has_held =
                (earlier.had_majority || earlier.follows_own_hold) && !earlier.is_released();
            self.all[id].nodes_tried = earlier.nodes_tried;
            self.all[id].follows_own_hold = has_held;
        }
        self.recent.push_back(id);
        id
    }

    /// Gives a lease another token, after its holder has overwritten its own value. The first token still leads to the
    /// lease, because the holder may yet release with that one.
    pub(crate) fn replace_token(&mut self, id: LeaseId, token: &[u8]) {
        let lease = &mut self.all[id];
        let (key, old) = (lease.key, std::mem::replace(&mut lease.token, Token::from(token)));
        if lease.first_token.is_none() {
            lease.first_token = Some(Box::new(old));
        } else {
            forget_token(&mut self.by_token, id, key, &old);
        }
        let earlier = self.by_token.insert(crate::fingerprint((key, token)), id);
        if let Some(earlier) = earlier.filter(|it| *it != id).and_then(|it| self.all.get_mut(it)) {
            earlier.is_superseded = true;
        }
    }

    /// Forgets a lease, and the tokens that lead to it.
    pub(crate) fn remove(&mut self, id: LeaseId) {
        let Some(lease) = self.all.get(id) else { return };
        for token in std::iter::once(&lease.token).chain(lease.first_token.as_deref()) {
            forget_token(&mut self.by_token, id, lease.key, token);
        }
        self.all.remove(id);
    }
}

/// Removes a token from the index, unless it has since come to stand for a later lease than `id`.
#[inline]
fn forget_token(by_token: &mut Map<u64, LeaseId>, id: LeaseId, key: KeyId, token: &Token) {
    let entry = by_token.entry(crate::fingerprint((key, token.reveal())));
    entry.and_replace_entry_with(|_, latest| (latest != id).then_some(latest));
}
