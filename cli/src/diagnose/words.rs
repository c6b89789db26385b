//! Durations, keys and lists as text.

pub(super) use leasehold_history::words::{duration, list};

use crate::layout::printable;
use crate::report::uncoloured;

/// A key on one line, with its database unless that is 0.
pub(super) fn key_name(key: &str, database: u32) -> String {
    leasehold_history::words::key_name(&escaped(key), database)
}

/// Text from a log, without the characters that a terminal or a report would act on.
pub(super) fn escaped(text: &str) -> String {
    uncoloured(&printable(text))
}
