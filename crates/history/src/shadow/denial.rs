//! Attempts that are denied: by a holder, or by a value that belongs to no lease.

use super::signs::Sign;
use super::slot::{Place, Source};
use super::state::{Attempt, CLEAN_UP_WITHIN, LeaseId, Occupant, TOLERANCE, Trust};
use crate::NEVER;
use crate::cause::Cause;
use crate::classify::roles::Role;
use crate::classify::{Claim, Outcome};
use crate::client::Client;
use crate::report::{Mark, Meaning};

/// What a live capture is told about a TTL is no more exact than this.
const INSPECTION_TOLERANCE: i64 = 250_000;

impl Occupant {
    pub(super) fn new(shown_by: (Mark, Meaning), until: i64) -> Occupant {
        Occupant {
            shown_by,
            until: until.min(NEVER),
            denials: 0,
            denied_all_until: i64::MIN,
            released_at: i64::MIN,
        }
    }

    /// What is wrong if it denies an attempt with this TTL.
    fn cause(&self, ttl: Option<i64>, now: i64) -> Option<Cause> {
        let (since, meaning) = (self.shown_by.0.at, self.shown_by.1);
        let outlasts = ttl.is_none_or(|ttl| self.until - since > 2 * ttl);
        if meaning == Meaning::DataStored {
            (self.denials > 1 && outlasts).then_some(Cause::KeyHoldsData)
        } else if meaning == Meaning::Inspected && self.until == NEVER {
            Some(Cause::NoTtl)
        } else if meaning == Meaning::Inspected {
            outlasts.then_some(Cause::BlockedByOlderKey)
        } else {
            (self.denials > 2 && now - since > ttl? + ttl? / 2).then_some(Cause::BlockedByOlderKey)
        }
    }
}

