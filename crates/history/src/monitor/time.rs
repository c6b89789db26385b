//! The times before a record: seconds since 1970, dates, and times of day.

use jiff::civil::Date;

use crate::request::number;

pub(super) const SECOND: i64 = 1_000_000;
pub(super) const MINUTE: i64 = 60 * SECOND;
pub(super) const HOUR: i64 = 60 * MINUTE;
pub(super) const DAY: i64 = 24 * HOUR;

/// A time of day that is further back than this belongs to the next day.
const MAX_STEP_BACK: i64 = 6 * HOUR;
/// A time that is so much smaller than its neighbour has lost its first digits.
pub(super) const CUT_OFF: i64 = 1_000_000_000 * SECOND;

const MONTHS: [&[u8]; 12] = [
    b"Jan", b"Feb", b"Mar", b"Apr", b"May", b"Jun", b"Jul", b"Aug", b"Sep", b"Oct", b"Nov", b"Dec",
];
const WEEKDAYS: [&[u8]; 7] = [b"Mon", b"Tue", b"Wed", b"Thu", b"Fri", b"Sat", b"Sun"];

/// What a time is counted from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Origin {
    /// 1970 in UTC, as by the server.
    Epoch,
    /// 1970 in an unknown time zone.
    Local,
    /// The midnight of an unknown day.
    Midnight,
}

/// A time as it is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Stamp {
    pub(super) origin: Origin,
    pub(super) seconds: i64,
    /// The first nine digits after the point, as a number.
    pub(super) fraction: i64,
    /// How many digits those are.
    pub(super) decimals: u32,
}

impl Stamp {
    /// The time at the start of a record as Redis writes it: `1700000000.123456`.
    #[inline]
    pub(super) fn usual(text: &[u8; 17]) -> Option<Stamp> {
        let (seconds, [b'.', micros @ ..]) = text.split_at(10) else { return None };
        let value =
            |digits: &[u8]| digits.iter().fold(0, |sum, byte| sum * 10 + i64::from(byte - b'0'));
        seconds.iter().chain(micros).fold(true, |all, byte| all & byte.is_ascii_digit()).then(
            || {
                let (seconds, fraction) = (value(seconds), value(micros));
                Stamp { origin: Origin::Epoch, seconds, fraction, decimals: 6 }
            },
        )
    }

    /// In microseconds.
    #[inline]
    pub(super) fn micros(self) -> i64 {
        const NANOS: [i64; 10] =
            [0, 100_000_000, 10_000_000, 1_000_000, 100_000, 10_000, 1_000, 100, 10, 1];
        self.seconds * SECOND + self.fraction * NANOS[self.decimals as usize] / 1_000
    }

    /// Dragonfly writes the microseconds without leading zeros, and then a 6: `.426` is 42 of them.
    pub(super) fn may_be_dragonfly(self) -> bool {
        self.origin == Origin::Epoch && self.fraction % 10 == 6 && (2..=7).contains(&self.decimals)
    }
}

/// Turns the stamps of one log into times.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Clock {
    pub(super) is_dragonfly: bool,
    /// Is added to a time without a zone.
    pub(super) shift: i64,
    pub(super) last: Option<i64>,
}

impl Clock {
    /// `None` if the stamp is damaged.
    #[inline]
    pub(super) fn read(&mut self, stamp: Stamp) -> Option<i64> {
        self.is_dragonfly = (self.is_dragonfly || stamp.decimals == 7) && stamp.may_be_dragonfly();
        let at = match stamp.origin {
            Origin::Epoch if self.is_dragonfly => stamp.seconds * SECOND + stamp.fraction / 10,
            Origin::Epoch => stamp.micros(),
            Origin::Local => stamp.micros() + self.shift,
            Origin::Midnight => {
                let at = stamp.micros() + self.shift;
                // Leaves room for earlier days.
                let earliest = self.last.map_or(7 * DAY, |last| last - MAX_STEP_BACK);
                earliest + (at - earliest).rem_euclid(DAY)
            }
        };
        if self.last.is_some_and(|last| last - at > CUT_OFF) {
            return None;
        }
        self.last = Some(at);
        self.last
    }
}

