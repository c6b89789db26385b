//! What can go wrong with a lease.

use std::str::FromStr;

use leasehold_failures::{LockFailure, former, is_same_name};
use serde::Serialize;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Severity {
    /// A lease was lost, or was renewed after its release.
    Error,
    /// Others had to wait, or a lease was at risk.
    Warning,
    /// It may be intended.
    Note,
}

macro_rules! causes {
    ($($cause:ident $severity:ident,)*) => {
        /// What went wrong with a lease: the failures that a history can show. The worst come first.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
        #[serde(rename_all = "snake_case")]
        pub enum Cause {
            $(#[doc = concat!("[`LockFailure::", stringify!($cause), "`]")] $cause,)*
        }

        impl Cause {
            pub const ALL: &[Cause] = &[$(Cause::$cause,)*];

            /// Its entry in the catalogue of all commands.
            pub fn failure(self) -> LockFailure {
                match self { $(Cause::$cause => LockFailure::$cause,)* }
            }

            pub fn severity(self) -> Severity {
                match self { $(Cause::$cause => Severity::$severity,)* }
            }
        }
    };
}

causes! {
    TakenAfterExpiry Error,
    DeletedByAnothersRelease Error,
    DeletedByLateCleanup Error,
    FreedByInnerRelease Error,
    ReleasedByFailedRenewal Error,
    RenewsAnothersLock Error,
    TwoPrimaries Error,
    DeletedByThirdParty Error,
    Overwritten Error,
    Flushed Error,
    RestartedEmpty Error,
    Evicted Error,
    ClockJumped Error,
    GoneEarly Error,
    ServerStalled Error,
    ExpiresDespiteRenewals Error,
    ExpiredNobodyHolds Error,
    RenewalAfterOwnRelease Error,
    NeverRecovers Warning,
    NoWinner Warning,
    KeyLeft Warning,
    NoTtl Warning,
    RenewedByWaiters Warning,
    UnbalancedReentry Warning,
    KeyHoldsData Warning,
    BlockedByOlderKey Warning,
    CrashBlocksLock Warning,
    BlockedByOwnKey Warning,
    ReleaseRefused Warning,
    WriteRefused Warning,
    AcquiredAfterOwnRelease Warning,
    NeverReleased Warning,
    LongHold Note,
    Contention Note,
}

impl Cause {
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
        let cause = Cause::ALL.iter().copied().find(|cause| is_same_name(cause.name(), name));
        cause.ok_or_else(|| {
            let names: Vec<&str> = Cause::ALL.iter().map(|cause| cause.name()).collect();
            former::FAILURES.advice(name, &names)
        })
    }
}

/// A detail of an incident that points to the mistake.
#[derive(Clone, Debug, PartialEq, Eq)]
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
        match self {
            Clue::OtherEncoding => "other_encoding",
            Clue::OtherThread => "other_thread",
            Clue::OtherKey(..) => "other_key",
            Clue::OtherToken => "other_token",
            Clue::EmptyToken => "empty_token",
            Clue::AfterDenial => "after_denial",
            Clue::SharedToken => "shared_token",
            Clue::StoredDeadline => "stored_deadline",
            Clue::ShorterTtl => "shorter_ttl",
            Clue::ScoreUnchanged => "score_unchanged",
            Clue::Reentry => "reentry",
            Clue::RenewalRejected => "renewal_rejected",
            Clue::ReleasedBefore => "released_before",
            Clue::ReleasedAfterDenial => "released_after_denial",
            Clue::OwnWrite => "own_write",
            Clue::OwnConnection => "own_connection",
            Clue::WithoutNx => "without_nx",
            Clue::Unattended => "unattended",
            Clue::OtherKeys { .. } => "other_keys",
            Clue::RisingTtl(..) => "rising_ttl",
            Clue::SlowCommand(_) => "slow_command",
            Clue::RefusedRenewals(..) => "refused_renewals",
            Clue::SplitVote(_) => "split_vote",
            Clue::LeftoverKey(_) => "leftover_key",
        }
    }
}
