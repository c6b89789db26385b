//! The data that requests read and write, once their transactions are taken into account.
//!
//! A statement in a transaction does not act when it is sent. It may read from a snapshot that an earlier statement
//! took, and others see its writes only at the commit. So the earlier statement is taken to read its data too, and the
//! commit to repeat its writes.

use std::collections::BTreeMap;

use crate::log::{Access, Call, Entry, Micros, REDIS};

/// A request in a log. Its *position* is its index among all requests.
#[derive(Clone)]
pub(crate) struct SentRequest {
    /// The index of its entry in the log.
    pub(crate) entry: usize,
    pub(crate) at: Micros,
    /// A commit has the writes of its transaction. A statement that may take the snapshot reads all that the
    /// transaction uses.
    pub(crate) call: Call,
    /// The position of the later request that ends its transaction.
    pub(crate) committed_by: Option<usize>,
    /// Whether the request is known to leave a transaction open whose end was seen. It then has no effect before the
    /// commit, which cannot overtake it.
    pub(crate) is_in_explicit_transaction: bool,
}

/// The requests among these entries, each with the data that it may really touch: the start of an SQL transaction also
/// reads what later statements use, and its commit writes what they wrote. A transaction that never ends counts
/// only if it is known to be open.
pub(crate) fn sent_requests(entries: &[Entry]) -> Vec<SentRequest> {
    let mut all: Vec<SentRequest> = Vec::new();
    let mut transactions: BTreeMap<(usize, u32), Transaction> = BTreeMap::new();
    for (entry, Entry { at, copy, event }) in entries.iter().enumerate() {
        let Some(call) = event.call() else { continue };
        let position = all.len();
        all.push(SentRequest {
            entry,
            at: *at,
            call: call.clone(),
            committed_by: None,
            is_in_explicit_transaction: false,
        });
        if call.server != REDIS {
            transactions.entry((*copy, call.connection)).or_default().add(&mut all, position);
        }
    }
    for unfinished in transactions.values().filter(|it| it.is_open()) {
        unfinished.apply(&mut all, false);
    }
    all
}

/// The requests of one connection whose writes may not have been committed: the position of each, and whether a
/// transaction is known to be open after it. The server's reply tells that, or else a `BEGIN`. MySQL needs none, so a
/// statement without either may have committed itself, or be committed later.
#[derive(Default)]
struct Transaction(Vec<(usize, bool)>);

impl Transaction {
    fn is_open(&self) -> bool {
        self.0.last().is_some_and(|(_, is_open)| *is_open)
    }

    /// Follows the connection's next request.
    fn add(&mut self, all: &mut [SentRequest], position: usize) {
        let call = &all[position].call;
        let Access { opens_transaction: opens, ends_transaction: ends, .. } = call.access;
        let by_text = if opens || ends { Some(opens) } else { self.is_open().then_some(true) };
        let is_open = call.leaves_transaction_open.or(by_text);
        // A `BEGIN` within a transaction commits in MySQL, and does nothing in PostgreSQL. Both reply alike.
        let may_commit = is_open == Some(false) || ends || opens && !self.0.is_empty();
        let begins_anew = opens && (ends || !self.is_open());
        self.0.push((position, is_open == Some(true)));
        if may_commit {
            self.apply(all, true);
        }
        if is_open == Some(false) {
            self.0.clear();
        } else if begins_anew {
            self.0 = vec![(position, true)];
        }
    }

