//! Turns what a request did to one key into an operation on a lock.

pub(crate) mod access;
pub(crate) mod answered;
pub(crate) mod roles;
pub(crate) mod script;
pub(crate) mod text;

use access::{Access, Condition};

/// Longer values are data.
pub(crate) const MAX_TOKEN: usize = 512;
/// Shorter values, such as `1` or `locked`, are equal by chance.
pub(crate) const MIN_UNIQUE_TOKEN: usize = 8;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Done,
    /// It has not found what it needs: its token, or a free key.
    Refused,
    /// The server has answered with an error, and has not run it.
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
    /// One, as its value, and only if it is free.
    Exclusive,
    /// One, whatever it has stored before.
    Unchecked,
    /// Any number, as fields or members.
    Shared,
}

/// An operation that names a token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Claim<'a> {
    pub(crate) token: &'a [u8],
    pub(crate) outcome: Outcome,
    pub(crate) ttl: Option<i64>,
    pub(crate) form: Form,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Operation<'a> {
    Acquire(Claim<'a>),
    /// An attempt that sets the TTL even if it is denied.
    AcquireAndExpire(Claim<'a>),
    Renew(Claim<'a>),
    /// A renewal that stores the token, which may create the key. If it does so only if the key is free, it
    /// `has_failed` to find its token.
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
    /// A client asks whether the key has this token. If it is empty, the client compares by itself.
    Ask(&'a [u8]),
    /// A client looks whether the key is free.
    Check,
    /// The key arrives from another server.
    Arrive,
    Delete,
    Expire(i64),
    /// Another value is stored, if `always` or if the key exists.
    Overwrite {
        ttl: Option<i64>,
        always: bool,
    },
    Count,
    /// The name of the command; empty for a script.
    Unknown(&'a [u8]),
}

impl<'a> Operation<'a> {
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
            Ask(_)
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
    /// The script with which its last lease began, if the log shows that.
    pub(crate) acquired_by: Option<roles::ScriptId>,
    /// Whether a client has tried to store it. Otherwise it may be any argument.
    pub(crate) is_token: bool,
    /// Whether the node should be storing it now.
    pub(crate) is_stored: bool,
    /// Whether it was stored, here or by a majority, and has not been released.
    pub(crate) is_open: bool,
    /// Whether the log proves that the node has stored it.
    pub(crate) is_proved: bool,
    /// Whether it was stored until its TTL ended.
    pub(crate) has_expired: bool,
    /// Whether that was less than a TTL ago, and the token had no earlier lease.
    pub(crate) has_just_expired: bool,
    pub(crate) ttl: i64,
}

/// What is known about one key at one node.
pub(crate) trait KeyFacts {
    fn token(&self, token: &[u8]) -> Option<TokenFacts>;
    /// The last token that it has stored.
    fn last_token(&self) -> Option<&[u8]>;
    /// Whether the log proves which token it has.
    fn is_known(&self) -> bool;
    /// The part of a word that is the token of a former holder, or with `may_hold` of any recent one.
    fn token_in<'w>(&self, word: &'w [u8], may_hold: bool) -> Option<&'w [u8]>;
    /// Whether this word is a part or the digest of a holder's value.
    fn is_part_of_token(&self, word: &[u8]) -> bool;
    /// Whether a client has just looked whether it is free, before it stores this value.
    fn was_checked(&self, value: &[u8]) -> bool;
    /// Whether a value is a time, and the key has had one like it.
    fn is_deadline(&self, value: &[u8]) -> bool;
    /// Whether a script has released it.
    fn has_release_script(&self) -> bool;
}

/// The operation of a command outside a script.
pub(crate) fn plain<'a>(access: Access<'a>, facts: &impl KeyFacts) -> Option<Operation<'a>> {
    let claim = |token, ttl| Claim { token, outcome: Outcome::Unknown, ttl, form: Form::Exclusive };
    Some(match access {
        Access::Store { value, condition, ttl } => match condition {
            Condition::Missing if value.len() > MAX_TOKEN => Operation::Unknown(b"SET"),
            Condition::Missing => Operation::Acquire(claim(value, ttl)),
            Condition::Equals(old) if old == value && value.len() <= MAX_TOKEN => {
                Operation::Renew(claim(value, ttl))
            }
            Condition::Equals(_) => Operation::Unknown(b"SET"),
            Condition::Always if facts.is_deadline(value) => Operation::TakeOver(claim(value, ttl)),
            Condition::Always
                if facts.was_checked(value)
                    && value.len() <= MAX_TOKEN
                    && facts
                        .token(value)
                        .is_none_or(|known| !known.is_stored || value.len() < MIN_UNIQUE_TOKEN) =>
            {
                Operation::Acquire(Claim {
                    outcome: Outcome::Done,
                    form: Form::Unchecked,
                    ..claim(value, ttl)
                })
            }
            Condition::Exists | Condition::Always => match facts.token(value) {
                Some(_) if condition == Condition::Exists && value.len() >= MIN_UNIQUE_TOKEN => {
                    Operation::Renew(Claim { form: Form::Unchecked, ..claim(value, ttl) })
                }
                Some(known) if known.is_stored => Operation::Expire(ttl?),
                Some(_) | None => {
                    Operation::Overwrite { ttl, always: condition == Condition::Always }
                }
            },
        },
        Access::Delete(Condition::Equals(token)) if token.len() <= MAX_TOKEN => {
            Operation::Release(claim(token, None))
        }
        Access::Delete(Condition::Equals(_)) => Operation::Unknown(b"DELEX"),
        Access::Delete(_) => Operation::Delete,
        Access::RemoveMember(member) => {
            facts.token(member)?;
            Operation::Release(Claim { form: Form::Shared, ..claim(member, None) })
        }
        Access::Expire(ttl) => Operation::Expire(ttl),
        Access::Count => Operation::Count,
        Access::Unknown(name) => Operation::Unknown(name),
        Access::AddMember { value, condition: Condition::Missing, .. }
            if script::looks_like_token(value) =>
        {
            Operation::Acquire(claim(value, Some(crate::NEVER)))
        }
        Access::AddMember { .. }
        | Access::Decrement(_)
        | Access::StoreField { .. }
        | Access::ExpireField { .. } => Operation::Unknown(b""),
        Access::Arrive => Operation::Arrive,
        Access::ReadMember(member) => facts.token(member).map(|_| Operation::Ask(member))?,
        Access::ReadValue | Access::ReadSize | Access::ReadTtl => return None,
    })
}
