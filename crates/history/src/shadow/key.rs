//! A key while it is in use.

use std::collections::BTreeMap;

use leasehold_protocol::quorum;
use smallvec::SmallVec;

use super::signs::Signs;
use super::state::{LeaseId, Occupant, Slot};
use super::vacancy::OpenVacancy;
use crate::report::{Mark, Reason};

#[derive(Clone, Debug, Default)]
pub(crate) struct Key {
    pub(crate) name: SmallVec<u8, 32>,
    pub(crate) database: u32,
    pub(crate) fingerprint: u64,
    pub(crate) slots: SmallVec<Slot, 1>,
    /// The last lease with a majority.
    pub(crate) holder: Option<LeaseId>,
    /// The attempts that the nodes of a Redlock have denied since the lock was last held.
    pub(crate) vacancy: Option<Box<OpenVacancy>>,
    /// How many leases refer to the key.
    pub(crate) leases: usize,
    pub(crate) signs: Signs,
    pub(crate) habits: ClientHabits,
    pub(crate) log: LogLimits,
    /// The longest TTL that a holder has asked for.
    pub(crate) ttl: Option<i64>,
    /// Like `ttl`, but ignoring holders that have set no TTL.
    pub(crate) finite_ttl: Option<i64>,
    /// The longest hold that has ended with a release.
    pub(crate) longest_hold: i64,
    /// Whether any client has renewed or released the key.
    pub(crate) has_had_holder: bool,
    pub(crate) has_had_denial: bool,
    /// When the key was last granted, or may have been renewed or removed.
    pub(crate) served_at: i64,
    /// The other keys that a script has read when it was denied, although this one had no holder.
    pub(crate) other_keys: Vec<String>,
    /// Whether one of `other_keys` had a holder at that time, such as the readers of a read-write lock.
    pub(crate) has_held_other_key: bool,
    /// The key's entry in the tally.
    pub(crate) row: Option<usize>,
    /// Commands that belong to no lease.
    pub(crate) unexplained: BTreeMap<(Reason, String), (u64, Mark)>,
}

/// How its clients have treated a key, which tells how to read their next commands.
#[derive(Clone, Debug, Default)]
pub(crate) struct ClientHabits {
    /// Whether a release has named its token.
    pub(crate) checks_token: bool,
    pub(crate) has_release_script: bool,
    /// Whether clients read the key and then renew or delete it in a separate request.
    pub(crate) is_read_first: bool,
    /// Whether a holder has released the key with `GET` and then `DEL`.
    pub(crate) is_read_before_release: bool,
    /// Whether scripts compare only a part of the key's value.
    pub(crate) compares_part: bool,
    /// Whether a client has tried again and again without cleaning up.
    pub(crate) skips_clean_up: bool,
    /// Whether a client has sent `WATCH` for the key.
    pub(crate) is_watched: bool,
    /// How many plain `DEL`s were taken for a holder's release, apart from those whose client seems to have compared
    /// the token with `GET` first.
    pub(crate) deletions: u32,
    /// Whether a holder's key was deleted or renewed without a token on another connection than the holder's.
    pub(crate) is_pooled: bool,
    /// Whether a holder has been served from another machine than the one that acquired.
    pub(crate) crosses_hosts: bool,
    /// Whether clients release the key after an attempt that was denied.
    pub(crate) cleans_up: bool,
    /// Whether a retry loop releases after each denial, as a library does that expects those releases to fail.
    pub(crate) retries_after_clean_up: bool,
    /// Whether several clients use the same token.
    pub(crate) shares_token: bool,
    /// Whether a command without a token has renewed or deleted the key.
    pub(crate) skips_token: bool,
    /// Whether the script that acquires the key also renews it, by storing it.
    pub(crate) renews_by_storing: bool,
    /// Whether any client has sent a renewal.
    pub(crate) renews: bool,
    /// Whether clients try a renewal before they try to acquire.
    pub(crate) renews_first: bool,
}

/// How much the log shows of the commands on a key.
#[derive(Clone, Debug, Default)]
pub(crate) struct LogLimits {
    /// Whether the log has scripts with a reply, and without their calls.
    pub(crate) has_unseen_scripts: bool,
    /// Whether the text of such a script is missing too.
    pub(crate) has_unknown_scripts: bool,
    /// Whether a command on the key has come with its reply, or with the keys that it has changed.
    pub(crate) has_replies: bool,
}

impl Key {
    /// How many nodes must store a lease of this key for it to hold the lock. `voters` is the number of Redlock's
    /// nodes, or 1. A key that has appeared at only one node needs only that one, because a client may use just one of
    /// the servers.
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

    pub(crate) fn occupant(&self, node: u8) -> Option<&Occupant> {
        self.slots[self.slot(node)?].occupant.as_deref()
    }

    /// Counts a command on this key that belongs to no lease, so that the report lists it as unexplained. To bound the
    /// memory, commands beyond the first eight kinds share one entry per reason.
    pub(crate) fn cannot_explain(&mut self, reason: Reason, command: String, mark: Mark) {
        let mut id = (reason, command);
        if self.unexplained.len() >= 8 && !self.unexplained.contains_key(&id) {
            id.1 = "other commands".to_owned();
        }
        self.unexplained.entry(id).or_insert((0, mark)).0 += 1;
    }

    /// Remembers the longest TTL that holders ask for, by which we later judge whether a key has stayed too long.
    pub(crate) fn note_ttl(&mut self, ttl: Option<i64>) {
        self.ttl = self.ttl.max(ttl);
        self.finite_ttl = self.finite_ttl.max(ttl.filter(|ttl| *ttl < crate::NEVER));
    }
}
