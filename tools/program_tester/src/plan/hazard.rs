//! What can be wrong with a program's use of a lock.

use std::fmt;
use std::str::FromStr;

use leasehold_failures::{former, is_same_name};
use leasehold_history::{Cause, LockFailure, Severity};
use serde::{Deserialize, Serialize};
use strum::{EnumIter, IntoEnumIterator, VariantArray};

/// A way in which a program's lock fails. Each is the [`LockFailure`] of the same name.
///
/// [`Hazard::iter`] has those that every report lists.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, EnumIter)]
#[serde(into = "&str", try_from = "String")]
pub enum Hazard {
    RenewalAfterOwnRelease,
    DeletedByAnothersRelease,
    DeletedByLateCleanup,
    RenewsAnothersLock,
    WorksAfterRefusedRenewal,
    WorksAfterExpiry,
    WorksAfterPause,
    RenewerDies,
    ExpiresDespiteRenewals,
    RenewalRecreatesKey,
    RenewerNeverStops,
    NoTtl,
    BlockedByOwnKey,
    StartsAfterExpiry,
    NeedsScriptCache,
    WorksAfterDenial,
    RetriesWithoutPause,
    FailsOpen,
    NeedsAllNodes,
    WaitsForAllNodes,
    TwoHolders,
    KeyPerInstance,
    KeyLeft,
    CrashBlocksLock,
    ReleaseFailsJob,
    NeverRecovers,
    ReadBeforeLock,
    VerifyFailed,
    RanTwice,
    /// The schedules of the user's checks may show it, but cannot rule it out.
    #[strum(disabled)]
    LockOrderDeadlock,
    /// Two copies may show it, but cannot rule out that a longer wait would.
    #[strum(disabled)]
    FailsAfterWaiting,
    /// What the lock history has found in an undisturbed run. No scenario aims at it.
    #[strum(disabled)]
    Logged(Cause),
}

const SHARED_REMEDIES: [(&[Hazard], &str); 5] = [
    (
        &[
            Hazard::WorksAfterRefusedRenewal,
            Hazard::WorksAfterExpiry,
            Hazard::WorksAfterPause,
            Hazard::StartsAfterExpiry,
            Hazard::RenewerDies,
        ],
        "Check a deadline before each step: one TTL after the last successful acquisition or renewal \
         was sent. Stop at once if a renewal is refused.",
    ),
    (
        &[
            Hazard::DeletedByAnothersRelease,
            Hazard::RenewsAnothersLock,
            Hazard::RenewalRecreatesKey,
        ],
        "Give each lease a random token, and renew and delete only in scripts that compare it.",
    ),
    (
        &[Hazard::RenewalAfterOwnRelease, Hazard::RenewerNeverStops],
        "On every path, cancel the renewer, wait until it has ended, and then release.",
    ),
    (
        &[Hazard::WorksAfterDenial, Hazard::FailsOpen],
        "Do not work unless the lock was granted, also after an error or the last try.",
    ),
    (
        &[Hazard::NeedsAllNodes, Hazard::WaitsForAllNodes],
        "Be content with a majority, and give each server a timeout far below the TTL.",
    ),
];

impl Hazard {
    /// The hazard's entry in the catalogue of all commands.
    pub fn failure(self) -> LockFailure {
        self.row().0
    }

    pub fn severity(self) -> Severity {
        self.row().1
    }

    fn row(self) -> (LockFailure, Severity) {
        use LockFailure::*;
        use Severity::{Error, Warning};
        match self {
            Hazard::RenewalAfterOwnRelease => (RenewalAfterOwnRelease, Error),
            Hazard::DeletedByAnothersRelease => (DeletedByAnothersRelease, Error),
            Hazard::DeletedByLateCleanup => (DeletedByLateCleanup, Error),
            Hazard::RenewsAnothersLock => (RenewsAnothersLock, Error),
            Hazard::WorksAfterRefusedRenewal => (WorksAfterRefusedRenewal, Error),
            Hazard::WorksAfterExpiry => (WorksAfterExpiry, Error),
            Hazard::WorksAfterPause => (WorksAfterPause, Error),
            Hazard::RenewerDies => (RenewerDies, Error),
            Hazard::ExpiresDespiteRenewals => (ExpiresDespiteRenewals, Error),
            Hazard::RenewalRecreatesKey => (RenewalRecreatesKey, Warning),
            Hazard::RenewerNeverStops => (RenewerNeverStops, Warning),
            Hazard::NoTtl => (NoTtl, Error),
            Hazard::BlockedByOwnKey => (BlockedByOwnKey, Warning),
            Hazard::StartsAfterExpiry => (StartsAfterExpiry, Error),
            Hazard::NeedsScriptCache => (NeedsScriptCache, Error),
            Hazard::WorksAfterDenial => (WorksAfterDenial, Error),
            Hazard::RetriesWithoutPause => (RetriesWithoutPause, Warning),
            Hazard::FailsOpen => (FailsOpen, Error),
            Hazard::NeedsAllNodes => (NeedsAllNodes, Error),
            Hazard::WaitsForAllNodes => (WaitsForAllNodes, Warning),
            Hazard::TwoHolders => (TwoHolders, Error),
            Hazard::KeyPerInstance => (KeyPerInstance, Error),
            Hazard::KeyLeft => (KeyLeft, Warning),
            Hazard::CrashBlocksLock => (CrashBlocksLock, Warning),
            Hazard::ReleaseFailsJob => (ReleaseFailsJob, Warning),
            Hazard::NeverRecovers => (NeverRecovers, Warning),
            Hazard::ReadBeforeLock => (ReadBeforeLock, Error),
            Hazard::VerifyFailed => (VerifyFailed, Error),
            Hazard::RanTwice => (RanTwice, Error),
            Hazard::LockOrderDeadlock => (LockOrderDeadlock, Error),
            Hazard::FailsAfterWaiting => (FailsAfterWaiting, Warning),
            Hazard::Logged(cause) => (cause.failure(), cause.severity()),
        }
    }

