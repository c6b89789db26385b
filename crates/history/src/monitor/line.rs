//! Takes a line out of what other programs have put around it: colours, quotes, columns and prefixes.

use std::borrow::Cow;

use memchr::memchr;

use super::record;
use super::table::{self, DELIMITERS, Field, Header};
use super::time::{self, Stamp};

/// Begins the first line of a saved capture. `RECORDING` begins that of a recording.
const CAPTURE: &str = "# leasehold 1: lock traffic";
const GAPS: [&str; 5] = ["...", "…", "[...]", "(...)", "--"];
const COMMENTS: [&str; 5] = ["```", "~~~", "#", "//", "sep="];
/// Words of a prefix that name no server.
const FILLERS: [&str; 11] = [
    "stdout", "stderr", "f", "trace", "debug", "info", "notice", "warn", "warning", "error", "log",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Record,
    /// The monitor has connected.
    Ok,
    /// Lines are missing.
    Gap,
    /// The first line of a saved capture or of a recording.
    Title,
    Comment,
    /// A blank line, or the header of a table or of a section.
    Blank,
    Unreadable,
}

#[derive(Clone, Debug)]
pub(super) struct Line<'a> {
    pub(super) kind: Kind,
    /// Without the prefix. A record begins with its `[`.
    pub(super) text: Cow<'a, [u8]>,
    /// The words of the prefix that may name a server.
    pub(super) label: String,
    pub(super) stamp: Option<Stamp>,
}

impl Line<'_> {
    fn new(kind: Kind, text: &[u8], prefix: &[u8]) -> Line<'static> {
        let (words, stamp) = time::split(prefix);
        Line { kind, text: text.to_vec().into(), label: label(&words), stamp }
    }

    pub(super) fn into_owned(self) -> Line<'static> {
        Line { text: self.text.into_owned().into(), ..self }
    }
}

/// Reads the lines of one file, and remembers what earlier lines say about later ones.
#[derive(Clone, Debug, Default)]
pub(super) struct Decoder {
    /// The name in the last line like `==> a.log <==`, which `tail` and `head` write.
    pub(super) section: String,
    header: Option<Header>,
    pub(super) has_records: bool,
}

impl Decoder {
    pub(super) fn decode<'a>(&mut self, raw: &'a [u8]) -> Line<'a> {
        let line = match record::usual(raw) {
            Some((stamp, text)) => Line {
                kind: Kind::Record,
                text: text.into(),
                label: String::new(),
                stamp: Some(stamp),
            },
            None => self.unusual(&without_colours(raw)),
        };
        self.has_records |= line.kind == Kind::Record;
        line
    }

    fn unusual(&mut self, raw: &[u8]) -> Line<'static> {
        let text = raw.strip_prefix("\u{feff}".as_bytes()).unwrap_or(raw);
        // A tab at either end may be that of an empty column.
        let row = &text
            [..text.iter().rposition(|byte| !b"\r\n ".contains(byte)).map_or(0, |last| last + 1)];
        let text = text.trim_ascii();
        if let Some(name) = text.strip_prefix(b"==> ").and_then(|rest| rest.strip_suffix(b" <==")) {
            *self = Decoder { section: String::from_utf8_lossy(name).into(), ..Decoder::default() };
            return Line::new(Kind::Blank, b"", b"");
        }
        if let Some(line) = self.of_table(row) {
            return line;
        }
        let line = of_text(text);
        if line.kind == Kind::Unreadable
            && let Some(header) = Header::of(row)
            && (!self.has_records || self.header.as_ref() == Some(&header))
        {
            self.header = Some(header);
            return Line::new(Kind::Blank, b"", b"");
        }
        line
    }

    fn of_table(&self, row: &[u8]) -> Option<Line<'static>> {
        if row.starts_with(b"[{") {
            return Some(Line::new(Kind::Unreadable, row, b""));
        }
        if row.trim_ascii_start().starts_with(b"{") {
            // The names in a damaged object are no label.
            let damaged = || Some(Line { label: String::new(), ..of_text(row) });
            return table::json(row).map_or_else(damaged, |fields| of_fields(fields, true));
        }
        if let Some(header) = &self.header
            && let Some(fields) = header.row(row)
        {
            return of_fields(fields, Header::of(row).as_ref() != Some(header));
        }
        let is_row = match record::head(row) {
            Some(head) => head.words.starts_with(b"\"\"") || head.words.contains(&b'\t'),
            None => true,
        };
        let rows =
            DELIMITERS.into_iter().filter(|_| is_row).map(|delimiter| table::csv(row, delimiter));
        of_fields(
            rows.max_by_key(Vec::len)
                .filter(|fields| fields.len() > 1 || row.starts_with(b"\""))?,
            false,
        )
    }
}

