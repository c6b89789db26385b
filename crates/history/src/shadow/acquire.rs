//! Attempts to acquire a lock: which lease they begin, and whether they succeed.

use super::signs::Sign;
use super::slot::{Place, Source};
use super::state::{Attempt, CLEAN_UP_WITHIN, LeaseId, TOLERANCE, Trust, Try, Waiter};
use crate::classify::roles::PLAIN;
use crate::classify::{Claim, Form, Outcome};
use crate::client::Client;
use crate::{NEVER, fingerprint};

/// An attempt belongs to a lease that other nodes have seen end at most this long ago.
const MAX_DELAY: i64 = 1_000_000;
/// A client that has not tried for this long, or for a TTL, has stopped waiting.
const MAX_RETRY_DELAY: i64 = 5_000_000;
/// A client that finds nothing to renew acquires within this time.
const ACQUIRE_WITHIN: i64 = 100_000;
/// Libraries renew less often than this.
const RENEWALS_PER_TTL: i64 = 5;
const MAX_WAITERS: usize = 32;

impl Place<'_> {
    /// Returns whether it is granted.
    pub(super) fn acquire(&mut self, claim: Claim<'_>, source: Source<'_>) -> bool {
        let mark = self.mark;
        self.reconsider(claim, source);
        let slot = self.slot();
        let is_free = slot.holders.is_empty() && slot.trust == Trust::Proved;
        let granted = self.grant(claim);
        let id = self.lease_of_attempt(claim, granted.is_some(), source);
        self.leases.all[id].acquired_by.get_or_insert(source.script);
        self.leases.all[id].nodes_tried |= 1 << mark.node;
        let copy = self.copy(id);
        let is_first = !copy.has_attempt && !copy.was_stored;
        if is_first {
            copy.is_unchecked = claim.form == Form::Unchecked;
            copy.has_attempt = true;
            copy.clients = [source.client; 2];
            copy.ttl = claim.ttl.unwrap_or(NEVER);
            self.count_tries(id, granted.is_some());
        } else if copy.is_stored() && granted.is_some() {
            self.note_reentry(id, source);
        }
        if self.slot().tries > 0 && !self.leases.all[id].reuses_token() {
            self.key.signs.note_new_token(self.leases.all[id].token.reveal());
        }
        self.note_retry(source.client);
        self.note_rivalry(source.client);
        match granted {
            Some(trust) => self.store(id, claim, trust, mark),
            None => self.deny(id, claim, source, is_free),
        }
        if is_first {
            self.note_wait(id, claim, source.client, granted.is_some());
        }
        let slot = self.slot();
        slot.tries = slot.tries.saturating_add(1);
        slot.last_try = Some(Try {
            lease: id,
            client: source.client,
            at: mark.at,
            is_denied: granted.is_none(),
            lacks_ttl: claim.ttl == Some(NEVER),
        });
        granted.is_some()
    }

    /// The script that has acquired the lock has succeeded again. That is no renewal if most of the TTL is left.
    pub(super) fn note_reentry(&mut self, id: LeaseId, source: Source<'_>) {
        let now = self.mark.at;
        let copy = self.copy(id);
        copy.is_reentered |=
            source.script != PLAIN && now - copy.first.at < copy.ttl / RENEWALS_PER_TTL;
    }

    /// Notes whether the last attempt came from another connection.
    fn note_rivalry(&mut self, client: Client) {
        self.key.signs.has_rivals |= self.slot().last_try.is_some_and(|last| last.client != client);
    }

    /// Carries on what the try before, with the same token, has left.
    fn count_tries(&mut self, id: LeaseId, is_granted: bool) {
        let mark = self.mark;
        let lease = &self.leases.all[id];
        let earlier = lease
            .earlier
            .filter(|_| lease.has_unique_token())
            .and_then(|id| self.leases.all.get(id));
        let Some((earlier, copy)) =
            earlier.and_then(|earlier| Some((earlier, earlier.at(mark.node)?)))
        else {
            return;
        };
        let was_held = copy.renewals_sent > 0
            || copy.release.is_some_and(|release| {
                release.has_succeeded
                    && copy.open_tries == 0
                    && release.mark.at - copy.first.at > CLEAN_UP_WITHIN
            });
        let is_open = copy.has_attempt && copy.release.is_none();
        let open_tries = if was_held { 0 } else { copy.open_tries.saturating_add(is_open.into()) };
        let client = if is_open { copy.clients[0] } else { copy.open_try_client };
        let was_denied = earlier.stored().count() < self.quorum
            && mark.at - copy.first.at <= self.patience(copy.ttl);
        let denials = match earlier.denials {
            _ if !was_denied => (0, 0),
            (0, _) => (1, copy.first.at),
            (count, since) => (count.saturating_add(1), since),
        };
        self.key.signs.has_had_waiter |= is_granted && denials.0 > 1;
        self.key.clients.skips_clean_up |= open_tries > 1;
        let is_polling = denials.0 > 1 && (mark.at - denials.1) / i64::from(denials.0) <= MAX_DELAY;
        if is_polling {
            self.note(Sign::Polled(id));
        }
        self.leases.all[id].denials = denials;
        let copy = self.copy(id);
        copy.open_tries = open_tries;
        copy.open_try_client = client;
    }

    /// A client that has not tried for this long has stopped waiting.
    fn patience(&self, ttl: i64) -> i64 {
        if ttl < NEVER { ttl.max(MAX_RETRY_DELAY) } else { MAX_RETRY_DELAY }
    }

    /// Whether a write that needs a free key succeeds, and how sure that is.
    pub(super) fn grant(&mut self, claim: Claim<'_>) -> Option<Trust> {
        let now = self.mark.at;
        let holder = self.slot().holders.first().copied();
        match (claim.outcome, holder) {
            (Outcome::Done, _) => return Some(Trust::Proved),
            (Outcome::Refused, Some(_)) | (Outcome::Rejected, _) => {}
            (Outcome::Refused, None) => self.slot().trust = Trust::Guessed,
            (Outcome::Unknown, Some(holder)) => {
                let holder = self.copy(holder);
                holder.has_denied = true;
                if holder.expires - now < TOLERANCE {
                    self.slot().trust = Trust::Guessed;
                }
            }
            (Outcome::Unknown, None) if now < self.slot().occupied_until() => {}
            (Outcome::Unknown, None) => {
                return Some(self.trust_in_free_key(claim.ttl.unwrap_or(NEVER)));
            }
        }
        None
    }

    fn trust_in_free_key(&self, ttl: i64) -> Trust {
        let (slot, now) = (&self.key.slots[self.slot], self.mark.at);
        let last = || self.leases.all.get(slot.last?)?.at(slot.node);
        if (now - slot.expired_at.max(slot.occupied_until())).abs() < TOLERANCE && now != 0
            || self.is_held_elsewhere()
        {
            Trust::Guessed
        } else if slot.trust > Trust::Guessed {
            slot.trust
        } else if self.node.covers(now, ttl)
            && !last().is_some_and(|it| it.has_denied && it.release.is_none())
        {
            // Unless an attempt that seemed to be denied has the lock.
            Trust::Likely
        } else {
            Trust::Guessed
        }
    }

    /// Many clients use a token for all attempts of one call, and some for all their leases.
    fn lease_of_attempt(
        &mut self,
        claim: Claim<'_>,
        is_granted: bool,
        source: Source<'_>,
    ) -> LeaseId {
        let Some(id) = self.current(claim.token) else {
            return self.new_lease(claim.token);
        };
        if self.leases.tokens_are_fresh {
            let copy = self.copy(id);
            copy.is_acquired_late |= is_granted && copy.release.is_some();
            return id;
        }
        let lease = &self.leases.all[id];
        let Some(copy) = lease.at(self.mark.node) else {
            let is_recent = lease.copies.iter().any(|it| {
                self.mark.at - it.release.map_or(it.first, |release| release.mark).at < MAX_DELAY
            });
            // On another primary, the same short value is that of another client.
            let is_same = lease.has_unique_token() || !self.is_one_of_several();
            return if is_same && (lease.is_open() || is_recent) {
                id
            } else {
                self.new_lease(claim.token)
            };
        };
        if copy.is_stored() && !is_granted {
            // Another client with the same value, such as `1`. The token still stands for the holder.
            return self.new_lease(b"");
        }
        let is_repair = self.quorum > 1 && lease.is_open() && copy.renewals_sent > 0;
        // Only a script can grant a key that is not free.
        if copy.is_stored() && copy.release.is_none() && source.script != PLAIN || is_repair {
            return id;
        }
        let is_late = !copy.has_attempt
            && !copy.was_stored
            && !lease.reuses_token()
            && copy.release.is_some_and(|it| !self.node.has_gap_after(it.mark));
        self.excuse_renewal(id);
        let id = if is_late { id } else { self.new_lease(claim.token) };
        self.copy(id).is_acquired_late = is_late && is_granted;
        id
    }

    /// "Renew, or else acquire" with a fixed token: the failed renewal belongs to this attempt, if clients
    /// have been seen to begin like that.
    fn excuse_renewal(&mut self, before: LeaseId) {
        let is_recent = |it: &mut Attempt| self.mark.at - it.mark.at < ACQUIRE_WITHIN;
        let copy = self.leases.all[before].at_mut(self.mark);
        let is_first_use = !copy.has_attempt && self.quorum == 1;
        let Some(problems) = copy.existing_problems() else { return };
        self.key.clients.renews_first |=
            is_first_use && problems.unexplained.take_if(is_recent).is_some();
        if let Some(late) = problems.late_renewal.take_if(is_recent)
            && !self.key.clients.renews_first
        {
            problems.late_renewal = Some(Attempt { is_proved: false, ..late });
        }
    }

    fn note_wait(&mut self, id: LeaseId, claim: Claim<'_>, client: Client, is_granted: bool) {
        let now = self.mark.at;
        if is_granted && self.slot().waiters.is_empty() {
            return;
        }
        let is_unique = claim.token.len() >= crate::classify::MIN_UNIQUE_TOKEN;
        let token = is_unique.then(|| fingerprint(claim.token));
        let patience = self.patience(claim.ttl.unwrap_or(NEVER));
        let waiters = &mut self.slot().waiters;
        waiters.retain(|waiter| now - waiter.last <= patience);
        let index = waiters
            .iter()
            .position(|waiter| token.is_some() && waiter.token == token || waiter.client == client);
        let since = index.map(|index| waiters.swap_remove(index).since);
        if is_granted {
            let waited = &mut self.leases.all[id].waited;
            *waited = waited.or(since.map(|since| now - since));
        } else if waiters.len() < MAX_WAITERS {
            waiters.push(Waiter { client, token, since: since.unwrap_or(now), last: now });
        }
    }
}