    /// Adds the effects of the transaction to the requests at which they happen. In `BEGIN; SELECT a; SELECT b; UPDATE c;
    /// COMMIT`, the first `SELECT` may take a snapshot, so it also reads `b` and `c`. Others see the update only at the
    /// `COMMIT`, so that writes `c`.
    fn apply(&self, all: &mut [SentRequest], has_commit: bool) {
        let Some((&(last, _), earlier)) = self.0.split_last() else { return };
        let mut whole = Access::nothing();
        self.0.iter().for_each(|(position, _)| whole.join(&all[*position].call.access));
        add_snapshot_reads(
            all,
            &Vec::from_iter(earlier.iter().map(|(position, _)| *position)),
            &whole,
        );
        if has_commit {
            for &(position, is_open) in earlier {
                all[position].committed_by = Some(last);
                all[position].is_in_explicit_transaction = is_open;
            }
            whole.subjects.retain(|_, is_write| *is_write);
            let commit = &mut all[last].call.access;
            commit.is_known = whole.is_known;
            commit.subjects.append(&mut whole.subjects);
        }
    }
}

/// Lets each of the `statements` that may take the snapshot of a transaction read all that the `whole` transaction
/// uses. We do not know which statement takes it, except that it is not a bare `BEGIN`, and at the latest the first
/// that only reads tables. A further `BEGIN` may start anew.
fn add_snapshot_reads(all: &mut [SentRequest], statements: &[usize], whole: &Access) {
    let mut has_snapshot = false;
    for &position in statements {
        let access = &mut all[position].call.access;
        has_snapshot &= !access.opens_transaction && !access.ends_transaction;
        let is_bare_begin = access.opens_transaction && access.is_nothing();
        if !is_bare_begin && !has_snapshot {
            has_snapshot = !access.subjects.is_empty() && !access.may_write();
            whole.subjects.keys().for_each(|subject| access.add(subject, false));
        }
    }
}

/// What some requests read and write: first at Redis, then at the servers of `--via`. Several of those may have the
/// same data, as a database and its replica do, so they count as one.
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

    /// Whether `call` may write what these requests use, or uses what they may write.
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

    /// The requests for a list of statements, each of which is `begin`, `commit` or a table. A table with `!` is
    /// written. After `+` the server has said that a transaction is open, and after `-` that none is.
    fn sent(statements: &str) -> Vec<super::SentRequest> {
        let log = Log::of(statements.split(", ").map(|word| {
            let leaves_transaction_open = word.contains(['+', '-']).then(|| word.contains('+'));
            let access = match word.trim_end_matches(['+', '-']) {
                "begin" => Access { opens_transaction: true, ..Access::nothing() },
                "commit" => Access { ends_transaction: true, ..Access::nothing() },
                table => Access::to(table.trim_end_matches('!'), table.ends_with('!')),
            };
            (0, Event::Call(Box::new(Call { access, leaves_transaction_open, ..Call::default() })))
        }));
        super::sent_requests(&log.entries)
    }

    /// The tables that each statement uses once its transaction is taken into account, in the notation of `sent`.
    fn accesses(statements: &str) -> String {
        let words = sent(statements).into_iter().map(|sent| {
            let subjects = sent.call.access.subjects.into_iter();
            String::from_iter(subjects.map(|(it, is_write)| it + ["", "!"][usize::from(is_write)]))
        });
        Vec::from_iter(words).join(", ")
    }

    #[test]
    fn the_first_read_takes_the_snapshot_and_the_commit_writes() {
        assert_eq!(accesses("x, begin, a, b, c!, commit, y"), "x, , abc, b, c!, c!, y");
        assert_eq!(accesses("c!, a, b, commit, x, y"), "abc!, abc, b, c!, x, y");
        assert_eq!(accesses("begin, a, b"), ", ab, b");
    }

    #[test]
    fn the_replies_say_where_a_transaction_ends() {
        assert_eq!(accesses("begin+, a!+, begin+, commit-"), ", a!, a!, a!");
        assert_eq!(accesses("a!-, b!+, c!-, commit-"), "a!, b!c, b!c!, ");
        assert_eq!(accesses("a+, b+"), "ab, b");
    }

    #[test]
    fn a_commit_without_a_begin_may_follow_a_write_that_has_committed_itself() {
        let explicit =
            |text| Vec::from_iter(sent(text).iter().map(|it| it.is_in_explicit_transaction));
        assert_eq!(explicit("a!, commit, begin, a!, commit"), [false, false, true, true, false]);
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
