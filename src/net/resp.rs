//! Encodes commands in RESP, and decodes replies into [`Answer`]s.
//!
//! The redis crate parses the replies. This module finds where a reply ends, because the crate's
//! incremental parser works only on streams that it reads itself.
//!
//! A `value` is what the keys of a lease store: see [`Token::value`](crate::token::Token::value).
#![expect(clippy::wildcard_enum_match_arm, reason = "redis::Value has many variants and gets more")]

use std::time::Duration;

use redis::Value;

use crate::key::Key;
use crate::net::capabilities::Capabilities;
use crate::protocol::permissions::{Feature, RedisCommand};
use crate::protocol::scripts;
use crate::protocol::scripts::CHANNEL_PREFIX;
use crate::protocol::{Answer, Command, Count};

/// Encodes a command without allocating, because every lease sends several.
fn write_command(out: &mut Vec<u8>, arguments: &[&[u8]]) {
    write_length(out, b'*', arguments.len());
    arguments.iter().for_each(|argument| write_argument(out, argument));
}

fn write_argument(out: &mut Vec<u8>, argument: &[u8]) {
    write_length(out, b'$', argument.len());
    out.extend_from_slice(argument);
    out.extend_from_slice(b"\r\n");
}

fn write_length(out: &mut Vec<u8>, kind: u8, length: usize) {
    match u8::try_from(length) {
        // Most lengths have one or two digits.
        Ok(ones @ 0..10) => out.extend_from_slice(&[kind, b'0' + ones, b'\r', b'\n']),
        Ok(length @ 10..100) => {
            let (tens, ones) = (b'0' + length / 10, b'0' + length % 10);
            out.extend_from_slice(&[kind, tens, ones, b'\r', b'\n']);
        }
        Ok(_) | Err(_) => {
            out.push(kind);
            out.extend_from_slice(itoa::Buffer::new().format(length).as_bytes());
            out.extend_from_slice(b"\r\n");
        }
    }
}

/// Encodes an `EVAL` or `EVALSHA` on the keys of a lease.
fn write_script(
    out: &mut Vec<u8>,
    command: &[u8],
    script: &str,
    key: &Key,
    value: &[u8],
    argument: Option<&[u8]>,
) {
    let names = key.names();
    write_length(out, b'*', names.len() + if argument.is_some() { 5 } else { 4 });
    write_argument(out, command);
    write_argument(out, script.as_bytes());
    write_argument(out, itoa::Buffer::new().format(names.len()).as_bytes());
    names.for_each(|name| write_argument(out, name.as_bytes()));
    write_argument(out, value);
    if let Some(argument) = argument {
        write_argument(out, argument);
    }
}

/// The command that provides a feature for the keys of a lease.
pub(crate) fn command_for(
    capabilities: &Capabilities,
    feature: Feature,
    key: &Key,
) -> RedisCommand {
    capabilities.support.command(feature.on(matches!(key, Key::Several(_))))
}

/// Encodes `SET NX`, or the same for several keys. Returns the number of replies, like
/// [`extend`] and [`release`].
pub(crate) fn set(
    out: &mut Vec<u8>,
    capabilities: &Capabilities,
    key: &Key,
    value: &[u8],
    ttl_ms: u64,
) -> usize {
    let mut ttl = itoa::Buffer::new();
    let ttl = ttl.format(ttl_ms).as_bytes();
    match key {
        Key::One(name) => write_command(out, &[b"SET", name.as_bytes(), value, b"NX", b"PX", ttl]),
        Key::Several(_)
            if command_for(capabilities, Feature::Acquire, key) == RedisCommand::Eval =>
        {
            write_script(out, b"EVAL", scripts::ACQUIRE, key, value, Some(ttl));
        }
        Key::Several(_) => {
            let (names, mut count) = (key.names(), itoa::Buffer::new());
            let mut arguments: Vec<&[u8]> = vec![b"MSETEX", count.format(names.len()).as_bytes()];
            arguments.extend(names.flat_map(|name| [name.as_bytes(), value]));
            arguments.extend([&b"NX"[..], b"PX", ttl]);
            write_command(out, &arguments);
        }
    }
    1
}

