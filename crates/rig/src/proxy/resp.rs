//! Splits a byte stream into RESP messages, both requests and replies, and keeps their bytes
//! unchanged.
//!
//! The redis crate parses messages but does not report where in a stream a message ends.

use leasehold_history::Reply;
use redis::Value;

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
pub struct Buffer(Vec<u8>);

impl Buffer {
    /// Adds received bytes.
    pub fn push(&mut self, bytes: &[u8]) {
        self.0.extend_from_slice(bytes);
    }

    /// Removes and returns the first message, or `None` if it is incomplete.
    ///
    /// # Errors
    /// If the bytes are not RESP. They stay in the buffer.
    pub fn message(&mut self) -> Result<Option<Message>, NotResp> {
        let Some(length) = first_length(&self.0)? else { return Ok(None) };
        let value = redis::parse_redis_value(&self.0[..length]).map_err(|_| NotResp)?;
        let bytes = self.0.drain(..length).collect();
        Ok(Some(Message { bytes, value }))
    }

    /// Removes and returns all bytes.
    pub fn rest(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.0)
    }
}

/// Returns the length of the first message, or `None` if it is incomplete.
fn first_length(bytes: &[u8]) -> Result<Option<usize>, NotResp> {
    let mut end = 0_usize;
    let mut missing = 1_usize;
    while missing > 0 {
        let Some((kind, rest)) = bytes.get(end..).and_then(<[u8]>::split_first) else {
            return Ok(None);
        };
        if !b"+-:$*_,#(!=%~>|".contains(kind) {
            return Err(NotResp);
        }
        let Some(length) = rest.windows(2).position(|pair| pair == b"\r\n") else {
            return Ok(None);
        };
        // The length is negative for a null value of RESP 2.
        let count = || {
            let digits = std::str::from_utf8(&rest[..length]).ok();
            let count = digits.and_then(|digits| digits.parse::<i32>().ok()).ok_or(NotResp)?;
            Ok(usize::try_from(count).ok())
        };
        end += length + 3;
        missing -= 1;
        match kind {
            b'$' | b'!' | b'=' => end += count()?.map_or(0, |length| length + 2),
            b'*' | b'~' | b'>' => missing += count()?.unwrap_or(0),
            b'%' => missing += 2 * count()?.unwrap_or(0),
            // An attribute is followed by the value that it describes.
            b'|' => missing += 2 * count()?.unwrap_or(0) + 1,
            _ => {}
        }
    }
    Ok((end <= bytes.len()).then_some(end))
}

/// Returns the command name and the arguments of a request.
pub fn words(request: &Value) -> Vec<&[u8]> {
    let Value::Array(words) = request else { return Vec::new() };
    let texts = words.iter().filter_map(|word| {
        if let Value::BulkString(text) = word { Some(text.as_slice()) } else { None }
    });
    texts.collect()
}

/// Whether a message from the server is not a reply to a request: a RESP 3 push, or a RESP 2
/// message to a subscriber.
pub fn is_push(message: &Value, is_subscriber: bool) -> bool {
    let kind = words(message).first().copied().unwrap_or_default();
    let is_for_subscribers = kind.ends_with(b"message") || kind.ends_with(b"subscribe");
    matches!(message, Value::Push { .. }) || is_subscriber && is_for_subscribers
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
    fn pushes_are_distinguished_from_replies() {
        let value = |text: &str| redis::parse_redis_value(text.as_bytes()).unwrap();
        let message = value("*3\r\n$7\r\nmessage\r\n$1\r\nc\r\n$1\r\nx\r\n");
        assert!(is_push(&message, true) && !is_push(&message, false));
        assert!(is_push(&value(">2\r\n+invalidate\r\n_\r\n"), false));
        assert!(!is_push(&value("+message\r\n"), true));
    }
}
