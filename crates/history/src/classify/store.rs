//! The operation of a script that stores a token. Most such scripts acquire, but some renew or hand the lock over.

use super::access::{Access, Condition};
use super::roles::{Role, Roles};
use super::script::{ScriptRun, find, looks_like_token};
use super::{Claim, Form, KeyFacts, MAX_TOKEN, Operation, Outcome, TokenFacts};
use crate::NEVER;
use crate::names::looks_random;
use crate::request::number;

impl<'a> ScriptRun<'a, '_> {
    /// The last token that the script has tried to store in the key, or `None` if none of its writes looks like a
    /// lock's. A lock's value comes from the client, and is stored with a TTL or with `NX`.
    pub(super) fn stored_token(&self) -> Option<Claim<'a>> {
        let has_read = self.accesses.first().is_some_and(|first| first.is_read());
        let ttl = self.ttl();
        let expires = ttl.is_some_and(|ttl| ttl < NEVER);
        self.accesses.iter().rev().find_map(|access| {
            let (token, condition, form) = if let Access::Store { value, condition, .. } = *access {
                let is_nx = condition == Condition::Missing;
                // A write that needs another value in the key is not followed, as outside a script.
                let is_swap = matches!(condition, Condition::Equals(old) if old != value);
                let is_lock = (expires && !is_swap && self.may_be_token(value))
                    || (is_nx && self.is_passed(value));
                let form = if has_read || is_nx { Form::Exclusive } else { Form::Unchecked };
                (is_lock.then_some(value)?, condition, form)
            } else if let Access::AddMember { member, value, condition } = *access {
                // A collection that is filled without a check or without a TTL is a counter or a queue.
                let is_checked = has_read || condition == Condition::Missing;
                if !expires || !is_checked {
                    return None;
                }
                let candidates =
                    [(member, condition, Form::Shared), (value, condition, Form::Exclusive)];
                candidates.into_iter().find(|(word, ..)| self.may_be_token(word))?
            } else {
                return None;
            };
            let outcome = self.outcome_of_store(condition, has_read, expires);
            Some(Claim { token, outcome, ttl, form })
        })
    }

    /// Whether a stored value may be a token. The client must have passed it, and it must be no count or timestamp.
    fn may_be_token(&self, value: &[u8]) -> bool {
        !value.is_empty()
            && (looks_like_token(value) || number(value).is_none())
            && self.is_passed(value)
    }

    /// Whether the client has passed this value, whole or inside an argument, so that the script has not computed it.
    fn is_passed(&self, value: &[u8]) -> bool {
        value.len() <= MAX_TOKEN
            && (self.words.contains(&value)
                || self.arguments().any(|word| find(word, value).is_some()))
    }

    /// Whether a script's write with this condition has happened. `MONITOR` shows a conditional write even if it has
    /// changed nothing, so only the calls around it can tell. `has_read` says that the script began with a read, and
    /// `expires` that it has set a TTL.
    fn outcome_of_store(&self, condition: Condition<'_>, has_read: bool, expires: bool) -> Outcome {
        // After `SETNX` and `GET`, a script sets the TTL only if it has found its own token.
        let has_found_token = matches!(self.accesses, [.., Access::ReadValue, Access::Expire(_)]);
        // A script that was given a TTL and has not set it has seen its `SETNX` fail.
        let has_skipped_ttl = || !expires && !self.may_be_cut && self.numbers().any(|ttl| ttl > 1);
        match condition {
            Condition::Always => Outcome::Done,
            Condition::Exists if has_read => Outcome::Done,
            Condition::Missing if has_found_token => Outcome::Done,
            Condition::Missing if has_skipped_ttl() => Outcome::Refused,
            Condition::Missing | Condition::Exists | Condition::Equals(_) => Outcome::Unknown,
        }
    }

    /// Decides whether a script that has stored `claim.token` renews a lease, replaces another value, or acquires the
    /// lock. All three may call `GET` and then `SET`, so what the key held before must tell them apart.
    pub(super) fn operation_of_store(
        &self,
        claim: Claim<'a>,
        facts: &impl KeyFacts,
        roles: &mut Roles,
    ) -> Operation<'a> {
        let known = facts.token(claim.token);
        if known.is_none()
            && let Some(token) = self.token_kept_in_new_value(claim, facts)
        {
            roles.learn(self.script, Role::Renew);
            return Operation::Renew(Claim { token, ..claim });
        }
        if self.renews_by_storing(claim, known, roles) {
            // A script that usually only sets the TTL stores the token because it has not found it.
            let has_failed = claim.outcome != Outcome::Done
                || roles
                    .learn(self.script, Role::Renew)
                    .is_some_and(|habits| habits.only_sets_ttl && claim.form != Form::Shared);
            return Operation::Restore { claim, has_failed };
        }
        if let Some(old) = self.swapped_value(claim, facts) {
            roles.learn(self.script, Role::Acquire);
            let swaps_tokens = || looks_like_token(old) && looks_like_token(claim.token);
            let is_hand_over = self.compares_first(claim) && claim.ttl.is_some() && swaps_tokens();
            return if is_hand_over {
                Operation::Exchange(claim)
            } else {
                Operation::Overwrite { value: claim.token, ttl: claim.ttl, always: true }
            };
        }
        // At the start of a log, this may also be the renewal of an earlier lease. That role is learned later.
        self.acquisition(claim, roles)
    }

    /// Whether the script begins by reading the key's value or the token's member, so that it can recognize a holder.
    /// An `EXISTS` before the read of a string is ignored.
    fn compares_first(&self, claim: Claim<'_>) -> bool {
        let is_relevant =
            |access: &&Access<'_>| **access != Access::ReadSize || claim.form == Form::Shared;
        self.accesses.iter().find(is_relevant).is_some_and(|first| {
            [Access::ReadValue, Access::ReadMember(claim.token)].contains(first)
        })
    }

    /// The argument that is part of both a holder's value and the new value. Such a script renews, although it stores
    /// another value: it may replace `TOKEN:1` with `TOKEN:2` to record the job's progress.
    fn token_kept_in_new_value(&self, claim: Claim<'_>, facts: &impl KeyFacts) -> Option<&'a [u8]> {
        if claim.outcome != Outcome::Done || !self.compares_first(claim) {
            return None;
        }
        self.arguments().find(|word| {
            find(claim.token, word).is_some() && looks_random(word) && facts.is_part_of_token(word)
        })
    }

    /// Whether a script that stores a token renews that token's lease, instead of beginning a new one. Some locks renew
    /// with `GET` and `SET`, either in a script of its own or in the script that also acquires.
    fn renews_by_storing(
        &self,
        claim: Claim<'_>,
        known: Option<TokenFacts>,
        roles: &Roles,
    ) -> bool {
        let is_exclusive = claim.form == Form::Exclusive;
        let is_other_script = known.is_some_and(|known| known.is_acquired_without(self.script));
        let is_holder = is_exclusive
            && known.is_some_and(|known| known.is_open && (known.is_proved || known.has_expired));
        let role = roles.of(self.script, is_other_script || is_holder);
        if role == Some(Role::Renew) {
            return true;
        }
        let Some(known) = known.filter(|_| self.compares_first(claim)) else { return false };
        if is_other_script {
            // The second script of a lease renews, unless the token is gone and the script has another known role.
            return known.is_stored || role.is_none();
        }
        let stores_token_again = known.is_stored && claim.outcome == Outcome::Done;
        // A cache stores the same value again after an eviction. It only reads on a hit, or stores JSON or HTML.
        let is_cache = || {
            roles.habits(self.script).only_reads || matches!(claim.token, [b'{' | b'[' | b'<', ..])
        };
        stores_token_again && is_exclusive && looks_like_token(claim.token) && !is_cache()
    }

    /// The old value of a compare-and-swap: the client has passed the value that the key holds, and the script has
    /// stored a different one.
    fn swapped_value(&self, claim: Claim<'_>, facts: &impl KeyFacts) -> Option<&'a [u8]> {
        if claim.outcome != Outcome::Done || claim.form == Form::Shared {
            return None;
        }
        self.words.iter().copied().find(|word| {
            *word != claim.token && facts.token(word).is_some_and(|known| known.is_stored)
        })
    }

    /// The operation of a script that tries to acquire. `SETNX` followed by `EXPIRE` proves a grant only if the script
    /// has been seen to skip the `EXPIRE` after a denial. Otherwise a denied attempt may set the TTL too, which keeps
    /// the key of a dead holder alive.
    fn acquisition(&self, claim: Claim<'a>, roles: &mut Roles) -> Operation<'a> {
        let Some(habits) = roles.learn(self.script, Role::Acquire) else {
            return Operation::Acquire(claim);
        };
        habits.sets_no_ttl |= claim.outcome == Outcome::Refused;
        let ends_with_ttl = matches!(
            self.accesses,
            [
                Access::Store { condition: Condition::Missing, .. }
                    | Access::AddMember { condition: Condition::Missing, .. },
                Access::Expire(_)
            ]
        );
        match (ends_with_ttl, habits.sets_no_ttl) {
            (true, true) => Operation::Acquire(Claim { outcome: Outcome::Done, ..claim }),
            (true, false) => Operation::AcquireAndExpire(claim),
            (false, _) => Operation::Acquire(claim),
        }
    }
}
