//! Publishes the state of a lease to its handle.

use std::sync::Arc;

use super::LeaseState;
use crate::protocol::{LossCause, Micros, NodeSet};
use crate::report::Reporter;
use crate::task::lease_table::LeaseStatus;
use crate::votes::Votes;

impl LeaseState {
    /// The end of the lease as the handle knows it; `None` if it does not consider the lease held.
    pub(crate) fn published_end(&self) -> Option<Micros> {
        self.waiter.as_ref()?.handle.read(|snapshot| snapshot.status.valid_until())
    }

    /// The votes of the last failure, unless the end of the lease has moved since.
    pub(crate) fn published_votes(&self) -> Option<Arc<Votes>> {
        self.waiter.as_ref()?.handle.read(|snapshot| snapshot.votes.clone())
    }

    pub(crate) fn publish_held(&self, valid_until: Micros) {
        // A new end makes the votes of earlier failures obsolete.
        self.publish_votes(None);
        let at_max_hold = self.managed.lease.loss_at_end() == LossCause::HeldTooLong;
        self.publish_status(LeaseStatus::Held { valid_until, at_max_hold });
    }

    /// Does not wake the handle.
    pub(crate) fn publish_fencing_token(&self) {
        if let (Some(waiter), Some(token)) =
            (&self.waiter, self.managed.fencing.and_then(|it| it.token()))
        {
            waiter.handle.update(|snapshot| {
                snapshot.fencing_token = token;
                false
            });
        }
    }

    /// Replaces the status unless it is final. Returns whether it did.
    pub(crate) fn publish_status(&self, status: LeaseStatus) -> bool {
        let Some(waiter) = &self.waiter else { return false };
        waiter.handle.update(|snapshot| match snapshot.status {
            LeaseStatus::Acquiring | LeaseStatus::Held { .. } | LeaseStatus::Releasing => {
                snapshot.status = status;
                true
            }
            LeaseStatus::NotAcquired(_)
            | LeaseStatus::Lost(_)
            | LeaseStatus::Released
            | LeaseStatus::HandedOver(_) => false,
        })
    }

    /// Publishes the end of the release, with the nodes that have not acknowledged it in time, unless
    /// it was published before. Returns whether it is news for the user: a loss was reported as such.
    pub(crate) fn publish_released(&self, unsettled: NodeSet) -> bool {
        let Some(waiter) = &self.waiter else { return false };
        let is_first = waiter.handle.update(|snapshot| {
            let is_first = snapshot.unsettled.is_none();
            snapshot.unsettled.get_or_insert(unsettled);
            if !snapshot.status.is_final() {
                snapshot.status = LeaseStatus::Released;
            }
            is_first
        });
        is_first && self.is_released()
    }

    /// Whether the handle knows that the lease was released. False after a loss.
    pub(crate) fn is_released(&self) -> bool {
        let status =
            self.waiter.as_ref().map(|waiter| waiter.handle.read(|snapshot| snapshot.status));
        status == Some(LeaseStatus::Released)
    }

    /// Does not wake the handle.
    pub(crate) fn publish_votes(&self, votes: Option<Arc<Votes>>) {
        if let Some(waiter) = &self.waiter {
            waiter.handle.update(|snapshot| {
                snapshot.votes = votes;
                false
            });
        }
    }

    /// Tells the handle when the lease is no longer held, even if the step had no event: a stop has
    /// none until the release has ended. Also tells it when the lock is free again.
    pub(crate) fn publish_stop(&mut self, reporter: &Reporter) {
        if self.managed.lease.valid_until().is_some() {
            return;
        }
        if self.published_end().is_some() {
            self.publish_status(LeaseStatus::Releasing);
        }
        self.queued_extends.clear();
        self.answer_extends(|| Err(None));
        if self.managed.lease.is_free(&self.config) && self.publish_released(NodeSet::EMPTY) {
            reporter.released(self.key.display_name(), self.request);
        }
    }
}
