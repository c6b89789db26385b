//! Keys, commands and replies as parts of a line in a report.

use redis::{Parser, Value};

use crate::testing::server::{first_key, parse_request};

/// The most characters of a key, of the commands in one request, or of their replies.
const MOST_CHARACTERS: usize = 70;

/// So many digits of a script's digest tell it from the others, and leave room for its arguments.
const DIGEST_DIGITS: usize = 8;

/// The commands in a request, without passwords. The text is not yet fit to be [shown].
pub(super) fn commands(mut bytes: &[u8]) -> String {
    let (mut commands, mut words) = (Vec::new(), Vec::new());
    while let Ok(Some(length)) = parse_request(bytes, &mut words) {
        let is = |command: &str| {
            words.first().is_some_and(|name| name.eq_ignore_ascii_case(command.as_bytes()))
        };
        let (is_login, has_digest) = (is("auth") || is("hello"), is("evalsha"));
        let calls = words.get(1).filter(|_| is("eval")).and_then(|script| calls_of(script));
        if is_login {
            words.truncate(1);
        } else if has_digest && let Some(digest) = words.get_mut(1) {
            *digest = digest.get(..DIGEST_DIGITS).unwrap_or(digest);
        }
        let mut texts = Vec::from_iter(words.iter().map(|word| String::from_utf8_lossy(word)));
        if let Some(calls) = calls {
            texts[1] = calls.into();
        }
        commands.push(texts.join(" "));
        bytes = &bytes[length..];
    }
    commands.join("; ")
}

/// The first command of a request that has a key, or else its first command. Returns its name, followed by the
/// script or its digest if it runs one, and the key.
pub(super) fn first_command(mut bytes: &[u8]) -> (Vec<&[u8]>, Option<&[u8]>) {
    let (mut first, mut words) = (None, Vec::new());
    while let Ok(Some(length)) = parse_request(bytes, &mut words) {
        let key = first_key(&words);
        let is_script = words
            .first()
            .and_then(|name| name.get(..4))
            .is_some_and(|it| it.eq_ignore_ascii_case(b"eval"));
        words.truncate(if is_script { 2 } else { 1 });
        if key.is_some() {
            return (words, key);
        }
        first.get_or_insert_with(|| words.clone());
        bytes = &bytes[length..];
    }
    (first.unwrap_or_default(), None)
}

/// The words that [`first_command`] returns, such as `DEL` or `EVAL <get, del>`.
pub(super) fn verb_of(words: &[&[u8]]) -> String {
    let name = String::from_utf8_lossy(words.first().copied().unwrap_or_default()).to_uppercase();
    let script = words.get(1).and_then(|script| {
        if !name.starts_with("EVALSHA") {
            // A comma would end a field of a pin.
            return calls_of(script).map(|calls| calls.replace(',', ""));
        }
        script.get(..DIGEST_DIGITS).map(|digest| String::from_utf8_lossy(digest).into_owned())
    });
    script.map_or_else(|| name.clone(), |script| format!("{name} {script}"))
}

/// A script as the commands that it calls, such as `<get, del>`, so that its key and its token fit on the line.
fn calls_of(script: &[u8]) -> Option<String> {
    let script = String::from_utf8_lossy(script);
    let names = script
        .split("call(")
        .skip(1)
        .filter_map(|call| call.trim_start().strip_prefix(['\'', '"'])?.split(['\'', '"']).next());
    let names = Vec::from_iter(names);
    (!names.is_empty()).then(|| format!("<{}>", names.join(", ")))
}

/// The replies to one request. Those that only say that a command is queued are left out.
pub(super) fn replies(mut bytes: &[u8]) -> String {
    let mut parser = Parser::new();
    let values = std::iter::from_fn(|| parser.parse_value(&mut bytes).ok());
    let is_queued = |value: &Value| matches!(value, Value::SimpleString(text) if text == "QUEUED");
    let texts: Vec<String> = values.filter(|it| !is_queued(it)).map(|it| reply(&it)).collect();
    shown(&texts.join("; "))
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the enum is not exhaustive")]
fn reply(value: &Value) -> String {
    let list = |texts: Vec<String>| format!("[{}]", texts.join(", "));
    match value {
        Value::Nil => "nil".to_owned(),
        Value::Okay => "OK".to_owned(),
        Value::Int(number) => number.to_string(),
        Value::Double(number) => number.to_string(),
        Value::SimpleString(text) => text.clone(),
        Value::BulkString(bytes) => format!("\"{}\"", String::from_utf8_lossy(bytes)),
        Value::Array(items) | Value::Set(items) | Value::Push { data: items, .. } => {
            list(items.iter().map(reply).collect())
        }
        Value::Map(pairs) => {
            list(pairs.iter().map(|(key, it)| format!("{}: {}", reply(key), reply(it))).collect())
        }
        Value::ServerError(error) => {
            format!("error {} {}", error.code(), error.details().unwrap_or_default())
        }
        other => format!("{other:?}"),
    }
}

/// A user's text on a part of one line.
pub(super) fn shown(text: &str) -> String {
    let mut shown = String::new();
    for (count, letter) in text.chars().enumerate() {
        match letter {
            _ if count == MOST_CHARACTERS => return shown + "…",
            _ if letter.is_control() => shown.extend(letter.escape_default()),
            _ => shown.push(letter),
        }
    }
    shown
}

/// Whether a word is a number, or looks like a part of an id.
pub(super) fn is_id(word: &str) -> bool {
    word.contains(char::is_numeric)
        || (word.len() >= 4 && word.bytes().all(|it| it.is_ascii_hexdigit()))
}

/// The name of a key, with `*` for each id in it.
pub(super) fn without_ids(key: &str) -> String {
    let is_separator = |letter: char| !letter.is_alphanumeric();
    let parts = key.split_inclusive(is_separator).flat_map(|part| {
        let word = part.trim_end_matches(is_separator);
        [if is_id(word) { "*" } else { word }, &part[word.len()..]]
    });
    parts.collect()
}
