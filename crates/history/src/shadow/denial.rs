//! Attempts that are denied: by a holder, or by a value that belongs to no lease.

use super::signs::Sign;
use super::slot::{KeyView, Source};
use super::state::{
    CLEAN_UP_WITHIN, Certainty, HolderCommand, KeyId, LeaseId, NodeLease, Occupant, TOLERANCE,
};
use super::{History, MAX_KEY};
use crate::cause::Cause;
use crate::classify::access::accesses;
use crate::classify::roles::{PLAIN, Role};
use crate::classify::{Claim, Outcome};
use crate::client::Client;
use crate::names::text;
use crate::report::{Mark, Meaning};
use crate::request::Request;
use crate::{NEVER, fingerprint};

/// A fair lock is free until the first in its queue tries again, which takes less time than this.
const NEXT_IN_QUEUE: i64 = 3_000_000;
const MAX_OTHER_KEYS: usize = 4;

impl Occupant {
    pub(super) fn new(mark: Mark, meaning: Meaning, until: i64) -> Occupant {
        Occupant {
            mark,
            meaning,
            until: until.min(NEVER),
            denials: 0,
            denied_all_until: i64::MIN,
            released_at: i64::MIN,
            renewed_after_denial: None,
            is_free: false,
            is_from_start: false,
        }
    }

    /// What is wrong, if anything, when this value denies an attempt on a lock whose holders use this TTL. The value
    /// may be an ordinary lease from before the log, so it is usually blamed only if it stays clearly longer than a
    /// TTL.
    fn cause(&self, ttl: Option<i64>, now: i64) -> Option<Cause> {
        let since = self.mark.at;
        let outlasts_ttl = ttl.is_none_or(|ttl| self.until - since > 2 * ttl);
        if self.meaning == Meaning::DataStored {
            (self.denials > 1 && outlasts_ttl).then_some(Cause::KeyHoldsData)
        } else if self.meaning == Meaning::Inspected && self.until == NEVER {
            Some(Cause::NoTtl)
        } else if self.meaning == Meaning::Inspected {
            let has_blocked_from_start = self.is_from_start && self.denials > 1;
            (outlasts_ttl || has_blocked_from_start).then_some(Cause::BlockedByOlderKey)
        } else {
            // Only denials show the value. If the key itself is free, the queue of a fair lock may cause them.
            let limit = if self.is_free { NEXT_IN_QUEUE } else { ttl.map(|ttl| ttl + ttl / 2)? };
            (self.denials > 2 && now - since > limit).then_some(Cause::BlockedByOlderKey)
        }
    }
}

