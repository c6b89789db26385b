//! Requests: where one ends, and its arguments.

use std::borrow::Cow;

use super::arguments::parse_integer;
use super::reply::Text;

pub(super) const BULK_MAX: i64 = 512 << 20;

/// Takes the first request off `input`, with its arguments, and returns its length; `None` if it is
/// incomplete. Without arguments there is nothing to run.
///
/// # Errors
/// If it is malformed. The server then answers the error and closes the connection.
pub fn parse<'a>(input: &'a [u8], arguments: &mut Vec<&'a [u8]>) -> Result<Option<usize>, Text> {
    arguments.clear();
    match input.first() {
        None => return Ok(None),
        Some(b'*') => {}
        Some(_) => return Ok(parse_inline(input, arguments)),
    }
    let Some((count, mut at)) = parse_line(input, 1) else { return Ok(None) };
    let count = count
        .filter(|count| *count <= i64::from(i32::MAX))
        .ok_or(Cow::Borrowed(b"ERR Protocol error: invalid multibulk length".as_slice()))?;
    for _ in 0..count {
        match input.get(at) {
            None => return Ok(None),
            Some(b'$') => {}
            Some(&other) => {
                let other = char::from(other);
                let error = format!("ERR Protocol error: expected '$', got '{other}'");
                return Err(error.into_bytes().into());
            }
        }
        let Some((length, start)) = parse_line(input, at + 1) else { return Ok(None) };
        let length = length
            .filter(|length| (0..=BULK_MAX).contains(length))
            .ok_or(Cow::Borrowed(b"ERR Protocol error: invalid bulk length".as_slice()))?;
        let end = start + length as usize;
        if input.len() < end + 2 {
            return Ok(None);
        }
        arguments.push(&input[start..end]);
        at = end + 2;
    }
    Ok(Some(at))
}

/// The number from `at` to the end of the line, if it is one, and where the next line starts.
/// `None` if the line is incomplete.
fn parse_line(input: &[u8], at: usize) -> Option<(Option<i64>, usize)> {
    let rest = input.get(at..)?;
    let length = rest.iter().position(|byte| *byte == b'\r')?;
    let next = at + length + 2;
    (next <= input.len()).then(|| (parse_integer(&rest[..length]), next))
}

/// Words in a line, as people type them. Quotes have no meaning here, unlike in Redis.
fn parse_inline<'a>(input: &'a [u8], arguments: &mut Vec<&'a [u8]>) -> Option<usize> {
    let length = input.iter().position(|byte| *byte == b'\n')?;
    let words = input[..length].split(u8::is_ascii_whitespace);
    arguments.extend(words.filter(|word| !word.is_empty()));
    Some(length + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(input: &[u8]) -> Result<Option<(usize, Vec<&[u8]>)>, Text> {
        let mut arguments = Vec::new();
        let length = parse(input, &mut arguments)?;
        Ok(length.map(|length| (length, arguments)))
    }

    #[test]
    fn a_request_is_taken_only_when_it_is_complete() {
        let input = b"*2\r\n$3\r\nGET\r\n$4\r\na\r\nb\r\nPING\r\n";
        for length in 0..23 {
            assert_eq!(parsed(&input[..length]), Ok(None), "{length}");
        }
        assert_eq!(parsed(input), Ok(Some((23, vec![b"GET".as_slice(), b"a\r\nb"]))));
        assert_eq!(parsed(&input[23..]), Ok(Some((6, vec![b"PING".as_slice()]))));
        assert_eq!(parsed(b"*0\r\n"), Ok(Some((4, vec![]))));
        assert_eq!(parsed(b"*-1\r\n"), Ok(Some((5, vec![]))));
    }

    #[test]
    fn malformed_requests_are_errors() {
        for (input, error) in [
            ("*x\r\n", "invalid multibulk length"),
            ("*1\r\n:3\r\n", "expected '$', got ':'"),
            ("*1\r\n$-1\r\n", "invalid bulk length"),
            ("*1\r\n$600000000\r\n", "invalid bulk length"),
        ] {
            let expected = format!("ERR Protocol error: {error}");
            assert_eq!(parsed(input.as_bytes()).unwrap_err(), expected.as_bytes());
        }
    }
}
