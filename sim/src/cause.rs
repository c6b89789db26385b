//! The root causes of "lock already taken" errors and lost leases. `docs/internals/root-causes.md` explains how
//! they are distinguished, with an example trace for each.

use leasehold_failures::former;
use leasehold_world::LockFailure;
use serde::{Deserialize, Serialize};
use strum::VariantArray;

use crate::stats::ReportKind;

/// The root cause of a "lock already taken" error or of a lost lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(into = "&str", try_from = "String")]
#[derive(VariantArray)]
pub enum Cause {
    /// A renewal was sent after the stop and executed after the release.
    StrayRenewalAfterRelease,
    /// The next lease of the same client held the key.
    OwnNextLease,
    /// The lease had expired, and another client had acquired the lock since.
    TakenByAnother,
    /// The lease had expired, and no client held the lock.
    ExpiredNobodyHolds,
    /// A node had lost its data.
    NodeLostState,
    /// A node's clock had run ahead of the client's by more than the drift allowance.
    NodeClockAhead,
    /// A command was executed late, twice or never.
    LateOrRepeatedCommand,
    /// Another client held the key. The lease had been released at that node, or was never stored
    /// there.
    RealContention,
    /// The release of another lease deleted the key, because it did not compare values or both
    /// leases had the same value.
    DeletedByAnother,
}

impl From<Cause> for &str {
    fn from(cause: Cause) -> Self {
        cause.failure().id()
    }
}

impl TryFrom<String> for Cause {
    type Error = String;

    fn try_from(name: String) -> Result<Self, String> {
        former::FAILURES.variant(&name)
    }
}

impl Cause {
    /// The failure under which all commands report this variant. [`Explanation`](crate::Explanation) can be more precise.
    pub fn failure(self) -> LockFailure {
        match self {
            Cause::StrayRenewalAfterRelease => LockFailure::RenewalAfterOwnRelease,
            Cause::OwnNextLease => LockFailure::RenewalMeetsNextLease,
            Cause::TakenByAnother => LockFailure::TakenAfterExpiry,
            Cause::ExpiredNobodyHolds => LockFailure::ExpiredNobodyHolds,
            Cause::NodeLostState => LockFailure::RestartedEmpty,
            Cause::NodeClockAhead => LockFailure::ClockJumped,
            Cause::LateOrRepeatedCommand => LockFailure::LateOrRepeatedCommand,
            Cause::RealContention => LockFailure::HeldByAnother,
            Cause::DeletedByAnother => LockFailure::DeletedByAnothersRelease,
        }
    }

    /// Whether the lease's own release can contribute to this cause.
    pub(crate) fn may_involve_own_release(self) -> bool {
        match self {
            Cause::StrayRenewalAfterRelease
            | Cause::OwnNextLease
            | Cause::LateOrRepeatedCommand
            | Cause::RealContention => true,
            Cause::TakenByAnother
            | Cause::ExpiredNobodyHolds
            | Cause::NodeLostState
            | Cause::NodeClockAhead
            | Cause::DeletedByAnother => false,
        }
    }

    /// What the model adds to the sentence of the failure: why a renewal was denied.
    pub fn explanation(self) -> &'static str {
        match self {
            Cause::StrayRenewalAfterRelease => {
                "the renewal was sent after the stop and ran after the release; nobody had taken \
                 the lock"
            }
            Cause::OwnNextLease => {
                "the renewal of a released lease found the key of the client's own next lease"
            }
            Cause::TakenByAnother => {
                "the key had expired before the renewal ran, and another client had taken the lock"
            }
            Cause::ExpiredNobodyHolds => {
                "the key had expired before the renewal ran, and nobody held the lock"
            }
            Cause::NodeLostState => "a node had lost its data, so the key was gone early",
            Cause::NodeClockAhead => {
                "a node's clock ran ahead of the client's by more than the drift allowance, so the \
                 key was gone early"
            }
            Cause::LateOrRepeatedCommand => {
                "a command sent in time ran too late, twice or never, so the renewal found no key"
            }
            Cause::RealContention => {
                "another client held the key, because the lease had been released or was never \
                 stored there; the message is true"
            }
            Cause::DeletedByAnother => "the release of another lease deleted the key",
        }
    }

    /// Explains `report` in one sentence. A lease can also be lost without a denied renewal.
    pub fn explanation_of(self, report: ReportKind) -> &'static str {
        if report != ReportKind::LostExpired {
            return self.explanation();
        }
        match self {
            Cause::TakenByAnother => {
                "the lease expired because the client sent no renewal or was paused, and another \
                 client has taken the lock"
            }
            Cause::ExpiredNobodyHolds => {
                "the lease expired because the client sent no renewal or was paused, and nobody \
                 else holds the lock"
            }
            Cause::NodeLostState => {
                "a node had lost its data, or may have, so too few nodes extended the lease in time"
            }
            Cause::NodeClockAhead => {
                "a node's clock ran ahead of the client's by more than the drift allowance, so \
                 too few nodes extended the lease in time"
            }
            Cause::LateOrRepeatedCommand => {
                "renewals or their answers were late or lost, or no node was available, until the \
                 lease had expired"
            }
            Cause::DeletedByAnother => {
                "the release of another lease had deleted a key, so too few nodes extended the \
                 lease in time"
            }
            Cause::StrayRenewalAfterRelease | Cause::OwnNextLease | Cause::RealContention => {
                self.explanation()
            }
        }
    }
}
