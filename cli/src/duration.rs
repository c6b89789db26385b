//! Durations on the command line.

use std::time::Duration;

use leasehold_model::description::read_duration;

/// Parses a duration such as `500ms`, `10s`, `2m` or `1h`.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    let longest = Duration::from_secs(10 * 365 * 24 * 3_600);
    let duration = read_duration(text).filter(|duration| *duration <= longest);
    duration.ok_or_else(|| format!("\"{text}\" is not a duration; write 500ms, 10s, 2m or 1h"))
}

/// The same for a duration that must not be 0.
pub fn positive_duration(text: &str) -> Result<Duration, String> {
    match parse_duration(text)? {
        Duration::ZERO => Err("must be more than 0, for instance 500ms".to_owned()),
        duration => Ok(duration),
    }
}
