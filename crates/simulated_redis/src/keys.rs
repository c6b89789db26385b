//! Commands on keys of any type.

use super::arguments::{database_number, is, matches};
use super::call::{Call, Outcome};
use super::connection::Connection;
use super::keyspace::{DATABASES, Value};
use super::order::Scan;
use super::reply::{Reply, Text};
use super::{Server, errors};

pub(super) fn del(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    let removed = |key: &&&[u8]| server.keys.remove(connection.database, key);
    Ok(Reply::Integer(arguments[1..].iter().filter(removed).count() as i64))
}

pub(super) fn exists(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    let exists = |key: &&&[u8]| server.keys.contains(connection.database, key);
    Ok(Reply::Integer(arguments[1..].iter().filter(exists).count() as i64))
}

fn type_of(value: &Value) -> &'static str {
    match value {
        Value::String(_) => "string",
        Value::Hash(_) => "hash",
        Value::List(_) => "list",
        Value::Set(_) => "set",
        Value::SortedSet(_) => "zset",
        Value::Stream(_) => "stream",
    }
}

pub(super) fn type_name(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    let name = server.keys.get(connection.database, arguments[1]).map_or("none", type_of);
    Ok(Reply::Status(name.as_bytes().into()))
}

pub(super) fn keys(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    let names = call.server.keys.iter(call.database).map(|(name, ..)| name);
    Ok(call.server.order.names(names.filter(|name| matches(arguments[1], name))))
}

pub(super) fn scan(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    let scan = Scan::at(arguments[1])?.with(&arguments[2..], true)?;
    let keys = call.server.keys.iter(call.database).map(|(name, value, _)| (name, type_of(value)));
    Ok(scan.page(&call.server.order, keys, |name, kind| {
        scan.kind.is_none_or(|wanted| is(wanted, kind)).then(|| Reply::bulk(name))
    }))
}

pub(super) fn randomkey(call: &mut Call<'_>, _: &[&[u8]]) -> Outcome {
    let names = call.server.keys.iter(call.database).map(|(name, ..)| name);
    Ok(Reply::optional(call.server.order.draw(names, 1).pop()))
}

/// Copies the first key of a command, with its expiry, to the second key in `database`. Returns
/// whether it did.
fn copy_key(call: &mut Call<'_>, arguments: &[&[u8]], database: u8, replaces: bool) -> bool {
    let is_free = replaces || !call.server.keys.contains(database, arguments[2]);
    let Some(value) = call.get(arguments[1]).filter(|_| is_free).cloned() else { return false };
    let expires_ms = call.server.keys.expires_ms(call.database, arguments[1]).flatten();
    call.server.keys.set(database, arguments[2], value, expires_ms);
    true
}

fn move_key(call: &mut Call<'_>, arguments: &[&[u8]], replaces: bool) -> Result<bool, Text> {
    call.get(arguments[1]).ok_or(errors::NO_SUCH_KEY)?;
    Ok(arguments[1] != arguments[2]
        && copy_key(call, arguments, call.database, replaces)
        && call.server.keys.remove(call.database, arguments[1]))
}

pub(super) fn rename(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    move_key(call, arguments, true).map(|_| Reply::OK)
}

pub(super) fn renamenx(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    move_key(call, arguments, false).map(Reply::boolean)
}

pub(super) fn copy(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    let mut database = call.database;
    let mut replaces = false;
    let mut options = arguments[3..].iter();
    while let Some(option) = options.next() {
        if is(option, "REPLACE") {
            replaces = true;
        } else {
            let number = options.next().filter(|_| is(option, "DB")).ok_or(errors::SYNTAX)?;
            database = database_number(number)?;
        }
    }
    if database == call.database && arguments[1] == arguments[2] {
        return Err(errors::SAME_KEY);
    }
    Ok(Reply::boolean(copy_key(call, arguments, database, replaces)))
}

pub(super) fn dbsize(
    server: &mut Server,
    connection: &mut Connection,
    _: &[&[u8]],
) -> Result<Reply, Text> {
    Ok(Reply::Integer(server.keys.len(connection.database) as i64))
}

fn check_flush_option(arguments: &[&[u8]]) -> Result<(), Text> {
    match &arguments[1..] {
        [] => Ok(()),
        [option] if is(option, "SYNC") || is(option, "ASYNC") => Ok(()),
        _ => Err(errors::SYNTAX),
    }
}

pub(super) fn flushall(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    check_flush_option(arguments)?;
    (0..DATABASES).for_each(|database| server.keys.clear(database));
    server.note_flush(connection);
    Ok(Reply::OK)
}

pub(super) fn flushdb(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    check_flush_option(arguments)?;
    server.keys.clear(connection.database);
    server.note_flush(connection);
    Ok(Reply::OK)
}
