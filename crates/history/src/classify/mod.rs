//! Turns what a request did to one key into an operation on a lock.
//!
//! | term | meaning |
//! |---|---|
//! | token | the value that identifies a holder in the key |
//! | plain command | a command that a client sends outside a script |
//! | call | a command that a script runs; `MONITOR` shows calls, but no replies, and a proxy sees the opposite |
//! | access | what one command or call does to one key |
//! | operation | what a whole request means for a lock: acquire, renew, release, and so on |
//! | claim | the token, TTL and outcome of an operation that names a token |
//! | role, habits | what a script is for, and what it has done in earlier runs |
//!
//! [`plain`] classifies a plain command. `script` classifies a script by its calls, with `store` and `read_only` for
//! two of the cases. `answered` classifies a script by its reply.

pub(crate) mod access;
pub(crate) mod answered;
mod read_only;
mod returns;
pub(crate) mod roles;
pub(crate) mod script;
pub(crate) mod sorted_set;
mod store;
pub(crate) mod text;

use access::{Access, Condition};

/// A longer value is data, and no token.
pub(crate) const MAX_TOKEN: usize = 512;
/// A shorter value, such as `1` or `locked`, may be used by several clients, so it does not identify a holder.
pub(crate) const MIN_UNIQUE_TOKEN: usize = 8;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Done,
    /// The command has not found what it needs: its token, or a free key.
    Refused,
    /// The server has answered with an error, and has not run the command.
    Rejected,
    Unknown,
}

impl Outcome {
    pub(crate) fn of(is_done: bool) -> Outcome {
        if is_done { Outcome::Done } else { Outcome::Refused }
    }
}

/// How a key stores its holders.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Form {
    /// The key's value is the token of one holder, and is stored only if the key is free.
    Exclusive,
    /// The key's value is the token of one holder, and replaces whatever the key had before.
    Unchecked,
    /// The key has any number of holders, as fields or members.
    Shared,
}

/// The details of an operation that names a token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Claim<'a> {
    pub(crate) token: &'a [u8],
    pub(crate) outcome: Outcome,
    pub(crate) ttl: Option<i64>,
    pub(crate) form: Form,
}

