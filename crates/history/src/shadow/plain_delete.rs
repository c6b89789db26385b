//! `DEL` without a token. Counting helps to tell whose it is: a release that finds the key free shows that more clients
//! believed they held the lock than did.

use super::node::Loss;
use super::signs::Sign;
use super::slot::{KeyView, Source};
use super::state::{Lease, LeaseId, NodeLease, Sender, Suspect};
use super::tokenless::was_deleted;
use crate::cause::Cause;
use crate::classify::roles::Role;
use crate::client::Client;
use crate::report::Reason;

/// A `DEL` is unusually early if the key's longest hold is more than this many times the hold that it ends.
const EARLY: i64 = 10;

impl KeyView<'_> {
    /// Applies a `DEL`, which names no token. If it removes a holder's key, it is taken for that holder's release,
    /// unless its connection or machine shows that another client has sent it.
    pub(super) fn delete(&mut self, source: Source<'_>) {
        self.note_read_before_deletion();
        if source.has_effect == Some(false) {
            // The reply says that the key was missing. A holder remains only if its grant may have come after the
            // command.
            self.remove_vanished(|_| true);
            return self.delete_free_key(source);
        }
        let Some(&holder) = self.slot().holders.first() else {
            return self.delete_free_key(source);
        };
        self.note_tokenless();
        if let Some(sender) = self.other_sender(source) {
            self.note_sign(Sign::DeletedByRival);
            let former =
                if let Sender::FormerHolder(former) = sender { Some(former) } else { None };
            for id in former.into_iter().chain([holder]) {
                let guess = (self.mark, holder);
                self.copy(id).problems_mut().guessed_deletion.get_or_insert(guess);
            }
            self.apply_from_non_holder(sender, Role::Release, None, source);
        } else {
            self.delete_as_release(holder, source);
        }
    }

    /// Ends the holder's lease with a `DEL` that is probably its release, and learns from it how this key's clients
    /// release. If another client may have sent it, that client is kept as a suspect, in case the holder comes back.
    fn delete_as_release(&mut self, holder: LeaseId, source: Source<'_>) {
        let is_from_denied = self.is_from_denied(source);
        self.note_host(source);
        let is_holder = self.is_holder(source);
        // A denied client may read who has the lock just before the holder releases, as in celery-singleton.
        let reader = self.slot().last_read.map(|(_, reader)| reader);
        let is_read_by_denied = self.follows_denial(reader);
        let has_compared_token = self.follows_read() && !self.key.habits.checks_token;
        let suspect = match self
            .former_holder(|_, copy| !is_holder && copy.is_likely_sender(source.client))
        {
            Some(former) => Some(Sender::FormerHolder(former)),
            None if is_from_denied && !has_compared_token => Some(Sender::DeniedClient),
            None => (!is_holder).then_some(Sender::Unknown),
        };

        self.key.habits.is_read_before_release |= has_compared_token && !is_read_by_denied;
        self.key.habits.deletions += u32::from(!has_compared_token);
        self.key.signs.own_deletions += u32::from(is_holder);
        self.key.habits.is_pooled |=
            suspect == Some(Sender::Unknown) && self.copy(holder).is_proved();
        self.note_early_deletion(holder);
        self.note_hold(holder);

        let loss =
            Loss { is_own: has_compared_token, ..self.loss(Cause::DeletedByThirdParty, source) };
        self.clear_key(&loss);
        if let Some(sender) = suspect {
            self.copy(holder).problems_mut().suspect = Some(Suspect { sender, loss });
            self.add_former_holder(holder);
        }
    }

    /// For a key whose clients release without a token, reports a `DEL` as unexplained if it comes unusually soon after
    /// the grant, while a holder whose lease has expired has not released yet. It may end a very short job, or be that
    /// holder's late release, and the log cannot tell.
    fn note_early_deletion(&mut self, holder: LeaseId) {
        let mark = self.mark;
        let is_early = mark.at - self.copy(holder).first.at < self.key.longest_hold / EARLY;
        let owes_release = |lease: &Lease, copy: &NodeLease| {
            copy.has_expired() && lease.successor.is_some() && copy.may_come_back(mark.at)
        };
        if is_early && !self.key.habits.checks_token && self.former_holder(owes_release).is_some() {
            self.key.cannot_explain(Reason::EarlyDeletion, mark.command(), mark);
        }
    }

    /// Applies a `DEL` of a key that no lease holds. If the key seems to have been free and its clients release without
    /// a token, we look for a former holder whose late release this is. Otherwise it may remove data, or a lease that
    /// began before the log.
    fn delete_free_key(&mut self, source: Source<'_>) {
        let was_occupied = source.has_effect.unwrap_or(self.mark.at < self.slot().occupied_until());
        if !was_occupied && !self.key.habits.checks_token {
            match self.sender_of_late_deletion(source.client) {
                Some(sender) => self.release_too_late(sender),
                None => self.note_no_holder(),
            }
        }
        self.note_earlier_holder();
        if self.slot().holders.is_empty() {
            self.clear_key(&self.loss(Cause::DeletedByThirdParty, source));
        }
    }

    /// Guesses which former holder has sent a `DEL` that found the key free. We prefer one that lost its key by other
    /// means than a `DEL`, because any such `DEL` was probably that holder's own release.
    fn sender_of_late_deletion(&self, client: Client) -> Option<LeaseId> {
        let is_recent = |copy: &NodeLease| copy.may_come_back(self.mark.at);
        // Without a matching connection, something else must suggest that the lease had the lock and owes a release.
        let owes_release = |lease: &Lease, copy: &NodeLease| {
            let is_loss_confirmed = lease.successor.is_some() || copy.has_failed();
            let may_use_any_connection = self.key.habits.is_pooled || self.key.log.has_replies;
            !self.may_have_been_denied(lease, copy) && (is_loss_confirmed || may_use_any_connection)
        };
        let has_named_suspect = |copy: &NodeLease| {
            copy.problems()
                .suspect
                .as_ref()
                .is_some_and(|suspect| suspect.sender != Sender::Unknown)
        };
        self.former_holder(|_, copy| copy.is_likely_sender(client) && !was_deleted(copy))
            .or_else(|| {
                self.former_holder(|lease, copy| {
                    is_recent(copy) && !was_deleted(copy) && owes_release(lease, copy)
                })
            })
            .or_else(|| {
                self.former_holder(|_, copy| is_recent(copy) && copy.is_likely_sender(client))
            })
            .or_else(|| self.former_holder(|_, copy| is_recent(copy) && has_named_suspect(copy)))
    }

    /// Records the current `DEL` as the release of a former holder. If a rival had taken or deleted its key meanwhile,
    /// that is also a sign that the key is a lock.
    fn release_too_late(&mut self, former: LeaseId) {
        let is_contested = self.leases.all[former].successor.is_some()
            || self.copy(former).problems().suspect.is_some();
        if self.key.signs.has_rivals && is_contested {
            self.note_sign(Sign::DeletedByRival);
        }
        self.note_tokenless();
        self.come_back(former, Role::Release, self.mark);
    }
}
