//! Commands on hashes.

use super::arguments::integer;
use super::call::{Call, Outcome};
use super::order::Scan;
use super::reply::{Reply, Shape, Text};
use super::{errors, floats};

/// Fields in the order in which they were added, as Redis keeps them in small hashes.
pub(super) type Hash = Vec<(Vec<u8>, Vec<u8>)>;

fn pairs(hash: &Hash) -> impl Iterator<Item = (&[u8], &[u8])> {
    hash.iter().map(|(name, value)| (name.as_slice(), value.as_slice()))
}

fn value<'h>(hash: &'h Hash, name: &[u8]) -> Option<&'h [u8]> {
    pairs(hash).find(|(known, _)| *known == name).map(|(_, value)| value)
}

/// The value of the field that a command names after its key.
fn field<'c>(call: &'c Call<'_>, arguments: &[&[u8]]) -> Result<Option<&'c [u8]>, Text> {
    Ok(value(call.read(arguments[1])?, arguments[2]))
}

/// Stores names and values, which alternate. The reply is the number of new fields.
fn put(call: &mut Call<'_>, key: &[u8], fields: &[&[u8]]) -> Outcome {
    call.update(key, |hash: &mut Hash| {
        let before = hash.len();
        for pair in fields.as_chunks::<2>().0 {
            match hash.iter_mut().find(|(name, _)| name == pair[0]) {
                Some((_, stored)) => *stored = pair[1].to_vec(),
                None => hash.push((pair[0].to_vec(), pair[1].to_vec())),
            }
        }
        (Reply::count(hash.len() - before), true)
    })
}

fn put_all(call: &mut Call<'_>, arguments: &[&[u8]], command: &str) -> Outcome {
    if arguments.len() % 2 == 1 {
        return Err(errors::wrong_arity(command));
    }
    put(call, arguments[1], &arguments[2..])
}

pub(super) fn hset(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    put_all(call, arguments, "hset")
}

pub(super) fn hmset(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    put_all(call, arguments, "hmset").map(|_| Reply::OK)
}

pub(super) fn hsetnx(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    if field(call, arguments)?.is_some() {
        return Ok(Reply::Integer(0));
    }
    put(call, arguments[1], &arguments[2..])
}

pub(super) fn hincrby(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    let by = integer(arguments[3])?;
    let old = field(call, arguments)?.map_or(Ok(0), integer);
    let old = old.map_err(|_| errors::HASH_VALUE_NOT_AN_INTEGER)?;
    let sum = old.checked_add(by).ok_or(errors::OVERFLOW)?;
    put(call, arguments[1], &[arguments[2], itoa::Buffer::new().format(sum).as_bytes()])?;
    Ok(Reply::Integer(sum))
}

pub(super) fn hincrbyfloat(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    if floats::float(arguments[3])?.is_infinite() {
        return Err(errors::INFINITE_INCREMENT);
    }
    let old = field(call, arguments)?.unwrap_or(b"0");
    floats::parse_float(old).ok_or(errors::HASH_VALUE_NOT_A_FLOAT)?;
    let sum = floats::add(old, arguments[3])?;
    put(call, arguments[1], &[arguments[2], sum.as_bytes()])?;
    Ok(Reply::bulk(sum))
}

pub(super) fn hdel(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    call.resize(arguments[1], |hash: &mut Hash| {
        hash.retain(|(name, _)| !arguments[2..].contains(&name.as_slice()));
    })
}

pub(super) fn hget(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    field(call, arguments).map(Reply::optional)
}

pub(super) fn hmget(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    let hash = call.read(arguments[1])?;
    Ok(Reply::Array(arguments[2..].iter().map(|name| Reply::optional(value(hash, name))).collect()))
}

pub(super) fn hexists(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    Ok(Reply::boolean(field(call, arguments)?.is_some()))
}

pub(super) fn hstrlen(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    Ok(Reply::count(field(call, arguments)?.unwrap_or_default().len()))
}

pub(super) fn hlen(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    Ok(Reply::count(call.read::<Hash>(arguments[1])?.len()))
}

fn arranged<'c>(call: &'c Call<'_>, key: &[u8]) -> Result<Vec<(&'c [u8], &'c [u8])>, Text> {
    Ok(call.server.order.arrange(pairs(call.read(key)?)))
}

pub(super) fn hgetall(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    call.shape = Shape::Map;
    Ok(Reply::bulks(arranged(call, arguments[1])?.into_iter().flat_map(<[_; 2]>::from)))
}

pub(super) fn hkeys(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    Ok(Reply::bulks(arranged(call, arguments[1])?.into_iter().map(|(name, _)| name)))
}

pub(super) fn hvals(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    Ok(Reply::bulks(arranged(call, arguments[1])?.into_iter().map(|(_, value)| value)))
}

pub(super) fn hrandfield(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    let (count, has_values) = call.draw_options(arguments, "WITHVALUES")?;
    call.shape = if has_values { Shape::Pairs } else { Shape::Plain };
    let drawn = call.server.order.draw(pairs(call.read(arguments[1])?), count.unwrap_or(1));
    Ok(match count {
        None => Reply::optional(drawn.first().map(|(name, _)| *name)),
        Some(_) if has_values => Reply::bulks(drawn.into_iter().flat_map(<[_; 2]>::from)),
        Some(_) => Reply::bulks(drawn.into_iter().map(|(name, _)| name)),
    })
}

pub(super) fn hscan(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    let (scan, hash) = Scan::of_key(call, arguments)?;
    let show = |name: &[u8], value: &[u8]| [Reply::bulk(name), Reply::bulk(value)];
    Ok(scan.page(&call.server.order, pairs(hash), show))
}
