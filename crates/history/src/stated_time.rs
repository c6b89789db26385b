//! The times that clients put into their commands. A number may be an instant or a duration, so each has a type, and
//! neither becomes a TTL without the present time or a unit.

use crate::request::number;

/// In the hash of a value, this precedes the deadline that the value was, in units of [`DEADLINE_UNIT`].
const DEADLINE: &str = "#until-";
const DEADLINE_UNIT: i64 = 10_000;

/// An instant on a client's clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Timestamp(i64);

impl Timestamp {
    /// The instant that a word stands for, if that is within a day of `now`, in any unit from seconds on.
    pub(crate) fn of(word: &[u8], now: i64) -> Option<Timestamp> {
        let is_near = |time: &i64| time.abs_diff(now) < 86_400_000_000;
        if let Some(rest) = word.strip_prefix(DEADLINE.as_bytes()) {
            let digits = str::from_utf8(rest).ok()?.split('-').next()?;
            let time = i64::from_str_radix(digits, 16).ok()?.checked_mul(DEADLINE_UNIT);
            return time.filter(is_near).map(Timestamp);
        }
        if !(10..=20).contains(&word.len()) || word[0] != b'1' {
            return None;
        }
        let time: f64 = str::from_utf8(word).ok()?.parse().ok()?;
        let mut times = [1e6, 1e3, 1.0, 1e-3].into_iter().map(|unit| (time * unit) as i64);
        times.find(is_near).map(Timestamp)
    }

    /// The microseconds from `now` until this instant. They are negative if it has passed.
    pub(crate) fn left_at(self, now: i64) -> i64 {
        self.0 - now
    }

    /// The microseconds from an earlier instant until this one.
    pub(crate) fn since(self, earlier: Timestamp) -> i64 {
        self.0 - earlier.0
    }

    /// The start of a hash that keeps this instant.
    pub(crate) fn hash_prefix(self) -> String {
        format!("{DEADLINE}{:x}-", self.0 / DEADLINE_UNIT)
    }
}

/// How long a client wants its key to last.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Lifetime {
    Until(Timestamp),
    /// A duration, in a unit that the word does not tell.
    For(i64),
}

impl Lifetime {
    pub(crate) fn of(word: &[u8], now: i64) -> Option<Lifetime> {
        Timestamp::of(word, now).map(Lifetime::Until).or_else(|| number(word).map(Lifetime::For))
    }

    /// The TTL in microseconds. `unit_of` says how many of them the unit of a duration has.
    pub(crate) fn ttl(self, now: i64, unit_of: impl FnOnce(i64) -> i64) -> i64 {
        match self {
            Lifetime::Until(deadline) => deadline.left_at(now),
            Lifetime::For(count) => count.saturating_mul(unit_of(count)),
        }
    }
}
