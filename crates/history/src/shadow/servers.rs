//! What several servers are to each other. They are the nodes of a Redlock if a token is sent to two of them in
//! one round, or to three. Otherwise each decides alone, and a lease may move: in a failover, or with its slot.

use super::History;
use super::node::Gap;
use super::slot::KeyView;
use super::state::{CLEAN_UP_WITHIN, Lease, LeaseId, NodeLease, ROUND};
use crate::classify::Operation;

/// A client that goes to the next server with the same token takes longer than this.
const SAME_ROUND: i64 = 50_000;

impl KeyView<'_> {
    /// Whether this operation shows the servers to be the nodes of a Redlock: another server has just run the same
    /// operation with the same token, or a unique token has gone to three servers. After a failover, a token reaches a
    /// second server too, but later.
    pub(super) fn is_part_of_round(&self, operation: Operation<'_>) -> bool {
        let now = self.mark.at;
        let token = operation.claim().map(|claim| claim.token).filter(|token| !token.is_empty());
        let Some(id) = token.and_then(|token| self.leases.latest(self.id, token)) else {
            return false;
        };
        let lease = &self.leases.all[id];
        // Clocks may differ by more than a round, but a failover has only two servers.
        if lease.has_unique_token() && (lease.nodes_tried | 1 << self.mark.node).count_ones() > 2 {
            return true;
        }
        // A short value may be that of another client, so it must come closer in time.
        let window = if lease.has_unique_token() { SAME_ROUND } else { ROUND };
        let own_attempt =
            lease.at(self.mark.node).filter(|copy| copy.has_attempt).map(|copy| copy.first.at);
        lease.copies.iter().filter(|other| other.first.node != self.mark.node).any(|other| {
            let released = other.release.map(|release| release.mark.at);
            if matches!(operation, Operation::Release(_) | Operation::Leave(_)) {
                // If the attempt here came after the release there, the client has used one server after the other.
                released.is_some_and(|at| {
                    now - at < CLEAN_UP_WITHIN && own_attempt.is_none_or(|own| own <= at)
                })
            } else if matches!(operation, Operation::Renew(_) | Operation::Restore { .. }) {
                other.renewals_sent > 0 && now - other.last_write.at < window
            } else {
                let window = if released.is_some() { ROUND } else { window };
                other.has_attempt && now - other.first.at < window
            }
        })
    }

    /// Whether the key is used at several servers that each decide alone, such as the old and new primary of a
    /// failover.
    pub(super) fn is_on_independent_nodes(&self) -> bool {
        self.quorum == 1 && self.key.slots.len() > 1
    }

    /// Whether another server that decides alone has a holder of this key. Its key may have been replicated here before
    /// a failover, so this server cannot be assumed to be free.
    pub(super) fn is_held_elsewhere(&self) -> bool {
        let holders = self.key.slots.iter().filter(|slot| slot.node != self.mark.node);
        let mut copies = holders.flat_map(|slot| {
            slot.holders.iter().filter_map(|id| self.leases.all[*id].at(slot.node))
        });
        self.is_on_independent_nodes()
            && copies.any(|copy| !copy.has_moved && self.mark.at <= copy.expires)
    }

    /// Continues a lease at this server if it was last at another one that decides alone, as after a failover or the
    /// move of a cluster slot. The new copy counts as gone until a command shows it here. If the key `may_be_lost` on
    /// the way, as with asynchronous replication, a missing key is put down to this server having started without it.
    pub(super) fn follow_from_other_node(&mut self, id: LeaseId, may_be_lost: bool) {
        let mark = self.mark;
        if !self.is_on_independent_nodes() {
            return;
        }
        let lease = &mut self.leases.all[id];
        if lease.at(mark.node).is_some_and(|copy| !copy.has_moved) || lease.is_released() {
            return;
        }
        let Some(old) = lease.copies.iter_mut().find(|copy| copy.was_stored && !copy.has_moved)
        else {
            return;
        };
        let mut new: NodeLease = old.clone();
        old.has_moved = true;
        new.first = crate::Mark { at: old.first.at, ..mark };
        new.has_attempt = false;
        new.is_inherited = true;
        new.gone_at = Some(old.gone_at.unwrap_or(old.expires));
        if may_be_lost {
            new.problems_mut().gap = Some(Gap { mark, may_be_restart: true });
        }
        *lease.at_mut(mark) = new;
        self.slot().holders.retain(|holder| *holder != id);
    }

    /// Applies `RESTORE-ASKING`, with which a cluster moves a key to this shard. The key's holders come with it, and
    /// hold it here unless their TTL has ended.
    pub(super) fn arrive(&mut self) {
        let others = self.key.slots.iter().filter(|slot| slot.node != self.mark.node);
        let holders: Vec<LeaseId> = others.flat_map(|slot| slot.holders.iter().copied()).collect();
        for id in holders {
            self.follow_from_other_node(id, false);
            let now = self.mark.at;
            let is_here =
                |copy: &NodeLease| !copy.has_moved && copy.has_expired() && now <= copy.expires;
            if self.leases.all[id].at(self.mark.node).is_some_and(is_here) {
                self.copy(id).gone_at = None;
                self.slot().holders.push(id);
                self.slot().last = Some(id);
            }
        }
    }
}