/// The line in one of the fields. If `is_data`, a field can also be chosen by its name.
fn of_fields(mut fields: Vec<Field>, is_data: bool) -> Option<Line<'static>> {
    let is_mark = |field: &Field| {
        let text = field.value.trim_ascii();
        text == b"OK" || text == b"..." || text.starts_with(b"# leasehold ")
    };
    let index =
        (fields.iter().position(|field| record::head(&without_colours(&field.value)).is_some()))
            .or_else(|| fields.iter().position(|field| is_data && field.is_message()))
            .or_else(|| fields.iter().position(is_mark))?;
    let mut line = of_text(without_colours(&fields.remove(index).value).trim_ascii());
    let has_server = fields.iter().any(Field::names_server);
    let mut prefix = Vec::new();
    for field in fields.iter().filter(|field| !has_server || field.names_server()) {
        prefix.extend(field.value.iter().chain(b" "));
    }
    line.label = format!("{} {}", label(&time::split(&prefix).0), line.label).trim().to_owned();
    if line.stamp.is_none() {
        // The date may have a column of its own.
        let values: Vec<&[u8]> = fields.iter().map(|field| &field.value[..]).collect();
        line.stamp = time::split(&values.join(&b' ')).1;
    }
    Some(line)
}

fn of_text(text: &[u8]) -> Line<'static> {
    // As `redis-cli` writes it with --csv, --json or --quoted-json.
    if let [b'"', inside @ .., b'"'] = text
        && record::head(inside).is_none_or(|head| head.words.starts_with(b"\\"))
    {
        let mut inside = record::peel(inside);
        if record::head(&inside).is_some_and(|head| head.words.starts_with(b"\\")) {
            inside = record::peel(&inside);
        }
        return of_record(&inside).unwrap_or_else(|| of_other(&inside));
    }
    let straight = || of_record(&record::straighten(text)?);
    of_record(text).or_else(straight).unwrap_or_else(|| of_other(text))
}

fn of_record(text: &[u8]) -> Option<Line<'static>> {
    let (prefix, record) = text.split_at(record::head(text)?.start);
    Some(Line::new(Kind::Record, record, prefix))
}

fn of_other(text: &[u8]) -> Line<'static> {
    let text = String::from_utf8_lossy(text);
    let text = text.trim_start_matches(['>', '+', ' ']).trim();
    let bytes = text.as_bytes();
    let split = |kind, start| Line::new(kind, &bytes[start..], &bytes[..start]);
    if let Some(kind) = kind_of(text) {
        return split(kind, 0);
    }
    let follows_prefix = |&start: &usize| text[..start].ends_with([' ', '\t', ':', '|', '+']);
    let marks = ["OK", "...", "…", "[...]"].iter();
    let mark = marks.filter_map(|mark| Some(text.strip_suffix(mark)?.len())).find(follows_prefix);
    if let Some(start) = text.find("# leasehold ").filter(follows_prefix).or(mark) {
        return split(kind_of(&text[start..]).unwrap_or(Kind::Unreadable), start);
    }
    // Any text may follow the prefix of `docker compose` or `kubectl`.
    let end = if text.starts_with('[') { text.find("] ") } else { text.find(" |") };
    let prefix = end.map_or(0, |end| end + 2);
    let prefix =
        if text[..prefix].trim_end_matches([' ', '|']).contains([' ', '"']) { 0 } else { prefix };
    let rest = time::split(&bytes[prefix..]).0;
    let kind = kind_of(String::from_utf8_lossy(&rest).trim()).filter(|_| prefix > 0);
    split(kind.unwrap_or(Kind::Unreadable), prefix)
}

fn kind_of(text: &str) -> Option<Kind> {
    let begins = |starts: &[&str]| starts.iter().any(|start| text.starts_with(start));
    if text == "OK" {
        Some(Kind::Ok)
    } else if begins(&GAPS) {
        Some(Kind::Gap)
    } else if begins(&[CAPTURE, crate::RECORDING]) {
        Some(Kind::Title)
    } else if begins(&COMMENTS) {
        Some(Kind::Comment)
    } else {
        text.bytes().all(|byte| b" \t,;\"".contains(&byte)).then_some(Kind::Blank)
    }
}

/// The words of a prefix whose times have been taken out.
fn label(prefix: &[u8]) -> String {
    let prefix = String::from_utf8_lossy(prefix);
    let after_prompt = prefix.rsplit(['>', '$']).next().unwrap_or_default();
    let words = after_prompt.split(|char: char| !char.is_alphanumeric() && !"-_./@".contains(char));
    let is_name = |word: &&str| {
        word.contains(char::is_alphanumeric)
            && !FILLERS.iter().any(|filler| word.eq_ignore_ascii_case(filler))
    };
    words.filter(is_name).collect::<Vec<_>>().join(" ")
}

/// A label without the numbers of lines or processes.
pub(super) fn without_numbers(label: &str) -> String {
    let words = label.split(' ').filter(|word| !word.bytes().all(|byte| byte.is_ascii_digit()));
    words.collect::<Vec<_>>().join(" ")
}

/// Removes the control sequences of terminals. The server escapes those in a word.
pub(super) fn without_colours(mut text: &[u8]) -> Cow<'_, [u8]> {
    if memchr(0x1b, text).is_none() {
        return text.into();
    }
    let mut plain = Vec::new();
    while let Some(escape) = memchr(0x1b, text) {
        plain.extend_from_slice(&text[..escape]);
        text = match &text[escape + 1..] {
            [b'[', rest @ ..] => {
                let last = rest.iter().position(|byte| (0x40..0x7f).contains(byte));
                &rest[last.map_or(rest.len(), |last| last + 1)..]
            }
            [b'(', _, rest @ ..] | rest => rest,
        };
    }
    plain.extend_from_slice(text);
    plain.into()
}
