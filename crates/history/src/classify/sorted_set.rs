//! `ZADD` and `ZREMRANGEBYSCORE`. A semaphore gives each holder a time as its score, and trims the old ones.

use std::ops::Bound;

use super::access::is_any;
use crate::request::Command;
use crate::stated_time::Timestamp;
use crate::verb::Verb;

const OPTIONS: [&str; 6] = ["NX", "XX", "GT", "LT", "CH", "INCR"];

/// A `ZADD`.
#[derive(Clone, Copy)]
pub(crate) struct Addition<'a>(pub(crate) Command<'a>);

impl<'a> Addition<'a> {
    fn options(self) -> impl Iterator<Item = &'a [u8]> {
        self.0.words_from(2).take_while(|word| is_any(word, &OPTIONS))
    }

    pub(crate) fn has(self, option: &str) -> bool {
        self.options().any(|word| is_any(word, &[option]))
    }

    /// The position of the first score.
    fn first_score(self) -> usize {
        2 + self.options().count()
    }

    /// Whether we know what the command does. An unknown option shows as a score without a member.
    pub(crate) fn is_followed(self) -> bool {
        !self.has("INCR") && self.0.words_from(self.first_score()).len().is_multiple_of(2)
    }

    /// Each score with its member.
    pub(crate) fn pairs(self) -> impl Iterator<Item = (&'a [u8], &'a [u8])> {
        let first = self.first_score();
        self.0.words_from(first).zip(self.0.words_from(first + 1)).step_by(2)
    }

    /// Whether a member with the `old` score gets the `new` one.
    pub(crate) fn replaces(self, old: Timestamp, new: Timestamp) -> bool {
        !(self.has("NX") || self.has("GT") && new <= old || self.has("LT") && new >= old)
    }
}

/// A `ZREMRANGEBYSCORE` that removes the members up to some time.
#[derive(Clone, Copy)]
pub(crate) struct Trim {
    pub(crate) scores: (Bound<Timestamp>, Bound<Timestamp>),
    pub(crate) cutoff: Timestamp,
}

impl Trim {
    /// `None` if the upper limit is no time. A lower limit that is none, such as `0` or `-inf`, is below all times.
    pub(crate) fn of(command: Command<'_>, now: i64) -> Option<Trim> {
        let (upper, cutoff) = limit(command.word(3), now)?;
        let lower = limit(command.word(2), now).map_or(Bound::Unbounded, |(lower, _)| lower);
        Some(Trim { scores: (lower, upper), cutoff })
    }
}

fn limit(word: &[u8], now: i64) -> Option<(Bound<Timestamp>, Timestamp)> {
    match word.strip_prefix(b"(") {
        Some(time) => Timestamp::of(time, now).map(|time| (Bound::Excluded(time), time)),
        None => Timestamp::of(word, now).map(|time| (Bound::Included(time), time)),
    }
}

/// Whether a word must stay in a saved log, so that the scores can be followed there too.
pub(crate) fn is_syntax_or_time(command: Command<'_>, position: usize, now: i64) -> bool {
    let word = command.word(position);
    if command.verb == Verb::ZAdd && position >= 2 {
        let index = position.checked_sub(Addition(command).first_score());
        index.is_none_or(|it| it.is_multiple_of(2) && Timestamp::of(word, now).is_some())
    } else {
        command.verb == Verb::ZRemRangeByScore && limit(word, now).is_some()
    }
}
