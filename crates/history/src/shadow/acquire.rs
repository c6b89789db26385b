//! Attempts to acquire a lock: which lease they begin, and whether they succeed.

use super::slot::{KeyView, Source};
use super::state::{
    CLEAN_UP_WITHIN, Certainty, HolderCommand, LastAttempt, Lease, LeaseId, NodeLease, TOLERANCE,
};
use crate::NEVER;
use crate::classify::roles::PLAIN;
use crate::classify::{Claim, Form, Outcome};
use crate::client::Client;

/// An attempt belongs to a lease that other nodes have seen end at most this long ago.
const MAX_DELAY: i64 = 1_000_000;
/// A client that has not tried for this long, or for a TTL if that is longer, has stopped waiting.
const MAX_RETRY_DELAY: i64 = 5_000_000;
/// A client that finds nothing to renew acquires within this time.
const ACQUIRE_WITHIN: i64 = 100_000;
/// Libraries renew fewer times than this within one TTL.
const RENEWALS_PER_TTL: i64 = 5;

impl KeyView<'_> {
    /// Applies an attempt to acquire the lock: decides whether it is granted, finds or begins its lease, and records
    /// the grant or the denial. Returns whether it is granted.
    pub(super) fn acquire(&mut self, claim: Claim<'_>, source: Source<'_>) -> bool {
        let mark = self.mark;
        self.correct_earlier_guesses(claim, source);
        let slot = self.slot();
        let was_free = slot.holders.is_empty() && slot.certainty == Certainty::Proved;
        let granted = self.infer_grant(claim);
        let id = self.lease_of_attempt(claim, granted.is_some(), source);
        self.leases.all[id].acquired_by.get_or_insert(source.script);
        self.leases.all[id].nodes_tried |= 1 << mark.node;
        let copy = self.copy(id);
        let is_first = !copy.has_attempt && !copy.was_stored;
        if is_first {
            copy.is_unchecked = claim.form == Form::Unchecked;
            copy.has_attempt = true;
            copy.first_client = source.client;
            copy.last_client = source.client;
            copy.ttl = claim.ttl.unwrap_or(NEVER);
            self.carry_over_attempts(id);
            self.note_try(id, source.client, granted.is_some());
        } else if copy.is_stored() && granted.is_some() {
            self.note_reentry(id, source);
        }
        if self.slot().attempts > 0 && !self.leases.all[id].reuses_token() {
            self.key.signs.note_new_token(self.leases.all[id].token.reveal());
        }
        self.note_retry(source.client);
        self.note_rivalry(source.client);
        match granted {
            Some(certainty) => self.store(id, claim, certainty, mark),
            None => self.deny(id, claim, source, was_free),
        }
        let slot = self.slot();
        slot.attempts = slot.attempts.saturating_add(1);
        slot.last_attempt = Some(LastAttempt {
            lease: id,
            client: source.client,
            at: mark.at,
            is_denied: granted.is_none(),
            lacks_ttl: claim.ttl == Some(NEVER),
        });
        granted.is_some()
    }

    /// Called when the holder is granted the lock again, or renews with the script that acquired it. Notes a re-entry
    /// if the command is a script and comes within the first fifth of the TTL. A renewal would come later. If the lock
    /// does not count re-entries, the inner release will free it.
    pub(super) fn note_reentry(&mut self, id: LeaseId, source: Source<'_>) {
        let now = self.mark.at;
        let copy = self.copy(id);
        copy.is_reentered |=
            source.script != PLAIN && now - copy.first.at < copy.ttl / RENEWALS_PER_TTL;
    }

    /// Notes if the previous attempt on the key came from another connection. Rivals suggest a lock.
    fn note_rivalry(&mut self, client: Client) {
        self.key.signs.has_rivals |=
            self.slot().last_attempt.is_some_and(|last| last.client != client);
    }

    /// Links a new attempt to the previous one with the same unique token, because a client may keep its token while it
    /// retries. We carry over how many attempts were not released, since each may still get a clean-up.
    fn carry_over_attempts(&mut self, id: LeaseId) {
        let lease = &self.leases.all[id];
        let earlier = lease.earlier.filter(|_| lease.has_unique_token());
        let Some(earlier) = earlier.and_then(|id| self.leases.all.get(id)) else { return };
        let Some(copy) = earlier.at(self.mark.node) else { return };
        let (unreleased, client) = copy.unreleased_attempts_for_retry();
        self.key.habits.skips_clean_up |= unreleased > 1;
        let copy = self.copy(id);
        copy.unreleased_attempts = unreleased;
        copy.unreleased_client = client;
    }

    /// Decides whether a write that needs a free key succeeds. Returns how sure the grant is, or `None` for a denial.
    /// If the log does not show the outcome, as for `SET NX` in `MONITOR`, the write succeeds unless we know of a
    /// holder or another value in the key. A denial by a seemingly free key, or an inferred one right at the holder's
    /// expiry, makes the key's state a guess.
    pub(super) fn infer_grant(&mut self, claim: Claim<'_>) -> Option<Certainty> {
        let now = self.mark.at;
        let holder = self.slot().holders.first().copied();
        match (claim.outcome, holder) {
            (Outcome::Done, _) => return Some(Certainty::Proved),
            (Outcome::Refused, Some(_)) | (Outcome::Rejected, _) => {}
            // The key seemed to be free, so it may have a holder that the log has not shown.
            (Outcome::Refused, None) => self.slot().certainty = Certainty::Guessed,
            (Outcome::Unknown, Some(holder)) => {
                let holder = self.copy(holder);
                holder.has_inferred_denial = true;
                // So close to the expiry, the attempt may have been granted after all.
                if holder.expires - now < TOLERANCE {
                    self.slot().certainty = Certainty::Guessed;
                }
            }
            (Outcome::Unknown, None) if now < self.slot().occupied_until() => {}
            (Outcome::Unknown, None) => {
                return Some(self.certainty_of_free_key(claim.ttl.unwrap_or(NEVER)));
            }
        }
        None
    }

    /// How sure it is that a key without a known holder is really free, so that an attempt with this TTL is granted. It
    /// is a guess right at an expiry, or if the key may have been replicated from another primary. If nothing has shown
    /// the key free, that becomes likely once the log is longer than a TTL, since older keys have then expired, unless
    /// an attempt that seemed to be denied may have the lock.
    fn certainty_of_free_key(&self, ttl: i64) -> Certainty {
        let slot = &self.key.slots[self.slot];
        let now = self.mark.at;
        let freed_at = slot.expired_at.max(slot.occupied_until());
        let is_at_expiry = (now - freed_at).abs() < TOLERANCE && now != 0;
        // If the last holder lost its key unseen, an attempt that seemed to be denied has the lock.
        let may_have_hidden_holder = || {
            let last = slot.last.and_then(|id| self.leases.all.get(id)?.at(slot.node));
            last.is_some_and(|last| last.has_inferred_denial && last.release.is_none())
        };
        if is_at_expiry || self.is_held_elsewhere() {
            Certainty::Guessed
        } else if slot.certainty > Certainty::Guessed {
            slot.certainty
        } else if self.node.has_complete_log_for(now, ttl) && !may_have_hidden_holder() {
            Certainty::Likely
        } else {
            Certainty::Guessed
        }
    }

    /// The lease that an attempt belongs to: usually a new one. A known token does not settle this, because many
    /// clients use one token for all retries of a call, and some for all their leases. Unless tokens are known to be
    /// fresh, the attempt joins the token's lease only if it reaches a further node, repeats a grant, repairs a lost
    /// key, or was overtaken by its release.
    fn lease_of_attempt(
        &mut self,
        claim: Claim<'_>,
        is_granted: bool,
        source: Source<'_>,
    ) -> LeaseId {
        let Some(id) = self.lease_of_token(claim.token) else {
            return self.new_lease(claim.token);
        };
        if self.leases.tokens_are_fresh {
            let copy = self.copy(id);
            copy.is_acquired_late |= is_granted && copy.release.is_some();
            return id;
        }
        let lease = &self.leases.all[id];
        let Some(copy) = lease.at(self.mark.node) else {
            return if self.reaches_further_node(lease) { id } else { self.new_lease(claim.token) };
        };
        if copy.is_stored() && !is_granted {
            // This may be another client with the same value, such as `1`. The token still stands for the holder.
            return self.new_lease(b"");
        }
        // Only a script can grant a key that is not free.
        let is_granted_again = copy.is_stored() && copy.release.is_none() && source.script != PLAIN;
        // A Redlock holder may store its key again at a node that has lost it.
        let is_repair = self.quorum > 1 && lease.is_open() && copy.renewals_sent > 0;
        if is_granted_again || is_repair {
            return id;
        }
        let is_first_attempt = !copy.has_attempt && !copy.was_stored && !lease.reuses_token();
        let was_overtaken = is_first_attempt
            && copy.release.is_some_and(|release| !self.node.has_gap_after(release.mark));
        self.excuse_renewal(id);
        let id = if was_overtaken { id } else { self.new_lease(claim.token) };
        self.copy(id).is_acquired_late = was_overtaken && is_granted;
        id
    }

    /// Whether an attempt at this node belongs to a lease with the same token that only other nodes have seen. It does
    /// if that lease is still held, or has only just begun or ended, as when one node of a Redlock is slow. Among
    /// servers that each decide alone, the token must also be unique.
    fn reaches_further_node(&self, lease: &Lease) -> bool {
        let is_recent = lease.copies.iter().any(|copy| {
            self.mark.at - copy.release.map_or(copy.first, |release| release.mark).at < MAX_DELAY
        });
        // On another primary, the same short value is that of another client.
        let is_same_client = lease.has_unique_token() || !self.is_on_independent_nodes();
        // While the key was known at one node only, a grant there passed for a majority.
        let was_minority = lease.stored_copies().count() < self.quorum.max(2)
            && lease.copies.iter().all(|copy| copy.expires < self.mark.at);
        let is_held = lease.is_open() && !was_minority;
        is_same_client && (is_held || is_recent)
    }

    /// Excuses a renewal that has failed just before this attempt with the same token, since some clients "renew, or
    /// else acquire". A token whose first use is such a renewal shows that habit. Until the habit is known, a renewal
    /// after the release of the lease `before` is still reported, but no longer as proved.
    fn excuse_renewal(&mut self, before: LeaseId) {
        let is_recent =
            |renewal: &mut HolderCommand| self.mark.at - renewal.mark.at < ACQUIRE_WITHIN;
        let copy = self.leases.all[before].at_mut(self.mark);
        let is_first_use = !copy.has_attempt && self.quorum == 1;
        let Some(problems) = copy.existing_problems() else { return };
        self.key.habits.renews_first |=
            is_first_use && problems.renewal_without_grant.take_if(is_recent).is_some();
        if let Some(late) = problems.late_renewal.take_if(is_recent)
            && !self.key.habits.renews_first
        {
            problems.late_renewal = Some(HolderCommand { is_proved: false, ..late });
        }
    }
}

impl NodeLease {
    /// What the next attempt with this token takes over: how many attempts still lack a release, and the connection of
    /// the last. The count starts again after a real hold, which is one that was renewed, or released too late for a
    /// clean-up.
    pub(super) fn unreleased_attempts_for_retry(&self) -> (u16, Client) {
        let is_holders_release = |release: HolderCommand| {
            release.has_succeeded
                && self.unreleased_attempts == 0
                && release.mark.at - self.first.at > CLEAN_UP_WITHIN
        };
        let was_held = self.renewals_sent > 0 || self.release.is_some_and(is_holders_release);
        let is_unreleased = self.has_attempt && self.release.is_none();
        let count = if was_held {
            0
        } else {
            self.unreleased_attempts.saturating_add(is_unreleased.into())
        };
        (count, if is_unreleased { self.first_client } else { self.unreleased_client })
    }
}

/// How long a waiter may pause between attempts with this TTL. It may sleep for a whole TTL, until the key expires.
pub(super) fn max_retry_delay(ttl: i64) -> i64 {
    if ttl < NEVER { ttl.max(MAX_RETRY_DELAY) } else { MAX_RETRY_DELAY }
}
