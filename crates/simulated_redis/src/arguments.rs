//! Arguments that several commands have in common: integers, options, times of expiry and patterns.

use std::ops::Range;

use super::errors;
use super::keyspace::DATABASES;
use super::reply::Text;

/// An integer as Redis reads it: without spaces, leading zeros or a plus sign.
pub(super) fn parse_integer(text: &[u8]) -> Option<i64> {
    let digits = text.strip_prefix(b"-").unwrap_or(text);
    let is_negative = digits.len() < text.len();
    match digits {
        [b'0'] if !is_negative => return Some(0),
        [b'1'..=b'9', ..] => {}
        _ => return None,
    }
    // Negative, since there is one more negative number.
    let number = digits.iter().try_fold(0_i64, |number, digit| {
        let digit = digit.checked_sub(b'0').filter(|digit| *digit < 10)?;
        number.checked_mul(10)?.checked_sub(digit.into())
    })?;
    if is_negative { Some(number) } else { number.checked_neg() }
}

pub(super) fn integer(text: &[u8]) -> Result<i64, Text> {
    parse_integer(text).ok_or(errors::NOT_AN_INTEGER)
}

/// A count; `None` if it is no integer or less than `least`.
pub(super) fn at_least(least: usize, text: &[u8]) -> Option<usize> {
    usize::try_from(parse_integer(text)?).ok().filter(|count| *count >= least)
}

pub(super) fn database_number(text: &[u8]) -> Result<u8, Text> {
    let number = i32::try_from(integer(text)?).map_err(|_| errors::NOT_AN_I32)?;
    u8::try_from(number).ok().filter(|it| *it < DATABASES).ok_or(errors::DATABASE_OUT_OF_RANGE)
}

/// The indices from `first` to `last` that are below `length`. Negative ones count from the end.
pub(super) fn index_range(first: i64, last: i64, length: usize) -> Range<usize> {
    let length = length as i64;
    let from_start = |index: i64| if index < 0 { index + length } else { index };
    let start = from_start(first).clamp(0, length);
    let end = from_start(last).saturating_add(1).clamp(start, length);
    start as usize..end as usize
}

/// Whether an argument is this option, in whatever case.
pub(super) fn is(argument: &[u8], option: &str) -> bool {
    argument.eq_ignore_ascii_case(option.as_bytes())
}

/// The option that gives a time of expiry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TimeOption {
    Ex,
    Px,
    ExAt,
    PxAt,
}

impl TimeOption {
    pub(super) fn parse(argument: &[u8]) -> Option<TimeOption> {
        // Most arguments are longer.
        if argument.len() > 4 {
            return None;
        }
        [("PX", TimeOption::Px), ("EX", TimeOption::Ex)]
            .into_iter()
            .chain([("PXAT", TimeOption::PxAt), ("EXAT", TimeOption::ExAt)])
            .find_map(|(name, option)| is(argument, name).then_some(option))
    }

    /// The time of expiry in milliseconds since 1970; `None` if it is out of range.
    pub(super) fn resolve(self, number: i64, now_ms: i64) -> Option<i64> {
        match self {
            TimeOption::Px => number.checked_add(now_ms),
            TimeOption::PxAt => Some(number),
            TimeOption::Ex => number.checked_mul(1_000)?.checked_add(now_ms),
            TimeOption::ExAt => number.checked_mul(1_000),
        }
    }

    /// The same for a command that stores a value, which does not accept 0 and less.
    pub(super) fn expiry(self, value: &[u8], now_ms: i64, command: &str) -> Result<i64, Text> {
        let number = integer(value)?;
        let expiry = if number > 0 { self.resolve(number, now_ms) } else { None };
        expiry.ok_or_else(|| errors::invalid_expiry(command))
    }
}

/// Whether `text` matches a pattern of `*`, `?`, `[abc]`, `[^a-z]` and `\` before any of these.
pub(super) fn matches(pattern: &[u8], text: &[u8]) -> bool {
    match pattern {
        [] => text.is_empty(),
        [b'*'] => true,
        [b'*', rest @ ..] => (0..=text.len()).any(|start| matches(rest, &text[start..])),
        [b'?', rest @ ..] => !text.is_empty() && matches(rest, &text[1..]),
        [b'[', set @ ..] => {
            let Some((&first, others)) = text.split_first() else { return false };
            let (found, rest) = is_in_set(set, first);
            found && matches(rest, others)
        }
        [b'\\', literal, rest @ ..] | [literal, rest @ ..] => {
            text.first() == Some(literal) && matches(rest, &text[1..])
        }
    }
}

/// Whether a byte is in the set, and the pattern behind its bracket.
fn is_in_set(set: &[u8], byte: u8) -> (bool, &[u8]) {
    let (inverted, mut rest) = match set {
        [b'^', rest @ ..] => (true, rest),
        _ => (false, set),
    };
    let mut found = false;
    loop {
        rest = match rest {
            [] => break,
            [b']', behind @ ..] => {
                rest = behind;
                break;
            }
            [b'\\', literal, behind @ ..] => {
                found |= *literal == byte;
                behind
            }
            [first, b'-', last, behind @ ..] => {
                found |= (*first.min(last)..=*first.max(last)).contains(&byte);
                behind
            }
            [literal, behind @ ..] => {
                found |= *literal == byte;
                behind
            }
        };
    }
    (found != inverted, rest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn integers_are_strict() {
        for (text, number) in [
            ("0", Some(0)),
            ("-1", Some(-1)),
            ("9223372036854775807", Some(i64::MAX)),
            ("-9223372036854775808", Some(i64::MIN)),
            ("9223372036854775808", None),
            ("", None),
            ("-", None),
            ("-0", None),
            ("01", None),
            ("+1", None),
            (" 1", None),
            ("1.0", None),
        ] {
            assert_eq!(parse_integer(text.as_bytes()), number, "{text:?}");
        }
    }

    #[test]
    fn patterns_match_as_in_redis() {
        for (pattern, text, expected) in [
            ("*", "", true),
            ("lock:*", "lock:a", true),
            ("lock:*", "lock", false),
            ("a*c*e", "abcde", true),
            ("a*c*e", "abcd", false),
            ("a?c", "abc", true),
            ("a?c", "ac", false),
            ("a[bc]d", "acd", true),
            ("a[^bc]d", "acd", false),
            ("a[x-z]", "ay", true),
            ("a\\*", "a*", true),
            ("a\\*", "ab", false),
            ("a[\\]]", "a]", true),
        ] {
            assert_eq!(matches(pattern.as_bytes(), text.as_bytes()), expected, "{pattern} {text}");
        }
    }
}
