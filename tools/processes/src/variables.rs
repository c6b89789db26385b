//! The variables that `test` sets, and references to them.

/// A project file cannot set these.
pub const RESERVED: [&str; 7] = [
    "REDIS_URL",
    "REDIS_URLS",
    "REDIS_HOST",
    "REDIS_PORT",
    "LEASEHOLD_PORT",
    "LEASEHOLD_STATE",
    "TMPDIR",
];

/// Those of Spring Boot 3 and 2, each with the variable whose value it gets. A project file can set them.
pub(crate) const SPRING: [(&str, &str); 6] = [
    ("SPRING_DATA_REDIS_URL", "REDIS_URL"),
    ("SPRING_DATA_REDIS_HOST", "REDIS_HOST"),
    ("SPRING_DATA_REDIS_PORT", "REDIS_PORT"),
    ("SPRING_REDIS_URL", "REDIS_URL"),
    ("SPRING_REDIS_HOST", "REDIS_HOST"),
    ("SPRING_REDIS_PORT", "REDIS_PORT"),
];

/// Whether the command never sees an inherited value of this variable.
pub(crate) fn is_replaced(name: &str) -> bool {
    RESERVED.contains(&name) || is_spring(name)
}

pub(crate) fn is_spring(name: &str) -> bool {
    SPRING.iter().any(|(own, _)| *own == name)
}

/// Replaces each `${NAME}` that has a value, and leaves all other text as it is.
pub fn expand(text: &str, value_of: impl Fn(&str) -> Option<String>) -> String {
    let mut parts = text.split("${");
    let start = parts.next().unwrap_or_default().to_owned();
    parts.fold(start, |done, part| {
        let expanded = part.split_once('}').and_then(|(name, rest)| Some(value_of(name)? + rest));
        done + &expanded.unwrap_or_else(|| format!("${{{part}"))
    })
}