impl KeyView<'_> {
    /// Whether the latest attempt on the key was denied so recently that the current command may be its clean-up. With
    /// a `client`, the attempt must have come from that connection.
    pub(super) fn follows_denial(&self, client: Option<Client>) -> bool {
        self.key.slots[self.slot].last_attempt.is_some_and(|last| {
            last.is_denied
                && client.is_none_or(|client| client == last.client)
                && self.mark.at - last.at < CLEAN_UP_WITHIN
        })
    }

    /// Records a denied attempt against the holder that has kept it out, so that a stuck holder can be recognized
    /// later. Without a holder, an unknown value is to blame. If the key `is_free` for certain, a script was denied
    /// because of another key, such as the queue of a fair lock.
    pub(super) fn deny(
        &mut self,
        id: LeaseId,
        claim: Claim<'_>,
        source: Source<'_>,
        is_free: bool,
    ) {
        let mark = self.mark;
        let Some(&holder) = self.slot().holders.first() else {
            if is_free && source.script != PLAIN && mark.at >= self.slot().occupied_until() {
                let occupant = Occupant::new(mark, Meaning::Denied, 0);
                return self.set_occupant(Occupant { is_free, denials: 1, ..occupant });
            }
            return self.note_denial_by_occupant(id, claim.ttl.or(source.stated_ttl));
        };
        if self.quorum > 1 {
            self.note_vacant_denial(id, holder);
        }
        let is_own = self.leases.all[holder].token.reveal() == claim.token;
        if !is_own {
            self.note_sign(Sign::RivalDenied(claim.token));
        }

        let copy = self.copy(holder);
        let blocked = copy.blocked.get_or_insert_default();
        blocked.note_pause(mark.at);
        blocked.first.get_or_insert((mark.at, source.client));
        blocked.count += 1;
        blocked.last = mark;
        blocked.last_client = source.client;
        if is_own {
            blocked.own += 1;
            copy.unreleased_attempts = copy.unreleased_attempts.saturating_add(1);
            copy.unreleased_client = source.client;
        }
        if blocked_for_long(self.copy(holder)) {
            self.note_sign(Sign::BlockedForLong);
        }
    }

    /// Applies a TTL that a denied client has set, as when `EXPIRE` follows `SETNX` whatever its outcome. That prolongs
    /// the holder's key, but is no sign that the holder is alive.
    pub(super) fn renew_for_waiter(&mut self, ttl: i64) {
        let until = (self.mark.at + ttl).min(NEVER);
        for id in self.slot().holders.clone() {
            let copy = self.copy(id);
            copy.expires = until;
            copy.blocked.get_or_insert_default().renewals += 1;
            if blocked_for_long(self.copy(id)) {
                self.note_sign(Sign::BlockedForLong);
            }
        }
    }

    /// Records a value in the key that belongs to no lease. What earlier values have shown about past attempts is kept,
    /// because those attempts are judged later.
    pub(super) fn set_occupant(&mut self, occupant: Occupant) {
        let old = self.slot().occupant.get_or_insert_with(|| Box::new(occupant));
        **old = Occupant {
            denied_all_until: old.denied_all_until,
            released_at: old.released_at,
            renewed_after_denial: old.renewed_after_denial,
            ..occupant
        };
    }

    /// Records that a command such as `RPUSH` has added to a collection in the key. That command fails on a holder's
    /// string, so it counts only if no holder is confirmed. Attempts that only seemed to be granted were then denied by
    /// the collection.
    pub(super) fn note_collection(&mut self) {
        let mark = self.mark;
        let was_there = self.may_have_older_key();
        let has_confirmed_holder = !was_there && !self.slot().holders.is_empty();
        if mark.at < self.slot().occupied_until() || has_confirmed_holder {
            return;
        }
        self.slot().holders.clone().into_iter().for_each(|id| self.retract_grant(id));
        self.set_occupant(Occupant::new(mark, Meaning::DataStored, NEVER));
        if was_there && let Some(occupant) = &mut self.slot().occupant {
            occupant.denied_all_until = mark.at;
        }
    }

    /// Records that the key no longer has a value other than that of its holders. The occupant's entry stays, because
    /// the attempts that it has denied are judged later.
    pub(super) fn clear_occupant(&mut self) {
        if let Some(occupant) = &mut self.slot().occupant {
            occupant.until = 0;
            occupant.denials = 0;
        }
    }

    /// Records that a client without a grant in the log has renewed, released or deleted the key. So what has denied
    /// attempts until now counts as an ordinary lease that began before the log, and no stuck key.
    pub(super) fn note_earlier_holder(&mut self) {
        let now = self.mark.at;
        let Some(occupant) = &mut self.slot().occupant else { return };
        occupant.released_at = now;
        if occupant.is_from_start {
            self.clear_occupant();
        }
    }

    /// Records that the attempt of this lease was denied although no lease holds the key, so some other value must be
    /// there. Once that value has blocked for too long compared with `ttl`, the attempt is marked for the judge.
    pub(super) fn note_denial_by_occupant(&mut self, id: LeaseId, ttl: Option<i64>) {
        let mark = self.mark;
        let is_known = |occupant: &Occupant| {
            mark.at < occupant.until
                || (occupant.denials > 0 && occupant.meaning == Meaning::Denied)
        };
        if !self.slot().occupant.as_deref().is_some_and(is_known) {
            self.set_occupant(Occupant::new(mark, Meaning::Denied, 0));
        }
        let ttl = self.key.finite_ttl.max(ttl.filter(|ttl| *ttl < NEVER));
        let Some(occupant) = &mut self.slot().occupant else { return };
        occupant.denials += 1;
        if let Some(denied_by) =
            occupant.cause(ttl, mark.at).map(|cause| (cause, (occupant.mark, occupant.meaning)))
        {
            self.copy(id).problems_mut().denied_by = Some(denied_by);
            self.note_sign(Sign::Occupied);
        }
    }

    /// Corrects earlier guesses that a new attempt shows to be wrong. If a seemingly free key denies the attempt, its
    /// last holder may still be there. If a holder whose grant is only a guess tries again with its token on its
    /// connection, it was denied the first time, unless it has acted as a holder since.
    pub(super) fn correct_earlier_guesses(&mut self, claim: Claim<'_>, source: Source<'_>) {
        let Some(&id) = self.slot().holders.first() else {
            if claim.outcome == Outcome::Refused {
                self.reinstate_last_holder();
            }
            return;
        };
        let lease = &self.leases.all[id];
        let has_same_token = lease.has_unique_token() && lease.token.reveal() == claim.token;
        let copy = self.copy(id);
        let is_retry =
            has_same_token && claim.outcome != Outcome::Done && copy.first_client == source.client;
        // Even a release with a wrong token shows that its client was granted the lock.
        let has_acted_as_holder = copy.renewals_sent > 0
            || copy.renewals.count > 0
            || copy.problems().near_miss.is_some();
        if is_retry && copy.certainty == Certainty::Guessed && !has_acted_as_holder {
            copy.has_inferred_denial = true;
            self.retract_grant(id);
            if !self.reinstate_last_holder() {
                self.note_denial_by_occupant(id, claim.ttl);
            }
        }
    }

    /// Called when a key that we took for free has denied an attempt. If the last holder's renewal or release has
    /// failed for no known reason, its key was in fact still there, and the server had refused the write. That holder
    /// is then put back, unless the lock needs a majority of several nodes. Returns whether it was.
    fn reinstate_last_holder(&mut self) -> bool {
        let mark = self.mark;
        let Some(id) =
            self.key.holder.filter(|id| self.quorum == 1 && self.leases.all.contains_key(*id))
        else {
            return false;
        };
        if !self.leases.all[id].at(mark.node).is_some_and(|copy| self.may_still_be_stored(copy)) {
            return false;
        }
        let denial =
            HolderCommand { has_succeeded: true, ..self.inferred_failure(Role::Acquire, mark) };
        let copy = self.copy(id);
        copy.gone_at = None;
        let problems = copy.problems_mut();
        problems.refused_write = problems.failure.take().map(|failure| (failure, denial));
        self.leases.all[id].is_lost = false;
        self.slot().holders.push(id);
        true
    }

    /// Whether a holder whose command has failed is the best explanation for a later denial: nothing has removed its
    /// key, its TTL has not ended, and nothing else may be denying. An attempt that we took for denied may have got the
    /// key, and the queue of a fair lock with members denies even a free key.
    fn may_still_be_stored(&self, copy: &NodeLease) -> bool {
        let has_other_explanation = copy.has_inferred_denial || copy.is_shared;
        let failure = copy.problems().failure.as_ref().filter(|failure| !failure.is_repaired);
        !has_other_explanation
            && failure.is_some_and(|failure| {
                failure.loss.is_none()
                    && self.mark.at < failure.expires - TOLERANCE
                    && !self.node.has_gap_after(failure.last_write)
            })
    }
}

