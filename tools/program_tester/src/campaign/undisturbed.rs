//! The runs from which a program is learned.

use std::collections::BTreeSet;

use super::exclusion::ExclusionTest;
use super::next_run::locks_with_left_keys;
use super::parallel::{both, in_parallel};
use super::proof::unreleased_guess;
use super::refusal::{self, telling_output};
use super::renewals::stalls_to_find_renewals;
use super::runner::Progress;
use super::tally::ROUNDS;
use super::{Campaign, Task};
use crate::analysis::activity::Activity;
use crate::inference::locks::matches_any;
use crate::inference::service::time_to_watch;
use crate::inference::test_runner::hidden_output;
use crate::inference::{Hints, add_renewals, background, learn, with_roles};
use crate::log::{End, Events, Log, SECOND};
use crate::oracles::expired_lease::expired_leases;
use crate::oracles::hit::escaped_pause;
use crate::oracles::judgement::judge;
use crate::oracles::stalls::{has_heavy_stalls, has_upset_undisturbed_run};
use crate::profile::Exclusion;
use crate::profile::play::Play;
use crate::results::{Refusal, Results};
use crate::{Fault, Lock, Plan, Profile, Role, Step};

impl Campaign<'_> {
    /// Runs the program without faults, and returns those runs. `results` gets a first profile, in which each key that
    /// looks like a lock counts as one, and a refusal if the runs are no basis for a test, as when the program fails.
    pub(super) fn learn(&self, results: &mut Results) -> Vec<Log> {
        self.runner.player.show(Progress::Phase("undisturbed runs", 2));
        let mut logs = self.first_undisturbed_runs(results);
        results.profile = self.learn_despite_stalls(&mut logs);
        self.runner.fit_limits_to(&mut results.profile);
        results.refusal = refusal::of_runs(&logs);
        logs
    }

    /// A profile in which each key that looks like a lock counts as one.
    pub(super) fn learn_from(&self, logs: &[Log]) -> Profile {
        learn(logs, self.hints(), &BTreeSet::new())
    }

    /// Decides which keys are tested as locks, since a key that only looks like one may be a cache entry. The
    /// `contended` keys have turned a copy away in a schedule. If the program is refused, the results get the lines of
    /// its output that may tell the user why.
    pub(super) fn settle_locks(
        &self,
        logs: &mut Vec<Log>,
        contended: &[String],
        results: &mut Results,
    ) {
        if results.refusal.is_none() {
            results.refusal = self.prove_locks(logs, contended, results).err();
        }
        results.profile.hidden_output =
            hidden_output(&self.options.command, &results.profile, logs);
        if results.refusal.is_some() && results.output.is_empty() {
            results.output = telling_output(logs);
            results.error_reply = refusal::error_reply(logs);
            results.failed_run = refusal::failed_run(&results.profile, self.hints(), logs);
        }
    }

    /// Replaces the guessed locks in `results` with those that are to be tested, or refuses the program if it has none.
    /// Guesses may stay if no key is shown to be a lock. A program that `--verify` or `--once` has judged needs no
    /// lock, and just gets no faults. But a `--key` that the program never writes is refused even then, since a typo
    /// must not skip the faults unnoticed.
    fn prove_locks(
        &self,
        logs: &mut Vec<Log>,
        contended: &[String],
        results: &mut Results,
    ) -> Result<(), Refusal> {
        let guesses = results.profile.clone();
        let settled = if guesses.ignores_work {
            self.settle_without_work(&mut results.profile, logs, contended)
        } else {
            self.settle_with_work(&mut results.profile, logs)
        };
        let tests_all_locks =
            self.options.keys.is_empty() && !matches!(self.options.task, Task::Replay(_));
        if settled.is_ok() && tests_all_locks {
            results.add(unreleased_guess(&guesses, &results.profile));
        }
        let have_checks_judged = results.coverage.is_some();
        match settled {
            Err(Refusal::NoChosenLock) if !self.writes_named_key(logs) => settled,
            Err(_) if have_checks_judged => {
                results.profile = guesses;
                results.profile.locks.iter_mut().for_each(|lock| lock.is_chosen = false);
                Ok(())
            }
            Ok(()) | Err(_) => settled,
        }
    }

    /// Replaces the guesses in `profile` with what runs of two copies show: a key is a lock if it is confirmed already,
    /// or keeps a second copy from its work. If no such key guards a job, we look for an opaque lock, whose leases we
    /// cannot follow. If there is none either, we fall back on the brief locks, or else on the guesses.
    fn settle_with_work(&self, profile: &mut Profile, logs: &mut Vec<Log>) -> Result<(), Refusal> {
        let writes_named_key = self.writes_named_key(logs);
        if self.names_only_other_keys(profile) && !writes_named_key {
            return Err(Refusal::NoChosenLock);
        }
        self.runner.use_all_cores();
        let guesses = profile.clone();
        let proven = self.proven_locks(&guesses, logs);
        let mut hints = Hints { locks: Some(&proven), ..self.hints() };
        *profile = learn(logs, hints, &BTreeSet::new());
        if self.may_have_opaque_lock(profile, writes_named_key) {
            // The brief locks of a service may be those of its framework, which would hide whose work a line is.
            let known = if profile.is_service() { &[] } else { &proven[..] };
            let may_test_guesses = !profile.is_service() && !guesses.locks.is_empty();
            match self.meet_blindly(logs, Hints { locks: Some(known), ..hints }) {
                Ok(with_opaque_lock) => {
                    *profile = with_opaque_lock;
                    return Ok(());
                }
                // The user has asked for that key, so no other can stand in for it.
                Err(refusal) if writes_named_key => return Err(refusal),
                Err(_) if !proven.is_empty() => {}
                // A key that withstands all faults needs no proof. Findings at it are withdrawn at the end.
                Err(_) if may_test_guesses => {
                    *profile = guesses;
                    hints = self.hints();
                }
                Err(refusal) => return Err(refusal),
            }
        }
        require_chosen_lock(profile)?;
        *profile = self.refine(std::mem::take(profile), logs, hints);
        refusal::of_runs(logs).map_or(Ok(()), Err)
    }

    /// Whether the program has taken locks, but `--key` names none of them, as after a typo.
    fn names_only_other_keys(&self, profile: &Profile) -> bool {
        let has_locks = profile.locks.iter().any(|lock| lock.lease_count() > 0);
        let has_chosen_lock = profile.locks.iter().any(|lock| lock.is_chosen);
        !self.options.keys.is_empty() && has_locks && !has_chosen_lock
    }

    /// Whether the program's real lock may be one whose leases we cannot follow, such as a sorted set. That is so if no
    /// known lock is held for long enough to guard a job, or if the program writes a key that the user has named as a
    /// lock. It is not if a named key is among the known locks.
    fn may_have_opaque_lock(&self, profile: &Profile, writes_named_key: bool) -> bool {
        let is_named_lock_known =
            !self.options.keys.is_empty() && profile.locks.iter().any(|lock| lock.is_chosen);
        (profile.locks.iter().all(Lock::is_brief) || writes_named_key) && !is_named_lock_known
    }

    /// Whether the program writes any key that `--key` names. If it does, the name is no typo, even if we have not
    /// recognised that key as a lock.
    fn writes_named_key(&self, logs: &[Log]) -> bool {
        let is_named = matches_any(&self.options.keys);
        let mut requests = logs.iter().flat_map(Events::requests);
        requests.any(|(_, request)| request.is_write && is_named(&request.key))
    }

    /// Plays an undisturbed run that counts as one task in the display of progress.
    fn run_with_progress(&self) -> Log {
        let log = self.runner.run(None);
        self.runner.player.show(Progress::Done);
        log
    }

    /// Whether a run has used any key that looks like a lock. A program may exit with 0 without getting that far, so
    /// its exit code alone does not show that a run went well.
    pub(super) fn has_lock(&self, log: &Log) -> bool {
        !self.learn_from(std::slice::from_ref(log)).locks.is_empty()
    }

    /// Returns the two undisturbed runs that the program is first learned from. It takes two to tell what stays the
    /// same between runs. Only the first is played if it already means a refusal: the program has failed without a sign
    /// that its lock is the cause, or does not wait for the job that it queues.
    fn first_undisturbed_runs(&self, results: &mut Results) -> Vec<Log> {
        let (first, pose) = self.first_run();
        self.runner.player.show(Progress::Done);
        results.posed_as = pose.map(|pose| pose.deployment);
        results.has_waited_for_replicas = first.has_waited_for_replicas;
        let has_failed_otherwise = !first.has_succeeded() && !self.may_have_failed_by_lock(&first);
        if has_failed_otherwise || first.leaves_its_job.is_some() {
            return vec![first];
        }
        if !self.runner.is_serial() && first.has_succeeded() {
            let alike = self.try_two_runs_at_once(&first, results);
            if !alike.is_empty() {
                // Which thread gets which run is chance, so we keep the shortest and the longest.
                let mut logs = Vec::from_iter([first].into_iter().chain(alike));
                logs.sort_by_key(|log| log.until);
                logs.drain(1..logs.len() - 1);
                return logs;
            }
        }
        let second = self.run_with_progress();
        // If the program also fails alone, the run beside it was not the cause.
        results.runs_collide &= second.has_succeeded();
        vec![first, second]
    }

    /// Plays two undisturbed runs at once, and returns those that went like the `first`. Each has its own Redis, but
    /// they may share a file or a database. If one goes differently and stalls of the machine do not explain that, we
    /// take it for such a collision: all further runs take turns, and neither of the two is returned. But a run that
    /// has timed out waiting for a lock is returned, since the other run cannot have held that.
    fn try_two_runs_at_once(&self, first: &Log, results: &mut Results) -> Vec<Log> {
        let (one, other) = both(|| self.runner.run(None), || self.run_with_progress());
        let has_lock = self.has_lock(first);
        let is_alike = |log: &Log| log.has_succeeded() && self.has_lock(log) == has_lock;
        let (alike, mut unlike): (Vec<Log>, _) = [one, other].into_iter().partition(is_alike);
        let profile = self.learn_from(std::slice::from_ref(first));
        if let Some(hung) = unlike.iter().position(|log| hangs_at_lock(&profile, log)) {
            return vec![unlike.swap_remove(hung)];
        }
        if unlike.iter().all(has_upset_undisturbed_run) {
            return alike;
        }
        self.runner.take_turns();
        results.runs_collide = true;
        Vec::new()
    }

    /// Whether the requests of a failed run show a mistake with the lock, such as a release that Redis refuses or a
    /// lease that has expired. A second run is then played to confirm it, so that the user learns the cause and is not
    /// just told that the command must succeed. If the command has not exited, only an expired lease counts.
    fn may_have_failed_by_lock(&self, log: &Log) -> bool {
        let profile = self.learn_from(std::slice::from_ref(log));
        let has_exited = matches!(log.end, End::Exited(_));
        if !locks_with_left_keys(&profile, log).is_empty() {
            return true;
        }
        let log = with_roles(&profile, log);
        let has_violation = || {
            profile.locks.iter().any(|lock| lock.lease_count() > 0)
                && !judge(&Play::undisturbed(&profile), &log).findings.is_empty()
        };
        let has_expired_lease =
            || !expired_leases(&log, &Activity::new(&profile, log.of_copy(0)).ledger).is_empty();
        has_exited && (!log.logged.is_empty() || has_violation()) || has_expired_lease()
    }

    /// Corrects the profile with a few more runs, once the locks are known. Two copies meet, to show whether the lock
    /// keeps the second out. What the program also does without its lock, such as a heartbeat, is no longer taken for
    /// work, or it would be reported as work without a lease. Longer runs then show whether the lock is renewed.
    fn refine(&self, mut profile: Profile, logs: &mut Vec<Log>, hints: Hints<'_>) -> Profile {
        let with_work =
            profile.locks.iter().position(|lock| lock.has_work() || profile.work.trails);
        let (tests, mut background) = both(
            || self.meet(&profile, logs),
            || with_work.map(|lock| self.done_without_lock(&profile, lock)).unwrap_or_default(),
        );
        let is_leader = with_work.is_some_and(|lock| profile.locks[lock].is_kept());
        let when_denied = done_only_when_denied(&tests, &background, is_leader);
        let first_lines = when_denied.iter().filter_map(|kind| profile.work.first_lines.get(kind));
        let lines_of_waiters = first_lines.cloned().collect();
        background.extend(when_denied);

        // Lines after the release are taken for work only if two copies can put that guess to the test.
        let has_copies = tests.iter().any(|test| test.exclusion == Exclusion::Excluded);
        let has_untestable_guess = profile.work.trails && !has_copies;
        let hints = Hints { has_copies, ..hints };
        if !background.is_empty() || has_untestable_guess {
            profile = learn(logs, hints, &background);
        }
        if let Some(longer_runs) = self.runs_that_outlast_ttl(&profile) {
            *logs = longer_runs;
            profile = learn(logs, hints, &background);
        }
        tests.into_iter().for_each(|test| test.tell(&mut profile));
        if profile.work.is_guessed() {
            profile.work.of_waiters = lines_of_waiters;
        }
        self.look_for_hidden_renewals(profile)
    }

    /// The kinds of lines and writes that we took for work, but that go on in a run in which the program does not get
    /// this lock. If the user has named the work with `--work`, there is no guess to correct, and nothing is played.
    fn done_without_lock(&self, profile: &Profile, lock: usize) -> BTreeSet<String> {
        if !profile.work.is_guessed() {
            return BTreeSet::new();
        }
        background(&profile.work, &self.runner.run(Some(&play_without_lock(profile, lock))))
    }

    /// Two longer undisturbed runs of a service, if `--for` has ended it in the middle of a job that had not yet lasted
    /// for its TTL. The short runs cannot show whether such a job renews its lease or outlasts it.
    fn runs_that_outlast_ttl(&self, profile: &Profile) -> Option<Vec<Log>> {
        let length = time_to_watch(profile, self.longest_ttl(profile))?;
        self.runner.watch_for(length);
        self.runner.player.show(Progress::Left(length + self.time_to_play(profile)));
        self.runner.player.show(Progress::Phase("runs that outlast the TTL", 2));
        Some(in_parallel(&[(); 2], 2, |()| self.run_with_progress()))
    }

    /// Finds out whether the locks whose jobs are too short for a renewal have a renewer all the same. That takes a
    /// whole TTL, so a replay does not do it here, but beside its saved plans.
    fn look_for_hidden_renewals(&self, profile: Profile) -> Profile {
        let stalls = self.stalls(&profile);
        let ttl = stalls.iter().filter_map(|play| profile.locks[play.lock].ttl).max();
        let Some(ttl) = ttl.filter(|_| !matches!(self.options.task, Task::Replay(_))) else {
            return profile;
        };
        let show = |progress| self.runner.player.show(progress);
        show(Progress::Left(ttl + self.time_to_play(&profile)));
        show(Progress::Phase("slow jobs, to see whether the lock is renewed", stalls.len()));
        self.with_hidden_renewals(profile, &stalls, || show(Progress::Done))
    }

    /// The runs that show whether the locks under test are renewed, if their jobs end before a renewal is due. Each
    /// stalls the program with SIGSTOP until its lease has nearly ended, when any renewer must act.
    pub(super) fn stalls(&self, profile: &Profile) -> Vec<Play> {
        let chosen = profile.locks.iter().enumerate().filter(|(_, lock)| lock.is_chosen);
        let plays = chosen.flat_map(|(index, lock)| {
            let plans = stalls_to_find_renewals(lock, self.longest_ttl(profile));
            plans.into_iter().map(move |plan| Play::new(profile, index, plan))
        });
        plays.collect()
    }

    /// Plays runs that stall the program until a renewal is due, calls `done` after each, and adds the renewals that
    /// they reveal to the profile. Only a lock's last stall can show that it has no renewer, because an earlier one may
    /// come before the renewer has set its timer.
    pub(super) fn with_hidden_renewals(
        &self,
        mut profile: Profile,
        stalls: &[Play],
        done: impl Fn() + Sync,
    ) -> Profile {
        let logs = in_parallel(stalls, self.options.jobs, |stall| {
            let log = self.play_stall(stall);
            done();
            log
        });
        for (stall, log) in stalls.iter().zip(logs) {
            let lock = &mut profile.locks[stall.lock];
            lock.was_stalled = log.is_some();
            if let Some(log) = log {
                add_renewals(lock, stall.lock, &log);
                profile.scripts.extend(log.scripts);
            }
        }
        profile
    }

    /// Plays a run that stops the program until a renewal is due, and returns it if a missing renewal would mean
    /// something. The run is repeated a few times if the stop has not happened, or the machine has stalled heavily
    /// after it. There is no result if the signal does not stop the program, as in a container.
    fn play_stall(&self, stall: &Play) -> Option<Log> {
        let has_hit = |log: &Log| {
            log.fired(0)
                .is_some_and(|(at, _)| !has_heavy_stalls(log, stall.target(), at, log.until))
        };
        let mut runs = (0..ROUNDS).map(|_| self.runner.run(Some(stall)));
        runs.find(has_hit).filter(|log| escaped_pause(log).is_none())
    }
}

