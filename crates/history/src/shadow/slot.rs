//! Who is stored in one key at one node, and how that changes.

use super::fields::FieldId;
use super::node::{Gap, Loss, Node, NodeEvent};
use super::signs::Sign;
use super::state::{Certainty, Key, KeyId, Lease, LeaseId, Leases, NodeLease, Slot};
use crate::NEVER;
use crate::cause::Cause;
use crate::classify::roles::{PLAIN, ScriptId};
use crate::classify::{Claim, Form};
use crate::client::Client;
use crate::report::{Mark, SecondHolder};

/// If a semaphore gets more holders than this, we stop following the oldest.
const MAX_HOLDERS: usize = 256;

/// One key at one node at the time of a command, with all that the command may change.
pub(crate) struct KeyView<'a> {
    pub(crate) id: KeyId,
    pub(crate) key: &'a mut Key,
    /// The index in [`Key::slots`].
    pub(crate) slot: usize,
    pub(crate) leases: &'a mut Leases,
    pub(crate) node: &'a mut Node,
    pub(crate) quorum: usize,
    /// The number of Redlock's nodes, or 1.
    pub(crate) voters: usize,
    /// The line of the current command.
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
    /// Whether the command has found or changed its key, if a reply or the server tells.
    pub(crate) has_effect: Option<bool>,
    pub(crate) is_from_proxy: bool,
    /// Whether the latest attempt, on any key, has just come from the command's connection.
    pub(crate) follows_attempt: bool,
}

impl Source<'_> {
    /// Whether the command is a script that a proxy has recorded, so that we have its reply but not its calls.
    pub(super) fn is_script_from_proxy(self) -> bool {
        self.is_from_proxy && self.script != PLAIN
    }
}

