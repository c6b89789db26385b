//! The keys of all databases, their expiry, and who wants to know about changes.

use std::collections::{BTreeMap, BTreeSet};

use super::changes::{KeyChange, KeyEvent};
use super::errors;
use super::hashes::Hash;
use super::lists::List;
use super::reply::Text;
use super::sets::Set;
use super::sorted_sets::SortedSet;
use super::streams::Stream;

pub(super) const DATABASES: u8 = 16;

/// Only a string or a stream can be empty.
#[derive(Clone, Debug)]
pub(super) enum Value {
    String(Vec<u8>),
    Hash(Hash),
    List(List),
    Set(Set),
    SortedSet(SortedSet),
    Stream(Stream),
}

#[derive(Clone, Debug)]
struct Entry {
    value: Value,
    expiry: Option<Expiry>,
}

/// When a key expires, in milliseconds since 1970, and a number that no other key has.
type Expiry = (i64, u64);

#[derive(Debug)]
pub(super) struct Keyspace {
    databases: Vec<BTreeMap<Vec<u8>, Entry>>,
    expiries: BTreeMap<Expiry, (u8, Vec<u8>)>,
    last_number: u64,
    /// Counts the changes.
    pub(super) offset: u64,
    watched: BTreeMap<(u8, Vec<u8>), Watched>,
    /// Whether to remember changed keys for client tracking.
    pub(super) is_tracked: bool,
    changed: BTreeSet<Vec<u8>>,
    /// The changed keys for [`Server::take_changes`](super::Server::take_changes), once it was called.
    pub(super) observed: Option<BTreeSet<(u8, Vec<u8>)>>,
    /// For [`Server::take_key_events`](super::Server::take_key_events), with times since 1970.
    pub(super) events: Option<Vec<KeyEvent>>,
}

/// A key that a connection watches.
#[derive(Clone, Copy, Debug, Default)]
struct Watched {
    watchers: usize,
    changes: u64,
}

impl Keyspace {
    pub(super) fn new() -> Keyspace {
        Keyspace {
            databases: (0..DATABASES).map(|_| BTreeMap::new()).collect(),
            expiries: BTreeMap::new(),
            last_number: 0,
            offset: 0,
            watched: BTreeMap::new(),
            is_tracked: false,
            changed: BTreeSet::new(),
            observed: None,
            events: None,
        }
    }

    // ---- reading -----------------------------------------------------------------------------

    fn entry(&self, database: u8, key: &[u8]) -> Option<&Entry> {
        self.databases[usize::from(database)].get(key)
    }

    pub(super) fn get(&self, database: u8, key: &[u8]) -> Option<&Value> {
        self.entry(database, key).map(|entry| &entry.value)
    }

    pub(super) fn contains(&self, database: u8, key: &[u8]) -> bool {
        self.entry(database, key).is_some()
    }

    pub(super) fn string(&self, database: u8, key: &[u8]) -> Result<Option<&[u8]>, Text> {
        match self.get(database, key) {
            None => Ok(None),
            Some(Value::String(value)) => Ok(Some(value)),
            Some(_) => Err(errors::WRONG_TYPE),
        }
    }

    /// When a key expires, in milliseconds since 1970. The outer `Option` is `None` without
    /// such a key.
    pub(super) fn expires_ms(&self, database: u8, key: &[u8]) -> Option<Option<i64>> {
        self.entry(database, key).map(|entry| entry.expiry.map(|(at_ms, _)| at_ms))
    }

