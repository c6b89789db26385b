//! What can go wrong with a lease.

use serde::Serialize;

/// How bad a [`Cause`] is.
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
    ($($cause:ident $name:literal $severity:ident $text:literal,)*) => {
        /// What went wrong with a lease. The worst come first.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
        pub enum Cause {
            $(#[doc = $text] #[serde(rename = $name)] $cause,)*
        }

        impl Cause {
            /// All causes.
            pub const ALL: &[Cause] = &[$(Cause::$cause,)*];

            /// The name in JSON and on the command line.
            pub fn name(self) -> &'static str {
                match self { $(Cause::$cause => $name,)* }
            }

            /// What happened, in one sentence.
            pub fn description(self) -> &'static str {
                match self { $(Cause::$cause => $text,)* }
            }

            /// How bad it is.
            pub fn severity(self) -> Severity {
                match self { $(Cause::$cause => Severity::$severity,)* }
            }
        }
    };
}

causes! {
    TakenAfterExpiry "taken_after_expiry" Error
        "The lock expired before its holder came back, and another client took it.",
    DeletedByAnothersRelease "deleted_by_anothers_release" Error
        "A client without the lease deleted the lock of another holder.",
    DeletedByLateCleanup "deleted_by_late_cleanup" Error
        "The late clean-up of a failed try deleted the lock of the next try.",
    RenewsAnothersLock "renews_anothers_lock" Error "A renewal changed the lock of another holder.",
    TwoPrimaries "two_primaries" Error "Two servers granted the lock to different clients at the same time.",
    DeletedByThirdParty "deleted_by_third_party" Error "A command without the token deleted a held lock.",
    Overwritten "overwritten" Error "A command stored another value in a held lock.",
    Flushed "flushed" Error "The database was emptied while the lock was held.",
    RestartedEmpty "restarted_empty" Error "The server restarted or failed over, and the lock was gone.",
    Evicted "evicted" Error "The server evicted keys for lack of memory, and the lock was gone.",
    ClockJumped "clock_jumped" Error "The server's clock jumped, so the lock expired early.",
    GoneEarly "gone_early" Error
        "The lock was gone before its TTL ended, or the server refused a write. The log does not show which.",
    ServerStalled "server_stalled" Error "The lock expired while the server ran no commands at all.",
    ExpiresDespiteRenewals "expires_despite_renewals" Error "Renewals came on time, but did not keep the lock.",
    ExpiredNobodyHolds "expired_nobody_holds" Error
        "The lock expired before its holder came back. Nobody else had taken it.",
    RenewalAfterOwnRelease "renewal_after_own_release" Error
        "A renewal arrived after the release of the same lease.",
    NoTtl "no_ttl" Warning "The key has no TTL, so it blocks the lock until someone deletes it.",
    RenewedByWaiters "renewed_by_waiters" Warning
        "Denied attempts set the TTL again, so the key stays after its holder has gone.",
    UnbalancedReentry "unbalanced_reentry" Warning
        "The holder locked more often than it unlocked, so its releases left the key.",
    KeyHoldsData "key_holds_data" Warning "The key holds data, so every attempt is denied.",
    BlockedByOlderKey "blocked_by_older_key" Warning
        "A key without a holder in the log denied attempts for longer than a TTL.",
    BlockedByOwnKey "blocked_by_own_key" Warning
        "A client was denied by its own key, as after a lost reply.",
    ReleaseRefused "release_refused" Warning
        "A release named a token that did not hold that key, so it released nothing.",
    WriteRefused "write_refused" Warning "A renewal or release changed nothing, although the key still had the token.",
    AcquiredAfterOwnRelease "acquired_after_own_release" Warning
        "An attempt stored the key after its own release, so it blocked others until it expired.",
    NeverReleased "never_released" Warning "The holder never came back, so the lock blocked others until it expired.",
    LongHold "long_hold" Note "The lock was held for many TTLs: a long job, or a renewer that nobody stopped.",
    Contention "contention" Note "A client was denied again and again, and gave up.",
}

impl Cause {
    /// Whether a key blocks the lock for longer than any holder needs it, and than its TTL allows.
    pub fn is_stuck(self) -> bool {
        use Cause::*;
        matches!(
            self,
            NoTtl | RenewedByWaiters | UnbalancedReentry | KeyHoldsData | BlockedByOlderKey
        )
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
    /// The server has answered a renewal with an error.
    RenewalRejected,
    /// The holder has locked more than once, and has not unlocked as often.
    Reentry,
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
            Clue::Reentry => "reentry",
            Clue::RenewalRejected => "renewal_rejected",
        }
    }
}
