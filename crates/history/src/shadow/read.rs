//! Clients that ask whether they still hold the lock. `HEXISTS` names the token. `GET` does not, so the
//! connection stands for it, and all that follows from it is inferred.

use super::signs::Sign;
use super::slot::{Place, Source};
use super::state::{Attempt, LeaseId, NodeLease, TOLERANCE, Trust};
use crate::NEVER;
use crate::cause::Cause;
use crate::classify::roles::Role;
use crate::client::Client;
use crate::reply::Reply;
use crate::verb::Verb;

/// The write follows its read within this time.
pub(super) const WRITE_WITHIN: i64 = 100_000;

impl Place<'_> {
    /// Notes and returns whether a write to a held key follows a read. A pool may use two connections.
    pub(super) fn follows_read(&mut self) -> bool {
        let read = self.slot().last_read.take().filter(|(at, _)| self.mark.at - at < WRITE_WITHIN);
        let Some(id) = read.and(self.slot().holders.first().copied()) else { return false };
        if !self.leases.all[id].has_unique_token() || self.copy(id).ttl >= NEVER {
            return false;
        }
        self.key.clients.is_read_first = true;
        self.key.signs.idle_reads = self.key.signs.idle_reads.saturating_sub(1);
        self.note(Sign::ReadBeforeWrite);
        true
    }

    /// A read before a deletion may compare the token, but `GETDEL` fetches data.
    pub(super) fn note_read_before_deletion(&mut self) {
        let was_read =
            self.slot().last_read.is_some_and(|(at, _)| self.mark.at - at < WRITE_WITHIN);
        let lookups = &mut self.key.signs.lookups;
        if self.mark.verbs[0] == Some(Verb::GetDel) {
            *lookups = lookups.saturating_add(1);
        } else if was_read {
            *lookups = lookups.saturating_sub(1);
        }
    }

    /// Notes whether the holder has read the key before a command with its token.
    pub(super) fn note_own_read(&mut self, client: Client) {
        let read = self.slot().last_read.take();
        self.key.clients.is_read_first |=
            read.is_some_and(|(at, reader)| reader == client && self.mark.at - at < WRITE_WITHIN);
    }

    pub(super) fn ask(&mut self, token: &[u8], source: Source<'_>) {
        let mark = self.mark;
        let Some(id) = self.current(token) else { return };
        self.follow(id, true);
        let lease = &self.leases.all[id];
        let is_open =
            |copy: &&NodeLease| copy.was_stored && !copy.is_doubted && !lease.is_released();
        let Some(copy) = lease.at(mark.node).filter(is_open) else { return };
        let is_lost = source.has_effect.map_or_else(
            || !copy.is_stored() && self.is_taken_away(copy),
            |has_token| !has_token && copy.first.at <= mark.at - self.leeway && !copy.is_shortened,
        );
        if lease.has_unique_token() && (is_lost || copy.ttl < NEVER) {
            self.note(if is_lost { Sign::AskedForLostToken } else { Sign::AskedForToken });
        }
        if is_lost {
            // The token proves whose question it is, and the TTL the answer.
            self.fail(id, Attempt { is_proved: true, ..self.inferred(Role::Query, mark) });
        }
    }

    /// If the lease of this connection is gone, its client learns that now.
    pub(super) fn read(&mut self, client: Client, reply: Option<&Reply>) {
        let mark = self.mark;
        self.slot().last_read = Some((mark.at, client));
        // A client that was denied may ask who has the lock.
        if !self.follows_denial(None) {
            self.key.signs.lookups = self.key.signs.lookups.saturating_add(1);
        }
        self.key.signs.reads = self.key.signs.reads.saturating_add(1);
        self.key.signs.idle_reads = self.key.signs.idle_reads.saturating_add(1);
        match reply {
            Some(Reply::Nil) => self.vanish(|_| true),
            Some(Reply::Value(value)) => {
                self.vanish(|lease| memchr::memmem::find(value, lease.token.reveal()).is_none());
            }
            Some(_) | None => {}
        }
        let last = self.slot().last;
        let before = last.and_then(|id| self.leases.all.get(id)?.predecessor);
        let of_client = |id: LeaseId| {
            let lease = self.leases.all.get(id)?;
            let copy = lease.at(mark.node)?;
            copy.clients.contains(&client).then_some((id, lease, copy))
        };
        let former = || self.former_holder(|_, copy| copy.is_at(client)).and_then(of_client);
        let own = last.into_iter().chain(before).filter_map(of_client).next();
        let Some((id, lease, copy)) =
            own.filter(|own| own.2.is_stored() || own.2.is_former_holder()).or_else(former).or(own)
        else {
            return self.read_elsewhere(client);
        };
        let is_compared = self.key.clients.is_read_first && !self.key.clients.checks_token
            || self.key.clients.is_watched;
        // The holder of a counter reads it under `WATCH` in order to release. A new try would begin with `NX`.
        let counts_down = self.key.clients.is_watched
            && copy.is_at(client)
            && copy.has_expired()
            && lease.successor.is_some()
            && self.key.slots[self.slot].checked_at > 0
            && lease.token.reveal() == b"1";
        if !copy.is_stored() && self.has_just_denied(copy, client) {
            // The client wants to know who has denied it. It is no holder that finds its lease gone.
            return;
        }
        if copy.is_stored() {
            self.copy(id).unknown_outcomes += u32::from(is_compared && reply.is_none());
            self.read_elsewhere(client);
        } else if (lease.has_unique_token() || counts_down)
            && !lease.is_released()
            && self.is_taken_away(copy)
        {
            self.fail(id, self.inferred(Role::Query, mark));
            self.copy(id).problems_mut().is_read_elsewhere = false;
        } else {
            self.read_elsewhere(client);
        }
    }

    /// Whether this lease has denied the latest attempt, which this client has just made with another token.
    fn has_just_denied(&self, copy: &NodeLease, client: Client) -> bool {
        let last_try = self.key.slots[self.slot].last_try;
        self.follows_denial(Some(client))
            && copy.blocked.as_ref().is_some_and(|blocked| {
                blocked.own == 0 && last_try.is_some_and(|last| last.at == blocked.last.at)
            })
    }

    /// With a pool, the question of an expired lease comes from any connection. The judge counts them.
    fn read_elsewhere(&mut self, client: Client) {
        let now = self.mark.at;
        let former = self.former_holder(|lease, copy| {
            lease.has_unique_token()
                && !copy.has_problems()
                && copy.may_come_back(now)
                && self.is_taken_away(copy)
        });
        if let Some(id) = former.filter(|_| !self.key.clients.checks_token) {
            self.fail(id, self.inferred(Role::Query, self.mark));
            // Its machine tells as much as its connection, if the holder is on another.
            let is_own = self.copy(id).clients[0].shares_host(client)
                && self.holders().any(|holder| !holder.clients[0].shares_host(client))
                && !self.follows_denial(None);
            self.copy(id).problems_mut().is_read_elsewhere = !is_own;
        }
    }

    fn is_taken_away(&self, copy: &NodeLease) -> bool {
        let may_be_denied = copy.is_doubted
            || copy.trust == Trust::Guessed
                && !self.key.clients.is_watched
                && copy.renewals.count == 0
                && (copy.has_retried || copy.has_denied || self.mark.at - copy.first.at < copy.ttl);
        let is_gone = match &copy.problems().loss {
            Some(loss) if loss.cause == Cause::DeletedByThirdParty => {
                let is_unusual =
                    self.key.clients.is_read_before_release && self.key.clients.deletions == 1;
                !loss.is_own && (self.key.clients.checks_token || is_unusual)
            }
            Some(loss) => !(loss.is_exchange || loss.cause == Cause::Flushed && loss.is_own),
            None => self.mark.at > copy.expires + TOLERANCE && !copy.is_shortened,
        };
        is_gone && !may_be_denied && copy.problems().gap.is_none()
    }
}
