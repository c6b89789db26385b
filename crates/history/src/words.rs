//! Durations, keys and lists as text.

pub(crate) use leasehold_failures::counted;

/// Microseconds, rounded for reading.
pub fn duration(micros: i64) -> String {
    let (unit, size, decimals) = match micros.unsigned_abs() {
        0..1_000 => ("ms", 1e3, 3),
        1_000..10_000 => ("ms", 1e3, 1),
        10_000..1_000_000 => ("ms", 1e3, 0),
        1_000_000..600_000_000 => ("s", 1e6, 2),
        600_000_000..7_200_000_000 => ("m", 60e6, 1),
        _ => ("h", 3_600e6, 1),
    };
    let scale = 10_f64.powi(decimals);
    format!("{}{unit}", (micros as f64 / size * scale).round() / scale)
}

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
