//! Commands on the entries that a group has delivered: they list, acknowledge or claim them.

use super::super::arguments::{at_least, integer, is, parse_integer};
use super::super::call::{Call, Outcome};
use super::super::errors::{self, in_stream};
use super::super::reply::{Reply, Shape, Text};
use super::groups::{Delivery, Group};
use super::{Id, Log, ids, parse_count};

/// `XAUTOCLAIM` looks at so many pending entries for each one that it may claim.
const ATTEMPTS: usize = 10;
/// The greatest `COUNT` that Redis accepts for `XAUTOCLAIM`.
const MAX_CLAIMS: u64 = i64::MAX as u64 / 16;

impl Delivery {
    fn idle_ms(&self, now_ms: i64) -> i64 {
        (now_ms - self.at_ms).max(0)
    }
}

/// The group that a command names.
fn named<'c>(
    call: &'c mut Call<'_>,
    arguments: &[&[u8]],
) -> Result<(&'c Log, &'c mut Group), Text> {
    let (key, name) = (arguments[1], arguments[2]);
    call.group(key, name)?.ok_or_else(|| in_stream::no_key_or_group(key, name, ""))
}

pub(crate) fn xack(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    let Some((_, group)) = call.group(arguments[1], arguments[2])? else {
        return Ok(Reply::count(0));
    };
    let mut ids = Id::parse_all(&arguments[3..])?;
    ids.retain(|id| group.pending.remove(id).is_some());
    call.note_group(!ids.is_empty());
    Ok(Reply::count(ids.len()))
}

pub(crate) fn xpending(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    let (min_idle_ms, words) = match &arguments[3..] {
        [] => {
            call.shape = Shape::EndsWithArray;
            return Ok(summary(named(call, arguments)?.1));
        }
        words if !(3..=6).contains(&words.len()) => return Err(errors::SYNTAX),
        [name, value, words @ ..] if is(name, "IDLE") => (integer(value)?, words),
        words => (0, words),
    };
    let [start, end, count, consumer @ ..] = words else { return Err(errors::SYNTAX) };
    let (count, start, end) = (parse_count(count)?, Id::parse_start(start)?, Id::parse_end(end)?);
    let now_ms = call.server.now_ms();
    let (_, group) = named(call, arguments)?;
    let replies = ids::between(&group.pending, start, end)
        .filter(|(_, it)| consumer.first().is_none_or(|name| it.consumer == *name))
        .filter(|(_, it)| it.idle_ms(now_ms) >= min_idle_ms)
        .map(|(id, it)| {
            let [idle, count] = [it.idle_ms(now_ms), it.count].map(Reply::Integer);
            Reply::Array(vec![id.reply(), Reply::Bulk(it.consumer.clone()), idle, count])
        });
    Ok(Reply::Array(replies.take(count).collect()))
}

fn summary(group: &Group) -> Reply {
    let ends = [group.pending.first_key_value(), group.pending.last_key_value()];
    let [first, last] = ends.map(|end| end.map_or(Reply::Nil, |(id, _)| id.reply()));
    let consumers = Vec::from_iter(group.consumers.keys().filter_map(|name| {
        let count = group.pending_of(name);
        (count > 0).then(|| Reply::bulks([name.clone(), count.to_string().into_bytes()]))
    }));
    let consumers = if consumers.is_empty() { Reply::Nil } else { Reply::Array(consumers) };
    Reply::Array(vec![Reply::count(group.pending.len()), first, last, consumers])
}

/// How `XCLAIM` or `XAUTOCLAIM` gives entries to a consumer.
#[derive(Default)]
struct Claim<'a> {
    consumer: &'a [u8],
    min_idle_ms: i64,
    now_ms: i64,
    /// From `IDLE` or `TIME`.
    at_ms: Option<i64>,
    /// `RETRYCOUNT`
    count: Option<i64>,
    is_forced: bool,
    is_just_id: bool,
}