impl KeyView<'_> {
    pub(super) fn slot(&mut self) -> &mut Slot {
        &mut self.key.slots[self.slot]
    }

    /// The lease's copy at this node. If the node has had no command of the lease, a copy begins with the current one.
    pub(super) fn copy(&mut self, id: LeaseId) -> &mut NodeLease {
        self.leases.all[id].at_mut(self.mark)
    }

    /// The copies that this node stores in the key. Only a key such as a semaphore has more than one.
    pub(super) fn holders(&self) -> impl Iterator<Item = &NodeLease> {
        self.key.slots[self.slot]
            .holders
            .iter()
            .filter_map(|id| self.leases.all[*id].at(self.mark.node))
    }

    /// The lease that a command with this token belongs to: usually the token's latest. But if a client reuses its
    /// token and this node has not seen the latest lease yet, the command belongs to the older lease that the node
    /// still stores.
    pub(super) fn lease_of_token(&self, token: &[u8]) -> Option<LeaseId> {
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

    /// Applies what has happened at the node since the last command on the key, in order: expiries, gaps in the log,
    /// and flushes. If the node has forgotten some of its events, that counts as a gap.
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
                        self.clear_key(loss);
                    }
                    NodeEvent::Emptied { .. } => {}
                }
            }
        }
        self.expire(self.mark.at);
    }

    /// Notes that commands on the key may be missing, so that nothing about its state is proved any more. A holder
    /// keeps an earlier gap that may have been a restart, because that would explain a missing key.
    pub(super) fn gap(&mut self, gap: Gap) {
        self.end_vacancy(gap.mark.at);
        self.slot().certainty = Certainty::Guessed;
        self.slot().occupant.iter_mut().for_each(|occupant| occupant.denials = 0);
        for id in self.slot().holders.clone() {
            let known = &mut self.copy(id).problems_mut().gap;
            *known = known.filter(|it| it.may_be_restart).or(Some(gap));
        }
    }

    /// Removes the holders whose TTL has ended by `now`. The key is then free only as surely as we knew its holder, and
    /// a gap in the log may hide a renewal. The last holder to expire is remembered, because its client may come back.
    fn expire(&mut self, now: i64) {
        let mut expired = None;
        let Slot { holders, certainty, expired_at, .. } = &mut self.key.slots[self.slot];
        holders.retain(|id| {
            let copy = self.leases.all[*id].at_mut(self.mark);
            if now <= copy.expires {
                return true;
            }
            copy.gone_at = Some(copy.expires);
            *certainty = if copy.problems().gap.is_some() {
                Certainty::Guessed
            } else {
                copy.certainty.min(*certainty)
            };
            if copy.has_inferred_denial {
                // If the key was evicted, an attempt that seemed to be denied has it.
                *certainty = Certainty::Likely.min(*certainty);
            }
            expired = Some(*id);
            *expired_at = copy.expires;
            false
        });
        expired.into_iter().for_each(|id| self.add_former_holder(id));
    }

    /// Removes the key with all its holders, who suffer this loss. They are remembered as former holders, except after
    /// a plain `DEL` or a hand-over, which usually is the holder's own release.
    pub(crate) fn clear_key(&mut self, loss: &Loss) {
        for id in std::mem::take(&mut self.slot().holders) {
            let copy = self.copy(id);
            copy.gone_at = Some(loss.mark.at);
            copy.problems_mut().loss =
                Some(Loss { is_own: loss.is_own || copy.has_used(loss.client), ..loss.clone() });
            if loss.cause != Cause::DeletedByThirdParty && !loss.is_exchange {
                self.add_former_holder(id);
            }
        }
        self.slot().certainty = Certainty::Proved;
        self.clear_occupant();
    }

    /// Records that the node no longer stores this lease. `certainty` says how sure it is that the key is then free.
    pub(super) fn remove(&mut self, id: LeaseId, certainty: Certainty) {
        let now = self.mark.at;
        if self.copy(id).is_stored() {
            self.copy(id).gone_at = Some(now);
            self.slot().holders.retain(|holder| *holder != id);
            self.slot().certainty = certainty;
        }
    }

    /// Takes back a grant that we had inferred, because the attempt has probably been denied after all. If its client
    /// acts as a holder later, the grant counts again.
    pub(super) fn retract_grant(&mut self, id: LeaseId) {
        self.remove(id, Certainty::Guessed);
        self.copy(id).is_retracted = true;
        self.retract_majority(id);
    }

    /// If too few nodes have stored this lease after all, makes its predecessor the key's last holder again, so that
    /// the two are not reported as overlapping.
    pub(super) fn retract_majority(&mut self, id: LeaseId) {
        let lease = &self.leases.all[id];
        if self.key.holder == Some(id) && lease.stored_copies().count() < self.quorum {
            self.key.holder = lease.predecessor;
            if let Some(before) = self.key.holder.and_then(|it| self.leases.all.get_mut(it)) {
                before.successor.take_if(|it| it.0 == id);
            }
        }
    }

    /// Records that the node stores the lease's token, after a grant or a command that has found it. If that is news,
    /// the lease becomes a holder as of the line `since`, which is earlier than the current one if its grant was
    /// overlooked. Unless the lease is shared, it displaces the other holders.
    pub(super) fn store(
        &mut self,
        id: LeaseId,
        claim: Claim<'_>,
        certainty: Certainty,
        since: Mark,
    ) {
        let mark = self.mark;
        self.key.note_ttl(claim.ttl);
        if certainty == Certainty::Proved {
            self.clear_occupant();
        }
        let leeway = self.leeway;
        let copy = self.leases.all[id].at_mut(mark);
        let is_new = !copy.is_stored();
        match claim.ttl {
            Some(ttl) => {
                copy.set_ttl(mark, ttl);
                copy.writer = copy.last_client;
                self.node.pauses.watch(copy.writer, mark.at);
                // A proxy sees only the reply, so the TTL may have begun this much earlier.
                copy.expires -= if ttl < NEVER { leeway } else { 0 };
            }
            None if !copy.was_stored => {
                copy.set_ttl(since, if copy.has_attempt { copy.ttl } else { NEVER })
            }
            None => {}
        }
        copy.note_stored(claim.form, certainty);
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
        self.slot().certainty = certainty;
    }

    /// Removes the holders that we expected in the key, because another token has been stored there. A write without a
    /// check has overwritten them. A write that needs a free key shows that they were gone already. A holder whose
    /// grant was never proved and who has not renewed was more likely denied in the first place.
    fn displace(&mut self, form: Form, mark: Mark) {
        while let Some(&id) = self.slot().holders.first() {
            let cause = if form == Form::Unchecked { Cause::Overwritten } else { Cause::GoneEarly };
            self.key.signs.is_data |= form == Form::Unchecked;
            if form == Form::Exclusive || self.slot().checked_at > 0 {
                self.note_sign(Sign::HolderReplaced);
            }
            let copy = self.copy(id);
            copy.problems_mut().loss = Some(Loss::new(cause, mark));
            if copy.certainty < Certainty::Proved && copy.renewals_sent == 0 {
                self.retract_grant(id);
            }
            self.remove(id, Certainty::Guessed);
            self.add_former_holder(id);
        }
    }

    /// Makes this lease the holder of the lock if a quorum of the nodes stores it as of the line `mark`. If it takes
    /// the lock from another client that has not released, this lease is recorded as its successor, which may mean two
    /// holders at once.
    pub(super) fn check_majority(&mut self, id: LeaseId, mark: Mark) {
        let now = self.mark.at;
        let lease = &mut self.leases.all[id];
        // A node may show its grant only by the release, after other nodes have released. Those nodes count too.
        let is_learned_late = mark != self.mark || lease.acquired_by.is_none();
        let counts = |copy: &&NodeLease| copy.is_live(now) || (is_learned_late && copy.was_stored);
        if self.key.holder == Some(id) || lease.copies.iter().filter(counts).count() < self.quorum {
            return;
        }
        // What has failed before the lease had a majority has not cost it one.
        lease.is_lost &= lease.had_majority || is_learned_late;
        lease.had_majority = true;
        self.key.served_at = self.key.served_at.max(mark.at);
        self.key.signs.grants = self.key.signs.grants.saturating_add(1);
        lease.predecessor = self.key.holder.replace(id);
        let both = lease.predecessor.map(|before| [id, before]);
        if let Some([lease, before]) = both.and_then(|both| self.leases.all.get_disjoint_mut(both))
            && takes_lock_from(lease, before, now)
        {
            let second = SecondHolder { token: lease.token.clone(), mark };
            before.successor.get_or_insert_with(|| Box::new((id, second)));
        }
        self.end_vacancy(mark.at);
    }

    /// Records afterwards that `successor` got the lock while the lease `id` was unreleased. That was missed at the
    /// time, because another client's release was taken for that of `id`.
    pub(super) fn note_second_holder(&mut self, id: LeaseId, successor: LeaseId) {
        let Some(second) = self.as_second_holder(successor) else { return };
        self.leases.all[id].successor.get_or_insert_with(|| Box::new((successor, second)));
    }

    /// A lease as the report names a second holder: by its token, and by its grant at the last node that has stored it.
    pub(super) fn as_second_holder(&self, id: LeaseId) -> Option<SecondHolder> {
        let lease = self.leases.all.get(id)?;
        let mark = lease.stored_copies().map(|copy| copy.first).max_by_key(|mark| mark.at)?;
        Some(SecondHolder { token: lease.token.clone(), mark })
    }
}