/// Replaces `ticket` by `value`.
pub(crate) fn exchange(
    out: &mut Vec<u8>,
    capabilities: &Capabilities,
    key: &Key,
    (ticket, value): (&str, &[u8]),
    ttl_ms: u64,
) -> usize {
    let mut command = redis::Cmd::new();
    match key {
        Key::One(name)
            if command_for(capabilities, Feature::Adopt, key) == RedisCommand::SetIfEq =>
        {
            command.arg("SET").arg(&**name).arg(value).arg("IFEQ").arg(ticket);
            command.arg("PX").arg(ttl_ms).arg("GET");
        }
        Key::One(_) | Key::Several(_) => {
            let names: Vec<&str> = key.names().collect();
            command.arg("EVAL").arg(scripts::EXCHANGE).arg(names.len()).arg(names);
            command.arg(ticket).arg(ttl_ms).arg(value);
        }
    }
    command.write_packed_command(out);
    1
}

/// Sets the TTL of the keys again, if they have the token.
pub(crate) fn extend(
    out: &mut Vec<u8>,
    capabilities: &Capabilities,
    key: &Key,
    value: &[u8],
    ttl_ms: u64,
) -> usize {
    let mut ttl = itoa::Buffer::new();
    let ttl = ttl.format(ttl_ms).as_bytes();
    match (command_for(capabilities, Feature::Renew, key), &capabilities.extend_sha) {
        (RedisCommand::SetIfEq, _) => return set_if_equal(out, key, value, ttl),
        (_, Some(sha)) => write_script(out, b"EVALSHA", sha, key, value, Some(ttl)),
        (_, None) => write_script(out, b"EVAL", scripts::EXTEND, key, value, Some(ttl)),
    }
    1
}

/// Sets the TTL of each key that has the token. `GET` makes the server reply with the value that the key has
/// had.
fn set_if_equal(out: &mut Vec<u8>, key: &Key, value: &[u8], ttl: &[u8]) -> usize {
    for name in key.names().map(str::as_bytes) {
        write_command(out, &[b"SET", name, value, b"IFEQ", value, b"PX", ttl, b"GET"]);
    }
    key.names().len()
}

/// `channel_prefix` publishes the release to the clients that wait on such channels, if a script may do that.
pub(crate) fn release(
    out: &mut Vec<u8>,
    capabilities: &Capabilities,
    key: &Key,
    value: &[u8],
    channel_prefix: Option<&str>,
) -> usize {
    let channel_prefix =
        channel_prefix.filter(|_| capabilities.support.way(Feature::WakeUp).is_some());
    let names = key.names().map(str::as_bytes);
    let (script, argument) =
        match (channel_prefix, command_for(capabilities, Feature::Release, key), key) {
            (Some(CHANNEL_PREFIX), ..) => (scripts::RELEASE_AND_PUBLISH, None),
            (Some(prefix), ..) => (scripts::RELEASE_AND_PUBLISH_TO, Some(prefix.as_bytes())),
            (None, RedisCommand::DelIfEq, _) => {
                names.for_each(|name| write_command(out, &[b"DELIFEQ", name, value]));
                return key.names().len();
            }
            (None, RedisCommand::DelEx, _) => {
                names.for_each(|name| write_command(out, &[b"DELEX", name, b"IFEQ", value]));
                return key.names().len();
            }
            (None, _, Key::One(_)) => (scripts::RELEASE_ONE, None),
            (None, _, Key::Several(_)) => (scripts::RELEASE, None),
        };
    write_script(out, b"EVAL", script, key, value, argument);
    1
}

/// A [`release`] that lets the keys expire after `ttl_ms`.
pub(crate) fn release_later(
    out: &mut Vec<u8>,
    capabilities: &Capabilities,
    key: &Key,
    value: &[u8],
    ttl_ms: u64,
) -> usize {
    let ttl = ttl_ms.to_string();
    if command_for(capabilities, Feature::MinHold, key) == RedisCommand::SetIfEq {
        return set_if_equal(out, key, value, ttl.as_bytes());
    }
    write_script(out, b"EVAL", scripts::RELEASE_LATER, key, value, Some(ttl.as_bytes()));
    1
}

