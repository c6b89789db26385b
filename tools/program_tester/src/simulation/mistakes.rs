//! Well-known mistakes of a simulated job, each with the hazard under which `test` must report it.

use super::decisions::{
    Call, Check, Decision, ERRORS, Order, Quorum, REFUSALS, Reaction, Start, Tokens, Vote,
};
use super::link::{Answer, Verb};
use crate::Hazard;

macro_rules! mistakes {
    ($($(#[$doc:meta])* $mistake:ident => $hazard:ident,)*) => {
        /// What is wrong with a job.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub(super) enum Mistake {
            $($(#[$doc])* $mistake,)*
        }

        impl Mistake {
            pub(super) const ALL: &[Mistake] = &[$(Mistake::$mistake,)*];

            /// The hazard under which `test` claims to find the mistake.
            pub(super) fn hazard(self) -> Hazard {
                match self { $(Mistake::$mistake => Hazard::$hazard,)* }
            }
        }
    };
}

mistakes! {
    /// The work never looks at the lease.
    NeverChecks => WorksAfterPause,
    /// The work looks at the lease before every fourth step.
    ChecksBatches => WorksAfterPause,
    /// The work stops at a refused renewal, but has no deadline.
    NoDeadline => WorksAfterExpiry,
    /// The work has a deadline, but goes on after a refused renewal, and even moves the deadline.
    IgnoresRefusal => WorksAfterRefusedRenewal,
    /// The renewer ends at its first error, and the work goes on.
    RenewerQuits => RenewerDies,
    /// The release does not wait for the renewer.
    Unjoined => RenewalAfterOwnRelease,
    PlainDel => DeletedByAnothersRelease,
    GetThenDel => DeletedByAnothersRelease,
    ConstantToken => DeletedByAnothersRelease,
    /// All tries have one token, so the clean-up of one can delete the key of the next.
    ReusesToken => DeletedByLateCleanup,
    BlindExpire => RenewsAnothersLock,
    Recreates => RenewalRecreatesKey,
    OnlyEvalsha => NeedsScriptCache,
    /// `SETNX` and `PEXPIRE` are two requests.
    SeparateTtl => NoTtl,
    NoCleanup => BlockedByOwnKey,
    CountsFromReply => StartsAfterExpiry,
    Spins => RetriesWithoutPause,
    /// After some denials, the job works without the lock.
    WorksAnyway => WorksAfterDenial,
    /// A failed connection counts as a grant.
    TrustsErrors => FailsOpen,
    /// One server of three is enough.
    OneSuffices => WorksAfterDenial,
    NeedsAll => NeedsAllNodes,
    NoTimeout => WaitsForAllNodes,
    ReleasesFirst => TwoHolders,
    /// After some denials, the job overwrites the holder's key.
    BreaksLock => TwoHolders,
    RandomKey => KeyPerInstance,
    /// The job fails unless its release is confirmed.
    Raises => ReleaseFailsJob,
}

impl Mistake {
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
