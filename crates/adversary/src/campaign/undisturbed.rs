//! The runs from which a program is learned.

use std::collections::BTreeSet;

use super::parallel::{both, in_parallel};
use super::proof::unreleased_guess;
use super::refusal::{self, telling_output};
use super::renewals::stalls_to_find_renewals;
use super::runner::{Player, Progress};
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

impl<P: Player> Campaign<'_, P> {
    /// Puts a first profile or a refusal into `results`, and returns the undisturbed runs.
    pub(super) fn learn(&self, results: &mut Results) -> Vec<Log> {
        self.runner.player.show(Progress::Phase("undisturbed runs", 2));
        let logs = self.undisturbed(results);
        results.profile = learn(&logs, self.hints(), &BTreeSet::new());
        results.refusal = refusal::of_runs(&logs);
        logs
    }

    /// Faults are played only against keys that are shown to be locks. The `contended` ones have turned a copy away.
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
        }
    }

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
            self.settle(&mut results.profile, logs)
        };
        if settled.is_ok()
            && self.options.keys.is_empty()
            && !matches!(self.options.task, Task::Replay(_))
        {
            results.add(unreleased_guess(&guesses, &results.profile));
        }
        match settled {
            Err(Refusal::NoChosenLock) if !self.writes_named_key(logs) => settled,
            Err(_) if results.coverage.is_some() => {
                results.profile = guesses;
                results.profile.locks.iter_mut().for_each(|lock| lock.is_chosen = false);
                Ok(())
            }
            Ok(()) | Err(_) => settled,
        }
    }

    /// Replaces the guesses in `profile` with what further runs show.
    fn settle(&self, profile: &mut Profile, logs: &mut Vec<Log>) -> Result<(), Refusal> {
        let writes_named_key = self.writes_named_key(logs);
        if !self.options.keys.is_empty()
            && !writes_named_key
            && profile.locks.iter().any(|lock| lock.lease_count() > 0)
            && profile.locks.iter().all(|lock| !lock.is_chosen)
        {
            return Err(Refusal::NoChosenLock);
        }
        self.runner.use_all_cores();
        let guesses = profile.clone();
        let locks = self.proven_locks(&guesses, logs);
        let mut hints = Hints { locks: Some(&locks), ..self.hints() };
        *profile = learn(logs, hints, &BTreeSet::new());
        let is_service = profile.is_service();
        let is_named =
            !self.options.keys.is_empty() && profile.locks.iter().any(|lock| lock.is_chosen);
        // A named key whose leases cannot be followed is a lock all the same.
        if (profile.locks.iter().all(Lock::is_brief) || writes_named_key) && !is_named {
            let beside = if is_service { &[] } else { &locks[..] };
            match self.meet_blindly(logs, Hints { locks: Some(beside), ..hints }) {
                Ok(blind) => {
                    *profile = blind;
                    return Ok(());
                }
                Err(refusal) if writes_named_key => return Err(refusal),
                Err(_) if !locks.is_empty() => {}
                Err(refusal) if is_service || guesses.locks.is_empty() => return Err(refusal),
                // A key that withstands all faults needs no proof.
                Err(_) => (*profile, hints) = (guesses, self.hints()),
            }
        }
        let mut held = profile.locks.iter().filter(|lock| lock.lease_count() > 0).peekable();
        held.peek().ok_or(Refusal::NoLock)?;
        held.find(|lock| lock.is_chosen).ok_or(Refusal::NoChosenLock)?;
        *profile = self.refine(std::mem::take(profile), logs, hints);
        refusal::of_runs(logs).map_or(Ok(()), Err)
    }

    fn writes_named_key(&self, logs: &[Log]) -> bool {
        let is_named = matches_any(&self.options.keys);
        let mut requests = logs.iter().flat_map(Events::requests);
        requests.any(|(_, request)| request.is_write && is_named(&request.key))
    }

    fn watch(&self) -> Log {
        let log = self.runner.run(None);
        self.runner.player.show(Progress::Done);
        log
    }

    pub(super) fn has_lock(&self, log: &Log) -> bool {
        !learn(std::slice::from_ref(log), self.hints(), &BTreeSet::new()).locks.is_empty()
    }

    /// Returns two runs, unless the first fails. The second has a twin, to see whether runs disturb each other.
    fn undisturbed(&self, results: &mut Results) -> Vec<Log> {
        let (first, pose) = self.first_run();
        self.runner.player.show(Progress::Done);
        results.posed_as = pose.map(|pose| pose.deployment);
        results.has_waited_for_replicas = first.has_waited_for_replicas;
        if !first.has_succeeded() && !self.has_finding(&first) || first.leaves_its_job.is_some() {
            return vec![first];
        }
        if !self.runner.is_serial() && first.has_succeeded() {
            let (second, twin) = both(|| self.runner.run(None), || self.watch());
            let has_lock = self.has_lock(&first);
            let is_alike = |log: &Log| log.has_succeeded() && self.has_lock(log) == has_lock;
            let (alike, unlike): (Vec<Log>, _) = [second, twin].into_iter().partition(is_alike);
            if !unlike.iter().all(has_upset_undisturbed_run) {
                self.runner.take_turns();
                results.runs_collide = true;
            } else if !alike.is_empty() {
                // Which thread gets which run is chance, so we keep the shortest and the longest.
                let mut logs = Vec::from_iter([first].into_iter().chain(alike));
                logs.sort_by_key(|log| log.until);
                logs.drain(1..logs.len() - 1);
                return logs;
            }
        }
        let second = self.watch();
        results.runs_collide &= second.has_succeeded();
        vec![first, second]
    }

    /// Whether the requests of a run that has failed may show why. A second run is to confirm that.
    fn has_finding(&self, log: &Log) -> bool {
        let profile = learn(std::slice::from_ref(log), self.hints(), &BTreeSet::new());
        let has_exited = matches!(log.end, End::Exited(_));
        let log = with_roles(&profile, log);
        let is_violated = || {
            profile.locks.iter().any(|lock| lock.lease_count() > 0)
                && !judge(&Play::undisturbed(&profile), &log).findings.is_empty()
        };
        has_exited && (!log.logged.is_empty() || is_violated())
            || !expired_leases(&log, &Activity::new(&profile, log.of_copy(0)).ledger).is_empty()
    }

    /// Short runs that tell work from background activity, and let two copies meet.
    fn refine(&self, mut profile: Profile, logs: &mut Vec<Log>, hints: Hints<'_>) -> Profile {
        let with_work =
            profile.locks.iter().position(|lock| lock.has_work() || profile.work.trails);
        let delayed = with_work
            .filter(|_| profile.work.regex.is_none())
            .map(|lock| without_lock(&profile, lock));
        let (tests, mut background) = both(
            || self.meet(&profile, logs),
            || {
                delayed
                    .map(|play| background(&profile.work, &self.runner.run(Some(&play))))
                    .unwrap_or_default()
            },
        );
        let mut of_waiters: BTreeSet<String> = tests
            .iter()
            .flat_map(|test| test.waiter.background.difference(&background))
            .cloned()
            .collect();
        if with_work.is_some_and(|lock| profile.locks[lock].is_kept()) {
            // Its attempt was denied, and not only delayed.
            of_waiters.extend(background.clone());
        }
        let lines_of_waiters = of_waiters
            .iter()
            .filter_map(|kind| profile.work.first_lines.get(kind))
            .cloned()
            .collect();
        background.extend(of_waiters);
        let has_copies = tests.iter().any(|test| test.exclusion == Exclusion::Excluded);
        if !background.is_empty() || profile.work.trails && !has_copies {
            profile = learn(logs, Hints { has_copies, ..hints }, &background);
        }
        if let Some(length) = time_to_watch(&profile, self.longest_ttl(&profile)) {
            self.runner.watch_for(length);
            self.runner.player.show(Progress::Left(length + self.time_to_play(&profile)));
            self.runner.player.show(Progress::Phase("runs that outlast the TTL", 2));
            *logs = in_parallel(&[(); 2], 2, |()| self.watch());
            profile = learn(logs, Hints { has_copies, ..hints }, &background);
        }
        tests.into_iter().for_each(|test| test.tell(&mut profile));
        if profile.work.regex.is_none() {
            profile.work.of_waiters = lines_of_waiters;
        }
        let stalls = self.stalls(&profile);
        let ttl = stalls.iter().filter_map(|play| profile.locks[play.lock].ttl).max();
        // A replay has its stalls beside its plans.
        let Some(ttl) = ttl.filter(|_| !matches!(self.options.task, Task::Replay(_))) else {
            return profile;
        };
        let show = |progress| self.runner.player.show(progress);
        show(Progress::Left(ttl + self.time_to_play(&profile)));
        show(Progress::Phase("slow jobs, to see whether the lock is renewed", stalls.len()));
        self.with_hidden_renewals(profile, &stalls, || show(Progress::Done))
    }

    /// The runs that find the renewals which short work hides.
    pub(super) fn stalls(&self, profile: &Profile) -> Vec<Play> {
        let chosen = profile.locks.iter().enumerate().filter(|(_, lock)| lock.is_chosen);
        let plays = chosen.flat_map(|(index, lock)| {
            let plans = stalls_to_find_renewals(lock, self.longest_ttl(profile));
            plans.into_iter().map(move |plan| Play::new(profile, index, plan))
        });
        plays.collect()
    }

    /// Plays those runs, and calls `done` after each.
    pub(super) fn with_hidden_renewals(
        &self,
        mut profile: Profile,
        plays: &[Play],
        done: impl Fn() + Sync,
    ) -> Profile {
        let stalled = in_parallel(plays, self.options.jobs, |play| {
            let mut runs = (0..ROUNDS).map(|_| self.runner.run(Some(play)));
            let log = runs.find(|run| {
                run.fired(0)
                    .is_some_and(|(at, _)| !has_heavy_stalls(run, play.target(), at, run.until))
            });
            let log = log.filter(|log| escaped_pause(log).is_none());
            done();
            log
        });
        for (play, log) in plays.iter().zip(stalled) {
            let lock = &mut profile.locks[play.lock];
            // Only the last stall of a lock shows that no renewal comes.
            lock.was_stalled = log.is_some();
            if let Some(log) = log {
                add_renewals(lock, play.lock, &log);
                profile.scripts.extend(log.scripts);
            }
        }
        profile
    }
}

/// A short run in which the program does not get its lock.
fn without_lock(profile: &Profile, index: usize) -> Play {
    let lock = &profile.locks[index];
    // A leader was never seen without its lock, and may do much that needs none.
    let fault = if lock.is_kept() { Fault::Steal } else { Fault::Delay };
    let mut play = Play::new(profile, index, Plan::alone(0, &[Step::first(fault, Role::Acquire)]));
    let starts = lock.leases().flat_map(|lease| lease.phases.values()).map(|(first, _)| *first);
    play.profile.patience = starts.max().unwrap_or(0) + 2 * profile.work.pace + SECOND;
    play
}
