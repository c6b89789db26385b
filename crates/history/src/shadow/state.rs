//! A key at one node, and what keys share with their leases.

use slotmap::new_key_type;
use smallvec::SmallVec;

pub(crate) use super::key::Key;
pub(crate) use super::lease::{
    Attempt, Failure, Growth, Lease, Leases, NodeLease, Sender, Suspect,
};
use super::poll::Polling;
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
    pub(crate) polling: Option<Box<Polling>>,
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
    /// Whether the key is known to have been free: before the data was stored, or while attempts are denied.
    pub(crate) is_free: bool,
    /// Whether a live capture has found it before the first attempt.
    pub(crate) is_from_start: bool,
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
