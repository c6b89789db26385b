//! The words by which lines and keys are read. Each list is a guess. Other words may leave a hazard
//! unchecked, but never turn found into clean, or clean into found.
//!
//! The names of test runners are in `test_runner`, and those of Redis commands in the runtime.

use super::template::runs;

/// Words in lower case.
pub(crate) struct Words(&'static [&'static str]);

impl Words {
    /// Whether a text has one of them as a word, or as a part of a name in camel case. It may be inflected.
    pub(crate) fn are_in(&self, text: &str) -> bool {
        let mut spaced = String::new();
        for run in runs(text, char::is_uppercase) {
            let is_capitals = run.starts_with(char::is_uppercase);
            spaced.extend(is_capitals.then_some(' '));
            spaced += &run.to_lowercase();
            // The last capital of `IOError` begins a word, and that of `ERROR` does not.
            if let Some(last) = run.chars().skip(1).last().filter(|_| is_capitals) {
                spaced.push(' ');
                spaced.extend(last.to_lowercase());
            }
        }
        let is_ending =
            |end| matches!(end, "" | "e" | "s" | "es" | "ed" | "ing" | "er" | "al" | "ure");
        spaced.split(|letter: char| !letter.is_ascii_alphabetic()).any(|word| {
            self.0
                .iter()
                .any(|known| word.strip_prefix(known.trim_end_matches('e')).is_some_and(is_ending))
        })
    }
}

const LOCK_NAMES: Words = Words(&["lock", "mutex", "lease"]);
const RENEWING: Words =
    Words(&["renew", "extend", "refresh", "ttl", "alive", "keepalive", "heartbeat"]);
/// A line with one of these reports a failure.
pub(crate) const COMPLAINTS: Words = Words(&["error", "exception", "fail", "taken", "lost"]);
/// With one of these, that may concern a request that the test has delayed.
pub(crate) const TIMEOUTS: Words = Words(&["timeout", "timed", "deadline"]);

/// Such a key may be a lock, although it is neither released nor renewed.
pub(crate) fn names_lock(text: &str) -> bool {
    LOCK_NAMES.are_in(text) || leasehold_history::says_lock(text.as_bytes())
}

/// Together with its timing, this shows that a line or a key belongs to the renewer.
pub(crate) fn is_about_lease(text: &str) -> bool {
    names_lock(text) || RENEWING.are_in(text)
}

// The rest are the names that log formats use.

/// The fields whose IDs are not those of a job.
pub(super) const OTHER_IDS: Words =
    Words(&["instance", "host", "hostname", "worker", "owner", "token", "req", "request"]);
/// The fields in which loggers keep their message.
pub(super) const MESSAGES: [&str; 5] = ["msg", "message", "event", "@m", "body"];
/// The message of a line begins after one of these.
pub(super) const LEVELS: [&str; 6] = ["trace", "debug", "info", "notice", "warn", "warning"];
/// How the names of fields with an ID end.
pub(super) const ID_ENDINGS: [&str; 5] = ["_id", "-id", ".id", "Id", "ID"];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_list_matches_inside_an_unrelated_word() {
        for text in ["settling", "block 7", "please", "extensive", "CLOCK"] {
            assert!(!is_about_lease(text), "{text}");
        }
        for text in
            ["TTL=2", "renewal", "LockNotOwnedError", "RLock", "redlock", "lockKey", "leasing"]
        {
            assert!(is_about_lease(text), "{text}");
        }
        assert_eq!(
            ["IOError", "ERROR:", "terror"].map(|text| COMPLAINTS.are_in(text)),
            [true, true, false]
        );
    }
}
