//! Replies, and how RESP2 and RESP3 write them.

use std::borrow::Cow;

/// The text of a status or an error. Nearly always a constant.
pub type Text = Cow<'static, [u8]>;

/// A reply of a server, as scripts see it too.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// For instance `OK`.
    Status(Text),
    /// Begins with a code, for instance `WRONGTYPE`.
    Error(Text),
    /// A number.
    Integer(i64),
    /// A string.
    Bulk(Vec<u8>),
    /// The absence of a value.
    Nil,
    /// Several replies.
    Array(Vec<Reply>),
}

impl Reply {
    pub(super) const OK: Reply = Reply::Status(Cow::Borrowed(b"OK"));

    pub(super) fn bulk(text: impl Into<Vec<u8>>) -> Reply {
        Reply::Bulk(text.into())
    }

    /// An array of bulk strings.
    pub(super) fn bulks(texts: impl IntoIterator<Item: Into<Vec<u8>>>) -> Reply {
        Reply::Array(texts.into_iter().map(Reply::bulk).collect())
    }

    pub(super) fn count(count: usize) -> Reply {
        Reply::Integer(count as i64)
    }

    /// A bulk string or nil.
    pub(super) fn optional(value: Option<&[u8]>) -> Reply {
        value.map_or(Reply::Nil, |value| Reply::Bulk(value.to_vec()))
    }

    /// 1 or 0.
    pub(super) fn boolean(value: bool) -> Reply {
        Reply::Integer(value.into())
    }
}

/// The version of RESP that a connection speaks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Protocol {
    Resp2,
    Resp3,
}

impl Protocol {
    pub(super) fn number(self) -> i64 {
        match self {
            Protocol::Resp2 => 2,
            Protocol::Resp3 => 3,
        }
    }
}

/// What a command's reply is beyond its [`Reply`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Shape {
    Plain,
    /// The array holds names and values: a map in RESP3.
    Map,
    /// The string is for people: verbatim in RESP3.
    Verbatim,
    /// Each nil stands for an array, which RESP2 tells from a string.
    Array,
    /// Only the last element has the shape `Array`.
    EndsWithArray,
    /// Each element has the shape `Map`.
    Maps,
    /// Like `Array`, with a key and its entries in each element: a map in RESP3.
    Streams,
    /// The array is a set in RESP3.
    Set,
    /// The string, or each string of the array, is a double in RESP3.
    Double,
    /// The array, or each array in it, ends with a score: a double in RESP3.
    Scored,
    /// Names and values alternate in the array. RESP3 has an array for each pair.
    Pairs,
    /// Like `Pairs`, with scores as values.
    ScoredPairs,
}

impl Reply {
    pub(super) fn write(&self, out: &mut Vec<u8>, protocol: Protocol, shape: Shape) {
        match (self, protocol, shape) {
            (Reply::Status(text), ..) => write_line(out, b'+', text),
            (Reply::Error(text), ..) => write_line(out, b'-', text),
            (Reply::Integer(number), ..) => write_number(out, b':', *number),
            (Reply::Bulk(text), Protocol::Resp3, Shape::Verbatim) => {
                write_number(out, b'=', text.len() as i64 + 4);
                out.extend_from_slice(b"txt:");
                out.extend_from_slice(text);
                out.extend_from_slice(b"\r\n");
            }
            (Reply::Bulk(text), Protocol::Resp3, Shape::Double) => write_line(out, b',', text),
            (Reply::Bulk(text), ..) => write_bulk(out, text),
            (Reply::Nil, Protocol::Resp2, Shape::Array | Shape::Streams) => {
                out.extend_from_slice(b"*-1\r\n")
            }
            (Reply::Nil, ..) => write_nil(out, protocol),
            (Reply::Array(replies), Protocol::Resp3, Shape::Pairs | Shape::ScoredPairs) => {
                write_number(out, b'*', replies.len() as i64 / 2);
                let shape = if shape == Shape::Pairs { Shape::Plain } else { Shape::Scored };
                replies.chunks(2).for_each(|pair| write_array(out, pair, protocol, shape));
            }
            (Reply::Array(streams), Protocol::Resp3, Shape::Streams) => {
                write_number(out, b'%', streams.len() as i64);
                for stream in streams {
                    if let Reply::Array(pair) = stream {
                        pair.iter().for_each(|reply| reply.write(out, protocol, Shape::Plain));
                    }
                }
            }
            (Reply::Array(replies), ..) => write_array(out, replies, protocol, shape),
        }
    }
}

