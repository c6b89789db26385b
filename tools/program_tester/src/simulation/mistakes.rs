//! Well-known mistakes of a simulated job, each with the hazard under which `test` must report it.

use strum::VariantArray;

use super::decisions::{
    Call, Check, Decision, ERRORS, Order, Quorum, REFUSALS, Reaction, Start, Tokens, Vote,
};
use super::link::{Answer, Verb};
use crate::Hazard;

/// What is wrong with a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, VariantArray)]
pub(super) enum Mistake {
    /// The work never looks at the lease.
    NeverChecks,
    /// The work looks at the lease before every fourth step.
    ChecksBatches,
    /// The work stops at a refused renewal, but has no deadline.
    NoDeadline,
    /// The work has a deadline, but goes on after a refused renewal, and even moves the deadline.
    IgnoresRefusal,
    /// The renewer ends at its first error, and the work goes on.
    RenewerQuits,
    /// The release does not wait for the renewer.
    Unjoined,
    PlainDel,
    GetThenDel,
    ConstantToken,
    /// All tries have one token, so the clean-up of one can delete the key of the next.
    ReusesToken,
    BlindExpire,
    Recreates,
    OnlyEvalsha,
    /// `SETNX` and `PEXPIRE` are two requests.
    SeparateTtl,
    NoCleanup,
    CountsFromReply,
    Spins,
    /// After some denials, the job works without the lock.
    WorksAnyway,
    /// A failed connection counts as a grant.
    TrustsErrors,
    /// One server of three is enough.
    OneSuffices,
    NeedsAll,
    NoTimeout,
    ReleasesFirst,
    /// After some denials, the job overwrites the holder's key.
    BreaksLock,
    RandomKey,
    /// The job fails unless its release is confirmed.
    Raises,
}

impl Mistake {
    /// The hazard under which `test` claims to find the mistake.
    pub(super) fn hazard(self) -> Hazard {
        match self {
            Mistake::NeverChecks | Mistake::ChecksBatches => Hazard::WorksAfterPause,
            Mistake::NoDeadline => Hazard::WorksAfterExpiry,
            Mistake::IgnoresRefusal => Hazard::WorksAfterRefusedRenewal,
            Mistake::RenewerQuits => Hazard::RenewerDies,
            Mistake::Unjoined => Hazard::RenewalAfterOwnRelease,
            Mistake::PlainDel | Mistake::GetThenDel | Mistake::ConstantToken => {
                Hazard::DeletedByAnothersRelease
            }
            Mistake::ReusesToken => Hazard::DeletedByLateCleanup,
            Mistake::BlindExpire => Hazard::RenewsAnothersLock,
            Mistake::Recreates => Hazard::RenewalRecreatesKey,
            Mistake::OnlyEvalsha => Hazard::NeedsScriptCache,
            Mistake::SeparateTtl => Hazard::NoTtl,
            Mistake::NoCleanup => Hazard::BlockedByOwnKey,
            Mistake::CountsFromReply => Hazard::StartsAfterExpiry,
            Mistake::Spins => Hazard::RetriesWithoutPause,
            Mistake::WorksAnyway | Mistake::OneSuffices => Hazard::WorksAfterDenial,
            Mistake::TrustsErrors => Hazard::FailsOpen,
            Mistake::NeedsAll => Hazard::NeedsAllNodes,
            Mistake::NoTimeout => Hazard::WaitsForAllNodes,
            Mistake::ReleasesFirst | Mistake::BreaksLock => Hazard::TwoHolders,
            Mistake::RandomKey => Hazard::KeyPerInstance,
            Mistake::Raises => Hazard::ReleaseFailsJob,
        }
    }

    /// The entries that the mistake changes in the job's table.
    pub(super) fn decisions(self) -> Vec<Decision> {
        use Call::{Acquire, Release, Renew};
        use Decision::*;
        let after = |call, answers: &[Answer], reaction| {
            Vec::from_iter(answers.iter().map(|it| After(call, *it, reaction)))
        };
        let after_any = |call, reaction| {
            [after(call, &REFUSALS, reaction), after(call, &ERRORS, reaction)].concat()
        };
        let calls = [Acquire, Renew, Release];
        match self {
            Mistake::NeverChecks => vec![Checks(Check::Nothing)],
            Mistake::ChecksBatches => vec![Checks(Check::EveryFourthStep)],
            Mistake::NoDeadline => vec![Checks(Check::Refusal)],
            Mistake::IgnoresRefusal => after(Renew, &REFUSALS, Reaction::Trusts),
            Mistake::RenewerQuits => {
                [vec![Checks(Check::Refusal)], after(Renew, &ERRORS, Reaction::Quits)].concat()
            }
            Mistake::Unjoined => vec![Stops(Order::WorkRelease)],
            Mistake::PlainDel => vec![Sends(Release, &[Verb::Del])],
            Mistake::GetThenDel => vec![Sends(Release, &[Verb::Get, Verb::Del])],
            Mistake::ConstantToken => vec![Token(Tokens::Constant)],
            Mistake::ReusesToken => vec![Token(Tokens::PerCall)],
            Mistake::BlindExpire => vec![Sends(Renew, &[Verb::Pexpire])],
            Mistake::Recreates => vec![Sends(Renew, &[Verb::RenewOrCreate])],
            Mistake::OnlyEvalsha => vec![Sends(Renew, &[Verb::RenewByDigest])],
            Mistake::SeparateTtl => vec![Sends(Acquire, &[Verb::SetNx, Verb::Pexpire])],
            // A clean-up between two tries would be a pause.
            Mistake::NoCleanup | Mistake::Spins => after_any(Acquire, Reaction::GoesOn),
            Mistake::CountsFromReply => vec![LeaseFrom(Acquire, Start::Reply)],
            Mistake::WorksAnyway => after_any(Acquire, Reaction::TrustsLater),
            Mistake::TrustsErrors => {
                let [_, of_connection @ ..] = ERRORS;
                calls.map(|call| of_connection.map(|it| Counts(call, it, Vote::For))).concat()
            }
            Mistake::OneSuffices => calls.map(|call| Needs(call, Quorum::One)).into(),
            Mistake::NeedsAll => calls.map(|call| Needs(call, Quorum::All)).into(),
            Mistake::ReleasesFirst => vec![Stops(Order::ReleaseWork)],
            Mistake::Raises => after_any(Release, Reaction::Stops),
            // These mistakes lie in the job's timeout, in its patience and in its key.
            Mistake::NoTimeout | Mistake::BreaksLock | Mistake::RandomKey => Vec::new(),
        }
    }
}
