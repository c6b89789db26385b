//! Clients that try again with the same token, as go-redsync does.
//!
//! A client gives up an attempt by releasing its token at all nodes. If a node stores the token soon after that, its
//! log cannot tell whether the old attempt was delayed or the next one has come. So the key is charged to the old
//! attempt, until a renewal shows that the client holds the lock.

use super::slot::KeyView;
use super::state::NodeLease;

impl NodeLease {
    /// Whether this copy is stored by an attempt that came after `released`, the lease's first release at any node.
    /// Such an attempt may belong to the client's next retry.
    fn is_stored_after(&self, released: i64) -> bool {
        let is_unreleased_attempt = self.has_attempt && self.release.is_none();
        self.is_stored()
            && (self.is_acquired_late || (is_unreleased_attempt && self.first.at > released))
    }

    /// Splits a copy that was stored after its release in two. The release stays here, with the attempt that was given
    /// up. The stored key is returned, as a fresh copy for the retry.
    fn take_after_release(&mut self) -> NodeLease {
        let mut released = NodeLease::new(self.first);
        released.release = self.release.take();
        let mut stored = std::mem::replace(self, released);
        stored.first = stored.last_write;
        stored.is_acquired_late = false;
        stored.renewals_sent = 0;
        if let Some(problems) = stored.existing_problems() {
            problems.late_renewal = None;
            problems.late_renewals = 0;
        }
        stored
    }
}

impl KeyView<'_> {
    /// Called before a renewal with `token` that is not known to have failed. If this node has stored the token after
    /// its release, we took that for a delayed attempt that the client had given up. The renewal shows that it was a
    /// successful retry with the same token, as in go-redsync. So all such copies move to the lease of the retry, and
    /// the renewal is not late.
    pub(super) fn credit_retry(&mut self, token: &[u8]) {
        let Some(given_up) = self.lease_of_token(token) else { return };
        let lease = &self.leases.all[given_up];
        let releases = lease.copies.iter().filter_map(|copy| copy.release);
        let Some(released) = releases.map(|release| release.mark.at).min() else { return };
        if !lease.at(self.mark.node).is_some_and(|copy| copy.is_stored_after(released)) {
            return;
        }
        let latest = self.leases.latest(self.id, token);
        let retry = latest.filter(|latest| !self.leases.all[*latest].is_released());
        let retry = retry.unwrap_or_else(|| self.new_lease(token));
        let Some([old, new]) = self.leases.all.get_disjoint_mut([given_up, retry]) else { return };
        new.acquired_by = new.acquired_by.or(old.acquired_by);
        for late in old.copies.iter_mut().filter(|copy| copy.is_stored_after(released)) {
            let stored = late.take_after_release();
            let mark = stored.first;
            *new.at_mut(mark) = stored;
            for slot in self.key.slots.iter_mut().filter(|slot| slot.node == mark.node) {
                let ids = slot.holders.iter_mut().chain(&mut slot.last);
                ids.filter(|id| **id == given_up).for_each(|id| *id = retry);
            }
        }
        let last_grant = new.stored_copies().map(|copy| copy.first).max_by_key(|mark| mark.at);
        self.retract_majority(given_up);
        self.check_majority(retry, last_grant.unwrap_or(self.mark));
    }
}
