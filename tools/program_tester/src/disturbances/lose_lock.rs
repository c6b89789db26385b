//! `--lose-lock`: the key vanishes under its holder, as in a failover.

use std::collections::BTreeSet;

use super::{Behaviour, Disturbance, Obstacle, Words};
use crate::inference::locks::matches_any;
use crate::log::{Key, Operation, calls};
use crate::schedule::Target;
use crate::scheduler::RunState;
use crate::{Profile, Schedule};

pub(super) struct LoseLock;

impl Behaviour for LoseLock {
    fn words(&self) -> Words {
        Words {
            option: "lose-lock",
            event: "a lost key",
            action: "remove the lock's key",
            moment: "HELD",
            remedy: "Let the write itself fail after a lost key: compare a fencing token or a version in the \
                     same statement, or use a unique constraint or an idempotency key.",
        }
    }

    fn targets(
        &self,
        held: &Target,
        has_lease: bool,
        profile: &Profile,
        keys: &[String],
    ) -> Vec<Target> {
        let knows_leases = profile.locks.iter().any(|lock| lock.is_chosen);
        let applies = if knows_leases { has_lease } else { !keys.is_empty() };
        Vec::from_iter(applies.then(|| held.clone()))
    }

    fn strike(&self, copy: usize, schedule: &Schedule, run: &mut RunState) {
        for key in keys_to_lose(&schedule.keys, run) {
            run.remove_key(copy, Disturbance::LoseLock, key);
        }
    }

    fn without_effect(&self, keys: &[String]) -> Obstacle {
        let hint =
            if keys.is_empty() { "name the lock with --key" } else { "check the pattern of --key" };
        ("--lose-lock found no key to remove", hint)
    }
}

/// The known locks among the named keys. If there are none, a named key has a form whose leases are unknown.
fn keys_to_lose(patterns: &[String], run: &RunState) -> BTreeSet<Key> {
    let is_named = matches_any(patterns);
    let leased = run.leases().map(|lease| &lease.key);
    let locks: BTreeSet<Key> =
        leased.filter(|key| patterns.is_empty() || is_named(key)).cloned().collect();
    if !locks.is_empty() {
        return locks;
    }
    let uses = calls(&run.log.entries).flat_map(|call| &call.uses);
    let written = uses.filter(|used| used.operation != Operation::Read);
    written.map(|used| &used.key).filter(|key| is_named(key)).cloned().collect()
}
