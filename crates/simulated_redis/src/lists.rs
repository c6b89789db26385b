//! Commands on one list. Those on several keys, and those that block, are in `pops.rs`.

use std::collections::VecDeque;

use super::arguments::{at_least, index_range, integer, is};
use super::call::{Call, Outcome};
use super::errors;
use super::reply::{Reply, Shape, Text};

pub(super) type List = VecDeque<Vec<u8>>;

/// An end of a list. In a sorted set, the lowest score is on the left.
#[derive(Clone, Copy, Debug)]
pub(super) enum End {
    Left,
    Right,
}

/// Adds elements one after the other. The reply is the new length.
pub(super) fn push(call: &mut Call<'_>, key: &[u8], elements: &[&[u8]], end: End) -> Outcome {
    call.update(key, |list: &mut List| {
        for element in elements {
            match end {
                End::Left => list.push_front(element.to_vec()),
                End::Right => list.push_back(element.to_vec()),
            }
        }
        (Reply::count(list.len()), true)
    })
}

/// Removes up to `count` elements, and returns the outermost first.
pub(super) fn take(
    call: &mut Call<'_>,
    key: &[u8],
    end: End,
    count: usize,
) -> Result<Vec<Vec<u8>>, Text> {
    call.update(key, |list: &mut List| {
        let count = count.min(list.len());
        let taken = match end {
            End::Left => list.drain(..count).collect(),
            End::Right => list.drain(list.len() - count..).rev().collect(),
        };
        (taken, count > 0)
    })
}

pub(super) fn lpush(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    push(call, arguments[1], &arguments[2..], End::Left)
}

pub(super) fn rpush(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    push(call, arguments[1], &arguments[2..], End::Right)
}

pub(super) fn lpushx(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    if call.get(arguments[1]).is_some() { lpush(call, arguments) } else { Ok(Reply::Integer(0)) }
}

pub(super) fn rpushx(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    if call.get(arguments[1]).is_some() { rpush(call, arguments) } else { Ok(Reply::Integer(0)) }
}

pub(super) fn lpop(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    pop(call, arguments, End::Left, "lpop")
}

pub(super) fn rpop(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    pop(call, arguments, End::Right, "rpop")
}

fn pop(call: &mut Call<'_>, arguments: &[&[u8]], end: End, command: &str) -> Outcome {
    let key = arguments[1];
    let count = match arguments[2..] {
        [] => return Ok(take(call, key, end, 1)?.pop().map_or(Reply::Nil, Reply::Bulk)),
        [count] => at_least(0, count).ok_or(errors::NOT_POSITIVE)?,
        _ => return Err(errors::wrong_arity(command)),
    };
    call.shape = Shape::Array;
    if call.get(key).is_none() {
        return Ok(Reply::Nil);
    }
    take(call, key, end, count).map(Reply::bulks)
}

pub(super) fn llen(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    Ok(Reply::count(call.read::<List>(arguments[1])?.len()))
}

pub(super) fn lrange(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    let (first, last) = (integer(arguments[2])?, integer(arguments[3])?);
    let list: &List = call.read(arguments[1])?;
    Ok(Reply::bulks(list.range(index_range(first, last, list.len())).cloned()))
}

pub(super) fn ltrim(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    let (first, last) = (integer(arguments[2])?, integer(arguments[3])?);
    call.update(arguments[1], |list: &mut List| {
        let kept = index_range(first, last, list.len());
        list.truncate(kept.end);
        list.drain(..kept.start);
        (Reply::OK, true)
    })
}

/// The element that an index stands for, if the list is that long.
fn position(list: &List, index: &[u8]) -> Result<Option<usize>, Text> {
    let index = integer(index)?;
    Ok(index_range(index, index, list.len()).next())
}

pub(super) fn lindex(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    let list: &List = call.read(arguments[1])?;
    if list.is_empty() {
        return Ok(Reply::Nil);
    }
    Ok(Reply::optional(position(list, arguments[2])?.map(|at| list[at].as_slice())))
}

pub(super) fn lset(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    call.get(arguments[1]).ok_or(errors::NO_SUCH_KEY)?;
    let at = position(call.read(arguments[1])?, arguments[2])?.ok_or(errors::INDEX_OUT_OF_RANGE)?;
    call.update(arguments[1], |list: &mut List| {
        list[at] = arguments[3].to_vec();
        (Reply::OK, true)
    })
}

pub(super) fn linsert(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    let is_after = is(arguments[2], "AFTER");
    if !is_after && !is(arguments[2], "BEFORE") {
        return Err(errors::SYNTAX);
    }
    call.update(arguments[1], |list: &mut List| {
        let Some(pivot) = list.iter().position(|element| element == arguments[3]) else {
            return (Reply::Integer(if list.is_empty() { 0 } else { -1 }), false);
        };
        list.insert(pivot + usize::from(is_after), arguments[4].to_vec());
        (Reply::count(list.len()), true)
    })
}

/// The indices of `element` among the first `limit` elements, or the last if `is_reversed`.
fn occurrences(list: &List, element: &[u8], is_reversed: bool, limit: usize) -> Vec<usize> {
    let index = |step| if is_reversed { list.len() - 1 - step } else { step };
    (0..list.len()).take(limit).map(index).filter(|at| list[*at] == element).collect()
}

/// For counts in which 0 stands for no limit.
fn or_all(count: usize) -> usize {
    if count == 0 { usize::MAX } else { count }
}

pub(super) fn lrem(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    let count = integer(arguments[2])?;
    call.resize(arguments[1], |list: &mut List| {
        let mut found = occurrences(list, arguments[3], count < 0, usize::MAX);
        found.truncate(or_all(count.unsigned_abs() as usize));
        found.sort_unstable();
        for at in found.into_iter().rev() {
            list.remove(at);
        }
    })
}

pub(super) fn lpos(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    let mut rank = 1;
    let mut count = None;
    let mut limit = 0;
    for option in arguments[3..].chunks(2) {
        match *option {
            [name, value] if is(name, "RANK") => {
                rank = Some(integer(value)?).filter(|it| *it != 0).ok_or(errors::RANK_ZERO)?;
            }
            [name, value] if is(name, "COUNT") => {
                count = Some(at_least(0, value).ok_or_else(|| errors::negative("COUNT"))?);
            }
            [name, value] if is(name, "MAXLEN") => {
                limit = at_least(0, value).ok_or_else(|| errors::negative("MAXLEN"))?;
            }
            _ => return Err(errors::SYNTAX),
        }
    }
    let found = occurrences(call.read(arguments[1])?, arguments[2], rank < 0, or_all(limit));
    let mut found = found.into_iter().skip(rank.unsigned_abs() as usize - 1).map(Reply::count);
    Ok(match count {
        None => found.next().unwrap_or(Reply::Nil),
        Some(count) => Reply::Array(found.take(or_all(count)).collect()),
    })
}
