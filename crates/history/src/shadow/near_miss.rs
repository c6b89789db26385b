//! Renewals and releases whose token does not hold the key: which lease they were meant for.

use super::History;
use super::signs::Sign;
use super::slot::{KeyView, Source};
use super::state::{HolderCommand, Lease, LeaseId, NodeLease};
use crate::cause::Clue;
use crate::classify::roles::Role;
use crate::names::{near_miss, text};

/// The lease of a token that went to the wrong key is looked for among so many of the latest.
const MAX_SEARCH: usize = 1_024;

impl KeyView<'_> {
    /// Charges a refused renewal or release to the holder or former holder whose token resembles the one that was sent:
    /// the same token in another encoding or with another thread's number, or any token if an empty one was sent. A
    /// lease on the sender's machine is preferred. Returns whether there is such a lease.
    pub(super) fn match_similar_token(
        &mut self,
        token: &[u8],
        command: HolderCommand,
        source: Source<'_>,
    ) -> bool {
        let slot = &self.key.slots[self.slot];
        let candidates = slot.holders.iter().chain(slot.former.iter().rev());
        let found = candidates.filter_map(|id| {
            let lease = self.leases.all.get(*id).filter(|lease| !lease.is_released())?;
            let is_far = !lease.at(slot.node)?.first_client.shares_host(source.client);
            Some((is_far, *id, near_miss(lease.token.reveal(), token)?))
        });
        let Some((is_far, id, clue)) = found.min_by_key(|(is_far, ..)| *is_far) else {
            return false;
        };
        // Even with a wrong token, a renewal shows that a former holder still relies on the lock.
        let has_come_back =
            !is_far && command.role == Role::Renew && self.copy(id).is_former_holder();
        if has_come_back && self.copy(id).may_come_back(command.mark.at) {
            self.fail(id, HolderCommand { is_proved: false, ..command });
        }
        self.note_sign(if clue == Clue::EmptyToken {
            Sign::EmptyToken(id)
        } else {
            Sign::NearMiss
        });
        self.copy(id).note_near_miss(command, clue);
        true
    }

    /// Charges a refused release with an unknown token to the holder, if it came on the connection that acquired the
    /// lock. That client has probably released with a newly made token. Returns whether the connection is the holder's.
    pub(super) fn match_holders_connection(
        &mut self,
        command: HolderCommand,
        source: Source<'_>,
    ) -> bool {
        let Some(&holder) = self.slot().holders.first() else { return false };
        let copy = self.copy(holder);
        let is_holder = copy.first_client == source.client;
        if is_holder {
            copy.note_near_miss(command, Clue::OtherToken);
            self.note_sign(Sign::OtherTokenFromHolder);
        }
        is_holder
    }
}

impl NodeLease {
    /// Records a command that was meant for this lease and missed it. The first miss is kept, with one exception: a
    /// missed renewal gives way to the new miss if the lease has been written since, because that renewal did no harm.
    fn note_near_miss(&mut self, command: HolderCommand, clue: Clue) {
        let last_write = self.last_write.at;
        let known = &mut self.problems_mut().near_miss;
        known.take_if(|(known, _)| known.role == Role::Renew && known.mark.at < last_write);
        known.get_or_insert((command, clue));
    }
}

impl History {
    /// Charges a refused renewal or release to a lease with the same token under a similar key: one name ends with the
    /// other, as `app:k` does with `k`, or the same name is in another database. `misdirected` is the lease that was
    /// begun for the command under the wrong key.
    pub(super) fn match_other_key(&mut self, misdirected: LeaseId, command: HolderCommand) {
        let lease = &self.leases.all[misdirected];
        let key = &self.keys[lease.key];
        let has_similar_key = |other: &Lease| {
            let name = &self.keys[other.key].name;
            other.key != lease.key && (name.ends_with(&key.name) || key.name.ends_with(name))
        };
        let is_unreleased = |other: &Lease| {
            !other.is_released() && other.at(command.mark.node).is_some_and(|copy| copy.was_stored)
        };
        let is_meant = |id: &LeaseId| {
            let other = &self.leases.all[*id];
            other.token == lease.token && is_unreleased(other) && has_similar_key(other)
        };
        let Some(id) = self.leases.recent.iter().rev().take(MAX_SEARCH).copied().find(is_meant)
        else {
            return;
        };
        let clue = Clue::OtherKey(text(&key.name), key.database);
        let wrong_key = lease.key;
        self.keys[wrong_key].signs.is_compared = true;
        self.leases.all[misdirected].at_mut(command.mark).problems_mut().is_misdirected = true;
        let meant = &mut self.leases.all[id];
        meant.at_mut(command.mark).note_near_miss(command, clue);
        let key = meant.key;
        self.keys[key].note_sign(Sign::NearMiss, command.mark.node, &self.leases);
    }
}
