//! A request on a key, and its effect.

use serde::{Deserialize, Serialize};

use super::{Key, Micros, NEVER, RequestId, Token};
use crate::{Fault, Role};

/// A request on one key, and what it did to it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Request {
    /// Finds the request again in another run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<RequestId>,
    pub node: usize,
    pub key: Key,
    pub database: u32,
    /// The key's position among the keys of the request.
    pub position: usize,
    /// What stays the same between runs: a script's digest, or a command with its conditions.
    pub signature: String,
    /// What its words suggest, for requests that were never seen to have an effect.
    pub hint: Hint,
    /// Whether the request may write.
    pub is_write: bool,
    /// Whether the request may depend on what the key has: `NX`, a script, or a transaction after `WATCH`.
    pub is_conditional: bool,
    /// Whether the request names a script only by its digest.
    pub needs_cache: bool,
    /// The index of the lock in the profile, and the role. Unknown while the program is learned.
    pub part: Option<(usize, Role)>,
    /// The fault that it has met.
    pub fault: Option<Fault>,
    /// The token among its arguments, if that is known.
    pub token: Option<Token>,
    /// Equal for requests with equal arguments. That tells waiters apart whose tokens were never stored.
    #[serde(default)]
    pub arguments: u64,
    /// The key before the request ran.
    pub before: Option<Stored>,
    /// The key after the request ran.
    pub after: Option<Stored>,
    /// The `DUMP` of a key that it has created or overwritten on a condition, while the program is learned.
    pub dump: Vec<u8>,
    /// When the request reached the proxy.
    pub arrived: Micros,
    /// When its reply was sent, or could no longer be.
    pub replied: Option<Micros>,
    /// When the client closed the connection, if a fault was delaying the reply.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hung_up: Option<Micros>,
    /// Whether the reply cannot reach the program.
    pub is_abandoned: bool,
    /// The first word of an error.
    pub error: Option<String>,
}

/// See [`Request::hint`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Hint {
    #[default]
    None,
    /// The request may delete a key.
    Deletes,
    /// The request may set a TTL, and deletes nothing.
    Expires,
}

/// What a key has.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stored {
    /// The value of a string, or one for each field of a hash. Empty for other types and large values.
    pub tokens: Vec<Token>,
    /// Equal for equal contents.
    pub content: u64,
    pub expires: Micros,
    /// Whether its value is a time in the near future.
    pub is_deadline: bool,
}

/// What a request has done to a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    None,
    /// The request has created the key, or joined its holders.
    Added,
    /// The request has deleted the key, or left its holders.
    Removed,
    /// The key has another token.
    Replaced,
    /// Only a counter has changed, as at a re-entry.
    Counted,
    /// The key has its first TTL.
    Armed,
    Renewed,
}

impl Request {
    pub fn effect(&self) -> Effect {
        let (before, after) = match (&self.before, &self.after) {
            (None, None) => return Effect::None,
            (None, Some(_)) => return Effect::Added,
            (Some(_), None) => return Effect::Removed,
            (Some(before), Some(after)) => (before, after),
        };
        let adds_own = self.token.is_some_and(|own| self.added().any(|token| token == own));
        let is_hash = before.tokens.len().max(after.tokens.len()) > 1;
        match (self.added().next().is_some(), self.removed().next().is_some()) {
            (true, true) if is_hash && self.removes_own_token() && !adds_own => Effect::Removed,
            (true, true) => Effect::Replaced,
            (true, false) => Effect::Added,
            (false, true) => Effect::Removed,
            _ if before.content != after.content => Effect::Counted,
            _ if before.expires == after.expires => Effect::None,
            _ if before.expires == NEVER => Effect::Armed,
            _ => Effect::Renewed,
        }
    }

    pub fn added(&self) -> impl Iterator<Item = Token> {
        tokens(&self.after).iter().copied().filter(|token| !tokens(&self.before).contains(token))
    }

    pub fn removed(&self) -> impl Iterator<Item = Token> {
        tokens(&self.before).iter().copied().filter(|token| !tokens(&self.after).contains(token))
    }

    /// Whether the request has removed the very token that it presents.
    pub(crate) fn removes_own_token(&self) -> bool {
        self.removed().any(|token| self.token == Some(token))
    }

    pub fn role(&self) -> Option<Role> {
        self.part.map(|(_, role)| role)
    }

    /// Whether the request has added data to a hash in which another field is the lock.
    pub(crate) fn is_on_other_field(&self) -> bool {
        self.role() == Some(Role::Check)
            && self.signature == "HSET"
            && self.effect() == Effect::Added
    }

    /// Whether the request is an attempt that has found the lock taken.
    pub(crate) fn is_denied(&self) -> bool {
        // A grant leaves the further keys of its script alone, such as a signal with a similar name.
        let may_be_lock = self.position == 0 || self.before.is_some();
        may_be_lock
            && self.role() == Some(Role::Acquire)
            && self.error.is_none()
            && self.effect() == Effect::None
    }
}

pub fn tokens(stored: &Option<Stored>) -> &[Token] {
    stored.as_ref().map_or(&[], |stored| &stored.tokens)
}
