//! The operation of a script, from its arguments and its calls on one key.

use super::access::Access;
use super::roles::{Role, Roles, ScriptId};
use super::{Claim, Form, KeyFacts, MAX_TOKEN, MIN_UNIQUE_TOKEN, Operation, Outcome, plain};
use crate::request::number;

/// A token that is part of an argument is searched for only in this many bytes at the argument's start.
const MAX_SEARCH: usize = 1 << 16;

/// A semaphore that seems to keep its members for a shorter time has deadlines as scores, which the script has not shown.
const MIN_TRIM: i64 = 100_000;

/// One run of a script, as one of its keys sees it.
pub(crate) struct ScriptRun<'a, 'b> {
    pub(crate) script: ScriptId,
    /// The script's text or its digest. Some programs put the token into the text.
    pub(crate) text: &'a [u8],
    /// The script's arguments, then its keys after the first: some libraries pass the token as a key.
    pub(crate) words: &'b [&'a [u8]],
    /// How many of `words` are arguments.
    pub(crate) argument_count: usize,
    pub(crate) accesses: &'b [Access<'a>],
    /// Whether calls may be missing, as at the end of a log.
    pub(crate) may_be_cut: bool,
    /// Whether the script has written to any key. Commands that are not modelled, such as `LPUSH`, do not count.
    pub(crate) has_written: bool,
    /// The age at which the script removes the members of a semaphore.
    pub(crate) trimmed_after: Option<i64>,
}

/// Whether an argument may be a token that identifies a holder: long enough to be unique, short enough not to be data,
/// and no TTL or timestamp. A time in milliseconds has 13 digits, so only a longer number can be a token. A time in
/// microseconds passes for one.
pub(crate) fn looks_like_token(word: &[u8]) -> bool {
    (MIN_UNIQUE_TOKEN..=MAX_TOKEN).contains(&word.len())
        && (word.len() > 13 || number(word).is_none())
        && !is_time(word)
}

/// Whether a word is a time in seconds since 1970 with a fraction, such as `1700000000.1`.
pub(crate) fn is_time(word: &[u8]) -> bool {
    word.get(10) == Some(&b'.') && number(word).is_some()
}

/// Finds the token `part` inside a longer `word`, such as a JSON value. A short token is not searched for, because it
/// would be found by chance.
pub(crate) fn find<'a>(word: &'a [u8], part: &[u8]) -> Option<&'a [u8]> {
    let is_possible = part.len() >= MIN_UNIQUE_TOKEN && word.len() > part.len();
    let start =
        is_possible.then(|| memchr::memmem::find(&word[..word.len().min(MAX_SEARCH)], part))??;
    Some(&word[start..start + part.len()])
}

