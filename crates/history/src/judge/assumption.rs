//! Which errors rest on a guess alone.

use super::Judge;
use crate::NEVER;
use crate::cause::{Cause, Severity};
use crate::classify::roles::{PLAIN, Role};
use crate::report::{Assumption, Incident};
use crate::shadow::state::{CLEAN_UP_WITHIN, Lease, NodeLease};

impl Judge<'_> {
    /// The guess without which an incident would be no error.
    pub(super) fn assumption(&self, incident: &Incident) -> Option<Assumption> {
        if incident.cause.severity() != Severity::Error {
            None
        } else if self.may_lack_majority() {
            Some(Assumption::IndependentServers)
        } else if self.rests_on_sender(incident.cause) {
            Some(Assumption::SenderOfDeletion)
        } else if self.may_have_rejected_grant(incident) {
            Some(Assumption::GrantWasUsed)
        } else {
            self.rests_on_unknown_script(incident).then_some(Assumption::MeaningOfReplies)
        }
    }

    /// Whether the failed command may be the clean-up of an attempt that has reached the server after its own deadline.
    /// Its key has then expired at once. A recording hides a deadline in the past, so the key seems to have none.
    fn may_have_rejected_grant(&self, incident: &Incident) -> bool {
        let is_cleaned_up = |copy: &NodeLease| {
            let failure = copy.problems().failure.as_ref();
            let is_prompt =
                failure.is_some_and(|it| it.command.mark.at - copy.first.at < CLEAN_UP_WITHIN);
            let is_hidden = copy.ttl == NEVER && self.lease.acquired_by != Some(PLAIN);
            is_prompt && copy.renewals.count == 0 && (copy.ttl <= 0 || is_hidden)
        };
        let has_no_culprit = matches!(
            incident.cause,
            Cause::GoneEarly | Cause::ExpiredNobodyHolds | Cause::ServerStalled
        );
        has_no_culprit && self.lease.stored_copies().all(is_cleaned_up)
    }

    /// Whether a key only seems to have vanished by the replies of scripts that we cannot read. Such a script may be no
    /// grant at all, or a release that was sent twice. Plain grants rule out the first, and a rhythm of renewals both.
    /// But if a mere query misses the key, the last "renewal" may have been the release.
    fn rests_on_unknown_script(&self, incident: &Incident) -> bool {
        let log = &self.key.log;
        if incident.cause != Cause::GoneEarly || !log.has_replies || !log.has_unknown_scripts {
            return false;
        }
        let next = self.lease.successor.as_deref().and_then(|(id, _)| self.leases.all.get(*id));
        let are_grants_plain =
            next.into_iter().chain([self.lease]).all(|lease| lease.acquired_by == Some(PLAIN));
        let renewed = self.lease.stored_copies().filter(|copy| copy.renewals.count > 0);
        let failures = Vec::from_iter(renewed.filter_map(|copy| copy.problems().failure.as_ref()));
        let has_rhythm =
            failures.iter().any(|it| it.command.mark.at - it.last_write.at > CLEAN_UP_WITHIN);
        failures.iter().any(|it| it.command.role == Role::Query) || !are_grants_plain && !has_rhythm
    }

    /// Whether this may be the attempt of a Redlock client that has reached only one server, and so never had the lock.
    /// A renewal speaks against that, because only a holder renews. So do other locks on other servers, as in a cluster,
    /// and a key that has gone from one of two servers to the other, as in a failover.
    fn may_lack_majority(&self) -> bool {
        let used = self.key.slots.len();
        let is_sharded =
            self.voters == 1 && self.nodes.iter().filter(|node| node.has_keys).count() > used;
        let is_failover = (used, self.nodes.len()) == (2, 2);
        let are_independent =
            is_sharded || is_failover || self.nodes.iter().any(|node| node.decides_alone);
        self.nodes.len() > 1 && self.quorum == 1 && !self.key.habits.renews && !are_independent
    }

    /// Whether all that shows this cause is a plain `DEL` that we have charged to another client than the holder. It may
    /// be the holder's release after all, unless that holder comes back.
    fn rests_on_sender(&self, cause: Cause) -> bool {
        let has_come_back =
            |victim: &Lease| victim.copies.iter().any(|copy| copy.problems().failure.is_some());
        let is_unconfirmed =
            |copy: &NodeLease| match (&copy.problems().failure, copy.problems().guessed_deletion) {
                (_, None) => false,
                (None, Some(_)) => cause == Cause::DeletedByAnothersRelease,
                (Some(failure), Some((mark, victim))) => {
                    failure.command.mark == mark
                        && !self.leases.all.get(victim).is_some_and(has_come_back)
                }
            };
        self.lease.stored_copies().any(is_unconfirmed)
    }
}