/// Lets a shard run the next command although it only imports the slot.
pub(crate) fn asking(out: &mut Vec<u8>) {
    write_command(out, &[b"ASKING"]);
}

/// Makes a counter for fencing tokens reach `count`, or count by itself. The reply to the latter is
/// read by [`counted`].
pub(crate) fn advance_counter(out: &mut Vec<u8>, counter: &str, count: Option<Count>) {
    let id = count.map(|Count { ms, sequence }| format!("{ms}-{sequence}"));
    let id = id.as_deref().unwrap_or("*").as_bytes();
    write_command(out, &[b"XADD", counter.as_bytes(), b"MAXLEN", b"1", id, b"", b""]);
}

/// Decodes the reply to [`advance_counter`]; `None` if it is an error.
pub(crate) fn counted(reply: &Value) -> Option<Count> {
    let text = text(reply);
    let (ms, sequence) = text.split_once('-')?;
    Some(Count { ms: ms.parse().ok()?, sequence: sequence.parse().ok()? })
}

/// Whether the counter had already reached the wanted count.
pub(crate) fn is_beyond_count(reply: &Value) -> bool {
    matches!(reply, Value::ServerError(_)) && text(reply).contains("equal or smaller")
}

/// Encodes a command that reads a key, such as `GET`.
pub(crate) fn read(out: &mut Vec<u8>, command: &str, key: &str) {
    write_command(out, &[command.as_bytes(), key.as_bytes()]);
}

pub(crate) fn subscribe(out: &mut Vec<u8>, channel: &str) {
    redis::cmd("SUBSCRIBE").arg(channel).write_packed_command(out);
}

pub(crate) fn unsubscribe(out: &mut Vec<u8>, channel: &str) {
    redis::cmd("UNSUBSCRIBE").arg(channel).write_packed_command(out);
}

/// The channel of a published message, or of a subscription that has just started.
pub(crate) fn notified_channel(reply: &Value) -> Option<&str> {
    let Value::Array(parts) = reply else { return None };
    match parts.as_slice() {
        [Value::BulkString(kind), Value::BulkString(channel), _]
            if kind == b"message" || kind == b"subscribe" =>
        {
            std::str::from_utf8(channel).ok()
        }
        _ => None,
    }
}

pub(crate) fn kill(out: &mut Vec<u8>, connection: i64) {
    redis::cmd("CLIENT").arg("KILL").arg("ID").arg(connection).write_packed_command(out);
}

/// `timeout` must not be zero, or the server would wait forever.
pub(crate) fn wait(out: &mut Vec<u8>, replicas: u8, timeout: Duration) {
    let (mut count, mut ms) = (itoa::Buffer::new(), itoa::Buffer::new());
    let ms = ms.format(timeout.as_millis().max(1)).as_bytes();
    write_command(out, &[b"WAIT", count.format(replicas).as_bytes(), ms]);
}

/// Without a section: the reply contains all that the handshake asks for.
pub(crate) fn info(out: &mut Vec<u8>) {
    write_command(out, &[b"INFO"]);
}

pub(crate) fn info_stats(out: &mut Vec<u8>) {
    write_command(out, &[b"INFO", b"stats"]);
}

pub(crate) fn cluster_nodes(out: &mut Vec<u8>) {
    write_command(out, &[b"CLUSTER", b"NODES"]);
}

pub(crate) fn load_script(out: &mut Vec<u8>, script: &str) {
    redis::cmd("SCRIPT").arg("LOAD").arg(script).write_packed_command(out);
}

/// Decodes the reply to a command of the lease with this value. `None` if no Redis server sends such a
/// reply.
pub(crate) fn answer(command: Command, reply: &Value, value: &[u8]) -> Option<Answer> {
    match command {
        Command::Set => set_answer(reply),
        Command::Extend | Command::Release => compare_answer(reply, value),
        Command::Kill => kill_answer(reply),
    }
}

/// Decodes the reply to an [`exchange`], or to a `SET` by which the adopter repairs its key later.
pub(crate) fn exchange_answer(reply: &Value, ticket: &str) -> Option<Answer> {
    if *reply == Value::Okay {
        Some(Answer::Done)
    } else {
        compare_answer(reply, ticket.as_bytes())
    }
}

