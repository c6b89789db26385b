//! Splits a byte stream into RESP messages, both requests and replies, and keeps their bytes
//! unchanged.
//!
//! The redis crate parses messages but does not report where in a stream a message ends, and its time
//! grows with the square of a string's length. So it only gets the rare kinds of short values.

use leasehold_history::Reply;
use redis::{PushKind, Value};

/// Deeper values are not parsed, because they could overflow the stack.
const MAX_DEPTH: usize = 100;

/// A RESP message: its bytes and its parsed value.
#[derive(Clone, Debug, PartialEq)]
pub struct Message {
    /// As they were received.
    pub bytes: Vec<u8>,
    /// What they mean.
    pub value: Value,
}

/// The stream is not RESP.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NotResp;

/// Received bytes that do not form a complete message yet.
#[derive(Debug, Default)]
pub struct Buffer {
    bytes: Vec<u8>,
    /// So many of them have been taken. Removing each message would move all that follow it.
    taken: usize,
    scan: Scan,
}

/// How far the first message has been read, so that each chunk of a long one is read only once.
#[derive(Debug, Default)]
struct Scan {
    /// Where the next value begins. Inside a string, that is beyond what has been received.
    next: usize,
    /// The first line of that value does not end before this position.
    searched: usize,
    /// See [`Buffer::announced`].
    announced: usize,
    values_read: usize,
    /// The number of values in all lists and maps so far.
    values_nested: usize,
}

impl Buffer {
    /// Adds received bytes.
    pub fn push(&mut self, bytes: &[u8]) {
        self.bytes.drain(..std::mem::take(&mut self.taken));
        self.bytes.extend_from_slice(bytes);
    }

    /// Removes and returns the first message, or `None` if it is incomplete.
    ///
    /// # Errors
    /// If the bytes are not RESP. They stay in the buffer.
    pub fn message(&mut self) -> Result<Option<Message>, NotResp> {
        let Some(length) = self.first_length()? else { return Ok(None) };
        let value = parse(&self.unread()[..length])?;
        Ok(Some(Message { bytes: self.take(length).to_vec(), value }))
    }

    /// Removes and returns all bytes.
    pub fn rest(&mut self) -> Vec<u8> {
        self.take(self.unread().len()).to_vec()
    }

    /// All bytes that have not been taken.
    pub fn unread(&self) -> &[u8] {
        &self.bytes[self.taken..]
    }

    /// Removes and returns so many of the [`unread`](Self::unread) bytes.
    pub fn take(&mut self, length: usize) -> &[u8] {
        self.scan = Scan::default();
        self.taken += length;
        &self.bytes[self.taken - length..self.taken]
    }

    /// The length of the latest string in an incomplete message, as far as that has been read.
    pub fn announced(&self) -> usize {
        self.scan.announced
    }

    /// Returns the length of the first message, or `None` if it is incomplete.
    ///
    /// # Errors
    /// If the bytes are not RESP.
    pub fn first_length(&mut self) -> Result<Option<usize>, NotResp> {
        let bytes = &self.bytes[self.taken..];
        let scan = &mut self.scan;
        while scan.values_read <= scan.values_nested {
            let Some(kind) = bytes.get(scan.next) else { return Ok(None) };
            if !b"+-:$*_,#(!=%~>|".contains(kind) {
                return Err(NotResp);
            }
            let Some(end) = line_end(bytes, scan.searched.max(scan.next)) else {
                scan.searched = bytes.len() - 1;
                return Ok(None);
            };
            let count = || count(&bytes[scan.next + 1..end]);
            let (string, nested) = match kind {
                b'$' | b'!' | b'=' => (count()?, 0),
                b'*' | b'~' | b'>' => (None, count()?.unwrap_or(0)),
                b'%' => (None, 2 * count()?.unwrap_or(0)),
                // An attribute is followed by the value that it describes.
                b'|' => (None, 2 * count()?.unwrap_or(0) + 1),
                _ => (None, 0),
            };
            scan.announced = string.unwrap_or(0);
            scan.next = end + 2 + string.map_or(0, |length| length + 2);
            scan.values_read += 1;
            scan.values_nested += nested;
        }
        Ok((scan.next <= bytes.len()).then_some(scan.next))
    }
}