    /// The name in JSON, in plans and on the command line.
    pub fn name(self) -> &'static str {
        self.failure().id()
    }

    /// What happened, in one sentence.
    pub fn description(self) -> &'static str {
        self.failure().sentence()
    }

    pub fn remedy(self) -> String {
        self.failure().remedy().to_owned()
    }

    /// One change that fixes it together with some others.
    pub fn shared_remedy(self) -> Option<&'static str> {
        let mut remedies = SHARED_REMEDIES.iter();
        remedies.find(|(hazards, _)| hazards.contains(&self)).map(|(_, remedy)| *remedy)
    }

    /// The hazards that show as work after a lost lock.
    pub const WORK_AFTER_LOSS: [Hazard; 4] = [
        Hazard::WorksAfterRefusedRenewal,
        Hazard::WorksAfterExpiry,
        Hazard::WorksAfterPause,
        Hazard::RenewerDies,
    ];

    /// Whether the hazard is a lease that expired in an undisturbed run before its holder came back.
    pub fn is_expiry(self) -> bool {
        matches!(self, Hazard::Logged(Cause::TakenAfterExpiry | Cause::ExpiredNobodyHolds))
    }

    /// The option with which the user says what must hold, if that alone decides it.
    pub fn option(self) -> Option<&'static str> {
        [(Hazard::VerifyFailed, "--verify"), (Hazard::RanTwice, "--once")]
            .into_iter()
            .find_map(|(hazard, option)| (hazard == self).then_some(option))
    }

    /// Whether the hazard has such an option, or shows only in the schedules for one.
    pub fn is_users_check(self) -> bool {
        self.option().is_some() || self == Hazard::LockOrderDeadlock
    }

    /// Whether the schedules for the user's checks report the hazard. Besides those checks, the lock's own rules apply.
    pub(crate) fn shows_in_races(self) -> bool {
        self.is_users_check()
            || matches!(self, Hazard::DeletedByAnothersRelease | Hazard::RenewsAnothersLock)
    }

    /// Whether both are one defect. After an expiry, chance decides whether another client comes.
    pub(crate) fn is_like(self, other: Hazard) -> bool {
        self == other || self.is_expiry() && other.is_expiry()
    }
}

impl FromStr for Hazard {
    type Err = String;

    fn from_str(text: &str) -> Result<Hazard, String> {
        let is_named = |hazard: &Hazard| is_same_name(hazard.name(), text);
        let unlisted = Cause::VARIANTS
            .iter()
            .copied()
            .map(Hazard::Logged)
            .chain([Hazard::LockOrderDeadlock, Hazard::FailsAfterWaiting]);
        let found = Hazard::iter().chain(unlisted).find(is_named);
        found.ok_or_else(|| {
            let names: Vec<&str> = Hazard::iter().map(|known| known.name()).collect();
            format!("{text:?} is not a hazard; {}", former::FAILURES.advice(text, &names))
        })
    }
}

/// Reads the name in a stored file, which may be a former one.
impl TryFrom<String> for Hazard {
    type Error = String;

    fn try_from(text: String) -> Result<Hazard, String> {
        former::FAILURES.find(&text, |name| name.parse().ok()).map_or_else(|| text.parse(), Ok)
    }
}

impl From<Hazard> for &str {
    fn from(hazard: Hazard) -> Self {
        hazard.name()
    }
}

impl fmt::Display for Hazard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
