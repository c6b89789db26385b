//! The fields of a line that a log viewer has exported: CSV, or an object in JSON.

use std::cell::RefCell;

use csv_core::{ReadFieldResult, Reader, ReaderBuilder};
use serde_json::Value;

use super::record;
use crate::request::Request;

pub(super) const DELIMITERS: [u8; 3] = *b"\t;,";

thread_local! {
    /// A reader for each delimiter. Building one takes far longer than reading a line.
    static READERS: RefCell<[(u8, Reader); 3]> = RefCell::new(
        DELIMITERS.map(|delimiter| (delimiter, ReaderBuilder::new().delimiter(delimiter).build())),
    );
}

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
            let names: Vec<String> = csv(line, delimiter).iter().map(name).collect();
            let is_name = |name: &String| {
                name.len() <= 60
                    && !name.contains('"')
                    && !name.starts_with(|first: char| first.is_ascii_digit())
            };
            let is_table = names.len() > 1 || MESSAGE.contains(&names[0].as_str());
            (is_table && names.iter().all(is_name)).then_some(Header { delimiter, names })
        });
        headers.max_by_key(|header| header.names.len())
    }

    /// The fields of a row, if it has as many as the header.
    pub(super) fn row(&self, line: &[u8]) -> Option<Vec<Field>> {
        let mut fields = csv(line, self.delimiter);
        if fields.len() != self.names.len() {
            return None;
        }
        fields.iter_mut().zip(&self.names).for_each(|(field, name)| field.name.clone_from(name));
        Some(fields)
    }
}

/// Splits one line. Unlike in strict CSV, a record stays in one field even if its quotes are not doubled.
pub(super) fn csv(line: &[u8], delimiter: u8) -> Vec<Field> {
    let words = record::head(line).map(|head| head.words);
    let Some(words) = words.filter(|words| !has_doubled_quotes(words)) else {
        return split(line, delimiter);
    };
    let (words, rest) = words.split_at(length_of_command(words, delimiter));
    let mut fields = split(&line[..line.len() - words.len() - rest.len()], delimiter);
    let mut later = split(rest, delimiter).into_iter();
    if let Some(field) = fields.last_mut() {
        field.value.extend_from_slice(words);
        field.value.extend(later.next().map(|same| same.value).unwrap_or_default());
    }
    fields.extend(later);
    fields
}

/// Whether a command has its quotes doubled, as in a field of CSV. `"" "a"` begins with an empty word instead.
fn has_doubled_quotes(words: &[u8]) -> bool {
    matches!(words, [b'"', b'"', next, ..] if *next != b' ')
}

/// The length of the command that begins `words`. One that is damaged or escaped takes the rest of the line.
fn length_of_command(words: &[u8], delimiter: u8) -> usize {
    if delimiter == b'\t' {
        // The server escapes the tabs in a word.
        return memchr::memchr(b'\t', words).unwrap_or(words.len());
    }
    match record::command(words, 0, &mut Request::default()) {
        Some(rest) if rest.len() < words.len() => words.len() - rest.len(),
        Some(_) | None => words.len(),
    }
}

fn split(mut line: &[u8], delimiter: u8) -> Vec<Field> {
    let mut fields = Vec::new();
    let mut buffer = vec![0; line.len() + 1];
    READERS.with_borrow_mut(|readers| {
        let Some((_, reader)) = readers.iter_mut().find(|(own, _)| *own == delimiter) else {
            return;
        };
        reader.reset();
        loop {
            // Blanks may stand between a delimiter and an opening quote.
            line = &line[line.iter().take_while(|&&byte| byte == b' ').count()..];
            let (result, read, written) = reader.read_field(line, &mut buffer);
            line = &line[read..];
            fields.push(Field { name: String::new(), value: buffer[..written].to_vec() });
            if result != (ReadFieldResult::Field { record_end: false }) {
                break;
            }
        }
    });
    fields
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
