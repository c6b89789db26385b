//! Which errors rest on a guess alone.

use super::Judge;
use crate::cause::{Cause, Severity};
use crate::report::{Assumption, Incident};
use crate::shadow::state::{Lease, NodeLease};

impl Judge<'_> {
    /// The guess without which an incident would be no error.
    pub(super) fn assumption(&self, incident: &Incident) -> Option<Assumption> {
        if incident.cause.severity() != Severity::Error {
            None
        } else if self.may_lack_majority() {
            Some(Assumption::IndependentServers)
        } else {
            self.rests_on_sender(incident.cause).then_some(Assumption::SenderOfDeletion)
        }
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