impl<'a> Claim<'a> {
    fn new(command: &str, arguments: &[&'a [u8]], now_ms: i64) -> Result<Claim<'a>, Text> {
        let min_idle_ms = number(arguments[4], "min-idle-time", command)?;
        Ok(Claim { consumer: arguments[3], min_idle_ms, now_ms, ..Claim::default() })
    }

    /// Claims an entry if it may. One that was deleted is no longer pending afterwards.
    fn take(&self, log: &Log, group: &mut Group, id: Id) -> Option<Reply> {
        if !log.entries.contains_key(&id) {
            group.pending.remove(&id);
            return None;
        }
        let before = match group.pending.get(&id) {
            Some(it) => (it.idle_ms(self.now_ms) >= self.min_idle_ms).then_some(it.count)?,
            None => self.is_forced.then_some(1)?,
        };
        let count = self.count.unwrap_or(before.wrapping_add(i64::from(!self.is_just_id)));
        let at_ms = self.at_ms.filter(|it| (0..self.now_ms).contains(it)).unwrap_or(self.now_ms);
        group.pending.insert(id, Delivery { consumer: self.consumer.to_vec(), at_ms, count });
        group.consumers.insert(self.consumer.to_vec(), self.now_ms);
        Some(if self.is_just_id { id.reply() } else { log.reply(id) })
    }
}

fn number(text: &[u8], name: &str, command: &str) -> Result<i64, Text> {
    parse_integer(text).ok_or_else(|| in_stream::invalid_argument(name, command))
}

pub(crate) fn xclaim(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    let now_ms = call.server.now_ms();
    let (log, group) = named(call, arguments)?;
    let mut claim = Claim::new("XCLAIM", arguments, now_ms)?;
    let ids = Vec::from_iter(arguments[5..].iter().map_while(|text| Id::parse(text).ok()));
    let (mut words, mut last) = (arguments[5 + ids.len()..].iter(), Id::MIN);
    while let Some(name) = words.next() {
        let mut value = || words.next().ok_or_else(|| in_stream::xclaim_option(name));
        let mut option = |name| number(value()?, name, "XCLAIM");
        match name.to_ascii_uppercase().as_slice() {
            b"FORCE" => claim.is_forced = true,
            b"JUSTID" => claim.is_just_id = true,
            b"IDLE" => claim.at_ms = now_ms.checked_sub(option("IDLE option")?),
            b"TIME" => claim.at_ms = Some(option("TIME option")?),
            b"RETRYCOUNT" => claim.count = Some(option("RETRYCOUNT option")?).filter(|it| *it >= 0),
            b"LASTID" => last = Id::parse(value()?)?,
            _ => return Err(in_stream::xclaim_option(name)),
        }
    }
    let before = (group.last, group.pending.len());
    group.last = group.last.max(last);
    let claimed = Vec::from_iter(ids.into_iter().filter_map(|id| claim.take(log, group, id)));
    let is_changed = !claimed.is_empty() || before != (group.last, group.pending.len());
    call.note_group(is_changed);
    Ok(Reply::Array(claimed))
}

pub(crate) fn xautoclaim(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    let mut claim = Claim::new("XAUTOCLAIM", arguments, call.server.now_ms())?;
    let start = Id::parse_start(arguments[5])?;
    let (mut words, mut count) = (arguments[6..].iter(), 100);
    while let Some(name) = words.next() {
        if is(name, "JUSTID") {
            claim.is_just_id = true;
        } else {
            let value = words.next().filter(|_| is(name, "COUNT")).ok_or(errors::SYNTAX)?;
            count = at_least(1, value)
                .filter(|it| *it as u64 <= MAX_CLAIMS)
                .ok_or(in_stream::NO_COUNT)?;
        }
    }
    let (log, group) = named(call, arguments)?;
    let (mut claimed, mut deleted) = (Vec::new(), Vec::new());
    let mut cursor = group.pending.range(start..).next().map(|(id, _)| *id);
    for _ in 0..count.saturating_mul(ATTEMPTS) {
        let Some(id) = cursor.filter(|_| claimed.len() + deleted.len() < count) else { break };
        claimed.extend(claim.take(log, group, id));
        if !log.entries.contains_key(&id) {
            deleted.push(id.reply());
        }
        cursor = group.pending.range(id.after()).next().map(|(id, _)| *id);
    }
    call.note_group(claimed.len() + deleted.len() > 0);
    let cursor = cursor.unwrap_or(Id::MIN).reply();
    Ok(Reply::Array(vec![cursor, Reply::Array(claimed), Reply::Array(deleted)]))
}