/// Takes all times out of the text before a record. Returns the rest, and the last time, which is the
/// record's own if it has one.
pub(super) fn split(text: &[u8]) -> (Vec<u8>, Option<Stamp>) {
    let (mut rest, mut last) = (Vec::new(), None);
    let mut index = 0;
    while index < text.len() {
        let mut scanner = Scanner(&text[index..]);
        let begins_word = index == 0 || !text[index - 1].is_ascii_alphanumeric();
        if begins_word && let Some(stamp) = scanner.stamp() {
            last = Some(stamp);
            index = text.len() - scanner.0.len();
            rest.push(b' ');
        } else {
            rest.push(text[index]);
            index += 1;
        }
    }
    match seconds_at_end(rest.trim_ascii_end()) {
        Some((length, stamp))
            if text.trim_ascii_end().ends_with(&rest.trim_ascii_end()[length..]) =>
        {
            rest.truncate(length);
            (rest, Some(stamp))
        }
        Some(_) | None => (rest, last),
    }
}

/// Seconds with a fraction, which may be cut off or stuck to other text. Also returns where they begin.
fn seconds_at_end(text: &[u8]) -> Option<(usize, Stamp)> {
    let digits = |text: &[u8]| text.iter().rev().take_while(|byte| byte.is_ascii_digit()).count();
    let point = (text.len() - digits(text)).checked_sub(1).filter(|&point| text[point] == b'.')?;
    let start = point - digits(&text[..point]).min(10);
    let is_address = start > 1 && text[start - 1] == b'.' && text[start - 2].is_ascii_digit();
    let seconds = number(&text[start..point]).filter(|_| !is_address)?;
    let stamp = Scanner(&text[point..]).with_fraction(Origin::Epoch, seconds);
    (stamp.decimals > 0).then_some((start, stamp))
}

/// The text that is still to be read.
#[derive(Clone, Copy)]
struct Scanner<'a>(&'a [u8]);

