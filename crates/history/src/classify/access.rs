//! What single Redis commands do to their keys.

use super::sorted_set::Addition;
use crate::NEVER;
use crate::names::{as_digest, digest_of};
use crate::request::{Command, number};
use crate::verb::Verb;

/// What must hold for a write to happen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Condition<'a> {
    Always,
    Missing,
    Exists,
    /// The key must have this value, or a value with this digest.
    Equals(&'a [u8]),
}

/// What one command does to one key, whichever of several equivalent commands the client has chosen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Access<'a> {
    ReadValue,
    /// Reads a field of a hash, or a member of a set.
    ReadMember(&'a [u8]),
    /// Reads whether the key exists, or its size.
    ReadSize,
    ReadTtl,
    /// Stores a string. Without a `ttl`, the key keeps the TTL that it has.
    Store {
        value: &'a [u8],
        condition: Condition<'a>,
        ttl: Option<i64>,
    },
    /// Adds a member to a set, or a field with its `value` to a hash.
    AddMember {
        member: &'a [u8],
        value: &'a [u8],
        condition: Condition<'a>,
    },
    /// Lowers a field of a hash. Reentrant locks count there how often their holder has locked.
    Decrement(&'a [u8]),
    RemoveMember(&'a [u8]),
    Delete(Condition<'a>),
    Expire(i64),
    /// Like `Store`, for a field of a hash with a TTL of its own.
    StoreField {
        field: &'a [u8],
        value: &'a [u8],
        condition: Condition<'a>,
        ttl: Option<i64>,
    },
    ExpireField {
        field: &'a [u8],
        ttl: i64,
    },
    /// The key is moved here from another shard.
    Arrive,
    /// Increments or decrements the key, which is therefore a counter.
    Count,
    /// A command with this name, whose effect is not modelled.
    Unknown(&'a [u8]),
}

impl Access<'_> {
    pub(crate) fn is_read(self) -> bool {
        self.rank() == 0
    }

    /// How much a call says about the purpose of its script; 0 for a read. The highest rank decides: a script that
    /// counts down with `HINCRBY` and then calls `DEL` has released the lock.
    pub(super) fn rank(self) -> u8 {
        match self {
            Access::ReadValue | Access::ReadMember(_) | Access::ReadSize | Access::ReadTtl => 0,
            Access::AddMember { .. } => 1,
            Access::Expire(_) => 2,
            Access::Unknown(_)
            | Access::Arrive
            | Access::StoreField { .. }
            | Access::ExpireField { .. } => 3,
            Access::Decrement(_) => 4,
            Access::RemoveMember(_) => 5,
            Access::Store { .. } | Access::Count => 6,
            Access::Delete(_) => 7,
        }
    }
}

/// Converts a command's time argument to a TTL in microseconds. `unit` is the length of its unit in microseconds.
/// `origin` is 0 for a duration, and the current time for an absolute time such as that of `PEXPIREAT`.
fn ttl(word: &[u8], unit: i64, origin: i64) -> Option<i64> {
    Some(number(word)?.saturating_mul(unit).saturating_sub(origin).clamp(0, NEVER))
}

pub(super) const SECOND: i64 = 1_000_000;
pub(super) const MILLISECOND: i64 = 1_000;

/// Parses the options of `SET`, `MSETEX` or `HSETEX`, from the word at `first` on, into the condition and the TTL. The
/// TTL is [`NEVER`] without an option for it, and `None` with `KEEPTTL`. Returns `None` if an option is unknown or
/// invalid, because the effect of the command is then not known.
fn set_options<'a>(
    command: Command<'a>,
    first: usize,
    now: i64,
) -> Option<(Condition<'a>, Option<i64>)> {
    let mut condition = Condition::Always;
    let mut lifetime = Some(NEVER);
    let mut words = command.words_from(first);
    while let Some(word) = words.next() {
        let is = |name: &str| word.eq_ignore_ascii_case(name.as_bytes());
        if is("NX") || is("FNX") {
            condition = Condition::Missing;
        } else if is("PX") || is("EX") {
            let unit = if is("PX") { MILLISECOND } else { SECOND };
            lifetime = Some(ttl(words.next()?, unit, 0).filter(|&ttl| ttl > 0)?);
        } else if is("PXAT") || is("EXAT") {
            lifetime =
                Some(ttl(words.next()?, if is("PXAT") { MILLISECOND } else { SECOND }, now)?);
        } else if is("XX") || is("FXX") {
            condition = Condition::Exists;
        } else if is("IFEQ") {
            condition = Condition::Equals(words.next()?);
        } else if is("IFDEQ") {
            // The digest of the very value that is stored makes this a renewal, like `SET k v IFEQ v`.
            let digest = words.next()?;
            let value = command.word(2);
            let is_own = as_digest(digest) == Some(digest_of(value));
            condition = Condition::Equals(if is_own { value } else { digest });
        } else if is("FIELDS") {
            break;
        } else if is("KEEPTTL") {
            lifetime = None;
        } else if !is("GET") {
            return None;
        }
    }
    Some((condition, lifetime))
}

/// Calls `visit` with each key of a command that ran at `now`, and with what the command does to that key. A command
/// that is not modelled yields [`Access::Unknown`] for its first argument, and so does an option that is not
/// modelled. Scripts, flushes and some other commands, such as `TYPE` and `MIGRATE`, yield nothing.
pub(crate) fn accesses<'a>(
    command: Command<'a>,
    now: i64,
    mut visit: impl FnMut(&'a [u8], Access<'a>),
) {
    use Condition::{Always, Equals, Missing};
    use Verb::*;
    let word = |index| command.word(index);
    let key = word(1);
    let length = command.words().len();
    let unknown = Access::Unknown(word(0));
    let store = |value, options: Option<_>| {
        options.map_or(unknown, |(condition, ttl)| Access::Store { value, condition, ttl })
    };
    let expire = |unit, origin| match ttl(word(2), unit, origin) {
        Some(ttl) if length == 3 => Access::Expire(ttl),
        Some(_) | None => unknown,
    };
    let add = |member, value, condition| Access::AddMember { member, value, condition };
    let pairs =
        |first: usize| command.words_from(first).zip(command.words_from(first + 1)).step_by(2);
    match command.verb {
        Set => visit(key, store(word(2), set_options(command, 3, now))),
        SetEx | PSetEx => {
            let ttl = ttl(word(2), if command.verb == SetEx { SECOND } else { MILLISECOND }, 0);
            visit(key, store(word(3), ttl.map(|ttl| (Always, Some(ttl)))));
        }
        SetNx | MSetNx | GetSet | MSet => {
            let condition = if matches!(command.verb, SetNx | MSetNx) { Missing } else { Always };
            pairs(1)
                .for_each(|(key, value)| visit(key, store(value, Some((condition, Some(NEVER))))));
        }
        MSetEx => {
            let options = set_options(command, 2 + 2 * command.count(1), now);
            pairs(2)
                .take(command.count(1))
                .for_each(|(key, value)| visit(key, store(value, options)));
        }
        Del | Unlink | GetDel => {
            command.words_from(1).for_each(|key| visit(key, Access::Delete(Always)))
        }
        DelEx if length == 2 => visit(key, Access::Delete(Always)),
        DelEx if length == 4 && is_any(word(2), &["IFEQ", "IFDEQ"]) => {
            visit(key, Access::Delete(Equals(word(3))))
        }
        DelIfEq => visit(key, Access::Delete(Equals(word(2)))),
        Expire => visit(key, expire(SECOND, 0)),
        PExpire => visit(key, expire(MILLISECOND, 0)),
        ExpireAt => visit(key, expire(SECOND, now)),
        PExpireAt => visit(key, expire(MILLISECOND, now)),
        Persist => visit(key, Access::Expire(NEVER)),
        Get | GetRange | HGetAll | HMGet | HKeys | HVals | Digest => visit(key, Access::ReadValue),
        MGet => command.words_from(1).for_each(|key| visit(key, Access::ReadValue)),
        HGet | HExists | ZScore | ZRank | SIsMember => visit(key, Access::ReadMember(word(2))),
        Exists => command.words_from(1).for_each(|key| visit(key, Access::ReadSize)),
        HLen | ZCard | ZCount | SCard => visit(key, Access::ReadSize),
        Ttl | PTtl | ExpireTime | PExpireTime | HTtl | HPTtl => visit(key, Access::ReadTtl),
        HSet | HMSet => pairs(2).for_each(|(field, value)| visit(key, add(field, value, Always))),
        HSetEx | HExpire | HPExpire | HExpireAt | HPExpireAt => {
            field_accesses(command, now, &mut |access| visit(key, access))
                .unwrap_or_else(|| visit(key, unknown));
        }
        HSetNx => visit(key, add(word(2), word(3), Missing)),
        HIncrBy if word(3).starts_with(b"-") => visit(key, Access::Decrement(word(2))),
        HIncrBy => visit(key, add(word(2), b"", Always)),
        SAdd => command.words_from(2).for_each(|member| visit(key, add(member, b"", Always))),
        // The other options decide only which score a member has.
        ZAdd if Addition(command).is_followed() => {
            let condition = if Addition(command).has("XX") { Condition::Exists } else { Always };
            Addition(command)
                .pairs()
                .for_each(|(_, member)| visit(key, add(member, b"", condition)));
        }
        HDel | ZRem | SRem => {
            command.words_from(2).for_each(|it| visit(key, Access::RemoveMember(it)))
        }
        Incr | IncrBy | Decr | DecrBy => visit(key, Access::Count),
        RestoreAsking => visit(key, Access::Arrive),
        Other if is_any(word(0), &["RENAME", "RENAMENX", "COPY"]) => {
            command.words_from(1).take(2).for_each(|key| visit(key, unknown));
        }
        DelEx | ZAdd | Restore | Other => visit(key, unknown),
        // A lease that migrates is picked up at the server where its key arrives, with `RESTORE-ASKING`.
        Migrate => {}
        // Semaphores remove expired members with this command. `shadow/scores.rs` treats that as an expiry, and no write.
        ZRemRangeByScore => {}
        Eval | EvalSha | Fcall | EvalRo | EvalShaRo | FcallRo | Script | FlushAll | FlushDb
        | SwapDb | Type | Watch | StrLen | ZRange | Keys | Echo | Publish | SPublish
        | Subscribe | Unsubscribe | ZRevRange | ZRangeByScore | SMembers | Time | Dump | Touch => {}
    }
}

/// Calls `visit` for each field of `HSETEX`, or of `HEXPIRE` and its variants, which give the fields of a hash TTLs of
/// their own. Returns `None` if the command has an option that is not modelled, as in `HEXPIRE k 10 GT FIELDS 1 f`.
fn field_accesses<'a>(
    command: Command<'a>,
    now: i64,
    visit: &mut dyn FnMut(Access<'a>),
) -> Option<()> {
    let options = command.words_from(2).position(|word| is_any(word, &["FIELDS"]))?;
    // Skips the name, the key, the options, `FIELDS` and the number of fields.
    let mut words = command.words_from(options + 4);
    if command.verb == Verb::HSetEx {
        let (condition, ttl) = set_options(command, 2, now)?;
        while let Some((field, value)) = words.next().zip(words.next()) {
            visit(Access::StoreField { field, value, condition, ttl });
        }
    } else {
        let unit = if matches!(command.verb, Verb::HExpire | Verb::HExpireAt) {
            SECOND
        } else {
            MILLISECOND
        };
        let origin = if matches!(command.verb, Verb::HExpire | Verb::HPExpire) { 0 } else { now };
        let ttl = ttl(command.word(2), unit, origin).filter(|_| options == 1)?;
        words.for_each(|field| visit(Access::ExpireField { field, ttl }));
    }
    Some(())
}

/// Whether the first argument of the command with this name is known to be a key, and so may appear in a report. The
/// first argument of an unknown command may be a password, as with a renamed `AUTH`. An empty name stands for an access
/// whose key is already known, such as that of a script.
pub(crate) fn begins_with_key(name: &[u8]) -> bool {
    const WRITES: [&str; 17] = [
        "LPOP",
        "RPOP",
        "BLPOP",
        "BRPOP",
        "LREM",
        "LMOVE",
        "BLMOVE",
        "RPOPLPUSH",
        "BRPOPLPUSH",
        "SPOP",
        "ZPOPMIN",
        "BZPOPMIN",
        "APPEND",
        "SETRANGE",
        "SETBIT",
        "GETEX",
        "RENAME",
    ];
    Verb::of(name) != Verb::Other || name.is_empty() || is_any(name, &WRITES) || adds_element(name)
}

/// Whether a command that has no [`Verb`] leaves a collection in its key. Such a key denies every `SET NX`.
pub(crate) fn adds_element(name: &[u8]) -> bool {
    is_any(name, &["LPUSH", "RPUSH", "XADD", "ZINCRBY", "GEOADD", "PFADD"])
}

/// Whether a command that has no [`Verb`] is known to leave a collection in place. Any other, such as `LPOP`, may
/// remove the last element and so free the key.
pub(crate) fn keeps_elements(name: &[u8]) -> bool {
    const NAMES: [&str; 12] = [
        "LLEN", "LRANGE", "LINDEX", "LPOS", "LSET", "XLEN", "XRANGE", "XACK", "XTRIM", "HSCAN",
        "SSCAN", "ZSCAN",
    ];
    is_any(name, &NAMES)
}

pub(crate) fn is_any(word: &[u8], names: &[&str]) -> bool {
    names.iter().any(|name| word.eq_ignore_ascii_case(name.as_bytes()))
}
