//! The fields of a line that a log viewer has exported: CSV, or an object in JSON.

use serde_json::Value;

pub(super) const DELIMITERS: [u8; 3] = *b"\t;,";

/// The names of a field that has the text of the log.
const MESSAGE: [&str; 10] =
    ["message", "msg", "log", "line", "raw", "content", "text", "textpayload", "body", "record"];
/// A field whose name has one of these words may tell servers apart.
const SERVER: [&str; 13] = [
    "host",
    "server",
    "node",
    "pod",
    "container",
    "instance",
    "service",
    "source",
    "shard",
    "port",
    "file",
    "stream",
    "unit",
];

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Field {
    /// In lower case; empty without a header.
    pub(super) name: String,
    pub(super) value: Vec<u8>,
}

impl Field {
    pub(super) fn is_message(&self) -> bool {
        MESSAGE.contains(&self.name.trim_start_matches(['@', '_']))
    }

    pub(super) fn names_server(&self) -> bool {
        SERVER.iter().any(|word| self.name.contains(word))
            && !["client", "time", "offset"].iter().any(|word| self.name.contains(word))
    }
}

/// The first row of a table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Header {
    delimiter: u8,
    names: Vec<String>,
}

impl Header {
    /// The header that a line may be.
    pub(super) fn of(line: &[u8]) -> Option<Header> {
        let headers = DELIMITERS.into_iter().filter_map(|delimiter| {
            let name = |field: &Field| String::from_utf8_lossy(&field.value).trim().to_lowercase();
            let names: Vec<String> = csv(line, delimiter)?.iter().map(name).collect();
            let is_name = |name: &String| {
                name.len() <= 60 && !name.starts_with(|first: char| first.is_ascii_digit())
            };
            let is_table = names.len() > 1 || MESSAGE.contains(&names[0].as_str());
            (is_table && names.iter().all(is_name)).then_some(Header { delimiter, names })
        });
        headers.max_by_key(|header| header.names.len())
    }

    /// The fields of a row, if it has as many as the header.
    pub(super) fn row(&self, line: &[u8]) -> Option<Vec<Field>> {
        let mut fields = csv(line, self.delimiter).filter(|row| row.len() == self.names.len())?;
        fields.iter_mut().zip(&self.names).for_each(|(field, name)| field.name.clone_from(name));
        Some(fields)
    }
}

/// Splits one line. Unlike in strict CSV, a field may be a record without further quotes.
pub(super) fn csv(mut line: &[u8], delimiter: u8) -> Option<Vec<Field>> {
    let mut fields = Vec::new();
    loop {
        let mut value = Vec::new();
        let blanks = line.iter().take_while(|&&byte| byte == b' ').count();
        let rest = match &line[blanks..] {
            [b'"', text @ ..] => quoted(text, &mut value),
            text => bare(text, delimiter, &mut value),
        };
        fields.push(Field { name: String::new(), value });
        match rest {
            [] => return Some(fields),
            [next, rest @ ..] if *next == delimiter => line = rest,
            _ => return None,
        }
    }
}

/// Returns what follows the field. One that ends with a line break has no closing quote in this line.
fn quoted<'a>(mut text: &'a [u8], value: &mut Vec<u8>) -> &'a [u8] {
    while let Some(quote) = memchr::memchr(b'"', text) {
        value.extend_from_slice(&text[..quote]);
        let [b'"', rest @ ..] = &text[quote + 1..] else { return &text[quote + 1..] };
        value.push(b'"');
        text = rest;
    }
    value.extend_from_slice(text);
    &[]
}

fn bare<'a>(text: &'a [u8], delimiter: u8, value: &mut Vec<u8>) -> &'a [u8] {
    let (mut is_quoted, mut is_escaped) = (false, false);
    let end = text.iter().position(|&byte| {
        is_quoted ^= byte == b'"' && !is_escaped;
        is_escaped = byte == b'\\' && !is_escaped;
        byte == delimiter && !is_quoted
    });
    let (field, rest) = text.split_at(end.unwrap_or(text.len()));
    value.extend_from_slice(field);
    rest
}

/// The strings and numbers of an object, named by their paths.
pub(super) fn json(line: &[u8]) -> Option<Vec<Field>> {
    fn add(name: String, value: Value, fields: &mut Vec<Field>) {
        match value {
            Value::String(text) => fields.push(Field { name, value: text.into_bytes() }),
            Value::Number(number) => fields.push(Field { name, value: number.to_string().into() }),
            Value::Object(members) => {
                let path = if name.is_empty() { name } else { name + "." };
                for (key, member) in members {
                    add(format!("{path}{}", key.to_lowercase()), member, fields);
                }
            }
            Value::Null | Value::Bool(_) | Value::Array(_) => {}
        }
    }
    let mut fields = Vec::new();
    add(String::new(), serde_json::from_slice(line).ok()?, &mut fields);
    Some(fields)
}
