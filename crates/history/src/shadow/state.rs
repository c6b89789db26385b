//! A key at one node, and what keys share with their leases.

use slotmap::new_key_type;
use smallvec::SmallVec;

pub(crate) use super::key::Key;
pub(crate) use super::lease::{Failure, Growth, HolderCommand, Lease, NodeLease, Sender, Suspect};
pub(crate) use super::leases::Leases;
use super::poll::Polling;
use super::replaced::PlainStore;
use super::scores::Score;
pub(crate) use super::second_release::SecondRelease;
use crate::client::Client;
use crate::report::{Mark, Meaning};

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
/// A lock that denies clients for a shorter time may just be held or contested.
pub(crate) const MIN_STUCK: i64 = 1_000_000;

/// How sure it is that a node stores a token, or that a key is free.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Certainty {
    /// The key may have a holder that the log has not shown.
    #[default]
    Guessed,
    /// A holder that the log has not shown would need a longer TTL than the clients use.
    Likely,
    Proved,
}

/// A key at one node.
#[derive(Clone, Debug, Default)]
pub(crate) struct Slot {
    pub(crate) node: u8,
    pub(crate) holders: SmallVec<LeaseId, 2>,
    /// How sure it is that the key is free, if it has no holders.
    pub(crate) certainty: Certainty,
    /// What denies attempts, if no holder does.
    pub(crate) occupant: Option<Box<Occupant>>,
    /// When the last holder that was not released has expired.
    pub(crate) expired_at: i64,
    /// Leases that have lost the key, and whose clients may not know. The latest is last.
    pub(crate) former: SmallVec<LeaseId, 2>,
    pub(crate) last_attempt: Option<LastAttempt>,
    /// When a client last sent `EXISTS` or `WATCH` for the key, if it is named as a lock; otherwise 0.
    pub(crate) checked_at: i64,
    pub(crate) attempts: u32,
    /// The lease that the key has stored most recently, even if it has ended.
    pub(crate) last: Option<LeaseId>,
    /// When and from which connection the last `GET` came, unless a renewal or release has since been matched with it.
    pub(crate) last_read: Option<(i64, Client)>,
    pub(crate) polling: Option<Box<Polling>>,
    /// How many of the node's events have been applied to the key.
    pub(crate) known_events: usize,
    /// If the key is a sorted set: the scores of its holders.
    pub(crate) scores: Vec<Score>,
    /// The latest values that were stored without `NX`, oldest first.
    pub(crate) plain_stores: Vec<PlainStore>,
}

impl Slot {
    /// Until when the key is known to have a value that belongs to no lease. The time may have passed. It is 0 if the
    /// key has no such value, or if only denials suggest one.
    pub(crate) fn occupied_until(&self) -> i64 {
        self.occupant.as_ref().map_or(0, |occupant| occupant.until)
    }
}

/// A value in the key that belongs to no lease of the log.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Occupant {
    /// The line that shows the value to be there.
    pub(crate) mark: Mark,
    /// What that line does: it stores data, it is the inspection of a live capture, or it is a denied attempt.
    pub(crate) meaning: Meaning,
    /// Until when the value is known to be there; 0 if it was removed, or if only denials suggest it.
    pub(crate) until: i64,
    pub(crate) denials: u32,
    /// Until when the value has denied even the attempts that seemed to be granted.
    pub(crate) denied_all_until: i64,
    /// Until when the value counts as a lease from before the log that has a live holder. Attempts until then were
    /// denied by an ordinary lease, and not by a stuck key.
    pub(crate) released_at: i64,
    /// The latest command that has set the value's TTL, right after a denied attempt without one on its connection.
    pub(crate) renewed_after_denial: Option<Mark>,
    /// Whether the key is known to have been free: before the data was stored, or while attempts are denied.
    pub(crate) is_free: bool,
    /// Whether a live capture has found the value before the first attempt.
    pub(crate) is_from_start: bool,
}

/// The latest attempt on a key.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LastAttempt {
    pub(crate) lease: LeaseId,
    pub(crate) client: Client,
    pub(crate) at: i64,
    pub(crate) is_denied: bool,
    /// Whether the attempt has set no TTL, so that its client may send `EXPIRE` next.
    pub(crate) lacks_ttl: bool,
}
