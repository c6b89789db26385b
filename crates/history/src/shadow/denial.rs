//! Attempts that are denied: by a holder, or by a value that belongs to no lease.

use super::signs::Sign;
use super::slot::{Place, Source};
use super::state::{Attempt, CLEAN_UP_WITHIN, KeyId, LeaseId, Occupant, TOLERANCE, Trust};
use super::{History, MAX_KEY};
use crate::cause::Cause;
use crate::classify::access::accesses;
use crate::classify::roles::{PLAIN, Role};
use crate::classify::script::weight;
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
    pub(super) fn new(shown_by: (Mark, Meaning), until: i64) -> Occupant {
        Occupant {
            shown_by,
            until: until.min(NEVER),
            denials: 0,
            denied_all_until: i64::MIN,
            released_at: i64::MIN,
            is_free: false,
            is_from_start: false,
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
            (outlasts || self.is_from_start && self.denials > 1).then_some(Cause::BlockedByOlderKey)
        } else if self.is_free {
            (self.denials > 2 && now - since > NEXT_IN_QUEUE).then_some(Cause::BlockedByOlderKey)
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

    /// `is_free` if the key is known to have no holder.
    pub(super) fn deny(
        &mut self,
        id: LeaseId,
        claim: Claim<'_>,
        source: Source<'_>,
        is_free: bool,
    ) {
        let mark = self.mark;
        let Some(&holder) = self.slot().holders.first() else {
            // Only a script can be denied by another key.
            if is_free && source.script != PLAIN && mark.at >= self.slot().occupied_until() {
                let occupant = Occupant::new((mark, Meaning::Denied), 0);
                return self.occupy(Occupant { is_free, denials: 1, ..occupant });
            }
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
        blocked.last_client = source.client;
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
        let Some(occupant) = &mut self.slot().occupant else { return };
        occupant.released_at = now;
        if occupant.is_from_start {
            self.vacate();
        }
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
}

impl History {
    /// A script was denied, and its key has no holder. So one of its other keys may be the reason.
    pub(super) fn note_other_keys(&mut self, id: KeyId, request: &Request) {
        let Some(script) = request.commands().next() else { return };
        let calls = || request.commands().skip(1);
        let is_read =
            |key: &&[u8]| calls().next().is_none() || calls().any(|it| it.word(1) == *key);
        let mut names = Vec::from_iter(script.words_from(3).take(script.count(2)).filter(is_read));
        for call in calls() {
            accesses(call, request.at, |key, access| {
                names.extend((weight(access) == 0).then_some(key))
            });
        }
        names.retain(|name| *name != &self.keys[id].name[..]);
        let is_held = |name: &&[u8]| {
            let other = self.key_ids.get(&fingerprint((script.database, *name)));
            other.is_some_and(|other| {
                self.keys[*other].slots.iter().any(|it| !it.holders.is_empty())
            })
        };
        let has_held_neighbour = names.iter().any(is_held);
        let key = &mut self.keys[id];
        key.has_held_neighbour |= has_held_neighbour;
        for name in names.into_iter().map(|name| text(&name[..name.len().min(MAX_KEY)])) {
            if key.other_keys.len() < MAX_OTHER_KEYS && !key.other_keys.contains(&name) {
                key.other_keys.push(name);
            }
        }
    }
}

/// Whether a holder has denied several attempts, and for longer than any TTL of its own.
fn blocked_for_long(copy: &super::state::NodeLease) -> bool {
    copy.blocked.as_ref().is_some_and(|blocked| {
        blocked.count > 2 && (copy.ttl >= NEVER || blocked.last.at > copy.last_write.at + copy.ttl)
    })
}
