//! `SET` without `NX`. It may be a rival's, the second step of the holder, or all that a broken lock ever sends.

use super::signs::Sign;
use super::slot::{Place, Source};
use super::state::{Attempt, LeaseId, Occupant, Trust};
use crate::NEVER;
use crate::cause::Cause;
use crate::classify::access::{Access, Condition};
use crate::classify::{Claim, Form, MAX_TOKEN, Operation, Outcome};
use crate::client::Client;
use crate::names::{deadline, looks_random, says_lock};
use crate::report::{Mark, Meaning, Reason};
use crate::request::number;
use crate::verb::Verb;

/// The winner of a key writes it again within this time.
const SECOND_STEP_WITHIN: i64 = 1_000_000;

impl Place<'_> {
    /// The operation, if the connection that has just won the key stores another value in it.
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
        let has_just_won = copy.has_attempt
            && !copy.is_unchecked
            && copy.clients[0] == client
            && self.mark.at - copy.first.at < SECOND_STEP_WITHIN;
        // Tasks may share the connection. One that was denied with this value is a rival.
        let attempt = self
            .leases
            .latest(self.id, value)
            .and_then(|id| self.leases.all[id].at(self.mark.node));
        let is_rival = attempt.is_some_and(|it| !it.was_stored && it.first.at >= copy.first.at);
        let is_takeover =
            self.mark.verbs[0] == Some(Verb::GetSet) && deadline(value, self.mark.at).is_some();
        let counts = number(value)
            .zip(number(lease.token.reveal()))
            .is_some_and(|(new, old)| new.abs_diff(old) == 1);
        let is_new = value != lease.token.reveal() && value.len() <= MAX_TOKEN && !counts;
        let claim = Claim { token: value, outcome: Outcome::Done, ttl, form: Form::Unchecked };
        (has_just_won && is_new && !is_rival && !is_takeover).then_some(Operation::Rewrite(claim))
    }

    /// The lease goes on with the new value as its token.
    pub(super) fn rewrite(&mut self, claim: Claim<'_>, source: Source<'_>) {
        let (mark, Some(&id)) = (self.mark, self.slot().holders.first()) else { return };
        // A cache replaces its placeholder like that too.
        self.key.signs.is_data = true;
        self.note(Sign::StatusStored);
        self.leases.replace_token(id, claim.token);
        self.key.note_ttl(claim.ttl);
        let loss = self.loss(Cause::Overwritten, source);
        let copy = self.copy(id);
        copy.problems_mut().own_write.get_or_insert(loss);
        claim.ttl.into_iter().for_each(|ttl| copy.set_ttl(mark, ttl));
    }

    /// Before a renewal or release that has not worked. If it names the token from before a rewrite, that was a loss.
    pub(super) fn undo_rewrite(&mut self, id: LeaseId, token: &[u8], client: Client) {
        let lease = &self.leases.all[id];
        let is_outdated = lease.first_token.as_ref().is_some_and(|first| first.reveal() == token);
        let Some(copy) = lease.at(self.mark.node).filter(|_| is_outdated) else { return };
        // All clients may have the same placeholder, and clean up with it.
        let is_holder =
            looks_random(token) || copy.clients[0] == client && !self.follows_denial(Some(client));
        let (Some(loss), until) =
            (copy.problems().own_write.clone().filter(|_| is_holder), copy.expires)
        else {
            return;
        };
        self.leases.replace_token(id, token);
        let copy = self.copy(id);
        // The write was no renewal, and a release with its value was not the holder's.
        copy.last_write = copy.first;
        copy.release = None;
        copy.problems_mut().own_write = None;
        if copy.is_stored() {
            self.empty(&loss);
            self.occupy(Occupant::new((loss.mark, Meaning::DataStored), until));
        } else {
            copy.gone_at = Some(loss.mark.at);
            copy.problems_mut().loss = Some(loss);
        }
    }

    /// The plain `SET` whose value the key has, if it was free before, and no client has ever asked whether it is.
    pub(super) fn unchecked_store(&self) -> Option<Mark> {
        let slot = &self.key.slots[self.slot];
        let occupant = slot.occupant.as_ref().filter(|it| it.is_free && self.mark.at < it.until)?;
        let is_set =
            matches!(occupant.shown_by.0.verbs[0], Some(Verb::Set | Verb::SetEx | Verb::PSetEx));
        let is_unasked = slot.tries == 0 && slot.checked_at == 0 && self.key.signs.reads == 0;
        (is_set && is_unasked).then_some(occupant.shown_by.0)
    }

    /// A release has compared that value with its token, and found them equal.
    pub(super) fn note_release_of_store(&mut self, id: LeaseId, release: Attempt, store: Mark) {
        if release.is_proved {
            self.note(Sign::StoredUnchecked);
            self.copy(id).problems_mut().unchecked_store = Some(store);
        }
    }

    /// It stays unexplained, unless a finding of the key is about such writes.
    pub(super) fn note_plain_write(&mut self) {
        // Recording every write to a cache would be too slow.
        if self.key.signs.is_chosen || self.key.signs.is_proved() || says_lock(&self.key.name) {
            self.key.cannot_explain(Reason::PlainWrite, self.mark.command(), self.mark);
        }
    }

    pub(super) fn overwrite(&mut self, ttl: Option<i64>, always: bool, source: Source<'_>) {
        let now = self.mark.at;
        self.key.signs.is_data = true;
        // Without a token, a holder may keep its status in the value.
        if !self.key.clients.checks_token
            && !self.key.clients.is_pooled
            && !self.key.clients.is_watched
            && self.is_holder(source)
            && says_lock(&self.key.name)
        {
            for id in self.slot().holders.clone() {
                let mark = self.mark;
                ttl.into_iter().for_each(|ttl| self.copy(id).set_ttl(mark, ttl));
            }
            self.note(Sign::StatusStored);
            return;
        }
        let occupied = Some(self.slot().occupied_until()).filter(|&until| now < until);
        let expires = self.holders().map(|copy| copy.expires).max().or(occupied);
        if always || expires.is_some() {
            // `SET XX` may be the renewal of a lease that began before the log.
            if always || self.holders().all(|copy| copy.trust > Trust::Guessed) {
                self.note_plain_write();
            }
            let slot = self.slot();
            let is_free = match &slot.occupant {
                Some(occupant) if occupied.is_some() => occupant.is_free,
                Some(_) | None => slot.holders.is_empty() && slot.trust == Trust::Proved,
            };
            self.empty(&self.loss(Cause::Overwritten, source));
            let until = ttl.map(|ttl| now + ttl).or(expires).unwrap_or(NEVER);
            let occupant = Occupant::new((self.mark, Meaning::DataStored), until);
            // Another lock may guard the write.
            self.occupy(Occupant { is_free: is_free && !source.follows_attempt, ..occupant });
        } else {
            self.unknown(b"SET XX");
        }
    }
}
