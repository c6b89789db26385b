//! The result: findings, figures for each key, and leases. Times are in microseconds on the clock of node 0.
//!
//! Keys and addresses are the users' text, with any control characters.

use std::collections::BTreeSet;

use crate::cause::{Cause, Clue, Severity};
pub use crate::doubt::{Assumption, BlindSpot, Reason, Unexplained};
use crate::lateness::Lateness;
use crate::names::Token;
use crate::verb::Verb;
use crate::waits::Waits;

/// What happened to all locks.
#[derive(Clone, Debug, Default)]
pub struct Report {
    /// One for each cause and key, the worst cause first.
    pub findings: Vec<Finding>,
    /// Those that other keys would have as locks. None of them counts as seen.
    pub possible_findings: Vec<Finding>,
    /// The keys of locks, by name. After the first thousands, keys that differ only in their numbers share
    /// an entry such as `order:*`, also in findings.
    pub keys: Vec<KeyStats>,
    /// The leases that some node has stored, by their start: up to [`Options::leases`](crate::Options::leases)
    /// with a finding, and as many without.
    pub leases: Vec<LeaseSummary>,
    /// How many more there were.
    pub leases_left_out: u64,
    /// Commands on the keys of locks that neither a healthy lease nor a finding explains.
    pub unexplained: Vec<Unexplained>,
    /// Patterns of keys that were created with `NX` but do not count as locks, and how often.
    pub other_keys: Vec<(String, u64)>,
    /// Up to 100,000 keys whose token a command has compared, if
    /// [`Options::lists_compared_keys`](crate::Options::lists_compared_keys) asks for them.
    pub compared_keys: BTreeSet<Vec<u8>>,
    /// Leases of locks that were forgotten while still held, for lack of memory.
    pub forgotten: u64,
    /// One for each log.
    pub nodes: Vec<NodeStats>,
}

impl Report {
    /// The [unexplained](Self::unexplained) commands whose effect is not known either.
    pub fn unclassified(&self) -> impl Iterator<Item = &Unexplained> + Clone {
        self.unexplained.iter().filter(|command| command.reason.is_unclassified())
    }
}

/// What the log of one node covers.
#[derive(Clone, Copy, Debug, Default)]
pub struct NodeStats {
    /// Commands of clients.
    pub requests: u64,
    /// The time of the first.
    pub first: i64,
    /// The latest time.
    pub last: i64,
    /// How far its clock is ahead of that of node 0. All times are corrected by it.
    pub clock_offset: i64,
    /// Places where commands may be missing.
    pub gaps: u64,
    pub scripts: u64,
    /// Scripts with a call or a reply. If there are none, the log lacks the lines that show outcomes.
    pub scripts_with_calls: u64,
}

/// A place in a log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Mark {
    pub at: i64,
    pub line: u64,
    /// The number of the log.
    pub node: u8,
    /// The command, then the first calls on the key.
    pub(crate) verbs: [Option<Verb>; 5],
}

impl Mark {
    /// `LOG:LINE`, or only the name of the log if its lines have no numbers.
    pub fn place(&self, log: &str) -> String {
        if self.line == 0 { log.to_owned() } else { format!("{log}:{}", self.line) }
    }

    /// The command without its arguments, such as `EVALSHA: GET, DEL`. Empty if the line is no command.
    pub fn command(&self) -> String {
        let names: Vec<&str> = self.verbs.iter().flatten().map(|verb| verb.name()).collect();
        match &names[..] {
            [script, calls @ ..] if !calls.is_empty() => format!("{script}: {}", calls.join(", ")),
            _ => names.concat(),
        }
    }
}

/// One cause on one key.
#[derive(Clone, Debug)]
pub struct Finding {
    pub key: String,
    pub database: u32,
    pub cause: Cause,
    /// With how many leases.
    pub count: u64,
    /// How many of them are [seen](Incident::is_seen). The others are inferred.
    pub seen: u64,
    /// How many of them had a second holder.
    pub second_holders: u64,
    /// After an expiry: the longest time for which a holder sent nothing.
    pub longest_silence: Option<i64>,
    /// How many of the leases rest on an [assumption](Incident::assumption).
    pub assumed: u64,
    /// How many of the leases [only needed more time](Lateness::is_overrun).
    pub(crate) overruns: u64,
    /// The first three. Those that are seen are preferred, and then those without an assumption.
    pub examples: Vec<Incident>,
}

impl Finding {
    /// The guess that the finding rests on, if none of its leases does without one.
    pub fn assumption(&self) -> Option<Assumption> {
        self.examples.first()?.assumption
    }

    /// The severity of its cause, but a guess convicts nobody.
    pub fn severity(&self) -> Severity {
        if self.assumption().is_some() { Severity::Warning } else { self.cause.severity() }
    }
}

