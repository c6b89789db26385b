//! Consumer groups, and the subcommands of `XGROUP`.

use std::collections::BTreeMap;

use super::super::arguments::{integer, is};
use super::super::call::{Call, Outcome};
use super::super::errors::in_stream;
use super::super::reply::{Reply, Text};
use super::{Id, Log, Stream};

/// Consumers that share the entries of a stream.
#[derive(Clone, Debug, Default)]
pub(super) struct Group {
    /// The entries after this one are new to the group.
    pub(super) last: Id,
    /// How many entries were added up to `last`, if that is known.
    pub(super) read: Option<i64>,
    /// The entries that were delivered, but not acknowledged.
    pub(super) pending: BTreeMap<Id, Delivery>,
    /// When each consumer was last seen, in milliseconds since 1970.
    pub(super) consumers: BTreeMap<Vec<u8>, i64>,
}

/// The last delivery of a pending entry.
#[derive(Clone, Debug)]
pub(super) struct Delivery {
    pub(super) consumer: Vec<u8>,
    pub(super) at_ms: i64,
    /// How often the entry was delivered.
    pub(super) count: i64,
}

impl Group {
    /// The number of pending entries of a consumer.
    pub(super) fn pending_of(&self, consumer: &[u8]) -> usize {
        self.pending.values().filter(|delivery| delivery.consumer == consumer).count()
    }
}

impl Call<'_> {
    /// A group and the entries of its stream; `None` if either does not exist.
    pub(super) fn group(
        &mut self,
        key: &[u8],
        name: &[u8],
    ) -> Result<Option<(&Log, &mut Group)>, Text> {
        Ok(self
            .stream(key)?
            .and_then(|Stream { log, groups }| Some((&*log, groups.get_mut(name)?))))
    }

    /// Notes a change of a group. Replicas get it, but `WATCH` and tracking do not see it.
    pub(super) fn note_group(&mut self, is_changed: bool) {
        self.server.keys.offset += u64::from(is_changed);
    }
}

/// The group that a subcommand names.
fn named<'c>(
    call: &'c mut Call<'_>,
    arguments: &[&[u8]],
) -> Result<(&'c Log, &'c mut Group), Text> {
    let (key, name) = (arguments[2], arguments[3]);
    call.stream(key)?.ok_or(in_stream::NO_KEY)?;
    call.group(key, name)?.ok_or_else(|| in_stream::no_group(key, name))
}

/// Returns whether there is `MKSTREAM`, and the value of `ENTRIESREAD`.
fn parse_options(arguments: &[&[u8]]) -> Result<(bool, Option<i64>), Text> {
    let (mut creates, mut read, mut words) = (false, None, &arguments[5..]);
    loop {
        words = match words {
            [] => return Ok((creates, read)),
            [name, rest @ ..] if is(name, "MKSTREAM") && is(arguments[1], "CREATE") => {
                creates = true;
                rest
            }
            [name, value, rest @ ..] if is(name, "ENTRIESREAD") => {
                read = match integer(value)? {
                    ..-1 => return Err(in_stream::ENTRIES_READ),
                    -1 => None,
                    count => Some(count),
                };
                rest
            }
            _ => return Err(in_stream::xgroup_syntax(arguments[1])),
        };
    }
}

pub(crate) fn create(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    let (key, name, id) = (arguments[2], arguments[3], arguments[4]);
    let (creates, read) = parse_options(arguments)?;
    let end = call.stream(key)?.map(|stream| stream.log.last);
    let end = end.or(creates.then_some(Id::MIN)).ok_or(in_stream::NO_KEY)?;
    let last = if id == b"$" { end } else { Id::parse(id)? };
    let groups = &mut call.stream_or_new(key)?.groups;
    if groups.contains_key(name) {
        return Err(in_stream::GROUP_EXISTS);
    }
    groups.insert(name.to_vec(), Group { last, read, ..Group::default() });
    call.note_group(true);
    Ok(Reply::OK)
}

pub(crate) fn set_id(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    let (_, read) = parse_options(arguments)?;
    let (log, group) = named(call, arguments)?;
    group.last = if arguments[4] == b"$" { log.last } else { Id::parse_bound(arguments[4], 0)? };
    group.read = read;
    call.note_group(true);
    Ok(Reply::OK)
}

pub(crate) fn destroy(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    let stream = call.stream(arguments[2])?.ok_or(in_stream::NO_KEY)?;
    let existed = stream.groups.remove(arguments[3]).is_some();
    call.note_group(existed);
    Ok(Reply::boolean(existed))
}

pub(crate) fn add_consumer(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    let now_ms = call.server.now_ms();
    let (_, group) = named(call, arguments)?;
    let is_new = !group.consumers.contains_key(arguments[4]);
    group.consumers.entry(arguments[4].to_vec()).or_insert(now_ms);
    call.note_group(is_new);
    Ok(Reply::boolean(is_new))
}

pub(crate) fn remove_consumer(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    let (_, group) = named(call, arguments)?;
    let count = group.pending_of(arguments[4]);
    group.pending.retain(|_, delivery| delivery.consumer != arguments[4]);
    let existed = group.consumers.remove(arguments[4]).is_some();
    call.note_group(existed);
    Ok(Reply::count(count))
}
