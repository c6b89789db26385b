//! The operation of a script whose calls are not known, from its text, its arguments and its reply.

use super::access::{MILLISECOND, SECOND};
use super::roles::{Role, Roles};
use super::script::{ScriptRun, looks_like_token};
use super::text::ScriptText;
use super::{Claim, Form, KeyFacts, Operation, Outcome, TokenFacts};
use crate::reply::Reply;
use crate::request::number;
use crate::stated_time::Lifetime;
use crate::verb::Verb;

/// Unless the text of its script tells the unit, a smaller TTL is taken to be in seconds.
const MIN_MILLISECONDS: i64 = 100;
/// The numbers that a saved log has in place of short numbers, which may be secret.
const HASHED: std::ops::Range<i64> = 9_000_000..10_000_000;
/// No script of a lock on one key has more keys.
const MAX_KEYS: usize = 3;
/// A timestamp more than this far in the future is a deadline. An earlier one is a reading of the client's clock.
const MIN_DEADLINE: i64 = 20_000;

/// The argument of a script that is most likely its TTL, and what it says: a timestamp in the future, or else the largest
/// number. The current time, which clients pass too, and numbers that a saved log has hidden do not count.
pub(crate) fn ttl_argument<'a>(
    arguments: impl Iterator<Item = &'a [u8]>,
    now: i64,
) -> Option<(&'a [u8], Lifetime)> {
    let lifetimes = arguments.filter_map(|word| Some((word, Lifetime::of(word, now)?)));
    let ttls = lifetimes.filter(|(word, lifetime)| match lifetime {
        Lifetime::Until(deadline) => deadline.left_at(now) > MIN_DEADLINE,
        Lifetime::For(ttl) => word.len() < 10 && *ttl > 0 && !HASHED.contains(ttl),
    });
    ttls.max_by_key(|(word, _)| number(word))
}

