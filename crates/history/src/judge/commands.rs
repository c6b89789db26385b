//! Commands of a holder that came in the wrong order, that the server refused, or that hit the lock of another.

use super::Judge;
use crate::cause::{Cause, Clue};
use crate::classify::roles::Role;
use crate::report::{Evidence, Incident, Meaning};
use crate::shadow::state::{CLEAN_UP_WITHIN, Certainty, HolderCommand, NodeLease, ROUND};

impl Judge<'_> {
    /// The release at this node and the first renewal after it, if the two have raced. Their roles may have been
    /// guessed when they ran, so they are checked again.
    pub(crate) fn late_renewal_at(
        &self,
        copy: &NodeLease,
    ) -> Option<(HolderCommand, HolderCommand)> {
        let renewal = copy.problems().late_renewal?;
        let release = copy.release?;
        let roles_fit = self.role(&renewal) == Role::Renew && self.role(&release) == Role::Release;
        (roles_fit && self.lease.was_stored_anywhere() && !self.is_of_earlier_attempt(&release))
            .then_some((release, renewal))
    }

    /// Whether a release is the delayed clean-up of an earlier attempt with this token, and not the end of this lease.
    /// go-redsync uses one token for all its retries. We take it so if a majority is still renewed well after the
    /// release.
    fn is_of_earlier_attempt(&self, release: &HolderCommand) -> bool {
        let renewals = self.lease.copies.iter().filter_map(|copy| copy.last_renewal);
        self.lease.reuses_token()
            && renewals.filter(|at| *at > release.mark.at + ROUND).count() >= self.quorum
    }

    /// Reports a renewal that reached the server after the holder's own release, as when a background renewer races
    /// with the unlock. The log proves this only if no other client can have sent the release with the same token.
    pub(super) fn late_renewal(&self) -> Option<Incident> {
        self.at_enough_nodes(|copy| {
            // After a release, an acquisition and a renewal may be the next lease with this token.
            let (release, renewal) =
                self.late_renewal_at(copy).filter(|_| !copy.is_acquired_late)?;
            let meaning = if copy.problems().is_stored_again {
                Meaning::StoredAgain
            } else {
                Meaning::RenewalFailed
            };
            let lines = [(release.mark, Meaning::Released), (renewal.mark, meaning)];
            // A renewal that races with its release follows it closely.
            let may_be_late_clean_up =
                self.lease.reuses_token() && renewal.mark.at - release.mark.at > CLEAN_UP_WITHIN;
            let is_own_release = copy.problems().suspect.is_none()
                && !self.key.habits.shares_token
                && !may_be_late_clean_up;
            let are_roles_known = self.has_known_role(&renewal, Role::Renew)
                && self.has_known_role(&release, Role::Release);
            let is_seen = renewal.is_proved && is_own_release && are_roles_known;
            Some(Incident { is_seen, ..self.incident(Cause::RenewalAfterOwnRelease, copy, &lines) })
        })
    }

    /// Reports a renewal or release that did not write, although a later command showed that the token was in the key
    /// all along. The server must then have refused the write. A release counts only if its role is known, because a
    /// script that only reads may be a mere query.
    pub(super) fn refused_write(&self) -> Option<Incident> {
        self.at_enough_nodes(|copy| {
            let refused = copy.problems().refused_write.as_ref();
            let (failure, success) = refused.filter(|(failure, _)| failure.command.is_proved)?;
            let failed = match self.role_and_is_known(&failure.command) {
                (Role::Renew, _) => Meaning::RenewalFailed,
                (Role::Release, true) => Meaning::ReleaseFailed,
                (Role::Release | Role::Acquire | Role::Query, _) => return None,
            };
            let succeeded = match success.role {
                Role::Renew => Meaning::Renewed,
                Role::Release => Meaning::Released,
                Role::Acquire | Role::Query => Meaning::Denied,
            };
            let lines = [(failure.command.mark, failed), (success.mark, succeeded)];
            Some(self.incident(Cause::WriteRefused, copy, &lines))
        })
    }

    /// Reports a renewal or release that the server answered with an error such as `OOM` or `READONLY`, instead of
    /// running it. The reply proves the incident, unless the script may be a mere query.
    pub(super) fn rejection(&self) -> Option<Incident> {
        self.at_enough_nodes(|copy| {
            let command = copy.problems().rejection?;
            let meaning = if command.role == Role::Renew {
                Meaning::RenewalFailed
            } else {
                Meaning::ReleaseFailed
            };
            Some(Incident {
                is_seen: self.role_and_is_known(&command).1,
                ..self.incident(Cause::WriteRefused, copy, &[(command.mark, meaning)])
            })
        })
    }

    /// Reports a holder that lost the lock, and whose renewal then set the TTL of the next holder's key. That happens
    /// if a renewal checks no token, as with a plain `PEXPIRE`, or if both holders have the same token.
    pub(super) fn renewal_of_another(&self) -> Option<Incident> {
        self.at_enough_nodes(|copy| {
            let renewal = copy.problems().renewed_another?;
            let incident = self.incident(
                Cause::RenewsAnothersLock,
                copy,
                &[(renewal, Meaning::RenewedAnother)],
            );
            Some(incident.with_second_holder(self.second_holder(renewal.at)))
        })
    }

    /// Reports an acquisition that reached the server after the release of its own token, and left a key that nobody
    /// uses. If the key was renewed or removed before it expired, its client knew about it, and nothing is reported.
    pub(super) fn late_acquisition(&self) -> Option<Incident> {
        self.at_majority(self.lease.stored_copies(), |copy| {
            let is_stored_late = copy.is_acquired_late && copy.certainty > Certainty::Guessed;
            let is_unused =
                copy.gone_at.is_none_or(|at| at >= copy.expires) && copy.renewals_sent == 0;
            let release = copy.release.filter(|release| {
                is_stored_late && is_unused && self.role(release) == Role::Release
            })?;
            let mut incident = self.incident(Cause::AcquiredAfterOwnRelease, copy, &[]);
            let lines = [(release.mark, Meaning::Released), (copy.last_write, Meaning::Acquired)];
            incident.evidence = lines.map(|(mark, meaning)| Evidence { mark, meaning }).into();
            Some(incident)
        })
    }

    /// Reports a lock that is acquired with a `SET` without `NX` and released with its token. Such a lock keeps nobody
    /// out, so it is reported even if no rival came.
    pub(super) fn unchecked_store(&self) -> Option<Incident> {
        self.at_majority(self.lease.stored_copies(), |copy| {
            let store = copy.problems().unchecked_store?;
            let lines = [(store, Meaning::Acquired), (copy.release?.mark, Meaning::Released)];
            let incident = self.incident(Cause::Overwritten, copy, &lines);
            Some(Incident { clue: Some(Clue::WithoutNx), ..incident })
        })
    }
}
