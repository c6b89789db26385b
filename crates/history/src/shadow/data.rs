//! The latest keys in which data was stored. One of them may yet be used as a lock.

use super::state::Occupant;
use crate::Map;
use crate::report::{Mark, Meaning};

/// At least so many keys are remembered.
const MAX_KEYS: usize = 4_096;

/// The latest write to a key that is not known as a lock.
#[derive(Clone, Copy, Debug)]
pub(super) struct Data {
    pub(super) mark: Mark,
    pub(super) until: i64,
    /// See [`Occupant::is_free`].
    pub(super) was_free: bool,
}

impl Data {
    /// The data as a value that denies attempts, for when its key turns out to be used as a lock.
    pub(super) fn occupant(self) -> Occupant {
        let occupant = Occupant::new(self.mark, Meaning::DataStored, self.until);
        Occupant { is_free: self.was_free, ..occupant }
    }
}

/// The latest writes, by the fingerprint of database and name.
#[derive(Clone, Debug, Default)]
pub(super) struct DataKeys {
    newer: Map<u64, Data>,
    older: Map<u64, Data>,
}

impl DataKeys {
    /// Remembers a write. To bound the memory cheaply, the older of two generations is dropped whenever the newer is
    /// full.
    pub(super) fn insert(&mut self, key: u64, data: Data) {
        if self.newer.len() == MAX_KEYS {
            std::mem::swap(&mut self.newer, &mut self.older);
            self.newer.clear();
        }
        self.newer.insert(key, data);
    }

    /// Removes and returns the latest write to a key, from whichever generation has it.
    pub(super) fn take(&mut self, key: u64) -> Option<Data> {
        let older = self.older.remove(&key);
        self.newer.remove(&key).or(older)
    }
}
