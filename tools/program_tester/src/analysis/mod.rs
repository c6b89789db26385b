//! Reads a log with the help of the profile. It finds the facts that several oracles need, and names no hazard.

pub(crate) mod activity;
pub(crate) mod branches;
pub(crate) mod conflicts;
pub(crate) mod contention;
pub(crate) mod denied;
mod essentials;
pub(crate) mod failed_run;
pub(crate) mod footprint;
pub(crate) mod hang;
pub(crate) mod interleaving;
pub(crate) mod ledger;
pub(crate) mod observed;
pub(crate) mod overlap;
mod promises;
pub(crate) mod recovery;
mod side_by_side;
pub(crate) mod timeline;
pub(crate) mod unprotected;

use crate::log::{Event, Events, Key, Log, Micros};
use crate::profile::play::Play;
use crate::profile::{Lock, Profile};
use crate::{Role, Step};
use activity::Activity;
use contention::Contention;
use ledger::Lease;
use overlap::Overlaps;

/// A run and what follows from its log. The run may still go on.
pub struct Run<'a> {
    pub(crate) play: &'a Play,
    pub(crate) profile: &'a Profile,
    /// The lock under test.
    pub(crate) lock: &'a Lock,
    pub(crate) log: &'a Log,
    /// There is at least one copy. The first gets the lock before the others are admitted, unless the run has a
    /// schedule, which sets its own order.
    pub copies: Vec<Activity<'a>>,
    pub(crate) contention: Contention<'a>,
    pub overlaps: Overlaps<'a>,
}

impl<'a> Run<'a> {
    /// Analyses a log: first each copy by itself, and then what the copies have done to each other.
    pub fn new(play: &'a Play, log: &'a Log) -> Self {
        let profile = &play.profile;
        let copies = (0..=play.plan.others).map(|copy| Activity::new(profile, log.of_copy(copy)));
        let copies: Vec<Activity<'a>> = copies.collect();
        let contention = Contention::new(play, log, &copies);
        let overlaps = Overlaps::new(play, &copies, &contention);
        Run { play, profile, lock: play.target(), log, copies, contention, overlaps }
    }

    /// The first copy. Unless the run has a schedule, it gets the lock first.
    pub(crate) fn first(&self) -> &Activity<'a> {
        &self.copies[0]
    }

    /// The other copies. Unless the run has a schedule, they may ask for the lock only once the first has it.
    pub(crate) fn others(&self) -> &[Activity<'a>] {
        &self.copies[1..]
    }

    /// The only copy of the run, or `None` if there are several. Many rules apply only to a single copy, because they
    /// need to know that no other copy has changed a key.
    pub(crate) fn alone(&self) -> Option<&Activity<'a>> {
        self.others().is_empty().then(|| self.first())
    }

    /// Of the faults that had happened to a copy `by` this time, the last in the order of the plan. Oracles name a
    /// failure after that fault.
    pub(crate) fn last_fault(&self, copy: &Activity<'_>, by: Micros) -> Option<Step> {
        let mut steps = self.play.plan.steps.iter().enumerate();
        let (_, step) =
            steps.rfind(|(index, _)| copy.log.fired(*index).is_some_and(|(at, _)| at <= by))?;
        Some(*step)
    }

    /// When a copy other than the first one first tried to get the lock under test. The attempts on an opaque lock,
    /// whose leases cannot be followed, look like any other request. The moment at which the copy was admitted stands
    /// in for them.
    pub(crate) fn attempt(&self) -> Option<Micros> {
        let is_attempt = |event: &Event| {
            if let Event::Request(request) = event {
                request.part == Some((self.play.lock, Role::Acquire))
            } else {
                self.lock.is_opaque && matches!(event, Event::Admitted)
            }
        };
        self.others().iter().filter_map(|other| other.log.time_of(is_attempt)).min()
    }

    /// When a copy other than the first one did its first step of work. Steps before its admission do not count, since
    /// it had not yet asked for the lock under test.
    pub(crate) fn takeover(&self) -> Option<Micros> {
        let first_step = |other: &Activity<'_>| {
            let since = other.admission()?;
            other.steps.iter().map(|step| step.at).find(|at| *at >= since)
        };
        self.others().iter().filter_map(first_step).min()
    }

    /// The key of the first copy and the lease of the second, if each copy of the program seems to lock a key of
    /// its own, as when the key contains a random ID. The two copies must have tried no key in common, and no two
    /// undisturbed runs may have used the same key.
    pub(crate) fn own_keys(&self) -> Option<(&Key, &Lease)> {
        let first = self.first();
        let second = self.others().first()?;
        let lock = self.play.lock;
        let have_no_common_key =
            second.tried_keys(lock).all(|key| first.tried_keys(lock).all(|own| own != key));
        let keys = first.tried_keys(lock).next().zip(second.leases(lock).next());
        keys.filter(|_| self.lock.has_fresh_keys && have_no_common_key)
    }

    /// Whether a copy's own leases tell when it may work. They do not if the lock is opaque, as a sorted set is, or if
    /// one copy takes the lock for a job that another does, as with celery-singleton.
    pub fn knows_leases(&self) -> bool {
        !self.lock.is_opaque && !self.contention.has_handed_over
    }
}
