//! Keys that an undisturbed run reads and later writes. Another copy may come between the two.

use std::collections::BTreeSet;

use crate::analysis::ledger::Lease;
use crate::guesses::template::mask;
use crate::guesses::words::names_lock;
use crate::log::{Events, Hint, Key, Log, Operation, Request};

/// The patterns of all such keys.
pub(super) fn read_then_written(logs: &[Log]) -> BTreeSet<String> {
    let mut patterns = BTreeSet::new();
    for log in logs {
        let mut read = BTreeSet::new();
        for (_, Request { key, is_write, .. }) in log.requests() {
            if !is_write {
                read.insert(key);
            } else if read.remove(key) {
                patterns.insert(mask(key, '*'));
            }
        }
    }
    patterns
}

/// See [`Profile::checked_then_set`](crate::Profile::checked_then_set).
pub(super) fn checked_then_set(log: &Log) -> Option<&Key> {
    let (mut read, mut created) = (BTreeSet::new(), BTreeSet::new());
    log.requests().find_map(|(_, request @ Request { key, .. })| {
        if !request.is_write {
            read.insert(key);
        } else if read.remove(key)
            && Operation::of(&request.signature, true, request.is_conditional)
                == Some(Operation::Overwrite)
        {
            created.insert(key);
        }
        let is_lock = request.hint == Hint::Deletes || names_lock(key);
        created.get(key).copied().filter(|_| is_lock)
    })
}

/// Whether a key is read before a lease and overwritten during it, unless a `GET` has come first. Fields of hashes
/// are not known here, so a run of two copies has the last word.
pub(super) fn has_early_read(log: &Log, lease: &Lease) -> bool {
    let requests =
        |from, until| log.between(from, until).iter().filter_map(|entry| entry.event.request());
    let overwrites = |request: &Request| {
        let mut commands = request.signature.trim_start_matches("EXEC ").split(", ");
        commands.any(|signature| {
            Operation::of(signature, true, request.is_conditional) == Some(Operation::Overwrite)
        })
    };
    let reads =
        requests(0, lease.from).filter(|request| !request.is_write && request.key != lease.key);
    let mut stale: BTreeSet<&Key> = reads.map(|request| &request.key).collect();
    requests(lease.from, lease.until).any(|request| {
        if request.signature == "GET" {
            stale.remove(&request.key);
        }
        stale.contains(&request.key) && overwrites(request)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::Event;

    #[test]
    fn a_key_that_is_checked_and_set_is_a_lock_if_it_is_deleted_again() {
        let is_found = |signatures: &[&str]| {
            let requests = signatures.iter().map(|&signature| Request {
                key: "report".to_owned(),
                signature: signature.to_owned(),
                is_write: signature != "EXISTS",
                hint: if signature == "DEL" { Hint::Deletes } else { Hint::None },
                ..Request::default()
            });
            checked_then_set(&Log::of(requests.map(|it| (0, Event::Request(Box::new(it))))))
                .is_some()
        };
        assert!(is_found(&["EXISTS", "SET", "DEL"]));
        assert!(!is_found(&["EXISTS", "SET"]) && !is_found(&["SET", "DEL"]));
    }
}
