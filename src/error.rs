//! The errors of a connected client, one enum per operation.

use std::fmt;
use std::time::Duration;

use crate::connect_error::SettingsError;
use crate::protocol::{LossCause, NodeSet};
use crate::status::NO_TTL_REMEDY;
use crate::votes::{Votes, rounded};

/// Why a lock was not acquired.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum AcquireError {
    /// The time limit was reached. [`is_taken`](Self::is_taken) tells whether someone else held the
    /// lock.
    #[error("{key:?} was not acquired within {waited:?}; {}", Attempts(*attempts, last.as_ref()))]
    TimedOut {
        /// The key.
        key: String,
        /// The time limit.
        waited: Duration,
        /// The number of attempts, including one that was still undecided. 0 if other requests of this
        /// client came first.
        attempts: u32,
        /// What the nodes answered in the last denied attempt.
        last: Option<Votes>,
    },
    /// Someone else holds the lock: nodes that store another value prevent a majority (see
    /// [`Votes::is_taken`]). The retry policy allows no more attempts.
    #[error(
        "{key:?} is held by someone else{}{}: {last}",
        HolderOf(holder.as_deref()),
        AttemptCount(*attempts)
    )]
    Taken {
        /// The key.
        key: String,
        /// Who holds the lock. `None` if it was released in the meantime, or if the node that was
        /// asked did not answer.
        holder: Option<Box<Holder>>,
        /// The number of attempts.
        attempts: u32,
        /// What the nodes answered in the last attempt.
        last: Votes,
    },
    /// Too few nodes could grant the lock, although nobody is known to hold it. `last` has the problem
    /// of each node. The retry policy allows no more attempts, or more attempts cannot help.
    #[error("{key:?} was not acquired{}: {last}", AttemptCount(*attempts))]
    Unavailable {
        /// The key.
        key: String,
        /// The number of attempts.
        attempts: u32,
        /// What the nodes answered in the last attempt.
        last: Votes,
    },
    /// Only one attempt was allowed, and other requests of this client hold the key or wait for it.
    /// No command was sent.
    #[error("{key:?} is in use within this client ({ahead} ahead); no command was sent")]
    Occupied {
        /// The key.
        key: String,
        /// The number of requests ahead, including the holder.
        ahead: usize,
    },
    /// The lock was acquired, but lost again before the caller could use it, because the program
    /// was paused or short of CPU time.
    #[error("{key:?} was acquired, but lost before the caller could use it: {loss}")]
    Lost {
        /// The key.
        key: String,
        /// Why it was lost.
        loss: Loss,
    },
    /// The keys of a ticket no longer exist. Acquire the lock instead; others may have held it in between.
    #[error(
        "{key:?} was not adopted: the ticket has expired or was used; acquire the lock instead: {last}"
    )]
    TicketExpired {
        /// The key.
        key: String,
        /// What the nodes answered.
        last: Votes,
    },
    /// The ticket belongs to another lock. No command was sent.
    #[error("the ticket is for {ticket:?}, not for {key:?}; adopt it with a lock of the same keys")]
    OtherKey {
        /// The key of the lock.
        key: String,
        /// The key of the ticket.
        ticket: String,
    },
    /// The options of the lock are invalid.
    #[error(transparent)]
    Settings(#[from] SettingsError),
    /// The client was shut down, or its runtime has ended.
    #[error("the client is closed; connect a new one")]
    Closed,
    /// The operating system provided no random bytes for a token.
    #[error("the operating system provided no random bytes: {0}")]
    NoRandomness(getrandom::Error),
}

impl AcquireError {
    /// Whether someone else holds the lock. Otherwise too few nodes could answer, or the request was
    /// invalid.
    pub fn is_taken(&self) -> bool {
        match self {
            AcquireError::Taken { .. } | AcquireError::Occupied { .. } => true,
            AcquireError::TimedOut { attempts, last, .. } => {
                last.as_ref().map_or(*attempts == 0, Votes::is_taken)
            }
            AcquireError::Unavailable { .. }
            | AcquireError::TicketExpired { .. }
            | AcquireError::OtherKey { .. }
            | AcquireError::Lost { .. }
            | AcquireError::Settings(_)
            | AcquireError::Closed
            | AcquireError::NoRandomness(_) => false,
        }
    }

