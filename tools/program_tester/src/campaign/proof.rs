//! Which of the keys that look like locks may be accused: those that the user has named, those that the lock history
//! is sure of, and those that are seen to keep a second copy from its work.

use std::collections::BTreeSet;

use leasehold_history::Severity;

use super::Campaign;
use super::choice::first;
use super::parallel::{both, in_parallel};
use super::together::plan_for_copies;
use crate::guesses::thresholds::{GUESSES, TRIALS};
use crate::inference::exclusion::works_once_free;
use crate::inference::service::is_minor;
use crate::inference::{Hints, learn};
use crate::profile::Source;
use crate::profile::play::Play;
use crate::results::allowance::is_allowed;
use crate::results::{Outcome, Refusal, Results};
use crate::{Allowance, Fault, Hazard, Lock, Log, Profile, Role, Step};

impl Campaign<'_> {
    /// The patterns of the keys among the `guesses` that are shown to be locks: those that are confirmed already, and
    /// those that keep a second copy from its work. A service's very brief locks, such as the mutex of Celery's broker,
    /// would hide whose work a line is. They are left out, unless there is no other lock or they are released before
    /// their own work.
    pub(super) fn proven_locks(&self, guesses: &Profile, logs: &[Log]) -> Vec<String> {
        let (confirmed, unconfirmed): (Vec<&Lock>, _) =
            guesses.locks.iter().partition(|lock| lock.is_confirmed());
        let (minor, major): (Vec<&Lock>, _) =
            confirmed.into_iter().partition(|lock| is_minor(guesses, lock));
        let pattern = |lock: &Lock| lock.pattern.clone();
        let mut locks: Vec<String> = major.into_iter().map(pattern).collect();
        locks.extend(self.prove_with_copies(unconfirmed, &locks, logs));
        if locks.is_empty() {
            return minor.into_iter().map(pattern).collect();
        }
        let released_early =
            minor.into_iter().filter(|lock| self.is_released_before_its_work(lock, &locks, logs));
        locks.iter().cloned().chain(released_early.map(pattern)).collect()
    }

    /// The patterns of the `unconfirmed` keys that keep a second copy from its work. A cache may have thousands of keys
    /// that look like locks, and each test takes runs of the program. So only a few are tested, beginning with those
    /// that look most like locks and are held for more than a moment.
    fn prove_with_copies(
        &self,
        mut unconfirmed: Vec<&Lock>,
        known: &[String],
        logs: &[Log],
    ) -> Vec<String> {
        unconfirmed.sort_by_key(|lock| (!lock.is_likely, lock.is_brief()));
        let guesses = unconfirmed.iter().filter(|lock| lock.is_chosen).take(GUESSES);
        let with_work =
            guesses.filter_map(|guess| self.profile_with_guess(&guess.pattern, known, logs));
        let candidates: Vec<(Profile, usize)> = with_work.take(TRIALS).collect();
        let proven = in_parallel(&candidates, TRIALS, |(profile, lock)| {
            self.keeps_copy_from_work(profile, *lock, logs)
                .then(|| profile.locks[*lock].pattern.clone())
        });
        proven.into_iter().flatten().collect()
    }

    /// Whether a lock is brief only because it is released before its work, as after a forgotten `await`. Lines then
    /// follow its release that are not the work of the `other` locks. Such a lock is the user's, and must be tested.
    fn is_released_before_its_work(&self, lock: &Lock, other: &[String], logs: &[Log]) -> bool {
        let work = self.learn_with(std::slice::from_ref(&lock.pattern), logs).work;
        work.trails && !work.lines.is_subset(&self.learn_with(other, logs).work.lines)
    }

    /// Learns the program again from its undisturbed runs, with only the keys of these patterns as locks.
    pub(super) fn learn_with(&self, locks: &[String], logs: &[Log]) -> Profile {
        learn(logs, Hints { locks: Some(locks), ..self.hints() }, &BTreeSet::new())
    }

    /// The profile in which a guessed key counts as a lock beside the `known` ones, and the key's index there. Returns
    /// `None` if the key has no work of its own, since two copies could then not show that it is a lock.
    fn profile_with_guess(
        &self,
        guess: &str,
        known: &[String],
        logs: &[Log],
    ) -> Option<(Profile, usize)> {
        let alone = [guess.to_owned()];
        let mut profile = self.learn_with(&[known, &alone].concat(), logs);
        let mut index = profile.locks.iter().position(|lock| lock.pattern == guess)?;
        if profile.locks[index].is_concurrent {
            // The key is held together with another. If all its work is under a known lock too, a second copy would be
            // waiting for that lock, which proves nothing about this key.
            profile = self.learn_with(&alone, logs);
            index = 0;
            if profile.work.lines.is_subset(&self.learn_with(known, logs).work.lines) {
                return None;
            }
        }
        let lock = &mut profile.locks[index];
        lock.source = Source::Guessed;
        (lock.has_work() || profile.work.trails).then_some((profile, index))
    }

    /// Whether a key acts as a lock, which takes two runs with two copies. A copy that is denied the key must not work,
    /// and one for which we delete the key just before its attempt must. The denial alone proves too little: the
    /// payload of a job in arq turns a copy away too, but is not what that copy waits for.
    fn keeps_copy_from_work(&self, profile: &Profile, lock: usize, logs: &[Log]) -> bool {
        if self.obstacle(profile, logs).is_some() {
            return false;
        }
        let steps = [
            Step::first(Fault::Linger, Role::Release),
            Step::first(Fault::Amnesia, Role::Acquire).of(1),
        ];
        let free = Play::new(profile, lock, plan_for_copies(first(&profile.locks[lock]), &steps));
        let works = || works_once_free(&free, &self.runner.run(Some(&free)));
        let ((_, waiter), has_worked) = both(|| self.exclusion(profile, lock), works);
        // On a busy machine, the work may begin too late, so that run gets a second chance.
        waiter.is_idle && (has_worked || works())
    }
}

