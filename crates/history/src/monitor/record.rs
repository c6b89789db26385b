//! One record of `MONITOR`, such as `1700000000.123456 [0 10.0.0.1:5000] "GET" "k"`.

use memchr::{memchr, memchr_iter, memchr2};

use super::time::Stamp;
use crate::reply::Reply;
use crate::request::{Request, number};

/// In place of a client, it marks the reply to the request before.
pub(super) const REPLY: &str = "reply";

/// Longer words are cut. They are neither keys nor tokens, and the start of a script identifies it.
const MAX_WORD: usize = 1 << 16;
/// The longest address of a client.
const MAX_CLIENT: usize = 300;

/// What comes before the command.
pub(super) struct Head<'a> {
    /// Where its `[` is.
    pub(super) start: usize,
    pub(super) database: u32,
    pub(super) client: &'a [u8],
    /// From the first quotation mark on, or from the backslash before it.
    pub(super) words: &'a [u8],
}

impl Head<'_> {
    /// Whether a request begins here. Calls and replies belong to the one before.
    pub(super) fn is_request(&self) -> bool {
        self.client != b"lua" && self.client != REPLY.as_bytes()
    }

    /// Whether it stands for a [`Note`](crate::Note) of a capture.
    pub(super) fn is_note(&self) -> bool {
        self.client.starts_with(b"leasehold-")
    }
}

/// The time and the rest of a line that is just as Redis has written it.
#[inline]
pub(super) fn usual(line: &[u8]) -> Option<(Stamp, &[u8])> {
    let (time, [b' ', record @ ..]) = line.split_first_chunk()? else { return None };
    let is_whole = matches!(record, [b'[', .., b'"', b'\n'] | [b'[', .., b'"', b'\r', b'\n']);
    let stamp = Stamp::usual(time)?;
    (is_whole && memchr(0x1b, record).is_none()).then_some((stamp, record))
}

/// Finds the first record. Anything may come before it, such as a prompt.
pub(super) fn head(text: &[u8]) -> Option<Head<'_>> {
    memchr_iter(b'[', text).find_map(|start| head_at(text, start))
}

/// The record whose `[` is at `start`.
#[inline]
pub(super) fn head_at(text: &[u8], start: usize) -> Option<Head<'_>> {
    let inside = &text[start + 1..];
    let space = inside.iter().take(8).position(|&byte| byte == b' ')?;
    let database = u32::try_from(number(&inside[..space])?).ok()?;
    let source = &inside[space + 1..];
    // An IPv6 address has brackets of its own. Those of a prefix end before the record.
    let (close, words) = memchr_iter(b']', &source[..source.len().min(MAX_CLIENT)])
        .take(if source.starts_with(b"[") || source.starts_with(b"unix:") { 9 } else { 1 })
        .map(|close| (close, source[close + 1..].trim_ascii_start()))
        .find(|(_, words)| {
            matches!(words, [b'"', ..] | [b'\\', b'"', ..] | [b'\\', b'\\', b'"' | b'\\', ..])
        })?;
    Some(Head { start, database, client: &source[..close], words })
}

/// Adds the command at the start of `text`. Returns what follows it, or `None` if a word does not end.
pub(super) fn command<'a>(
    mut text: &'a [u8],
    database: u32,
    request: &mut Request,
) -> Option<&'a [u8]> {
    let first = request.words.len();
    while let [b'"', word @ ..] = text {
        let start = request.bytes.len();
        text = unescape(word, &mut request.bytes)?.trim_ascii_start();
        request.bytes.truncate(start + MAX_WORD);
        request.words.push(start..request.bytes.len());
    }
    request.end_command(database, first);
    Some(text)
}

/// Copies `text` up to its first bare quotation mark, and returns what follows that.
#[inline]
pub(super) fn unescape<'a>(mut text: &'a [u8], out: &mut Vec<u8>) -> Option<&'a [u8]> {
    loop {
        let (plain, special) = text.split_at(find_special(text)?);
        out.extend_from_slice(plain);
        let digit = |byte: &u8| char::from(*byte).to_digit(16);
        let (byte, rest) = match special {
            [b'"', rest @ ..] => return Some(rest),
            [_, b'x', high, low, rest @ ..] => ((digit(high)? * 16 + digit(low)?) as u8, rest),
            [_, b'n', rest @ ..] => (b'\n', rest),
            [_, b'r', rest @ ..] => (b'\r', rest),
            [_, b't', rest @ ..] => (b'\t', rest),
            [_, b'a', rest @ ..] => (7, rest),
            [_, b'b', rest @ ..] => (8, rest),
            [_, other, rest @ ..] => (*other, rest),
            _ => return None,
        };
        out.push(byte);
        text = rest;
    }
}

