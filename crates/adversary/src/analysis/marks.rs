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
    /// The servers and [subjects](crate::log::Access::subjects) of the requests, and whether one may change each.
    #[serde(default)]
    subjects: BTreeMap<String, bool>,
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
                for (subject, is_write) in &call.access.subjects {
                    let subject = format!("{} {subject}", call.server);
                    *marks.subjects.entry(subject).or_default() |= is_write;
                }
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
        let mut subjects = self.subjects.clone();
        subjects.retain(|subject, _| other.subjects.contains_key(subject));
        Marks { lines: &self.lines & &other.lines, calls: calls.collect(), subjects }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.lines.is_empty() && self.calls.is_empty()
    }

    /// Whether it changes anything that the other uses.
    pub(crate) fn writes_to(&self, other: &Marks) -> bool {
        self.common(other).subjects.into_values().any(|is_write| is_write)
    }

    /// Whether it has all requests of a locked section, or one of its lines if that has no requests.
    pub(crate) fn shows(&self, section: &Marks) -> bool {
        let common = self.common(section);
        !common.is_empty() && common.calls == section.calls
    }
}
