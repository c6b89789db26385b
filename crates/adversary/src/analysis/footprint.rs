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
    /// Whether that was seen to begin too. It then has no effect before the commit, which cannot overtake it.
    pub(crate) is_pinned: bool,
}

/// The requests among these entries.
pub(crate) fn sent(entries: &[Entry]) -> Vec<Sent> {
    let mut all: Vec<Sent> = Vec::new();
    // For each connection: the places since its last BEGIN or COMMIT. MySQL needs no BEGIN.
    let mut open: BTreeMap<(usize, u32), Vec<usize>> = BTreeMap::new();
    for (entry, Entry { at, copy, event }) in entries.iter().enumerate() {
        let Some(call) = event.call() else { continue };
        let place = all.len();
        all.push(Sent { entry, at: *at, call: call.clone(), committed_by: None, is_pinned: false });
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
    let has_begun = all[places[0]].call.access.opens_transaction;
    let mut may_take_snapshot = true;
    for &place in earlier {
        all[place].committed_by = is_ended.then_some(last);
        all[place].is_pinned = has_begun && is_ended;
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

/// What some requests do at Redis, and at the servers of `--via`. Several of those may have the same data, as a
/// database and its replica do, so they count as one.
#[derive(Clone)]
pub(crate) struct Footprint([Access; 2]);

impl Default for Footprint {
    fn default() -> Footprint {
        Footprint([Access::nothing(), Access::nothing()])
    }
}

impl Footprint {
    pub(crate) fn add(&mut self, call: &Call) {
        self.0[usize::from(call.server != REDIS)].join(&call.access);
    }

    pub(crate) fn join(&mut self, other: &Footprint) {
        self.0.iter_mut().zip(&other.0).for_each(|(own, other)| own.join(other));
    }

    pub(crate) fn conflicts_with(&self, call: &Call) -> bool {
        self.0[usize::from(call.server != REDIS)].conflicts_with(&call.access)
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
    fn sent(statements: &str) -> Vec<super::Sent> {
        let log = Log::of(statements.split(", ").map(|word| {
            let access = match word {
                "begin" => Access { opens_transaction: true, ..Access::nothing() },
                "commit" => Access { ends_transaction: true, ..Access::nothing() },
                table => Access::to(table.trim_end_matches('!'), table.ends_with('!')),
            };
            (0, Event::Call(Box::new(Call { access, ..Call::default() })))
        }));
        super::sent(&log.entries)
    }

    fn widened(statements: &str) -> String {
        let words = sent(statements).into_iter().map(|sent| {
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

    #[test]
    fn a_commit_without_a_begin_may_follow_a_write_that_has_committed_itself() {
        let pinned = |text| Vec::from_iter(sent(text).iter().map(|sent| sent.is_pinned));
        assert_eq!(pinned("a!, commit, begin, a!, commit"), [false, false, true, true, false]);
    }

    #[test]
    fn two_variables_may_name_one_database() {
        let call = |server: &str, is_write| Call {
            server: server.to_owned(),
            access: Access::to("a", is_write),
            ..Call::default()
        };
        let written = super::Footprint::from_iter([&call("PRIMARY", true)]);
        assert!(written.conflicts_with(&call("REPLICA", false)));
        assert!(!written.conflicts_with(&call("Redis", false)));
    }
}
