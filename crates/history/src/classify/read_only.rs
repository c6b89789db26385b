//! The operation of a script that has only read its key: a denied attempt, a failed renewal or release, or a query.

use super::access::{Access, SECOND};
use super::roles::{Role, Roles};
use super::script::ScriptRun;
use super::{Claim, Form, KeyFacts, Operation, Outcome, TokenFacts};
use crate::request::number;

impl<'a> ScriptRun<'a, '_> {
    /// Decides what a script has tried if it has only read the key. A denied attempt, a failed renewal and a failed
    /// release may all be a single `GET`, so we go by the script's role in earlier runs, or else guess it.
    pub(super) fn operation_of_reads(
        &self,
        facts: &impl KeyFacts,
        roles: &mut Roles,
    ) -> Option<Operation<'a>> {
        let token = self.presented_token(facts, roles);
        let claim = Claim {
            token: token.unwrap_or_default(),
            outcome: if self.may_be_cut { Outcome::Unknown } else { Outcome::Refused },
            ttl: self.ttl(),
            form: token.map_or(Form::Exclusive, |token| self.form_of(token)),
        };
        let known = facts.token(claim.token);
        let is_holder =
            known.is_some_and(|known| known.is_open || known.is_acquired_without(self.script));
        let is_stored = known.is_some_and(|known| known.is_stored);
        let role = roles.of(self.script, is_holder);
        match role.unwrap_or_else(|| self.guess_role(claim.token, known)) {
            Role::Acquire => Some(self.refused_acquisition(claim, known, roles)),
            // The script checks the token in order to guard a write to another key.
            Role::Renew | Role::Release
                if self.has_written && !roles.habits(self.script).has_served_holder =>
            {
                known.map(|_| Operation::Query(claim.token))
            }
            // Another script releases this key, so this one may only ask whether the lock is held.
            Role::Release if role.is_none() && is_stored && facts.has_release_script() => {
                Some(Operation::Unknown(b""))
            }
            Role::Query => known.map(|_| Operation::Query(claim.token)),
            // No argument is a token. The script may have it in its text, so it counts like a plain `GET`.
            _ if claim.token.is_empty() && !self.has_empty_argument() => {
                (self.accesses == [Access::ReadValue]).then_some(Operation::Query(b""))
            }
            Role::Renew => Some(Operation::Renew(claim)),
            Role::Release => Some(Operation::Release(claim)),
        }
    }

    /// The operation of a script that usually acquires, and has only read. That is a denied attempt, unless the
    /// sender's own lease has just expired: a script that compares the token with `GET` before it stores can also
    /// renew, so its sender is then a holder that has come too late.
    fn refused_acquisition(
        &self,
        claim: Claim<'a>,
        known: Option<TokenFacts>,
        roles: &mut Roles,
    ) -> Operation<'a> {
        let is_late_holder =
            known.is_some_and(|known| known.is_open && known.is_proved && known.has_just_expired);
        if is_late_holder && self.accesses == [Access::ReadValue] {
            return Operation::Renew(claim);
        }
        // A script that leaves its own value alone may be that of a cache, on a hit.
        if known.is_some_and(|known| known.is_stored)
            && let Some(habits) = roles.learn(self.script, Role::Query)
        {
            habits.only_reads = true;
        }
        Operation::Acquire(claim)
    }

    /// Guesses the role of a script that has never been seen to succeed, from its reads and its arguments. Acquisitions
    /// and renewals need a TTL among their arguments, and releases and queries usually have none.
    fn guess_role(&self, token: &[u8], known: Option<TokenFacts>) -> Role {
        // A 0 or 1 is a flag, unless the lease has a TTL of one second.
        let lasts_one_second = known.is_some_and(|known| known.ttl == SECOND);
        let is_ttl = |value: i64| value > 1 || (value == 1 && lasts_one_second);
        let has_ttl = self.numbers().filter(|value| Some(*value) != number(token)).any(is_ttl);
        let is_holder = known.is_some_and(|known| known.is_open);
        match (self.accesses, has_ttl) {
            // The script asks whether the lock is free (`EXISTS`), or how long to wait for it (`HEXISTS`, `PTTL`).
            ([Access::ReadSize, ..] | [.., Access::ReadMember(_), Access::ReadTtl], true)
                if !is_holder =>
            {
                Role::Acquire
            }
            ([.., Access::ReadTtl], false) => Role::Query,
            (_, true) => Role::Renew,
            (_, false) => Role::Release,
        }
    }
}
