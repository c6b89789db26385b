//! Reads the fields of a TOML file. Every error names the line, the field and a remedy.

use std::time::Duration;

use leasehold_failures::{is_same_name, remedy_for_syntax};
use leasehold_protocol::Span;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

/// The longest duration. A longer one is a mistake, such as a confused unit.
const LONGEST: Duration = Duration::from_secs(24 * 3_600);

/// The table of some fields that are easily put elsewhere.
const HOMES: [(&str, &[&str]); 4] = [
    ("lifecycle", &super::lifecycle::FIELDS),
    ("timeouts", &["command"]),
    (
        "options",
        &[
            "tries",
            "token",
            "renewal",
            "cancel",
            "set_nx_on_extend",
            "fail_fast",
            "restart_guard",
            "max_ttl",
            "repair",
            "max_hold",
            "min_validity",
        ],
    ),
    ("properties", &["allow", "deny"]),
];

/// Why a file does not describe a lock.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {problem}")]
pub struct InvalidFile {
    /// The line, counted from 1.
    pub line: usize,
    /// The field, the rule that it breaks, and what to do.
    pub problem: String,
}

pub(super) type Result<T> = std::result::Result<T, InvalidFile>;

/// Reads a duration as people write it: `8s`, `8 S`, `1.5 seconds` or, as Java prints it, `PT8S`.
pub fn read_duration(text: &str) -> Option<Duration> {
    // In lower case, `M` means minutes as it does in `PT2M`. No lock is held for months.
    let text = text.trim().to_lowercase();
    humantime::parse_duration(text.strip_prefix("pt").unwrap_or(&text)).ok()
}

/// Parses a duration such as `8s` into microseconds.
///
/// # Errors
/// The rule that the text breaks, and what to do.
pub fn parse_duration(text: &str) -> std::result::Result<Span, &'static str> {
    match read_duration(text) {
        None => Err("is not a positive duration with a unit; write \"500ms\", \"8s\" or \"2m\""),
        Some(duration) if duration.is_zero() || duration > LONGEST => {
            Err("is out of range; choose 1ms to 24h")
        }
        Some(duration) if duration.subsec_nanos() % 1_000_000 != 0 => {
            Err("is finer than Redis counts; round it to milliseconds")
        }
        Some(duration) => Ok(duration.as_micros() as Span),
    }
}

fn line_at(text: &str, offset: usize) -> usize {
    1 + text.bytes().take(offset).filter(|byte| *byte == b'\n').count()
}

/// A file with valid syntax.
pub struct Document<'a> {
    text: &'a str,
    table: Spanned<DeValue<'a>>,
}

impl<'a> Document<'a> {
    /// # Errors
    /// The rule of TOML that the text breaks. It does not quote the line, which may have a secret.
    pub fn parse(text: &'a str) -> Result<Self> {
        let table = DeTable::parse(text).map_err(|error| InvalidFile {
            line: line_at(text, error.span().map_or(0, |span| span.start)),
            problem: error.message().to_owned(),
        })?;
        Ok(Document { text, table: Spanned::new(0..0, DeValue::Table(table.into_inner())) })
    }

    /// The table that has all other fields.
    pub fn root(&'a self) -> Field<'a> {
        let value = Some(&self.table);
        Field { text: self.text, path: String::new(), name: String::new(), offset: 0, value }
    }
}

/// Parses the syntax of a description.
pub(super) fn document(text: &str) -> Result<Document<'_>> {
    Document::parse(text).map_err(|InvalidFile { line, problem }| {
        let source = text.lines().nth(line - 1).unwrap_or_default();
        let field =
            source.split_once('=').map(|(key, _)| key.trim()).filter(|key| is_harmless(key));
        let field = field.map_or(String::new(), |key| format!("{key}: "));
        let remedy =
            remedy_for_syntax(&problem, source).unwrap_or("write TOML, as `leasehold init` does");
        InvalidFile { line, problem: format!("{field}{problem}; {remedy}") }
    })
}

/// Whether a text is short, and neither a URL nor a connection string, which may contain a password.
fn is_harmless(text: &str) -> bool {
    text.len() <= 40 && !text.contains(['@', ':', '=', '\n'])
}

