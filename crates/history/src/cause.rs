//! What can go wrong with a lease.

use std::str::FromStr;

use leasehold_failures::{LockFailure, former, is_same_name};
use serde::Serialize;
use strum::{IntoStaticStr, VariantArray};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Severity {
    /// A lease was lost or was renewed after its release, or a key keeps everybody out for good.
    Error,
    /// Others had to wait, or a lease was at risk.
    Warning,
    /// It may be intended.
    Note,
}

/// What went wrong with a lease: the failures that a history can show. Each is the [`LockFailure`] of the same name.
/// The worst come first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, VariantArray)]
#[serde(rename_all = "snake_case")]
pub enum Cause {
    TakenAfterExpiry,
    DeletedByAnothersRelease,
    DeletedByLateCleanup,
    FreedByInnerRelease,
    ReleasedByFailedRenewal,
    RenewsAnothersLock,
    TwoPrimaries,
    DeletedByThirdParty,
    Overwritten,
    Flushed,
    RestartedEmpty,
    Evicted,
    ClockJumped,
    GoneEarly,
    ServerStalled,
    ExpiresDespiteRenewals,
    ExpiredNobodyHolds,
    RenewalAfterOwnRelease,
    NeverRecovers,
    NoWinner,
    KeyLeft,
    NoTtl,
    RenewedByWaiters,
    UnbalancedReentry,
    KeyHoldsData,
    BlockedByOlderKey,
    CrashBlocksLock,
    BlockedByOwnKey,
    ReleaseRefused,
    WriteRefused,
    AcquiredAfterOwnRelease,
    NeverReleased,
    LongHold,
    Contention,
}

impl Cause {
    /// The failure under which all commands report this variant.
    pub fn failure(self) -> LockFailure {
        self.row().0
    }

    pub fn severity(self) -> Severity {
        self.row().1
    }

    fn row(self) -> (LockFailure, Severity) {
        use LockFailure::*;
        use Severity::{Error, Note, Warning};
        match self {
            Cause::TakenAfterExpiry => (TakenAfterExpiry, Error),
            Cause::DeletedByAnothersRelease => (DeletedByAnothersRelease, Error),
            Cause::DeletedByLateCleanup => (DeletedByLateCleanup, Error),
            Cause::FreedByInnerRelease => (FreedByInnerRelease, Error),
            Cause::ReleasedByFailedRenewal => (ReleasedByFailedRenewal, Error),
            Cause::RenewsAnothersLock => (RenewsAnothersLock, Error),
            Cause::TwoPrimaries => (TwoPrimaries, Error),
            Cause::DeletedByThirdParty => (DeletedByThirdParty, Error),
            Cause::Overwritten => (Overwritten, Error),
            Cause::Flushed => (Flushed, Error),
            Cause::RestartedEmpty => (RestartedEmpty, Error),
            Cause::Evicted => (Evicted, Error),
            Cause::ClockJumped => (ClockJumped, Error),
            Cause::GoneEarly => (GoneEarly, Error),
            Cause::ServerStalled => (ServerStalled, Error),
            Cause::ExpiresDespiteRenewals => (ExpiresDespiteRenewals, Error),
            Cause::ExpiredNobodyHolds => (ExpiredNobodyHolds, Error),
            Cause::RenewalAfterOwnRelease => (RenewalAfterOwnRelease, Error),
            Cause::NeverRecovers => (NeverRecovers, Warning),
            Cause::NoWinner => (NoWinner, Warning),
            Cause::KeyLeft => (KeyLeft, Warning),
            Cause::NoTtl => (NoTtl, Error),
            Cause::RenewedByWaiters => (RenewedByWaiters, Warning),
            Cause::UnbalancedReentry => (UnbalancedReentry, Warning),
            Cause::KeyHoldsData => (KeyHoldsData, Error),
            Cause::BlockedByOlderKey => (BlockedByOlderKey, Warning),
            Cause::CrashBlocksLock => (CrashBlocksLock, Warning),
            Cause::BlockedByOwnKey => (BlockedByOwnKey, Warning),
            Cause::ReleaseRefused => (ReleaseRefused, Warning),
            Cause::WriteRefused => (WriteRefused, Warning),
            Cause::AcquiredAfterOwnRelease => (AcquiredAfterOwnRelease, Warning),
            Cause::NeverReleased => (NeverReleased, Warning),
            Cause::LongHold => (LongHold, Note),
            Cause::Contention => (Contention, Note),
        }
    }

