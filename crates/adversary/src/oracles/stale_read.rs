//! What was read from Redis before the lock is read again before it is overwritten under the lock.
//!
//! - **Violated** if a copy has read a key, the other has changed it while the first attempt was held, and the first
//!   then overwrites it under the lock without another look. In a hash, all three must concern one field.
//! - **Held** if it does not. That needs no run if the undisturbed ones have no such read and write.
//! - **Unknown** if copies cannot meet, or if the lock's leases are unknown.

use std::collections::BTreeMap;

use super::requirements::{Aim, ONLY_COPIES, Program, open};
use super::{Basis, Oracle, Violation};
use crate::Hazard;
use crate::analysis::interleaving::Interleaving;
use crate::log::{Key, KeyUse, Operation, Until};
use crate::profile::Exclusion;
use crate::verdict::Outcome;
use crate::work::shortened;

pub(super) struct StaleRead;

impl Oracle for StaleRead {
    fn hazards(&self) -> &[Hazard] {
        &[Hazard::ReadBeforeLock]
    }

    fn requires(&self, _: Hazard, Program { lock, .. }: Program<'_>) -> Aim {
        match lock.exclusion {
            _ if lock.is_opaque => Err(Outcome::out_of_reach(ONLY_COPIES)),
            _ if !lock.has_early_read => Err(Outcome::clean()),
            Exclusion::Apart(reason) => Err(Outcome::without_copies(reason)),
            Exclusion::Untried | Exclusion::Excluded | Exclusion::OwnKeys => open(),
        }
    }

    fn race(&self, turns: &Interleaving<'_>) -> Option<Violation> {
        let (held, _) = turns.held.filter(|_| turns.is_held_until(Until::OthersHadLock))?;
        let lease = turns.run.first().leases(turns.run.play.lock).next()?;
        let is_own = |index| turns.actor(index) == Some(0);
        let mut by_key: BTreeMap<&Key, Vec<(usize, &KeyUse)>> = BTreeMap::new();
        for (index, used) in turns.key_uses().filter(|(_, used)| used.key != lease.key) {
            let earlier = by_key.entry(&used.key).or_default();
            let is_stale = |field: Option<&u64>| {
                let concerns = |other: &KeyUse| {
                    other.fields.is_empty()
                        || field.is_none_or(|field| other.fields.contains(field))
                };
                let mut history = earlier.iter().rev().filter(|(_, other)| concerns(other));
                let mut since_own = history.clone().take_while(|(place, _)| !is_own(*place));
                since_own.any(|(_, other)| other.operation != Operation::Read)
                    && history.find(|(place, _)| is_own(*place)).is_some_and(|(place, own)| {
                        *place < held && own.operation == Operation::Read
                    })
            };
            let mut fields =
                used.fields.iter().map(Some).chain(used.fields.is_empty().then_some(None));
            let at = turns.time(index);
            if is_own(index)
                && used.operation == Operation::Overwrite
                && lease.covers(at)
                && fields.any(is_stale)
            {
                let text = format!(
                    "copy 1 read {} before the lock, copy 2 changed it, and copy 1 overwrote it",
                    shortened(&used.key)
                );
                return Some(
                    Violation::new(Hazard::ReadBeforeLock, at, &lease.key, text)
                        .on(Basis::Requests),
                );
            }
            earlier.push((index, used));
        }
        None
    }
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
        case.held(&run("n", "read n", "write n"));
        case.held(&run("h", "write h.2", "write h.1"));
        case.held(&run("h.2", "write h.1", "write h.1"));
        case.unknown("0 read n, 1 b write n, 2 verify 0", "not reached");
    }
}
