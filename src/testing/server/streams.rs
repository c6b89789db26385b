//! Commands on streams, to which some libraries log what happens to locks.

use std::collections::VecDeque;

use super::arguments::{integer, is};
use super::connection::Connection;
use super::keyspace::Value;
use super::reply::{Reply, Text};
use super::{Server, errors};

/// Milliseconds and a sequence number.
type EntryId = (u64, u64);

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Stream {
    /// Oldest first.
    entries: VecDeque<Entry>,
    last: EntryId,
    /// How many entries were added since the stream was empty.
    added: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Entry {
    id: EntryId,
    /// `MAXLEN ~` deletes only whole blocks, as Redis stores them.
    block: u64,
    /// Names and values.
    fields: Vec<Vec<u8>>,
}

/// Entries in a block. Redis also ends one that has 4 KiB.
const BLOCK: u64 = 100;

#[derive(Clone, Copy, Debug)]
struct Trim {
    length: usize,
    is_approximate: bool,
}

/// `MINID` is missing.
pub(super) fn xadd(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    let (database, key) = (connection.database, arguments[1]);
    let (mut trim, mut creates) = (None, true);
    let mut rest = &arguments[2..];
    loop {
        rest = match rest {
            [option, rest @ ..] if is(option, "NOMKSTREAM") => {
                creates = false;
                rest
            }
            [option, rest @ ..] if is(option, "MAXLEN") => {
                let (parsed, rest) = parse_trim(rest)?;
                trim = Some(parsed);
                rest
            }
            _ => break,
        };
    }
    let Some((id, fields)) = rest.split_first() else { return Err(errors::wrong_arity("xadd")) };
    let new_id = NewId::parse(id)?;
    if fields.is_empty() || fields.len() % 2 != 0 {
        return Err(errors::wrong_arity("xadd"));
    }
    if new_id == NewId::Exact((0, 0)) {
        return Err(errors::STREAM_ID_ZERO);
    }
    let last = stream(server, connection, key)?.map(|stream| stream.last);
    if last.is_none() && !creates {
        return Ok(Reply::Nil);
    }
    let now_ms = u64::try_from(server.now_ms()).unwrap_or(0);
    let id = new_id.resolve(last.unwrap_or_default(), now_ms).ok_or(errors::STREAM_ID_TOO_SMALL)?;
    if last.is_none() {
        server.keys.set(database, key, Value::Stream(Stream::default()), None);
    }
    if let Some(Value::Stream(stream)) = server.keys.get_mut(database, key) {
        stream.add(id, fields.iter().map(|text| text.to_vec()).collect());
        if let Some(trim) = trim {
            stream.trim(trim);
        }
    }
    server.keys.touch(database, key);
    Ok(id_reply(id))
}

fn parse_trim<'a, 'b>(options: &'a [&'b [u8]]) -> Result<(Trim, &'a [&'b [u8]]), Text> {
    let (is_approximate, options) = match options {
        [b"~", rest @ ..] => (true, rest),
        [b"=", rest @ ..] => (false, rest),
        _ => (false, options),
    };
    let Some((length, mut rest)) = options.split_first() else { return Err(errors::SYNTAX) };
    let length = usize::try_from(integer(length)?).map_err(|_| errors::NEGATIVE_MAXLEN)?;
    if let [option, limit, behind @ ..] = rest
        && is(option, "LIMIT")
    {
        integer(limit)?;
        if !is_approximate {
            return Err(errors::TRIM_LIMIT);
        }
        rest = behind;
    }
    Ok((Trim { length, is_approximate }, rest))
}

/// An id as `XADD` takes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum NewId {
    /// `*`
    Now,
    /// `5-*`
    Next(u64),
    Exact(EntryId),
}

