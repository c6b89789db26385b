//! The latest keys in which data was stored. One of them may yet be used as a lock.

use crate::Map;
use crate::report::Mark;

/// At least so many are remembered.
const MAX_KEYS: usize = 4_096;

/// When and until when, by the fingerprint of database and name.
#[derive(Clone, Debug, Default)]
pub(super) struct DataKeys {
    newer: Map<u64, (Mark, i64)>,
    older: Map<u64, (Mark, i64)>,
}

impl DataKeys {
    pub(super) fn insert(&mut self, key: u64, mark: Mark, until: i64) {
        if self.newer.len() == MAX_KEYS {
            std::mem::swap(&mut self.newer, &mut self.older);
            self.newer.clear();
        }
        self.newer.insert(key, (mark, until));
    }

    pub(super) fn take(&mut self, key: u64) -> Option<(Mark, i64)> {
        let older = self.older.remove(&key);
        self.newer.remove(&key).or(older)
    }
}
