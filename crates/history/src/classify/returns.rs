//! What the `return`s of a script's Lua text answer after a write, and without one.

use memchr::memmem::{find, find_iter, rfind};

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
    let (before, after) = text.split_at(write);
    let starts = ["\n", ";", " then", " else", " end", " do"];
    let statement = starts.iter().filter_map(|start| rfind(before, start.as_bytes())).max();
    if find(&before[statement.unwrap_or(0)..], b"return").is_some() {
        // The script passes on the reply of the write, as in `return redis.call('del', KEYS[1])`.
        return Success::Positive;
    }
    let Some(end) = find(after, b"return") else { return Success::Always };
    let mut between = after[..end].split(|byte| !is_word(byte));
    let is_outside_branch = between.any(|word| word == b"end" || word == b"else");
    let is_only_return = find_iter(text, b"return").count() == 1;
    let value = after[end + 6..].trim_ascii_start();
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
    /// A function, which is taken to run where it is defined. Its `return`s are not the script's.
    Function,
}

/// Whether a Lua text returns its `success` on a path without any of its `writes`, which are ascending offsets of the
/// word `call`. Conditions are not evaluated: each may hold or not.
pub(super) fn agrees_without_write(text: &[u8], writes: &[usize], success: Success) -> bool {
    let mut blocks = Vec::new();
    let mut functions = 0;
    let mut is_idle = true;
    for (word, end) in words(text) {
        match (word, blocks.last_mut()) {
            (b"if", _) => blocks.push(Block::If { is_skipped_idle: false, is_left_idle: false }),
            (b"then", Some(Block::If { is_skipped_idle, .. })) => *is_skipped_idle = is_idle,
            (b"elseif" | b"else", Some(Block::If { is_skipped_idle, is_left_idle })) => {
                *is_left_idle |= is_idle;
                is_idle = std::mem::take(is_skipped_idle);
            }
            (b"do", _) => blocks.push(Block::Do),
            (b"function", _) => {
                functions += 1;
                blocks.push(Block::Function);
            }
            (b"end", _) => match blocks.pop() {
                Some(Block::If { is_skipped_idle, is_left_idle }) => {
                    is_idle |= is_skipped_idle || is_left_idle;
                }
                Some(Block::Function) => functions -= 1,
                Some(Block::Do) | None => {}
            },
            (b"return", _) if functions == 0 => {
                if is_idle && success.is_returned_by(&text[end..]) {
                    return true;
                }
                is_idle = false;
            }
            _ if word.ends_with(b"call") => is_idle &= writes.binary_search(&(end - 4)).is_err(),
            _ => {}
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
                [quote @ (b'"' | b'\''), ..] => until(&[*quote]),
                _ => rest.iter().take_while(|byte| is_word(byte)).count().max(1),
            };
            offset += length;
            if is_word(&rest[0]) {
                return Some((&rest[..length], offset));
            }
        }
    })
}

fn is_word(byte: &u8) -> bool {
    byte.is_ascii_alphanumeric() || *byte == b'_'
}
