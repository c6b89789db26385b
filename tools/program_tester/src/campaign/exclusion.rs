//! The first run of two copies. It shows whether one waits for the other, and so what copies can prove.

use std::collections::BTreeSet;

use super::Campaign;
use super::choice::first;
use super::parallel::in_parallel;
use super::together::plan_for_copies;
use crate::guesses::thresholds::SLOW_START;
use crate::inference::exclusion::{clears_lock, exclusion, has_passed_on, wipes};
use crate::inference::opaque::{learn_blindly, printed_by_waiter};
use crate::inference::service::{does_more_beside_a_copy, while_waiting};
use crate::inference::waiter::Waiter;
use crate::inference::{Hints, with_roles};
use crate::log::Log;
use crate::profile::play::Play;
use crate::profile::{Apart, Exclusion};
use crate::results::Refusal;
use crate::{Fault, Profile, Role, Step};

/// What two copies have shown about one lock.
pub(super) struct ExclusionTest {
    pattern: String,
    pub(super) exclusion: Exclusion,
    pub(super) waiter: Waiter,
    /// Whether a key without a TTL has passed to the second copy after the first was killed.
    ends_by_itself: bool,
}

impl ExclusionTest {
    /// Records in the profile what two copies have shown about a lock. If its key has no TTL but has passed on after a
    /// crash, the lock keeps a deadline in a place that we do not read. Its leases are then unknown, so it becomes
    /// opaque.
    pub(super) fn tell(self, profile: &mut Profile) {
        let Some(lock) = profile.locks.iter_mut().find(|lock| lock.pattern == self.pattern) else {
            return;
        };
        lock.exclusion = self.exclusion;
        if self.ends_by_itself {
            lock.make_opaque();
        }
    }
}

/// A run of two copies in which the first has this one fault, at the first lease of a lock.
fn play_of_pair(profile: &Profile, lock: usize, fault: Fault, role: Role) -> Play {
    let plan = plan_for_copies(first(&profile.locks[lock]), &[Step::first(fault, role)]);
    Play::new(profile, lock, plan)
}

/// A run of two copies in which the first copy's release is delayed until the second has asked for the lock.
fn meeting(profile: &Profile, lock: usize) -> Play {
    play_of_pair(profile, lock, Fault::Linger, Role::Release)
}

/// The refusal for an opaque lock whose job ends before a second copy could have begun its own. That copy then seems
/// not to wait, whether or not there is a lock.
fn short_work(profile: &Profile) -> Option<Refusal> {
    let lock = &profile.locks[0];
    let needed = SLOW_START * (lock.longest(|job| job.first_step) + profile.work.pace);
    let longest_job = lock.longest(|job| job.last_step - job.first_step);
    (longest_job < needed).then_some(Refusal::ShortWork(needed))
}

