//! What a copy visibly does, in a form that can be compared between runs.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::inference::template::digest;
use crate::log::{Answer, Entry};

/// The kinds of lines and requests in a part of a log, without those on locks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Marks {
    /// The digests of their templates.
    pub(crate) lines: BTreeSet<u64>,
    /// A readable kind counts once. Of the others, only their number tells anything.
    pub(crate) calls: BTreeMap<String, usize>,
}

impl Marks {
    pub(crate) fn of<'a>(entries: impl IntoIterator<Item = &'a Entry>) -> Marks {
        let mut marks = Marks::default();
        for Entry { event, .. } in entries {
            marks.lines.extend(event.line().map(digest));
            if let Some(call) =
                event.call().filter(|call| call.role.is_none() && call.answer != Answer::Unwanted)
            {
                let count = marks.calls.entry(call.kind()).or_default();
                *count = if call.is_readable() { 1 } else { *count + 1 };
            }
        }
        marks
    }

    /// What both have.
    pub(crate) fn common(&self, other: &Marks) -> Marks {
        let calls = self
            .calls
            .iter()
            .filter_map(|(kind, count)| Some((kind.clone(), *other.calls.get(kind)?.min(count))));
        Marks { lines: &self.lines & &other.lines, calls: calls.collect() }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.lines.is_empty() && self.calls.is_empty()
    }

    /// Whether it has all requests of a locked section, or one of its lines if that has no requests.
    pub(crate) fn shows(&self, section: &Marks) -> bool {
        let common = self.common(section);
        !common.is_empty() && common.calls == section.calls
    }
}