/// Decodes the reply to `SET NX`, or to the script that does the same for several keys.
fn set_answer(reply: &Value) -> Option<Answer> {
    match reply {
        Value::Okay | Value::Int(1) => Some(Answer::Done),
        Value::Nil | Value::Int(0) => Some(Answer::Foreign),
        Value::ServerError(_) => Some(Answer::Refused),
        _ => None,
    }
}

/// Decodes the reply to an extend, exchange or release. Scripts reply with a number, like `DELIFEQ` and `DELEX`,
/// and `SET GET` with the previous value.
fn compare_answer(reply: &Value, token: &[u8]) -> Option<Answer> {
    match reply {
        Value::Int(1) => Some(Answer::Done),
        Value::Int(0) => Some(Answer::Foreign),
        Value::Int(-1) | Value::Nil => Some(Answer::Missing),
        Value::BulkString(value) if value == token => Some(Answer::Done),
        Value::BulkString(_) => Some(Answer::Foreign),
        Value::ServerError(error) if is_other_type(error) => Some(Answer::Foreign),
        Value::ServerError(_) => Some(Answer::Refused),
        _ => None,
    }
}

/// Whether a command failed because the key does not hold a string, so it has no lease's token.
pub(crate) fn is_other_type(error: &redis::ServerError) -> bool {
    // `DELEX` has an error text of its own.
    let is_text_of_delex = |text: &str| text.starts_with("Key should be of string type");
    error.code() == "WRONGTYPE" || error.details().is_some_and(is_text_of_delex)
}

/// Decodes the reply to `CLIENT KILL ID`, the number of killed connections.
pub(crate) fn kill_answer(reply: &Value) -> Option<Answer> {
    match reply {
        Value::Int(0) => Some(Answer::Missing),
        Value::Int(_) => Some(Answer::Done),
        Value::ServerError(_) => Some(Answer::Refused),
        _ => None,
    }
}

/// Decodes the reply to `WAIT`, the number of replicas that have confirmed. A server that refuses it
/// has confirmed nothing.
pub(crate) fn confirmed_replicas(reply: &Value) -> Option<u64> {
    match reply {
        Value::Int(count) => u64::try_from(*count).ok(),
        Value::ServerError(_) => Some(0),
        _ => None,
    }
}

fn has_error_code(reply: &Value, code: &str) -> bool {
    matches!(reply, Value::ServerError(error) if error.code() == code)
}

/// Whether the server does not have the script in its cache.
pub(crate) fn is_noscript(reply: &Value) -> bool {
    has_error_code(reply, "NOSCRIPT")
}

/// Whether another server owns the slot.
pub(crate) fn is_moved(reply: &Value) -> bool {
    has_error_code(reply, "MOVED")
}

/// Whether the server refuses `SET IFEQ` although it would run the extend script: its memory is full,
/// or it does not know the option.
pub(crate) fn refuses_set_ifeq(reply: &Value) -> bool {
    has_error_code(reply, "ERR") || has_error_code(reply, "OOM")
}

/// Whether the server refuses writes because it cannot save its data to disk.
pub(crate) fn cannot_save(reply: &Value) -> bool {
    has_error_code(reply, "MISCONF")
}

/// Whether the user may not access a key. `NOPERM` is the code both for that and for a forbidden command.
pub(crate) fn is_about_key(reply: &Value) -> bool {
    let text = text(reply);
    text.contains("access a key") || text.contains("of the keys")
}

/// Whether the user may not run the command, or the server does not have it. Managed servers say the
/// latter in their own words.
pub(crate) fn is_unavailable(reply: &Value) -> bool {
    match reply {
        Value::ServerError(error) => {
            let is_full =
                error.details().is_some_and(|text| text.starts_with("max number of clients"));
            matches!(error.code(), "NOPERM" | "ERR") && !is_full
        }
        _ => false,
    }
}

