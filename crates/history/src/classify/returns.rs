//! What the `return`s of a script's Lua text answer after a write, and without one.

use std::collections::BTreeMap;

use memchr::memmem::{find, rfind};

/// What a script answers after it has written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Success {
    /// The reply of a call, or some other value that is not known.
    Positive,
    One,
    Zero,
    Nil,
    /// The script answers the same whether or not it has written.
    Always,
}

impl Success {
    /// Whether `value`, the text after a `return`, is a constant that reads as this success.
    fn is_returned_by(self, value: &[u8]) -> bool {
        let mut words = value.split(|byte| !is_word(byte) && !b".-".contains(byte));
        let word = words.find(|word| !word.is_empty()).unwrap_or_default();
        let is_one = matches!(word, b"1" | b"true" | b"redis.status_reply")
            || (word == b"ok" && value.trim_ascii_start().starts_with(b"{"));
        match self {
            Success::Positive => is_one || word == b"OK",
            Success::One => is_one,
            Success::Zero => word == b"0",
            Success::Nil => matches!(word, b"nil" | b"false"),
            Success::Always => false,
        }
    }
}

/// What a script answers after its last write, which begins at the offset `write` of its Lua text. We look at the first
/// `return` after the write. A constant there tells nothing if that is the script's only `return`. Neither does a 0,
/// `nil` or `false` after the end of the write's branch, because the path without a write may end there too.
pub(super) fn success(text: &[u8], write: usize) -> Success {
    let starts = ["\n", ";", " then", " else", " end", " do"];
    let statement = starts.iter().filter_map(|start| rfind(&text[..write], start.as_bytes())).max();
    let returns = Vec::from_iter(words(text).filter(|(word, _)| *word == b"return").map(|it| it.1));
    if returns.iter().any(|end| (statement.unwrap_or(0) + 1..=write).contains(end)) {
        // The script passes on the reply of the write, as in `return redis.call('del', KEYS[1])`.
        return Success::Positive;
    }
    let Some(&end) = returns.iter().find(|end| **end > write) else { return Success::Always };
    let mut between = words(text).filter(|(_, at)| (write..end).contains(at));
    let is_outside_branch = between.any(|(word, _)| word == b"end" || word == b"else");
    let is_only_return = returns.len() == 1;
    let value = text[end..].trim_ascii_start();
    match value.split(|byte| !is_word(byte)).next() {
        // We cannot tell what a string other than `OK` means.
        _ if matches!(value, [b'"' | b'\'', rest @ ..] if !rest.starts_with(b"OK")) => {
            Success::Always
        }
        Some(b"0" | b"nil" | b"false") if is_outside_branch || is_only_return => Success::Always,
        Some(b"1" | b"true") if is_only_return => Success::Always,
        Some(b"0") => Success::Zero,
        Some(b"nil" | b"false") => Success::Nil,
        Some(b"1" | b"true") => Success::One,
        Some(_) | None => Success::Positive,
    }
}

/// An open block of a Lua text. A path is idle as long as it has neither written nor returned.
enum Block {
    If {
        /// Whether an idle path gets past all conditions so far, and so to the next branch or the end.
        is_skipped_idle: bool,
        /// Whether an idle path leaves an earlier branch.
        is_left_idle: bool,
    },
    /// A loop, which is taken to run.
    Do,
    /// The definition of a function, whose paths begin idle.
    Function {
        /// Whether an idle path gets to the definition, and so past it.
        is_reached_idle: bool,
    },
}

/// What a call of a function may do without a write.
#[derive(Default)]
struct Function {
    returns_idle: bool,
    /// Whether it returns the script's success then.
    agrees_idle: bool,
}