/// The position of the next CRLF.
fn line_end(bytes: &[u8], from: usize) -> Option<usize> {
    (from..bytes.len().saturating_sub(1)).find(|at| bytes[*at] == b'\r' && bytes[at + 1] == b'\n')
}

fn number<T: std::str::FromStr>(digits: &[u8]) -> Result<T, NotResp> {
    str::from_utf8(digits).ok().and_then(|digits| digits.parse().ok()).ok_or(NotResp)
}

/// `None` for a null value of RESP 2, whose length is negative.
fn count(digits: &[u8]) -> Result<Option<usize>, NotResp> {
    Ok(usize::try_from(number::<i32>(digits)?).ok())
}

/// Parses a complete message. Every push has the kind [`PushKind::Other`].
///
/// # Errors
/// If it is not RESP.
pub fn parse(mut message: &[u8]) -> Result<Value, NotResp> {
    take_value(&mut message, 0)
}

fn take_value(rest: &mut &[u8], depth: usize) -> Result<Value, NotResp> {
    let all = *rest;
    let end = line_end(all, 1).filter(|_| depth <= MAX_DEPTH).ok_or(NotResp)?;
    let (kind, line) = (all[0], &all[1..end]);
    *rest = &all[end + 2..];
    match kind {
        b'+' if line == b"OK" => return Ok(Value::Okay),
        b'+' => return Ok(Value::SimpleString(String::from_utf8_lossy(line).into_owned())),
        b':' => return number(line).map(Value::Int),
        b'$' | b'!' | b'=' => {
            let Some(length) = count(line)? else { return Ok(Value::Nil) };
            let (text, after) = rest.split_at_checked(length).ok_or(NotResp)?;
            *rest = after.strip_prefix(b"\r\n").ok_or(NotResp)?;
            if kind == b'$' {
                return Ok(Value::BulkString(text.to_vec()));
            }
        }
        b'*' | b'~' | b'>' | b'%' | b'|' => {
            let Some(count) = count(line)? else { return Ok(Value::Nil) };
            return collection(kind, count, &mut || take_value(rest, depth + 1));
        }
        _ => {}
    }
    redis::parse_redis_value(&all[..all.len() - rest.len()]).map_err(|_| NotResp)
}

fn collection(
    kind: u8,
    count: usize,
    next: &mut dyn FnMut() -> Result<Value, NotResp>,
) -> Result<Value, NotResp> {
    if matches!(kind, b'%' | b'|') {
        let pairs = (0..count).map(|_| Ok((next()?, next()?))).collect::<Result<_, _>>()?;
        return Ok(match kind {
            b'%' => Value::Map(pairs),
            _ => Value::Attribute { attributes: pairs, data: Box::new(next()?) },
        });
    }
    let mut items = (0..count).map(|_| next());
    Ok(match kind {
        b'*' => Value::Array(items.collect::<Result<_, _>>()?),
        b'~' => Value::Set(items.collect::<Result<_, _>>()?),
        _ => {
            let name = items.next().transpose()?.and_then(|it| redis::from_redis_value(it).ok());
            let kind = PushKind::Other(name.unwrap_or_default());
            Value::Push { kind, data: items.collect::<Result<_, _>>()? }
        }
    })
}

/// Returns the command name and the arguments of a request.
pub fn words(request: &Value) -> Vec<&[u8]> {
    let Value::Array(words) = request else { return Vec::new() };
    let texts = words.iter().filter_map(|word| {
        if let Value::BulkString(text) = word { Some(text.as_slice()) } else { None }
    });
    texts.collect()
}

