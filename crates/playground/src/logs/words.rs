//! Durations and keys as text.

use std::time::Duration;

/// Microseconds with a unit.
pub(super) fn duration(micros: i64) -> String {
    format!("{:?}", Duration::from_micros(micros.unsigned_abs()))
}

/// A key without invisible characters, with its database unless that is 0.
pub(super) fn key_name(key: &str, database: u32) -> String {
    let visible = |it: char| match it {
        '"' | '\'' | '\\' => it.to_string(),
        _ => it.escape_debug().to_string(),
    };
    let key = if key.is_empty() { "\"\"".to_owned() } else { key.chars().map(visible).collect() };
    if database == 0 { key } else { format!("{key} (db {database})") }
}
