//! Who is stored in one key at one node, and how that changes.

use super::fields::FieldId;
use super::node::{Gap, Loss, Node, NodeEvent};
use super::read::WRITE_WITHIN;
use super::signs::Sign;
use super::state::{Key, KeyId, Lease, LeaseId, Leases, NodeLease, Slot, Trust};
use crate::NEVER;
use crate::cause::Cause;
use crate::classify::roles::ScriptId;
use crate::classify::script::find;
use crate::classify::{Claim, Form, KeyFacts, MIN_UNIQUE_TOKEN, TokenFacts};
use crate::client::Client;
use crate::names::{deadline, looks_random};
use crate::report::{Mark, SecondHolder};
use crate::request::number;

/// The expiry of further holders of a semaphore is not followed.
const MAX_HOLDERS: usize = 256;

/// One key at one node, at the time of a command.
pub(crate) struct Place<'a> {
    pub(crate) id: KeyId,
    pub(crate) key: &'a mut Key,
    /// The index in [`Key::slots`].
    pub(crate) slot: usize,
    pub(crate) leases: &'a mut Leases,
    pub(crate) node: &'a mut Node,
    pub(crate) quorum: usize,
    pub(crate) mark: Mark,
    /// See [`Request::leeway`](crate::Request::leeway).
    pub(crate) leeway: i64,
}

/// Where a command comes from, and what is known about it apart from its operation.
#[derive(Clone, Copy)]
pub(crate) struct Source<'a> {
    pub(crate) address: &'a [u8],
    pub(crate) client: Client,
    pub(crate) script: ScriptId,
    pub(crate) field: FieldId,
    /// The argument of the script that looks like a TTL.
    pub(crate) stated_ttl: Option<i64>,
    /// Whether it has found or changed its key, if a reply or the server tells.
    pub(crate) has_effect: Option<bool>,
    pub(crate) is_from_proxy: bool,
    /// Whether its connection has just made an attempt, on any key.
    pub(crate) follows_attempt: bool,
}

impl KeyFacts for Option<Place<'_>> {
    fn token(&self, token: &[u8]) -> Option<TokenFacts> {
        let place = self.as_ref()?;
        let lease = &place.leases.all[place.current(token)?];
        let copy = lease.at(place.mark.node);
        Some(TokenFacts {
            acquired_by: lease.acquired_by,
            is_token: lease.copies.iter().any(NodeLease::is_token),
            is_stored: copy.is_some_and(NodeLease::is_stored),
            is_open: copy.is_some_and(|it| {
                (it.was_stored || lease.is_open()) && it.release.is_none() && !it.has_failed()
            }),
            is_proved: copy.is_some_and(|it| it.trust == Trust::Proved),
            has_expired: copy.is_some_and(|copy| copy.has_expired() && !copy.is_doubted),
            has_just_expired: !lease.reuses_token()
                && copy.is_some_and(|copy| {
                    copy.has_expired() && place.mark.at - copy.expires < copy.ttl
                }),
            ttl: copy.map_or(0, |it| it.ttl),
        })
    }

    fn last_token(&self) -> Option<&[u8]> {
        let place = self.as_ref()?;
        Some(place.leases.all.get(place.key.slots[place.slot].last?)?.token.reveal())
    }

    fn token_in<'w>(&self, word: &'w [u8], may_hold: bool) -> Option<&'w [u8]> {
        let place = self.as_ref().filter(|_| word.len() > MIN_UNIQUE_TOKEN)?;
        let slot = &place.key.slots[place.slot];
        let mut recent = slot.last.iter().filter(|_| may_hold).chain(slot.former.iter().rev());
        recent.find_map(|id| {
            let lease = place.leases.all.get(*id)?;
            let token = find(word, lease.token.reveal())?;
            // A client whose encoding was wrong before has not lost its lock just now.
            let is_lost =
                !lease.is_superseded && lease.at(slot.node)?.problems().near_miss.is_none();
            (may_hold || is_lost).then_some(token)
        })
    }

    fn is_part_of_token(&self, word: &[u8]) -> bool {
        self.as_ref().is_some_and(|place| place.lease_containing(word).is_some())
    }

    fn was_checked(&self, value: &[u8]) -> bool {
        self.as_ref().is_some_and(|place| {
            let checked_at = place.key.slots[place.slot].checked_at;
            let is_recent = |at: i64| place.mark.at - at < WRITE_WITHIN;
            // A client that reads the value first may change a counter, or renew.
            let may_have_read_nothing = || {
                let is_token = looks_random(value) || deadline(value, place.mark.at).is_some();
                (is_token || (place.key.signs.is_chosen && number(value).is_none()))
                    && place.holders().all(|copy| is_recent(copy.first.at))
            };
            checked_at > 0
                && is_recent(checked_at)
                && (place.key.signs.reads == 0 || may_have_read_nothing())
        })
    }

    fn is_deadline(&self, value: &[u8]) -> bool {
        let is_time =
            |value| self.as_ref().is_some_and(|place| deadline(value, place.mark.at).is_some());
        is_time(value) && self.last_token().is_some_and(is_time)
    }

    fn has_release_script(&self) -> bool {
        self.as_ref().is_some_and(|place| place.key.clients.has_release_script)
    }

    fn is_known(&self) -> bool {
        self.as_ref().is_some_and(|place| place.holders().any(NodeLease::is_proved))
    }
}

