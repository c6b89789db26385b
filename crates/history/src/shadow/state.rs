//! Keys while they are in use, and what they share with their leases.

use std::collections::BTreeMap;

use leasehold_protocol::quorum;
use slotmap::new_key_type;
use smallvec::SmallVec;

pub(crate) use super::lease::{Attempt, Failure, Lease, Leases, NodeLease, Sender, Suspect};
use crate::client::Client;
use crate::report::{Mark, Meaning, Reason};

new_key_type! {
    pub(crate) struct KeyId;
    pub(crate) struct LeaseId;
}

/// Servers count in whole milliseconds, and a line is stamped a little before or after its command.
pub(crate) const TOLERANCE: i64 = 2_000;
/// The commands of one round reach all nodes within this time.
pub(crate) const ROUND: i64 = 20_000;
/// Clients clean up a denied attempt within this time. A later release comes from a holder.
pub(crate) const CLEAN_UP_WITHIN: i64 = 250_000;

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
    /// How often a client has sent `GET` for it, and how often no write of a holder has followed.
    pub(crate) reads: u32,
    pub(crate) idle_reads: u32,
    /// How many leases have held it, and how many of them the acquiring connection has deleted.
    pub(crate) grants: u32,
    pub(crate) own_deletions: u32,
    /// Whether it has been incremented.
    pub(crate) is_counter: bool,
    /// Whether scripts compare only a part of its value.
    pub(crate) compares_part: bool,
    /// Whether a client has tried again and again without cleaning up.
    pub(crate) skips_clean_up: bool,
    /// Whether a client has sent `WATCH` for it.
    pub(crate) is_watched: bool,
    /// How often a holder's key was deleted without a token.
    pub(crate) deletions: u32,
    /// Whether that has happened on another connection than the holder's.
    pub(crate) is_pooled: bool,
    /// The longest that a holder has asked for.
    pub(crate) ttl: Option<i64>,
    /// The same, without those that never end.
    pub(crate) finite_ttl: Option<i64>,
    /// The longest hold that has ended with a release.
    pub(crate) longest_hold: i64,
    /// Whether any client has renewed or released it.
    pub(crate) has_had_holder: bool,
    /// Whether several connections have tried to acquire it.
    pub(crate) has_rivals: bool,
    /// Whether a holder has been served from another machine than the one that acquired.
    pub(crate) crosses_hosts: bool,
    /// Whether a token has got it after several denials.
    pub(crate) has_had_waiter: bool,
    /// Whether clients release it after an attempt that was denied.
    pub(crate) cleans_up: bool,
    /// Whether a client has released it after another attempt with the same token was denied.
    pub(crate) shares_token: bool,
    /// Whether a command without a token has renewed or deleted it.
    pub(crate) skips_token: bool,
    /// Whether the script that acquires it also renews it, by storing it.
    pub(crate) renews_by_storing: bool,
    /// Whether the log has scripts with a reply, and without their calls.
    pub(crate) has_unseen_scripts: bool,
    /// Whether the text of such a script is missing too.
    pub(crate) has_unknown_scripts: bool,
    /// Whether the outcomes of its commands are known.
    pub(crate) has_replies: bool,
    /// Whether clients try a renewal before they acquire it.
    pub(crate) renews_first: bool,
    /// Its entry in the tally.
    pub(crate) row: Option<usize>,
    /// Commands that belong to no lease.
    pub(crate) unexplained: BTreeMap<(Reason, String), (u64, Mark)>,
}

impl Key {
    /// `voters` is the number of Redlock's nodes, or 1. A client may also use only one of them.
    pub(crate) fn quorum(&self, voters: usize) -> usize {
        if self.slots.len() > 1 {
            quorum(u8::try_from(voters).unwrap_or(u8::MAX)).into()
        } else {
            1
        }
    }

    pub(crate) fn slot(&self, node: u8) -> Option<usize> {
        self.slots.iter().position(|slot| slot.node == node)
    }

    pub(crate) fn cannot_explain(&mut self, reason: Reason, command: String, mark: Mark) {
        let mut id = (reason, command);
        if self.unexplained.len() >= 8 && !self.unexplained.contains_key(&id) {
            id.1 = "other commands".to_owned();
        }
        self.unexplained.entry(id).or_insert((0, mark)).0 += 1;
    }

    /// Whether its use shows that it is a lock.
    pub(crate) fn is_used_as_lock(&self) -> bool {
        // Other keys are read, or mostly left to expire.
        let is_taken_in_turns = self.has_rivals
            && self.own_deletions > 2
            && self.own_deletions > self.grants / 2
            && self.idle_reads < self.own_deletions
            && !self.is_data;
        (self.is_lock || is_taken_in_turns) && (self.checks_token || !self.is_counter)
    }

    pub(crate) fn note_ttl(&mut self, ttl: Option<i64>) {
        self.ttl = self.ttl.max(ttl);
        self.finite_ttl = self.finite_ttl.max(ttl.filter(|ttl| *ttl < crate::NEVER));
    }
}

/// A key at one node.
#[derive(Clone, Debug, Default)]
pub(crate) struct Slot {
    pub(crate) node: u8,
    pub(crate) holders: SmallVec<[LeaseId; 2]>,
    /// That it is free, if it has no holders.
    pub(crate) trust: Trust,
    /// What denies attempts, if no holder does.
    pub(crate) occupant: Option<Box<Occupant>>,
    /// When the last holder that was not released has expired.
    pub(crate) expired_at: i64,
    /// Leases that have lost the key, and whose clients may not know. The latest is last.
    pub(crate) former: SmallVec<[LeaseId; 2]>,
    pub(crate) last_try: Option<Try>,
    /// When a client last sent `EXISTS` or `WATCH` for it, if its name says "lock".
    pub(crate) checked_at: i64,
    /// How many attempts there were.
    pub(crate) tries: u32,
    pub(crate) last: Option<LeaseId>,
    /// When and from which connection the last `GET` came, unless a write has followed.
    pub(crate) last_read: Option<(i64, Client)>,
    pub(crate) known_events: usize,
    pub(crate) waiters: Vec<Waiter>,
}

impl Slot {
    /// Until when it has a value that is no token.
    pub(crate) fn occupied_until(&self) -> i64 {
        self.occupant.as_ref().map_or(0, |occupant| occupant.until)
    }
}

/// A value in the key that belongs to no lease of the log.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Occupant {
    /// The line that shows it: data is stored, a live capture asks, or an attempt is denied.
    pub(crate) shown_by: (Mark, Meaning),
    /// Until when it is known to be there.
    pub(crate) until: i64,
    pub(crate) denials: u32,
    /// Until when it has denied attempts that seemed to be granted.
    pub(crate) denied_all_until: i64,
    /// When it has turned out to be a lease that began before the log.
    pub(crate) released_at: i64,
}

/// The latest attempt on a key.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Try {
    pub(crate) lease: LeaseId,
    pub(crate) client: Client,
    pub(crate) at: i64,
    pub(crate) is_denied: bool,
    /// Whether it has set no TTL, so that its client may send one next.
    pub(crate) lacks_ttl: bool,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Waiter {
    pub(crate) client: Client,
    /// The fingerprint, if it is unique.
    pub(crate) token: Option<u64>,
    pub(crate) since: i64,
    pub(crate) last: i64,
}
