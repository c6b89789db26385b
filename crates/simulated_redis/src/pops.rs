//! Commands that take from the first of several lists or sorted sets, or move an element to another
//! list. Most of them can block; see `blocking.rs`.

use super::arguments::{at_least, is};
use super::call::{Call, Outcome};
use super::errors;
use super::lists::{self, End, List};
use super::reply::{Reply, Shape, Text};
use super::sorted_sets::{self, SortedSet};

/// One such command.
#[derive(Debug)]
pub(super) struct Pop {
    pub(super) keys: Vec<Vec<u8>>,
    is_sorted_set: bool,
    end: End,
    form: Form,
    /// The last millisecond in which it waits, on the wall clock of the server.
    pub(super) until_ms: Option<i64>,
}

#[derive(Debug)]
enum Form {
    /// As `BLPOP` or `BZPOPMIN`.
    One,
    /// As `LMPOP` or `ZMPOP`.
    UpTo(usize),
    /// As `LMOVE`.
    Move { destination: Vec<u8>, end: End },
}

fn parse_end(word: &[u8], is_sorted_set: bool) -> Result<End, Text> {
    let (left, right) = if is_sorted_set { ("MIN", "MAX") } else { ("LEFT", "RIGHT") };
    match word {
        _ if is(word, left) => Ok(End::Left),
        _ if is(word, right) => Ok(End::Right),
        _ => Err(errors::SYNTAX),
    }
}

fn parse_timeout(timeout: &[u8], now_ms: i64) -> Result<Option<i64>, Text> {
    let seconds = str::from_utf8(timeout).ok().and_then(|it| it.parse::<f64>().ok());
    let seconds = seconds.filter(|it| !it.is_nan()).ok_or(errors::TIMEOUT_NOT_A_FLOAT)?;
    match (seconds * 1_000.0).ceil() as i64 {
        ..0 => Err(errors::NEGATIVE_TIMEOUT),
        0 => Ok(None),
        timeout_ms => now_ms.checked_add(timeout_ms).map(Some).ok_or(errors::TIMEOUT_OUT_OF_RANGE),
    }
}

impl Pop {
    pub(super) fn parse(arguments: &[&[u8]], now_ms: i64) -> Result<Pop, Text> {
        let name = arguments[0].to_ascii_lowercase();
        let (name, timeout, rest) = match (name.strip_prefix(b"b"), &arguments[1..]) {
            (Some(name @ (b"lmpop" | b"zmpop")), [timeout, rest @ ..])
            | (Some(name), [rest @ .., timeout]) => (name, Some(timeout), rest),
            (_, rest) => (name.as_slice(), None, rest),
        };
        let is_sorted_set = name.starts_with(b"z");
        let move_to = |end| Form::Move { destination: rest[1].to_vec(), end };
        let (keys, end, form) = match name {
            b"lpop" | b"zpopmin" => (rest, End::Left, Form::One),
            b"rpop" | b"zpopmax" => (rest, End::Right, Form::One),
            b"rpoplpush" => (&rest[..1], End::Right, move_to(End::Left)),
            b"lmove" => {
                (&rest[..1], parse_end(rest[2], false)?, move_to(parse_end(rest[3], false)?))
            }
            _ => {
                let count = at_least(1, rest[0]).ok_or(errors::NO_KEYS)?;
                let Some((keys, [end, options @ ..])) = rest[1..].split_at_checked(count) else {
                    return Err(errors::SYNTAX);
                };
                (keys, parse_end(end, is_sorted_set)?, Form::UpTo(parse_count(options)?))
            }
        };
        let until_ms = timeout.map_or(Ok(None), |timeout| parse_timeout(timeout, now_ms))?;
        let keys = keys.iter().map(|key| key.to_vec()).collect();
        Ok(Pop { keys, is_sorted_set, end, form, until_ms })
    }

    /// Whether a key has something to take. Fails if it holds another type.
    pub(super) fn is_ready(&self, call: &Call<'_>, key: &[u8]) -> Result<bool, Text> {
        if self.is_sorted_set {
            call.read(key).map(|set: &SortedSet| set.len() > 0)
        } else {
            call.read(key).map(|list: &List| !list.is_empty())
        }
    }

    /// Takes from a key that [is ready](Self::is_ready).
    pub(super) fn take(&self, call: &mut Call<'_>, key: &[u8]) -> Outcome {
        let count = if let Form::UpTo(count) = self.form { count } else { 1 };
        if let Form::Move { destination, end } = &self.form {
            let list: &List = call.read(key)?;
            let element = match self.end {
                End::Left => list.front(),
                End::Right => list.back(),
            };
            let element = element.cloned().unwrap_or_default();
            // The push comes first: if it fails, the element stays, and a list that is rotated never
            // becomes empty and so keeps its expiry.
            lists::push(call, destination, &[&element], *end)?;
            lists::take(call, key, self.end, 1)?;
            return Ok(Reply::Bulk(element));
        }
        let is_one = matches!(self.form, Form::One);
        let taken = if self.is_sorted_set {
            call.shape = Shape::Scored;
            let pairs = sorted_sets::take(call, key, self.end, count)?.into_iter();
            let nested = |pair: [Reply; 2]| Reply::Array(pair.into());
            if is_one { pairs.flatten().collect() } else { pairs.map(nested).collect() }
        } else {
            Vec::from_iter(lists::take(call, key, self.end, count)?.into_iter().map(Reply::Bulk))
        };
        let taken = if is_one { taken } else { vec![Reply::Array(taken)] };
        Ok(Reply::Array([Reply::bulk(key)].into_iter().chain(taken).collect()))
    }
}

fn parse_count(options: &[&[u8]]) -> Result<usize, Text> {
    match options {
        [] => Ok(1),
        [name, count, rest @ ..] if is(name, "COUNT") => {
            let count = at_least(1, count).ok_or(errors::NO_COUNT)?;
            if rest.is_empty() { Ok(count) } else { Err(errors::SYNTAX) }
        }
        _ => Err(errors::SYNTAX),
    }
}

/// Runs a command that need not block, or may not: in a transaction or a script.
pub(super) fn pop(call: &mut Call<'_>, arguments: &[&[u8]]) -> Outcome {
    let pop = Pop::parse(arguments, call.server.now_ms())?;
    for key in &pop.keys {
        if pop.is_ready(call, key)? {
            return pop.take(call, key);
        }
    }
    if !matches!(pop.form, Form::Move { .. }) {
        call.shape = Shape::Array;
    }
    Ok(Reply::Nil)
}