impl Place<'_> {
    pub(super) fn slot(&mut self) -> &mut Slot {
        &mut self.key.slots[self.slot]
    }

    pub(super) fn copy(&mut self, id: LeaseId) -> &mut NodeLease {
        self.leases.all[id].at_mut(self.mark)
    }

    pub(super) fn holders(&self) -> impl Iterator<Item = &NodeLease> {
        self.key.slots[self.slot]
            .holders
            .iter()
            .filter_map(|id| self.leases.all[*id].at(self.mark.node))
    }

    /// The lease that a command with this token belongs to. A node may be behind the others.
    pub(super) fn current(&self, token: &[u8]) -> Option<LeaseId> {
        // Most commands are the holder's, and that is faster to find.
        if let Some(&id) = self.key.slots[self.slot].holders.first()
            && let holder = &self.leases.all[id]
            && !holder.is_superseded
            && holder.token.reveal() == token
        {
            return Some(id);
        }
        let id = self.leases.latest(self.id, token)?;
        let lease = &self.leases.all[id];
        if !lease.reuses_token() || lease.at(self.mark.node).is_some() {
            return Some(id);
        }
        let mut holders = self.key.slots[self.slot].holders.iter().copied();
        Some(holders.find(|it| self.leases.all[*it].token == lease.token).unwrap_or(id))
    }

    pub(super) fn new_lease(&mut self, token: &[u8]) -> LeaseId {
        self.key.leases += 1;
        self.leases.insert(self.id, token)
    }

    /// Applies what has happened since the last command on the key.
    pub(crate) fn catch_up(&mut self) {
        let count = self.node.event_count;
        let known = std::mem::replace(&mut self.slot().known_events, count);
        if known < count {
            let (events, is_incomplete) = self.node.events_after(known);
            let events = Vec::from_iter(events.cloned());
            if is_incomplete {
                self.gap(Gap { mark: self.mark, may_be_restart: false });
            }
            for event in &events {
                match event {
                    NodeEvent::Gap(gap) => {
                        self.expire(gap.mark.at);
                        self.gap(*gap);
                    }
                    NodeEvent::Emptied { database, loss }
                        if database.is_none_or(|it| it == self.key.database) =>
                    {
                        self.expire(loss.mark.at);
                        self.empty(loss);
                    }
                    NodeEvent::Emptied { .. } => {}
                }
            }
        }
        self.expire(self.mark.at);
    }

    pub(super) fn gap(&mut self, gap: Gap) {
        self.slot().trust = Trust::Guessed;
        self.slot().occupant.iter_mut().for_each(|occupant| occupant.denials = 0);
        for id in self.slot().holders.clone() {
            let known = &mut self.copy(id).problems_mut().gap;
            *known = known.filter(|it| it.may_be_restart).or(Some(gap));
        }
    }

    fn expire(&mut self, now: i64) {
        let mut expired = None;
        let Slot { holders, trust, expired_at, .. } = &mut self.key.slots[self.slot];
        holders.retain(|id| {
            let copy = self.leases.all[*id].at_mut(self.mark);
            if now <= copy.expires {
                return true;
            }
            copy.gone_at = Some(copy.expires);
            *trust =
                if copy.problems().gap.is_some() { Trust::Guessed } else { copy.trust.min(*trust) };
            if copy.has_denied {
                // If the key was evicted, an attempt that seemed to be denied has it.
                *trust = Trust::Likely.min(*trust);
            }
            expired = Some(*id);
            *expired_at = copy.expires;
            false
        });
        expired.into_iter().for_each(|id| self.add_former_holder(id));
    }

    /// The key is gone.
    pub(crate) fn empty(&mut self, loss: &Loss) {
        for id in std::mem::take(&mut self.slot().holders) {
            let copy = self.copy(id);
            copy.gone_at = Some(loss.mark.at);
            copy.problems_mut().loss = Some(Loss {
                is_own: loss.is_own || copy.clients.contains(&loss.client),
                ..loss.clone()
            });
            if loss.cause != Cause::DeletedByThirdParty && !loss.is_exchange {
                self.add_former_holder(id);
            }
        }
        self.slot().trust = Trust::Proved;
        self.vacate();
    }

    /// The node does not store this lease any more.
    pub(super) fn remove(&mut self, id: LeaseId, trust: Trust) {
        let now = self.mark.at;
        if self.copy(id).is_stored() {
            self.copy(id).gone_at = Some(now);
            self.slot().holders.retain(|holder| *holder != id);
            self.slot().trust = trust;
        }
    }

    /// The attempt has probably been denied after all. If its client acts as a holder later, it was not.
    pub(super) fn doubt(&mut self, id: LeaseId) {
        self.remove(id, Trust::Guessed);
        self.copy(id).is_doubted = true;
        self.retract_majority(id);
    }

    /// If too few nodes have stored the lease after all, the holder is the one before it.
    pub(super) fn retract_majority(&mut self, id: LeaseId) {
        let lease = &self.leases.all[id];
        if self.key.holder == Some(id) && lease.stored().count() < self.quorum {
            self.key.holder = lease.predecessor;
            if let Some(before) = self.key.holder.and_then(|it| self.leases.all.get_mut(it)) {
                before.successor.take_if(|it| it.0 == id);
            }
        }
    }

    /// The node stores the token now, with the TTL of `claim` if it has one. It has done so `since`.
    pub(super) fn store(&mut self, id: LeaseId, claim: Claim<'_>, trust: Trust, since: Mark) {
        let mark = self.mark;
        self.key.note_ttl(claim.ttl);
        if trust == Trust::Proved {
            self.vacate();
        }
        let leeway = self.leeway;
        let copy = self.copy(id);
        let is_new = !copy.is_stored();
        match claim.ttl {
            Some(ttl) => {
                copy.set_ttl(mark, ttl);
                copy.expires -= if ttl < NEVER { leeway } else { 0 };
            }
            None if !copy.was_stored => {
                copy.set_ttl(since, if copy.has_attempt { copy.ttl } else { NEVER })
            }
            None => {}
        }
        copy.trust = trust;
        copy.was_stored = true;
        copy.is_doubted = false;
        copy.is_inherited &= trust < Trust::Proved;
        copy.is_shared |= claim.form == Form::Shared;
        copy.gone_at = None;
        if let Some(problems) = copy.existing_problems() {
            problems.loss = None;
            problems.gap.take_if(|_| trust == Trust::Proved);
            problems.failure.iter_mut().for_each(|failure| failure.is_repaired = true);
        }
        if is_new {
            if !copy.is_shared {
                self.displace(claim.form, since);
            } else if self.slot().holders.len() == MAX_HOLDERS {
                self.slot().holders.remove(0);
            }
            self.slot().holders.push(id);
            self.slot().last = Some(id);
            self.check_majority(id, since);
        }
        self.slot().trust = trust;
    }

    /// Another token has been stored, so those that were expected are not.
    fn displace(&mut self, form: Form, mark: Mark) {
        while let Some(&id) = self.slot().holders.first() {
            let cause = if form == Form::Unchecked { Cause::Overwritten } else { Cause::GoneEarly };
            self.key.signs.is_data |= form == Form::Unchecked;
            if form == Form::Exclusive || self.slot().checked_at > 0 {
                self.note(Sign::HolderReplaced);
            }
            let copy = self.copy(id);
            copy.problems_mut().loss = Some(Loss::new(cause, mark));
            if copy.trust < Trust::Proved && copy.renewals_sent == 0 {
                self.doubt(id);
            }
            self.remove(id, Trust::Guessed);
            self.add_former_holder(id);
        }
    }

    pub(super) fn check_majority(&mut self, id: LeaseId, mark: Mark) {
        let now = self.mark.at;
        let is_live = |copy: &&NodeLease| copy.is_stored() && now <= copy.expires;
        let lease = &mut self.leases.all[id];
        // The first that a node shows of its grant may be the release, when others have released already.
        let is_late = mark != self.mark || lease.acquired_by.is_none();
        let counts = |copy: &&NodeLease| is_live(copy) || is_late && copy.was_stored;
        if self.key.holder == Some(id) || lease.copies.iter().filter(counts).count() < self.quorum {
            return;
        }
        lease.had_majority = true;
        self.key.signs.grants = self.key.signs.grants.saturating_add(1);
        lease.predecessor = self.key.holder.replace(id);
        let before = lease.predecessor.map(|before| [id, before]);
        if let Some([lease, before]) =
            before.and_then(|both| self.leases.all.get_disjoint_mut(both))
            && !before.is_released()
            && (before.token != lease.token
                || !lease.has_unique_token()
                || is_elsewhere(before, lease))
            && !before.copies.iter().filter(is_live).any(|copy| copy.is_shared)
        {
            let second = SecondHolder { token: lease.token.clone(), mark };
            before.successor.get_or_insert_with(|| Box::new((id, second)));
        }
    }

    /// Another lease has got the lock while this one seemed to be released.
    pub(super) fn note_second_holder(&mut self, id: LeaseId, successor: LeaseId) {
        let Some(second) = self.as_second_holder(successor) else { return };
        self.leases.all[id].successor.get_or_insert_with(|| Box::new((successor, second)));
    }

    pub(super) fn as_second_holder(&self, id: LeaseId) -> Option<SecondHolder> {
        let lease = self.leases.all.get(id)?;
        let mark = lease.stored().map(|copy| copy.first).max_by_key(|mark| mark.at)?;
        Some(SecondHolder { token: lease.token.clone(), mark })
    }
}

