//! `XREAD` and `XREADGROUP`. Both can block; see `blocking.rs`.

use super::super::arguments::{is, parse_integer};
use super::super::call::{Call, Outcome};
use super::super::errors::{self, in_stream};
use super::super::reply::{Reply, Shape, Text};
use super::groups::Delivery;
use super::{Id, Stream, parse_count};

/// A read without `COUNT` gets at most so many entries after it has blocked.
const COUNT_AFTER_BLOCKING: usize = 1_000;

/// One such command.
#[derive(Debug, Default)]
pub(crate) struct Read {
    sources: Vec<Source>,
    /// The group and the consumer.
    member: Option<(Vec<u8>, Vec<u8>)>,
    count: Option<usize>,
    /// `NOACK`
    skips_pending: bool,
    may_block: bool,
    /// The last millisecond in which it waits, on the wall clock of the server.
    pub(crate) until_ms: Option<i64>,
}

/// A stream to read from.
#[derive(Debug)]
struct Source {
    key: Vec<u8>,
    /// `None` stands for `>`, the entries that are new to the group.
    after: Option<Id>,
    /// The last id of the stream, when the read last looked at it.
    seen: Id,
}

/// The index of an option. A group, a consumer or a key may have the same name.
pub(crate) fn find_option(arguments: &[&[u8]], option: &str) -> Option<usize> {
    let mut at = 1;
    loop {
        at += match *arguments.get(at)? {
            name if is(name, option) => return Some(at),
            name if is(name, "GROUP") => 3,
            name if is(name, "COUNT") || is(name, "BLOCK") => 2,
            name if is(name, "NOACK") => 1,
            _ => return None,
        };
    }
}

fn parse_timeout(text: &[u8], now_ms: i64) -> Result<Option<i64>, Text> {
    match parse_integer(text).ok_or(errors::TIMEOUT_NOT_AN_INTEGER)? {
        ..0 => Err(errors::NEGATIVE_TIMEOUT),
        0 => Ok(None),
        timeout_ms => now_ms.checked_add(timeout_ms).map(Some).ok_or(errors::TIMEOUT_OUT_OF_RANGE),
    }
}

impl Read {
    fn parse(call: &mut Call<'_>, arguments: &[&[u8]]) -> Result<Read, Text> {
        let has_group = is(arguments[0], "XREADGROUP");
        let need_group = |name| if has_group { Ok(()) } else { Err(in_stream::needs_group(name)) };
        let (mut read, mut words) = (Read::default(), &arguments[1..]);
        let (keys, ids) = loop {
            words = match words {
                [name, rest @ ..] if is(name, "STREAMS") && !rest.is_empty() => {
                    break rest.split_at(rest.len() / 2);
                }
                [name, value, rest @ ..] if is(name, "BLOCK") => {
                    read.may_block = true;
                    read.until_ms = parse_timeout(value, call.server.now_ms())?;
                    rest
                }
                [name, value, rest @ ..] if is(name, "COUNT") => {
                    read.count = Some(parse_count(value)?).filter(|count| *count > 0);
                    rest
                }
                [name, group, consumer, rest @ ..] if is(name, "GROUP") => {
                    need_group("GROUP")?;
                    read.member = Some((group.to_vec(), consumer.to_vec()));
                    rest
                }
                [name, rest @ ..] if is(name, "NOACK") => {
                    need_group("NOACK")?;
                    read.skips_pending = true;
                    rest
                }
                _ => return Err(errors::SYNTAX),
            };
        };
        if keys.len() != ids.len() {
            return Err(in_stream::UNBALANCED);
        }
        if has_group && read.member.is_none() {
            return Err(in_stream::MISSING_GROUP);
        }
        for (key, id) in keys.iter().zip(ids) {
            read.add_source(call, key, id)?;
        }
        Ok(read)
    }

    fn add_source(&mut self, call: &mut Call<'_>, key: &[u8], id: &[u8]) -> Result<(), Text> {
        let seen = call.stream(key)?.map_or(Id::MIN, |stream| stream.log.last);
        if let Some((group, _)) = &self.member
            && call.group(key, group)?.is_none()
        {
            return Err(in_stream::no_key_or_group(key, group, " in XREADGROUP with GROUP option"));
        }
        let after = match (id, &self.member) {
            (b"$", None) => Some(seen),
            (b"$", Some(_)) => return Err(in_stream::LAST_WITH_GROUP),
            (b">", None) => return Err(in_stream::NEW_WITHOUT_GROUP),
            (b">", Some(_)) => None,
            _ => Some(Id::parse(id)?),
        };
        self.sources.push(Source { key: key.to_vec(), after, seen });
        Ok(())
    }

