//! Keys and leases while they are in use.

use std::collections::BTreeMap;

use leasehold_protocol::quorum;
use slotmap::{SlotMap, new_key_type};
use smallvec::SmallVec;

use super::node::{Gap, Loss};
use crate::Map;
use crate::classify::roles::{Role, ScriptId};
use crate::names::Token;
use crate::report::{Mark, SecondHolder, Spread};

new_key_type! {
    pub(crate) struct KeyId;
    pub(crate) struct LeaseId;
}

/// Servers count in whole milliseconds, and a line is stamped a little before or after its command.
pub(crate) const TOLERANCE: i64 = 2_000;
/// The commands of one round reach all nodes within this time.
pub(crate) const ROUND: i64 = 20_000;

/// How sure it is that a node stores a token, or that a key is free.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Trust {
    /// The key may have a holder that the log has not shown.
    #[default]
    Guessed,
    /// Such a holder would need a longer TTL.
    Likely,
    Proved,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Key {
    pub(crate) name: SmallVec<[u8; 32]>,
    pub(crate) database: u32,
    pub(crate) fingerprint: u64,
    pub(crate) slots: SmallVec<[Slot; 1]>,
    /// The last lease with a majority.
    pub(crate) holder: Option<LeaseId>,
    /// How many leases refer to it.
    pub(crate) leases: usize,
    /// Whether it was used as only locks are.
    pub(crate) is_lock: bool,
    /// Whether it was used as a counter or a cache.
    pub(crate) is_data: bool,
    /// Whether a release has named its token.
    pub(crate) checks_token: bool,
    pub(crate) has_release_script: bool,
    /// Whether clients read it and then renew or delete it, without a script.
    pub(crate) is_read_first: bool,
    /// Whether a holder has released it in that way.
    pub(crate) is_read_before_release: bool,
    /// Whether a client has sent `WATCH` for it.
    pub(crate) is_watched: bool,
    /// How often a holder's key was deleted without a token.
    pub(crate) deletions: u32,
    /// Whether that has happened on another connection than the holder's.
    pub(crate) is_pooled: bool,
    /// The longest that a holder has asked for.
    pub(crate) ttl: Option<i64>,
    /// Whether clients try a renewal before they acquire it.
    pub(crate) renews_first: bool,
    /// Its entry in the tally.
    pub(crate) row: Option<usize>,
    pub(crate) unclassified: BTreeMap<String, (u64, Mark)>,
}

impl Key {
    /// The logs may also be those of shards, or the client may use only one of the servers.
    pub(crate) fn quorum(&self, nodes: usize) -> usize {
        if self.slots.len() > 1 { quorum(u8::try_from(nodes).unwrap_or(u8::MAX)).into() } else { 1 }
    }

    pub(crate) fn slot(&self, node: u8) -> Option<usize> {
        self.slots.iter().position(|slot| slot.node == node)
    }

    pub(crate) fn cannot_classify(&mut self, command: String, mark: Mark) {
        let is_full = self.unclassified.len() >= 8 && !self.unclassified.contains_key(&command);
        let command = if is_full { "other commands".to_owned() } else { command };
        self.unclassified.entry(command).or_insert((0, mark)).0 += 1;
    }
}

/// A key at one node.
#[derive(Clone, Debug, Default)]
pub(crate) struct Slot {
    pub(crate) node: u8,
    pub(crate) holders: SmallVec<[LeaseId; 2]>,
    /// That it is free, if it has no holders.
    pub(crate) trust: Trust,
    /// Until when it has a value that is no token.
    pub(crate) occupied_until: i64,
    /// When the last holder that was not released has expired, and which.
    pub(crate) expired_at: i64,
    pub(crate) expired: Option<LeaseId>,
    pub(crate) last: Option<LeaseId>,
    /// When a client last sent `GET`, unless a write has followed.
    pub(crate) last_read: Option<i64>,
    pub(crate) known_upheavals: usize,
    pub(crate) waiters: Vec<Waiter>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Waiter {
    pub(crate) client: u64,
    pub(crate) token: u64,
    pub(crate) since: i64,
    pub(crate) last: i64,
}

/// One attempt to acquire a lock, and all that follows from it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Lease {
    pub(crate) key: KeyId,
    pub(crate) token: Token,
    pub(crate) acquired_by: Option<ScriptId>,
    pub(crate) copies: SmallVec<[NodeLease; 1]>,
    /// Whether an earlier lease had the same token.
    pub(crate) reuses_token: bool,
    /// The holder before it.
    pub(crate) predecessor: Option<LeaseId>,
    pub(crate) successor: Option<Box<(LeaseId, SecondHolder)>>,
    pub(crate) had_majority: bool,
    /// Whether its client came back when no majority had its token.
    pub(crate) is_lost: bool,
    pub(crate) waited: Option<i64>,
}

