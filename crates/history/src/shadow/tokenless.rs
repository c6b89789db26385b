//! `DEL`, `PEXPIRE` and `GETSET`, which name no token. Whose they are is inferred from their connection, and
//! from counting: a release that finds the key free shows that more clients believed they held it than did.

use super::node::Loss;
use super::read::WRITE_WITHIN;
use super::signs::Sign;
use super::slot::{Place, Source};
use super::state::{CLEAN_UP_WITHIN, Lease, LeaseId, NodeLease, ROUND, Sender, Suspect, Trust};
use crate::NEVER;
use crate::cause::{Cause, Clue};
use crate::classify::roles::Role;
use crate::classify::{Claim, Outcome};
use crate::names::deadline;
use crate::report::Reason;
use crate::verb::Verb;

/// The `EXPIRE` that completes a `SETNX` follows within this time.
const EXPIRE_WITHIN: i64 = 100_000;
/// A hold is suspicious if the longest has lasted so many times as long.
const EARLY: i64 = 10;

fn was_deleted(copy: &NodeLease) -> bool {
    copy.problems().loss.as_ref().is_some_and(|loss| loss.cause == Cause::DeletedByThirdParty)
}

impl Place<'_> {
    pub(super) fn is_holder(&self, source: Source<'_>) -> bool {
        self.holders().any(|copy| copy.clients.contains(&source.client))
    }

    /// Whether a command comes from another connection that was just denied, or has raced the holder.
    fn is_from_rival(&self, source: Source<'_>) -> bool {
        let has_raced = self.holders().any(|copy| self.mark.at - copy.first.at < WRITE_WITHIN);
        !self.is_holder(source)
            && (has_raced
                || self.follows_denial(Some(source.client))
                || self.is_from_elsewhere(source))
    }

    /// Whether a command follows a denial of its connection, or of its machine if that is not the holder's.
    fn is_from_denied(&self, source: Source<'_>) -> bool {
        self.follows_denial(Some(source.client))
            || (self.is_from_elsewhere(source)
                && self.follows_denial_of_host(source, CLEAN_UP_WITHIN))
    }

    /// Who has sent the command, if its connection or its machine shows that the holder has not.
    fn other_sender(&self, source: Source<'_>) -> Option<Sender> {
        let is_traceable = !self.is_holder(source)
            && !self.key.clients.checks_token
            && !self.key.clients.is_pooled;
        let former = self.former_holder(|_, copy| {
            is_traceable && copy.is_at(source.client) && !was_deleted(copy)
        });
        former.map(Sender::FormerHolder).or_else(|| {
            self.sender_by_host(None, source).filter(|_| !self.key.clients.checks_token)
        })
    }

    /// A command without a token has served a holder.
    fn note_tokenless(&mut self) {
        self.note(Sign::ServedWithoutToken);
        self.key.signs.tokenless_commands = self.key.signs.tokenless_commands.saturating_add(1);
        self.key.has_had_holder = true;
        self.key.clients.skips_token = true;
    }

    fn note_tokenless_renewal(&mut self) {
        if !self.key.signs.is_data {
            self.note_tokenless();
            self.note(Sign::RenewedWithoutToken);
        }
    }

    pub(super) fn delete(&mut self, source: Source<'_>) {
        self.note_read_before_deletion();
        if source.has_effect == Some(false) {
            self.vanish(|_| true);
        }
        // A reply may come after the grant of the next holder.
        let Some(&holder) =
            self.slot().holders.first().filter(|_| source.has_effect != Some(false))
        else {
            return self.delete_free_key(source);
        };
        self.note_tokenless();
        if let Some(sender) = self.other_sender(source) {
            self.note(Sign::DeletedByRival);
            return self.apply_from_non_holder(sender, Role::Release, None, source);
        }
        let is_from_denied = self.is_from_denied(source);
        self.note_host(source);
        let is_holder = self.is_holder(source);
        // A denied client asks who has the lock, and may happen to do so just before the release.
        let reader = self.slot().last_read.map(|(_, reader)| reader);
        let is_read_by_denied = self.follows_denial(reader);
        let is_checked = self.follows_read() && !self.key.clients.checks_token;
        let sender = match self.former_holder(|_, copy| !is_holder && copy.is_at(source.client)) {
            Some(former) => Some(Sender::FormerHolder(former)),
            None if is_from_denied && !is_checked => Some(Sender::DeniedClient),
            None => (!is_holder).then_some(Sender::Unknown),
        };
        self.key.clients.is_read_before_release |= is_checked && !is_read_by_denied;
        self.key.clients.deletions += u32::from(!is_checked);
        self.key.signs.own_deletions += u32::from(is_holder);
        self.key.clients.is_pooled |=
            sender == Some(Sender::Unknown) && self.copy(holder).is_proved();
        self.note_early_deletion(holder);
        self.note_hold(holder);
        let loss = Loss { is_own: is_checked, ..self.loss(Cause::DeletedByThirdParty, source) };
        self.empty(&loss);
        if let Some(sender) = sender {
            self.copy(holder).problems_mut().suspect = Some(Suspect { sender, loss });
            self.add_former_holder(holder);
        }
    }

    /// A deletion just after a grant is a very short job, or the release of a holder whose lease has expired.
    fn note_early_deletion(&mut self, holder: LeaseId) {
        let mark = self.mark;
        let is_early = mark.at - self.copy(holder).first.at < self.key.longest_hold / EARLY;
        let is_missing = |lease: &Lease, copy: &NodeLease| {
            copy.has_expired() && lease.successor.is_some() && copy.may_come_back(mark.at)
        };
        if is_early && !self.key.clients.checks_token && self.former_holder(is_missing).is_some() {
            self.key.cannot_explain(Reason::EarlyDeletion, mark.command(), mark);
        }
    }

    fn delete_free_key(&mut self, source: Source<'_>) {
        let now = self.mark.at;
        let was_occupied = source.has_effect.unwrap_or(now < self.slot().occupied_until());
        if !was_occupied && !self.key.clients.checks_token {
            let is_pooled = self.key.clients.is_pooled;
            let is_late = |copy: &NodeLease| copy.is_at(source.client);
            let is_recent = |copy: &NodeLease| copy.may_come_back(now);
            let is_suspect = |copy: &NodeLease| {
                copy.problems()
                    .suspect
                    .as_ref()
                    .is_some_and(|suspect| suspect.sender != Sender::Unknown)
            };
            let sender = self
                .former_holder(|_, copy| is_late(copy) && !was_deleted(copy))
                .or_else(|| {
                    self.former_holder(|lease, copy| {
                        is_recent(copy)
                            && !was_deleted(copy)
                            && !self.may_have_been_denied(lease, copy)
                            && (is_pooled
                                || lease.successor.is_some()
                                || self.key.log.has_replies
                                || copy.has_failed())
                    })
                })
                .or_else(|| self.former_holder(|_, copy| is_recent(copy) && is_late(copy)))
                .or_else(|| self.former_holder(|_, copy| is_recent(copy) && is_suspect(copy)));
            if let Some(sender) = sender {
                let is_contested = self.leases.all[sender].successor.is_some()
                    || self.copy(sender).problems().suspect.is_some();
                if self.key.signs.has_rivals && is_contested {
                    self.note(Sign::DeletedByRival);
                }
                self.note_tokenless();
                self.come_back(sender, Role::Release, self.mark);
            } else {
                self.has_no_holder();
            }
        }
        self.note_earlier_holder();
        if self.slot().holders.is_empty() {
            self.empty(&self.loss(Cause::DeletedByThirdParty, source));
        }
    }

    /// A command for a holder has met none. It may be that of a lease that began before the log.
    fn has_no_holder(&mut self) {
        if self.slot().trust > Trust::Guessed {
            self.key.cannot_explain(Reason::NoHolder, self.mark.command(), self.mark);
        }
    }

    pub(super) fn set_ttl(&mut self, ttl: i64, source: Source<'_>) {
        let mark = self.mark;
        let is_holder = self.is_holder(source);
        let stores =
            matches!(mark.verbs[0], Some(Verb::Set | Verb::SetEx | Verb::PSetEx | Verb::GetSet));
        if stores && self.is_from_rival(source) {
            self.note_plain_write();
        }
        if ttl == 0 && (self.key.clients.checks_token || !is_holder) {
            return self.delete(source);
        }
        if source.has_effect == Some(false) {
            self.vanish(|_| true);
        }
        let is_from_denied = self.follows_denial(Some(source.client));
        if let Some(occupant) =
            self.slot().occupant.as_mut().filter(|occupant| mark.at < occupant.until)
        {
            occupant.until = (mark.at + ttl).min(NEVER);
            if occupant.is_from_start && !is_from_denied {
                // Its holder is alive.
                occupant.released_at = occupant.until;
            }
            return;
        }
        let attempt =
            self.slot().last_try.filter(|last| last.lacks_ttl && mark.at - last.at < EXPIRE_WITHIN);
        if let Some(attempt) = attempt.filter(|last| last.client == source.client) {
            self.slot().last_try.iter_mut().for_each(|last| last.lacks_ttl = false);
            let is_unarmed = self.holders().any(|copy| copy.ttl >= NEVER);
            if attempt.is_denied && (!is_holder || !is_unarmed && mark.at - attempt.at < ROUND) {
                return self.renew_for_waiter(ttl);
            }
        }
        self.follows_read();
        let holders = self.slot().holders.clone();
        let is_foreign = |copy: &NodeLease| {
            !copy.clients[0].shares_host(source.client)
                || copy.ttl < NEVER && !(copy.ttl / 2..2 * copy.ttl).contains(&ttl)
        };
        match self.other_sender(source) {
            _ if attempt.is_some() => {}
            Some(Sender::FormerHolder(late)) if holders.is_empty() => {
                self.note_tokenless_renewal();
                self.come_back(late, Role::Renew, mark);
            }
            Some(sender @ Sender::FormerHolder(_)) => {
                self.note_tokenless_renewal();
                self.apply_from_non_holder(sender, Role::Renew, None, source);
            }
            _ if holders.is_empty() => self.renew_free_key(source),
            _ if self.key.clients.checks_token && !is_holder && self.holders().any(is_foreign) => {
                self.key.cannot_explain(Reason::WithoutToken, mark.command(), mark);
            }
            _ if self.holders().any(|copy| copy.ttl < NEVER) => {
                self.note_tokenless_renewal();
                self.note_host(source);
                self.key.clients.is_pooled |=
                    !is_holder && self.holders().any(NodeLease::is_proved);
            }
            Some(_) | None => {}
        }
        for id in holders {
            self.key.note_ttl(Some(ttl));
            let copy = self.copy(id);
            copy.note_renewal(mark.at);
            copy.set_ttl(mark, ttl);
        }
    }

    /// The renewal of the last lease has come after its end.
    fn renew_free_key(&mut self, source: Source<'_>) {
        let mark = self.mark;
        let is_its_own = |id: &LeaseId| {
            let copy = self.leases.all.get(*id).and_then(|lease| lease.at(mark.node));
            copy.is_some_and(|copy| {
                (copy.is_former_holder() || was_deleted(copy))
                    && !copy.is_doubted
                    && copy.may_come_back(mark.at)
            })
        };
        let last = self.key.slots[self.slot].last.filter(is_its_own);
        match last.filter(|_| {
            (self.key.clients.skips_token || self.key.log.has_replies)
                && !self.key.clients.checks_token
        }) {
            _ if source.has_effect == Some(true) => self.slot().trust = Trust::Guessed,
            Some(last) => {
                self.note_tokenless_renewal();
                let copy = self.copy(last);
                let holder = copy.clients[0];
                // A renewal that races with a deletion from the same machine: both are the holder's.
                if let Some(loss) = &mut copy.problems_mut().loss {
                    loss.is_own |=
                        loss.client.shares_host(holder) && mark.at - loss.mark.at < CLEAN_UP_WITHIN;
                }
                self.fail(last, self.inferred(Role::Renew, mark));
            }
            None => self.has_no_holder(),
        }
    }

    /// The key holds a deadline, and clients replace one that has passed on their own clock.
    pub(super) fn take_over(&mut self, claim: Claim<'_>, source: Source<'_>) {
        let now = self.mark.at;
        let holder = self.slot().holders.first().copied();
        let Some(holder) =
            holder.filter(|_| self.follows_denial(None) || self.is_from_rival(source))
        else {
            return self.exchange(claim, source);
        };
        let first = self.copy(holder).first;
        // Two waiters have seen the same old deadline. The second is told the new one, and goes on waiting.
        if first.verbs[0] == Some(Verb::GetSet) && now - first.at < CLEAN_UP_WITHIN {
            return;
        }
        let until = deadline(self.leases.all[holder].token.reveal(), now);
        let loss = if until.is_some_and(|until| until > now + ROUND) {
            self.loss(Cause::Overwritten, source)
        } else {
            Loss::new(Cause::TakenAfterExpiry, self.mark)
        };
        self.note(Sign::DeadlineTakenOver);
        self.empty(&Loss { clue: Some(Clue::StoredDeadline), ..loss });
        self.acquire(Claim { outcome: Outcome::Done, ..claim }, source);
    }
}