/// Whether a lease that has just won the lock takes it from another client that has not released it. The same unique
/// token from the same machine is that client acquiring again, and the live holders of a semaphore may share the lock.
fn takes_lock_from(lease: &Lease, before: &Lease, now: i64) -> bool {
    let is_same_client = || {
        before.token == lease.token
            && lease.has_unique_token()
            && !are_on_different_hosts(before, lease)
    };
    let is_shared = || before.copies.iter().any(|copy| copy.is_live(now) && copy.is_shared);
    !before.is_released() && !is_same_client() && !is_shared()
}

/// Whether two leases are known to have been acquired from different machines.
fn are_on_different_hosts(one: &Lease, other: &Lease) -> bool {
    let client = |lease: &Lease| {
        lease.copies.iter().find(|copy| copy.has_attempt).map(|copy| copy.first_client)
    };
    client(one).zip(client(other)).is_some_and(|(one, other)| !one.shares_host(other))
}

impl NodeLease {
    /// Whether the node stores the token at this time. A key is updated only when it is used, so the TTL must be
    /// checked too.
    fn is_live(&self, now: i64) -> bool {
        self.is_stored() && now <= self.expires
    }

    /// Marks the token as stored, which repairs any earlier loss or failure. Only a proof also ends the doubts that
    /// come from a gap in the log, or from a move between servers.
    fn note_stored(&mut self, form: Form, certainty: Certainty) {
        self.certainty = certainty;
        self.was_stored = true;
        self.is_retracted = false;
        self.is_inherited &= certainty < Certainty::Proved;
        self.is_shared |= form == Form::Shared;
        self.gone_at = None;
        if let Some(problems) = self.existing_problems() {
            problems.loss = None;
            problems.gap.take_if(|_| certainty == Certainty::Proved);
            problems.failure.iter_mut().for_each(|failure| failure.is_repaired = true);
        }
    }

    /// Applies the TTL that the command at `mark` has set. For the judge, we also note if it is clearly shorter than
    /// the last one, as when a release leaves the key for a minimum hold, or longer than all before it.
    pub(super) fn set_ttl(&mut self, mark: Mark, ttl: i64) {
        let had_own_ttl = self.was_stored && !self.is_shared && self.ttl < NEVER;
        self.is_shortened = had_own_ttl && ttl < self.ttl - self.ttl / 10;
        // Symfony stores its key for five minutes, and at once sets the TTL that was asked for.
        let is_second_write = self.has_attempt && self.last_write == self.first;
        let completes_grant =
            is_second_write && ttl > 0 && mark.at - self.first.at < (self.ttl / 100).min(ttl / 4);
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
