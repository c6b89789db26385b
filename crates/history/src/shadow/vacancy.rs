//! Periods in which the nodes of a Redlock deny attempts although nobody holds the lock.
//!
//! A denial alone does not show that: the attempt, or the lease in its way, may yet win the other nodes. So denials are
//! collected, and looked at when the period ends.

use super::slot::KeyView;
use super::state::{CLEAN_UP_WITHIN, Key, Lease, LeaseId, Leases, MIN_STUCK, NodeLease};
use crate::NEVER;
use crate::report::Mark;

/// The first so many denials of a period tell what stands in the way.
const MAX_DENIALS: usize = 64;
/// So many periods are kept with one lease.
const MAX_VACANCIES: usize = 64;

/// The denials since the lock was last held.
#[derive(Clone, Debug)]
pub(crate) struct OpenVacancy {
    denials: Vec<Denial>,
    last: Mark,
}

#[derive(Clone, Copy, Debug)]
struct Denial {
    attempt: LeaseId,
    /// The lease whose key the node has stored.
    blocker: LeaseId,
    mark: Mark,
}

/// A period without a holder. It is kept with a copy that stood in the way.
#[derive(Clone, Debug)]
pub(crate) struct Vacancy {
    /// Whether the copy's client had finished with the lock. Otherwise it was competing in a split vote.
    pub(crate) is_leftover: bool,
    /// Where the attempt that was denied first has stored its own token, if anywhere.
    pub(crate) rival_store: Option<Mark>,
    pub(crate) first_denial: Mark,
    pub(crate) last_denial: Mark,
    pub(crate) until: i64,
}

impl KeyView<'_> {
    /// Whether the latest holder has had the lock at any time after `at`.
    pub(super) fn was_held_after(&self, at: i64) -> bool {
        let Some(holder) = self.key.holder.and_then(|id| self.leases.all.get(id)) else {
            return false;
        };
        // An earlier holder of a semaphore may outlast the latest.
        let has_other_holder = self.holders().any(|copy| copy.is_shared);
        let lasting =
            holder.stored_copies().filter(|copy| at < copy.gone_at.unwrap_or(copy.expires));
        let is_released = || holder.finished_at().is_some_and(|finished| finished <= at);
        has_other_holder || (lasting.count() >= self.quorum && !is_released())
    }

    /// Records that the key of `blocker` has denied an attempt, if nobody has held the lock since that attempt began.
    pub(super) fn note_vacant_denial(&mut self, attempt: LeaseId, blocker: LeaseId) {
        let mark = self.mark;
        let Some(first) = self.leases.all[attempt].copies.first() else { return };
        if self.was_held_after(first.first.at) {
            return;
        }
        // After a long pause, as between the runs of a cron job, a new period begins.
        let max_pause = super::acquire::max_retry_delay(first.ttl);
        if self.key.vacancy.as_ref().is_some_and(|open| mark.at - open.last.at > max_pause) {
            self.end_vacancy(mark.at);
        }
        let open = self
            .key
            .vacancy
            .get_or_insert_with(|| Box::new(OpenVacancy { denials: Vec::new(), last: mark }));
        open.last = mark;
        if open.denials.len() < MAX_DENIALS {
            open.denials.push(Denial { attempt, blocker, mark });
        }
    }

    /// Ends the period without a holder, if there is one. A short one is dropped, because Redlock expects split votes,
    /// and settles them by retries.
    #[inline]
    pub(super) fn end_vacancy(&mut self, until: i64) {
        if let Some(open) = self.key.vacancy.take().filter(|open| open.is_long(until)) {
            open.settle(self.leases, Vote { voters: self.voters, quorum: self.quorum }, until);
        }
    }
}

impl Key {
    /// Ends the period without a holder at the end of the log so far, if the lease `id` has a part in it and is about
    /// to be forgotten. A log may end with the clean-up of a split vote, because nobody tries again. So a short period
    /// counts too, if every attempt has been released at every node.
    #[inline]
    pub(super) fn end_vacancy_with(
        &mut self,
        id: LeaseId,
        leases: &mut Leases,
        voters: usize,
        end_of_log: impl Fn() -> i64,
    ) {
        let Some(open) = self.vacancy.take_if(|open| open.leases().any(|it| it == id)) else {
            return;
        };
        let is_given_up = |id| {
            leases.all[id].copies.iter().filter(|copy| copy.release.is_some()).count() == voters
        };
        let until = end_of_log();
        if open.is_long(until) || open.leases().all(is_given_up) {
            open.settle(leases, Vote { voters, quorum: self.quorum(voters) }, until);
        }
    }
}

impl OpenVacancy {
    fn leases(&self) -> impl Iterator<Item = LeaseId> {
        self.denials.iter().flat_map(|denial| [denial.attempt, denial.blocker])
    }