/// Whether a Lua text returns its `success` on a path without any of its `writes`, which are ascending offsets of the
/// word `call`. Conditions are not evaluated: each may hold or not.
pub(super) fn agrees_without_write(text: &[u8], writes: &[usize], success: Success) -> bool {
    let is_write = |end: usize| writes.binary_search(&end.wrapping_sub(b"call".len())).is_ok();
    let mut blocks = Vec::new();
    let mut defined: BTreeMap<&[u8], Function> = BTreeMap::new();
    // The functions whose definitions have not ended, with their names. The innermost is last.
    let mut open: Vec<(&[u8], Function)> = Vec::new();
    let mut is_idle = true;
    let words = Vec::from_iter(words(text));
    for (index, &(word, end)) in words.iter().enumerate() {
        let next = words.get(index + 1).map_or(&[][..], |next| next.0);
        match (word, blocks.last_mut()) {
            (b"if", _) => blocks.push(Block::If { is_skipped_idle: false, is_left_idle: false }),
            (b"then", Some(Block::If { is_skipped_idle, .. })) => *is_skipped_idle = is_idle,
            (b"elseif" | b"else", Some(Block::If { is_skipped_idle, is_left_idle })) => {
                *is_left_idle |= is_idle;
                is_idle = std::mem::take(is_skipped_idle);
            }
            (b"do", _) => blocks.push(Block::Do),
            (b"function", _) => {
                // In `f = function()`, the name comes first.
                let is_assigned = text[end..].trim_ascii_start().starts_with(b"(");
                let name = if is_assigned { words[index.saturating_sub(1)].0 } else { next };
                open.push((name, Function::default()));
                blocks.push(Block::Function { is_reached_idle: is_idle });
                is_idle = true;
            }
            (b"end", _) => match blocks.pop() {
                Some(Block::If { is_skipped_idle, is_left_idle }) => {
                    is_idle |= is_skipped_idle || is_left_idle;
                }
                Some(Block::Function { is_reached_idle }) => {
                    let (name, mut ended) = open.pop().unwrap_or_default();
                    ended.returns_idle |= is_idle;
                    defined.insert(name, ended);
                    is_idle = is_reached_idle;
                }
                Some(Block::Do) | None => {}
            },
            (b"return", _) if is_idle => {
                let called = defined.get(next);
                let agrees = called
                    .map_or_else(|| success.is_returned_by(&text[end..]), |it| it.agrees_idle);
                match open.last_mut() {
                    None if agrees => return true,
                    None => {}
                    Some((_, inner)) => {
                        let writes = next == b"redis"
                            && words.get(index + 2).is_some_and(|it| is_write(it.1));
                        inner.returns_idle |= called.map_or(!writes, |it| it.returns_idle);
                        inner.agrees_idle |= agrees;
                    }
                }
                is_idle = false;
            }
            _ if is_write(end) => is_idle = false,
            _ => is_idle &= defined.get(word).is_none_or(|it| it.returns_idle),
        }
    }
    false
}

/// The words of a Lua text outside its comments and strings, each with the offset of its end.
fn words(text: &[u8]) -> impl Iterator<Item = (&[u8], usize)> {
    let mut offset = 0;
    std::iter::from_fn(move || {
        loop {
            let rest = &text[offset..];
            let until =
                |end: &[u8]| find(&rest[1..], end).map_or(rest.len(), |at| 1 + at + end.len());
            let length = match rest {
                [] => return None,
                [b'-', b'-', b'[', b'[', ..] | [b'[', b'[', ..] => until(b"]]"),
                [b'-', b'-', ..] => until(b"\n"),
                [quote @ (b'"' | b'\''), ..] => string_length(rest, *quote),
                _ => rest.iter().take_while(|byte| is_word(byte)).count().max(1),
            };
            offset += length;
            if is_word(&rest[0]) {
                return Some((&rest[..length], offset));
            }
        }
    })
}

/// The length of the string with which a Lua text begins, including its quotes.
fn string_length(text: &[u8], quote: u8) -> usize {
    let mut offset = 1;
    while text.get(offset).is_some_and(|byte| *byte != quote) {
        offset += if text[offset] == b'\\' { 2 } else { 1 };
    }
    text.len().min(offset + 1)
}

fn is_word(byte: &u8) -> bool {
    byte.is_ascii_alphanumeric() || *byte == b'_'
}
