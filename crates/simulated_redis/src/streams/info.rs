//! `XINFO GROUPS` and `XINFO CONSUMERS`, and how far a group lags behind its stream.

use super::super::call::{Call, Outcome};
use super::super::errors::{self, in_stream};
use super::super::reply::{Reply, Shape};
use super::{Id, Log, Stream};

impl Log {
    /// How many entries were added up to `id`, if Redis can tell. It trusts what a group has
    /// `counted`, unless `XDEL` has left a gap from there on.
    pub(super) fn position(&self, id: Id, counted: Option<i64>) -> Option<i64> {
        let has_gap = self.first().is_some_and(|first| first <= self.last_deleted);
        let gone = self.added - self.entries.len() as i64;
        match self.first() {
            _ if self.added == 0 => Some(0),
            _ if counted.is_some() && !(has_gap && id <= self.last_deleted) => counted,
            _ if id > self.last => None,
            _ if id == self.last => Some(self.added),
            None => Some(self.added),
            Some(first) => (!has_gap && id <= first).then_some(gone + i64::from(id == first)),
        }
    }
}

fn map<const N: usize>(fields: [(&str, Reply); N]) -> Reply {
    Reply::Array(fields.into_iter().flat_map(|(name, value)| [Reply::bulk(name), value]).collect())
}

pub(crate) fn groups(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    call.shape = Shape::Maps;
    let Stream { log, groups } = call.stream(arguments[2])?.ok_or(errors::NO_SUCH_KEY)?;
    let replies = groups.iter().map(|(name, group)| {
        let lag = log.position(group.last, group.read).map(|read| log.added - read);
        map([
            ("name", Reply::Bulk(name.clone())),
            ("consumers", Reply::count(group.consumers.len())),
            ("pending", Reply::count(group.pending.len())),
            ("last-delivered-id", group.last.reply()),
            ("entries-read", group.read.map_or(Reply::Nil, Reply::Integer)),
            ("lag", lag.map_or(Reply::Nil, Reply::Integer)),
        ])
    });
    Ok(Reply::Array(replies.collect()))
}

pub(crate) fn consumers(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    call.shape = Shape::Maps;
    let (key, name, now_ms) = (arguments[2], arguments[3], call.server.now_ms());
    let stream = call.stream(key)?.ok_or(errors::NO_SUCH_KEY)?;
    let group = stream.groups.get(name).ok_or_else(|| in_stream::no_group(key, name))?;
    let replies = group.consumers.iter().map(|(name, seen_ms)| {
        map([
            ("name", Reply::Bulk(name.clone())),
            ("pending", Reply::count(group.pending_of(name))),
            ("idle", Reply::Integer((now_ms - seen_ms).max(0))),
        ])
    });
    Ok(Reply::Array(replies.collect()))
}