impl<'a> ScriptRun<'a, '_> {
    /// What a script means for the lock in one key if only its reply is known, as in the recording of a proxy. The
    /// script's text tells its role and what its reply means. Without the text, both are guessed from the arguments and
    /// from earlier runs. `now` is on the server's clock.
    pub(crate) fn answered(
        &self,
        reply: &Reply,
        now: i64,
        facts: &impl KeyFacts,
        roles: &mut Roles,
    ) -> Option<Operation<'a>> {
        let token = self.presented_token(facts, roles).unwrap_or_default();
        let known = facts.token(token);
        let text = roles.text(self.script).cloned();
        let text = text.as_ref();
        let ttl = self.stated_ttl(text, known, now);
        let role = match text {
            _ if known.is_none() && self.is_unlike_lock_script(text) => None,
            Some(text) => {
                text.likely_role().filter(|role| *role != Role::Acquire || text.may_acquire())
            }
            None if token.is_empty() => None,
            None => Some(self.role_without_text(reply, ttl, known, roles)),
        };
        let Some(role) = role else { return Some(Operation::Unknown(b"")) };
        // Without the text, a second grant may be that of a semaphore.
        let form =
            if text.is_none_or(ScriptText::has_members) { Form::Shared } else { Form::Exclusive };
        let outcome = match text {
            _ if reply.is_rejection() => Outcome::Rejected,
            _ if matches!(reply, Reply::Error(_)) => Outcome::Refused,
            Some(text) => text.has_written(reply).map_or(Outcome::Unknown, Outcome::of),
            None => {
                let is_last = facts.last_token() == Some(token);
                self.outcome_by_habit(role, reply, known, is_last, roles)
            }
        };
        let claim = Claim { token, outcome, ttl, form };
        let operation = self.operation_of_role(role, claim, reply, text, known, facts)?;
        self.learn_role(operation, outcome, text.is_some(), roles);
        Some(operation)
    }

    /// Whether the script declares more than one key. Only the keys after the first are among `words`.
    fn has_several_keys(&self) -> bool {
        self.words.len() > self.argument_count
    }

    /// Whether the script's first key is probably no lock. A script of a job queue has many keys and calls commands
    /// that locks do not use. Another script may declare one key and compute others, and a reply does not tell which of
    /// them is the lock.
    fn is_unlike_lock_script(&self, text: Option<&ScriptText>) -> bool {
        let has_many_keys = self.words.len() - self.argument_count >= MAX_KEYS;
        let is_queue = has_many_keys && text.is_none_or(|text| text.calls(&[Verb::Other]));
        is_queue || (!self.has_several_keys() && text.is_some_and(ScriptText::writes_several_keys))
    }

    /// Guesses the role of a script from its arguments and its reply. With a TTL it acquires, unless the token's lease
    /// began in another way: it then renews if the TTL fits that lease, and otherwise releases. Without a TTL it
    /// releases, unless it answers with data, as a query does. A role that was learned earlier overrides a guess of
    /// acquiring or releasing.
    fn role_without_text(
        &self,
        reply: &Reply,
        ttl: Option<i64>,
        known: Option<TokenFacts>,
        roles: &Roles,
    ) -> Role {
        let is_other_script = known.is_some_and(|known| known.is_acquired_without(self.script));
        match ttl {
            Some(_) if !is_other_script => roles.of(self.script, false).unwrap_or(Role::Acquire),
            Some(ttl) if self.fits_lease(ttl, known) => Role::Renew,
            None if matches!(reply, Reply::Many | Reply::Value(_)) => Role::Query,
            // A release may also have a time, for another key or for a minimum hold.
            Some(_) | None => roles.of(self.script, true).unwrap_or(Role::Release),
        }
    }

    /// Turns the role of a script whose calls are not known into an operation. A script that stores does not always
    /// acquire, because holders may run it too. A script that writes without a token has an unknown effect, except that
    /// a renewal or release may pass an empty string as its token.
    fn operation_of_role(
        &self,
        role: Role,
        claim: Claim<'a>,
        reply: &Reply,
        text: Option<&ScriptText>,
        known: Option<TokenFacts>,
        facts: &impl KeyFacts,
    ) -> Option<Operation<'a>> {
        let is_reentrant = text.is_some_and(|text| text.calls(&[Verb::HIncrBy]));
        Some(match role {
            Role::Query => return known.map(|_| Operation::Query(claim.token)),
            Role::Acquire if claim.token.is_empty() => Operation::Unknown(b""),
            Role::Acquire if !is_reentrant && self.is_run_by_holder(claim, text, known, facts) => {
                let has_ttl_of_lease = claim.ttl.is_some_and(|ttl| self.fits_lease(ttl, known));
                if self.has_several_keys() && !has_ttl_of_lease {
                    // The script checks the token in order to guard a write to another key.
                    Operation::Query(claim.token)
                } else {
                    let has_failed = text.is_some_and(|text| text.has_created(reply));
                    self.stored_again(claim, has_failed, facts)
                }
            }
            Role::Acquire => Operation::Acquire(claim),
            _ if claim.token.is_empty() && !self.has_empty_argument() => Operation::Unknown(b""),
            Role::Renew => Operation::Renew(claim),
            // A reentrant lock answers 0 if it has counted down and is still held.
            Role::Release if is_reentrant && *reply == Reply::Zero => {
                let ttl = known.map(|known| known.ttl);
                Operation::Leave(Claim { outcome: Outcome::Done, ttl, ..claim })
            }
            Role::Release => Operation::Release(claim),
        })
    }

    /// Whether a script that stores a token is run by a holder, and so is no new attempt. Either the token's lease
    /// began in another way, or the lease is still open and the script can recognize its holder by reading the value.
    /// Without the text, we assume that it can, unless its token is the key's latest and this run is not known to have
    /// succeeded.
    fn is_run_by_holder(
        &self,
        claim: Claim<'_>,
        text: Option<&ScriptText>,
        known: Option<TokenFacts>,
        facts: &impl KeyFacts,
    ) -> bool {
        let Some(known) = known else { return false };
        let reads_value = match text {
            Some(text) => text.compares_first(),
            None => claim.outcome == Outcome::Done || facts.last_token() != Some(claim.token),
        };
        known.is_acquired_without(self.script) || (reads_value && known.is_open)
    }

    /// Remembers the role in which a script has just run, unless that role is only a guess. A success confirms any
    /// role, and the script's text confirms a renewal or a release.
    fn learn_role(
        &self,
        operation: Operation<'_>,
        outcome: Outcome,
        has_text: bool,
        roles: &mut Roles,
    ) {
        use Operation::{Acquire, Exchange, Leave, Release, Renew, Restore};
        let role = if matches!(operation, Acquire(_)) {
            Role::Acquire
        } else if matches!(operation, Renew(_) | Restore { .. } | Exchange(_)) {
            Role::Renew
        } else if matches!(operation, Release(_) | Leave(_)) {
            Role::Release
        } else {
            return;
        };
        let is_done = outcome == Outcome::Done;
        let serves_holder = role != Role::Acquire;
        let is_confirmed = is_done || (has_text && serves_holder);
        if is_confirmed && let Some(habits) = roles.learn(self.script, role) {
            habits.has_served_holder |= is_done && serves_holder;
        }
    }

    /// The TTL in microseconds that a script probably sets: a constant in its text, or else one of its arguments.
    /// Without the text, a number is taken as seconds if it is small or if that gives the TTL of the token's lease.
    fn stated_ttl(
        &self,
        text: Option<&ScriptText>,
        known: Option<TokenFacts>,
        now: i64,
    ) -> Option<i64> {
        if let Some((ttl, unit)) = text.and_then(|text| text.fixed_ttl.zip(text.unit)) {
            return Some(ttl.clamp(0, crate::NEVER / unit) * unit);
        }
        let Some((_, lifetime)) = ttl_argument(self.arguments(), now) else {
            // A saved log hides the numbers that a holder passes, so we assume the TTL that its lease has.
            let is_hashed = |word| number(word).is_some_and(|number| HASHED.contains(&number));
            return known.map(|known| known.ttl).filter(|_| self.arguments().any(is_hashed));
        };
        let unit_of = |ttl| {
            let is_seconds =
                ttl < MIN_MILLISECONDS || known.is_some_and(|known| known.ttl == ttl * SECOND);
            text.and_then(|text| text.unit).unwrap_or(if is_seconds { SECOND } else { MILLISECOND })
        };
        let may_be_flag = text.is_none() && matches!(lifetime, Lifetime::For(1));
        (!may_be_flag).then(|| lifetime.ttl(now, unit_of))
    }

    /// Whether a time among a script's arguments may be the TTL of a renewal of the `known` lease. A time below a third
    /// of the lease's TTL is rather a minimum hold. If the script has several keys, the time may be meant for another
    /// of them, so it must be within a tenth of the lease's TTL.
    fn fits_lease(&self, ttl: i64, known: Option<TokenFacts>) -> bool {
        known.is_none_or(|known| {
            let is_close = || (ttl - known.ttl).abs() <= known.ttl / 10;
            ttl >= known.ttl / 3 && (!self.has_several_keys() || is_close())
        })
    }

    /// The operation of a script that stores a token and is run by a holder. If it succeeds and has a new token among
    /// its arguments, it hands the lock over to that token. Otherwise it renews.
    fn stored_again(
        &self,
        claim: Claim<'a>,
        has_failed: bool,
        facts: &impl KeyFacts,
    ) -> Operation<'a> {
        let is_new = |word: &&[u8]| {
            looks_like_token(word) && !word.starts_with(claim.token) && facts.token(word).is_none()
        };
        match self.arguments().find(is_new) {
            _ if claim.outcome != Outcome::Done => Operation::Renew(claim),
            Some(token) => Operation::Exchange(Claim { token, ..claim }),
            None => Operation::Restore { claim, has_failed },
        }
    }

    /// Guesses from its reply whether a script has succeeded, if its text is not known. Most scripts answer 1 for a
    /// success, but some 0 or nil. So we count how the script answers when we expect it to succeed, and leave the
    /// outcome unknown where that count does not support the usual reading. `is_last` says that the script's token is
    /// the latest that the key has stored.
    fn outcome_by_habit(
        &self,
        role: Role,
        reply: &Reply,
        known: Option<TokenFacts>,
        is_last: bool,
        roles: &mut Roles,
    ) -> Outcome {
        let acquires = role == Role::Acquire;
        let expects_success = if acquires {
            *reply == Reply::One
        } else {
            is_last && known.is_some_and(|known| known.is_stored)
        };
        let balance = roles.habits(self.script).positive_replies;
        if expects_success && let Some(habits) = roles.learn(self.script, Role::Query) {
            habits.positive_replies =
                balance.saturating_add(if reply.is_positive() { 1 } else { -1 });
        }
        let success_is_positive = balance > 0;
        let has_no_habit = balance == 0;
        match reply {
            _ if reply.is_ok() => Outcome::Done,
            Reply::One if success_is_positive || (has_no_habit && expects_success) => Outcome::Done,
            Reply::Nil | Reply::Zero | Reply::Negative if success_is_positive => Outcome::Refused,
            Reply::Zero if acquires => Outcome::Refused,
            Reply::Zero | Reply::Nil if !acquires && has_no_habit && !expects_success => {
                Outcome::Refused
            }
            Reply::Negative if !acquires => Outcome::Refused,
            Reply::One
            | Reply::Nil
            | Reply::Zero
            | Reply::Negative
            | Reply::Many
            | Reply::Value(_)
            | Reply::Error(_) => Outcome::Unknown,
        }
    }
}
