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
        "A client whose lease had expired deleted the lock of the next holder.",
    DeletedByThirdParty "deleted_by_third_party" Error "A command without the token deleted a held lock.",
    Overwritten "overwritten" Error "A command stored another value in a held lock.",
    Flushed "flushed" Error "The database was emptied while the lock was held.",
    RestartedEmpty "restarted_empty" Error "The server restarted or failed over, and the lock was gone.",
    Evicted "evicted" Error "The server evicted keys for lack of memory, and the lock was gone.",
    ClockJumped "clock_jumped" Error "The server's clock jumped, so the lock expired early.",
    GoneEarly "gone_early" Error "The lock was gone before its TTL ended, and the log does not show why.",
    ServerStalled "server_stalled" Error "The lock expired while the server ran no commands at all.",
    ExpiredNobodyHolds "expired_nobody_holds" Error
        "The lock expired before its holder came back. Nobody else had taken it.",
    RenewalAfterOwnRelease "renewal_after_own_release" Error
        "A renewal arrived after the release of the same lease.",
    WriteRefused "write_refused" Warning "A renewal or release changed nothing, although the key still had the token.",
    AcquiredAfterOwnRelease "acquired_after_own_release" Warning
        "An attempt stored the key after its own release, so it blocked others until it expired.",
    NeverReleased "never_released" Warning "The holder never came back, so the lock blocked others until it expired.",
    LongHold "long_hold" Note "The lock was held for many TTLs: a long job, or a renewer that nobody stopped.",
}
