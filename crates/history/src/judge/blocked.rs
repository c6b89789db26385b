//! Why the key of a lease keeps other clients out for longer than its holder needs.

use super::Judge;
use crate::NEVER;
use crate::cause::{Cause, Clue};
use crate::classify::roles::Role;
use crate::report::{Incident, LeaseEnd, Mark, Meaning};
use crate::shadow::state::{CLEAN_UP_WITHIN, Certainty, Growth, MIN_STUCK, NodeLease};
use crate::stated_time::Timestamp;

/// This many denials show that someone waits.
pub(super) const MIN_DENIALS: u32 = 3;
/// A hold is long if it lasts this many TTLs or, without a TTL, this many times the longest released hold.
const LONG_HOLD: i64 = 3;
/// A silent holder counts as crashed after this multiple of the longest hold, but not before [`MIN_ABANDONED`].
const OVERDUE: i64 = 20;
const MIN_ABANDONED: i64 = 30_000_000;
/// A TTL keeps rising if this many renewals have set a longer one than all before them.
const MIN_RISES: u32 = 5;

impl Judge<'_> {
    /// For a lease that was held: why its key has stayed although its holder no longer used it. The first check that
    /// finds an incident at a majority of the nodes names the cause.
    pub(super) fn stuck(&self) -> Option<Incident> {
        let is_unusual = |copy: &NodeLease| copy.blocked.is_some() || copy.has_problems();
        if !self.lease.copies.iter().any(is_unusual) {
            return None;
        }
        let checks = [
            Self::missed_release,
            Self::no_ttl,
            Self::renewed_by_waiters,
            Self::unbalanced_reentry,
            Self::blocked_by_own_key,
            Self::abandoned,
        ];
        checks.into_iter().find_map(|check| {
            self.at_majority(self.lease.stored_copies(), |copy| check(self, copy))
        })
    }

    /// Builds an incident about a key that blocks others. Its evidence includes the last time that a client found the
    /// lock taken, which shows for how long it blocked.
    fn blocking(&self, cause: Cause, copy: &NodeLease, lines: &[(Mark, Meaning)]) -> Incident {
        let denial = copy
            .blocked
            .as_ref()
            .filter(|blocked| blocked.waits() > 0)
            .map(|blocked| (blocked.last_wait(), Meaning::Denied));
        self.incident(cause, copy, &lines.iter().copied().chain(denial).collect::<Vec<_>>())
    }

    /// Reports a release that was meant for this lease, but named a wrong token or key and so left the lock in place.
    /// The holder's token in another encoding, or with another thread's number, is clearly such a mistake. A weaker
    /// resemblance counts only if no other release has ended the lease.
    fn missed_release(&self, copy: &NodeLease) -> Option<Incident> {
        let (command, clue) = copy.problems().near_miss.as_ref()?;
        let known_role = self.roles.of(command.script, true);
        let is_release = known_role.unwrap_or(command.role) == Role::Release;
        let is_same_token = matches!(clue, Clue::OtherEncoding | Clue::OtherThread);
        let is_released = self.how_it_ended() == LeaseEnd::Released;
        (is_release && (is_same_token || !is_released)).then(|| Incident {
            is_seen: known_role.is_some() && is_same_token,
            clue: Some(clue.clone()),
            ..self.blocking(Cause::ReleaseRefused, copy, &[(command.mark, Meaning::ReleaseFailed)])
        })
    }

    /// Reports a holder that has probably crashed, and whose long TTL keeps the waiters out. A log shows no crashes, so
    /// we infer one if the holder has been silent for far longer than any other holder of the key has needed.
    fn abandoned(&self, copy: &NodeLease) -> Option<Incident> {
        let blocked = copy.blocked.as_ref().filter(|blocked| blocked.waits() >= MIN_DENIALS)?;
        let usual = Some(self.key.longest_hold).filter(|hold| *hold > 0)?;
        let is_silent =
            copy.is_stored() && copy.renewals_sent == 0 && copy.problems().gap.is_none();
        let is_overdue =
            blocked.last_wait().at - copy.last_write.at > (OVERDUE * usual).max(MIN_ABANDONED);
        (is_silent && is_overdue && !self.lease.is_released())
            .then(|| self.blocking(Cause::CrashBlocksLock, copy, &[]))
    }

    /// Reports renewals that set ever longer TTLs, so that a crash would block the lock ever longer. The TTL must have
    /// grown by half, because jitter adds a little. It must still have risen in the last quarter of the hold, because a
    /// deliberate back-off stops at its limit.
    pub(super) fn rising_ttl(&self) -> Option<Incident> {
        self.at_majority(self.lease.stored_copies(), |copy| {
            let Growth { first, longest, rises, last_rise } = *copy.growth.as_deref()?;
            let has_grown = rises >= MIN_RISES && longest > first + first / 2;
            let is_still_rising =
                copy.last_write.at - last_rise <= (copy.last_write.at - copy.first.at) / 4;
            let lines = [(copy.last_write, Meaning::Renewed)];
            (has_grown && is_still_rising).then(|| Incident {
                is_seen: copy.is_proved(),
                clue: Some(Clue::RisingTtl(first, longest)),
                ..self.incident(Cause::CrashBlocksLock, copy, &lines)
            })
        })
    }

    /// Reports a key without a TTL that is never released and keeps others waiting, as after a crash between `SETNX`
    /// and `EXPIRE`. It may just be held, so it must outlast the time that the lease was meant to last or, if that is
    /// not known, several times the longest hold.
    fn no_ttl(&self, copy: &NodeLease) -> Option<Incident> {
        let lacks_ttl = copy.expires >= NEVER && copy.problems().gap.is_none();
        let blocked = copy.blocked.as_ref().filter(|_| lacks_ttl)?;
        if self.lease.is_released() || copy.may_be_waiter() {
            return None;
        }
        let age = blocked.waited_until(copy.gone_at) - copy.last_write.at;
        let is_stuck = if let Some(limit) = self.intended_lifetime(copy) {
            // A `SETNX` that was denied is not followed by its `EXPIRE` either, so the grant must be more than a guess.
            let was_granted = copy.certainty > Certainty::Guessed || copy.last_write != copy.first;
            age > limit && was_granted
        } else {
            let limit = MIN_STUCK.max(LONG_HOLD * self.key.longest_hold);
            copy.is_stored() && blocked.waits() >= MIN_DENIALS && age > limit
        };
        is_stuck.then(|| self.blocking(Cause::NoTtl, copy, &[]))
    }

    /// How long a key without a TTL should stay at most, if anything tells. If its value is a deadline, waiters take it
    /// over after that, and we allow twice the time. Otherwise we go by the longest TTL that the key's holders have
    /// set, unless the holder's own `SET` has removed the TTL that it had.
    fn intended_lifetime(&self, copy: &NodeLease) -> Option<i64> {
        let until_deadline = Timestamp::of(self.lease.token.reveal(), copy.first.at)
            .map(|deadline| deadline.left_at(copy.first.at))
            .filter(|left| *left > CLEAN_UP_WITHIN);
        let usual_ttl = self.key.finite_ttl.filter(|_| copy.problems().own_write.is_none());
        until_deadline.map(|left| 2 * left).or(usual_ttl)
    }

    /// Reports waiters that keep the key of a dead holder alive, because they send `EXPIRE` after `SETNX` even if it
    /// was denied. Most denied attempts must have done so, and the key must have outlived the holder's own TTL.
    fn renewed_by_waiters(&self, copy: &NodeLease) -> Option<Incident> {
        let blocked = copy.blocked.as_ref()?;
        let is_habit = blocked.renewals > 1 && blocked.renewals > blocked.count / 2;
        let lines = [(copy.last_write, Meaning::Renewed), (blocked.last, Meaning::RenewedAnother)];
        (is_habit && blocked.last.at > copy.last_write.at + copy.ttl)
            .then(|| self.incident(Cause::RenewedByWaiters, copy, &lines))
    }

    /// Reports the holder of a reentrant lock that has unlocked less often than it has locked. Either the key expired
    /// after a release that only counted down, or further locking and unlocking has kept it beyond its TTL while others
    /// were denied.
    fn unbalanced_reentry(&self, copy: &NodeLease) -> Option<Incident> {
        let last = copy.problems().counted_down.filter(|_| !self.lease.is_released())?;
        let was_left_to_expire = copy.has_expired() && last == copy.last_write;
        // A holder that renews may be a long job that has locked again inside.
        let has_outlasted_ttl =
            copy.renewals_sent == 0 && copy.last_write.at - copy.first.at > copy.ttl;
        let still_blocks =
            copy.is_stored() && copy.blocked.as_ref().is_some_and(|blocked| blocked.count > 0);
        (was_left_to_expire || (has_outlasted_ttl && still_blocks))
            .then(|| self.blocking(Cause::UnbalancedReentry, copy, &[(last, Meaning::CountedDown)]))
    }

    /// Reports a client that waits for its own key: an attempt has stored its token, but the client goes on trying with
    /// that token, and never acts as the holder. The token must be unique and the retries must come from the same
    /// machine, because otherwise they may be those of a rival with the same value.
    fn blocked_by_own_key(&self, copy: &NodeLease) -> Option<Incident> {
        let blocked = copy.blocked.as_ref().filter(|blocked| blocked.own > 0)?;
        let has_waited = copy.has_expired() || (copy.is_stored() && blocked.own >= MIN_DENIALS);
        let is_unused = copy.renewals_sent == 0 && !self.lease.is_released();
        let is_same_client = self.lease.has_unique_token()
            && !self.key.habits.shares_token
            && copy.unreleased_client.shares_host(copy.first_client);
        let was_granted = copy.certainty > Certainty::Guessed;
        (was_granted && is_unused && is_same_client && has_waited)
            .then(|| self.blocking(Cause::BlockedByOwnKey, copy, &[]))
    }

    /// Reports a lease that expired without a release. Nothing is reported if the attempt may have been denied, if the
    /// holder may have checked its token and found it gone, or if its last command shortened the TTL, which is how some
    /// locks release after a minimum hold.
    pub(super) fn never_released(&self) -> Option<Incident> {
        if self.lease.is_released()
            || self.unconfirmed_attempt().is_some()
            || self.unclear_query().is_some()
        {
            return None;
        }
        let at_node = |copy: &NodeLease| {
            let has_expired = copy.has_expired() && copy.problems().gap.is_none();
            let is_holder = copy.certainty > Certainty::Guessed || copy.renewals_sent > 0;
            let mut lines = vec![(copy.last_write, Meaning::Renewed)];
            lines.extend(self.line_of_successor());
            let has_gone_on_trying = copy.renewals_sent == 0
                && copy.blocked.as_ref().is_some_and(|blocked| {
                    blocked.count >= MIN_DENIALS && blocked.last_client == copy.first_client
                });
            (has_expired && is_holder && !copy.is_shortened).then(|| Incident {
                clue: has_gone_on_trying.then_some(Clue::OwnConnection),
                ..self.incident(Cause::NeverReleased, copy, &lines)
            })
        };
        self.at_majority(self.lease.stored_copies(), at_node)
            .filter(|_| self.how_it_ended() == LeaseEnd::Expired)
    }

    /// Notes a lease that was renewed for more than [`LONG_HOLD`] TTLs. That may be intended, but the renewer may also
    /// have outlived its job. If the last release only counted down, the clue points to a missing unlock.
    pub(super) fn long_hold(&self) -> Option<Incident> {
        let is_long = |copy: &&NodeLease| {
            !copy.is_shortened && (copy.last_write.at - copy.first.at) / LONG_HOLD > copy.ttl
        };
        let copy = self.lease.stored_copies().find(is_long)?;
        let counted_down = copy.problems().counted_down.filter(|_| !self.lease.is_released());
        let mut lines = Vec::from_iter(counted_down.map(|mark| (mark, Meaning::CountedDown)));
        lines.push((copy.last_write, Meaning::Renewed));
        Some(Incident {
            clue: counted_down.map(|_| Clue::Reentry),
            is_seen: copy.is_proved() && !self.node(copy).has_gap_after(copy.first),
            ..self.incident(Cause::LongHold, copy, &lines)
        })
    }
}
