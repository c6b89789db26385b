//! Commands on sets.

use std::collections::BTreeSet;

use super::arguments::{at_least, is};
use super::call::{Call, Outcome};
use super::errors;
use super::order::Scan;
use super::reply::{Reply, Shape, Text};

pub(super) type Set = BTreeSet<Vec<u8>>;

/// How sets or sorted sets are combined.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Operation {
    Union,
    Intersection,
    /// The members of the first that are in no other.
    Difference,
}

fn members(set: &Set) -> impl Iterator<Item = &[u8]> {
    set.iter().map(Vec::as_slice)
}

fn add(call: &mut Call<'_>, key: &[u8], members: &[&[u8]]) -> Outcome {
    call.resize(key, |set: &mut Set| set.extend(members.iter().map(|member| member.to_vec())))
}

fn remove(call: &mut Call<'_>, key: &[u8], members: &[impl AsRef<[u8]>]) -> Outcome {
    call.resize(key, |set: &mut Set| {
        for member in members {
            set.remove(member.as_ref());
        }
    })
}

pub(super) fn sadd(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    add(call, arguments[1], &arguments[2..])
}

pub(super) fn srem(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    remove(call, arguments[1], &arguments[2..])
}

pub(super) fn smove(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    let (source, destination) = (arguments[1], arguments[2]);
    if call.get(source).is_none() {
        return Ok(Reply::Integer(0));
    }
    let is_member = call.read::<Set>(source)?.contains(arguments[3]);
    call.read::<Set>(destination)?;
    if is_member && source != destination {
        remove(call, source, &arguments[3..])?;
        add(call, destination, &arguments[3..])?;
    }
    Ok(Reply::boolean(is_member))
}

pub(super) fn scard(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    Ok(Reply::count(call.read::<Set>(arguments[1])?.len()))
}

pub(super) fn sismember(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    Ok(Reply::boolean(call.read::<Set>(arguments[1])?.contains(arguments[2])))
}

pub(super) fn smismember(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    let set: &Set = call.read(arguments[1])?;
    Ok(Reply::Array(arguments[2..].iter().map(|it| Reply::boolean(set.contains(*it))).collect()))
}

pub(super) fn smembers(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    call.shape = Shape::Set;
    Ok(call.server.order.names(members(call.read(arguments[1])?)))
}

pub(super) fn sscan(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    let (scan, set) = Scan::of_key(call, arguments)?;
    let members = members(set).map(|member| (member, ()));
    Ok(scan.page(&call.server.order, members, |member, ()| [Reply::bulk(member)]))
}

pub(super) fn srandmember(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    if arguments.len() > 3 {
        return Err(errors::SYNTAX);
    }
    let (count, _) = call.draw_options(arguments, "")?;
    let mut drawn = call.server.order.draw(members(call.read(arguments[1])?), count.unwrap_or(1));
    Ok(if count.is_some() { Reply::bulks(drawn) } else { Reply::optional(drawn.pop()) })
}

pub(super) fn spop(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    let count = match arguments[2..] {
        [] => None,
        [count] => Some(at_least(0, count).ok_or(errors::NOT_POSITIVE)? as i64),
        _ => return Err(errors::SYNTAX),
    };
    let drawn = call.server.order.draw(call.read::<Set>(arguments[1])?.iter(), count.unwrap_or(1));
    let mut drawn = Vec::from_iter(drawn.into_iter().cloned());
    remove(call, arguments[1], &drawn)?;
    call.shape = Shape::Set;
    Ok(if count.is_some() {
        Reply::bulks(drawn)
    } else {
        drawn.pop().map_or(Reply::Nil, Reply::Bulk)
    })
}

// ---- several sets ----------------------------------------------------------------------------

fn combine(call: &Call<'_>, keys: &[&[u8]], operation: Operation) -> Result<Set, Text> {
    let mut result = call.read::<Set>(keys[0])?.clone();
    for key in &keys[1..] {
        let other: &Set = call.read(key)?;
        match operation {
            Operation::Union => result.extend(other.iter().cloned()),
            Operation::Intersection => result.retain(|member| other.contains(member)),
            Operation::Difference => result.retain(|member| !other.contains(member)),
        }
    }
    Ok(result)
}

fn show(call: &mut Call<'_>, arguments: &[&[u8]], operation: Operation) -> Outcome {
    call.shape = Shape::Set;
    Ok(call.server.order.names(members(&combine(call, &arguments[1..], operation)?)))
}

fn store(call: &mut Call<'_>, arguments: &[&[u8]], operation: Operation) -> Outcome {
    let result = combine(call, &arguments[2..], operation)?;
    Ok(call.store(arguments[1], result))
}

pub(super) fn sunion(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    show(call, arguments, Operation::Union)
}

pub(super) fn sinter(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    show(call, arguments, Operation::Intersection)
}

pub(super) fn sdiff(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    show(call, arguments, Operation::Difference)
}

pub(super) fn sunionstore(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    store(call, arguments, Operation::Union)
}

pub(super) fn sinterstore(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    store(call, arguments, Operation::Intersection)
}

pub(super) fn sdiffstore(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    store(call, arguments, Operation::Difference)
}

pub(super) fn sintercard(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    let count = at_least(1, arguments[1]).ok_or(errors::NO_KEYS)?;
    let (keys, options) = arguments[2..].split_at_checked(count).ok_or(errors::TOO_MANY_KEYS)?;
    let limit = parse_limit(options)?;
    Ok(Reply::count(combine(call, keys, Operation::Intersection)?.len().min(limit)))
}

/// The options of `SINTERCARD` and `ZINTERCARD`.
pub(super) fn parse_limit(options: &[&[u8]]) -> Result<usize, Text> {
    let mut limit = 0;
    for option in options.chunks(2) {
        limit = match *option {
            [name, value] if is(name, "LIMIT") => {
                at_least(0, value).ok_or_else(|| errors::negative("LIMIT"))?
            }
            _ => return Err(errors::SYNTAX),
        };
    }
    Ok(if limit == 0 { usize::MAX } else { limit })
}
