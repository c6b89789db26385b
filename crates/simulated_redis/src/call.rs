//! What a command on data runs with, and how it reads and changes hashes, lists and sets.

use super::hashes::Hash;
use super::keyspace::Value;
use super::lists::List;
use super::reply::{Reply, Shape, Text};
use super::sets::Set;
use super::sorted_sets::SortedSet;
use super::{Server, errors};

/// One call of a command that needs nothing of its connection but the database.
pub(super) struct Call<'a> {
    pub(super) server: &'a mut Server,
    pub(super) database: u8,
    /// The shape of the reply. The command sets it, since it can depend on options.
    pub(super) shape: Shape,
}

pub(super) type Outcome = Result<Reply, Text>;

/// A type of value whose key exists only while it has elements.
pub(super) trait Collection: Default + 'static {
    const EMPTY: &'static Self;

    fn of(value: &Value) -> Option<&Self>;
    fn of_mut(value: &mut Value) -> Option<&mut Self>;
    fn into_value(self) -> Value;
    fn size(&self) -> usize;
}

macro_rules! collections {
    ($($name:ident),*) => {$(
        impl Collection for $name {
            const EMPTY: &'static $name = &$name::new();

            fn of(value: &Value) -> Option<&$name> {
                if let Value::$name(collection) = value { Some(collection) } else { None }
            }

            fn of_mut(value: &mut Value) -> Option<&mut $name> {
                if let Value::$name(collection) = value { Some(collection) } else { None }
            }

            fn into_value(self) -> Value {
                Value::$name(self)
            }

            fn size(&self) -> usize {
                self.len()
            }
        }
    )*};
}
collections!(Hash, List, Set, SortedSet);

impl<'a> Call<'a> {
    pub(super) fn new(server: &'a mut Server, database: u8) -> Call<'a> {
        Call { server, database, shape: Shape::Plain }
    }

    pub(super) fn get(&self, key: &[u8]) -> Option<&Value> {
        self.server.keys.get(self.database, key)
    }

    /// The collection at a key, which is empty if there is no such key.
    pub(super) fn read<T: Collection>(&self, key: &[u8]) -> Result<&T, Text> {
        self.get(key).map_or(Ok(T::EMPTY), |value| T::of(value).ok_or(errors::WRONG_TYPE))
    }

    /// Changes a collection, whose key is created if necessary and deleted with the last element.
    /// `change` returns its result and whether `WATCH` and tracking are to see a change.
    pub(super) fn update<T: Collection, R>(
        &mut self,
        key: &[u8],
        change: impl FnOnce(&mut T) -> (R, bool),
    ) -> Result<R, Text> {
        let keys = &mut self.server.keys;
        let Some(value) = keys.get_mut(self.database, key) else {
            let mut collection = T::default();
            let (result, _) = change(&mut collection);
            self.store(key, collection);
            return Ok(result);
        };
        let collection = T::of_mut(value).ok_or(errors::WRONG_TYPE)?;
        let (result, is_changed) = change(collection);
        if collection.size() == 0 {
            keys.remove(self.database, key);
        } else if is_changed {
            keys.touch(self.database, key);
        }
        Ok(result)
    }

    /// Like [`update`](Self::update), for a change that only adds or only removes elements. The
    /// reply is their number.
    pub(super) fn resize<T: Collection>(
        &mut self,
        key: &[u8],
        change: impl FnOnce(&mut T),
    ) -> Outcome {
        self.update(key, |collection: &mut T| {
            let before = collection.size();
            change(collection);
            let count = before.abs_diff(collection.size());
            (Reply::count(count), count > 0)
        })
    }

    /// Replaces a key of any type, and its expiry. The reply is the size of the collection.
    pub(super) fn store<T: Collection>(&mut self, key: &[u8], collection: T) -> Reply {
        let size = collection.size();
        if size == 0 {
            self.server.keys.remove(self.database, key);
        } else {
            self.server.keys.set(self.database, key, collection.into_value(), None);
        }
        Reply::count(size)
    }
}