/// The first quotation mark or backslash. Most words are too short for `memchr2` to pay for its call, so their
/// start is searched eight bytes at a time.
#[inline]
fn find_special(text: &[u8]) -> Option<usize> {
    const ONES: u64 = u64::from_le_bytes([1; 8]);
    let mut start = 0;
    for chunk in text.as_chunks().0.iter().take(6) {
        let matches = |byte: u8| {
            let difference = u64::from_le_bytes(*chunk) ^ (ONES * u64::from(byte));
            difference.wrapping_sub(ONES) & !difference & (ONES << 7)
        };
        let found = matches(b'"') | matches(b'\\');
        if found != 0 {
            return Some(start + found.trailing_zeros() as usize / 8);
        }
        start += 8;
    }
    let rest = &text[start..];
    let found = if rest.len() < 8 {
        rest.iter().position(|byte| matches!(byte, b'"' | b'\\'))
    } else {
        memchr2(b'"', b'\\', rest)
    };
    Some(start + found?)
}

/// Undoes what happens to pasted text: typographic quotes, other kinds of spaces, and HTML entities.
pub(super) fn straighten(line: &[u8]) -> Option<Vec<u8>> {
    let text = String::from_utf8_lossy(line);
    let straight =
        text.replace(['“', '”'], "\"").replace(['\u{a0}', '\t'], " ").replace("&quot;", "\"");
    (straight != text).then(|| straight.into_bytes())
}

/// Undoes the escapes that a string around a whole record has added.
pub(super) fn peel(mut text: &[u8]) -> Vec<u8> {
    let mut peeled = Vec::with_capacity(text.len());
    while let [b'\\', byte @ (b'\\' | b'"' | b'/'), rest @ ..] | [byte, rest @ ..] = text {
        peeled.push(*byte);
        text = rest;
    }
    peeled
}

/// Undoes doubled escapes inside words, where `\\"` stands for `\"`.
pub(super) fn halve_escapes(words: &[u8]) -> Vec<u8> {
    String::from_utf8_lossy(words).replace("\\\\", "\\").into_bytes()
}

/// Writes a request as `MONITOR` does. `word` may replace each word; it gets the numbers of the command and
/// of the word. The value of a reply counts as the argument of one more command.
pub fn write(request: &Request, mut word: impl FnMut(usize, usize, &[u8]) -> Vec<u8>) -> String {
    let mut text = String::new();
    let (seconds, micros) = (request.at / 1_000_000, request.at % 1_000_000);
    for (index, command) in request.commands().enumerate() {
        let client = if index == 0 { &request.client[..] } else { b"lua" };
        text += &format!("{seconds}.{micros:06} [{} {}]", command.database, client.escape_ascii());
        for (position, original) in command.words().enumerate() {
            text += &format!(" \"{}\"", word(index, position, original).escape_ascii());
        }
        text.push('\n');
    }
    if let Some(reply) = &request.reply {
        let [name, value] = reply.words();
        let index = request.commands().len();
        let value =
            if let Reply::Value(_) = reply { word(index, 1, value) } else { value.to_vec() };
        let (name, value, leeway) = (name.escape_ascii(), value.escape_ascii(), request.leeway);
        text += &format!("{seconds}.{micros:06} [0 {REPLY}] \"{name}\" \"{value}\" \"{leeway}\"\n");
    }
    text
}

/// Adds the reply in a record to its request.
pub(super) fn reply(words: &[u8], request: &mut Request) -> Option<()> {
    let mut record = Request::default();
    command(words, 0, &mut record)?;
    let record = record.commands().next()?;
    request.leeway = number(record.word(2))?.max(0);
    request.reply = Some(Reply::parse(record.word(0), record.word(1))?);
    Some(())
}
