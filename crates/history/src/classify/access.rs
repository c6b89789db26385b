//! What single commands do to their keys.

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
    /// The key has this value, or one with this digest.
    Equals(&'a [u8]),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Access<'a> {
    ReadValue,
    /// Of a field of a hash, or of a member of a set.
    ReadMember(&'a [u8]),
    /// Of whether the key exists, or of its size.
    ReadSize,
    ReadTtl,
    /// Without a `ttl`, the key keeps the one that it has.
    Store {
        value: &'a [u8],
        condition: Condition<'a>,
        ttl: Option<i64>,
    },
    /// `value` is that of a field.
    AddMember {
        member: &'a [u8],
        value: &'a [u8],
        condition: Condition<'a>,
    },
    /// Of the number of times that a holder has locked.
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
    /// The key is a counter.
    Count,
    /// The name of the command.
    Unknown(&'a [u8]),
}

/// A time in seconds or milliseconds from `origin`, as a TTL.
fn ttl(word: &[u8], unit: i64, origin: i64) -> Option<i64> {
    Some(number(word)?.saturating_mul(unit).saturating_sub(origin).clamp(0, NEVER))
}

const SECOND: i64 = 1_000_000;
const MILLISECOND: i64 = 1_000;

/// The options of `SET` or `HSETEX`; `None` if one is unknown or invalid.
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
            let (digest, value) = (words.next()?, command.word(2));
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

/// Calls `visit` with each key of a command that ran at `now`.
pub(crate) fn accesses<'a>(
    command: Command<'a>,
    now: i64,
    mut visit: impl FnMut(&'a [u8], Access<'a>),
) {
    use Condition::{Always, Equals, Missing};
    use Verb::*;
    let word = |index| command.word(index);
    let (key, length) = (word(1), command.words().len());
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
        DelEx if is_any(word(2), &["IFEQ", "IFDEQ"]) => visit(key, Access::Delete(Equals(word(3)))),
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
        HIncrBy | SAdd => visit(key, add(word(2), b"", Always)),
        ZAdd if word(2).eq_ignore_ascii_case(b"XX") => {
            visit(key, add(word(length - 1), b"", Condition::Exists));
        }
        ZAdd => visit(key, add(word(length - 1), b"", Always)),
        HDel | ZRem | SRem => {
            command.words_from(2).for_each(|it| visit(key, Access::RemoveMember(it)))
        }
        Incr | IncrBy | Decr | DecrBy => visit(key, Access::Count),
        RestoreAsking => visit(key, Access::Arrive),
        Other if is_any(word(0), &["RENAME", "RENAMENX", "COPY"]) => {
            command.words_from(1).take(2).for_each(|key| visit(key, unknown));
        }
        DelEx | Restore | Other => visit(key, unknown),
        // Its lease is followed to the server at which the key arrives.
        Migrate => {}
        // Semaphores let their members expire with it.
        ZRemRangeByScore => {}
        Eval | EvalSha | Fcall | EvalRo | EvalShaRo | FcallRo | Script | FlushAll | FlushDb
        | SwapDb | Type | Watch | StrLen | ZRange | Keys | Echo | Publish | SPublish
        | Subscribe | Unsubscribe | ZRevRange | ZRangeByScore | SMembers | Time | Dump | Touch => {}
    }
}

/// Those of a command that gives fields a TTL; `None` if it has an unknown option.
fn field_accesses<'a>(
    command: Command<'a>,
    now: i64,
    visit: &mut dyn FnMut(Access<'a>),
) -> Option<()> {
    let options = command.words_from(2).position(|word| is_any(word, &["FIELDS"]))?;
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

/// Whether the first argument of a command that is no [`Verb`] is a key. Of others, it may be a password.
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

/// Whether a command that is no [`Verb`] leaves a collection in its key.
pub(crate) fn adds_element(name: &[u8]) -> bool {
    is_any(name, &["LPUSH", "RPUSH", "XADD", "ZINCRBY", "GEOADD", "PFADD"])
}

/// Whether such a command is known to leave a collection in place. Any other may remove its last element.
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