/// Whether two leases were acquired from different machines.
fn is_elsewhere(one: &Lease, other: &Lease) -> bool {
    let client = |lease: &Lease| {
        lease.copies.iter().find(|copy| copy.has_attempt).map(|copy| copy.clients[0])
    };
    client(one).zip(client(other)).is_some_and(|(one, other)| !one.shares_host(other))
}

impl NodeLease {
    pub(super) fn set_ttl(&mut self, mark: Mark, ttl: i64) {
        self.is_shortened = self.was_stored
            && !self.is_shared
            && self.ttl < NEVER
            && ttl < self.ttl - self.ttl / 10;
        // Symfony stores its key for five minutes, and at once sets the TTL that was asked for.
        let completes_grant = self.has_attempt
            && self.last_write == self.first
            && ttl > 0
            && mark.at - self.first.at < (self.ttl / 100).min(ttl / 4);
        if self.was_stored && !completes_grant && (self.full_ttl + 1..NEVER).contains(&ttl) {
            self.growth.get_or_insert_default().note(ttl, mark.at);
        }
        self.last_write = mark;
        self.full_ttl =
            if self.full_ttl < NEVER && !completes_grant { self.full_ttl.max(ttl) } else { ttl };
        self.ttl = ttl;
        self.expires = (mark.at + ttl).min(NEVER);
    }
}