impl Scanner<'_> {
    fn stamp(&mut self) -> Option<Stamp> {
        self.attempt(Self::since_1970).or_else(|| self.attempt(Self::dated)).or_else(|| {
            self.attempt(Self::other_date);
            self.time_of_day(None)
        })
    }

    /// Reads nothing if `read` fails.
    fn attempt<T>(&mut self, read: impl FnOnce(&mut Self) -> Option<T>) -> Option<T> {
        let before = *self;
        read(self).or_else(|| {
            *self = before;
            None
        })
    }

    fn byte(&mut self, choices: &[u8]) -> Option<u8> {
        let (byte, rest) = self.0.split_first().filter(|(byte, _)| choices.contains(byte))?;
        self.0 = rest;
        Some(*byte)
    }

    /// Returns which of the words comes next.
    fn word(&mut self, words: &[&[u8]]) -> Option<usize> {
        let length = self.0.iter().take_while(|byte| byte.is_ascii_alphabetic()).count();
        let index = words.iter().position(|word| *word == &self.0[..length])?;
        self.0 = &self.0[length..];
        Some(index)
    }

    fn digits(&self) -> usize {
        self.0.iter().take_while(|byte| byte.is_ascii_digit()).count()
    }

    /// The next `length` digits.
    fn fixed(&mut self, length: usize) -> Option<i64> {
        let (digits, rest) = self.0.split_at_checked(length).filter(|_| self.digits() >= length)?;
        self.0 = rest;
        number(digits)
    }

    /// All digits, if there are up to `limit`.
    fn number(&mut self, limit: usize) -> Option<i64> {
        self.fixed(Some(self.digits()).filter(|&length| length <= limit)?)
    }

    fn decimals(&mut self, origin: Origin, seconds: i64) -> Stamp {
        let decimals = self.digits().min(9);
        let fraction = self.fixed(decimals).unwrap_or(0);
        self.0 = &self.0[self.digits()..];
        Stamp { origin, seconds, fraction, decimals: decimals as u32 }
    }

    fn with_fraction(&mut self, origin: Origin, seconds: i64) -> Stamp {
        let fraction = self.attempt(|scanner| {
            // A comma may also begin the next column.
            let is_comma = scanner.byte(b".,")? == b',';
            let is_column = is_comma && scanner.digits() > 9;
            let stamp = scanner.decimals(origin, seconds);
            let goes_on = is_comma && matches!(scanner.0, [b'.' | b':' | b'-', b'0'..=b'9', ..]);
            let is_zone = matches!(scanner.0, [b'-', _, _, b':' | b'0' | b'3', ..]);
            (stamp.decimals > 0 && !is_column && (!goes_on || is_zone)).then_some(stamp)
        });
        fraction.unwrap_or(Stamp { origin, seconds, fraction: 0, decimals: 0 })
    }

    /// In seconds, milliseconds, microseconds or nanoseconds.
    fn since_1970(&mut self) -> Option<Stamp> {
        let length = Some(self.digits()).filter(|length| [10, 13, 16, 19].contains(length))?;
        let seconds =
            self.fixed(10).filter(|seconds| (1_000_000_000..4_000_000_000).contains(seconds))?;
        let read = if length == 10 { Self::with_fraction } else { Self::decimals };
        Some(read(self, Origin::Epoch, seconds))
    }

    /// `2023-11-14T22:14:00`, or `14 Nov 2023 22:14:00` as in the server's own log.
    fn dated(&mut self) -> Option<Stamp> {
        let (year, month, day);
        if self.digits() == 8 {
            (year, month, day) = (self.fixed(4)?, self.fixed(2)?, self.fixed(2)?);
        } else if self.digits() == 4 {
            year = self.fixed(4)?;
            self.byte(b"-/.")?;
            month = self.number(2)?;
            self.byte(b"-/.")?;
            day = self.number(2)?;
        } else {
            day = self.number(2)?;
            self.byte(b" -/")?;
            month = self.word(&MONTHS)? as i64 + 1;
            self.byte(b" -/")?;
            year = self.fixed(4)?;
        }
        self.byte(b"Tt _,;:\t")?;
        self.byte(b" ");
        self.time_of_day(Some(days_since_1970(year, month, day)?))
    }

    /// Skips a date that has no year, or whose day and month could be swapped.
    fn other_date(&mut self) -> Option<()> {
        self.attempt(|scanner| scanner.word(&WEEKDAYS).and_then(|_| scanner.byte(b" ")));
        if self.word(&MONTHS).is_some() {
            self.byte(b" ")?;
            self.byte(b" ");
            self.number(2)?;
            self.attempt(|scanner| {
                scanner.byte(b",");
                scanner.byte(b" ")?;
                scanner.fixed(4)
            });
        } else {
            for _ in 0..2 {
                self.number(2)?;
                self.byte(b"./-")?;
            }
            self.number(4)?;
        }
        self.byte(b" ,;\t")?;
        while self.byte(b" @").is_some() {}
        Some(())
    }

    fn time_of_day(&mut self, days: Option<i64>) -> Option<Stamp> {
        let (mut hours, minutes, seconds);
        if days.is_some() && self.digits() == 6 {
            (hours, minutes, seconds) = (self.fixed(2)?, self.fixed(2)?, self.fixed(2)?);
        } else {
            hours = self.number(2)?;
            self.byte(b":")?;
            minutes = self.fixed(2)?;
            self.byte(b":")?;
            seconds = self.fixed(2)?;
        }
        // In `12:22:14:10`, the first number is that of a line.
        let goes_on = matches!(self.0, [b'0'..=b'9', ..] | [b':', _, _, b'.' | b',' | b' ', ..]);
        if hours > 24 || minutes > 59 || seconds > 60 || goes_on {
            return None;
        }
        let mut stamp = self.with_fraction(Origin::Midnight, minutes * 60 + seconds);
        if let Some(half) = self.attempt(|scanner| {
            scanner.byte(b" ");
            scanner.word(&[b"AM", b"PM", b"am", b"pm"])
        }) {
            hours = hours % 12 + 12 * (half as i64 % 2);
        }
        let zone = self.attempt(Self::zone);
        stamp.seconds += hours * 3_600 - zone.unwrap_or(0);
        if let Some(days) = days {
            stamp.seconds += days * 86_400;
            stamp.origin = if zone.is_some() { Origin::Epoch } else { Origin::Local };
        }
        Some(stamp)
    }

    /// The seconds ahead of UTC.
    fn zone(&mut self) -> Option<i64> {
        self.byte(b" ");
        let is_named = self.word(&[b"Z", b"z", b"UTC", b"GMT"]).is_some();
        let offset = self.attempt(|scanner| {
            let sign = if scanner.byte(b"+-")? == b'+' { 1 } else { -1 };
            let hours = scanner.fixed(2).filter(|&hours| hours <= 14)?;
            let minutes = scanner.attempt(|scanner| {
                scanner.byte(b":");
                scanner.fixed(2)
            });
            (scanner.digits() == 0).then_some(sign * (hours * 60 + minutes.unwrap_or(0)) * 60)
        });
        offset.or(is_named.then_some(0))
    }
}

/// `None` for a date that does not exist, or at which no log was written.
fn days_since_1970(year: i64, month: i64, day: i64) -> Option<i64> {
    let year = i16::try_from(year).ok().filter(|year| (1970..2200).contains(year))?;
    let date = Date::new(year, month.try_into().ok()?, day.try_into().ok()?).ok()?;
    Some(date.duration_since(Date::constant(1970, 1, 1)).as_hours() / 24)
}
