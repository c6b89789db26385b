//! The scripts of this library, without Lua.

use std::borrow::Cow;

use leasehold_protocol::scripts::{self, CHANNEL_PREFIX};

use super::reply::{Reply, Text};
use super::scripts::{Script, ScriptContext, ScriptEngine};
use super::version::Since;

/// Runs the scripts that this library sends, and no others: it does in Rust what they do in Lua.
#[derive(Clone, Copy, Debug, Default)]
pub struct OwnScripts;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Action {
    Acquire,
    Extend,
    Exchange,
    ExtendOrSet,
    Release,
    ReleaseOne,
    ReleaseAndNotify,
    ReleaseAndNotifyTo,
    ReleaseLater,
}

pub(super) const UNKNOWN_SCRIPT: Text = Cow::Borrowed(
    b"ERR this simulated server runs only the scripts of leasehold; for others, give it a \
      ScriptEngine with a Lua interpreter",
);

const ACTIONS: &[(&str, Action)] = &[
    (scripts::RELEASE_ONE, Action::ReleaseOne),
    (scripts::RELEASE_AND_PUBLISH, Action::ReleaseAndNotify),
    (scripts::EXTEND, Action::Extend),
    (scripts::ACQUIRE, Action::Acquire),
    (scripts::EXCHANGE, Action::Exchange),
    (scripts::RELEASE, Action::Release),
    (scripts::RELEASE_AND_PUBLISH_TO, Action::ReleaseAndNotifyTo),
    (scripts::RELEASE_LATER, Action::ReleaseLater),
    (scripts::EXTEND_OR_SET, Action::ExtendOrSet),
];

fn action(text: &[u8]) -> Option<Action> {
    ACTIONS.iter().find(|(known, _)| known.as_bytes() == text).map(|(_, action)| *action)
}

/// The name in a marker, by which a client identifies a server process where it may not run `INFO`.
fn marker_name(text: &[u8]) -> Option<&[u8]> {
    let name = text.strip_prefix(scripts::MARKER.as_bytes())?.strip_suffix(b"'")?;
    (!name.contains(&b'\'')).then_some(name)
}

impl ScriptEngine for OwnScripts {
    fn compile(&mut self, text: &[u8]) -> Result<(), Text> {
        let is_known = action(text).is_some()
            || marker_name(text).is_some()
            || text == scripts::PROBE.as_bytes();
        if is_known { Ok(()) } else { Err(UNKNOWN_SCRIPT) }
    }

    fn run(
        &mut self,
        script: Script<'_>,
        keys: &[&[u8]],
        arguments: &[&[u8]],
        redis: &mut ScriptContext<'_>,
    ) -> Reply {
        if let Some(name) = marker_name(script.text) {
            let has_version = redis.version().has(Since::REDIS_7);
            return if has_version { Reply::bulk(name) } else { Reply::Nil };
        }
        if let [key, unused_key, calls @ ..] = arguments
            && script.text == scripts::PROBE.as_bytes()
        {
            let errors = calls.iter().map(|call| probe(redis, call, [key, unused_key]));
            return Reply::Array(errors.collect());
        }
        let Some(action) = action(script.text) else { return Reply::Error(UNKNOWN_SCRIPT) };
        let argument = |index: usize| arguments.get(index).copied().unwrap_or_default();
        let mut run = Run { script, keys, token: argument(0), ttl_ms: argument(1), redis };
        let result = match action {
            Action::Acquire => run.acquire(),
            Action::Extend => run.extend(),
            Action::Exchange => run.exchange(argument(2)),
            Action::ExtendOrSet => run.extend_or_set(),
            Action::Release => run.release(None),
            Action::ReleaseOne => run.release_one(),
            Action::ReleaseAndNotify => run.release(Some(CHANNEL_PREFIX.as_bytes())),
            Action::ReleaseAndNotifyTo => run.release(Some(argument(1))),
            Action::ReleaseLater => run.release_later(),
        };
        result.map_or_else(|ended| ended.0, Reply::Integer)
    }
}

/// The error of one command in [`scripts::PROBE`], or an empty text.
fn probe(redis: &mut ScriptContext<'_>, call: &[u8], keys: [&[u8]; 2]) -> Reply {
    let [asked, called] = keys.map(|key| {
        let mut words: Vec<&[u8]> = call.split(|byte| *byte == b' ').collect();
        words.insert(1, key);
        words
    });
    if !redis.is_permitted(&asked)
        && let Reply::Error(error) = redis.call(&called)
    {
        return Reply::bulk(&*error);
    }
    Reply::bulk("")
}

struct Run<'a, 'c> {
    script: Script<'a>,
    keys: &'a [&'a [u8]],
    token: &'a [u8],
    ttl_ms: &'a [u8],
    redis: &'a mut ScriptContext<'c>,
}

