//! The ids of entries, in the forms that commands take.

use std::collections::BTreeMap;
use std::ops::Bound;

use super::super::errors::in_stream;
use super::super::reply::{Reply, Text};

/// Milliseconds and a sequence number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Id(u64, u64);

impl Id {
    pub(super) const MIN: Id = Id(0, 0);
    const MAX: Id = Id(u64::MAX, u64::MAX);

    /// An id, or its milliseconds alone.
    pub(super) fn parse(text: &[u8]) -> Result<Id, Text> {
        Id::parse_with(text, 0)
    }

    pub(super) fn parse_all(texts: &[&[u8]]) -> Result<Vec<Id>, Text> {
        texts.iter().map(|text| Id::parse(text)).collect()
    }

    fn parse_with(text: &[u8], sequence: u64) -> Result<Id, Text> {
        let parse = |text: &str| match text.split_once('-') {
            Some((ms, sequence)) => Some(Id(ms.parse().ok()?, sequence.parse().ok()?)),
            None => Some(Id(text.parse().ok()?, sequence)),
        };
        str::from_utf8(text).ok().and_then(parse).ok_or(in_stream::INVALID_ID)
    }

    /// Also accepts `-` and `+`. Milliseconds alone get this `sequence` number.
    pub(super) fn parse_bound(text: &[u8], sequence: u64) -> Result<Id, Text> {
        match text {
            b"-" => Ok(Id::MIN),
            b"+" => Ok(Id::MAX),
            _ => Id::parse_with(text, sequence),
        }
    }

    /// The first id of a range. `(` excludes the given one.
    pub(super) fn parse_start(text: &[u8]) -> Result<Id, Text> {
        match text.strip_prefix(b"(") {
            Some(text) => Id::parse(text)?.plus(1).ok_or(in_stream::INVALID_START),
            None => Id::parse_bound(text, 0),
        }
    }

    /// The last id of a range. `(` excludes the given one.
    pub(super) fn parse_end(text: &[u8]) -> Result<Id, Text> {
        match text.strip_prefix(b"(") {
            Some(text) => Id::parse_with(text, u64::MAX)?.plus(-1).ok_or(in_stream::INVALID_END),
            None => Id::parse_bound(text, u64::MAX),
        }
    }

    fn plus(self, steps: i128) -> Option<Id> {
        let sum = (u128::from(self.0) << 64 | u128::from(self.1)).checked_add_signed(steps)?;
        Some(Id((sum >> 64) as u64, sum as u64))
    }

    /// The range of all greater ids.
    pub(super) fn after(self) -> (Bound<Id>, Bound<Id>) {
        (Bound::Excluded(self), Bound::Unbounded)
    }

    pub(super) fn reply(self) -> Reply {
        Reply::bulk(format!("{}-{}", self.0, self.1))
    }
}

/// The elements from `start` to `end`. Unlike [`BTreeMap::range`], it accepts a start after the end.
pub(super) fn between<T>(
    map: &BTreeMap<Id, T>,
    start: Id,
    end: Id,
) -> impl DoubleEndedIterator<Item = (&Id, &T)> {
    (start <= end).then(|| map.range(start..=end)).into_iter().flatten()
}

/// An id as `XADD` takes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NewId {
    /// `*`
    Now,
    /// `5-*`
    Next(u64),
    Exact(Id),
}

impl NewId {
    pub(super) fn parse(text: &[u8]) -> Result<NewId, Text> {
        match text {
            b"*" => Ok(NewId::Now),
            [ms @ .., b'-', b'*'] if !ms.contains(&b'-') => Ok(NewId::Next(Id::parse(ms)?.0)),
            _ => Id::parse(text).map(NewId::Exact),
        }
    }

    /// Fails if the id does not follow the last one.
    pub(super) fn resolve(self, last: Id, now_ms: u64) -> Result<Id, Text> {
        let next = last.plus(1).ok_or(in_stream::EXHAUSTED)?;
        let id = match self {
            NewId::Now => next.max(Id(now_ms, 0)),
            NewId::Next(ms) if ms == next.0 => next,
            NewId::Next(ms) => Id(ms, 0),
            NewId::Exact(id) => id,
        };
        if id > last { Ok(id) } else { Err(in_stream::ID_TOO_SMALL) }
    }
}
