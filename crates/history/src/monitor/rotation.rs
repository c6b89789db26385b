//! What the name of a file says about its place among rotated logs.

/// The name without what rotation adds: `a.log` for `a.log.2.gz`, `a.2.log` and `a-2024-01-31.log`.
pub(super) fn stem(name: &str) -> String {
    let name = name.strip_suffix(".gz").unwrap_or(name);
    let (base, extension) = match name.rsplit_once('.') {
        Some((base, extension)) if extension.chars().all(char::is_alphabetic) => {
            (base, &name[base.len()..])
        }
        Some(_) | None => (name, ""),
    };
    let kept = base.trim_end_matches(|char: char| char.is_ascii_digit() || "-_.T:".contains(char));
    let suffix = &base[kept.len()..];
    // The digits of `node1` and `redis-6379` are a part of the name.
    let date = suffix.match_indices(['-', '_', '.']).map(|(index, _)| index).find(|&index| {
        suffix[index + 1..].starts_with("20")
            && suffix[index..].bytes().filter(u8::is_ascii_digit).count() >= 8
    });
    let count = suffix.find('.').filter(|&dot| {
        let is_count =
            suffix.len() - dot <= 4 && suffix[dot + 1..].bytes().all(|byte| byte.is_ascii_digit());
        is_count && !kept.is_empty()
    });
    format!("{}{extension}", &base[..kept.len() + date.or(count).unwrap_or(suffix.len())])
}

/// Whether the numbers of two parts show that there is one between them, as for `a.log.3` and `a.log.1`.
pub(super) fn lacks_part_between(older: &str, newer: &str) -> bool {
    let count = |name: &str| {
        let rest = name.strip_suffix(".gz").unwrap_or(name).strip_prefix(&stem(older))?;
        if rest.is_empty() { Some(0) } else { rest.strip_prefix('.')?.parse::<u16>().ok() }
    };
    // Some programs count upwards, and give the newest part no number.
    matches!((count(older), count(newer)), (Some(older), Some(newer @ 1..)) if older.abs_diff(newer) > 1)
}