impl History {
    /// How many nodes vote on a key that is used at several: all in a Redlock, and otherwise each alone.
    pub(super) fn voters(&self) -> usize {
        if self.is_redlock { self.nodes.len() } else { 1 }
    }

    /// Switches to judging by majority, because a token has shown the servers to be the nodes of a Redlock. Until now
    /// each server decided alone, so we take back what followed from that: leases that seemed to move between servers,
    /// and leases that seemed to hold the lock, or to keep it, with only a minority.
    pub(super) fn become_redlock(&mut self) {
        self.is_redlock = true;
        self.leases.all.values_mut().for_each(Lease::undo_moves);
        let ids: Vec<LeaseId> = self.leases.all.keys().collect();
        for id in ids {
            let successor = self.leases.all[id].successor.as_ref().map(|successor| successor.0);
            if self.lacks_majority(id) {
                let lease = &mut self.leases.all[id];
                lease.successor = None;
                lease.had_majority = false;
                lease.is_lost = false;
                self.keys[lease.key].holder.take_if(|holder| *holder == id);
                continue;
            }
            if successor.is_some_and(|successor| self.lacks_majority(successor)) {
                self.leases.all[id].successor = None;
            }
            let quorum = self.quorum_of(&self.leases.all[id]);
            let lease = &mut self.leases.all[id];
            let last_failure = lease.failures().map(|it| it.command.mark.at).max();
            lease.is_lost |=
                quorum > 1 && last_failure.is_some_and(|at| lease.has_lost_majority(quorum, at));
        }
    }

    fn quorum_of(&self, lease: &Lease) -> usize {
        self.keys[lease.key].quorum(self.voters())
    }

    /// Whether no quorum of the nodes has stored this lease at one time. False if the lease has been forgotten.
    fn lacks_majority(&self, id: LeaseId) -> bool {
        self.leases.all.get(id).is_some_and(|lease| lease.most_at_once() < self.quorum_of(lease))
    }
}

impl Lease {
    /// The most nodes whose TTLs for this lease overlap. A node whose log lacks the attempt may have had it all along.
    fn most_at_once(&self) -> usize {
        let overlapping_end_of = |copy: &NodeLease| {
            let overlaps = |other: &&NodeLease| {
                let has_begun = !other.has_attempt || other.first.at <= copy.expires;
                has_begun && copy.expires <= other.expires
            };
            self.stored_copies().filter(overlaps).count().max(1)
        };
        self.stored_copies().map(overlapping_end_of).max().unwrap_or(0)
    }

    /// Takes back the assumption that this lease has moved between servers, once they turn out to form a Redlock. A
    /// node that only inherited the lease and does not store it never had it, so a failure there was no loss.
    fn undo_moves(&mut self) {
        for copy in &mut self.copies {
            copy.has_moved = false;
            if copy.is_inherited && !copy.is_stored() {
                let release = copy.release;
                *copy = NodeLease::new(copy.first);
                copy.release = release;
                self.is_lost = false;
            }
        }
    }
}