/// The text of a reply, for error messages.
pub(crate) fn text(reply: &Value) -> String {
    match reply {
        Value::ServerError(error) => match error.details() {
            Some(details) => format!("{} {details}", error.code()),
            None => error.code().to_string(),
        },
        Value::BulkString(bytes) => String::from_utf8_lossy(bytes).into_owned(),
        Value::SimpleString(text) => text.clone(),
        _ => String::new(),
    }
}

/// The text of an error reply. A server that lacks a command repeats its arguments, which for `AUTH`
/// include the password.
pub(crate) fn text_without_arguments(reply: &Value) -> String {
    text(reply).split(", with args").next().unwrap_or_default().to_owned()
}

/// The bytes are not a valid RESP 2 reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Malformed;

/// Longer replies count as malformed. This is the longest string in Redis: someone else may have stored
/// anything under the name of a lock.
const REPLY_MAX: usize = 512 << 20;

/// Parses the first reply in `bytes`. Returns it with its length, or `None` if it is incomplete.
pub(crate) fn parse(bytes: &[u8]) -> Result<Option<(Value, usize)>, Malformed> {
    if let Some(reply) = common_reply(bytes) {
        return Ok(Some(reply));
    }
    let Some(length) = reply_length(bytes)? else {
        return if bytes.len() > REPLY_MAX { Err(Malformed) } else { Ok(None) };
    };
    let reply = bytes.get(..length).ok_or(Malformed)?;
    let reply = error_in_script(reply).unwrap_or(reply);
    let value = redis::parse_redis_value(reply).map_err(|_| Malformed)?;
    Ok(Some((value, length)))
}

/// The error of a command that has ended a script, such as `READONLY`. Before version 7, Redis wraps it
/// in an `ERR`, which hides its code.
fn error_in_script(reply: &[u8]) -> Option<&[u8]> {
    let text = reply.strip_prefix(b"-ERR Error running script")?;
    let start = text.windows(4).position(|it| matches!(it, [b':', b' ', b'-', b'A'..=b'Z']))?;
    text.get(start + 2..)
}

/// Parses the most common replies without allocating.
fn common_reply(bytes: &[u8]) -> Option<(Value, usize)> {
    match bytes {
        [b'+', b'O', b'K', b'\r', b'\n', ..] => Some((Value::Okay, 5)),
        [b'$', b'-', b'1', b'\r', b'\n', ..] => Some((Value::Nil, 5)),
        [b':', digit @ b'0'..=b'1', b'\r', b'\n', ..] => {
            Some((Value::Int((digit - b'0').into()), 4))
        }
        _ => None,
    }
}

/// The length of the first reply, or `None` if it is incomplete.
fn reply_length(bytes: &[u8]) -> Result<Option<usize>, Malformed> {
    let mut at = 0;
    let mut left = 1;
    while left > 0 {
        let rest = bytes.get(at..).unwrap_or(&[]);
        let Some(line_end) = rest.windows(2).position(|pair| pair == b"\r\n") else {
            return match rest.first() {
                None | Some(b'+' | b'-' | b':' | b'$' | b'*') => Ok(None),
                Some(_) => Err(Malformed),
            };
        };
        let (kind, line) = rest[..line_end].split_first().ok_or(Malformed)?;
        at += line_end + 2;
        left -= 1;
        match kind {
            b'+' | b'-' | b':' => {}
            b'$' => {
                if let Some(length) = count(line)? {
                    at += length + 2;
                }
            }
            b'*' => left += count(line)?.unwrap_or(0),
            _ => return Err(Malformed),
        }
    }
    Ok((at <= bytes.len()).then_some(at))
}

