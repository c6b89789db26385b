//! The data that a request reads and writes. Its values are not kept, so the unit is a whole key, table or path.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// What one or more requests do at one server. The default is a request that cannot be read.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Access {
    /// Whether the request could be read. Otherwise it may do anything, beside what the other fields say.
    pub(crate) is_known: bool,
    /// The keys, tables or paths, and whether the request may change each. A key has `*` for its numbers.
    pub(crate) subjects: BTreeMap<String, bool>,
    /// Whether the request commits a transaction or rolls one back.
    pub(crate) ends_transaction: bool,
    /// Whether the request leaves a transaction open that it has begun.
    pub(crate) opens_transaction: bool,
}

impl Access {
    /// The access of a request that concerns no data.
    pub(crate) fn nothing() -> Access {
        Access { is_known: true, ..Access::default() }
    }

    pub(crate) fn to(subject: impl Into<String>, is_write: bool) -> Access {
        Access { subjects: [(subject.into(), is_write)].into(), ..Access::nothing() }
    }

    pub(crate) fn add(&mut self, subject: &str, is_write: bool) {
        match self.subjects.get_mut(subject) {
            Some(known) => *known |= is_write,
            None => _ = self.subjects.insert(subject.to_owned(), is_write),
        }
    }

    /// Adds a request that comes later.
    pub(crate) fn join(&mut self, later: &Access) {
        self.is_known &= later.is_known;
        later.subjects.iter().for_each(|(subject, is_write)| self.add(subject, *is_write));
        self.ends_transaction |= later.ends_transaction;
        self.opens_transaction =
            later.opens_transaction || self.opens_transaction && !later.ends_transaction;
    }

    pub(crate) fn is_nothing(&self) -> bool {
        self.is_known && self.subjects.is_empty()
    }

    pub(crate) fn may_write(&self) -> bool {
        !self.is_known || self.subjects.values().any(|is_write| *is_write)
    }

    /// Whether this request is seen to change data that the other uses.
    pub(crate) fn writes_to(&self, other: &Access) -> bool {
        other.subjects.keys().any(|subject| self.subjects.get(subject) == Some(&true))
    }

    /// Whether each of its paths is written.
    fn paths(&self) -> impl Iterator<Item = bool> {
        let from_slash = self.subjects.range("/".to_owned()..);
        from_slash.map_while(|(subject, is_write)| subject.starts_with('/').then_some(*is_write))
    }

    /// Whether the order of the two may matter. Any two paths may stand for the same data, as `POST /deposits` and
    /// `GET /balance` do.
    pub(crate) fn conflicts_with(&self, other: &Access) -> bool {
        if !(self.is_known && other.is_known) {
            return !self.is_nothing() && !other.is_nothing();
        }
        // One of them may have all keys of a run.
        let is_smaller = self.subjects.len() < other.subjects.len();
        let (small, large) = if is_smaller { (self, other) } else { (other, self) };
        let is_shared = |(subject, is_write): (&String, &bool)| {
            large.subjects.get(subject).is_some_and(|also| *is_write || *also)
        };
        small.subjects.iter().any(is_shared)
            || small.paths().any(|is_write| large.paths().any(|also| is_write || also))
    }
}

#[cfg(test)]
mod tests {
    use super::Access;

    #[test]
    fn a_conflict_needs_a_write_or_a_request_that_cannot_be_read() {
        let [read, write] = [false, true].map(|is_write| move |name| Access::to(name, is_write));
        for (one, other, expected) in [
            (read("a"), read("a"), false),
            (read("a"), write("a"), true),
            (write("a"), write("a"), true),
            (write("a"), write("b"), false),
            (read("/balance"), write("/deposits"), true),
            (read("/balance"), read("/deposits"), false),
            (read("a"), Access::default(), true),
            (Access::nothing(), Access::default(), false),
        ] {
            let both_ways = [one.conflicts_with(&other), other.conflicts_with(&one)];
            assert_eq!(both_ways, [expected; 2], "{one:?}, {other:?}");
        }
    }
}