/// What a reply tells the lock history.
#[expect(clippy::wildcard_enum_match_arm, reason = "the enum is not exhaustive")]
pub fn reply(value: &Value) -> Reply {
    match value {
        Value::Nil | Value::Boolean(false) => Reply::Nil,
        Value::Int(number) => Reply::number(*number),
        Value::BulkString(text) => Reply::Value(text.clone()),
        Value::Array(items) | Value::Set(items) => items.first().map_or(Reply::Nil, reply),
        Value::Attribute { data, .. } => reply(data),
        Value::ServerError(error) => Reply::error(
            format!("{} {}", error.code(), error.details().unwrap_or_default()).as_bytes(),
        ),
        _ => Reply::One,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::collection::vec;
    use proptest::prelude::*;

    const MESSAGES: [&str; 16] = [
        "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$4\r\na\r\nb\r\n",
        "*0\r\n",
        "*-1\r\n",
        "$-1\r\n",
        "$0\r\n\r\n",
        "+OK\r\n",
        "-ERR no\r\n",
        ":-12\r\n",
        ",1.5\r\n",
        "#t\r\n",
        "_\r\n",
        "=7\r\ntxt:abc\r\n",
        "%1\r\n+key\r\n*2\r\n:1\r\n:2\r\n",
        "~2\r\n:1\r\n$1\r\n2\r\n",
        "|1\r\n+ttl\r\n:5\r\n+value\r\n",
        ">2\r\n$7\r\nmessage\r\n$1\r\nx\r\n",
    ];

    /// Returns the messages in `chunks`, and the bytes that are left.
    fn split(chunks: &[&[u8]]) -> (Vec<Vec<u8>>, Vec<u8>) {
        let (mut buffer, mut messages) = (Buffer::default(), Vec::new());
        for chunk in chunks {
            buffer.push(chunk);
            while let Ok(Some(message)) = buffer.message() {
                messages.push(message.bytes);
            }
        }
        (messages, buffer.rest())
    }

    proptest! {
        #[test]
        fn messages_do_not_depend_on_how_the_stream_is_chunked(
            messages in vec(prop::sample::select(&MESSAGES[..]), 0..9),
            size in 1..40_usize,
        ) {
            let bytes = messages.concat().into_bytes();
            let chunks: Vec<&[u8]> = bytes.chunks(size).collect();
            let messages: Vec<Vec<u8>> = messages.iter().map(|it| it.as_bytes().to_vec()).collect();
            prop_assert_eq!(split(&chunks), (messages, Vec::new()));
        }

        #[test]
        fn no_byte_is_ever_lost(
            bytes in vec(prop::sample::select(b"*$+-:,#(_=!~>%|01923\r\n\r\nSET k".to_vec()), 0..80),
        ) {
            let (messages, rest) = split(&[&bytes]);
            prop_assert_eq!([messages.concat(), rest].concat(), bytes);
        }
    }

    #[test]
    fn other_protocols_are_rejected() {
        for text in ["GET / HTTP/1.1\r\n", "P", "$x\r\n", "$99999999999\r\n", "$1\r\nabc"] {
            let mut buffer = Buffer::default();
            buffer.push(text.as_bytes());
            assert_eq!(buffer.message(), Err(NotResp), "{text}");
            assert_eq!(buffer.rest(), text.as_bytes());
        }
    }

    #[test]
    fn values_are_those_of_the_redis_crate() {
        for message in MESSAGES.map(str::as_bytes) {
            let mut expected = redis::parse_redis_value(message).unwrap();
            if let Value::Push { kind, .. } = &mut expected {
                *kind = PushKind::Other(kind.to_string());
            }
            assert_eq!(parse(message), Ok(expected));
        }
    }

    #[test]
    fn deep_nesting_does_not_overflow_the_stack() {
        assert_eq!(parse(("*1\r\n".repeat(100_000) + ":1\r\n").as_bytes()), Err(NotResp));
    }
}
