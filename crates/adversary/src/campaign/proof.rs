//! Which of the keys that look like locks may be accused: those that the user has named, those that the lock history
//! is sure of, and those that are seen to keep a second copy from its work.

use std::collections::BTreeSet;

use leasehold_history::Severity;

use super::Campaign;
use super::choice::first;
use super::parallel::{both, in_parallel};
use super::runner::Player;
use super::together::plan;
use crate::allowance::is_allowed;
use crate::inference::exclusion::works_once_free;
use crate::inference::service::is_minor;
use crate::inference::thresholds::{GUESSES, TRIALS};
use crate::inference::{Hints, learn};
use crate::play::Play;
use crate::profile::Source;
use crate::verdict::{Outcome, Refusal, Results};
use crate::{Allowance, Fault, Hazard, Lock, Log, Profile, Role, Step};

impl<P: Player> Campaign<'_, P> {
    /// The patterns of the locks among the `guesses`.
    pub(super) fn proven_locks(&self, guesses: &Profile, logs: &[Log]) -> Vec<String> {
        let (sure, mut unsure): (Vec<&Lock>, _) =
            guesses.locks.iter().partition(|lock| lock.is_confirmed());
        unsure.sort_by_key(|lock| (!lock.is_likely, lock.is_brief()));
        let pattern = |lock: &&Lock| lock.pattern.clone();
        let mut locks: Vec<String> =
            sure.iter().filter(|lock| !is_minor(guesses, lock)).map(pattern).collect();
        let candidates = unsure.iter().filter(|lock| lock.is_chosen).take(GUESSES);
        let trials = candidates.filter_map(|guess| self.trial(&guess.pattern, &locks, logs));
        let trials: Vec<(Profile, usize)> = trials.take(TRIALS).collect();
        let proven = in_parallel(&trials, TRIALS, |(profile, lock)| {
            self.keeps_copy_from_work(profile, *lock, logs)
                .then(|| profile.locks[*lock].pattern.clone())
        });
        locks.extend(proven.into_iter().flatten());
        if locks.is_empty() {
            return sure.iter().map(pattern).collect();
        }
        // A lock is also brief if it is released before its work.
        let hasty = sure.iter().filter(|lock| is_minor(guesses, lock)).filter(|lock| {
            let work = self.learn_with(&[pattern(lock)], logs).work;
            work.trails && !work.lines.is_subset(&self.learn_with(&locks, logs).work.lines)
        });
        locks.iter().cloned().chain(hasty.map(pattern)).collect()
    }

    pub(super) fn learn_with(&self, locks: &[String], logs: &[Log]) -> Profile {
        learn(logs, Hints { locks: Some(locks), ..self.hints() }, &BTreeSet::new())
    }

    /// The profile in which a guess counts as a lock, and its index there, if it has work of its own.
    fn trial(&self, guess: &str, known: &[String], logs: &[Log]) -> Option<(Profile, usize)> {
        let alone = [guess.to_owned()];
        let mut profile = self.learn_with(&[known, &alone].concat(), logs);
        let mut index = profile.locks.iter().position(|lock| lock.pattern == guess)?;
        if profile.locks[index].is_concurrent {
            // For work under a known lock, the copy would be waiting for that.
            (profile, index) = (self.learn_with(&alone, logs), 0);
            if profile.work.lines.is_subset(&self.learn_with(known, logs).work.lines) {
                return None;
            }
        }
        let lock = &mut profile.locks[index];
        lock.source = Source::Guessed;
        (lock.has_work() || profile.work.trails).then_some((profile, index))
    }

    /// A copy that is turned away must not work, and one that finds the key free must. The payload of a job in arq
    /// turns a copy away too, but is not what it waits for.
    fn keeps_copy_from_work(&self, profile: &Profile, lock: usize, logs: &[Log]) -> bool {
        let steps = [
            Step::first(Fault::Linger, Role::Release),
            Step::first(Fault::Amnesia, Role::Acquire).of(1),
        ];
        let free = Play::new(profile, lock, plan(first(&profile.locks[lock]), &steps));
        let works = || works_once_free(&free, &self.runner.run(Some(&free)));
        self.obstacle(profile, logs).is_none() && {
            let ((_, waiter), has_worked) = both(|| self.exclusion(profile, lock), works);
            // On a busy machine, the work may begin too late.
            waiter.is_idle && (has_worked || works())
        }
    }
}

/// A job has left a key behind that looks like a lock, but is not tested. Only the user knows whether it is one.
pub(super) fn unreleased_guess(guesses: &Profile, settled: &Profile) -> Option<(Hazard, Outcome)> {
    let mut skipped =
        guesses.locks.iter().filter(|lock| settled.skipped_keys.contains(&lock.pattern));
    let left = skipped
        .find(|lock| !settled.is_service() && lock.leases().any(|lease| !lease.is_released))?;
    let reason = format!("{} may be a lock, and is not released", left.name());
    let doubt = Outcome::doubt(reason, "name each of your locks with --key");
    Some((Hazard::KeyLeft, Outcome { is_out_of_reach: true, ..doubt }))
}

/// Takes back what was found at keys that are only guessed to be locks. If that was an error, nothing passes either.
pub(super) fn withdraw_guesses(results: &mut Results, allowed: &[Allowance]) {
    let mut has_error = false;
    for (key @ (hazard, _), outcome) in &mut results.outcomes {
        let Some(finding) = outcome.finding.as_ref().filter(|_| !hazard.is_users_check()) else {
            continue;
        };
        let lock = &results.profile.locks[finding.lock];
        if !lock.is_confirmed() {
            has_error |= finding.severity == Severity::Error && !is_allowed(allowed, *key, outcome);
            let reason = format!("{} may be a lock, but nothing has shown that", lock.name());
            *outcome = Outcome::not_checked(reason, "if it is one, name it with --key");
            outcome.is_out_of_reach = true;
        }
    }
    if has_error && results.refusal.is_none() && results.coverage.is_none() {
        let profile = &mut results.profile;
        profile.skipped_keys.extend(profile.locks.drain(..).map(|lock| lock.pattern));
        results.outcomes.clear();
        results.refusal = Some(Refusal::UnprovenLock);
    }
}
