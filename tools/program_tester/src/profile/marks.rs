//! What a copy visibly does, in a form that can be compared between runs.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::guesses::template::digest;
use crate::log::{Answer, Entry};

/// The kinds of lines and requests in a part of a log, without those on locks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Marks {
    /// The digests of the lines' templates.
    pub(crate) lines: BTreeSet<u64>,
    /// How often each kind of request has come. A readable kind counts only once. Unreadable requests, such as
    /// encrypted ones, all look alike, so only their number tells what the copy has done.
    pub(crate) calls: BTreeMap<String, usize>,
    /// The servers and [subjects](crate::log::Access::subjects) of the requests, and whether one may change each.
    #[serde(default)]
    subjects: BTreeMap<String, bool>,
}

impl Marks {
    /// Sums up these entries, so that they can be compared with those of another run. Requests on locks are left out,
    /// and so is the unanswered goodbye with which a client ends an encrypted connection.
    pub(crate) fn of<'a>(entries: impl IntoIterator<Item = &'a Entry>) -> Marks {
        let mut marks = Marks::default();
        for Entry { event, .. } in entries {
            marks.lines.extend(event.line().map(digest));
            let Some(call) = event.call() else { continue };
            if call.role.is_some() || call.answer == Answer::Unwanted {
                continue;
            }
            // Unreadable requests all look alike, so only their number tells what the copy has done.
            let count = marks.calls.entry(call.kind()).or_default();
            *count = if call.is_readable() { 1 } else { *count + 1 };
            for (subject, is_write) in &call.access.subjects {
                let subject = format!("{} {subject}", call.server);
                *marks.subjects.entry(subject).or_default() |= is_write;
            }
        }
        marks
    }

    /// The lines, requests and subjects that both have. A kind of request keeps the lower of its counts, and a subject
    /// counts as written if `self` writes it.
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

    /// Whether both have a line, a kind of request, or a key, table or path in common.
    pub(crate) fn overlaps(&self, other: &Marks) -> bool {
        let common = self.common(other);
        !common.is_empty() || !common.subjects.is_empty()
    }

    /// Whether these requests may change a key, table or path that `other` uses. A denied copy that writes to the data
    /// of the locked section has not been kept out by the lock.
    pub(crate) fn writes_to(&self, other: &Marks) -> bool {
        self.common(other).subjects.into_values().any(|is_write| is_write)
    }

    /// Whether a copy with these marks seems to have run the locked `section`: it has sent all of the section's
    /// requests. If the section has no requests, one of its lines suffices.
    pub(crate) fn shows(&self, section: &Marks) -> bool {
        let common = self.common(section);
        !common.is_empty() && common.calls == section.calls
    }
}