    /// The keys of a database, in their order, with their values and expiries.
    pub(super) fn iter(
        &self,
        database: u8,
    ) -> impl Iterator<Item = (&[u8], &Value, Option<i64>)> + use<'_> {
        self.databases[usize::from(database)].iter().map(|(key, entry)| {
            (key.as_slice(), &entry.value, entry.expiry.map(|(at_ms, _)| at_ms))
        })
    }

    pub(super) fn len(&self, database: u8) -> usize {
        self.databases[usize::from(database)].len()
    }

    // ---- writing -----------------------------------------------------------------------------

    /// Stores a value in place of any other.
    pub(super) fn set(&mut self, database: u8, key: &[u8], value: Value, expires_ms: Option<i64>) {
        let old = self.entry(database, key);
        let before = old.and_then(|entry| entry.expiry);
        // Some locks renew by storing their token again.
        let is_same = matches!((old.map(|entry| &entry.value), &value),
            (Some(Value::String(old)), Value::String(new)) if old == new);
        if !is_same {
            self.note(database, key, KeyChange::Stored);
        }
        let expiry = self.schedule(database, key, before, expires_ms);
        let entry = Entry { value, expiry };
        let keys = &mut self.databases[usize::from(database)];
        match keys.get_mut(key) {
            Some(stored) => *stored = entry,
            None => {
                keys.insert(key.to_vec(), entry);
            }
        }
        self.touch(database, key);
    }

    /// The value, to be changed in place. Call [`touch`](Self::touch) after a change.
    pub(super) fn get_mut(&mut self, database: u8, key: &[u8]) -> Option<&mut Value> {
        self.databases[usize::from(database)].get_mut(key).map(|entry| &mut entry.value)
    }

    /// Changes when an existing key expires.
    pub(super) fn set_expiry(&mut self, database: u8, key: &[u8], expires_ms: Option<i64>) {
        let Some(before) = self.entry(database, key).map(|entry| entry.expiry) else { return };
        let expiry = self.schedule(database, key, before, expires_ms);
        if let Some(entry) = self.databases[usize::from(database)].get_mut(key) {
            entry.expiry = expiry;
        }
        self.touch(database, key);
    }

    fn schedule(
        &mut self,
        database: u8,
        key: &[u8],
        before: Option<Expiry>,
        expires_ms: Option<i64>,
    ) -> Option<Expiry> {
        let scheduled = before.and_then(|expiry| self.expiries.remove(&expiry));
        if before.map(|(at_ms, _)| at_ms) != expires_ms {
            self.note(database, key, expires_ms.map_or(KeyChange::Persisted, KeyChange::Ttl));
        }
        let expires_ms = expires_ms?;
        self.last_number += 1;
        let expiry = (expires_ms, self.last_number);
        self.expiries.insert(expiry, scheduled.unwrap_or_else(|| (database, key.to_vec())));
        Some(expiry)
    }

    /// Returns whether there was such a key.
    pub(super) fn remove(&mut self, database: u8, key: &[u8]) -> bool {
        let Some(entry) = self.databases[usize::from(database)].remove(key) else { return false };
        if let Some(expiry) = entry.expiry {
            self.expiries.remove(&expiry);
        }
        self.note(database, key, KeyChange::Deleted);
        self.touch(database, key);
        true
    }

    pub(super) fn clear(&mut self, database: u8) {
        if self.len(database) == 0 {
            return;
        }
        self.offset += 1;
        for ((of, key), watched) in &mut self.watched {
            if *of == database && self.databases[usize::from(database)].contains_key(key) {
                watched.changes += 1;
            }
        }
        let cleared = std::mem::take(&mut self.databases[usize::from(database)]);
        if let Some(observed) = &mut self.observed {
            observed.extend(cleared.into_keys().map(|key| (database, key)));
        }
        self.expiries.retain(|_, (of, _)| *of != database);
    }

    // ---- expiry ------------------------------------------------------------------------------

    /// Deletes the keys that expire at `until_ms` or earlier. Returns whether there were any.
    pub(super) fn expire(&mut self, until_ms: i64) -> bool {
        let mut any = false;
        while let Some(first) = self.expiries.first_entry() {
            if first.key().0 > until_ms {
                break;
            }
            let ((at_ms, _), (database, key)) = first.remove_entry();
            self.databases[usize::from(database)].remove(&key);
            self.note(database, &key, KeyChange::Expired(at_ms));
            self.notify(database, &key);
            any = true;
        }
        any
    }

    /// When the next key expires, in milliseconds since 1970.
    pub(super) fn next_expiry_ms(&self) -> Option<i64> {
        self.expiries.first_key_value().map(|((at_ms, _), _)| *at_ms)
    }

    // ---- changes -----------------------------------------------------------------------------

    /// Notes that a key has changed, for transactions and client tracking.
    pub(super) fn touch(&mut self, database: u8, key: &[u8]) {
        self.note(database, key, KeyChange::Written);
        self.notify(database, key);
    }

    /// The part of [`touch`](Self::touch) that also applies to an expiry, which no command has written.
    fn notify(&mut self, database: u8, key: &[u8]) {
        self.offset += 1;
        if !self.watched.is_empty()
            && let Some(watched) = self.watched.get_mut(&(database, key.to_vec()))
        {
            watched.changes += 1;
        }
        if self.is_tracked && !self.changed.contains(key) {
            self.changed.insert(key.to_vec());
        }
        if let Some(observed) = &mut self.observed {
            observed.insert((database, key.to_vec()));
        }
    }

    fn note(&mut self, database: u8, key: &[u8], change: KeyChange) {
        if let Some(events) = &mut self.events {
            events.push(KeyEvent { database, key: key.to_vec(), change });
        }
    }

    /// The keys that changed since this was last called, while they were tracked.
    pub(super) fn take_changed(&mut self) -> BTreeSet<Vec<u8>> {
        std::mem::take(&mut self.changed)
    }

    /// Counts the changes of a key from now on. The result is their number so far.
    pub(super) fn watch(&mut self, database: u8, key: &[u8]) -> u64 {
        let watched = self.watched.entry((database, key.to_vec())).or_default();
        watched.watchers += 1;
        watched.changes
    }

    /// The number of changes of a key that is watched.
    pub(super) fn changes(&self, database: u8, key: &[u8]) -> u64 {
        self.watched.get(&(database, key.to_vec())).map_or(0, |watched| watched.changes)
    }

    /// Ends all watching and tracking.
    pub(super) fn forget_observers(&mut self) {
        self.watched.clear();
        self.is_tracked = false;
        self.changed.clear();
    }

    /// Ends one [`watch`](Self::watch).
    pub(super) fn unwatch(&mut self, database: u8, key: Vec<u8>) {
        let key = (database, key);
        if let Some(watched) = self.watched.get_mut(&key) {
            watched.watchers -= 1;
            if watched.watchers == 0 {
                self.watched.remove(&key);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn string(text: &str) -> Value {
        Value::String(text.into())
    }

    #[test]
    fn only_the_last_expiry_of_a_key_counts() {
        let mut keys = Keyspace::new();
        keys.set(0, b"a", string("1"), Some(10));
        keys.set(0, b"b", string("1"), Some(10));
        keys.set(1, b"a", string("1"), Some(10));
        keys.set_expiry(0, b"a", Some(20));
        keys.set(0, b"b", string("2"), None);
        keys.expire(10);
        assert_eq!((keys.len(0), keys.len(1)), (2, 0));
        assert_eq!(keys.next_expiry_ms(), Some(20));
        keys.expire(20);
        assert_eq!(keys.iter(0).map(|(key, ..)| key).collect::<Vec<_>>(), [b"b"]);
        assert_eq!(keys.next_expiry_ms(), None);
    }

    #[test]
    fn changes_of_watched_keys_are_counted() {
        let mut keys = Keyspace::new();
        let before = keys.watch(0, b"a");
        keys.set(1, b"a", string("1"), None);
        assert_eq!(keys.changes(0, b"a"), before);
        keys.clear(0);
        assert_eq!(keys.changes(0, b"a"), before);
        keys.set(0, b"a", string("1"), None);
        assert_ne!(keys.changes(0, b"a"), before);
        keys.unwatch(0, b"a".to_vec());
        assert!(keys.watched.is_empty());
    }
}
