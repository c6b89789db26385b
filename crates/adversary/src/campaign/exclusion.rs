//! The first run of two copies. It shows whether one waits for the other, and so what copies can prove.

use std::collections::BTreeSet;

use super::Campaign;
use super::choice::first;
use super::parallel::in_parallel;
use super::runner::Player;
use super::together::plan;
use crate::inference::exclusion::{clears_lock, exclusion, has_passed_on, wipes};
use crate::inference::opaque::{learn_blindly, printed_by_waiter};
use crate::inference::service::{does_more_beside_a_copy, while_waiting};
use crate::inference::thresholds::SLOW_START;
use crate::inference::waiter::Waiter;
use crate::inference::{Hints, with_roles};
use crate::log::Log;
use crate::play::Play;
use crate::profile::{Apart, Exclusion};
use crate::verdict::Refusal;
use crate::{Fault, Profile, Role, Step};

/// What two copies have shown about one lock.
pub(super) struct ExclusionTest {
    pattern: String,
    pub(super) exclusion: Exclusion,
    pub(super) waiter: Waiter,
    /// Whether a key without a TTL has passed to the second after the first was killed.
    ends_by_itself: bool,
}

impl ExclusionTest {
    pub(super) fn tell(self, profile: &mut Profile) {
        let Some(lock) = profile.locks.iter_mut().find(|lock| lock.pattern == self.pattern) else {
            return;
        };
        lock.exclusion = self.exclusion;
        if self.ends_by_itself {
            // Its deadline is in a place that the probe does not read.
            lock.make_opaque();
        }
    }
}

fn play(profile: &Profile, lock: usize, fault: Fault, role: Role) -> Play {
    let plan = plan(first(&profile.locks[lock]), &[Step::first(fault, role)]);
    Play::new(profile, lock, plan)
}

impl<P: Player> Campaign<'_, P> {
    /// For each chosen lock under which work was seen, or else for the first.
    pub(super) fn meet(&self, profile: &Profile, logs: &[Log]) -> Vec<ExclusionTest> {
        let chosen = (0..profile.locks.len()).filter(|lock| profile.locks[*lock].is_chosen);
        let mut locks: Vec<usize> =
            chosen.clone().filter(|lock| profile.locks[*lock].has_work()).collect();
        locks.extend(chosen.take(usize::from(locks.is_empty())));
        let obstacle = self.obstacle(profile, logs);
        in_parallel(&locks, self.options.jobs, |&lock| {
            let (exclusion, waiter) = match obstacle {
                Some(reason) => (Exclusion::Apart(reason), Waiter::default()),
                None => self.exclusion(profile, lock),
            };
            let is_excluded = exclusion == Exclusion::Excluded;
            let ends_by_itself = is_excluded && profile.locks[lock].ttl.is_none() && {
                let play = play(profile, lock, Fault::Kill, Role::Acquire);
                has_passed_on(&play, &self.runner.run(Some(&play)))
            };
            ExclusionTest {
                pattern: profile.locks[lock].pattern.clone(),
                exclusion,
                waiter,
                ends_by_itself,
            }
        })
    }

    /// Why copies cannot meet, if the undisturbed runs show that.
    pub(super) fn obstacle(&self, profile: &Profile, logs: &[Log]) -> Option<Apart> {
        if !profile.is_suite && logs.iter().any(|log| clears_lock(&with_roles(profile, log))) {
            return Some(Apart::Clears);
        }
        if self.options.harness.has_server {
            return Some(Apart::OneServer);
        }
        if !self.runner.has_copies() {
            return Some(Apart::TakeTurns);
        }
        logs.iter().any(|log| wipes(profile, log)).then_some(Apart::Wipes)
    }

    pub(super) fn exclusion(&self, profile: &Profile, lock: usize) -> (Exclusion, Waiter) {
        let play = play(profile, lock, Fault::Linger, Role::Release);
        let meet = || exclusion(&play, &self.runner.run(Some(&play)));
        // On a busy machine, the second copy may come too late.
        Some(meet())
            .filter(|(exclusion, _)| !matches!(exclusion, Exclusion::Apart(_)))
            .unwrap_or_else(meet)
    }

    /// The profile of a program whose work has no known lock, if a second copy waits while the first prints it.
    pub(super) fn meet_blindly(&self, logs: &[Log], hints: Hints<'_>) -> Result<Profile, Refusal> {
        let guess = learn_blindly(logs, hints, &BTreeSet::new()).ok_or(Refusal::NoLock)?;
        if let Some(reason) = self.obstacle(&guess, logs) {
            return Err(Refusal::NoMeeting(reason.reason()));
        }
        let whole = self.runner.run(Some(&play(&guess, 0, Fault::Linger, Role::Release)));
        let log = while_waiting(&guess, &whole);
        let lines = guess.work.regex.iter().chain(&guess.work.lines).next();
        let no_waiting = || Refusal::NoWaiting(lines.cloned().unwrap_or_default());
        let mut profile =
            learn_blindly(logs, hints, &printed_by_waiter(&guess, &log)).ok_or_else(no_waiting)?;
        let (exclusion, _) = exclusion(&play(&profile, 0, Fault::Linger, Role::Release), &log);
        if does_more_beside_a_copy(&profile, logs, &whole) {
            return Err(Refusal::SharedQueue);
        }
        let lock = &mut profile.locks[0];
        let needed = SLOW_START * (lock.longest(|job| job.first_step) + profile.work.pace);
        let is_short = lock.longest(|job| job.last_step - job.first_step) < needed;
        match exclusion {
            Exclusion::Excluded => lock.exclusion = exclusion,
            Exclusion::Apart(reason) if reason != Apart::NoWaiting => {
                return Err(Refusal::NoMeeting(reason.reason()));
            }
            _ if is_short => return Err(Refusal::ShortWork(needed)),
            Exclusion::Apart(_) | Exclusion::OwnKeys | Exclusion::Untried => {
                return Err(no_waiting());
            }
        }
        Ok(profile)
    }
}
