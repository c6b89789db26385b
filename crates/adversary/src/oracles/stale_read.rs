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
use crate::log::{Key, KeyUse, Operation};
use crate::profile::Exclusion;
use crate::schedule::Turns;
use crate::verdict::Outcome;
use crate::work::shortened;

pub(super) struct StaleRead;

impl Oracle for StaleRead {
    fn hazards(&self) -> &[Hazard] {
        &[Hazard::ReadBeforeLock]
    }

    fn requires(&self, _: Hazard, Program { lock, .. }: Program<'_>) -> Aim {
        match &lock.exclusion {
            _ if lock.is_opaque => Err(Outcome::out_of_reach(ONLY_COPIES)),
            _ if !lock.has_early_read => Err(Outcome::clean()),
            Exclusion::Apart(reason) => Err(Outcome::without_copies(reason)),
            Exclusion::Untried | Exclusion::Excluded | Exclusion::OwnKeys => open(),
        }
    }

    fn race(&self, turns: &Interleaving<'_>) -> Option<Violation> {
        let (held, _) = turns.held.filter(|_| turns.schedule.order == Turns::HoldAttempt)?;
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