    fn is_long(&self, until: i64) -> bool {
        self.denials.first().is_some_and(|first| until - first.mark.at > MIN_STUCK)
    }

    /// Charges the period to a lease that has made an attempt fail without holding the lock. A leftover key is
    /// preferred, since it makes split votes among the other nodes likely.
    fn settle(&self, leases: &mut Leases, vote: Vote, until: i64) {
        let is_by_leftover = |denial: &&Denial| {
            let blocker = &leases.all[denial.blocker];
            blocker.at(denial.mark.node).is_some_and(|copy| vote.is_leftover(blocker, copy))
        };
        let in_vain = self.denials.iter().filter(|denial| {
            let [attempt, blocker] = [denial.attempt, denial.blocker].map(|id| &leases.all[id]);
            vote.has_lost(attempt) && (vote.is_split(attempt, blocker) || is_by_leftover(denial))
        });
        // Unless these leases fill a majority of the nodes, the others may have a holder from before the log.
        let mut filled = 0_u128;
        for denial in in_vain.clone() {
            let stored = leases.all[denial.attempt].stored_copies().map(|copy| copy.first.node);
            stored.chain([denial.mark.node]).for_each(|node| filled |= 1 << node);
        }
        if (filled.count_ones() as usize) < vote.quorum {
            return;
        }
        let by_leftover = in_vain.clone().find(is_by_leftover);
        let Some(denial) = by_leftover.or(in_vain.clone().next()) else { return };
        let vacancy = Vacancy {
            is_leftover: by_leftover.is_some(),
            rival_store: leases.all[denial.attempt].stored_copies().next().map(|copy| copy.first),
            first_denial: denial.mark,
            last_denial: self.last,
            until,
        };
        let known = &mut leases.all[denial.blocker].at_mut(denial.mark).problems_mut().vacancies;
        if known.len() < MAX_VACANCIES {
            known.push(vacancy);
        }
    }
}

/// How many nodes a Redlock has, and how many of them a lease needs.
#[derive(Clone, Copy)]
struct Vote {
    voters: usize,
    quorum: usize,
}

impl Vote {
    /// Whether an attempt has failed to get a majority. A node without its command may be down, but its log may also be
    /// incomplete. If such nodes decide the vote, the client must show its failure by cleaning up.
    fn has_lost(self, lease: &Lease) -> bool {
        let stored = lease.stored_copies().count();
        let silent =
            self.voters.saturating_sub(lease.copies.iter().filter(|copy| copy.has_attempt).count());
        // A client waits for a silent node before it cleans up, for a small part of the TTL.
        let is_cleaned_up = |copy: &NodeLease| {
            let limit = CLEAN_UP_WITHIN.max(if copy.ttl < NEVER { copy.ttl / 10 } else { 0 });
            copy.release.is_some_and(|release| release.mark.at - copy.first.at < limit)
        };
        let has_given_up = lease.copies.iter().any(is_cleaned_up);
        let may_be_holder = stored >= self.quorum
            || lease.copies.iter().any(|copy| copy.renewals_sent > 0 || copy.is_retracted);
        !may_be_holder && (stored + silent < self.quorum || has_given_up)
    }

    /// Whether a `blocker` that has denied an `attempt` has failed too, and was denied at a node that the attempt got.
    fn is_split(self, attempt: &Lease, blocker: &Lease) -> bool {
        let has_denied_blocker = |won: &NodeLease| {
            blocker.at(won.first.node).is_some_and(|copy| copy.has_attempt && !copy.was_stored)
        };
        self.has_lost(blocker) && attempt.stored_copies().any(has_denied_blocker)
    }

    /// Whether a copy that no release has removed still denied attempts well after its client had finished.
    fn is_leftover(self, lease: &Lease, copy: &NodeLease) -> bool {
        let is_unreleased = copy.release.is_none() || copy.is_acquired_late;
        let has_stayed = copy.was_granted() && is_unreleased && copy.problems().gap.is_none();
        let finished = lease.finished_at().or(self.has_lost(lease).then_some(copy.first.at));
        let last_denial = copy.blocked.as_ref().map(|blocked| blocked.last.at);
        has_stayed
            && finished.zip(last_denial).is_some_and(|(at, denied)| denied - at > CLEAN_UP_WITHIN)
    }
}

impl Lease {
    /// When the first node got the lease's release. `None` if the lease was renewed later: the release may then be the
    /// delayed clean-up of an earlier attempt with the same token.
    fn finished_at(&self) -> Option<i64> {
        let released = self.copies.iter().filter_map(|copy| Some(copy.release?.mark.at)).min()?;
        self.copies.iter().all(|copy| copy.last_renewal <= Some(released)).then_some(released)
    }
}