    /// Who held the lock, according to one node: for [`Taken`](Self::Taken), and for
    /// [`TimedOut`](Self::TimedOut) shortly before the time limit. `None` if no node has told in time.
    pub fn holder(&self) -> Option<&Holder> {
        if let AcquireError::Taken { holder, .. } = self {
            return holder.as_deref();
        }
        self.last_votes()?.holder.as_deref()
    }

    /// What the nodes answered in the last attempt, if there was one.
    pub fn last_votes(&self) -> Option<&Votes> {
        match self {
            AcquireError::Taken { last, .. }
            | AcquireError::Unavailable { last, .. }
            | AcquireError::TicketExpired { last, .. } => Some(last),
            AcquireError::TimedOut { last, .. } => last.as_ref(),
            AcquireError::Occupied { .. }
            | AcquireError::OtherKey { .. }
            | AcquireError::Lost { .. }
            | AcquireError::Settings(_)
            | AcquireError::Closed
            | AcquireError::NoRandomness(_) => None,
        }
    }
}

/// Who holds a lock, according to one node.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Holder {
    /// Identifies the lease: a short hash of the key's value. The holder logs the same, with the level
    /// debug, when it acquires the lock. Empty if the key is of another type.
    pub lease_id: String,
    /// What the holder calls itself, if it has a [label](crate::Builder::label). It has no control
    /// characters, but escape it for HTML like any text from others.
    pub label: Option<String>,
    /// When the lease ends at the latest, unless the holder renews it. `None` if it never ends,
    /// because someone has set the key without a TTL.
    pub expires_in: Option<Duration>,
    /// Whether the key is not a string, but a hash, for example: data, or the lock of another library.
    pub is_other_type: bool,
}

impl fmt::Display for Holder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_other_type {
            f.write_str("a value whose type is not string")?;
        } else {
            write!(f, "lease {}", self.lease_id)?;
        }
        if let Some(label) = &self.label {
            write!(f, " of {label:?}")?;
        }
        match self.expires_in {
            Some(time) => write!(f, ", ends in {} unless renewed", rounded(time)),
            None => f.write_str(", never ends: its key has no TTL"),
        }
    }
}

struct HolderOf<'a>(Option<&'a Holder>);

impl fmt::Display for HolderOf<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Some(holder) if holder.expires_in.is_none() => {
                write!(f, " ({holder}; {NO_TTL_REMEDY})")
            }
            Some(holder) => write!(f, " ({holder})"),
            None => Ok(()),
        }
    }
}

struct Attempts<'a>(u32, Option<&'a Votes>);

impl fmt::Display for Attempts<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Attempts(1, Some(votes)) => write!(f, "1 attempt: {votes}"),
            Attempts(count, Some(votes)) => write!(f, "{count} attempts; last result: {votes}"),
            Attempts(0, None) => f.write_str("other requests of this client came first"),
            Attempts(_, None) => f.write_str("too few nodes have answered the first attempt"),
        }
    }
}

struct AttemptCount(u32);

impl fmt::Display for AttemptCount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            0 | 1 => Ok(()),
            count => write!(f, " in {count} attempts; last attempt"),
        }
    }
}

/// Why [`Lease::extend`](crate::Lease::extend) failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ExtendError {
    /// Too few nodes renewed the lease, or less than the minimum validity was left afterwards. The
    /// lease is still held.
    #[error("{key:?} was not renewed, but is still held: {last}")]
    Failed {
        /// The key.
        key: String,
        /// What each node answered.
        last: Votes,
    },
    /// The lease has ended.
    #[error("{key:?} cannot be renewed: {loss}{}", LastRenewal(last.as_ref()))]
    Lost {
        /// The key.
        key: String,
        /// Why the lease ended.
        loss: Loss,
        /// What each node answered in the last renewal, if it failed.
        last: Option<Votes>,
    },
    /// The client was shut down, or its runtime has ended.
    #[error("the client is closed; the lease expires with its TTL")]
    Closed,
}

struct LastRenewal<'a>(Option<&'a Votes>);

