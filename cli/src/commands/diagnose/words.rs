//! Keys as text, and the levels of findings.

use leasehold_history::Severity;
pub(super) use leasehold_history::words::duration;

use crate::layout::printable;
use crate::report::{Level, uncoloured};

/// A key on one line, with its database unless that is 0.
pub(super) fn key_name(key: &str, database: u32) -> String {
    leasehold_history::words::key_name(&escaped(key), database)
}

/// Text from a log, without the characters that a terminal or a report would act on.
pub(super) fn escaped(text: &str) -> String {
    uncoloured(&printable(text))
}

impl From<Severity> for Level {
    fn from(severity: Severity) -> Level {
        match severity {
            Severity::Error => Level::Error,
            Severity::Warning => Level::Warning,
            Severity::Note => Level::Note,
        }
    }
}
