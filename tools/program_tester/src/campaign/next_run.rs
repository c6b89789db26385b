//! Finds out whether a key that a job leaves behind locks out its next run, by running it twice on the same servers.

use std::collections::BTreeSet;

use super::Campaign;
use crate::analysis::Run;
use crate::inference::with_roles;
use crate::log::{Admission, Event, Events, Log};
use crate::oracles::lockout::suspicious_keys;
use crate::profile::play::Play;
use crate::profile::{LockedOut, Source};
use crate::{Plan, Profile, Schedule};

/// The locks at which an undisturbed run has left a key that it may not have meant to.
pub(super) fn locks_with_left_keys(profile: &Profile, log: &Log) -> BTreeSet<usize> {
    if profile.locks.is_empty() {
        return BTreeSet::new();
    }
    let (play, log) = (Play::undisturbed(profile), with_roles(profile, log));
    suspicious_keys(&Run::new(&play, &log)).map(|key| key.lease.lock).collect()
}

impl Campaign<'_> {
    /// If the undisturbed runs have left such keys, notes in the profile which of them keep a second run out. A
    /// cached result does not: the next run reads it, and never asks for the lock.
    pub(super) fn try_next_run(&self, logs: &[Log], profile: &mut Profile) {
        let locks =
            BTreeSet::from_iter(logs.iter().flat_map(|log| locks_with_left_keys(profile, log)));
        // The job of a web server or worker may go on after its client has exited.
        let Some(&first) = locks.first().filter(|_| !profile.harness.has_instances()) else {
            return;
        };
        let serial = Plan::scheduled(Schedule::new(Admission::Serial, 0));
        let log = self.runner.run(Some(&Play::new(profile, first, serial)));
        let Some(began) = log.of_copy(1).time_of(|it| matches!(it, Event::Admitted)) else {
            return;
        };
        let has_succeeded =
            log.of_copy(1).time_of(|it| matches!(it, Event::Exited(Some(0)))).is_some();
        for index in locks {
            let of_lock = log
                .requests()
                .filter(|(at, it)| *at >= began && it.part.is_some_and(|(lock, _)| lock == index));
            let mut denying = BTreeSet::new();
            for (_, request) in of_lock {
                if request.is_denied() {
                    denying.insert(&request.key);
                } else if request.before.is_none() {
                    denying.remove(&request.key);
                }
            }
            if !denying.is_empty() {
                let lock = &mut profile.locks[index];
                lock.locked_out =
                    Some(if has_succeeded { LockedOut::Skips } else { LockedOut::Fails });
                // A marker turns a run away too, but only one that follows a success, and without making it fail.
                if !has_succeeded || logs.iter().any(|log| !log.has_succeeded()) {
                    lock.source = lock.source.max(Source::Observed);
                }
            }
        }
    }
}
