//! Tokens that are stored without `NX`. Such a value looks like data until its client presents it, and by then the
//! token of a second client may have replaced it.

use super::slot::KeyView;
use super::state::{HolderCommand, LeaseId};
use crate::classify::{MAX_TOKEN, MIN_UNIQUE_TOKEN};
use crate::names::Token;
use crate::report::Mark;

const MAX_STORES: usize = 16;

/// A value that a `SET` without `NX` has stored.
#[derive(Clone, Debug)]
pub(crate) struct PlainStore {
    pub(crate) value: Token,
    pub(crate) mark: Mark,
    pub(crate) expires: i64,
}

/// A client has presented its token in vain, because the `next` store had come since.
#[derive(Clone, Debug)]
pub(crate) struct Replaced {
    /// The store of the token, unless the log shows its lease in another way.
    pub(crate) own: Option<PlainStore>,
    pub(crate) next: PlainStore,
    pub(crate) command: HolderCommand,
    /// Whether a client had presented the next value by then, which shows that value to be a token too.
    pub(crate) is_next_presented: bool,
}

impl KeyView<'_> {
    /// Remembers the value that the current command has stored, if the key may be a lock and the value a token.
    pub(super) fn remember_store(&mut self, value: &[u8], expires: i64) {
        if !(MIN_UNIQUE_TOKEN..=MAX_TOKEN).contains(&value.len()) || !self.records_plain_writes() {
            return;
        }
        let store = PlainStore { value: Token::from(value), mark: self.mark, expires };
        let stores = &mut self.slot().plain_stores;
        if stores.len() == MAX_STORES {
            stores.remove(0);
        }
        stores.push(store);
    }

    /// For a failed command of the lease `id`: notes the plain `SET` that has replaced its token, if any has.
    pub(super) fn note_replaced_store(&mut self, id: LeaseId, command: HolderCommand) {
        let stores = &self.key.slots[self.slot].plain_stores;
        let lease = &self.leases.all[id];
        let Some(copy) = lease.at(self.mark.node).filter(|_| !stores.is_empty()) else { return };
        let (own, next) = if copy.was_stored {
            let removal = copy.problems().loss.as_ref().map(|loss| loss.mark);
            (None, stores.iter().find(|store| Some(store.mark) == removal))
        } else {
            let Some(index) = stores.iter().rposition(|store| store.value == lease.token) else {
                return;
            };
            (stores.get(index), stores.get(index + 1))
        };
        let Some(next) = next else { return };
        let is_next_presented = self.leases.latest(self.id, next.value.reveal()).is_some();
        let replaced =
            Replaced { own: own.cloned(), next: next.clone(), command, is_next_presented };
        self.copy(id).problems_mut().replaced.get_or_insert(Box::new(replaced));
    }
}