/// Parses the length of a string or array; `None` for nil.
fn count(line: &[u8]) -> Result<Option<usize>, Malformed> {
    if line == b"-1" {
        return Ok(None);
    }
    let text = std::str::from_utf8(line).map_err(|_| Malformed)?;
    let count: usize = text.parse().map_err(|_| Malformed)?;
    if count > REPLY_MAX { Err(Malformed) } else { Ok(Some(count)) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::permissions::Availability;

    #[test]
    fn incomplete_replies_are_not_parsed() {
        let stream: &[u8] =
            b"+OK\r\n:-1\r\n$-1\r\n$3\r\na\r\n\r\n*2\r\n:1\r\n*1\r\n$0\r\n\r\n-ERR no\r\n";
        let mut replies = Vec::new();
        let mut rest = stream;
        while !rest.is_empty() {
            let length = parse(rest).unwrap().unwrap().1;
            for cut in 0..length {
                assert_eq!(parse(&rest[..cut]), Ok(None), "{cut} of {length} bytes");
            }
            replies.push(parse(rest).unwrap().unwrap().0);
            rest = &rest[length..];
        }
        assert_eq!(replies.len(), 6);
        assert_eq!((&replies[0], &replies[2]), (&Value::Okay, &Value::Nil));
        for text in ["+OK\r\n", "$-1\r\n", ":1\r\n", ":0\r\n"] {
            let expected = redis::parse_redis_value(text.as_bytes()).unwrap();
            assert_eq!(parse(text.as_bytes()), Ok(Some((expected, text.len()))));
        }
        assert_eq!(replies[1], Value::Int(-1));
        assert_eq!(replies[3], Value::BulkString(b"a\r\n".to_vec()));
    }

    #[test]
    fn commands_are_encoded_like_by_the_redis_crate() {
        let (one, two) = (Key::one("a key: \r\n"), Key::several(["b", "a"]).unwrap());
        let with = |commands: &[RedisCommand]| {
            let mut capabilities = Capabilities::for_scripts(Some("sha".to_owned()));
            commands.iter().for_each(|it| capabilities.support.note(*it, Availability::Permitted));
            capabilities
        };
        let old = with(&[]);
        let [redis, valkey] = [RedisCommand::DelEx, RedisCommand::DelIfEq]
            .map(|delete| with(&[delete, RedisCommand::SetIfEq, RedisCommand::Msetex]));
        let mut no_scripts = valkey.clone();
        no_scripts.support.note(RedisCommand::Eval, Availability::Forbidden);
        let check = |command, capabilities, key, notify: bool, expected: &[&[&str]]| {
            let mut actual = Vec::new();
            let count = match command {
                Command::Set => set(&mut actual, capabilities, key, &[b'A'; 16], 7),
                Command::Extend => extend(&mut actual, capabilities, key, &[b'A'; 16], 7),
                _ => release(
                    &mut actual,
                    capabilities,
                    key,
                    &[b'A'; 16],
                    notify.then_some(CHANNEL_PREFIX),
                ),
            };
            let encode =
                |words: &&[&str]| redis::cmd(words[0]).arg(&words[1..]).get_packed_command();
            assert_eq!(
                String::from_utf8(actual),
                String::from_utf8(expected.iter().flat_map(encode).collect())
            );
            assert_eq!(count, expected.len());
        };
        let (name, token) = ("a key: \r\n", "AAAAAAAAAAAAAAAA");
        check(Command::Set, &old, &one, false, &[&["SET", name, token, "NX", "PX", "7"]]);
        check(Command::Extend, &old, &one, false, &[&["EVALSHA", "sha", "1", name, token, "7"]]);
        check(
            Command::Release,
            &old,
            &one,
            false,
            &[&["EVAL", scripts::RELEASE_ONE, "1", name, token]],
        );
        let extended: &[&str] = &["SET", name, token, "IFEQ", token, "PX", "7", "GET"];
        check(Command::Extend, &valkey, &one, false, &[extended]);
        check(Command::Extend, &redis, &one, false, &[&["EVALSHA", "sha", "1", name, token, "7"]]);
        check(Command::Release, &redis, &one, false, &[&["DELEX", name, "IFEQ", token]]);
        check(Command::Release, &valkey, &one, false, &[&["DELIFEQ", name, token]]);
        let notified: &[&str] = &["EVAL", scripts::RELEASE_AND_PUBLISH, "1", name, token];
        check(Command::Release, &valkey, &one, true, &[notified]);
        check(Command::Release, &no_scripts, &one, true, &[&["DELIFEQ", name, token]]);
        // On several keys, scripts are preferred.
        check(
            Command::Set,
            &valkey,
            &two,
            false,
            &[&["EVAL", scripts::ACQUIRE, "2", "a", "b", token, "7"]],
        );
        check(
            Command::Extend,
            &valkey,
            &two,
            false,
            &[&["EVALSHA", "sha", "2", "a", "b", token, "7"]],
        );
        check(
            Command::Release,
            &valkey,
            &two,
            false,
            &[&["EVAL", scripts::RELEASE, "2", "a", "b", token]],
        );
        let acquired: &[&str] = &["MSETEX", "2", "a", token, "b", token, "NX", "PX", "7"];
        check(Command::Set, &no_scripts, &two, false, &[acquired]);
        let extended = ["a", "b"].map(|name| ["SET", name, token, "IFEQ", token, "PX", "7", "GET"]);
        check(Command::Extend, &no_scripts, &two, false, &[&extended[0], &extended[1]]);
        let released: &[&[&str]] = &[&["DELIFEQ", "a", token], &["DELIFEQ", "b", token]];
        check(Command::Release, &no_scripts, &two, false, released);
    }

    #[test]
    fn counters_are_streams() {
        let reply = |bytes: &[u8]| parse(bytes).unwrap().unwrap().0;
        let mut actual = Vec::new();
        let reached = Count { ms: 12, sequence: 3 };
        advance_counter(&mut actual, "c", Some(reached));
        let mut expected = redis::cmd("XADD");
        expected.arg("c").arg("MAXLEN").arg(1).arg("12-3").arg("").arg("");
        assert_eq!(actual, expected.get_packed_command());
        assert_eq!(counted(&reply(b"$4\r\n12-3\r\n")), Some(reached));
        let refused = reply(b"-NOPERM User x has no permissions to run the 'xadd' command\r\n");
        assert_eq!((counted(&refused), is_beyond_count(&refused)), (None, false));
    }

    #[test]
    fn only_messages_and_new_subscriptions_are_notifications() {
        let reply = |bytes: &[u8]| parse(bytes).unwrap().unwrap().0;
        let message = reply(b"*3\r\n$7\r\nmessage\r\n$1\r\nc\r\n$0\r\n\r\n");
        assert_eq!(notified_channel(&message), Some("c"));
        let subscribed = reply(b"*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n");
        assert_eq!(notified_channel(&subscribed), Some("c"));
        let unsubscribed = reply(b"*3\r\n$11\r\nunsubscribe\r\n$1\r\nc\r\n:0\r\n");
        assert_eq!(notified_channel(&unsubscribed), None);
        assert_eq!(notified_channel(&Value::Okay), None);
    }

    #[test]
    fn other_protocols_are_malformed() {
        assert_eq!(parse(b"HTTP/1.1 400 Bad Request\r\n"), Err(Malformed));
        assert_eq!(parse(b"S"), Err(Malformed));
        assert_eq!(parse(b"$99999999999\r\n"), Err(Malformed));
        assert_eq!(parse(b"\r\n"), Err(Malformed));
    }

    #[test]
    fn replies_are_decoded_into_answers() {
        let reply = parse(b"-NOSCRIPT No matching script\r\n").unwrap().unwrap().0;
        let token = [b'A'; 16];
        assert_eq!(answer(Command::Extend, &reply, &token), Some(Answer::Refused));
        assert!(is_noscript(&reply));
        assert_eq!(answer(Command::Set, &Value::Nil, &token), Some(Answer::Foreign));
        assert_eq!(answer(Command::Set, &Value::Int(-1), &token), None);
        for (reply, expected) in [
            ("$16\r\nAAAAAAAAAAAAAAAA\r\n", Answer::Done),
            ("$1\r\nA\r\n", Answer::Foreign),
            ("$-1\r\n", Answer::Missing),
            (
                "-WRONGTYPE Operation against a key holding the wrong kind of value\r\n",
                Answer::Foreign,
            ),
            ("-ERR Key should be of string type if conditions are specified\r\n", Answer::Foreign),
            ("-OOM command not allowed when used memory > 'maxmemory'.\r\n", Answer::Refused),
        ] {
            let value = parse(reply.as_bytes()).unwrap().unwrap().0;
            assert_eq!(answer(Command::Extend, &value, &token), Some(expected), "{reply}");
        }
    }
}
