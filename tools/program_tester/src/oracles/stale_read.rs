//! What was read from Redis before the lock is read again before it is overwritten under the lock.
//!
//! - **Violated** if a copy has read a key before the lock, another has changed it, and the first then
//!   overwrites it under the lock without another look. In a hash, all three must concern one field.
//! - **Held** if it does not. That needs no run if the undisturbed ones have no such read and write.
//! - **Unknown** if copies cannot meet, if the lock's leases are unknown, or if the held copy never writes.

use std::collections::{BTreeMap, BTreeSet};

use super::requirements::{Aim, ONLY_COPIES, Program, checkable};
use super::{Basis, Oracle, Violation};
use crate::Hazard;
use crate::analysis::Run;
use crate::analysis::interleaving::Interleaving;
use crate::log::quoting::shortened;
use crate::log::{Key, KeyUse, Operation};
use crate::profile::Exclusion;
use crate::results::Outcome;

pub(super) struct StaleRead;

impl Oracle for StaleRead {
    fn hazards(&self) -> &[Hazard] {
        &[Hazard::ReadBeforeLock]
    }

    /// Whether a run is needed. It is not if the undisturbed runs never overwrite, under the lock, a key that they read
    /// before it. It is impossible if the lock's leases are unknown, or if two copies cannot meet.
    fn requires(&self, _: Hazard, Program { lock, .. }: Program<'_>) -> Aim {
        match lock.exclusion {
            _ if lock.is_opaque => Err(Outcome::out_of_reach(ONLY_COPIES)),
            _ if !lock.has_early_read => Err(Outcome::clean()),
            Exclusion::Apart(reason) => Err(Outcome::without_copies(reason)),
            Exclusion::Untried | Exclusion::Excluded | Exclusion::OwnKeys => checkable(),
        }
    }

    /// Reports a lost update in Redis: a copy overwrites, under its lease, a value that it read before that lease and
    /// that another copy has changed since. An update such as `INCR` is no overwrite, and loses nothing.
    ///
    /// Holding the first copy's attempt brings that about, and so does a denial in lockstep. The hold may use up a
    /// job's deadline, but a denial does not.
    fn race(&self, interleaving: &Interleaving<'_>) -> Option<Violation> {
        (0..interleaving.run.copies.len()).find_map(|copy| lost_update(interleaving, copy))
    }

    /// A held copy that neither writes nor reads again has not shown what it would have written.
    fn unknown(&self, _: Hazard, run: &Run<'_>) -> Option<Outcome> {
        let interleaving = Interleaving::of(run)?;
        let lease = run.first().leases(run.play.lock).next();
        let has_reached_data = lease.is_some_and(|lease| {
            let own = interleaving.key_uses().filter(|(index, used)| {
                interleaving.copy_of(*index) == Some(0) && used.key != lease.key
            });
            let (early, late): (Vec<_>, Vec<_>) =
                own.partition(|(index, _)| interleaving.time(*index) < lease.from);
            let early = BTreeSet::from_iter(early.iter().map(|(_, used)| &used.key));
            late.iter().any(|(_, used)| early.contains(&used.key))
        });
        (!has_reached_data).then(|| {
            Outcome::doubt(
                "the copy that was held before the lock ended without its write",
                "use a longer TTL in the test, or let the job write whether or not it was second",
            )
        })
    }
}

fn lost_update(interleaving: &Interleaving<'_>, copy: usize) -> Option<Violation> {
    let lease = interleaving.run.copies[copy].leases(interleaving.run.play.lock).next()?;
    let mut by_key: BTreeMap<&Key, Vec<Use<'_>>> = BTreeMap::new();
    for (index, used) in interleaving.key_uses().filter(|(_, used)| used.key != lease.key) {
        let earlier = by_key.entry(&used.key).or_default();
        let at = interleaving.time(index);
        let mut fields = used.fields.iter().map(Some).chain(used.fields.is_empty().then_some(None));
        let is_own = interleaving.copy_of(index) == Some(copy);
        let is_locked_overwrite =
            is_own && used.operation == Operation::Overwrite && lease.covers(at);
        if is_locked_overwrite && fields.any(|field| is_stale(earlier, field)) {
            let text = format!(
                "copy {0} read {1} before the lock, another copy changed it, and copy {0} overwrote it",
                copy + 1,
                shortened(&used.key)
            );
            let violation = Violation::new(Hazard::ReadBeforeLock, at, &lease.key, text);
            return Some(violation.on(Basis::Requests));
        }
        earlier.push(Use { used, is_own, is_before_lease: at < lease.from });
    }
    None
}

/// A use of a key by the copy in question, if `is_own`, or else by another.
struct Use<'a> {
    used: &'a KeyUse,
    is_own: bool,
    is_before_lease: bool,
}

/// Whether a copy's knowledge of a value is out of date after these `uses` of its key: its own last use was a read
/// before its lease, and another copy has written the value since. The value is one `field` of a hash, or with `None`
/// the whole key. A use without fields concerns them all.
fn is_stale(uses: &[Use<'_>], field: Option<&u64>) -> bool {
    let concerns_field = |it: &&Use<'_>| {
        it.used.fields.is_empty() || field.is_none_or(|field| it.used.fields.contains(field))
    };
    let is_read = |it: &Use<'_>| it.used.operation == Operation::Read;
    let mut latest_first = uses.iter().rev().filter(concerns_field);
    let has_changed = latest_first.clone().take_while(|it| !it.is_own).any(|it| !is_read(it));
    let last_own = latest_first.find(|it| it.is_own);
    has_changed && last_own.is_some_and(|own| own.is_before_lease && is_read(own))
}

#[cfg(test)]
mod tests {
    use crate::Hazard;
    use crate::oracles::test_case::Case;

    #[test]
    fn the_read_the_change_and_the_overwrite_must_concern_one_value() {
        let case = Case::with_hold(Hazard::ReadBeforeLock);
        let run = |read, other, locked| {
            format!(
                "0 read {read}, 1 hold, 2 b {other}, 3 unhold, 4 acquire, 5 {locked}, 8 release, 9 verify 0"
            )
        };
        case.violated(&run("n", "write n", "write n"), "copy 1 read n before the lock");
        case.violated(&run("h", "update h.1", "read h.2, 6 write h.1"), "");
        case.held(&run("n", "write n", "read n, 6 write n"));
        case.held(&run("n", "write n", "update n"));
        case.held(&run("n", "write n", "read n"));
        case.unknown(&run("n", "write n", "read other"), "ended without its write");
        case.held(&run("n", "read n", "write n"));
        case.held(&run("h", "write h.2", "write h.1"));
        case.held(&run("h.2", "write h.1", "write h.1"));
        case.unknown("0 read n, 1 b write n, 2 verify 0", "not reached");
    }
}
