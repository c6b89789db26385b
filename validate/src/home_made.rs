//! The commands of home-made locks that the library does not send.
//!
//! Each lease of a trace has a token of its own, so that its key can be told from others. A constant
//! token is played by commands that do not compare.

use leasehold_protocol::{Answer, Command, Extend};
use leasehold_world::Scope;
use leasehold_world::two_commands::Half;
use redis::{Cmd, Value, cmd};

const EXPIRE_OR_SET: &str = "if redis.call('PEXPIRE', KEYS[1], ARGV[2]) == 0 then \
    redis.call('SET', KEYS[1], ARGV[1], 'PX', ARGV[2]) end return 1";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PlainCommand {
    Setnx,
    Expire,
    ExpireOrSet,
    Get { compares: bool },
    Del,
}

impl PlainCommand {
    /// What a client of `scope` sends for a command, or for this half of it. `None` if that is what
    /// the library sends.
    pub(crate) fn of(scope: &Scope, command: Command, half: Option<Half>) -> Option<PlainCommand> {
        let compares = scope.compares(command);
        Some(match half {
            Some(Half::Setnx) => PlainCommand::Setnx,
            Some(Half::Expire) => PlainCommand::Expire,
            Some(Half::Get) => PlainCommand::Get { compares },
            Some(Half::Del) => PlainCommand::Del,
            None if compares => return None,
            None if command == Command::Release => PlainCommand::Del,
            None if scope.config.extend() == Extend::Touch => PlainCommand::Expire,
            None => PlainCommand::ExpireOrSet,
        })
    }

    pub(crate) fn request(self, key: &str, token: &[u8], ttl_ms: u64) -> Cmd {
        match self {
            PlainCommand::Setnx => cmd("SETNX").arg((key, token)).clone(),
            PlainCommand::Expire => cmd("PEXPIRE").arg((key, ttl_ms)).clone(),
            PlainCommand::ExpireOrSet => {
                cmd("EVAL").arg((EXPIRE_OR_SET, 1, key, token, ttl_ms)).clone()
            }
            PlainCommand::Get { .. } => cmd("GET").arg(key).clone(),
            PlainCommand::Del => cmd("DEL").arg(key).clone(),
        }
    }

    /// What a reply means. `None` if no Redis server sends it.
    pub(crate) fn answer(self, reply: &Value, token: &[u8]) -> Option<Answer> {
        match (self, reply) {
            (PlainCommand::Get { compares }, Value::BulkString(stored)) => {
                Some(if compares && stored != token { Answer::Foreign } else { Answer::Done })
            }
            (PlainCommand::Get { .. }, _) => (*reply == Value::Nil).then_some(Answer::Missing),
            (_, Value::Int(1)) => Some(Answer::Done),
            (PlainCommand::Setnx, Value::Int(0)) => Some(Answer::Foreign),
            (_, Value::Int(0)) => Some(Answer::Missing),
            _ => None,
        }
    }
}
