//! Commands on keys of any type.

use super::arguments::{integer, is, matches, parse_integer};
use super::connection::Connection;
use super::keyspace::{DATABASES, Value};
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

pub(super) fn keys(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    let names = server.keys.iter(connection.database).map(|(name, ..)| name);
    let found = names.filter(|name| matches(arguments[1], name));
    Ok(Reply::Array(found.map(Reply::bulk).collect()))
}

/// Returns all keys at once, whatever `COUNT` is.
pub(super) fn scan(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    parse_integer(arguments[1]).filter(|cursor| *cursor >= 0).ok_or(errors::INVALID_CURSOR)?;
    let (mut pattern, mut kind): (&[u8], Option<&[u8]>) = (b"*", None);
    for option in arguments[2..].chunks(2) {
        let &[name, value] = option else { return Err(errors::SYNTAX) };
        if is(name, "MATCH") {
            pattern = value;
        } else if is(name, "TYPE") {
            kind = Some(value);
        } else if !is(name, "COUNT") || integer(value)? < 1 {
            return Err(errors::SYNTAX);
        }
    }
    let is_kind = |value| kind.is_none_or(|kind| is(kind, type_of(value)));
    let found = server
        .keys
        .iter(connection.database)
        .filter(|(name, value, _)| matches(pattern, name) && is_kind(value))
        .map(|(name, ..)| Reply::bulk(name));
    Ok(Reply::Array(vec![Reply::bulk("0"), Reply::Array(found.collect())]))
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