impl Campaign<'_> {
    /// Tests with two copies whether a lock keeps the second out. That is done for each lock under test that has work.
    /// If none has, the first stands for all. If a lock without a TTL keeps the second out, one more run kills its
    /// holder to see whether the key passes on.
    pub(super) fn meet(&self, profile: &Profile, logs: &[Log]) -> Vec<ExclusionTest> {
        let chosen = (0..profile.locks.len()).filter(|lock| profile.locks[*lock].is_chosen);
        let mut locks: Vec<usize> =
            chosen.clone().filter(|lock| profile.locks[*lock].has_work()).collect();
        if locks.is_empty() {
            locks.extend(chosen.take(1));
        }
        let obstacle = self.obstacle(profile, logs);
        in_parallel(&locks, self.options.jobs, |&lock| {
            let (exclusion, waiter) = match obstacle {
                Some(reason) => (Exclusion::Apart(reason), Waiter::default()),
                None => self.exclusion(profile, lock),
            };
            let ends_by_itself =
                exclusion == Exclusion::Excluded && self.ends_without_ttl(profile, lock);
            let pattern = profile.locks[lock].pattern.clone();
            ExclusionTest { pattern, exclusion, waiter, ends_by_itself }
        })
    }

    /// Whether a lock whose key has no TTL still passes to a second copy after its holder is killed. It then has a
    /// deadline elsewhere, as in a field of its hash, and must not be accused of blocking for ever.
    fn ends_without_ttl(&self, profile: &Profile, lock: usize) -> bool {
        if profile.locks[lock].ttl.is_some() {
            return false;
        }
        let crash = play_of_pair(profile, lock, Fault::Kill, Role::Acquire);
        has_passed_on(&crash, &self.runner.run(Some(&crash)))
    }

    /// Why two copies cannot compete for a lock, if that is known without running them. The program may delete its lock
    /// at the start, or flush Redis as test fixtures do, and so remove the other's key. One web server or worker may
    /// act for both. Or the runs must take turns, as with `--jobs 1`. In a test suite, a deletion at the start counts
    /// as that of a fixture.
    pub(super) fn obstacle(&self, profile: &Profile, logs: &[Log]) -> Option<Apart> {
        if !profile.is_suite && logs.iter().any(|log| clears_lock(&with_roles(profile, log))) {
            return Some(Apart::Clears);
        }
        if self.options.harness.has_instances() {
            return Some(Apart::OneServer);
        }
        if !self.runner.has_copies() {
            return Some(Apart::TakeTurns);
        }
        logs.iter().any(|log| wipes(profile, log)).then_some(Apart::Wipes)
    }

    /// Lets a second copy ask for a lock while the first holds it. Returns whether the second was kept out, and what it
    /// did meanwhile. On a busy machine it may come too late, so a run with the result [`Exclusion::Apart`] is repeated
    /// once.
    pub(super) fn exclusion(&self, profile: &Profile, lock: usize) -> (Exclusion, Waiter) {
        let play = meeting(profile, lock);
        let meet = || exclusion(&play, &self.runner.run(Some(&play)));
        let result = meet();
        if matches!(result.0, Exclusion::Apart(_)) { meet() } else { result }
    }

    /// Learns a program whose real lock we may not have recognised, such as a sorted set. We guess that its repeated
    /// lines are work under an opaque lock, and run two copies. The guess stands for the lines that the second copy
    /// does not print while the first works. If there are none, or the run shows no exclusion, the refusal says what
    /// was seen.
    pub(super) fn meet_blindly(&self, logs: &[Log], hints: Hints<'_>) -> Result<Profile, Refusal> {
        let guess = learn_blindly(logs, hints, &BTreeSet::new()).ok_or(Refusal::NoLock)?;
        if let Some(reason) = self.obstacle(&guess, logs) {
            return Err(Refusal::NoMeeting(reason.reason()));
        }
        let whole = self.runner.run(Some(&meeting(&guess, 0)));
        let log = while_waiting(&guess, &whole);
        let lines = guess.work.regex.iter().chain(&guess.work.lines).next();
        let no_waiting = || Refusal::NoWaiting(lines.cloned().unwrap_or_default());
        // Lines that the waiting copy prints too are no work.
        let mut profile =
            learn_blindly(logs, hints, &printed_by_waiter(&guess, &log)).ok_or_else(no_waiting)?;
        let (exclusion, _) = exclusion(&meeting(&profile, 0), &log);
        // The second copy may have been idle only because the first has taken its job from a queue.
        if does_more_beside_a_copy(&profile, logs, &whole) {
            return Err(Refusal::SharedQueue);
        }
        match exclusion {
            Exclusion::Excluded => {
                profile.locks[0].exclusion = exclusion;
                Ok(profile)
            }
            Exclusion::Apart(reason) if reason != Apart::NoWaiting => {
                Err(Refusal::NoMeeting(reason.reason()))
            }
            Exclusion::Apart(_) | Exclusion::OwnKeys | Exclusion::Untried => {
                Err(short_work(&profile).unwrap_or_else(no_waiting))
            }
        }
    }
}