impl NewId {
    fn parse(text: &[u8]) -> Result<NewId, Text> {
        if text == b"*" {
            return Ok(NewId::Now);
        }
        if let Some(ms) = text.strip_suffix(b"-*") {
            return parse_id(ms, 0).map(|(ms, _)| NewId::Next(ms));
        }
        parse_id(text, 0).map(NewId::Exact)
    }

    /// `None` if it does not follow the last one.
    fn resolve(self, last: EntryId, now_ms: u64) -> Option<EntryId> {
        let following = |ms| if ms == last.0 { (ms, last.1.saturating_add(1)) } else { (ms, 0) };
        let id = match self {
            NewId::Now => following(now_ms.max(last.0)),
            NewId::Next(ms) => following(ms),
            NewId::Exact(id) => id,
        };
        (id > last).then_some(id)
    }
}

/// An id, or its milliseconds alone.
fn parse_id(text: &[u8], sequence: u64) -> Result<EntryId, Text> {
    let parse = || -> Option<EntryId> {
        let text = std::str::from_utf8(text).ok()?;
        match text.split_once('-') {
            Some((ms, sequence)) => Some((ms.parse().ok()?, sequence.parse().ok()?)),
            None => Some((text.parse().ok()?, sequence)),
        }
    };
    parse().ok_or(errors::STREAM_ID)
}

fn id_reply((ms, sequence): EntryId) -> Reply {
    Reply::bulk(format!("{ms}-{sequence}"))
}

impl Stream {
    fn add(&mut self, id: EntryId, fields: Vec<Vec<u8>>) {
        if self.entries.is_empty() {
            self.added = 0;
        }
        self.entries.push_back(Entry { id, block: self.added / BLOCK, fields });
        self.added += 1;
        self.last = id;
    }

    fn trim(&mut self, Trim { length, is_approximate }: Trim) {
        let excess = self.entries.len().saturating_sub(length);
        let deleted = match self.entries.get(excess) {
            // The block of the first entry that stays.
            Some(stays) if is_approximate => {
                let block = stays.block;
                self.entries.iter().take_while(|entry| entry.block < block).count()
            }
            Some(_) | None => excess,
        };
        self.entries.drain(..deleted);
    }
}

fn stream<'s>(
    server: &'s Server,
    connection: &Connection,
    key: &[u8],
) -> Result<Option<&'s Stream>, Text> {
    match server.keys.get(connection.database, key) {
        None => Ok(None),
        Some(Value::Stream(stream)) => Ok(Some(stream)),
        Some(_) => Err(errors::WRONG_TYPE),
    }
}

pub(super) fn xlen(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    let stream = stream(server, connection, arguments[1])?;
    Ok(Reply::Integer(stream.map_or(0, |stream| stream.entries.len() as i64)))
}

/// Exclusive ids are missing.
pub(super) fn xrevrange(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    let bound = |text: &[u8], sequence| match text {
        b"-" => Ok((0, 0)),
        b"+" => Ok((u64::MAX, u64::MAX)),
        _ => parse_id(text, sequence),
    };
    let (end, start) = (bound(arguments[2], u64::MAX)?, bound(arguments[3], 0)?);
    let mut count = i64::MAX;
    for option in arguments[4..].chunks(2) {
        count = match option {
            [name, value] if is(name, "COUNT") => integer(value)?,
            _ => return Err(errors::SYNTAX),
        };
    }
    let Some(stream) = stream(server, connection, arguments[1])? else {
        return Ok(Reply::Array(Vec::new()));
    };
    if count <= 0 {
        return Ok(Reply::Nil);
    }
    let entries = stream.entries.iter().rev().filter(|entry| (start..=end).contains(&entry.id));
    let reply = |entry: &Entry| {
        let fields = entry.fields.iter().map(|text| Reply::Bulk(text.clone())).collect();
        Reply::Array(vec![id_reply(entry.id), Reply::Array(fields)])
    };
    Ok(Reply::Array(
        entries.take(usize::try_from(count).unwrap_or(usize::MAX)).map(reply).collect(),
    ))
}