fn write_array(out: &mut Vec<u8>, replies: &[Reply], protocol: Protocol, shape: Shape) {
    let length = replies.len();
    match (protocol, shape) {
        (Protocol::Resp3, Shape::Map) => write_number(out, b'%', length as i64 / 2),
        (Protocol::Resp3, Shape::Set) => write_number(out, b'~', length as i64),
        _ => write_number(out, b'*', length as i64),
    }
    for (index, reply) in replies.iter().enumerate() {
        let shape = match (shape, reply) {
            (Shape::Scored, Reply::Array(_)) => Shape::Scored,
            (Shape::Scored, _) if index + 1 == length => Shape::Double,
            (Shape::Double, _) => Shape::Double,
            (Shape::Array | Shape::Streams, _) => Shape::Array,
            (Shape::EndsWithArray, _) if index + 1 == length => Shape::Array,
            (Shape::Maps, _) => Shape::Map,
            _ => Shape::Plain,
        };
        reply.write(out, protocol, shape);
    }
}

/// The header of a message that is no reply: of publish/subscribe or of tracking.
pub(super) fn write_push_header(out: &mut Vec<u8>, protocol: Protocol, length: i64) {
    match protocol {
        Protocol::Resp2 => write_number(out, b'*', length),
        Protocol::Resp3 => write_number(out, b'>', length),
    }
}

pub(super) fn write_bulk(out: &mut Vec<u8>, text: &[u8]) {
    write_number(out, b'$', text.len() as i64);
    out.extend_from_slice(text);
    out.extend_from_slice(b"\r\n");
}

pub(super) fn write_nil(out: &mut Vec<u8>, protocol: Protocol) {
    match protocol {
        Protocol::Resp2 => out.extend_from_slice(b"$-1\r\n"),
        Protocol::Resp3 => out.extend_from_slice(b"_\r\n"),
    }
}

/// A number, or the length of what follows.
pub(super) fn write_number(out: &mut Vec<u8>, kind: u8, number: i64) {
    out.push(kind);
    out.extend_from_slice(itoa::Buffer::new().format(number).as_bytes());
    out.extend_from_slice(b"\r\n");
}

fn write_line(out: &mut Vec<u8>, kind: u8, text: &[u8]) {
    out.push(kind);
    let start = out.len();
    out.extend_from_slice(text);
    // An error may quote arguments with line breaks.
    for byte in out.iter_mut().skip(start).filter(|byte| matches!(byte, b'\r' | b'\n')) {
        *byte = b' ';
    }
    out.extend_from_slice(b"\r\n");
}

#[cfg(test)]
mod tests {
    use super::*;

    fn written(reply: &Reply, protocol: Protocol, shape: Shape) -> String {
        let mut out = Vec::new();
        reply.write(&mut out, protocol, shape);
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn replies_are_written_in_both_protocols() {
        let pair = Reply::Array(vec![Reply::bulk("a"), Reply::Nil]);
        for (reply, shape, resp2, resp3) in [
            (&Reply::OK, Shape::Plain, "+OK\r\n", "+OK\r\n"),
            (&Reply::Integer(-7), Shape::Plain, ":-7\r\n", ":-7\r\n"),
            (&Reply::Nil, Shape::Plain, "$-1\r\n", "_\r\n"),
            (&Reply::Nil, Shape::Array, "*-1\r\n", "_\r\n"),
            (&Reply::bulk("a"), Shape::Verbatim, "$1\r\na\r\n", "=5\r\ntxt:a\r\n"),
            (&pair, Shape::Plain, "*2\r\n$1\r\na\r\n$-1\r\n", "*2\r\n$1\r\na\r\n_\r\n"),
            (&pair, Shape::Map, "*2\r\n$1\r\na\r\n$-1\r\n", "%1\r\n$1\r\na\r\n_\r\n"),
        ] {
            assert_eq!(written(reply, Protocol::Resp2, shape), resp2);
            assert_eq!(written(reply, Protocol::Resp3, shape), resp3);
        }
    }

    #[test]
    fn an_error_is_one_line() {
        let error = Reply::Error(Cow::Borrowed(b"ERR a\r\nb"));
        assert_eq!(written(&error, Protocol::Resp2, Shape::Plain), "-ERR a  b\r\n");
    }
}
