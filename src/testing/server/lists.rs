//! Commands on lists, with which some libraries wake the clients that wait for a lock.

use std::collections::VecDeque;

use super::arguments::{index_range, integer, parse_integer};
use super::connection::Connection;
use super::keyspace::{Keyspace, Value};
use super::reply::{Reply, Text};
use super::{Server, errors};

/// An end of a list.
#[derive(Clone, Copy, Debug)]
pub(super) enum End {
    Left,
    Right,
}

impl Keyspace {
    pub(super) fn list(
        &self,
        database: u8,
        key: &[u8],
    ) -> Result<Option<&VecDeque<Vec<u8>>>, Text> {
        match self.get(database, key) {
            None => Ok(None),
            Some(Value::List(list)) => Ok(Some(list)),
            Some(Value::String(_) | Value::Hash(_) | Value::Stream(_)) => Err(errors::WRONG_TYPE),
        }
    }

    /// Removes an element, and the key with the last one. `None` if the key holds no list.
    pub(super) fn pop(&mut self, database: u8, key: &[u8], end: End) -> Option<Vec<u8>> {
        let Value::List(list) = self.get_mut(database, key)? else { return None };
        let element = match end {
            End::Left => list.pop_front(),
            End::Right => list.pop_back(),
        };
        if list.is_empty() {
            self.remove(database, key);
        } else {
            self.touch(database, key);
        }
        element
    }
}

pub(super) fn lpush(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    push(&mut server.keys, connection.database, arguments, End::Left)
}

pub(super) fn rpush(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    push(&mut server.keys, connection.database, arguments, End::Right)
}

fn push(keys: &mut Keyspace, database: u8, arguments: &[&[u8]], end: End) -> Result<Reply, Text> {
    let key = arguments[1];
    if !keys.contains(database, key) {
        keys.set(database, key, Value::List(VecDeque::new()), None);
    }
    let Some(Value::List(list)) = keys.get_mut(database, key) else {
        return Err(errors::WRONG_TYPE);
    };
    for element in &arguments[2..] {
        match end {
            End::Left => list.push_front(element.to_vec()),
            End::Right => list.push_back(element.to_vec()),
        }
    }
    let length = list.len();
    keys.touch(database, key);
    Ok(Reply::Integer(length as i64))
}

pub(super) fn lpop(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    pop(&mut server.keys, connection.database, arguments, End::Left, "lpop")
}

pub(super) fn rpop(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    pop(&mut server.keys, connection.database, arguments, End::Right, "rpop")
}

fn pop(
    keys: &mut Keyspace,
    database: u8,
    arguments: &[&[u8]],
    end: End,
    command: &str,
) -> Result<Reply, Text> {
    let key = arguments[1];
    let count = match arguments[2..] {
        [] => None,
        [count] => Some(parse_integer(count).filter(|it| *it >= 0).ok_or(errors::NOT_POSITIVE)?),
        _ => return Err(errors::wrong_arity(command)),
    };
    if keys.list(database, key)?.is_none() {
        return Ok(Reply::Nil);
    }
    let mut next = || keys.pop(database, key, end).map(Reply::Bulk);
    Ok(match count {
        None => next().unwrap_or(Reply::Nil),
        Some(count) => Reply::Array((0..count).map_while(|_| next()).collect()),
    })
}

pub(super) fn llen(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    let list = server.keys.list(connection.database, arguments[1])?;
    Ok(Reply::Integer(list.map_or(0, VecDeque::len) as i64))
}

pub(super) fn lrange(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    let (first, last) = (integer(arguments[2])?, integer(arguments[3])?);
    let list = server.keys.list(connection.database, arguments[1])?;
    let elements = list.into_iter().flat_map(|it| it.range(index_range(first, last, it.len())));
    Ok(Reply::Array(elements.cloned().map(Reply::Bulk).collect()))
}
