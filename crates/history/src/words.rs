//! Durations, keys and lists as text.

pub(crate) use leasehold_failures::counted;
pub use leasehold_failures::durations::rounded as duration;

/// A key with its database, unless that is 0. The caller has escaped what it cannot show.
pub fn key_name(key: &str, database: u32) -> String {
    let key = if key.is_empty() { "\"\"" } else { key };
    if database == 0 { key.to_owned() } else { format!("{key} (db {database})") }
}

/// Up to `limit` items, and how many more there are.
pub fn list(items: impl IntoIterator<Item = String>, limit: usize) -> String {
    let mut items = items.into_iter().fuse();
    let shown = items.by_ref().take(limit).collect::<Vec<_>>().join(", ");
    match items.count() {
        0 => shown,
        more => format!("{shown} and {more} more"),
    }
}
