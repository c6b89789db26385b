//! Commands on strings, which are what most locks are.

use super::arguments::{TimeOption, index_range, integer, is};
use super::call::{Call, Outcome};
use super::connection::Connection;
use super::keyspace::Value;
use super::reply::{Reply, Text};
use super::request::BULK_MAX;
use super::version::{Product, Since};
use super::{Server, errors, floats};

/// When a command stores the value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Condition<'a> {
    Always,
    /// `NX`
    Missing,
    /// `XX`
    Present,
    /// `IFEQ`
    Equal(&'a [u8]),
}

/// The options of `SET` and `MSETEX`.
#[derive(Clone, Copy, Debug)]
struct Options<'a> {
    condition: Condition<'a>,
    time: Option<(TimeOption, &'a [u8])>,
    keep_ttl: bool,
    get: bool,
}

impl<'a> Options<'a> {
    /// `has_get` and `has_ifeq` are whether the command has these options.
    fn parse(options: &[&'a [u8]], has_get: bool, has_ifeq: bool) -> Result<Options<'a>, Text> {
        let mut parsed =
            Options { condition: Condition::Always, time: None, keep_ttl: false, get: false };
        let mut options = options.iter().copied();
        while let Some(option) = options.next() {
            let condition = parsed.condition;
            if let Some(unit) = TimeOption::parse(option) {
                let value = options.next().ok_or(errors::SYNTAX)?;
                if parsed.keep_ttl || parsed.time.is_some_and(|(other, _)| other != unit) {
                    return Err(errors::SYNTAX);
                }
                parsed.time = Some((unit, value));
            } else if is(option, "NX")
                && matches!(condition, Condition::Always | Condition::Missing)
            {
                parsed.condition = Condition::Missing;
            } else if is(option, "XX")
                && matches!(condition, Condition::Always | Condition::Present)
            {
                parsed.condition = Condition::Present;
            } else if is(option, "IFEQ") && has_ifeq && condition == Condition::Always {
                parsed.condition = Condition::Equal(options.next().ok_or(errors::SYNTAX)?);
            } else if is(option, "KEEPTTL") && parsed.time.is_none() {
                parsed.keep_ttl = true;
            } else if is(option, "GET") && has_get {
                parsed.get = true;
            } else {
                return Err(errors::SYNTAX);
            }
        }
        Ok(parsed)
    }

    fn expires_ms(&self, now_ms: i64, command: &str) -> Result<Option<i64>, Text> {
        self.time.map(|(unit, value)| unit.expiry(value, now_ms, command)).transpose()
    }
}

pub(super) fn get(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    server.keys.string(connection.database, arguments[1]).map(Reply::optional)
}

pub(super) fn mget(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    let value = |key: &&[u8]| {
        let value = server.keys.string(connection.database, key);
        value.map_or(Reply::Nil, Reply::optional)
    };
    Ok(Reply::Array(arguments[1..].iter().map(value).collect()))
}

pub(super) fn getrange(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    let (first, last) = (integer(arguments[2])?, integer(arguments[3])?);
    let value = server.keys.string(connection.database, arguments[1])?.unwrap_or_default();
    if last < first && first < 0 {
        return Ok(Reply::bulk(""));
    }
    // Unlike in a list, an end before the beginning stands for the first byte.
    let last = last.max(-(value.len() as i64));
    Ok(Reply::bulk(&value[index_range(first, last, value.len())]))
}

pub(super) fn set(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    let (database, key, value) = (connection.database, arguments[1], arguments[2]);
    let options = Options::parse(&arguments[3..], true, server.version.has(Since::SET_IFEQ))?;
    let mut expires_ms = options.expires_ms(server.now_ms(), "set")?;
    let must_be_string = options.get || matches!(options.condition, Condition::Equal(_));
    let old = if must_be_string { server.keys.string(database, key)? } else { None };
    let is_met = match options.condition {
        Condition::Always => true,
        Condition::Missing => !server.keys.contains(database, key),
        Condition::Present => server.keys.contains(database, key),
        Condition::Equal(expected) => old == Some(expected),
    };
    let reply = match (options.get, is_met) {
        (true, _) => Reply::optional(old),
        (false, true) => Reply::OK,
        (false, false) => Reply::Nil,
    };
    if is_met {
        if options.keep_ttl {
            expires_ms = server.keys.expires_ms(database, key).flatten();
        }
        server.keys.set(database, key, Value::String(value.to_vec()), expires_ms);
    }
    Ok(reply)
}

pub(super) fn setnx(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    let (database, key) = (connection.database, arguments[1]);
    let is_missing = !server.keys.contains(database, key);
    if is_missing {
        server.keys.set(database, key, Value::String(arguments[2].to_vec()), None);
    }
    Ok(Reply::boolean(is_missing))
}

pub(super) fn setex(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    set_with_ttl(server, connection, arguments, TimeOption::Ex, "setex")
}

pub(super) fn psetex(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    set_with_ttl(server, connection, arguments, TimeOption::Px, "psetex")
}

fn set_with_ttl(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
    unit: TimeOption,
    command: &str,
) -> Result<Reply, Text> {
    let expires_ms = unit.expiry(arguments[2], server.now_ms(), command)?;
    let value = Value::String(arguments[3].to_vec());
    server.keys.set(connection.database, arguments[1], value, Some(expires_ms));
    Ok(Reply::OK)
}

pub(super) fn getset(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    let (database, key) = (connection.database, arguments[1]);
    let old = Reply::optional(server.keys.string(database, key)?);
    server.keys.set(database, key, Value::String(arguments[2].to_vec()), None);
    Ok(old)
}

pub(super) fn getdel(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    let (database, key) = (connection.database, arguments[1]);
    let old = Reply::optional(server.keys.string(database, key)?);
    server.keys.remove(database, key);
    Ok(old)
}

pub(super) fn mset(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    for pair in pairs(arguments, "mset")? {
        server.keys.set(connection.database, pair[0], Value::String(pair[1].to_vec()), None);
    }
    Ok(Reply::OK)
}

pub(super) fn msetnx(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    let database = connection.database;
    let are_missing =
        pairs(arguments, "msetnx")?.iter().all(|pair| !server.keys.contains(database, pair[0]));
    if are_missing {
        mset(server, connection, arguments)?;
    }
    Ok(Reply::boolean(are_missing))
}

/// The keys of a command, each with its value.
fn pairs<'a>(arguments: &'a [&'a [u8]], command: &str) -> Result<&'a [[&'a [u8]; 2]], Text> {
    let (pairs, rest) = arguments[1..].as_chunks();
    if rest.is_empty() { Ok(pairs) } else { Err(errors::wrong_arity(command)) }
}

pub(super) fn msetex(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    let database = connection.database;
    let is_redis = server.version.product() == Product::Redis;
    let count =
        integer(arguments[1]).ok().filter(|count| (1..=i64::from(i32::MAX)).contains(count));
    let count = count.ok_or(if is_redis {
        errors::MSETEX_COUNT_REDIS
    } else {
        errors::MSETEX_COUNT_VALKEY
    })?;
    let pairs = arguments[2..].split_at_checked(2 * count as usize);
    let (pairs, options) =
        pairs.ok_or(if is_redis { errors::MSETEX_PAIRS } else { errors::SYNTAX })?;
    let options = Options::parse(options, false, false)?;
    let expires_ms = options.expires_ms(server.now_ms(), "msetex")?;
    let is_met = pairs.iter().step_by(2).all(|key| match options.condition {
        Condition::Missing => !server.keys.contains(database, key),
        Condition::Present => server.keys.contains(database, key),
        Condition::Always | Condition::Equal(_) => true,
    });
    if is_met {
        for pair in pairs.as_chunks::<2>().0 {
            let (key, value) = (pair[0], Value::String(pair[1].to_vec()));
            let kept = server.keys.expires_ms(database, key).flatten();
            let expires_ms = if options.keep_ttl { kept } else { expires_ms };
            server.keys.set(database, key, value, expires_ms);
        }
    }
    Ok(Reply::boolean(is_met))
}

pub(super) fn delifeq(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    let (database, key) = (connection.database, arguments[1]);
    let is_equal = server.keys.string(database, key)? == Some(arguments[2]);
    Ok(Reply::boolean(is_equal && server.keys.remove(database, key)))
}

/// The conditions `IFDEQ` and `IFDNE` are missing.
pub(super) fn delex(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    let (database, key) = (connection.database, arguments[1]);
    let is_met = match arguments {
        [_, _] => true,
        [_, _, condition, expected] => {
            let value = server.keys.string(database, key).map_err(|_| errors::DELEX_TYPE)?;
            match value {
                None => false,
                Some(value) if is(condition, "IFEQ") => value == *expected,
                Some(value) if is(condition, "IFNE") => value != *expected,
                Some(_) => return Err(errors::DELEX_CONDITION),
            }
        }
        _ => return Err(errors::wrong_arity("delex")),
    };
    Ok(Reply::boolean(is_met && server.keys.remove(database, key)))
}

pub(super) fn incr(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    add(server, connection, arguments[1], 1)
}

pub(super) fn decr(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    add(server, connection, arguments[1], -1)
}

pub(super) fn incrby(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    add(server, connection, arguments[1], integer(arguments[2])?)
}

pub(super) fn decrby(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    let by = integer(arguments[2])?.checked_neg().ok_or(errors::DECREMENT_OVERFLOW)?;
    add(server, connection, arguments[1], by)
}

fn add(
    server: &mut Server,
    connection: &mut Connection,
    key: &[u8],
    by: i64,
) -> Result<Reply, Text> {
    let database = connection.database;
    let old = server.keys.string(database, key)?.map_or(Ok(0), integer)?;
    let sum = old.checked_add(by).ok_or(errors::OVERFLOW)?;
    let expires_ms = server.keys.expires_ms(database, key).flatten();
    let value = itoa::Buffer::new().format(sum).into();
    server.keys.set(database, key, Value::String(value), expires_ms);
    Ok(Reply::Integer(sum))
}

fn string<'c>(call: &'c Call<'_>, key: &[u8]) -> Result<Option<&'c [u8]>, Text> {
    call.server.keys.string(call.database, key)
}

/// Stores a string, and keeps the expiry of its key.
fn replace(call: &mut Call<'_>, key: &[u8], value: Vec<u8>) {
    let expires_ms = call.server.keys.expires_ms(call.database, key).flatten();
    call.server.keys.set(call.database, key, Value::String(value), expires_ms);
}

pub(super) fn incrbyfloat(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    let old = string(call, arguments[1])?.unwrap_or(b"0");
    floats::float(old).and(floats::float(arguments[2]))?;
    let sum = floats::add(old, arguments[2])?;
    replace(call, arguments[1], sum.clone().into());
    Ok(Reply::bulk(sum))
}

pub(super) fn strlen(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    Ok(Reply::count(string(call, arguments[1])?.unwrap_or_default().len()))
}

pub(super) fn append(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    let value = [string(call, arguments[1])?.unwrap_or_default(), arguments[2]].concat();
    replace(call, arguments[1], value);
    strlen(call, arguments)
}

pub(super) fn setrange(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    let start = usize::try_from(integer(arguments[2])?).map_err(|_| errors::OFFSET_OUT_OF_RANGE)?;
    let mut value = string(call, arguments[1])?.unwrap_or_default().to_vec();
    if !arguments[3].is_empty() {
        let end = start.saturating_add(arguments[3].len());
        if end > BULK_MAX as usize {
            return Err(errors::STRING_TOO_LONG);
        }
        value.resize(value.len().max(end), 0);
        value[start..end].copy_from_slice(arguments[3]);
        replace(call, arguments[1], value);
    }
    strlen(call, arguments)
}

pub(super) fn getex(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    let (database, key, options) = (call.database, arguments[1], &arguments[2..]);
    let persists = !options.is_empty() && options.iter().all(|option| is(option, "PERSIST"));
    let options = Options::parse(if persists { &[] } else { options }, false, false)?;
    if options.condition != Condition::Always || options.keep_ttl {
        return Err(errors::SYNTAX);
    }
    let Some(value) = string(call, key)?.map(Reply::bulk) else { return Ok(Reply::Nil) };
    let now_ms = call.server.now_ms();
    let keys = &mut call.server.keys;
    match options.expires_ms(now_ms, "getex")? {
        Some(expires_ms) if expires_ms <= now_ms => drop(keys.remove(database, key)),
        Some(expires_ms) => keys.set_expiry(database, key, Some(expires_ms)),
        None if persists && keys.expires_ms(database, key) != Some(None) => {
            keys.set_expiry(database, key, None);
        }
        None => {}
    }
    Ok(value)
}