impl<'a> Claim<'a> {
    /// The claim of a plain command. Its outcome is unknown, because `MONITOR` shows no replies.
    fn plain(token: &'a [u8], ttl: Option<i64>) -> Self {
        Claim { token, outcome: Outcome::Unknown, ttl, form: Form::Exclusive }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Operation<'a> {
    Acquire(Claim<'a>),
    /// An attempt that sets the TTL even if it is denied.
    AcquireAndExpire(Claim<'a>),
    Renew(Claim<'a>),
    /// A renewal that stores the token again, and so may create the key. `has_failed` is set if the script's calls or
    /// its reply show that it did not find its token.
    Restore {
        claim: Claim<'a>,
        has_failed: bool,
    },
    Release(Claim<'a>),
    /// A holder that has locked more than once unlocks once.
    Leave(Claim<'a>),
    /// The token replaces another one, which the client has named.
    Exchange(Claim<'a>),
    /// The connection that has just won the key stores another value in it.
    Rewrite(Claim<'a>),
    /// A deadline replaces the one in the key, as with `GETSET`.
    TakeOver(Claim<'a>),
    /// A client asks whether the key has this token. The token is empty if the client compares by itself.
    Query(&'a [u8]),
    /// A client looks whether the key is free.
    Check,
    /// The key arrives from another server.
    Arrive,
    Delete,
    Expire(i64),
    /// Another value is stored, if `always` or if the key exists.
    Overwrite {
        value: &'a [u8],
        ttl: Option<i64>,
        always: bool,
    },
    Count,
    /// A command with this name, whose effect is not known. The name may be empty, as for a script or an `HSET`.
    Unknown(&'a [u8]),
}

impl<'a> Operation<'a> {
    pub(crate) fn is_attempt(self) -> bool {
        matches!(self, Operation::Acquire(_) | Operation::AcquireAndExpire(_))
    }

    pub(crate) fn claim(mut self) -> Option<Claim<'a>> {
        self.claim_mut().copied()
    }

    pub(crate) fn claim_mut(&mut self) -> Option<&mut Claim<'a>> {
        use Operation::*;
        match self {
            Acquire(claim)
            | AcquireAndExpire(claim)
            | TakeOver(claim)
            | Rewrite(claim)
            | Renew(claim)
            | Restore { claim, .. }
            | Exchange(claim)
            | Release(claim)
            | Leave(claim) => Some(claim),
            Query(_)
            | Check
            | Arrive
            | Delete
            | Expire(_)
            | Overwrite { .. }
            | Count
            | Unknown(_) => None,
        }
    }
}

/// What is known about a token of a key.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TokenFacts {
    /// The script with which the token's last lease began, if the log shows that.
    pub(crate) acquired_by: Option<roles::ScriptId>,
    /// Whether a client has tried to store the token. Otherwise it may be any argument of a script.
    pub(crate) is_token: bool,
    /// Whether the node should be storing the token at this time.
    pub(crate) is_stored: bool,
    /// Whether the token was stored, here or by a majority, and its client has neither released it nor missed it.
    pub(crate) is_open: bool,
    /// Whether the log proves that the node has stored the token.
    pub(crate) is_proved: bool,
    /// Whether the token was stored until its TTL ended.
    pub(crate) has_expired: bool,
    /// Whether the token expired less than a TTL ago, and had no earlier lease.
    pub(crate) has_just_expired: bool,
    pub(crate) ttl: i64,
}

impl TokenFacts {
    /// Whether the token's lease began with a plain command or with a script other than `script`.
    fn is_acquired_without(self, script: roles::ScriptId) -> bool {
        self.acquired_by.is_some_and(|acquirer| acquirer != script)
    }
}

/// What is known about one key at one node.
pub(crate) trait KeyFacts {
    fn token(&self, token: &[u8]) -> Option<TokenFacts>;
    /// The last token that the key has stored.
    fn last_token(&self) -> Option<&[u8]>;
    /// Whether the log proves which token the key has.
    fn has_proved_holder(&self) -> bool;
    /// The part of `word` that is the token of a former holder, or with `may_hold` also that of the latest holder.
    fn token_in<'w>(&self, word: &'w [u8], may_hold: bool) -> Option<&'w [u8]>;
    /// Whether this word is a part or the digest of a holder's value.
    fn is_part_of_token(&self, word: &[u8]) -> bool;
    /// Whether a client has just looked whether the key is free, before it stores this value.
    fn was_checked(&self, value: &[u8]) -> bool;
    /// Whether `value` is a time, and the key's last token was a time too.
    fn is_deadline(&self, value: &[u8]) -> bool;
    /// Whether a script has ever released the key.
    fn has_release_script(&self) -> bool;
}

/// What a plain command means for a lock, or `None` if it means nothing. `ZREM k x` and `HEXISTS k x` count only if `x`
/// is a known token, because ordinary collections get these commands too.
pub(crate) fn plain<'a>(access: Access<'a>, facts: &impl KeyFacts) -> Option<Operation<'a>> {
    Some(match access {
        Access::Store { value, condition, ttl } => plain_store(value, condition, ttl, facts)?,
        Access::Delete(Condition::Equals(token)) if token.len() <= MAX_TOKEN => {
            Operation::Release(Claim::plain(token, None))
        }
        Access::Delete(Condition::Equals(_)) => Operation::Unknown(b"DELEX"),
        Access::Delete(_) => Operation::Delete,
        Access::RemoveMember(member) => {
            facts.token(member)?;
            Operation::Release(Claim { form: Form::Shared, ..Claim::plain(member, None) })
        }
        Access::Expire(ttl) => Operation::Expire(ttl),
        Access::Count => Operation::Count,
        Access::Unknown(name) => Operation::Unknown(name),
        // Some locks are acquired with `HSETNX k owner TOKEN`, and get their TTL from a second command.
        Access::AddMember { value, condition: Condition::Missing, .. }
            if script::looks_like_token(value) =>
        {
            Operation::Acquire(Claim::plain(value, Some(crate::NEVER)))
        }
        Access::AddMember { .. }
        | Access::Decrement(_)
        | Access::StoreField { .. }
        | Access::ExpireField { .. } => Operation::Unknown(b""),
        Access::Arrive => Operation::Arrive,
        Access::ReadMember(member) => facts.token(member).map(|_| Operation::Query(member))?,
        Access::ReadValue | Access::ReadSize | Access::ReadTtl => return None,
    })
}

/// What a plain `SET` or one of its variants means for a lock. `NX` acquires, and `SET k v IFEQ v` renews. Any other
/// write overwrites the key, unless its value or the commands before it show that it is a step of a lock.
fn plain_store<'a>(
    value: &'a [u8],
    condition: Condition<'a>,
    ttl: Option<i64>,
    facts: &impl KeyFacts,
) -> Option<Operation<'a>> {
    let claim = Claim::plain(value, ttl);
    let may_be_token = value.len() <= MAX_TOKEN;
    let is_unique = value.len() >= MIN_UNIQUE_TOKEN;
    let is_holders_token = || facts.token(value).is_some_and(|known| known.is_stored && is_unique);
    Some(match condition {
        Condition::Missing if may_be_token => Operation::Acquire(claim),
        Condition::Equals(old) if old == value && may_be_token => Operation::Renew(claim),
        Condition::Missing | Condition::Equals(_) => Operation::Unknown(b"SET"),
        // Some locks store their deadline, and waiters replace one that has passed with `GETSET`.
        Condition::Always if facts.is_deadline(value) => Operation::TakeOver(claim),
        // Some locks send `EXISTS` and then `SETEX`, instead of `SET NX`.
        Condition::Always if facts.was_checked(value) && may_be_token && !is_holders_token() => {
            Operation::Acquire(Claim { outcome: Outcome::Done, form: Form::Unchecked, ..claim })
        }
        Condition::Exists | Condition::Always => match facts.token(value) {
            Some(_) if condition == Condition::Exists && is_unique => {
                Operation::Renew(Claim { form: Form::Unchecked, ..claim })
            }
            // Storing the value that the key already has changes only its TTL.
            Some(known) if known.is_stored => Operation::Expire(ttl?),
            Some(_) | None => {
                Operation::Overwrite { value, ttl, always: condition == Condition::Always }
            }
        },
    })
}