impl<'a> ScriptRun<'a, '_> {
    /// What this run of a script means for the lock in one key, judged by its calls on that key. `MONITOR` shows no
    /// replies, so we usually take a read and then a write for a success, and a read alone for a refusal or a query.
    pub(crate) fn operation(
        &self,
        facts: &impl KeyFacts,
        roles: &mut Roles,
    ) -> Option<Operation<'a>> {
        if let Some(claim) = self.stored_token() {
            return Some(self.operation_of_store(claim, facts, roles));
        }
        let writes = self.accesses.iter().copied().filter(|access| !access.is_read());
        match writes.max_by_key(|write| write.rank()) {
            Some(write) => self.operation_of_write(write, facts, roles),
            None => self.operation_of_reads(facts, roles),
        }
    }

    /// The operation of a script that has changed the key with `write`, without storing a token. If it has compared a
    /// token first, as in `GET` and then `DEL` or `PEXPIRE`, it is a successful release or renewal, and we remember
    /// that role. Otherwise the write usually counts as if it had been sent outside a script.
    fn operation_of_write(
        &self,
        write: Access<'a>,
        facts: &impl KeyFacts,
        roles: &mut Roles,
    ) -> Option<Operation<'a>> {
        let Some(claim) = self.claim_before_write(facts) else {
            // The script adds members that it computes itself, so we cannot tell whose lease this TTL belongs to.
            let adds_members =
                self.accesses.iter().any(|access| matches!(access, Access::AddMember { .. }));
            return if adds_members && matches!(write, Access::Expire(_)) {
                Some(Operation::Unknown(b""))
            } else {
                plain(write, facts)
            };
        };
        let removes_token = matches!(write, Access::Delete(_))
            || self.accesses.contains(&Access::RemoveMember(claim.token));
        let (role, operation) = if removes_token {
            (Role::Release, Operation::Release(claim))
        } else if matches!(write, Access::Decrement(_)) {
            (Role::Release, Operation::Leave(claim))
        } else if matches!(write, Access::Expire(_)) {
            (Role::Renew, Operation::Renew(claim))
        } else {
            return plain(write, facts);
        };
        if let Some(habits) = roles.learn(self.script, role) {
            habits.only_sets_ttl |= role == Role::Renew;
            habits.has_served_holder = true;
        }
        Some(operation)
    }

    /// The token that a script has found in the key before it wrote, or `None` if it has compared none. If the log
    /// proves that the key has another value, an argument that merely looks like a token cannot have matched.
    fn claim_before_write(&self, facts: &impl KeyFacts) -> Option<Claim<'a>> {
        let token = self.compared_token(facts, true).filter(|_| self.reads_token_first())?;
        let form = self.form_of(token);
        let may_be_in_key = form == Form::Shared
            || !facts.has_proved_holder()
            || facts.token(token).is_some()
            || facts.is_part_of_token(token);
        may_be_in_key.then(|| Claim { token, outcome: Outcome::Done, ttl: self.ttl(), form })
    }

    /// How the key stores this token: as one of several members if the script looks it up or removes it by name, as
    /// with `HEXISTS` or `ZREM`, and otherwise as its only value.
    pub(super) fn form_of(&self, token: &[u8]) -> Form {
        let names_token = |access: &Access<'_>| {
            let (Access::ReadMember(member) | Access::RemoveMember(member)) = access else {
                return false;
            };
            member.starts_with(token)
        };
        if self.accesses.iter().any(names_token) { Form::Shared } else { Form::Exclusive }
    }

    /// Whether the script has read the key's value or a member before its first write, and so could compare a token.
    fn reads_token_first(&self) -> bool {
        let mut reads = self.accesses.iter().take_while(|access| access.is_read());
        reads.any(|access| matches!(access, Access::ReadValue | Access::ReadMember(_)))
    }

    /// The last TTL that the script has set. A semaphore may set none, and remove old members with `ZREMRANGEBYSCORE`
    /// instead. The age at which it removes them is then the TTL.
    pub(super) fn ttl(&self) -> Option<i64> {
        self.accesses
            .iter()
            .rev()
            .find_map(|access| {
                if let Access::Expire(ttl) | Access::Store { ttl: Some(ttl), .. } = *access {
                    Some(ttl)
                } else {
                    None
                }
            })
            .or(self.trimmed_after.filter(|age| *age > MIN_TRIM))
    }

    pub(super) fn arguments(&self) -> impl Iterator<Item = &'a [u8]> {
        self.words[..self.argument_count].iter().copied()
    }

    /// The numeric arguments that may be TTLs or flags. Tokens and times with a fraction are left out, but timestamps
    /// in whole seconds or milliseconds are not.
    pub(super) fn numbers(&self) -> impl Iterator<Item = i64> {
        self.arguments().filter(|word| !looks_like_token(word) && !is_time(word)).filter_map(number)
    }

    /// Whether the client has passed an empty string, which may be a token that it has forgotten to set.
    pub(super) fn has_empty_argument(&self) -> bool {
        self.arguments().any(|word| word.is_empty())
    }

    /// The token of a script that may have failed. An argument that has the holder's token inside it, such as a JSON
    /// value, stands for that token if the script has renewed or released successfully before. Otherwise the different
    /// encoding may be the very reason for the failure. The token of a former holder counts wherever it is, as in the
    /// MessagePack of BullMQ.
    pub(super) fn presented_token(&self, facts: &impl KeyFacts, roles: &Roles) -> Option<&'a [u8]> {
        self.compared_token(facts, roles.habits(self.script).has_served_holder)
    }

    /// Guesses which token the script has compared with the key, because `MONITOR` shows the `GET` but not the
    /// comparison. The most reliable source comes first: a member that the script has looked up, a known token among
    /// its words, a known token inside an argument, any argument that looks like a token, and a known token in its
    /// text. The current holder's token counts inside an argument only with `may_be_part`.
    fn compared_token(&self, facts: &impl KeyFacts, may_be_part: bool) -> Option<&'a [u8]> {
        let mut members = self.accesses.iter().filter_map(|access| {
            if let Access::ReadMember(member) = *access { Some(member) } else { None }
        });
        let is_known = |word: &&[u8]| facts.token(word).is_some_and(|known| known.is_token);
        members
            .find(|member| {
                self.words.contains(member) && (looks_like_token(member) || is_known(member))
            })
            .or_else(|| self.words.iter().copied().find(is_known))
            .or_else(|| self.arguments().find_map(|word| facts.token_in(word, may_be_part)))
            .or_else(|| self.arguments().find(|word| looks_like_token(word)))
            .or_else(|| facts.token_in(self.text, true))
    }
}