/// A field, which may be missing from the file.
#[derive(Clone)]
pub struct Field<'a> {
    text: &'a str,
    path: String,
    name: String,
    /// Where its value begins, or else the table that lacks it.
    offset: usize,
    value: Option<&'a Spanned<DeValue<'a>>>,
}

impl<'a> Field<'a> {
    /// The field of this table with that name.
    pub fn get(&self, name: &str) -> Field<'a> {
        let value = self.value.and_then(|table| table.get_ref().get(name));
        let dot = if self.path.is_empty() { "" } else { "." };
        let offset = value.map_or(self.offset, |value| value.span().start);
        let path = format!("{}{dot}{name}", self.path);
        Field { text: self.text, path, name: name.to_owned(), offset, value }
    }

    /// The fields of this table, in the order of the file. `None` if it is no table.
    pub fn fields(&self) -> Option<Vec<Field<'a>>> {
        let mut keys: Vec<_> = self.value?.get_ref().as_table()?.keys().collect();
        keys.sort_by_key(|key| key.span().start);
        Some(keys.iter().map(|key| self.get(key.get_ref())).collect())
    }

    /// The key of the field, without those of its tables.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The key of the field with those of its tables, as in `lifecycle.stop`.
    pub fn path(&self) -> &str {
        &self.path
    }

    /// Whether the file has it.
    pub fn is_set(&self) -> bool {
        self.value.is_some()
    }

    /// Whether this is a table with the field `name` and no other.
    pub(super) fn has_just(&self, name: &str) -> bool {
        let table = self.value.and_then(|value| value.get_ref().as_table());
        table.is_some_and(|table| table.len() == 1) && self.get(name).is_set()
    }

    /// The value of the field, if it is a string.
    pub fn as_str(&self) -> Option<&'a str> {
        self.value?.get_ref().as_str()
    }

    /// The value of the field, if it is `true` or `false`.
    pub fn as_bool(&self) -> Option<bool> {
        self.value?.get_ref().as_bool()
    }

    /// The value of the field as text, if it is a string, a number or a boolean.
    pub fn scalar(&self) -> Option<String> {
        match self.value?.get_ref() {
            DeValue::String(text) => Some(text.to_string()),
            DeValue::Integer(number) => Some(number.to_string()),
            DeValue::Float(number) => Some(number.to_string()),
            DeValue::Boolean(truth) => Some(truth.to_string()),
            DeValue::Datetime(_) | DeValue::Array(_) | DeValue::Table(_) => None,
        }
    }

    /// The value of the field as the file spells it.
    pub fn source(&self) -> Option<&'a str> {
        self.text.get(self.value?.span())
    }

    /// Whether it has the word that stands in place of a duration.
    pub(super) fn is_never(&self) -> bool {
        self.as_str().is_some_and(|text| is_same_name(text, "never"))
    }

    /// The field and its value as the file spells it, if it is set.
    pub(super) fn assignment(&self) -> Option<String> {
        Some(format!("{} = {}", self.path, self.source()?))
    }

    /// Its line, counted from 1.
    pub fn line(&self) -> usize {
        line_at(self.text, self.offset)
    }

    pub(super) fn error(&self, problem: impl std::fmt::Display) -> InvalidFile {
        InvalidFile { line: self.line(), problem: format!("{}: {problem}", self.path) }
    }

    /// An error that begins with the value.
    pub(super) fn invalid(&self, rule: impl std::fmt::Display) -> InvalidFile {
        let source = self.source().filter(|source| is_harmless(source));
        self.error(format!("{} {rule}", source.unwrap_or("the value")))
    }

    /// Checks that this is a table with no other fields than these.
    pub(super) fn has_only(&self, known: &[&str]) -> Result<()> {
        let rule = format!("is not a table; begin one with the line [{}]", self.path);
        let Some(table) = self.read(&rule, DeValue::as_table)? else { return Ok(()) };
        let unknown = table.keys().filter(|key| !known.contains(&key.get_ref().as_ref()));
        let Some(key) = unknown.min_by_key(|key| key.span().start) else { return Ok(()) };
        let home = HOMES.iter().find(|(_, fields)| fields.contains(&key.get_ref().as_ref()));
        let field = self.get(key.get_ref());
        let inner = field.fields().and_then(|fields| fields.into_iter().next());
        let is_table = super::parse::FIELDS.contains(&field.name()) && inner.is_some();
        let remedy = match (known.join(", "), self.path.as_str()) {
            // Above the first table, `options.tries` would clash with a later line [options].
            _ if is_table => {
                let name = inner.as_ref().map_or("", Field::name);
                format!("write {name} without \"{0}.\", below the line [{0}]", field.name())
            }
            (known, path) if home.is_some_and(|(table, _)| *table == path) => {
                format!("only other libraries have it; use {known}")
            }
            _ if home.is_some() => {
                format!("move it below the line [{}]", home.map_or("", |(table, _)| table))
            }
            _ if super::calls::fields().contains(&key.get_ref().as_ref()) => {
                "move it below the line [calls]".to_owned()
            }
            _ if super::parse::FIELDS.contains(&key.get_ref().as_ref()) => {
                "move it above the first [table]".to_owned()
            }
            (known, _) if known.is_empty() => "this library has none, so remove it".to_owned(),
            (known, _) => format!("use {known}"),
        };
        Err(field.error(format!("unknown field; {remedy}")))
    }

    fn read<T>(
        &self,
        rule: &str,
        convert: impl FnOnce(&'a DeValue<'a>) -> Option<T>,
    ) -> Result<Option<T>> {
        self.value.map(|it| convert(it.get_ref()).ok_or_else(|| self.invalid(rule))).transpose()
    }

    pub(super) fn flag(&self) -> Result<Option<bool>> {
        self.read("is not a truth value; write true or false, without quotes", DeValue::as_bool)
    }

    /// A number from 1 to `most`.
    pub(super) fn number<T: TryFrom<u64> + PartialOrd>(
        &self,
        most: T,
        rule: &str,
    ) -> Result<Option<T>> {
        if self.as_str().is_some_and(|text| text.parse::<u64>().is_ok()) {
            return Err(self.invalid("is text, not a number; remove the quotes"));
        }
        self.read(rule, |value| {
            let integer = value.as_integer()?;
            let number = u64::from_str_radix(integer.as_str(), integer.radix()).ok()?;
            T::try_from(number).ok().filter(|it| number > 0 && *it <= most)
        })
    }

    pub(super) fn duration(&self) -> Result<Option<Span>> {
        let text = self.read("has no unit; write \"500ms\", \"8s\" or \"2m\"", DeValue::as_str)?;
        text.map(|text| parse_duration(text).map_err(|rule| self.invalid(rule))).transpose()
    }

    /// One of `known`, by its name.
    pub(super) fn choice<T: Copy>(
        &self,
        known: &[T],
        name: fn(T) -> &'static str,
    ) -> Result<Option<T>> {
        let names: Vec<&str> = known.iter().copied().map(name).collect();
        self.read(&format!("is not possible here; use one of: {}", names.join(", ")), |value| {
            let wanted = value.as_str()?;
            known.iter().copied().find(|choice| is_same_name(name(*choice), wanted))
        })
    }

    /// A list of [choices](Self::choice).
    pub(super) fn list<T: Copy>(
        &self,
        known: &[T],
        name: fn(T) -> &'static str,
    ) -> Result<Option<Vec<T>>> {
        let choice = |item: &Field<'a>| item.choice(known, name).transpose();
        self.items()?.map(|items| items.iter().filter_map(choice).collect()).transpose()
    }

    /// The items of a list.
    ///
    /// # Errors
    /// If the field has another kind of value.
    pub fn items(&self) -> Result<Option<Vec<Field<'a>>>> {
        let items = self.read("is not a list; write [\"first\", \"second\"]", DeValue::as_array)?;
        let field = |item: &'a Spanned<DeValue<'a>>| Field {
            offset: item.span().start,
            value: Some(item),
            ..self.clone()
        };
        Ok(items.map(|items| items.iter().map(field).collect()))
    }
}
