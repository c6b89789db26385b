//! `SET` without `NX`. It may be a rival's, the second step of the holder, or all that a broken lock ever sends.

use super::node::Loss;
use super::signs::Sign;
use super::slot::{KeyView, Source};
use super::state::{
    CLEAN_UP_WITHIN, Certainty, HolderCommand, LeaseId, NodeLease, Occupant, ROUND,
};
use crate::NEVER;
use crate::cause::{Cause, Clue};
use crate::classify::access::{Access, Condition};
use crate::classify::{Claim, Form, MAX_TOKEN, Operation, Outcome};
use crate::client::Client;
use crate::names::{looks_random, says_lock};
use crate::report::{Mark, Meaning, Reason};
use crate::request::number;
use crate::stated_time::Timestamp;
use crate::verb::Verb;

/// The winner of a key writes it again within this time.
const SECOND_STEP_WITHIN: i64 = 1_000_000;

impl KeyView<'_> {
    /// Recognizes the second step of a lock that wins the key with `SETNX k waiting` and then stores its real token
    /// with a plain `SET`. The write must come on the winner's connection, soon after the grant. Returns `None` for any
    /// other access, including a rival's write, a takeover with `GETSET`, and a counter that goes up or down by one.
    pub(super) fn as_rewrite<'a>(
        &self,
        access: Access<'a>,
        client: Client,
    ) -> Option<Operation<'a>> {
        let Access::Store { value, condition: Condition::Always | Condition::Exists, ttl } = access
        else {
            return None;
        };
        let lease = &self.leases.all[*self.key.slots[self.slot].holders.first()?];
        let copy = lease.at(self.mark.node)?;
        let has_won_free_key = copy.has_attempt && !copy.is_unchecked;
        let is_second_step = has_won_free_key
            && copy.first_client == client
            && self.mark.at - copy.first.at < SECOND_STEP_WITHIN;
        if !is_second_step || self.was_denied_by(copy, value) {
            return None;
        }
        let is_takeover = self.mark.verbs[0] == Some(Verb::GetSet)
            && Timestamp::of(value, self.mark.at).is_some();
        let is_count = number(value)
            .zip(number(lease.token.reveal()))
            .is_some_and(|(new, old)| new.abs_diff(old) == 1);
        let is_new_token = value != lease.token.reveal() && value.len() <= MAX_TOKEN && !is_count;
        let claim = Claim { token: value, outcome: Outcome::Done, ttl, form: Form::Unchecked };
        (is_new_token && !is_takeover).then_some(Operation::Rewrite(claim))
    }

    /// Whether an attempt with this value was denied since the holder's grant. A write of that value is then a rival's,
    /// even on the holder's connection, because tasks may share a connection.
    fn was_denied_by(&self, holder: &NodeLease, value: &[u8]) -> bool {
        let lease = self.leases.latest(self.id, value);
        let attempt = lease.and_then(|id| self.leases.all[id].at(self.mark.node));
        attempt.is_some_and(|attempt| !attempt.was_stored && attempt.first.at >= holder.first.at)
    }

    /// Lets the holder's lease go on with the value that the holder has just written as its token. The write is kept,
    /// because it turns out to be a loss if the holder later uses its old token.
    pub(super) fn rewrite(&mut self, claim: Claim<'_>, source: Source<'_>) {
        let mark = self.mark;
        let Some(&id) = self.slot().holders.first() else { return };
        // A cache replaces its placeholder like that too.
        self.key.signs.is_data = true;
        self.note_sign(Sign::StatusStored);
        self.leases.replace_token(id, claim.token);
        self.key.note_ttl(claim.ttl);
        let loss = self.loss(Cause::Overwritten, source);
        let copy = self.copy(id);
        copy.problems_mut().own_write.get_or_insert(loss);
        claim.ttl.into_iter().for_each(|ttl| copy.set_ttl(mark, ttl));
    }

    /// Called before a renewal or release that is not known to have worked. If it names the token from before the
    /// holder overwrote its own value, that write was no step of the lock: the holder has stored data in its lock's
    /// key, and so lost it.
    pub(super) fn undo_rewrite(&mut self, id: LeaseId, token: &[u8], client: Client) {
        let lease = &self.leases.all[id];
        let is_outdated = lease.first_token.as_ref().is_some_and(|first| first.reveal() == token);
        let Some(copy) = lease.at(self.mark.node).filter(|_| is_outdated) else { return };
        // All clients may have the same placeholder, and clean up with it.
        let is_holder = looks_random(token)
            || (copy.first_client == client && !self.follows_denial(Some(client)));
        let Some(loss) = copy.problems().own_write.clone().filter(|_| is_holder) else { return };
        let until = copy.expires;
        self.leases.replace_token(id, token);
        let copy = self.copy(id);
        // The write was no renewal, and a release with its value was not the holder's.
        copy.last_write = copy.first;
        copy.release = None;
        copy.problems_mut().own_write = None;
        if copy.is_stored() {
            self.clear_key(&loss);
            self.set_occupant(Occupant::new(loss.mark, Meaning::DataStored, until));
        } else {
            copy.gone_at = Some(loss.mark.at);
            copy.problems_mut().loss = Some(loss);
        }
    }

    /// The plain `SET` that has stored the key's value, if that may be how a broken lock acquires: the key was free
    /// before, and no client has ever tried `NX` on it, or looked whether it is free.
    pub(super) fn unchecked_store(&self) -> Option<Mark> {
        let slot = &self.key.slots[self.slot];
        let occupant = slot.occupant.as_ref().filter(|it| it.is_free && self.mark.at < it.until)?;
        let is_set = matches!(occupant.mark.verbs[0], Some(Verb::Set | Verb::SetEx | Verb::PSetEx));
        let is_unasked = slot.attempts == 0 && slot.checked_at == 0 && self.key.signs.reads == 0;
        (is_set && is_unasked).then_some(occupant.mark)
    }

    /// Records that a release has found its token in a value that the plain `SET` at `store` had written. So that `SET`
    /// was the acquisition, of a lock that lacks `NX`. Only a release whose success is proved shows this.
    pub(super) fn note_release_of_store(
        &mut self,
        id: LeaseId,
        release: HolderCommand,
        store: Mark,
    ) {
        if release.is_proved {
            self.note_sign(Sign::StoredUnchecked);
            self.copy(id).problems_mut().unchecked_store = Some(store);
        }
    }

    /// Whether the key is likely enough to be a lock. Recording every write to a cache would be too slow.
    pub(super) fn records_plain_writes(&self) -> bool {
        self.key.signs.is_chosen || self.key.signs.is_proved() || says_lock(&self.key.name)
    }

    /// Reports a `SET` without `NX` on a key that may be a lock as unexplained, since it may have let a second holder
    /// in. The report drops it again if a finding of the key is about such writes.
    pub(super) fn note_plain_write(&mut self) {
        if self.records_plain_writes() {
            self.key.cannot_explain(Reason::PlainWrite, self.mark.command(), self.mark);
        }
    }

    /// Applies a `SET` of a value that is no known token: `always`, or with `XX` only if the key exists. Any holder
    /// loses its key, and the value then denies attempts. There are two exceptions: a holder that only updates its
    /// status, and `XX` on a key that seems to be free, whose effect is unknown.
    pub(super) fn overwrite(
        &mut self,
        value: &[u8],
        ttl: Option<i64>,
        always: bool,
        source: Source<'_>,
    ) {
        let mark = self.mark;
        self.key.signs.is_data = true;
        if self.is_status_update(source) {
            for id in self.slot().holders.clone() {
                // A later reply shows the new value, and must not look like that of another holder.
                self.leases.replace_token(id, &value[..value.len().min(MAX_TOKEN)]);
                ttl.into_iter().for_each(|ttl| self.copy(id).set_ttl(mark, ttl));
            }
            return self.note_sign(Sign::StatusStored);
        }
        let occupied = Some(self.slot().occupied_until()).filter(|&until| mark.at < until);
        let expires = self.holders().map(|copy| copy.expires).max().or(occupied);
        if !always && expires.is_none() {
            return self.note_unknown_effect(b"SET XX");
        }
        // `SET XX` may be the renewal of a lease that began before the log.
        if always || self.holders().all(|copy| copy.certainty > Certainty::Guessed) {
            self.note_plain_write();
        }
        let slot = self.slot();
        let was_free = match &slot.occupant {
            Some(occupant) if occupied.is_some() => occupant.is_free,
            Some(_) | None => slot.holders.is_empty() && slot.certainty == Certainty::Proved,
        };
        self.clear_key(&self.loss(Cause::Overwritten, source));
        let until = ttl.map(|ttl| mark.at + ttl).or(expires).unwrap_or(NEVER);
        self.remember_store(value, until);
        // The holder of a lease from before the log may renew it like this.
        if let Some(older) = self.slot().occupant.as_mut().filter(|it| it.is_from_start) {
            older.released_at = mark.at;
        }
        let occupant = Occupant::new(mark, Meaning::DataStored, until);
        // A write just after an attempt on another key may be guarded by that lock.
        self.set_occupant(Occupant { is_free: was_free && !source.follows_attempt, ..occupant });
    }

    /// Whether a plain `SET` is the holder keeping its status in the value of its lock. That is harmless if no client
    /// compares the value, and we can tell only if the connection identifies the holder, as it does without a pool. The
    /// key must also be named like a lock, or by the user.
    fn is_status_update(&self, source: Source<'_>) -> bool {
        let habits = &self.key.habits;
        let is_value_compared = habits.checks_token || habits.is_watched;
        let is_from_holder = !habits.is_pooled && self.is_holder(source);
        !is_value_compared
            && is_from_holder
            && (self.key.signs.is_chosen || says_lock(&self.key.name))
    }

    /// Applies a `GETSET` on a lock whose value is its deadline. The holder renews like that. A rival takes the lock
    /// like that once the deadline has passed on its own clock, which counts as an expiry. If the deadline is still
    /// ahead on the server's clock, the rival has overwritten a valid lease. Only then may a clock be to blame.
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
        let until = Timestamp::of(self.leases.all[holder].token.reveal(), now);
        let loss = if until.is_some_and(|until| until.left_at(now) > ROUND) {
            Loss { clue: Some(Clue::StoredDeadline), ..self.loss(Cause::Overwritten, source) }
        } else {
            Loss::new(Cause::TakenAfterExpiry, self.mark)
        };
        self.note_sign(Sign::DeadlineTakenOver);
        self.clear_key(&loss);
        self.acquire(Claim { outcome: Outcome::Done, ..claim }, source);
    }
}
