//! The words by which lines and keys are read. Each list is a guess, and can decide a verdict.
//!
//! The names of test runners are in `test_runner`, and those of Redis commands in the runtime.

/// Words, or their beginnings, in lower case.
pub(crate) struct Words(&'static [&'static str]);

impl Words {
    /// Whether a text has one of them, also inside another word.
    pub(crate) fn are_in(&self, text: &str) -> bool {
        let text = text.to_lowercase();
        self.0.iter().any(|word| text.contains(word))
    }

    /// Whether a text begins with one of them.
    pub(super) fn begin(&self, text: &str) -> bool {
        let text = text.to_lowercase();
        self.0.iter().any(|word| text.starts_with(word))
    }
}

/// A key with one of these may be a lock, although it is neither released nor renewed.
pub(super) const LOCK_NAMES: Words = Words(&["lock", "mutex", "lease"]);
/// Together with its timing, one of these shows that a line or a key belongs to the renewer.
pub(super) const OF_RENEWERS: Words =
    Words(&["renew", "exten", "refresh", "lock", "lease", "ttl", "alive", "heartbeat"]);
/// A logger's name may be all that a pattern has. Its `*` must not stand for "waiting for lock".
pub(super) const TROUBLE: Words = Words(&[
    "err", "fail", "lock", "lease", "lost", "wait", "retry", "skip", "busy", "idle", "stand", "not",
]);
/// The fields whose IDs are not those of a job.
pub(super) const OTHER_IDS: Words = Words(&["instance", "host", "worker", "owner", "token", "req"]);
/// A line with one of these reports a failure.
pub(crate) const COMPLAINTS: Words = Words(&["error", "exception", "fail", "taken", "lost"]);
/// With one of these, that failure concerns a lock.
pub(crate) const ABOUT_LOCKS: Words = Words(&["lock", "lease", "renew", "extend", "refresh"]);
/// With one of these, it concerns a request that the test has delayed.
pub(crate) const TIMEOUTS: Words = Words(&["timeout", "timed out", "deadline"]);

/// The fields in which loggers keep their message.
pub(super) const MESSAGES: [&str; 5] = ["msg", "message", "event", "@m", "body"];
/// The message of a line begins after one of these.
pub(super) const LEVELS: [&str; 6] = ["trace", "debug", "info", "notice", "warn", "warning"];
/// How the names of fields with an ID end.
pub(super) const ID_ENDINGS: [&str; 5] = ["_id", "-id", ".id", "Id", "ID"];
