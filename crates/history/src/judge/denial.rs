//! What went wrong with an attempt that did not get the lock.

use super::Judge;
use super::blocked::MIN_DENIALS;
use crate::cause::{Cause, Clue};
use crate::classify::roles::Role;
use crate::report::{Incident, Mark, Meaning};
use crate::shadow::state::{CLEAN_UP_WITHIN, Denials, HolderCommand, NodeLease};
use crate::stated_time::Timestamp;
use crate::verb::Verb;

/// Attempts that are on average this far apart, or further, belong to separate calls, and not to one retry loop.
const MAX_RETRY_PAUSE: i64 = 1_000_000;

impl Judge<'_> {
    /// The incident of an attempt that did not get the lock. A denial alone is normal. It is reported if no holder
    /// caused it, if the client released all the same, or if the client gave up after several attempts.
    pub(super) fn denial(&self) -> Option<Incident> {
        let checks = [Self::denied_by_occupant, Self::release_after_denial];
        let mut found = checks.into_iter().filter_map(|check| {
            self.at_majority(self.lease.copies.iter(), |copy| check(self, copy))
        });
        found.next().or_else(|| self.contention())
    }

    /// Builds an incident whose evidence shows the lease's attempt as denied, and not as an acquisition.
    fn denied(&self, cause: Cause, copy: &NodeLease, lines: &[(Mark, Meaning)]) -> Incident {
        let mut incident = self.incident(cause, copy, lines);
        let attempt = incident.evidence.iter_mut().filter(|line| line.meaning == Meaning::Acquired);
        attempt.for_each(|line| line.meaning = Meaning::Denied);
        incident
    }

    /// Reports an attempt that was denied by a value that belongs to no lease of the log: data, or a key from before
    /// the log. An older key is excused if its holder has since renewed or released it. A script that was denied at a
    /// free key is excused if another of its keys was held, as by the readers of a read-write lock.
    fn denied_by_occupant(&self, copy: &NodeLease) -> Option<Incident> {
        let (cause, (mark, meaning)) = copy.problems().denied_by?;
        let occupant = self.key.occupant(copy.first.node)?;
        let was_free = meaning == Meaning::Denied && occupant.is_free;
        if was_free && self.key.has_held_other_key {
            return None;
        }
        let others = &self.key.other_keys;
        let clue = match (cause, meaning) {
            (Cause::BlockedByOlderKey, Meaning::Inspected) => Some(Clue::Unattended),
            (Cause::BlockedByOlderKey, _) if !others.is_empty() => {
                Some(Clue::OtherKeys { names: others.clone(), is_free: was_free })
            }
            _ => None,
        };
        let had_live_holder = occupant.released_at >= copy.first.at;
        (cause == Cause::KeyHoldsData || !had_live_holder).then(|| Incident {
            is_seen: cause == Cause::NoTtl,
            clue,
            ..self.denied(cause, copy, &[(mark, meaning)])
        })
    }

    /// Reports an application that releases a lock which it was denied, as an unconditional unlock in `finally` does.
    /// Nothing is reported if the release was meant for another lease, or if a gap in the log may hide a grant.
    fn release_after_denial(&self, copy: &NodeLease) -> Option<Incident> {
        let release = copy.release.filter(|release| release.is_proved && !release.has_succeeded)?;
        let is_denied = copy.has_attempt && !copy.was_stored && !self.lease.was_stored_anywhere();
        let is_explained =
            copy.problems().is_misdirected || self.node(copy).has_gap_after(copy.first);
        if !is_denied || is_explained || !self.is_sent_by_application(copy, &release) {
            return None;
        }
        (self.role(&release) == Role::Release).then(|| Incident {
            clue: Some(Clue::AfterDenial),
            ..self.denied(Cause::ReleaseRefused, copy, &[(release.mark, Meaning::ReleaseFailed)])
        })
    }

    /// Whether a release after a denial comes from the application, and is not a library's harmless clean-up. A library
    /// cleans up at once after each attempt. An application releases later, or only after the last attempt.
    fn is_sent_by_application(&self, copy: &NodeLease, release: &HolderCommand) -> bool {
        let is_late = release.mark.at - copy.first.at > CLEAN_UP_WITHIN;
        let is_unlike_clean_up = is_late || copy.unreleased_attempts > 1;
        let is_of_hash_lock = release.mark.verbs.contains(&Some(Verb::HExists));
        // With several servers, a library's clean-up may be late because it waits for the slowest. With one, a late
        // release is the application's, and so is any that looks up its token with `HEXISTS`.
        let is_clear_on_one_server = self.quorum == 1 && (is_late || is_of_hash_lock);
        is_clear_on_one_server || (!self.key.habits.cleans_up && is_unlike_clean_up)
    }

    /// Whether this attempt closely follows denied ones with its token, each of which was released. That is the retry
    /// loop of a library, which expects those releases to fail.
    pub(crate) fn is_retry_after_clean_up(&self) -> bool {
        let Denials { count, since } = self.lease.denials;
        let is_prompt_retry = |copy: &NodeLease| {
            copy.unreleased_attempts == 0
                && copy.first.at - since < i64::from(count) * MAX_RETRY_PAUSE
        };
        count > 0 && self.lease.copies.iter().any(is_prompt_retry)
    }

    /// Notes a client that has given up waiting for the lock: this was the last of several denied attempts with its
    /// token, and the log goes on for more than twice the usual pause without another.
    fn contention(&self) -> Option<Incident> {
        let Denials { count: earlier, since } = self.lease.denials;
        let copy = self.lease.copies.iter().find(|copy| copy.has_attempt)?;
        let token = self.lease.token.reveal();
        // Different clients that store the time may have the same value by chance.
        let is_time = Timestamp::of(token, copy.first.at).is_some();
        let is_last = || self.leases.latest(self.lease.key, token) == Some(self.id);
        if is_time || earlier + 1 < MIN_DENIALS || !is_last() {
            return None;
        }
        let node = self.node(copy);
        let pause = (copy.first.at - since) / i64::from(earlier);
        let is_overdue = node.stats.last - copy.first.at > (2 * pause).max(CLEAN_UP_WITHIN);
        (is_overdue && !self.may_sleep_until_release(copy) && !node.has_gap_after(copy.first))
            .then(|| self.denied(Cause::Contention, copy, &[]))
    }

    /// Whether a denied client may still be waiting, although it has stopped trying. A waiter that is notified of
    /// releases sleeps while the holder that denied it keeps the key, for up to that holder's TTL.
    fn may_sleep_until_release(&self, attempt: &NodeLease) -> bool {
        let holder = self.key.holder.and_then(|id| self.leases.all.get(id));
        holder.and_then(|holder| holder.at(attempt.first.node)).is_some_and(|holder| {
            holder.is_stored()
                && holder.first.at < attempt.first.at
                && self.node(attempt).stats.last - attempt.first.at < holder.ttl
        })
    }
}
