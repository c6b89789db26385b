//! Streams, and the commands that add, list and delete their entries.

pub(super) mod groups;
mod ids;
pub(super) mod info;
pub(super) mod pending;
pub(super) mod reads;
mod trim;

use std::collections::{BTreeMap, VecDeque};

use super::arguments::{integer, is};
use super::call::{Call, Outcome};
use super::errors::{self, in_stream};
use super::keyspace::Value;
use super::reply::{Reply, Shape, Text};
use groups::Group;
use ids::{Id, NewId};
use trim::Options;

/// The value of a key of the type `stream`.
#[derive(Clone, Debug, Default)]
pub(super) struct Stream {
    log: Log,
    groups: BTreeMap<Vec<u8>, Group>,
}

/// The entries of a stream, and what it remembers of deleted ones.
#[derive(Clone, Debug, Default)]
struct Log {
    /// The names and values of each entry.
    entries: BTreeMap<Id, Vec<Vec<u8>>>,
    /// Oldest first.
    blocks: VecDeque<Block>,
    /// The greatest id that was ever added.
    last: Id,
    /// The greatest id that `XDEL` has deleted.
    last_deleted: Id,
    /// How many entries were ever added.
    added: i64,
}

/// Entries that Redis stores together. Trimming with `~` deletes only whole blocks.
#[derive(Clone, Copy, Debug)]
struct Block {
    last: Id,
    added: usize,
    remaining: usize,
}

/// Entries in a block. Redis also ends one that has 4 KiB.
const BLOCK: usize = 100;

impl Log {
    fn add(&mut self, id: Id, fields: &[&[u8]]) {
        match self.blocks.back_mut().filter(|block| block.added < BLOCK) {
            Some(it) => *it = Block { last: id, added: it.added + 1, remaining: it.remaining + 1 },
            None => self.blocks.push_back(Block { last: id, added: 1, remaining: 1 }),
        }
        self.entries.insert(id, fields.iter().map(|text| text.to_vec()).collect());
        self.added += 1;
        self.last = id;
    }

    /// Returns whether there was such an entry.
    fn remove(&mut self, id: Id) -> bool {
        if self.entries.remove(&id).is_none() {
            return false;
        }
        let at = self.blocks.partition_point(|block| block.last < id);
        self.blocks[at].remaining -= 1;
        if self.blocks[at].remaining == 0 {
            self.blocks.remove(at);
        }
        true
    }

    fn first(&self) -> Option<Id> {
        self.entries.keys().next().copied()
    }

    /// An id with the fields of its entry, or with nil if that was deleted.
    fn reply(&self, id: Id) -> Reply {
        let fields = self.entries.get(&id).cloned().map_or(Reply::Nil, Reply::bulks);
        Reply::Array(vec![id.reply(), fields])
    }
}

impl Call<'_> {
    fn stream(&mut self, key: &[u8]) -> Result<Option<&mut Stream>, Text> {
        match self.server.keys.get_mut(self.database, key) {
            None => Ok(None),
            Some(Value::Stream(stream)) => Ok(Some(stream)),
            Some(_) => Err(errors::WRONG_TYPE),
        }
    }

    fn stream_or_new(&mut self, key: &[u8]) -> Result<&mut Stream, Text> {
        if self.get(key).is_none() {
            self.server.keys.set(self.database, key, Value::Stream(Stream::default()), None);
        }
        self.stream(key)?.ok_or(errors::NO_SUCH_KEY)
    }

    /// Notes that `count` entries were deleted, and returns that number.
    fn deleted(&mut self, key: &[u8], count: usize) -> Reply {
        if count > 0 {
            self.server.keys.touch(self.database, key);
        }
        Reply::count(count)
    }
}

pub(super) fn xadd(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    let key = arguments[1];
    let (options, rest) = Options::parse(&arguments[2..])?;
    let new_id = rest.first().map(|id| NewId::parse(id)).transpose()?;
    options.check_limit()?;
    let has_pairs = rest.len() >= 3 && rest.len() % 2 == 1;
    let new_id = new_id.filter(|_| has_pairs).ok_or_else(|| errors::wrong_arity("xadd"))?;
    if new_id == NewId::Exact(Id::MIN) {
        return Err(in_stream::ID_ZERO);
    }
    if options.needs_stream && call.stream(key)?.is_none() {
        return Ok(Reply::Nil);
    }
    let now_ms = u64::try_from(call.server.now_ms()).unwrap_or(0);
    let log = &mut call.stream_or_new(key)?.log;
    let id = new_id.resolve(log.last, now_ms)?;
    log.add(id, &rest[1..]);
    options.trim(log);
    call.server.keys.touch(call.database, key);
    Ok(id.reply())
}

pub(super) fn xtrim(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    let (options, rest) = Options::parse(&arguments[2..])?;
    if options.needs_stream || !rest.is_empty() {
        return Err(errors::SYNTAX);
    }
    options.check_for_xtrim()?;
    let count = call.stream(arguments[1])?.map_or(0, |stream| options.trim(&mut stream.log));
    Ok(call.deleted(arguments[1], count))
}

pub(super) fn xdel(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    let Some(Stream { log, .. }) = call.stream(arguments[1])? else { return Ok(Reply::count(0)) };
    let mut ids = Id::parse_all(&arguments[2..])?;
    ids.retain(|id| log.remove(*id));
    log.last_deleted = ids.iter().copied().fold(log.last_deleted, Id::max);
    Ok(call.deleted(arguments[1], ids.len()))
}

pub(super) fn xlen(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    Ok(Reply::count(call.stream(arguments[1])?.map_or(0, |stream| stream.log.entries.len())))
}

/// `XRANGE` and `XREVRANGE`.
pub(super) fn xrange(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    call.shape = Shape::Array;
    let is_reversed = is(arguments[0], "XREVRANGE");
    let (start, end) = if is_reversed { (3, 2) } else { (2, 3) };
    let (start, end) = (Id::parse_start(arguments[start])?, Id::parse_end(arguments[end])?);
    let mut count = usize::MAX;
    for option in arguments[4..].chunks(2) {
        count = match option {
            [name, value] if is(name, "COUNT") => parse_count(value)?,
            _ => return Err(errors::SYNTAX),
        };
    }
    let Some(Stream { log, .. }) = call.stream(arguments[1])? else {
        return Ok(Reply::Array(Vec::new()));
    };
    if count == 0 {
        return Ok(Reply::Nil);
    }
    let entries = ids::between(&log.entries, start, end).map(|(id, _)| log.reply(*id));
    Ok(Reply::Array(if is_reversed {
        entries.rev().take(count).collect()
    } else {
        entries.take(count).collect()
    }))
}

/// A negative count is the same as 0.
fn parse_count(text: &[u8]) -> Result<usize, Text> {
    Ok(usize::try_from(integer(text)?.max(0)).unwrap_or(usize::MAX))
}
