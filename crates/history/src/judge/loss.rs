//! Why a lease was lost.

use super::Judge;
use crate::cause::Cause;
use crate::classify::roles::{PLAIN, Role};
use crate::report::{Incident, LeaseEnd, Meaning, SecondHolder};
use crate::shadow::node::Loss;
use crate::shadow::state::{Failure, NodeLease, TOLERANCE, Trust};

/// After so many deletions and no release with a token, that is how the clients release.
const USUAL_DELETIONS: u32 = 3;

impl Judge<'_> {
    pub(super) fn loss(&self) -> Option<Incident> {
        if !self.is_held {
            return self.loss_of_earlier_lease().or_else(|| self.loss_after_hidden_grant());
        }
        if self.lease.is_lost {
            let at_node = |copy: &NodeLease| self.failure(copy, copy.mishaps().failure.as_ref()?);
            return self.join(self.lease.stored().filter_map(at_node).collect());
        }
        let incidents: Vec<_> =
            self.lease.stored().filter_map(|copy| self.unnoticed_loss(copy)).collect();
        // With another majority, the nodes that are left are too few.
        (self.costs_majority(incidents.len()) || self.lease.successor.is_some())
            .then(|| self.join(incidents))?
    }

    /// The next holder, if it got the lock by `deadline`, and whether the log proves that it did.
    fn second_holder(&self, deadline: i64) -> Option<(&SecondHolder, bool)> {
        let (id, second) = self.lease.successor.as_deref().filter(|it| it.1.mark.at <= deadline)?;
        let is_proved = |it: &&NodeLease| it.trust == Trust::Proved && it.has_attempt;
        let proofs = self.leases.all.get(*id).map(|lease| lease.stored().filter(is_proved).count());
        Some((second, proofs.is_some_and(|proofs| proofs >= self.quorum)))
    }

    /// Whether a deletion without a token was the holder's release.
    pub(super) fn is_release(&self, loss: &Loss) -> bool {
        loss.cause == Cause::DeletedByThirdParty
            && !self.key.checks_token
            && (loss.is_own || self.key.deletions >= USUAL_DELETIONS)
    }

    fn failure(&self, copy: &NodeLease, failure: &Failure) -> Option<Incident> {
        let Failure { attempt, last_write, expires, gap, .. } = *failure;
        let (role, is_known_role) = self.role(&attempt);
        let failed = match role {
            Role::Renew if copy.mishaps().is_stored_again => Meaning::StoredAgain,
            Role::Renew => Meaning::RenewalFailed,
            Role::Release => Meaning::ReleaseFailed,
            Role::Acquire | Role::Query => return None,
        };
        let mut lines = vec![(last_write, Meaning::Renewed), (attempt.mark, failed)];
        let (node, at) = (self.node(copy), attempt.mark.at);
        let second = self.second_holder(at);
        let loss = failure.loss.as_ref().filter(|loss| loss.cause != Cause::GoneEarly);
        if let Some(loss) = loss.filter(|loss| self.is_release(loss)) {
            lines.push((loss.mark, Meaning::Released));
            return Some(self.incident(Cause::RenewalAfterOwnRelease, copy, &lines));
        }
        lines.extend(second.map(|it| (it.0.mark, Meaning::TakenByAnother)));
        lines.extend(loss.map(|it| (it.mark, Meaning::Removed)));
        lines.extend(gap.map(|it| (it.mark, Meaning::Interrupted)));
        let gone_at = failure.loss.as_ref().map_or(at, |loss| loss.mark.at);
        let has_expired = loss.is_none() && gone_at > expires - TOLERANCE;
        let (cause, is_clear) = match (loss, second) {
            (Some(loss), _) if loss.cause == Cause::DeletedByThirdParty => {
                (loss.cause, self.key.checks_token)
            }
            (Some(loss), _) => (loss.cause, loss.cause != Cause::DeletedByAnothersRelease),
            _ if !has_expired && gap.is_some_and(|gap| gap.may_be_restart) => {
                (Cause::RestartedEmpty, false)
            }
            _ if !has_expired => (self.gone_early(copy, last_write.at, at), false),
            _ if node.was_stalled(expires - copy.ttl / 3, at) => (Cause::ServerStalled, false),
            (None, Some((second, is_proved))) => {
                (Cause::TakenAfterExpiry, is_proved && second.mark.at > expires)
            }
            // An attempt that seemed to be denied may have had the lock.
            (None, None) => (
                Cause::ExpiredNobodyHolds,
                failure.was_last && !copy.has_denied && !node.has_gap_after(last_write),
            ),
        };
        let is_timed = last_write.at < at && (gone_at - expires).abs() > TOLERANCE;
        Some(Incident {
            is_seen: is_clear
                && is_timed
                && is_known_role
                && attempt.is_proved
                && failure.trust == Trust::Proved
                && gap.is_none(),
            silence: has_expired.then_some(at - last_write.at),
            culprit: loss.and_then(|loss| loss.culprit.clone()),
            second_holder: second.map(|it| it.0.token.clone()),
            ..self.incident(cause, copy, &lines)
        })
    }

    fn gone_early(&self, copy: &NodeLease, from: i64, until: i64) -> Cause {
        if self.node(copy).has_evicted(from, until) { Cause::Evicted } else { Cause::GoneEarly }
    }

    /// Whether another client got the lock within its TTL, because someone had removed the key.
    pub(crate) fn is_replaced(&self) -> bool {
        self.lease.successor.is_some()
            && self.end().0 == LeaseEnd::Removed
            && self.second_holder(self.promised_until() - TOLERANCE).is_some()
            && self
                .lease
                .stored()
                .any(|it| it.mishaps().loss.as_ref().is_some_and(|it| it.culprit.is_some()))
    }

    /// The holder has not come back. If its key was deleted or flushed, that may be a clean-up after it.
    fn unnoticed_loss(&self, copy: &NodeLease) -> Option<Incident> {
        let loss = copy
            .mishaps()
            .loss
            .as_ref()
            .filter(|loss| !loss.is_exchange)
            .filter(|_| copy.release.is_none() || copy.has_failed())?;
        let second = self.second_holder(self.promised_until() - TOLERANCE);
        // The value that was written over it is the token of the next holder.
        let is_forced = self.lease.successor.as_deref().is_some_and(|(id, second)| {
            second.mark == loss.mark
                || self.leases.all.get(*id).is_some_and(|it| it.acquired_by.is_none())
        });
        let is_accident = loss.cause == Cause::Overwritten && is_forced
            || matches!(loss.cause, Cause::GoneEarly | Cause::RestartedEmpty | Cause::ClockJumped);
        // Without times, it may have expired.
        let is_early =
            copy.is_proved() && copy.last_write.at < loss.mark.at && !self.lease.is_released();
        if loss.cause != Cause::DeletedByAnothersRelease
            && !(is_accident && is_early && second.is_some())
        {
            return None;
        }
        let mut lines = vec![(copy.last_write, Meaning::Renewed)];
        lines.extend(second.map(|it| (it.0.mark, Meaning::TakenByAnother)));
        lines.push((loss.mark, Meaning::Removed));
        let is_explained = loss.cause != Cause::GoneEarly;
        let cause = if is_explained {
            loss.cause
        } else {
            self.gone_early(copy, copy.last_write.at, loss.mark.at)
        };
        Some(Incident {
            is_seen: is_accident && is_explained,
            culprit: loss.culprit.clone(),
            second_holder: second.map(|it| it.0.token.clone()),
            ..self.incident(cause, copy, &lines)
        })
    }

    /// The attempt seemed to be denied, but only a holder renews, and that has failed.
    fn loss_after_hidden_grant(&self) -> Option<Incident> {
        if self.lease.acquired_by != Some(PLAIN) || self.lease.reuses_token {
            return None;
        }
        let at_node = |copy: &NodeLease| {
            let failure = copy.mishaps().failure.as_ref().map(|it| it.attempt);
            let renewal = copy.mishaps().unexplained.or(failure)?;
            let (from, at) = (copy.first.at, renewal.mark.at);
            let cause = if at - from > copy.ttl {
                Cause::ExpiredNobodyHolds
            } else {
                self.gone_early(copy, from, at)
            };
            (copy.has_attempt && renewal.is_proved && self.role(&renewal) == (Role::Renew, true))
                .then(|| self.incident(cause, copy, &[(renewal.mark, Meaning::RenewalFailed)]))
        };
        let incidents: Vec<_> = self.lease.copies.iter().filter_map(at_node).collect();
        (incidents.len() >= self.quorum).then(|| self.join(incidents))?
    }

    /// The lease began before the log, which shows no renewal of it for a whole TTL and then a failed one.
    fn loss_of_earlier_lease(&self) -> Option<Incident> {
        let ttl = self
            .key
            .ttl
            .filter(|_| self.lease.acquired_by.is_none() && !self.lease.reuses_token)?;
        let at_node = |copy: &NodeLease| {
            let renewal = copy
                .mishaps()
                .unexplained
                .filter(|it| it.is_proved && self.role(it) == (Role::Renew, true))?;
            let lines = [(renewal.mark, Meaning::RenewalFailed)];
            self.node(copy)
                .covers(renewal.mark.at, ttl)
                .then(|| self.incident(Cause::ExpiredNobodyHolds, copy, &lines))
        };
        let incidents: Vec<_> = self.lease.copies.iter().filter_map(at_node).collect();
        (incidents.len() >= self.quorum).then(|| self.join(incidents))?
    }
}