impl fmt::Display for LastRenewal<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Some(votes) => write!(f, "; last renewal: {votes}"),
            None => Ok(()),
        }
    }
}

/// Why work under a lock has no result.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum WithLockError {
    /// The lock was not acquired, and the work did not start.
    #[error(transparent)]
    Acquire(#[from] AcquireError),
    /// The lease was lost or about to expire before the work was finished. Async work was stopped.
    #[error("work under {key:?} was not finished in time: {loss}{}", LastRenewal(last.as_ref()))]
    Lost {
        /// The key.
        key: String,
        /// Why the lease ended. Also [`Loss::Expired`] if it was only about to expire.
        loss: Loss,
        /// What each node answered in the last renewal, if it failed.
        last: Option<Votes>,
    },
}

/// Why a lease has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Loss {
    /// The lease expired before a renewal succeeded.
    #[error("the lease expired before a renewal succeeded")]
    Expired,
    /// Too few nodes still store the key to form a majority.
    #[error("the key is gone from too many nodes")]
    Gone,
    /// Like [`Gone`](Loss::Gone), and at least one node stores the value of another holder.
    #[error("the lock was taken by another client")]
    Taken,
    /// The lock reached its maximum hold time ([`Lock::max_hold`](crate::Lock::max_hold)).
    #[error("the lock reached its maximum hold time")]
    HeldTooLong,
    /// Its guard released the lock or handed it over.
    #[error("the lock was released")]
    Released,
    /// The client was shut down while the guard existed.
    #[error("the client was shut down")]
    Closed,
}

impl From<LossCause> for Loss {
    fn from(cause: LossCause) -> Loss {
        match cause {
            LossCause::Expired => Loss::Expired,
            LossCause::HeldTooLong => Loss::HeldTooLong,
            LossCause::Gone => Loss::Gone,
            LossCause::Taken => Loss::Taken,
        }
    }
}

/// Why [`Guard::release`](crate::Guard::release) failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ReleaseError {
    /// The lease had already ended, so the last part of the work was not protected.
    #[error("the lock was lost before its release: {loss}{}", LastRenewal(last.as_ref()))]
    Lost {
        /// Why the lease ended.
        loss: Loss,
        /// What each node answered in the last renewal, if it failed.
        last: Option<Votes>,
    },
    /// The client was shut down, or its runtime has ended. Keys that were not released expire with
    /// their TTL.
    #[error("the client is closed; keys that were not released expire with their TTL")]
    Closed,
}

/// Why [`Guard::hand_over`](crate::Guard::hand_over) returned no ticket. The lock is no longer held.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum HandoverError {
    /// A node had not answered the `SET` of this lease in time, so the lock was released instead.
    #[error(
        "{key:?} was released instead of handed over, because a node did not answer in time; \
         let the other process acquire it"
    )]
    Released {
        /// The key.
        key: String,
    },
    /// The lease had already ended.
    #[error("{key:?} cannot be handed over: {loss}{}", LastRenewal(last.as_ref()))]
    Lost {
        /// The key.
        key: String,
        /// Why the lease ended.
        loss: Loss,
        /// What each node answered in the last renewal, if it failed.
        last: Option<Votes>,
    },
    /// The client was shut down, or its runtime has ended.
    #[error("the client is closed; keys that were not released expire with their TTL")]
    Closed,
}

/// The result of a release.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Released {
    /// The nodes that have not acknowledged the release in time; empty if
    /// [`Guard::release`](crate::Guard::release) got acknowledgements from a majority. While the
    /// client lives, it keeps trying to release the key there; otherwise the key expires with its
    /// TTL.
    pub unsettled: Vec<String>,
}

impl Released {
    pub(crate) fn new(node_names: &[String], unsettled: NodeSet) -> Released {
        let names = node_names.iter().zip(0..).filter(|&(_, node)| unsettled.contains(node));
        Released { unsettled: names.map(|(name, _)| name.clone()).collect() }
    }
}

#[cfg(test)]
mod tests {
    /// Otherwise clippy's `result_large_err` warns about each function of a user that returns one.
    #[test]
    fn errors_are_smaller_than_128_bytes() {
        assert!(size_of::<super::WithLockError>() < 128);
    }
}
