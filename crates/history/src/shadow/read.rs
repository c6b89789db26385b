//! Clients that ask whether they still hold the lock. `HEXISTS` names the token. `GET` does not, so the
//! connection stands for it, and all that follows from it is inferred.

use super::signs::Sign;
use super::slot::{KeyView, Source};
use super::state::{Certainty, HolderCommand, Lease, LeaseId, NodeLease, TOLERANCE};
use crate::NEVER;
use crate::cause::Cause;
use crate::classify::roles::Role;
use crate::client::Client;
use crate::reply::Reply;
use crate::verb::Verb;

/// The write follows its read within this time.
pub(super) const WRITE_WITHIN: i64 = 100_000;

impl KeyView<'_> {
    /// Whether a `DEL` or `PEXPIRE` of a held key closely follows a `GET`, so that its client has probably compared the
    /// token itself. If so, this is noted as a habit of the key's clients. The `GET` may have come on any connection,
    /// since a pool may use two. Only a unique token with a TTL is worth comparing.
    pub(super) fn follows_read(&mut self) -> bool {
        let read = self.slot().last_read.take().filter(|(at, _)| self.mark.at - at < WRITE_WITHIN);
        let Some(id) = read.and(self.slot().holders.first().copied()) else { return false };
        if !self.leases.all[id].has_unique_token() || self.copy(id).ttl >= NEVER {
            return false;
        }
        self.key.habits.is_read_first = true;
        self.key.signs.reads_without_write = self.key.signs.reads_without_write.saturating_sub(1);
        self.note_sign(Sign::ReadBeforeWrite);
        true
    }

    /// Corrects the count of cache-like reads when the key is deleted. A `GET` just before may have compared the token,
    /// so it no longer counts. `GETDEL` fetches data, so it does.
    pub(super) fn note_read_before_deletion(&mut self) {
        let was_read =
            self.slot().last_read.is_some_and(|(at, _)| self.mark.at - at < WRITE_WITHIN);
        let cache_reads = &mut self.key.signs.cache_reads;
        if self.mark.verbs[0] == Some(Verb::GetDel) {
            *cache_reads = cache_reads.saturating_add(1);
        } else if was_read {
            *cache_reads = cache_reads.saturating_sub(1);
        }
    }

    /// Notes the habit of reading first, if this connection has sent `GET` just before a command with its token. A
    /// `GET` after an expiry is then likely to be the holder's check.
    pub(super) fn note_own_read(&mut self, client: Client) {
        let read = self.slot().last_read.take();
        self.key.habits.is_read_first |=
            read.is_some_and(|(at, reader)| reader == client && self.mark.at - at < WRITE_WITHIN);
    }

    /// Applies a command that asks whether the key has this token, such as `HEXISTS`. If the token's lease is
    /// unreleased and its key is gone, the holder has thereby learned of its loss, and may never send a release. The
    /// reply tells that if it is known, and otherwise our model of the key does.
    pub(super) fn query_token(&mut self, token: &[u8], source: Source<'_>) {
        let mark = self.mark;
        let Some(id) = self.lease_of_token(token) else { return };
        self.follow_from_other_node(id, true);
        let lease = &self.leases.all[id];
        let is_open = |copy: &&NodeLease| copy.was_granted() && !lease.is_released();
        let Some(copy) = lease.at(mark.node).filter(is_open) else { return };
        let is_lost = match source.has_effect {
            Some(has_token) => {
                let ran_after_grant = copy.first.at <= mark.at - self.leeway;
                !has_token && ran_after_grant && !copy.is_shortened
            }
            None => !copy.is_stored() && self.is_surely_lost(copy),
        };
        if lease.has_unique_token() && (is_lost || copy.ttl < NEVER) {
            self.note_sign(if is_lost { Sign::AskedForLostToken } else { Sign::AskedForToken });
        }
        if is_lost {
            // The token proves whose query it is, and the reply or a sure loss proves the answer.
            self.fail(
                id,
                HolderCommand { is_proved: true, ..self.inferred_failure(Role::Query, mark) },
            );
        }
    }

    /// Applies a `GET` of the key. A holder that compares its token itself sends nothing but this read if it comes too
    /// late. So if the reader's connection belongs to a lease that has lost its key, we record a failure of that lease.
    pub(super) fn read(&mut self, client: Client, reply: Option<&Reply>) {
        self.count_read(client);
        match reply {
            Some(Reply::Nil) => self.remove_vanished(|_| true),
            Some(Reply::Value(value)) => {
                self.remove_vanished(|lease| {
                    memchr::memmem::find(value, lease.token.reveal()).is_none()
                });
            }
            Some(_) | None => {}
        }
        let Some((id, lease, copy)) = self.lease_of_reader(client) else {
            return self.read_on_other_connection(client);
        };
        if copy.is_stored() {
            // If holders compare the value themselves, only the reply would show whether this one has found its token.
            let habits = &self.key.habits;
            let is_compared = habits.is_watched || (habits.is_read_first && !habits.checks_token);
            self.copy(id).unknown_outcomes += u32::from(is_compared && reply.is_none());
            return self.read_on_other_connection(client);
        }
        if self.has_just_denied(copy, client) {
            // The client wants to know who has denied it. It is no holder that finds its lease gone.
            return;
        }
        let may_be_check =
            lease.has_unique_token() || self.is_release_of_counter(lease, copy, client);
        if may_be_check && !lease.is_released() && self.is_surely_lost(copy) {
            self.fail(id, self.inferred_failure(Role::Query, self.mark));
            self.copy(id).problems_mut().is_read_on_other_connection = false;
        } else {
            self.read_on_other_connection(client);
        }
    }

    /// Counts a `GET`, since keys that are mostly read are caches and no locks. A read just after a denial is not
    /// counted as a cache's, because a denied client may ask who has the lock.
    fn count_read(&mut self, client: Client) {
        self.slot().last_read = Some((self.mark.at, client));
        if !self.follows_denial(None) {
            self.key.signs.cache_reads = self.key.signs.cache_reads.saturating_add(1);
        }
        self.key.signs.reads = self.key.signs.reads.saturating_add(1);
        self.key.signs.reads_without_write = self.key.signs.reads_without_write.saturating_add(1);
    }

    /// The lease that a `GET` on this connection most likely belongs to. That is the key's last lease or the one before
    /// it, if it has used the connection. If that lease is over, a former holder on the connection is preferred.
    fn lease_of_reader(&self, client: Client) -> Option<(LeaseId, &Lease, &NodeLease)> {
        let last = self.key.slots[self.slot].last;
        let before = last.and_then(|id| self.leases.all.get(id)?.predecessor);
        let of_client = |id: LeaseId| {
            let lease = self.leases.all.get(id)?;
            let copy = lease.at(self.mark.node)?;
            copy.has_used(client).then_some((id, lease, copy))
        };
        let former =
            || self.former_holder(|_, copy| copy.is_likely_sender(client)).and_then(of_client);
        let recent = last.into_iter().chain(before).find_map(of_client);
        recent
            .filter(|(_, _, copy)| copy.is_stored() || copy.is_former_holder())
            .or_else(former)
            .or(recent)
    }

    /// Whether a `GET` begins the late release of a lock that is a counter, as in Dramatiq. Its holder stores `1`, and
    /// reads it under `WATCH` in order to count down, whereas a new attempt would begin with `SET NX`. The value
    /// identifies nobody, so the lease must have expired and another client must have got the lock.
    fn is_release_of_counter(&self, lease: &Lease, copy: &NodeLease, client: Client) -> bool {
        let is_counter = self.key.habits.is_watched
            && self.key.slots[self.slot].checked_at > 0
            && lease.token.reveal() == b"1";
        let was_taken_after_expiry = copy.has_expired() && lease.successor.is_some();
        is_counter && was_taken_after_expiry && copy.is_likely_sender(client)
    }

    /// Whether this lease has denied the latest attempt, which this client has just made with another token.
    /// celery-singleton reads the key after each denial, and the holder may have released in between.
    fn has_just_denied(&self, copy: &NodeLease, client: Client) -> bool {
        let last_attempt = self.key.slots[self.slot].last_attempt;
        self.follows_denial(Some(client))
            && copy.blocked.as_ref().is_some_and(|blocked| {
                blocked.own == 0 && last_attempt.is_some_and(|last| last.at == blocked.last.at)
            })
    }

    /// Charges a `GET` that its connection does not explain to a former holder, since with a pool a holder's check may
    /// come on any connection. Unless the reader's machine supports this weak guess, it is marked for the judge, who
    /// then accepts it only if reads without a release are rare. The guess is not made if the key's clients release
    /// with a token.
    fn read_on_other_connection(&mut self, client: Client) {
        let now = self.mark.at;
        let former = self.former_holder(|lease, copy| {
            let has_recently_expired = !copy.has_problems() && copy.may_come_back(now);
            lease.has_unique_token() && has_recently_expired && self.is_surely_lost(copy)
        });
        if let Some(id) = former.filter(|_| !self.key.habits.checks_token) {
            self.fail(id, self.inferred_failure(Role::Query, self.mark));
            // The former holder's machine tells as much as its connection, if the current holder is on another.
            let is_own = self.copy(id).first_client.shares_host(client)
                && self.holders().any(|holder| !holder.first_client.shares_host(client))
                && !self.follows_denial(None);
            self.copy(id).problems_mut().is_read_on_other_connection = !is_own;
        }
    }

    /// Whether a lease has had its key and then lost it against its holder's will. A `GET`, or a query without a reply,
    /// shows a failure only under this condition, because a client may also read after its own release, or after a
    /// denial.
    fn is_surely_lost(&self, copy: &NodeLease) -> bool {
        let habits = &self.key.habits;
        let is_taken_away = match &copy.problems().loss {
            // A `DEL` from another connection may be the holder's release, unless holders release in another way.
            Some(loss) if loss.cause == Cause::DeletedByThirdParty => {
                let is_only_unchecked_deletion =
                    habits.is_read_before_release && habits.deletions == 1;
                !loss.is_own && (habits.checks_token || is_only_unchecked_deletion)
            }
            Some(loss) => !loss.is_exchange && !loss.is_own_flush(),
            None if copy.is_trimmed => true,
            None => self.mark.at > copy.expires + TOLERANCE && !copy.is_shortened,
        };
        is_taken_away && !self.may_be_denied_reader(copy) && copy.problems().gap.is_none()
    }

    /// Whether the client that reads may never have had the lock. Its grant was retracted, or it is a guess that no
    /// renewal or `WATCH` supports, while the log also fits a waiter: the client has tried again, others seemed to be
    /// denied too, or less than a TTL has passed.
    fn may_be_denied_reader(&self, copy: &NodeLease) -> bool {
        let is_unconfirmed = copy.certainty == Certainty::Guessed
            && !self.key.habits.is_watched
            && copy.renewals.count == 0;
        let fits_waiter =
            copy.has_retried || copy.has_inferred_denial || self.mark.at - copy.first.at < copy.ttl;
        copy.is_retracted || (is_unconfirmed && fits_waiter)
    }
}
