//! What requests do to the data once their transactions are taken into account, and what a whole copy does.

use std::collections::BTreeMap;

use crate::log::{Access, Call, Entry, Micros, REDIS};

/// A request in a log.
#[derive(Clone)]
pub(crate) struct Sent {
    /// The index of its entry.
    pub(crate) entry: usize,
    pub(crate) at: Micros,
    /// A commit has the writes of its transaction. The statements that may take its snapshot have all its reads.
    pub(crate) call: Call,
    /// The place of the later request that ends its transaction.
    pub(crate) committed_by: Option<usize>,
}

/// The requests among these entries.
pub(crate) fn sent(entries: &[Entry]) -> Vec<Sent> {
    let mut all: Vec<Sent> = Vec::new();
    // For each connection: the places since its last BEGIN or COMMIT. MySQL needs no BEGIN.
    let mut open: BTreeMap<(usize, u32), Vec<usize>> = BTreeMap::new();
    for (entry, Entry { at, copy, event }) in entries.iter().enumerate() {
        let Some(call) = event.call() else { continue };
        let place = all.len();
        all.push(Sent { entry, at: *at, call: call.clone(), committed_by: None });
        if call.server == REDIS {
            continue;
        }
        let places = open.entry((*copy, call.connection)).or_default();
        if call.access.ends_transaction {
            places.push(place);
            widen(&mut all, places);
        }
        if call.access.ends_transaction || call.access.opens_transaction {
            places.clear();
        }
        if call.access.opens_transaction || !call.access.ends_transaction {
            places.push(place);
        }
    }
    for places in open.values() {
        if places.first().is_some_and(|first| all[*first].call.access.opens_transaction) {
            widen(&mut all, places);
        }
    }
    all
}

/// `places` are those of one transaction.
fn widen(all: &mut [Sent], places: &[usize]) {
    let Some((&last, earlier)) = places.split_last() else { return };
    let mut whole = Access::nothing();
    places.iter().for_each(|place| whole.join(&all[*place].call.access));
    let is_ended = all[last].call.access.ends_transaction;
    let mut may_take_snapshot = true;
    for &place in earlier {
        all[place].committed_by = is_ended.then_some(last);
        let access = &mut all[place].call.access;
        if may_take_snapshot && !(access.opens_transaction && access.is_nothing()) {
            may_take_snapshot = access.subjects.is_empty() || access.may_write();
            whole.subjects.keys().for_each(|subject| access.add(subject, false));
        }
    }
    if is_ended {
        whole.subjects.retain(|_, is_write| *is_write);
        let commit = &mut all[last].call.access;
        commit.is_known = whole.is_known;
        commit.subjects.append(&mut whole.subjects);
    }
}

/// What some requests do at each server.
#[derive(Clone, Default)]
pub(crate) struct Footprint(BTreeMap<String, Access>);

impl Footprint {
    pub(crate) fn add(&mut self, call: &Call) {
        self.0.entry(call.server.clone()).or_insert_with(Access::nothing).join(&call.access);
    }

    pub(crate) fn join(&mut self, other: &Footprint) {
        for (server, access) in &other.0 {
            self.0.entry(server.clone()).or_insert_with(Access::nothing).join(access);
        }
    }

    pub(crate) fn conflicts_with(&self, call: &Call) -> bool {
        self.0.get(&call.server).is_some_and(|access| access.conflicts_with(&call.access))
    }
}

impl<'a> FromIterator<&'a Call> for Footprint {
    fn from_iter<T: IntoIterator<Item = &'a Call>>(calls: T) -> Footprint {
        let mut footprint = Footprint::default();
        calls.into_iter().for_each(|call| footprint.add(call));
        footprint
    }
}

#[cfg(test)]
mod tests {
    use crate::log::{Access, Call, Event, Log};

    /// A table with `!` is written.
    fn widened(statements: &str) -> String {
        let log = Log::of(statements.split(", ").map(|word| {
            let access = match word {
                "begin" => Access { opens_transaction: true, ..Access::nothing() },
                "commit" => Access { ends_transaction: true, ..Access::nothing() },
                table => Access::to(table.trim_end_matches('!'), table.ends_with('!')),
            };
            (0, Event::Call(Box::new(Call { access, ..Call::default() })))
        }));
        let words = super::sent(&log.entries).into_iter().map(|sent| {
            let subjects = sent.call.access.subjects.into_iter();
            String::from_iter(subjects.map(|(it, is_write)| it + ["", "!"][usize::from(is_write)]))
        });
        Vec::from_iter(words).join(", ")
    }

    #[test]
    fn the_first_read_takes_the_snapshot_and_the_commit_writes() {
        assert_eq!(widened("x, begin, a, b, c!, commit, y"), "x, , abc, b, c!, c!, y");
        assert_eq!(widened("c!, a, b, commit, x, y"), "abc!, abc, b, c!, x, y");
        assert_eq!(widened("begin, a, b"), ", ab, b");
    }
}
