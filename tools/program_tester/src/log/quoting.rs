//! Quotes the lines of a program. Secrets are hidden first, because nobody could recognise them in a shortened line.

use std::sync::OnceLock;

static MASK: OnceLock<fn(&str) -> String> = OnceLock::new();

/// Sets the function that hides the secrets in a line, once for the process. No verdict depends on it.
pub fn hide_secrets_with(mask: fn(&str) -> String) {
    MASK.get_or_init(|| mask);
}

/// A line or its template, as users may see it.
pub(crate) fn masked(line: &str) -> String {
    MASK.get().map_or_else(|| line.to_owned(), |mask| mask(line))
}

/// A line without its secrets, and a long one without its middle. Loggers put the message at either end.
pub fn shortened(line: &str) -> String {
    let line = masked(line);
    let Some(cut @ 1..) = line.chars().count().checked_sub(60) else { return line };
    format!("{line:.25}…{}", line.chars().skip(26 + cut).collect::<String>())
}