/// One cause in one lease.
#[derive(Clone, Debug)]
pub struct Incident {
    pub cause: Cause,
    /// Whether the log proves it. Otherwise it is the most likely explanation.
    pub is_seen: bool,
    pub token: Token,
    pub nodes: Vec<usize>,
    /// The lines that show it at one of these nodes, by time.
    pub evidence: Vec<Evidence>,
    /// The last TTL of the lease.
    pub ttl: Option<i64>,
    /// After an expiry: how the holder came to be late.
    pub lateness: Option<Lateness>,
    /// The guess without which this would be no error.
    pub assumption: Option<Assumption>,
    /// The connection that deleted, overwrote or flushed the key.
    pub culprit: Option<String>,
    /// Another client that got the lock before the holder could know of its loss, or while it ignored the loss.
    pub second_holder: Option<Token>,
    /// What points to the mistake.
    pub clue: Option<Clue>,
}

/// A line that shows a part of an [`Incident`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Evidence {
    pub mark: Mark,
    pub meaning: Meaning,
}

/// What a line shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Meaning {
    /// The holder acquires the lock.
    Acquired,
    /// The holder renews it.
    Renewed,
    /// The holder releases it.
    Released,
    /// The key is removed or overwritten.
    Removed,
    /// The log is interrupted.
    Interrupted,
    /// Another client acquires the lock.
    TakenByAnother,
    /// A renewal does not find its token.
    RenewalFailed,
    /// A release does not find its token.
    ReleaseFailed,
    /// A renewal stores the key again.
    StoredAgain,
    /// The holder asks for the key, which no longer has its token.
    Asked,
    /// A client is denied the lock.
    Denied,
    /// A release leaves the key, because the holder has locked more than once.
    CountedDown,
    /// A command changes the TTL of another holder.
    RenewedAnother,
    /// A late release deletes the key of another holder.
    DeletedAnother,
    /// A command stores data in the key.
    DataStored,
    /// A live capture has asked for the TTL of the key.
    Inspected,
    /// The server is silent right after this command, or right before it.
    Stalled,
    /// A server stores the token of an attempt that gets no majority.
    StoredAtMinority,
    /// The first try of a wait is denied. This and the following meanings occur only in the timeline of a wait.
    WaitBegins,
    /// The waiter subscribes to a channel, or blocks on a list.
    WaiterSleeps,
    /// The waiter tries or looks for the last time.
    LastTry,
    /// The waiter gets the lock.
    WaiterAcquires,
    /// The holder's TTL ends. No line shows that.
    Expired,
    /// The log ends.
    LogEnds,
}

impl Meaning {
    /// In words, to stand beside the line.
    #[must_use]
    pub fn words(self) -> &'static str {
        match self {
            Meaning::Acquired => "the holder acquires the lock",
            Meaning::Renewed => "the holder renews it",
            Meaning::Released => "the holder releases it",
            Meaning::Removed => "the key is removed or overwritten",
            Meaning::Interrupted => "the log is interrupted",
            Meaning::TakenByAnother => "another client acquires it",
            Meaning::RenewalFailed => "the holder's renewal fails",
            Meaning::ReleaseFailed => "the holder's release fails",
            Meaning::StoredAgain => "a renewal stores the key again",
            Meaning::Asked => "the holder asks, and no longer has it",
            Meaning::Denied => "an attempt is denied",
            Meaning::CountedDown => "a release only counts down",
            Meaning::RenewedAnother => "it sets the TTL of another holder",
            Meaning::DeletedAnother => "the holder's late release deletes their lock",
            Meaning::DataStored => "data is stored in the key",
            Meaning::Inspected => "the capture asks for its TTL",
            Meaning::Stalled => "the server is silent at this command",
            Meaning::StoredAtMinority => "an attempt gets this server, but no majority",
            Meaning::WaitBegins => "the waiter is denied",
            Meaning::WaiterSleeps => "the waiter waits for a signal",
            Meaning::LastTry => "the waiter's last try in the log",
            Meaning::WaiterAcquires => "the waiter acquires the lock",
            Meaning::Expired => "the holder's TTL ends",
            Meaning::LogEnds => "the log ends, and the waiter has not tried again",
        }
    }
}

/// Durations of one kind.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Spread {
    /// How many there are. Without any, the other fields are 0.
    pub count: u64,
    pub min: i64,
    pub max: i64,
    sum: i64,
}

impl Spread {
    pub fn mean(&self) -> Option<i64> {
        self.sum.checked_div(i64::try_from(self.count).ok()?)
    }

    pub(crate) fn add(&mut self, value: i64) {
        self.merge(Spread { count: 1, min: value, max: value, sum: value });
    }

    pub(crate) fn merge(&mut self, other: Spread) {
        if self.count == 0 {
            *self = other;
        } else if other.count > 0 {
            self.count += other.count;
            self.min = self.min.min(other.min);
            self.max = self.max.max(other.max);
            self.sum = self.sum.saturating_add(other.sum);
        }
    }
}

