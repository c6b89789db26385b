//! Reads a log with the help of the profile. It finds the facts that several oracles need, and names no hazard.

pub(crate) mod activity;
pub(crate) mod conflicts;
pub(crate) mod contention;
pub(crate) mod footprint;
pub(crate) mod interleaving;
pub(crate) mod ledger;
pub(crate) mod marks;
pub(crate) mod overlap;
mod side_by_side;
pub(crate) mod timeline;
pub(crate) mod unprotected;

use crate::log::{Event, Events, Key, Log, Micros};
use crate::play::Play;
use crate::profile::{Lock, Profile};
use crate::{Role, Step};
use activity::Activity;
use contention::Contention;
use ledger::Lease;
use overlap::Overlaps;

/// A run and what follows from its log. The run may still go on.
pub(crate) struct Run<'a> {
    pub(crate) play: &'a Play,
    /// That of `play`.
    pub(crate) profile: &'a Profile,
    /// The lock under test.
    pub(crate) lock: &'a Lock,
    pub(crate) log: &'a Log,
    /// At least one. The first gets the lock before the others are let in.
    pub(crate) copies: Vec<Activity<'a>>,
    pub(crate) contention: Contention<'a>,
    pub(crate) overlaps: Overlaps<'a>,
}

impl<'a> Run<'a> {
    pub(crate) fn new(play: &'a Play, log: &'a Log) -> Self {
        let profile = &play.profile;
        let copies = (0..=play.plan.others).map(|copy| Activity::new(profile, log.of_copy(copy)));
        let copies: Vec<Activity<'a>> = copies.collect();
        let contention = Contention::new(play, log, &copies);
        let overlaps = Overlaps::new(play, &copies, &contention);
        Run { play, profile, lock: play.target(), log, copies, contention, overlaps }
    }

    pub(crate) fn first(&self) -> &Activity<'a> {
        &self.copies[0]
    }

    pub(crate) fn others(&self) -> &[Activity<'a>] {
        &self.copies[1..]
    }

    /// The only copy, unless there are several. Many rules need to know that nobody else has changed a key.
    pub(crate) fn alone(&self) -> Option<&Activity<'a>> {
        self.others().is_empty().then(|| self.first())
    }

    /// The latest step of the plan that had happened to a copy by this time.
    pub(crate) fn last_fault(&self, copy: &Activity<'_>, by: Micros) -> Option<Step> {
        let mut steps = self.play.plan.steps.iter().enumerate();
        let (_, step) =
            steps.rfind(|(index, _)| copy.log.fired(*index).is_some_and(|(at, _)| at <= by))?;
        Some(*step)
    }

    /// When another copy first tried to get the lock.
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

    /// When another copy first worked after its admission.
    pub(crate) fn takeover(&self) -> Option<Micros> {
        let first_step = |other: &Activity<'_>| {
            let since = other.admission()?;
            other.steps.iter().map(|step| step.at).find(|at| *at >= since)
        };
        self.others().iter().filter_map(first_step).min()
    }

    /// The keys of the first two copies, if each has got one that no other copy and no other run has used.
    pub(crate) fn own_keys(&self) -> Option<(&Key, &Lease)> {
        let (first, second, lock) = (self.first(), self.others().first()?, self.play.lock);
        let is_apart =
            second.tried_keys(lock).all(|key| first.tried_keys(lock).all(|own| own != key));
        let keys = first.tried_keys(lock).next().zip(second.leases(lock).next());
        keys.filter(|_| self.lock.has_fresh_keys && is_apart)
    }

    /// Whether a copy's leases tell when it may work.
    pub(crate) fn knows_leases(&self) -> bool {
        !self.lock.is_opaque && !self.contention.has_handed_over
    }
}
