//! Why a key blocks the lock without a holder at work, and what became of attempts that were denied.

use super::{Judge, LONG_HOLD};
use crate::NEVER;
use crate::cause::{Cause, Clue};
use crate::classify::roles::Role;
use crate::names::deadline;
use crate::report::{Incident, Meaning};
use crate::shadow::state::{CLEAN_UP_WITHIN, Growth, NodeLease, Trust};
use crate::verb::Verb;

/// So many denials show that someone waits.
const MIN_DENIALS: u32 = 3;
/// A key without a TTL that blocks for a shorter time may just be held.
pub(super) const MIN_STUCK: i64 = 1_000_000;
/// A silent holder counts as crashed after this multiple of the longest hold, but not before [`MIN_ABANDONED`].
const OVERDUE: i64 = 20;
const MIN_ABANDONED: i64 = 30_000_000;
/// A TTL keeps rising if so many renewals have set a longer one than all before them.
const MIN_RISES: u32 = 5;
/// Tries that are further apart are separate calls.
const MAX_RETRY_PAUSE: i64 = 1_000_000;

impl Judge<'_> {
    /// For a lease that was held.
    pub(super) fn stuck(&self) -> Option<Incident> {
        let is_plain = |copy: &NodeLease| copy.blocked.is_none() && !copy.has_problems();
        if self.lease.copies.iter().all(is_plain) {
            return None;
        }
        let checks = [
            Self::missed_release,
            Self::no_ttl,
            Self::renewed_by_waiters,
            Self::unbalanced,
            Self::own_key,
            Self::abandoned,
        ];
        checks
            .into_iter()
            .find_map(|check| self.at_majority(self.lease.stored(), |copy| check(self, copy)))
    }

    /// With the last attempt that the key has denied.
    fn blocking(
        &self,
        cause: Cause,
        copy: &NodeLease,
        lines: &[(crate::Mark, Meaning)],
    ) -> Incident {
        let denial = copy
            .blocked
            .as_ref()
            .filter(|blocked| blocked.waits() > 0)
            .map(|blocked| (blocked.last_wait(), Meaning::Denied));
        self.incident(cause, copy, &lines.iter().copied().chain(denial).collect::<Vec<_>>())
    }

    fn missed_release(&self, copy: &NodeLease) -> Option<Incident> {
        let (attempt, clue) = copy.problems().near_miss.as_ref()?;
        let (role, is_known) =
            self.roles.of(attempt.script, true).map_or((attempt.role, false), |role| (role, true));
        let is_near = matches!(clue, Clue::OtherEncoding | Clue::OtherThread);
        let is_released = self.end().0 == crate::LeaseEnd::Released;
        (role == Role::Release && (is_near || !is_released)).then(|| Incident {
            is_seen: is_known && is_near,
            clue: Some(clue.clone()),
            ..self.blocking(Cause::ReleaseRefused, copy, &[(attempt.mark, Meaning::ReleaseFailed)])
        })
    }

    /// The holder has been silent for far longer than any other has needed, and its TTL keeps the others out.
    fn abandoned(&self, copy: &NodeLease) -> Option<Incident> {
        let blocked = copy.blocked.as_ref().filter(|blocked| blocked.waits() >= MIN_DENIALS)?;
        let usual = Some(self.key.longest_hold).filter(|hold| *hold > 0)?;
        let is_silent =
            copy.is_stored() && copy.renewals_sent == 0 && copy.problems().gap.is_none();
        let is_overdue =
            blocked.last_wait().at - copy.last_write.at > (OVERDUE * usual).max(MIN_ABANDONED);
        (is_silent && is_overdue && !self.lease.is_released())
            .then(|| self.blocking(Cause::CrashBlocksLock, copy, &[]))
    }

    /// Jitter adds little, and a back-off stops at its limit.
    pub(super) fn rising_ttl(&self) -> Option<Incident> {
        self.at_majority(self.lease.stored(), |copy| {
            let Growth { first, longest, rises, last_rise } = *copy.growth.as_deref()?;
            let is_recent =
                copy.last_write.at - last_rise <= (copy.last_write.at - copy.first.at) / 4;
            (rises >= MIN_RISES && longest > first + first / 2 && is_recent).then(|| Incident {
                is_seen: copy.is_proved(),
                clue: Some(Clue::RisingTtl(first, longest)),
                ..self.incident(
                    Cause::CrashBlocksLock,
                    copy,
                    &[(copy.last_write, Meaning::Renewed)],
                )
            })
        })
    }

    fn no_ttl(&self, copy: &NodeLease) -> Option<Incident> {
        let blocked = copy
            .blocked
            .as_ref()
            .filter(|_| copy.expires >= NEVER && copy.problems().gap.is_none())?;
        let age = blocked.last_wait().at - copy.last_write.at;
        // Clients take over a key whose value is a deadline.
        let stated =
            deadline(self.lease.token.reveal(), copy.first.at).map(|at| at - copy.first.at);
        let stated = stated.filter(|left| *left > CLEAN_UP_WITHIN);
        // If its own write has removed the TTL, the other holders' TTLs say nothing about it.
        let usual = self.key.finite_ttl.filter(|_| copy.problems().own_write.is_none());
        let is_stuck = match stated.map(|left| 2 * left).or(usual) {
            _ if self.lease.is_released() || copy.may_be_waiter() => false,
            // An attempt that was denied is not followed by its `EXPIRE` either.
            Some(usual) => {
                age > usual && (copy.trust > Trust::Guessed || copy.last_write != copy.first)
            }
            None => {
                copy.is_stored()
                    && blocked.waits() >= MIN_DENIALS
                    && age > MIN_STUCK.max(LONG_HOLD * self.key.longest_hold)
            }
        };
        is_stuck.then(|| self.blocking(Cause::NoTtl, copy, &[]))
    }

    fn renewed_by_waiters(&self, copy: &NodeLease) -> Option<Incident> {
        let blocked = copy.blocked.as_ref()?;
        let is_habit = blocked.renewals > 1 && blocked.renewals > blocked.count / 2;
        (is_habit && blocked.last.at > copy.last_write.at + copy.ttl).then(|| {
            self.incident(
                Cause::RenewedByWaiters,
                copy,
                &[(copy.last_write, Meaning::Renewed), (blocked.last, Meaning::RenewedAnother)],
            )
        })
    }

    fn unbalanced(&self, copy: &NodeLease) -> Option<Incident> {
        let last = copy.problems().counted_down.filter(|_| !self.lease.is_released())?;
        let has_expired = copy.has_expired() && last == copy.last_write;
        // With a renewer, it looks like a long job that has locked again inside.
        let has_outlasted =
            copy.renewals_sent == 0 && copy.last_write.at - copy.first.at > copy.ttl;
        let has_denied = copy.blocked.as_ref().is_some_and(|blocked| blocked.count > 0);
        (has_expired || has_outlasted && has_denied && copy.is_stored())
            .then(|| self.blocking(Cause::UnbalancedReentry, copy, &[(last, Meaning::CountedDown)]))
    }

    fn own_key(&self, copy: &NodeLease) -> Option<Incident> {
        let blocked = copy.blocked.as_ref()?;
        let has_waited = copy.has_expired() || copy.is_stored() && blocked.own >= MIN_DENIALS;
        let is_abandoned = has_waited
            && copy.renewals_sent == 0
            && !self.lease.is_released()
            && copy.open_try_client.shares_host(copy.clients[0]);
        let is_own = self.lease.has_unique_token()
            && !self.key.clients.shares_token
            && copy.trust > Trust::Guessed;
        (blocked.own > 0 && is_abandoned && is_own)
            .then(|| self.blocking(Cause::BlockedByOwnKey, copy, &[]))
    }

    /// For an attempt that did not get the lock.
    pub(super) fn denial(&self) -> Option<Incident> {
        let checks = [Self::occupied, Self::release_after_denial];
        let mut found = checks.into_iter().filter_map(|check| {
            self.at_majority(self.lease.copies.iter(), |copy| check(self, copy))
        });
        found.next().or_else(|| self.contention())
    }

    /// An incident whose attempt is a denial.
    fn denied(&self, cause: Cause, copy: &NodeLease, lines: &[(crate::Mark, Meaning)]) -> Incident {
        let mut incident = self.incident(cause, copy, lines);
        let attempt = incident.evidence.iter_mut().filter(|line| line.meaning == Meaning::Acquired);
        attempt.for_each(|line| line.meaning = Meaning::Denied);
        incident
    }

    fn occupied(&self, copy: &NodeLease) -> Option<Incident> {
        let (cause, shown_by) = copy.problems().denied_by?;
        let occupant = self.key.slots[self.key.slot(copy.first.node)?].occupant.as_ref()?;
        let others = &self.key.other_keys;
        let is_by_others = shown_by.1 == Meaning::Denied && occupant.is_free;
        if is_by_others && self.key.has_held_neighbour {
            return None;
        }
        let clue = match (cause, shown_by.1) {
            (Cause::BlockedByOlderKey, Meaning::Inspected) => Some(Clue::Unattended),
            (Cause::BlockedByOlderKey, _) if !others.is_empty() => {
                Some(Clue::OtherKeys { names: others.clone(), is_free: is_by_others })
            }
            _ => None,
        };
        (cause == Cause::KeyHoldsData || occupant.released_at < copy.first.at).then(|| Incident {
            is_seen: cause == Cause::NoTtl,
            clue,
            ..self.denied(cause, copy, &[shown_by])
        })
    }

    /// Libraries clean up at once after each try. A caller releases later, or only after the last one.
    fn release_after_denial(&self, copy: &NodeLease) -> Option<Incident> {
        let release = copy.release.filter(|release| release.is_proved && !release.has_succeeded)?;
        let is_denied = copy.has_attempt && self.lease.stored().count() == 0 && !copy.was_stored;
        let is_late = release.mark.at - copy.first.at > CLEAN_UP_WITHIN;
        // With several servers, a clean-up may wait for the slowest.
        let is_callers = (!self.key.clients.cleans_up && (is_late || copy.open_tries > 1))
            || (self.quorum == 1 && (is_late || release.mark.verbs.contains(&Some(Verb::HExists))));
        let is_explained = copy.problems().is_stray || self.node(copy).has_gap_after(copy.first);
        (is_denied && is_callers && !is_explained && self.role(&release).0 == Role::Release).then(
            || Incident {
                clue: Some(Clue::AfterDenial),
                ..self.denied(
                    Cause::ReleaseRefused,
                    copy,
                    &[(release.mark, Meaning::ReleaseFailed)],
                )
            },
        )
    }

    /// Whether this try closely follows denied ones with its token, each of which was released. That is the retry
    /// loop of a library, which expects those releases to fail.
    pub(crate) fn is_retry_after_clean_up(&self) -> bool {
        let (earlier, since) = self.lease.denials;
        earlier > 0
            && self.lease.copies.iter().any(|copy| {
                copy.open_tries == 0 && copy.first.at - since < i64::from(earlier) * MAX_RETRY_PAUSE
            })
    }

    /// This was the last of several tries, and the next is overdue.
    fn contention(&self) -> Option<Incident> {
        let (earlier, since) = self.lease.denials;
        let copy = self.lease.copies.iter().find(|copy| copy.has_attempt)?;
        // Clients that store the time have the same value by chance.
        let is_time = deadline(self.lease.token.reveal(), copy.first.at).is_some();
        if is_time
            || earlier + 1 < MIN_DENIALS
            || self.leases.latest(self.lease.key, self.lease.token.reveal()) != Some(self.id)
        {
            return None;
        }
        let node = self.node(copy);
        let pause = (copy.first.at - since) / i64::from(earlier);
        let is_overdue = node.stats.last - copy.first.at > (2 * pause).max(CLEAN_UP_WITHIN);
        // A waiter that is told of releases sleeps until the key is free.
        let holder = self.key.holder.and_then(|id| self.leases.all.get(id));
        let is_still_held =
            holder.and_then(|holder| holder.at(copy.first.node)).is_some_and(|holder| {
                holder.is_stored()
                    && holder.first.at < copy.first.at
                    && node.stats.last - copy.first.at < holder.ttl
            });
        (is_overdue && !is_still_held && !node.has_gap_after(copy.first))
            .then(|| self.denied(Cause::Contention, copy, &[]))
    }
}