impl Place<'_> {
    /// Whether this connection, or any, has just been denied.
    pub(super) fn follows_denial(&self, client: Option<Client>) -> bool {
        self.key.slots[self.slot].last_try.is_some_and(|last| {
            last.is_denied
                && client.is_none_or(|client| client == last.client)
                && self.mark.at - last.at < CLEAN_UP_WITHIN
        })
    }

    pub(super) fn deny(&mut self, id: LeaseId, claim: Claim<'_>, source: Source<'_>) {
        let mark = self.mark;
        let Some(&holder) = self.slot().holders.first() else {
            return self.note_denial_by_occupant(id, claim.ttl.or(source.stated_ttl));
        };
        let is_own = self.leases.all[holder].token.reveal() == claim.token;
        if !is_own {
            self.note(Sign::RivalDenied(claim.token));
        }

        let copy = self.copy(holder);
        let blocked = copy.blocked.get_or_insert_default();
        blocked.count += 1;
        blocked.last = mark;
        if is_own {
            blocked.own += 1;
            copy.open_tries = copy.open_tries.saturating_add(1);
            copy.open_try_client = source.client;
        }
        if blocked_for_long(self.copy(holder)) {
            self.note(Sign::BlockedForLong);
        }
    }

    /// A denied attempt has set the TTL of the key.
    pub(super) fn renew_for_waiter(&mut self, ttl: i64) {
        let until = (self.mark.at + ttl).min(NEVER);
        for id in self.slot().holders.clone() {
            let copy = self.copy(id);
            copy.expires = until;
            copy.blocked.get_or_insert_default().renewals += 1;
            if blocked_for_long(self.copy(id)) {
                self.note(Sign::BlockedForLong);
            }
        }
    }

    pub(super) fn occupy(&mut self, occupant: Occupant) {
        let old = self.slot().occupant.get_or_insert_with(|| Box::new(occupant));
        **old = Occupant {
            denied_all_until: old.denied_all_until,
            released_at: old.released_at,
            ..occupant
        };
    }

    /// A command has added to a collection in the key. It fails if a holder has the key, so it counts only if
    /// none is known to. An attempt that only seemed to be granted was then denied by the collection.
    pub(super) fn fill(&mut self) {
        let mark = self.mark;
        let was_there = self.may_have_older_key();
        if mark.at < self.slot().occupied_until() || !(was_there || self.slot().holders.is_empty())
        {
            return;
        }
        self.slot().holders.clone().into_iter().for_each(|id| self.doubt(id));
        self.occupy(Occupant::new((mark, Meaning::DataStored), NEVER));
        if was_there {
            self.slot()
                .occupant
                .iter_mut()
                .for_each(|occupant| occupant.denied_all_until = mark.at);
        }
    }

    /// The key has no value but that of its holders.
    pub(super) fn vacate(&mut self) {
        if let Some(occupant) = &mut self.slot().occupant {
            occupant.until = 0;
            occupant.denials = 0;
        }
    }

    /// What has denied attempts so far was a lease that began before the log.
    pub(super) fn note_earlier_holder(&mut self) {
        let now = self.mark.at;
        self.slot().occupant.iter_mut().for_each(|occupant| occupant.released_at = now);
    }

    /// The attempt of this lease was denied, but by no holder.
    pub(super) fn note_denial_by_occupant(&mut self, id: LeaseId, ttl: Option<i64>) {
        let mark = self.mark;
        let is_known = |occupant: &Occupant| {
            mark.at < occupant.until
                || occupant.denials > 0 && occupant.shown_by.1 == Meaning::Denied
        };
        if !self.slot().occupant.as_deref().is_some_and(is_known) {
            self.occupy(Occupant::new((mark, Meaning::Denied), 0));
        }
        let ttl = self.key.finite_ttl.max(ttl.filter(|ttl| *ttl < NEVER));
        let Some(occupant) = &mut self.slot().occupant else { return };
        occupant.denials += 1;
        if let Some(denied_by) =
            occupant.cause(ttl, mark.at).map(|cause| (cause, occupant.shown_by))
        {
            self.copy(id).problems_mut().denied_by = Some(denied_by);
            self.note(Sign::Occupied);
        }
    }

    /// Before an attempt: corrects what it shows to be wrong. A client that tries again was denied, and
    /// a key that denies is still there.
    pub(super) fn reconsider(&mut self, claim: Claim<'_>, source: Source<'_>) {
        let Some(&id) = self.slot().holders.first() else {
            if claim.outcome == Outcome::Refused {
                self.revive();
            }
            return;
        };
        let lease = &self.leases.all[id];
        let is_retry = claim.outcome != Outcome::Done
            && lease.has_unique_token()
            && lease.token.reveal() == claim.token;
        let copy = self.copy(id);
        let is_guess =
            copy.trust == Trust::Guessed && copy.renewals_sent == 0 && copy.renewals.count == 0;
        // A client that has tried to release was granted the lock.
        let has_released = copy.problems().near_miss.is_some();
        if is_retry && is_guess && !has_released && copy.clients[0] == source.client {
            copy.has_denied = true;
            self.doubt(id);
            if !self.revive() {
                self.note_denial_by_occupant(id, claim.ttl);
            }
        }
    }

    /// If the last holder has failed for no known reason, its key was there, and the server refused to write.
    fn revive(&mut self) -> bool {
        let mark = self.mark;
        let Some(id) =
            self.key.holder.filter(|id| self.quorum == 1 && self.leases.all.contains_key(*id))
        else {
            return false;
        };
        let has_gap = |since| self.node.has_gap_after(since);
        let is_doubtful = self.leases.all[id].at(mark.node).is_some_and(|copy| {
            let failure = copy.problems().failure.as_ref().filter(|failure| !failure.is_repaired);
            // The queue of a fair lock also denies a free key.
            !copy.has_denied
                && !copy.is_shared
                && failure.is_some_and(|failure| {
                    failure.loss.is_none()
                        && mark.at < failure.expires - TOLERANCE
                        && !has_gap(failure.last_write)
                })
        });
        if is_doubtful {
            let denial = Attempt { has_succeeded: true, ..self.inferred(Role::Acquire, mark) };
            let copy = self.copy(id);
            copy.gone_at = None;
            let problems = copy.problems_mut();
            problems.refusal = problems.failure.take().map(|failure| (failure, denial));
            self.leases.all[id].is_lost = false;
            self.slot().holders.push(id);
        }
        is_doubtful
    }

    /// Whether a live capture should ask for the TTL: no attempt is known to have got the lock.
    pub(super) fn is_in_question(&self) -> bool {
        let slot = &self.key.slots[self.slot];
        slot.tries > 1 && slot.tries.is_power_of_two() && self.may_have_older_key()
    }

    /// Whether a value from before the log may have been in the key all along.
    pub(super) fn may_have_older_key(&self) -> bool {
        !self.key.has_had_holder
            && !self.holders().any(|copy| copy.trust == Trust::Proved)
            && self.mark.at >= self.key.slots[self.slot].occupied_until()
    }

    /// The key has this TTL. If no attempt has set it, all were denied.
    pub(super) fn inspect(&mut self, ttl: i64) {
        let mark = self.mark;
        let until = (mark.at + ttl).min(NEVER);
        let is_explained = self.holders().any(|copy| {
            copy.trust == Trust::Proved || until <= copy.expires + INSPECTION_TOLERANCE
        });
        if is_explained || self.key.has_had_holder {
            return;
        }
        let last = self.slot().last_try.map(|last| last.lease);
        let last = last.filter(|id| self.leases.all.contains_key(*id));
        // A poll does not tell which TTL is usual, so only a missing one is wrong.
        let Some(last) = last.or_else(|| (ttl == NEVER).then(|| self.attempt_of_poll())?) else {
            return;
        };
        self.slot().holders.clone().into_iter().for_each(|id| self.doubt(id));
        self.occupy(Occupant::new((mark, Meaning::Inspected), until));
        self.slot().occupant.iter_mut().for_each(|occupant| occupant.denied_all_until = mark.at);
        let ttl = self.copy(last).ttl;
        self.note_denial_by_occupant(last, Some(ttl));
    }
}

/// Whether a holder has denied several attempts, and for longer than any TTL of its own.
fn blocked_for_long(copy: &super::state::NodeLease) -> bool {
    copy.blocked.as_ref().is_some_and(|blocked| {
        blocked.count > 2 && (copy.ttl >= NEVER || blocked.last.at > copy.last_write.at + copy.ttl)
    })
}
