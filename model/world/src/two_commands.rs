//! Calls of home-made locks that take two commands: `SETNX` and `EXPIRE`, or `GET` and `DEL`. Anything
//! can happen between the two. The program sees one call, which ends with the last reply.

use leasehold_protocol::{Answer, Command, Span};

use crate::effects::Effects;
use crate::message::{Message, Value};
use crate::node::Node;
use crate::scope::Scope;
use crate::time::WorldTime;
use crate::world::World;

/// One of the two commands of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Half {
    /// Creates the key without a TTL.
    Setnx,
    /// Gives the key a TTL, whatever its value.
    Expire,
    /// Reads the value, which the client compares with its token.
    Get,
    /// Deletes the key, whatever its value.
    Del,
}

impl Half {
    /// What `message` is, if its call takes two commands in this scope.
    #[inline]
    pub(crate) fn of(scope: &Scope, message: Message) -> Option<Half> {
        let calls = &scope.tasks().calls;
        if !calls.sets_ttl_separately && !calls.reads_before_release {
            return None;
        }
        match (message.command(), message.is_second_half()) {
            (Command::Set, false) if calls.sets_ttl_separately => Some(Half::Setnx),
            (Command::Set, true) => Some(Half::Expire),
            (Command::Release, false) if calls.reads_before_release => Some(Half::Get),
            (Command::Release, true) => Some(Half::Del),
            (Command::Set | Command::Extend | Command::Release | Command::Kill, _) => None,
        }
    }

    /// The name of the Redis command.
    pub fn verb(self) -> &'static str {
        match self {
            Half::Setnx => "SETNX",
            Half::Expire => "EXPIRE",
            Half::Get => "GET",
            Half::Del => "DEL",
        }
    }

    /// Runs the command for the lease whose token is `value`.
    pub(crate) fn run<I: WorldTime>(self, node: &mut Node<I>, value: Value, ttl: Span) -> Answer {
        match self {
            Half::Setnx if node.key.is_none() => (node.key, node.gone_at) = (value, I::never()),
            Half::Setnx => return Answer::Foreign,
            Half::Expire | Half::Get | Half::Del if node.key.is_none() => return Answer::Missing,
            Half::Expire => node.gone_at = node.now.key_gone_at(ttl),
            Half::Get if node.key == value => {}
            Half::Get => return Answer::Foreign,
            Half::Del => node.clear(),
        }
        Answer::Done
    }
}

impl<I: WorldTime, const N: usize, const C: usize> World<I, N, C> {
    /// Sends the second command of a call if `reply` leads to one, and returns whether it did.
    pub(crate) fn continue_call(
        &mut self,
        scope: &Scope,
        (c, n): (u8, u8),
        reply: Message,
        effects: &mut Effects<I>,
    ) -> bool {
        let client = &self.clients[usize::from(c)];
        let is_awaited =
            reply.generation() == client.generation && !client.ignores(scope, Command::Set);
        let sent = match effects.half {
            _ if reply.answer() != Some(Answer::Done) => return false,
            Some(Half::Setnx) if is_awaited => &mut effects.sent.set,
            Some(Half::Get) => &mut effects.sent.release,
            Some(Half::Setnx | Half::Expire | Half::Del) | None => return false,
        };
        sent.insert(n);
        self.send(scope, (c, n), reply.second_half(), effects);
        true
    }
}
