//! The end of all faults: from then on, a single client must acquire the lock within a time limit.

use crate::calm::Waiter;
use crate::scope::Faults;
use crate::time::WorldTime;
use crate::world::World;

/// Whether all faults have ended, and how long the remaining client has waited since.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Recovery<I> {
    /// The number of the remaining client plus one; 0 while faults are possible.
    pub(crate) survivor: u8,
    /// Whether it has tried to acquire the lock since time last passed. It tries once per unit of
    /// time.
    pub(crate) tried: bool,
    /// How long it has waited for its first lease; the origin after it has had one.
    pub waited: I,
    /// How far that client has come in the [calm phase](crate::calm) of a described lock.
    pub waiter: Waiter,
}

impl<I> Recovery<I> {
    pub(crate) fn relabel(self, survivor: u8) -> Self {
        Recovery { survivor: survivor + 1, ..self }
    }

    /// The remaining client, if all faults have ended.
    pub fn survivor(&self) -> Option<u8> {
        self.survivor.checked_sub(1)
    }
}

impl<I: WorldTime, const N: usize, const C: usize> World<I, N, C> {
    /// Ends all faults, and stops every client except `survivor`, which may try any number of
    /// times.
    pub(crate) fn heal(&mut self, survivor: u8) {
        self.faults = Faults::default();
        self.recovery.survivor = survivor + 1;
        for (c, client) in self.clients.iter_mut().enumerate() {
            client.paused = c != usize::from(survivor);
        }
        self.clients[usize::from(survivor)].starts_left = u8::MAX;
    }

    /// Whether a paused client may resume.
    pub fn may_resume(&self, c: u8) -> bool {
        self.recovery.survivor().is_none_or(|survivor| survivor == c)
    }

    /// Whether this is the remaining client, and it must try again before time passes.
    pub(crate) fn retries_now(&self, c: u8) -> bool {
        self.recovery.survivor() == Some(c) && !self.recovery.tried
    }
}