    /// The read in `arguments`, if it has to wait.
    pub(crate) fn blocked(call: &mut Call<'_>, arguments: &[&[u8]]) -> Option<Read> {
        let mut read = Read::parse(call, arguments).ok().filter(|read| read.may_block)?;
        read.count.get_or_insert(COUNT_AFTER_BLOCKING);
        (!read.sources.iter().any(|source| read.is_ready(call, source))).then_some(read)
    }

    /// The reply to a blocked read; `None` if it goes on waiting.
    pub(crate) fn resume(&mut self, call: &mut Call<'_>) -> Option<Reply> {
        call.shape = Shape::Streams;
        for at in 0..self.sources.len() {
            let stream = match call.stream(&self.sources[at].key) {
                Ok(Some(stream)) => stream,
                _ if self.member.is_some() => return Some(Reply::Error(in_stream::KEY_GONE)),
                _ => continue,
            };
            let Some(start) = self.start(stream, &self.sources[at]) else {
                return Some(Reply::Error(in_stream::GROUP_GONE));
            };
            // Only a new entry wakes a reader, even if it is already deleted. `XGROUP SETID` does not.
            let last = stream.log.last;
            if std::mem::replace(&mut self.sources[at].seen, last) != last && last > start {
                return Some(Reply::Array(vec![self.take(call, &self.sources[at])?]));
            }
        }
        None
    }

    /// The id after which it reads; `None` if its group is gone.
    fn start(&self, stream: &Stream, source: &Source) -> Option<Id> {
        source.after.or_else(|| Some(stream.groups.get(&self.member.as_ref()?.0)?.last))
    }

    fn is_ready(&self, call: &mut Call<'_>, source: &Source) -> bool {
        let Ok(Some(stream)) = call.stream(&source.key) else { return false };
        let reads_pending = self.member.is_some() && source.after.is_some();
        reads_pending || stream.log.entries.keys().next_back().copied() > self.start(stream, source)
    }

    /// Reads from one stream. Returns its key with the entries.
    fn take(&self, call: &mut Call<'_>, source: &Source) -> Option<Reply> {
        let (now_ms, count) = (call.server.now_ms(), self.count.unwrap_or(usize::MAX));
        let stream = call.stream(&source.key).ok()??;
        let range = self.start(stream, source)?.after();
        let Stream { log, groups } = stream;
        let following = log.entries.range(range).map(|(id, _)| *id).take(count);
        let mut entries = Vec::new();
        if let Some((group, consumer)) = &self.member {
            let group = groups.get_mut(group)?;
            group.consumers.insert(consumer.clone(), now_ms);
            let delivery = |count| Delivery { consumer: consumer.clone(), at_ms: now_ms, count };
            if source.after.is_some() {
                let own = group.pending.range_mut(range).filter(|(_, it)| it.consumer == *consumer);
                for (id, last) in own.take(count) {
                    if log.entries.contains_key(id) {
                        *last = delivery(last.count.wrapping_add(1));
                    }
                    entries.push(log.reply(*id));
                }
            } else {
                for id in following {
                    group.last = id;
                    group.read = log.position(id, group.read.map(|read| read.saturating_add(1)));
                    if !self.skips_pending {
                        group.pending.insert(id, delivery(1));
                    }
                    entries.push(log.reply(id));
                }
            }
        } else {
            entries.extend(following.map(|id| log.reply(id)));
        }
        call.note_group(self.member.is_some());
        Some(Reply::Array(vec![Reply::Bulk(source.key.clone()), Reply::Array(entries)]))
    }
}

/// Runs a read that need not block, or may not: in a transaction or a script.
pub(crate) fn read(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    call.shape = Shape::Streams;
    let read = Read::parse(call, arguments)?;
    let mut replies = Vec::new();
    for source in &read.sources {
        if read.is_ready(call, source) {
            replies.extend(read.take(call, source));
        }
    }
    Ok(if replies.is_empty() { Reply::Nil } else { Reply::Array(replies) })
}