/// The reply of a script that ended early.
struct Ended(Reply);

/// Who has a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Holder {
    Nobody,
    Own,
    Other,
}

impl<'a> Run<'a, '_> {
    /// `GET` by `redis.pcall`. A key of another type is another's.
    fn holder(&mut self, key: &[u8]) -> Result<Holder, Ended> {
        match self.redis.call(&[b"GET", key]) {
            Reply::Nil => Ok(Holder::Nobody),
            Reply::Bulk(value) if value == self.token => Ok(Holder::Own),
            Reply::Error(error) if !error.starts_with(b"WRONGTYPE") => {
                Err(Ended(Reply::Error(error)))
            }
            Reply::Bulk(_)
            | Reply::Error(_)
            | Reply::Status(_)
            | Reply::Integer(_)
            | Reply::Array(_) => Ok(Holder::Other),
        }
    }

    /// `redis.call`, which an error ends.
    fn call(&mut self, command: &[&[u8]]) -> Result<Reply, Ended> {
        let reply = self.redis.call(command);
        let Reply::Error(error) = &reply else { return Ok(reply) };
        let line = self.line_of(command.first().copied().unwrap_or_default());
        Err(Ended(self.redis.uncaught(error, self.script, line)))
    }

    /// The line of the script that calls this command.
    fn line_of(&self, command: &[u8]) -> usize {
        let call = [b"redis.call('", command].concat();
        let lines = self.script.text.split(|byte| *byte == b'\n');
        lines.take_while(|line| !line.windows(call.len()).any(|part| part == call)).count() + 1
    }

    /// Whether a key is missing. The script ends with 0 if one is another's.
    fn any_missing(&mut self) -> Result<bool, Ended> {
        let mut missing = false;
        for key in self.keys {
            match self.holder(key)? {
                Holder::Other => return Err(Ended(Reply::Integer(0))),
                Holder::Nobody => missing = true,
                Holder::Own => {}
            }
        }
        Ok(missing)
    }

    fn set_all(&mut self) -> Result<i64, Ended> {
        for key in self.keys {
            self.call(&[b"SET", key, self.token, b"PX", self.ttl_ms])?;
        }
        Ok(1)
    }

    fn acquire(&mut self) -> Result<i64, Ended> {
        self.any_missing()?;
        self.set_all()
    }

    fn extend(&mut self) -> Result<i64, Ended> {
        if self.any_missing()? {
            return Ok(-1);
        }
        for key in self.keys {
            self.call(&[b"PEXPIRE", key, self.ttl_ms])?;
        }
        Ok(1)
    }

    fn exchange(&mut self, successor: &'a [u8]) -> Result<i64, Ended> {
        if self.any_missing()? {
            return Ok(-1);
        }
        self.token = successor;
        self.set_all()
    }

    fn extend_or_set(&mut self) -> Result<i64, Ended> {
        if self.any_missing()? {
            return self.set_all();
        }
        self.extend()
    }

    fn release_one(&mut self) -> Result<i64, Ended> {
        let key = self.keys.first().copied().unwrap_or_default();
        match self.redis.call(&[b"GET", key]) {
            Reply::Nil => Ok(-1),
            Reply::Bulk(value) if value == self.token => self.call(&[b"DEL", key]).map(|_| 1),
            Reply::Error(error) => Err(Ended(Reply::Error(error))),
            Reply::Bulk(_) | Reply::Status(_) | Reply::Integer(_) | Reply::Array(_) => Ok(0),
        }
    }

    /// The reply to a release, and the keys that have the token.
    fn own_keys(&mut self) -> Result<(i64, Vec<&'a [u8]>), Ended> {
        let mut answer = 1;
        let mut own = Vec::with_capacity(self.keys.len());
        for key in self.keys {
            match self.holder(key)? {
                Holder::Own => own.push(*key),
                Holder::Other => answer = 0,
                Holder::Nobody if answer == 1 => answer = -1,
                Holder::Nobody => {}
            }
        }
        Ok((answer, own))
    }

    fn release_later(&mut self) -> Result<i64, Ended> {
        let (answer, own) = self.own_keys()?;
        for key in own {
            self.call(&[b"PEXPIRE", key, self.ttl_ms])?;
        }
        Ok(answer)
    }

    fn release(&mut self, channel_prefix: Option<&[u8]>) -> Result<i64, Ended> {
        let (answer, own) = self.own_keys()?;
        for key in own {
            self.call(&[b"DEL", key])?;
            if let Some(prefix) = channel_prefix {
                let channel = [prefix, key].concat();
                self.redis.call(&[b"PUBLISH", &channel, b""]);
            }
        }
        Ok(answer)
    }
}