/// Whether a run has timed out, and its last try for some key was denied.
fn hangs_at_lock(profile: &Profile, log: &Log) -> bool {
    let (log, mut keys) = (with_roles(profile, log), BTreeSet::new());
    let tries = log.requests().rev().filter(|(_, it)| it.role() == Some(Role::Acquire));
    let mut last_tries = tries.filter(|(_, it)| keys.insert(&it.key));
    log.end == End::TimedOut && last_tries.any(|(_, it)| it.is_denied())
}

/// Refuses a program against which no fault could be played: it has never held a lock, or none that `--key` names.
pub(super) fn require_chosen_lock(profile: &Profile) -> Result<(), Refusal> {
    let mut held = profile.locks.iter().filter(|lock| lock.lease_count() > 0).peekable();
    held.peek().ok_or(Refusal::NoLock)?;
    held.find(|lock| lock.is_chosen).ok_or(Refusal::NoChosenLock)?;
    Ok(())
}

/// The kinds of lines and writes that looked like work, and were ruled out only because a denied copy does them too.
/// The user is told of those, since they may be real work that ignores the denial. What the program does `without_lock`
/// is not among them if its attempt was merely delayed in that run. It is among them for a service that keeps its lock
/// (`is_leader`), because that run denies its attempt.
fn done_only_when_denied(
    tests: &[ExclusionTest],
    without_lock: &BTreeSet<String>,
    is_leader: bool,
) -> BTreeSet<String> {
    let of_waiters = tests.iter().flat_map(|test| test.waiter.background.difference(without_lock));
    let of_leader = without_lock.iter().filter(|_| is_leader);
    of_waiters.chain(of_leader).cloned().collect()
}

/// A short run in which the program does not get this lock, to see which of its output comes anyway. For most programs,
/// the first attempt is only delayed. A service that keeps its lock, as an elected leader does, was never seen without
/// it, and may do much that needs none, so a rival keeps it out until each kind of its steps would have begun.
fn play_without_lock(profile: &Profile, index: usize) -> Play {
    let lock = &profile.locks[index];
    let fault = if lock.is_kept() { Fault::Steal } else { Fault::Delay };
    let mut play = Play::new(profile, index, Plan::alone(0, &[Step::first(fault, Role::Acquire)]));
    let starts = lock.leases().flat_map(|lease| lease.phases.values()).map(|(first, _)| *first);
    play.profile.patience = starts.max().unwrap_or(0) + 2 * profile.work.pace + SECOND;
    play
}
