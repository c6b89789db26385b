//! Periods in which clients ask for the lock and nobody holds it. `blocked` has those in which the key of a holder that
//! has gone stays on a majority of the nodes.

use super::Judge;
use super::blocked::MIN_DENIALS;
use crate::NEVER;
use crate::cause::{Cause, Clue};
use crate::classify::roles::Role;
use crate::report::{Incident, Meaning, SecondHolder};
use crate::shadow::state::NodeLease;
use crate::shadow::vacancy::Vacancy;

impl Judge<'_> {
    /// For how long a correct client may go on renewing after a refusal. It may retry until its lease would have ended,
    /// and a holder from before the log may last as long. Twice the TTL is clear of both.
    fn time_to_give_up(&self, copy: &NodeLease) -> Option<i64> {
        let refusals =
            copy.problems().refusals.as_ref().filter(|it| self.role(&it.first) == Role::Renew)?;
        let own_ttl = Some(copy.full_ttl).filter(|ttl| (1..NEVER).contains(ttl));
        Some(2 * own_ttl.or(self.key.finite_ttl).or(refusals.stated_ttl)?)
    }

    /// Reports a client that keeps renewing a lost lease while the lock is free, instead of acquiring it again.
    pub(super) fn endless_renewals(&self) -> Option<Incident> {
        let at_node = |copy: &NodeLease| {
            let problems = copy.problems();
            let streak = problems.refusals.as_ref().filter(|_| !problems.is_misdirected)?.longest;
            let is_endless =
                streak.count >= MIN_DENIALS && streak.duration() > self.time_to_give_up(copy)?;
            let lines = [streak.first, streak.last].map(|mark| (mark, Meaning::RenewalFailed));
            is_endless.then(|| Incident {
                clue: Some(Clue::RefusedRenewals(streak.count, streak.duration())),
                ..self.incident(Cause::NeverRecovers, copy, &lines)
            })
        };
        if self.is_held {
            self.at_enough_nodes(at_node)
        } else {
            self.at_majority(self.lease.copies.iter(), at_node)
        }
    }

    /// The next holder, if it got the lock while this lease's client ignored its loss and went on renewing.
    pub(super) fn holder_during_refusals(&self, copy: &NodeLease) -> Option<&SecondHolder> {
        let refusals = copy.problems().refusals.as_ref()?;
        let is_ignored = refusals.last.at - refusals.first.mark.at > self.time_to_give_up(copy)?;
        self.second_holder(refusals.last.at).filter(|_| is_ignored)
    }

    /// Reports each period in which this lease, without holding the lock, has kept others from a majority.
    pub(super) fn vacancies(&self) -> impl Iterator<Item = Incident> {
        self.lease.copies.iter().flat_map(move |copy| {
            copy.problems().vacancies.iter().map(move |vacancy| self.vacancy(copy, vacancy))
        })
    }

    fn vacancy(&self, copy: &NodeLease, vacancy: &Vacancy) -> Incident {
        let time = vacancy.until - vacancy.first_denial.at;
        let mut lines =
            vec![(vacancy.first_denial, Meaning::Denied), (vacancy.last_denial, Meaning::Denied)];
        let (cause, clue) = if vacancy.is_leftover {
            let release =
                self.lease.copies.iter().find_map(|copy| copy.release).filter(|_| self.is_held);
            lines.extend(release.map(|release| (release.mark, Meaning::Released)));
            let cause = if copy.expires < NEVER { Cause::KeyLeft } else { Cause::NoTtl };
            (cause, Clue::LeftoverKey(time))
        } else {
            lines.extend(vacancy.rival_store.map(|mark| (mark, Meaning::StoredAtMinority)));
            (Cause::NoWinner, Clue::SplitVote(time))
        };
        let mut incident = Incident { clue: Some(clue), ..self.incident(cause, copy, &lines) };
        let is_in_the_way = |copy: &&NodeLease| {
            copy.blocked.as_ref().is_some_and(|it| it.last.at >= vacancy.first_denial.at)
        };
        incident.nodes = self
            .lease
            .stored_copies()
            .filter(is_in_the_way)
            .map(|copy| copy.first.node.into())
            .collect();
        incident.nodes.sort_unstable();
        if !self.is_held {
            let attempt =
                incident.evidence.iter_mut().filter(|line| line.meaning == Meaning::Acquired);
            attempt.for_each(|line| line.meaning = Meaning::StoredAtMinority);
        }
        incident
    }
}
