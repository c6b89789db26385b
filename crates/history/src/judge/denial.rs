//! What went wrong with an attempt that did not get the lock.

use super::Judge;
use crate::cause::{Cause, Clue};
use crate::classify::roles::Role;
use crate::report::{Incident, Mark, Meaning};
use crate::shadow::state::{CLEAN_UP_WITHIN, HolderCommand, NodeLease};
use crate::verb::Verb;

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
    pub(super) fn denied(
        &self,
        cause: Cause,
        copy: &NodeLease,
        lines: &[(Mark, Meaning)],
    ) -> Incident {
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
        let had_live_holder = occupant.released_at >= copy.first.at;
        if let Some(renewal) =
            occupant.renewed_after_denial.filter(|_| cause == Cause::BlockedByOlderKey)
        {
            let lines = [(mark, meaning), (renewal, Meaning::RenewedAnother)];
            return (!had_live_holder).then(|| self.denied(Cause::RenewedByWaiters, copy, &lines));
        }
        let others = &self.key.other_keys;
        let clue = match (cause, meaning) {
            (Cause::BlockedByOlderKey, Meaning::Inspected) => Some(Clue::Unattended),
            (Cause::BlockedByOlderKey, _) if !others.is_empty() => {
                Some(Clue::OtherKeys { names: others.clone(), is_free: was_free })
            }
            _ => None,
        };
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
}
