//! Commands on hashes, in which some libraries keep who holds a lock and how often.

use super::Server;
use super::arguments::integer;
use super::connection::Connection;
use super::errors;
use super::keyspace::Value;
use super::reply::{Reply, Text};

type Fields = Vec<(Vec<u8>, Vec<u8>)>;

/// The fields of a hash; none if there is no such key.
fn fields<'s>(
    server: &'s Server,
    connection: &Connection,
    key: &[u8],
) -> Result<&'s [(Vec<u8>, Vec<u8>)], Text> {
    match server.keys.get(connection.database, key) {
        None => Ok(&[]),
        Some(Value::Hash(fields)) => Ok(fields),
        Some(Value::String(_) | Value::List(_) | Value::Stream(_)) => Err(errors::WRONG_TYPE),
    }
}

fn field<'s>(
    server: &'s Server,
    connection: &Connection,
    arguments: &[&[u8]],
) -> Result<Option<&'s [u8]>, Text> {
    let fields = fields(server, connection, arguments[1])?;
    let found = fields.iter().find(|(name, _)| name == arguments[2]);
    Ok(found.map(|(_, value)| value.as_slice()))
}

/// Changes a hash, which is created for it and deleted when it is empty. `change` returns the reply
/// and whether it changed anything.
fn update(
    server: &mut Server,
    connection: &Connection,
    key: &[u8],
    change: impl FnOnce(&mut Fields) -> Result<(i64, bool), Text>,
) -> Result<Reply, Text> {
    let database = connection.database;
    let (reply, is_changed, is_empty) = match server.keys.get_mut(database, key) {
        None => {
            let mut fields = Fields::new();
            let (reply, _) = change(&mut fields)?;
            if !fields.is_empty() {
                server.keys.set(database, key, Value::Hash(fields), None);
            }
            return Ok(Reply::Integer(reply));
        }
        Some(Value::Hash(fields)) => {
            let (reply, is_changed) = change(fields)?;
            (reply, is_changed, fields.is_empty())
        }
        Some(Value::String(_) | Value::List(_) | Value::Stream(_)) => {
            return Err(errors::WRONG_TYPE);
        }
    };
    if is_empty {
        server.keys.remove(database, key);
    } else if is_changed {
        server.keys.touch(database, key);
    }
    Ok(Reply::Integer(reply))
}

/// Returns whether the field is new.
fn put(fields: &mut Fields, name: &[u8], value: &[u8]) -> bool {
    match fields.iter_mut().find(|(known, _)| known == name) {
        Some((_, stored)) => {
            *stored = value.to_vec();
            false
        }
        None => {
            fields.push((name.to_vec(), value.to_vec()));
            true
        }
    }
}

pub(super) fn hset(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    let pairs = arguments[2..].chunks_exact(2);
    if !pairs.remainder().is_empty() {
        return Err(errors::wrong_arity("hset"));
    }
    update(server, connection, arguments[1], |fields| {
        Ok((pairs.filter(|pair| put(fields, pair[0], pair[1])).count() as i64, true))
    })
}

pub(super) fn hsetnx(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    if field(server, connection, arguments)?.is_some() {
        return Ok(Reply::Integer(0));
    }
    update(server, connection, arguments[1], |fields| {
        Ok((put(fields, arguments[2], arguments[3]).into(), true))
    })
}

pub(super) fn hincrby(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    let by = integer(arguments[3])?;
    let old = match field(server, connection, arguments)? {
        None => 0,
        Some(value) => integer(value).map_err(|_| errors::HASH_VALUE_NOT_AN_INTEGER)?,
    };
    let sum = old.checked_add(by).ok_or(errors::OVERFLOW)?;
    update(server, connection, arguments[1], |fields| {
        put(fields, arguments[2], itoa::Buffer::new().format(sum).as_bytes());
        Ok((sum, true))
    })
}

pub(super) fn hdel(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    update(server, connection, arguments[1], |fields| {
        let before = fields.len();
        fields.retain(|(name, _)| !arguments[2..].contains(&name.as_slice()));
        let removed = before - fields.len();
        Ok((removed as i64, removed > 0))
    })
}

pub(super) fn hget(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    field(server, connection, arguments).map(Reply::optional)
}

pub(super) fn hexists(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    field(server, connection, arguments).map(|value| Reply::boolean(value.is_some()))
}

pub(super) fn hlen(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    fields(server, connection, arguments[1]).map(|fields| Reply::Integer(fields.len() as i64))
}

pub(super) fn hgetall(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    let fields = fields(server, connection, arguments[1])?;
    let both = fields.iter().flat_map(|(name, value)| [name, value]);
    Ok(Reply::Array(both.map(|text| Reply::Bulk(text.clone())).collect()))
}
