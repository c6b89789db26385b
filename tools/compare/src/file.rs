//! A description together with the fields as its author wrote them.

use leasehold_model::description::{Description, Document, Field};

/// These say what is asked of the lock, and nothing about the program.
const NO_CLAIMS: [&str; 6] =
    ["version", "assumed", "not_observed", "found", "faults", "properties"];

/// A valid description, and its text.
#[derive(Clone, Debug)]
pub struct DescriptionFile {
    /// What the text means.
    pub description: Description,
    /// In the order of the text.
    pub(crate) written: Vec<Written>,
}

/// A field that the text has.
#[derive(Clone, Debug)]
pub(crate) struct Written {
    /// With its table, as in `lifecycle.stop`.
    pub(crate) name: String,
    pub(crate) line: usize,
    /// As TOML, in one line.
    pub(crate) value: String,
}

impl DescriptionFile {
    /// `description` must have been read from `text`.
    pub fn new(description: Description, text: &str) -> DescriptionFile {
        // The names come from the text, so a field that no rule knows is listed as not observable.
        let mut written = Vec::new();
        if let Ok(document) = Document::parse(text) {
            add_fields(&mut written, &document.root());
        }
        written.sort_by_key(|field| field.line);
        DescriptionFile { description, written }
    }

    pub(crate) fn get(&self, name: &str) -> Option<&Written> {
        self.written.iter().find(|field| field.name == name)
    }
}

/// Adds a field, or all fields of a table.
fn add_fields(written: &mut Vec<Written>, field: &Field<'_>) {
    if NO_CLAIMS.contains(&field.path()) {
        return;
    }
    if let Some(fields) = field.fields() {
        return fields.iter().for_each(|inner| add_fields(written, inner));
    }
    // A list may have several lines, and comments.
    let value = match field.items() {
        Ok(Some(items)) => format!("{:?}", Vec::from_iter(items.iter().filter_map(Field::as_str))),
        Ok(None) | Err(_) => field.source().unwrap_or_default().to_owned(),
    };
    written.push(Written { name: field.path().to_owned(), line: field.line(), value });
}