impl Lease {
    pub(crate) fn at(&self, node: u8) -> Option<&NodeLease> {
        self.copies.iter().find(|copy| copy.first.node == node)
    }

    /// Begins at `mark` if the node has had no command of this lease.
    pub(crate) fn at_mut(&mut self, mark: Mark) -> &mut NodeLease {
        let index = self.copies.iter().position(|copy| copy.first.node == mark.node);
        let index = index.unwrap_or_else(|| {
            self.copies.reserve_exact(1 + self.copies.len().min(1));
            self.copies.push(NodeLease::new(mark));
            self.copies.len() - 1
        });
        &mut self.copies[index]
    }

    pub(crate) fn stored(&self) -> impl Iterator<Item = &NodeLease> + Clone {
        self.copies.iter().filter(|copy| copy.was_stored && !copy.is_doubted)
    }

    pub(crate) fn is_released(&self) -> bool {
        self.copies.iter().any(|copy| copy.release.is_some())
    }

    /// Whether its client may still believe that it holds the lock.
    pub(crate) fn is_open(&self) -> bool {
        self.had_majority && !self.is_lost && !self.is_released()
    }
}

/// A lease at one node.
#[derive(Clone, Debug, Default)]
pub(crate) struct NodeLease {
    pub(crate) first: Mark,
    pub(crate) last_write: Mark,
    /// Of its first and its last command.
    pub(crate) clients: [u64; 2],
    pub(crate) was_stored: bool,
    /// Whether it has turned out that the attempt was probably denied.
    pub(crate) is_doubted: bool,
    pub(crate) has_attempt: bool,
    pub(crate) is_acquired_late: bool,
    pub(crate) is_shared: bool,
    /// Whether the last renewal has shortened the TTL: some releases leave the key for a minimum time.
    pub(crate) is_shortened: bool,
    /// Whether an attempt was denied only because of it.
    pub(crate) has_denied: bool,
    pub(crate) trust: Trust,
    pub(crate) ttl: i64,
    pub(crate) expires: i64,
    pub(crate) gone_at: Option<i64>,
    pub(crate) renewals: Spread,
    /// The time of the last of `renewals`.
    pub(crate) last_renewal: Option<i64>,
    pub(crate) renewals_sent: u32,
    pub(crate) unknown_outcomes: u32,
    pub(crate) closest_to_expiry: Option<i64>,
    pub(crate) release: Option<Attempt>,
    mishaps: Option<Box<Mishaps>>,
}

/// A renewal or a release.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Attempt {
    pub(crate) mark: Mark,
    pub(crate) script: ScriptId,
    /// It may have been guessed.
    pub(crate) role: Role,
    pub(crate) has_succeeded: bool,
    /// Whether the log proves that.
    pub(crate) is_proved: bool,
}

/// What only few leases have.
#[derive(Clone, Debug, Default)]
pub(crate) struct Mishaps {
    /// Since the last write.
    pub(crate) gap: Option<Gap>,
    pub(crate) loss: Option<Loss>,
    pub(crate) failure: Option<Failure>,
    /// A failure, and the success that shows that the token was there all along.
    pub(crate) refusal: Option<(Failure, Attempt)>,
    /// A failed renewal of a token that the log does not show being stored.
    pub(crate) unexplained: Option<Attempt>,
    pub(crate) late_renewal: Option<Attempt>,
    pub(crate) late_renewals: u32,
    pub(crate) is_stored_again: bool,
}

