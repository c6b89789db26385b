//! A description together with the fields as its author wrote them.

use leasehold_model::description::Description;
use toml::de::{DeTable, DeValue};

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
        if let Ok(table) = DeTable::parse(text) {
            add_fields(&mut written, text, "", table.get_ref());
        }
        written.sort_by_key(|field| field.line);
        DescriptionFile { description, written }
    }

    pub(crate) fn get(&self, name: &str) -> Option<&Written> {
        self.written.iter().find(|field| field.name == name)
    }
}

fn add_fields(written: &mut Vec<Written>, text: &str, prefix: &str, table: &DeTable<'_>) {
    for (key, value) in table {
        let name = format!("{prefix}{}", key.get_ref());
        if NO_CLAIMS.contains(&name.as_str()) {
            continue;
        }
        if let Some(inner) = value.get_ref().as_table() {
            add_fields(written, text, &format!("{name}."), inner);
            continue;
        }
        let line = 1 + text[..key.span().start].matches('\n').count();
        // A list may have several lines, and comments.
        let value = match value.get_ref().as_array() {
            Some(items) => {
                let names = items.iter().filter_map(|item| DeValue::as_str(item.get_ref()));
                format!("{:?}", Vec::from_iter(names))
            }
            None => text[value.span()].to_owned(),
        };
        written.push(Written { name, line, value });
    }
}