impl History {
    /// Remembers which other keys a script has read when it was denied although its own key had no holder. One of them
    /// may be the reason, such as the queue of a fair lock, and the report names them. If the calls are not known, all
    /// keys that the script declares count.
    pub(super) fn note_other_keys(&mut self, id: KeyId, request: &Request) {
        let Some(script) = request.commands().next() else { return };
        let calls = || request.commands().skip(1);
        let is_read =
            |key: &&[u8]| calls().next().is_none() || calls().any(|it| it.word(1) == *key);
        let mut names = Vec::from_iter(script.words_from(3).take(script.count(2)).filter(is_read));
        for call in calls() {
            accesses(call, request.at, |key, access| names.extend(access.is_read().then_some(key)));
        }
        names.retain(|name| *name != &self.keys[id].name[..]);
        let is_held = |name: &&[u8]| {
            let other = self.key_ids.get(&fingerprint((script.database, *name)));
            other.is_some_and(|other| {
                self.keys[*other].slots.iter().any(|it| !it.holders.is_empty())
            })
        };
        let has_held_other_key = names.iter().any(is_held);
        let key = &mut self.keys[id];
        key.has_held_other_key |= has_held_other_key;
        for name in names.into_iter().map(|name| text(&name[..name.len().min(MAX_KEY)])) {
            if key.other_keys.len() < MAX_OTHER_KEYS && !key.other_keys.contains(&name) {
                key.other_keys.push(name);
            }
        }
    }
}

/// Whether a holder has denied several attempts, and either has no TTL or has outlived the one that it set.
fn blocked_for_long(copy: &NodeLease) -> bool {
    copy.blocked.as_ref().is_some_and(|blocked| {
        blocked.count > 2 && (copy.ttl >= NEVER || blocked.last.at > copy.last_write.at + copy.ttl)
    })
}
