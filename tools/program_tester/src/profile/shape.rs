//! Whether a lock is a plain one: a single key with a token and a TTL, which one worker takes and releases.

use super::{Apart, Exclusion, Lock, Profile};
use crate::log::Micros;

/// The first way in which a lock differs from a plain one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shape<'a> {
    Plain,
    /// No key shows who holds the lock, as with a counter, a list or a sorted set.
    Opaque,
    /// The server lets two copies hold it.
    Shared,
    Reentered,
    /// Several of its keys are held at once.
    SeveralKeys,
    KeyPerInstance,
    /// The key's value is a deadline, or is replaced with the result of the work.
    ValueIsData,
    WithoutTtl,
    NeverReleased,
    /// Several workers of one copy compete for it.
    Contended,
    /// The request that acquires the lock also names this key.
    FurtherKey(&'a str),
}

impl Lock {
    /// What the undisturbed runs and a pair of copies have shown the lock to be.
    pub fn shape(&self) -> Shape<'_> {
        // A key that is neither renewed nor released marks work as done. A leader renews its key.
        let is_marker = !self.is_ever_released() && self.interval.is_none();
        let shapes = [
            (self.is_opaque, Shape::Opaque),
            (self.exclusion == Exclusion::Apart(Apart::SharedLock), Shape::Shared),
            (self.is_reentered, Shape::Reentered),
            (self.leases().any(|lease| lease.is_nested && lease.is_released), Shape::SeveralKeys),
            (self.exclusion == Exclusion::OwnKeys, Shape::KeyPerInstance),
            (self.has_deadline || self.stores_result(), Shape::ValueIsData),
            (self.ttl.is_none(), Shape::WithoutTtl),
            (is_marker, Shape::NeverReleased),
            (self.contenders > 1, Shape::Contended),
        ];
        let first = shapes.into_iter().find_map(|(applies, shape)| applies.then_some(shape));
        first.or(self.further_key.as_deref().map(Shape::FurtherKey)).unwrap_or(Shape::Plain)
    }

    /// Whether an undisturbed run has sent a release, even if only at its shutdown.
    pub fn is_ever_released(&self) -> bool {
        self.usages.values().any(|usage| usage.releases)
    }

    /// Whether the program keeps the lock for as long as it runs, as a leader does.
    pub fn is_kept_until_exit(&self) -> bool {
        !self.is_ever_released() || self.leases().all(|lease| lease.is_cut_off)
    }

    /// Whether the key gets its first TTL, or its token, from another request than the one that stores it.
    pub fn is_acquired_in_two_steps(&self) -> bool {
        self.usages.values().any(|usage| usage.arms)
    }
}

impl Profile {
    /// The usual time between two steps of work, if steps repeat under this lock.
    pub fn pace(&self, lock: &Lock) -> Option<Micros> {
        Some(self.work.pace).filter(|pace| *pace > 0 && self.shows_work_of(lock))
    }

    /// The longest time from a grant to the first step, and the shortest from the last step to the release.
    pub fn around_work(&self, lock: &Lock) -> (Micros, Option<Micros>) {
        let whole = lock.leases().filter(|lease| lease.is_released && lease.steps > 0);
        (
            lock.longest(|lease| lease.first_step),
            whole.map(|lease| lease.length - lease.last_step).min(),
        )
    }
}