    /// The name in JSON and on the command line.
    pub fn name(self) -> &'static str {
        self.failure().id()
    }

    /// What happened, in one sentence.
    pub fn description(self) -> &'static str {
        self.failure().sentence()
    }

    /// Whether clients ask for the lock in vain although no holder needs it.
    pub fn is_stuck(self) -> bool {
        use Cause::*;
        matches!(
            self,
            NeverRecovers
                | NoWinner
                | KeyLeft
                | NoTtl
                | RenewedByWaiters
                | UnbalancedReentry
                | KeyHoldsData
                | BlockedByOlderKey
                | CrashBlocksLock
        )
    }
}

impl FromStr for Cause {
    type Err = String;

    /// Accepts the name of the failure, in any spelling.
    fn from_str(name: &str) -> Result<Cause, String> {
        let cause = Cause::VARIANTS.iter().copied().find(|cause| is_same_name(cause.name(), name));
        cause.ok_or_else(|| {
            let names: Vec<&str> = Cause::VARIANTS.iter().map(|cause| cause.name()).collect();
            former::FAILURES.advice(name, &names)
        })
    }
}

/// A detail of an incident that points to the mistake.
#[derive(Clone, Debug, PartialEq, Eq, IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub enum Clue {
    /// The key stores the presented token in another encoding.
    OtherEncoding,
    /// The presented token is that of another thread of the holder's process.
    OtherThread,
    /// The token was presented to this key, in this database.
    OtherKey(String, u32),
    /// The holder's connection has presented an unrelated token.
    OtherToken,
    /// The presented token is empty.
    EmptyToken,
    /// The sender had been denied the lock.
    AfterDenial,
    /// Several leases have the same token.
    SharedToken,
    /// The value is a deadline on a client's clock.
    StoredDeadline,
    /// Renewals have set less than the full TTL.
    ShorterTtl,
    /// Renewals have left the score by which a semaphore trims its members.
    ScoreUnchanged,
    /// The server has answered a renewal with an error.
    RenewalRejected,
    /// The log was interrupted while the lease ran out, so the holder may have renewed in time.
    ServerAway,
    /// The holder has locked more than once, and has not unlocked as often.
    Reentry,
    /// The holder had released the lease before.
    ReleasedBefore,
    /// An earlier release has freed the key, right after a denial on its connection.
    ReleasedAfterDenial,
    /// A connection of the holder has stored another value.
    OwnWrite,
    /// The connection that had got the lock went on trying to get it, with other tokens.
    OwnConnection,
    /// The token was stored whether or not the key was free.
    WithoutNx,
    /// A live capture has found the key, and has seen no command of its holder.
    Unattended,
    /// The script that was denied has read other keys too.
    OtherKeys {
        /// The first few.
        names: Vec<String>,
        /// Whether the lock's own key is known to have been free.
        is_free: bool,
    },
    /// The renewals have raised the TTL from the first of these times to the second.
    RisingTtl(i64, i64),
    /// The names of the commands that came right before or after each silence of the server.
    SlowCommand(Vec<String>),
    /// So many renewals were refused in this time, in which nobody held the lock.
    RefusedRenewals(u32, i64),
    /// Attempts have divided the servers among them, and nobody held the lock for at least this time.
    SplitVote(i64),
    /// A key without a holder has denied attempts, and nobody held the lock for at least this time.
    LeftoverKey(i64),
}

impl Clue {
    /// The name in JSON.
    pub fn name(&self) -> &'static str {
        self.into()
    }
}