/// How one lock was used.
#[derive(Clone, Debug, Default)]
pub struct KeyStats {
    pub key: String,
    pub database: u32,
    /// On how many nodes it was used.
    pub nodes: usize,
    /// Whether a majority of all nodes decides. Otherwise each does alone.
    pub is_redlock: bool,
    /// How long it was held, as far as the log shows.
    pub holds: Spread,
    /// From the first denied attempt of a connection or token until it got the lock.
    pub waits: Spread,
    /// All waits, also those that did not get it.
    pub all_waits: Waits,
    /// The timeline of the longest wait.
    pub longest_wait: Vec<Evidence>,
    /// Attempts that did not get it.
    pub denials: u64,
    /// The time before each successful renewal, since the one before or the acquisition.
    pub renewals: Spread,
    /// The least TTL that was left at a successful renewal.
    pub closest_to_expiry: Option<i64>,
    /// The TTL of each hold that had one.
    pub ttls: Spread,
    /// Whether a renewal has created the key when it was missing.
    pub renewal_creates_key: bool,
    /// Leases with a renewal after their release at too few nodes to make it fail. It is the same race.
    pub late_renewals_at_minority: u64,
    /// Leases that lost their key at some nodes, but kept a majority.
    pub losses_at_minority: u64,
    /// Leases whose key was removed and taken within its TTL, and whose holder did not come back. That is a
    /// clean-up after a crash, or two holders.
    pub replaced: u64,
    /// Whether it counts as a lock even without [`Options::assume_locks`](crate::Options::assume_locks).
    pub is_confirmed: bool,
    /// Renewals and releases whose outcome the log does not show. A lost key may hide behind them.
    pub unknown_outcomes: u64,
    /// Releases that followed a denial at once, and changed nothing.
    pub clean_ups: u64,
    /// Leases whose release has worked, and was sent again after its connection had ended.
    pub repeated_releases: u64,
    /// Whether it is only ever held for many TTLs, as that of a leader is.
    pub is_kept: bool,
    /// Whether a lease has ended with a release, and without a finding.
    pub(crate) has_ordinary_hold: bool,
    /// Whether a retry loop releases after each denial, so that `clean_ups` are those of a library.
    pub(crate) has_retry_after_clean_up: bool,
    /// Why this kind of lock can fail without a trace in the log, if it can.
    pub blind_spot: Option<BlindSpot>,
}

/// One lease, or an attempt that some nodes have stored.
#[derive(Clone, Debug)]
pub struct LeaseSummary {
    pub key: String,
    pub database: u32,
    pub token: Token,
    /// Its first command.
    pub start: i64,
    /// When a majority had stored it, if one did.
    pub held_from: Option<i64>,
    /// Its first release.
    pub released: Option<i64>,
    /// When the last TTL of a majority ends; `None` without a TTL.
    pub promised_until: Option<i64>,
    pub end: LeaseEnd,
    /// When it ended, or else the log.
    pub until: i64,
    /// The next client that got the lock without a release of this lease, before or after its expiry.
    pub second_holder: Option<SecondHolder>,
    /// The nodes that got a command of it.
    pub nodes: Vec<NodeSummary>,
    pub incidents: Vec<Incident>,
}

/// See [`LeaseSummary::second_holder`].
#[derive(Clone, Debug)]
pub struct SecondHolder {
    pub token: Token,
    /// The command that gave it a majority.
    pub mark: Mark,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "snake_case")]
pub enum LeaseEnd {
    /// It is held at the end of the log.
    Held,
    /// Its client released it in time.
    Released,
    /// Its TTL ended.
    Expired,
    /// Its key was gone before that.
    Removed,
}

/// A lease at one node.
#[derive(Clone, Copy, Debug)]
pub struct NodeSummary {
    pub node: usize,
    /// When it stored the token, if it did.
    pub stored_from: Option<i64>,
    /// When the token was gone; `None` if it is still there, or never was.
    pub stored_until: Option<i64>,
    /// The end of its last TTL.
    pub expires: Option<i64>,
    /// Successful renewals before the release.
    pub renewals: u64,
    /// When the last of them arrived.
    pub last_renewal: Option<i64>,
    /// All renewals.
    pub renewals_sent: u64,
    /// When the release arrived.
    pub released: Option<i64>,
    /// Renewals after that.
    pub late_renewals: u64,
    /// When the first of them arrived.
    pub first_late_renewal: Option<i64>,
    /// Whether one of them stored the key again.
    pub is_stored_again: bool,
    /// Whether the acquisition stored the key after the release of the same token.
    pub is_acquired_late: bool,
    /// Whether the release has counted down how often the holder had locked.
    pub is_reentrant: bool,
}