/// Leaves `key_left` unchecked if a job has left a key behind that looks like a lock, but was not shown to be one and
/// so is not tested. It may be a leaked lock or ordinary data, and only the user knows which.
pub(super) fn unreleased_guess(guesses: &Profile, settled: &Profile) -> Option<(Hazard, Outcome)> {
    let mut skipped =
        guesses.locks.iter().filter(|lock| settled.skipped_keys.contains(&lock.pattern));
    let left = skipped
        .find(|lock| !settled.is_service() && lock.leases().any(|lease| !lease.is_released))?;
    let reason = format!("{} may be a lock, and is not released", left.name());
    let doubt = Outcome::doubt(reason, "name each of your locks with --key");
    Some((Hazard::KeyLeft, Outcome { is_out_of_reach: true, ..doubt }))
}

/// Carries what the schedules have shown about the `guesses` over to the locks that were settled afterwards, which have
/// other indices. A finding at a key that has turned out to be no lock is dropped.
pub(super) fn carry_over(guesses: &[Lock], results: &mut Results) {
    let locks = &mut results.profile.locks;
    for lock in locks.iter_mut() {
        lock.has_kept_copy_out =
            guesses.iter().any(|guess| guess.pattern == lock.pattern && guess.has_kept_copy_out);
        lock.outwaits_patience =
            guesses.iter().any(|guess| guess.pattern == lock.pattern && guess.outwaits_patience);
    }
    results.outcomes.retain(|(hazard, _), outcome| {
        let is_about_lock = hazard.shows_in_races() && !hazard.is_users_check();
        let Some(finding) = outcome.finding.as_mut().filter(|_| is_about_lock) else { return true };
        let settled = locks.iter().position(|lock| lock.pattern == guesses[finding.lock].pattern);
        settled.map(|index| finding.lock = index).is_some()
    });
}

/// Takes back the findings at keys that are only guessed to be locks, since such a key may be ordinary data. If one of
/// them would have failed the test, the program must not pass either. The test then ends with "Nothing checked", unless
/// the user's own checks have judged it.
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
