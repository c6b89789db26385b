//! All that a simulated [job](super::job) decides, as a table. A *mutant* has another value in one entry.

use super::link::{Answer, Verb};

/// What a job asks of its servers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Call {
    Acquire,
    Renew,
    Release,
}

/// One entry of the table. Its last field is the value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Decision {
    Sends(Call, &'static [Verb]),
    /// How the answer of one server counts.
    Counts(Call, Answer, Vote),
    Needs(Call, Quorum),
    LeaseFrom(Call, Start),
    /// What follows a call that has failed with this answer.
    After(Call, Answer, Reaction),
    Checks(Check),
    Stops(Order),
    Token(Tokens),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Vote {
    Against,
    For,
    /// The majority is that of the other servers.
    Abstains,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Quorum {
    Majority,
    One,
    /// Only the answer of this server counts.
    Server(usize),
    /// The agreement of this server is enough too.
    MajorityOr(usize),
    All,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Start {
    Request,
    Reply,
    /// The TTL is added to what was left of the lease.
    OldDeadline,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reaction {
    /// The job tries again, waits for its next renewal, or ignores the failure of its release.
    GoesOn,
    /// The job releases its key. A renewer tells the work only afterwards.
    Releases,
    /// Like `Releases`, with a plain `DEL`.
    Deletes,
    /// The job acts as if the call had succeeded.
    Trusts,
    /// Like `Trusts`, once several tries have failed.
    TrustsLater,
    /// A renewer ends the work, and a release fails the job.
    Stops,
    /// The renewer ends, and tells nobody.
    Quits,
    /// Like `Stops`, and no later lease is renewed.
    QuitsForGood,
    Hangs,
}

/// What the work looks at before a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Check {
    DeadlineAndRefusal,
    Deadline,
    Refusal,
    EveryFourthStep,
    Nothing,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Order {
    WorkJoinRelease,
    WorkRelease,
    ReleaseWork,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Tokens {
    PerTry,
    PerCall,
    Constant,
}

pub(super) const REFUSALS: [Answer; 2] = [Answer::Denied, Answer::Missing];
pub(super) const ERRORS: [Answer; 4] =
    [Answer::Error, Answer::Lost, Answer::TimedOut, Answer::Unreachable];

/// The values that each entry can have. The first is that of the correct job.
pub(super) fn table() -> Vec<Vec<Decision>> {
    use Call::{Acquire, Release, Renew};
    use Reaction::*;
    fn entry<T: Copy>(values: &[T], decision: impl Fn(T) -> Decision) -> Vec<Decision> {
        values.iter().copied().map(decision).collect()
    }
    let sends = |call, verbs: &[&'static [Verb]]| entry(verbs, |it| Decision::Sends(call, it));
    let checks = [
        Check::DeadlineAndRefusal,
        Check::Deadline,
        Check::Refusal,
        Check::EveryFourthStep,
        Check::Nothing,
    ];
    let mut table = vec![
        sends(Acquire, &[&[Verb::SetNxPx], &[Verb::SetNx, Verb::Pexpire], &[Verb::Seize]]),
        sends(
            Renew,
            &[
                &[Verb::Renew],
                &[Verb::Pexpire],
                &[Verb::Get, Verb::Pexpire],
                &[Verb::RenewOrCreate],
            ],
        ),
        sends(Release, &[&[Verb::Release], &[Verb::Del], &[Verb::Get, Verb::Del]]),
        entry(&[Start::Request, Start::Reply], |it| Decision::LeaseFrom(Acquire, it)),
        entry(&[Start::Request, Start::Reply, Start::OldDeadline], |it| {
            Decision::LeaseFrom(Renew, it)
        }),
        entry(&checks, Decision::Checks),
        entry(&[Order::WorkJoinRelease, Order::WorkRelease, Order::ReleaseWork], Decision::Stops),
        entry(&[Tokens::PerTry, Tokens::PerCall, Tokens::Constant], Decision::Token),
    ];
    for call in [Acquire, Renew, Release] {
        // The correct job ignores the result of its release, so it does not matter how that is counted.
        let counted = |values: usize| if call == Release { 1 } else { values };
        let favourites = [Quorum::Server, Quorum::MajorityOr].map(|quorum| [0, 1, 2].map(quorum));
        let quorums =
            [[Quorum::Majority, Quorum::One, Quorum::All], favourites[0], favourites[1]].concat();
        table.push(entry(&quorums[..counted(quorums.len())], |it| Decision::Needs(call, it)));
        for answer in REFUSALS.into_iter().chain(ERRORS) {
            let votes = [Vote::Against, Vote::For, Vote::Abstains];
            let reactions: &[Reaction] = match call {
                Acquire => &[Releases, GoesOn, Deletes, Trusts, TrustsLater, Hangs],
                Renew if REFUSALS.contains(&answer) => {
                    &[Stops, GoesOn, Releases, Deletes, Trusts, QuitsForGood, Hangs]
                }
                Renew => &[GoesOn, Stops, Releases, Deletes, Trusts, Quits, QuitsForGood, Hangs],
                Release => &[GoesOn, Deletes, Stops, Hangs],
            };
            let mut entries = [
                entry(&votes[..counted(votes.len())], |it| Decision::Counts(call, answer, it)),
                entry(reactions, |it| Decision::After(call, answer, it)),
            ];
            if (call, answer) == (Acquire, Answer::Missing) {
                // Only an acquisition in two commands gets this answer.
                entries.iter_mut().for_each(|values| values.truncate(1));
            }
            table.extend(entries);
        }
    }
    table
}

/// The part of a program in which a mutant has its other value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Place {
    Everywhere,
    /// One of the two phases of a job, counted from 0.
    Phase(usize),
    /// Each renewal of a lease but the first.
    LateRenewal,
    /// The second of two jobs.
    LaterLease,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Mutant {
    pub(super) decision: Decision,
    pub(super) place: Place,
}

impl Mutant {
    /// Each wrong value of each entry, in each place where the job can come to that entry.
    pub(super) fn all() -> Vec<Mutant> {
        let places = [
            Place::Everywhere,
            Place::Phase(0),
            Place::Phase(1),
            Place::LateRenewal,
            Place::LaterLease,
        ];
        let changed = table().into_iter().flat_map(|values| values.into_iter().skip(1));
        let all = changed.flat_map(|decision| places.map(|place| Mutant { decision, place }));
        all.filter(Mutant::is_reachable).collect()
    }

    fn is_reachable(&self) -> bool {
        use Decision::*;
        let is_during_work = match self.decision {
            Sends(call, _)
            | Counts(call, ..)
            | Needs(call, _)
            | LeaseFrom(call, _)
            | After(call, ..) => call == Call::Renew,
            Checks(_) => true,
            Stops(_) | Token(_) => false,
        };
        match self.place {
            Place::Everywhere => true,
            Place::Phase(_) => is_during_work,
            Place::LateRenewal => is_during_work && !matches!(self.decision, Checks(_)),
            Place::LaterLease => !self.harms_next_job(),
        }
    }

    fn harms_next_job(&self) -> bool {
        matches!(self.decision, Decision::After(.., Reaction::QuitsForGood))
    }

    /// Whether the entry is about counting, which a job with one server does not do.
    pub(super) fn needs_majority(&self) -> bool {
        matches!(self.decision, Decision::Counts(..) | Decision::Needs(..))
    }

    /// How many jobs the program does, each under a lease of its own.
    pub(super) fn jobs(&self) -> usize {
        1 + usize::from(self.place == Place::LaterLease || self.harms_next_job())
    }

    pub(super) fn phases(&self) -> usize {
        1 + usize::from(matches!(self.place, Place::Phase(_)))
    }
}
