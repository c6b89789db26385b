//! The report: leases, and what went wrong with them.

use leasehold_history::{Cause, Meaning, Token};
use serde::Serialize;

/// Who has held which lock when, in milliseconds since the start of the servers.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct LockReport {
    pub nodes: usize,
    /// When the report was made.
    pub at_ms: f64,
    /// All leases, in the order of their first command.
    pub leases: Vec<LeaseReport>,
    /// Periods in which two clients held the same lock.
    pub overlaps: Vec<Overlap>,
    /// Renewals that a server received after the release of the same lease.
    pub late_renewals: Vec<LateRenewal>,
    /// The keys of locks that are still stored.
    pub keys_left: Vec<KeyLeft>,
    /// What went wrong, for each cause and key. The worst cause comes first.
    pub findings: Vec<Finding>,
    /// Commands on locks whose effect is not known.
    pub unclassified: Vec<Unclassified>,
    /// What clients have asked for, and the servers lack.
    pub refused: Vec<Refused>,
    /// Locks that were used on only one of several servers, which then decides alone.
    pub locks_on_one_node: Vec<String>,
    /// Leases that were not followed to their end, because too many were held at once.
    pub forgotten: u64,
    /// How many commands of clients the servers have run.
    pub requests: u64,
    /// Whether some key was used as only locks are. Otherwise all of them may be cache entries.
    pub has_confirmed_lock: bool,
}

impl LockReport {
    /// Replaces each token by its hash.
    pub fn hash_tokens(&mut self) {
        let tokens = self
            .leases
            .iter_mut()
            .map(|it| &mut it.holder)
            .chain(self.overlaps.iter_mut().flat_map(|it| [&mut it.holder, &mut it.other]))
            .chain(self.late_renewals.iter_mut().map(|it| &mut it.holder))
            .chain(self.keys_left.iter_mut().map(|it| &mut it.holder));
        tokens.for_each(|token| *token = Token::from(token.as_bytes()).to_string());
    }
}

/// A client has stored its token under the key of a lock.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct LeaseReport {
    /// The key.
    pub lock: String,
    /// The token of the client.
    pub holder: String,
    /// When a majority of the servers had stored the token; `None` if that never happened.
    pub held_from_ms: Option<f64>,
    /// When the client released the lock or its TTL was over; `None` if it still holds the lock.
    pub held_until_ms: Option<f64>,
    /// When it lost its majority, if that was before its release and the end of its TTL.
    pub removed_ms: Option<f64>,
    /// How it ended for its client.
    pub end: LeaseEnd,
    /// How often it was renewed.
    pub renewals: u32,
    /// How many renewals were sent, including those that failed.
    pub renewals_sent: u64,
    /// The time from its last renewal to its release; negative if a renewal came after that.
    pub renewal_to_release_ms: Option<f64>,
    /// What went wrong with it.
    pub causes: Vec<Cause>,
    /// When the servers stored the token.
    pub stored: Vec<NodeLease>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum LeaseEnd {
    /// The lease has not ended.
    Held,
    Released,
    /// The lease's TTL was over.
    Expired,
}

/// The time in which one server stores a token.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct NodeLease {
    /// The number of the server.
    pub node: usize,
    /// When it stored the token.
    pub from_ms: f64,
    /// When the token was deleted or had expired; `None` if it is still stored.
    pub until_ms: Option<f64>,
}

/// A client got a lock that another one held: it had neither released the lock, nor was the TTL over
/// that it had been promised.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Overlap {
    /// The key.
    pub lock: String,
    /// The token of the first client.
    pub holder: String,
    /// The token of the other client.
    pub other: String,
    /// When a majority had stored the token of the other client.
    pub from_ms: f64,
    /// When one of them released the lock or its TTL was over. This may be in the future; `None` if
    /// neither has a TTL.
    pub until_ms: Option<f64>,
    /// The last `FAKE` command that can remove keys, since the first lease began.
    pub fault: Option<String>,
    /// Why the first client lost its key.
    pub cause: Cause,
}

/// A renewal arrived after the release of the same lease. Some libraries report that another client
/// has the lock.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct LateRenewal {
    /// The key.
    pub lock: String,
    /// The token of the client.
    pub holder: String,
    /// When the lock was released.
    pub released_ms: f64,
    /// When the first such renewal arrived.
    pub renewed_ms: f64,
    /// The servers on which this happened.
    pub nodes: Vec<usize>,
    /// Whether the renewal has stored the key again, so that nobody gets the lock until it expires.
    pub stores_key: bool,
    /// Whether the lock counts how often its holder has taken it.
    pub is_reentrant: bool,
}

/// The key of a lock that is still stored.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct KeyLeft {
    /// The key.
    pub lock: String,
    /// The token of the client.
    pub holder: String,
    /// The servers that store it.
    pub nodes: Vec<usize>,
    /// The longest remaining TTL; `None` if it does not expire.
    pub ttl_ms: Option<f64>,
    /// Whether its client has released it.
    pub is_released: bool,
}

/// One cause on one key.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Finding {
    pub key: String,
    pub database: u32,
    pub cause: Cause,
    /// The number of leases with this cause.
    pub count: u64,
    /// For how many of them the commands prove it.
    pub seen: u64,
    /// For how many it is the most likely explanation.
    pub inferred: u64,
    /// After an expiry: the longest time for which a holder sent nothing.
    pub longest_silence_ms: Option<f64>,
    /// What to change. It is the same for all keys with this cause.
    pub advice: String,
    /// What happened to one of the leases.
    pub example: Vec<Step>,
}

/// A part of the example of a [`Finding`].
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Step {
    pub at_ms: f64,
    /// The number of the server.
    pub node: usize,
    /// The command without its arguments; empty for the effect of a `FAKE` command.
    pub command: String,
    pub meaning: Meaning,
}

/// A command, or a part of Lua, that the servers lack.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Refused {
    /// Its name.
    pub command: String,
    /// How often it was refused.
    pub count: u64,
    /// Whether a script has used it.
    pub in_script: bool,
    /// A lock among its keys, or among those of its script.
    pub lock: Option<String>,
}

/// Commands of one kind on the key of a lock, whose effect is not known.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Unclassified {
    /// The key.
    pub lock: String,
    /// The command without its arguments.
    pub command: String,
    /// How many there were.
    pub count: u64,
}
