//! The key of a lease, or several keys that are locked together.

use std::sync::{Arc, LazyLock};

use crate::protocol::slots::{SLOTS, slot};

/// One key, or several that each node grants together or not at all. Cheap to clone.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Key {
    One(Arc<str>),
    Several(Arc<Several>),
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Several {
    names: Box<[Arc<str>]>,
    /// All names, separated by commas.
    display_name: String,
}

impl Key {
    pub(crate) fn one(name: &str) -> Key {
        Key::One(name.into())
    }

    /// Sorts the names and removes duplicates, so that requests for the same keys share one wait
    /// queue. `None` without a name.
    pub(crate) fn several(names: impl IntoIterator<Item: Into<String>>) -> Option<Key> {
        let mut names: Vec<String> = names.into_iter().map(Into::into).collect();
        names.sort_unstable();
        names.dedup();
        match names.as_slice() {
            [] => None,
            [one] => Some(Key::one(one)),
            [_, _, ..] => {
                let display_name = names.join(", ");
                let names = names.into_iter().map(Arc::from).collect();
                Some(Key::Several(Arc::new(Several { names, display_name })))
            }
        }
    }

    /// For messages: the name, or all names separated by commas.
    pub(crate) fn display_name(&self) -> &str {
        match self {
            Key::One(name) => name,
            Key::Several(several) => &several.display_name,
        }
    }

    /// At least one name.
    pub(crate) fn names(&self) -> impl ExactSizeIterator<Item = &str> + Clone {
        let names = match self {
            Key::One(name) => std::slice::from_ref(name),
            Key::Several(several) => &several.names,
        };
        names.iter().map(|name| &**name)
    }

    /// The hash slot in a cluster; `None` if the names are in different slots.
    pub(crate) fn slot(&self) -> Option<u16> {
        let mut slots = self.names().map(slot);
        let first = slots.next()?;
        slots.all(|slot| slot == first).then_some(first)
    }
}

/// The lowest number in each slot.
static TAGS: LazyLock<Box<[u32]>> = LazyLock::new(|| {
    let mut tags = vec![0; SLOTS.into()];
    let mut buffer = itoa::Buffer::new();
    for tag in (0..MAX_TAG).rev() {
        tags[usize::from(slot(buffer.format(tag)))] = tag;
    }
    tags.into()
});

/// Every slot has a lower number.
const MAX_TAG: u32 = 110_000;

/// `name` with a hash tag that puts it into this slot.
pub(crate) fn name_in_slot(name: &str, slot: u16) -> Arc<str> {
    format!("{name}:{{{}}}", TAGS[usize::from(slot)]).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn order_and_duplicates_do_not_matter() {
        let key = Key::several(["b", "a", "b"]).unwrap();
        assert_eq!(key.names().collect::<Vec<_>>(), ["a", "b"]);
        assert_eq!(key.display_name(), "a, b");
        assert_eq!(key, Key::several(["a", "b"]).unwrap());
        assert_eq!(Key::several(["a", "a"]), Some(Key::one("a")));
        assert_eq!(Key::one("a").names().len(), 1);
        assert_eq!(Key::several([""; 0]), None);
    }

    /// The expected numbers are the replies of `CLUSTER KEYSLOT`.
    #[test]
    fn slots_are_those_of_redis() {
        let names = ["", "foo", "{foo}:1", "a{foo}b{bar}", "{}foo", "{foo"];
        assert_eq!(names.map(slot), [0, 12182, 12182, 12182, 9500, 13308]);
        assert_eq!(Key::several(["{foo}:1", "{foo}:2"]).unwrap().slot(), Some(12182));
        assert_eq!(Key::several(["foo", "bar"]).unwrap().slot(), None);
    }

    #[test]
    fn every_slot_has_a_name() {
        for wanted in 0..SLOTS {
            assert_eq!(slot(&name_in_slot("name", wanted)), wanted);
        }
    }
}
