//! `EXPIRE` without a token. It may renew a lease, complete a `SETNX`, or hit the key of another holder.

use super::signs::Sign;
use super::slot::{KeyView, Source};
use super::state::{CLEAN_UP_WITHIN, Certainty, LastAttempt, LeaseId, NodeLease, ROUND, Sender};
use super::tokenless::was_deleted;
use crate::NEVER;
use crate::classify::roles::Role;
use crate::report::{Meaning, Reason};
use crate::verb::Verb;

/// The `EXPIRE` that completes a `SETNX` follows within this time.
const EXPIRE_WITHIN: i64 = 100_000;

impl KeyView<'_> {
    /// Applies a command that sets the key's TTL without naming a token: `EXPIRE`, or a `SET` of the value that the key
    /// already has. Right after an attempt without a TTL, it is the second half of that attempt. Otherwise it is a
    /// renewal, whose sender we must infer, unless it deletes the key with a TTL of 0, or hits a value that belongs to
    /// no lease.
    pub(super) fn plain_expire(&mut self, ttl: i64, source: Source<'_>) {
        let mark = self.mark;
        let is_holder = self.is_holder(source);
        let stores =
            matches!(mark.verbs[0], Some(Verb::Set | Verb::SetEx | Verb::PSetEx | Verb::GetSet));
        if stores && self.is_from_rival(source) {
            // A rival with the same value, such as `1`, may believe that it has got the lock.
            self.note_plain_write();
        }
        // A TTL of 0 deletes the key. From the holder of a lock without tokens, we take it for a faulty renewal.
        if ttl == 0 && (self.key.habits.checks_token || !is_holder) {
            return self.delete(source);
        }
        if source.has_effect == Some(false) {
            self.remove_vanished(|_| true);
        }
        let attempt = self
            .slot()
            .last_attempt
            .filter(|last| last.lacks_ttl && mark.at - last.at < EXPIRE_WITHIN);
        let follows_denial = attempt.is_some_and(|it| it.is_denied && it.client == source.client);
        if self.set_ttl_of_occupant(ttl, follows_denial) {
            self.slot().last_attempt.iter_mut().for_each(|last| last.lacks_ttl = false);
            return;
        }
        if let Some(attempt) = attempt.filter(|last| last.client == source.client) {
            self.slot().last_attempt.iter_mut().for_each(|last| last.lacks_ttl = false);
            if self.completes_denied_attempt(attempt, is_holder) {
                return self.renew_for_waiter(ttl);
            }
        }
        self.follows_read();
        let holders = self.slot().holders.clone();
        if attempt.is_none() {
            self.attribute_renewal(ttl, is_holder, source);
        }
        for id in holders {
            self.key.note_ttl(Some(ttl));
            self.node.pauses.watch(source.client, mark.at);
            let copy = self.copy(id);
            copy.writer = source.client;
            copy.note_renewal(mark.at);
            copy.set_ttl(mark, ttl);
        }
    }

    /// Sets the TTL of a value that belongs to no lease, and returns whether the key is known to have such a value. If
    /// it is a lock from before the log, its holder is renewing it, so it is not stuck. Only a command that
    /// `follows_denial` of a `SETNX` on its connection is taken for the waiter's.
    fn set_ttl_of_occupant(&mut self, ttl: i64, follows_denial: bool) -> bool {
        let mark = self.mark;
        let Some(occupant) = self.slot().occupant.as_mut() else { return false };
        let (is_known, until) = (mark.at < occupant.until, (mark.at + ttl).min(NEVER));
        let may_be_lease =
            occupant.meaning != Meaning::DataStored && (is_known || occupant.denials > 0);
        if may_be_lease && follows_denial {
            occupant.renewed_after_denial = Some(mark);
        } else if may_be_lease {
            occupant.released_at = until;
        }
        if is_known {
            occupant.until = until;
        }
        is_known
    }

    /// Whether an `EXPIRE` belongs to the denied `SETNX` before it on its connection. If the holder shares that
    /// connection, the `EXPIRE` may be the holder's instead, unless it follows at once and the key has its TTL already.
    fn completes_denied_attempt(&self, attempt: LastAttempt, is_holder: bool) -> bool {
        let holder_needs_ttl = self.holders().any(|copy| copy.ttl >= NEVER);
        let follows_at_once = self.mark.at - attempt.at < ROUND;
        attempt.is_denied && (!is_holder || (follows_at_once && !holder_needs_ttl))
    }

    /// Decides whose renewal a plain `EXPIRE` is: a former holder's that has come too late, or else the holder's. If
    /// the key's clients use tokens, one from another machine or with a very different TTL is reported as unexplained.
    fn attribute_renewal(&mut self, ttl: i64, is_holder: bool, source: Source<'_>) {
        let mark = self.mark;
        let is_free = self.slot().holders.is_empty();
        let is_unlike_holder = |copy: &NodeLease| {
            let has_other_ttl = copy.ttl < NEVER && !(copy.ttl / 2..2 * copy.ttl).contains(&ttl);
            has_other_ttl || !copy.first_client.shares_host(source.client)
        };
        match self.other_sender(source) {
            Some(Sender::FormerHolder(former)) if is_free => {
                self.note_tokenless_renewal();
                self.come_back(former, Role::Renew, mark);
            }
            Some(sender @ Sender::FormerHolder(_)) => {
                self.note_tokenless_renewal();
                self.apply_from_non_holder(sender, Role::Renew, None, source);
            }
            _ if is_free => self.renew_free_key(source),
            _ if self.key.habits.checks_token
                && !is_holder
                && self.holders().any(is_unlike_holder) =>
            {
                self.key.cannot_explain(Reason::WithoutToken, mark.command(), mark);
            }
            _ if self.holders().any(|copy| copy.ttl < NEVER) => {
                self.note_tokenless_renewal();
                self.note_host(source);
                self.key.habits.is_pooled |= !is_holder && self.holders().any(NodeLease::is_proved);
            }
            // The key gets its first TTL, which is no renewal.
            Some(_) | None => {}
        }
    }

    /// Applies an `EXPIRE` of a key that no lease holds. If the key's clients use no tokens, we take it for a failed
    /// renewal of the last lease, provided that this lease has recently lost its key.
    fn renew_free_key(&mut self, source: Source<'_>) {
        let mark = self.mark;
        if source.has_effect == Some(true) {
            // The reply says that the key exists, so it has a holder that the log has not shown.
            self.slot().certainty = Certainty::Guessed;
            return;
        }
        let may_be_sender = |id: &LeaseId| {
            let copy = self.leases.all.get(*id).and_then(|lease| lease.at(mark.node));
            copy.is_some_and(|copy| {
                let has_lost_key = copy.is_former_holder() || was_deleted(copy);
                has_lost_key && !copy.is_retracted && copy.may_come_back(mark.at)
            })
        };
        let habits = &self.key.habits;
        let uses_no_token =
            !habits.checks_token && (habits.skips_token || self.key.log.has_replies);
        let Some(last) =
            self.key.slots[self.slot].last.filter(|id| uses_no_token && may_be_sender(id))
        else {
            return self.note_no_holder();
        };
        self.note_tokenless_renewal();
        let copy = self.copy(last);
        let holder = copy.first_client;
        // If the renewal races with a deletion from the holder's machine, both are the holder's.
        if let Some(loss) = &mut copy.problems_mut().loss {
            loss.is_own |=
                loss.client.shares_host(holder) && mark.at - loss.mark.at < CLEAN_UP_WITHIN;
        }
        self.fail(last, self.inferred_failure(Role::Renew, mark));
    }

    /// Notes that a plain `PEXPIRE` was taken for a holder's renewal, unless the key holds data, whose TTL is set like
    /// that too.
    fn note_tokenless_renewal(&mut self) {
        if !self.key.signs.is_data {
            self.note_tokenless();
            self.key.habits.renews = true;
            self.note_sign(Sign::RenewedWithoutToken);
        }
    }
}