/// The holder has come back and not found its token. The other fields are as they were then.
#[derive(Clone, Debug)]
pub(crate) struct Failure {
    pub(crate) attempt: Attempt,
    pub(crate) last_write: Mark,
    pub(crate) expires: i64,
    pub(crate) gap: Option<Gap>,
    pub(crate) loss: Option<Loss>,
    pub(crate) trust: Trust,
    /// Whether the node had stored no other token after it.
    pub(crate) was_last: bool,
    /// Whether the token has been stored again since.
    pub(crate) is_repaired: bool,
}

impl Failure {
    /// Whether the node lacked the token at this time.
    pub(crate) fn covers(&self, at: i64) -> bool {
        let noticed = self.attempt.mark.at;
        let since = match &self.loss {
            Some(loss) => loss.mark.at,
            None if self.expires < noticed => self.expires,
            None => self.last_write.at.max(noticed - ROUND),
        };
        since <= at && (at <= noticed || !self.is_repaired)
    }
}

static NO_MISHAPS: Mishaps = Mishaps {
    gap: None,
    loss: None,
    failure: None,
    refusal: None,
    unexplained: None,
    late_renewal: None,
    late_renewals: 0,
    is_stored_again: false,
};

impl NodeLease {
    /// Before the node has stored anything.
    pub(crate) fn new(first: Mark) -> NodeLease {
        NodeLease { first, ..NodeLease::default() }
    }

    pub(crate) fn mishaps(&self) -> &Mishaps {
        self.mishaps.as_deref().unwrap_or(&NO_MISHAPS)
    }

    pub(crate) fn has_mishaps(&self) -> bool {
        self.mishaps.is_some()
    }

    pub(crate) fn mishaps_mut(&mut self) -> &mut Mishaps {
        self.mishaps.get_or_insert_default()
    }

    pub(crate) fn existing_mishaps(&mut self) -> Option<&mut Mishaps> {
        self.mishaps.as_deref_mut()
    }

    /// As of the last command on its key at its node.
    pub(crate) fn is_stored(&self) -> bool {
        self.was_stored && self.gone_at.is_none()
    }

    /// Whether its client has tried to store it. Otherwise it may be any argument of a script.
    pub(crate) fn is_token(&self) -> bool {
        self.was_stored || self.has_attempt && self.ttl < crate::NEVER
    }

    pub(crate) fn is_proved(&self) -> bool {
        self.trust == Trust::Proved && self.mishaps().gap.is_none()
    }

    pub(crate) fn has_failed(&self) -> bool {
        self.mishaps().failure.as_ref().is_some_and(|failure| !failure.is_repaired)
    }
}

/// The leases that are not judged yet.
#[derive(Clone, Debug, Default)]
pub(crate) struct Leases {
    pub(crate) all: SlotMap<LeaseId, Lease>,
    /// The latest lease, by the fingerprint of its key and token.
    pub(crate) by_token: Map<u64, LeaseId>,
    /// Oldest first.
    pub(crate) recent: std::collections::VecDeque<LeaseId>,
}

impl Leases {
    pub(crate) fn latest(&self, key: KeyId, token: &[u8]) -> Option<LeaseId> {
        self.by_token.get(&crate::fingerprint((key, token))).copied()
    }

    pub(crate) fn insert(&mut self, key: KeyId, token: &[u8]) -> LeaseId {
        let id = self.all.insert_with_key(|id| Lease {
            key,
            token: Token(SmallVec::from_slice(token)),
            reuses_token: self.by_token.insert(crate::fingerprint((key, token)), id).is_some(),
            ..Lease::default()
        });
        self.recent.push_back(id);
        id
    }

    pub(crate) fn remove(&mut self, id: LeaseId) {
        let Some(lease) = self.all.get(id) else { return };
        let entry = self.by_token.entry(crate::fingerprint((lease.key, lease.token.reveal())));
        entry.and_replace_entry_with(|_, latest| (latest != id).then_some(latest));
        self.all.remove(id);
    }
}
