//! The part of a test that the user's own checks decide: serial runs, the `stages` of a `search` through the `points`
//! that the `reduction` leaves, and a `control`.

mod control;
mod holds;
mod points;
mod reduction;
mod repeatable;
mod search;
mod stages;
mod trial;
mod waiters;

use std::collections::BTreeSet;

use super::refusal::telling_output;
use super::runner::{Player, Progress};
use super::tally::ROUNDS;
use super::{Campaign, Task};
use crate::analysis::footprint::sent;
use crate::inference::baseline::{Baseline, calls, solo};
use crate::log::{Admission, Call, End, Event, Events, HoldEnd, Log, REDIS, is_readable};
use crate::oracles::void::Void;
use crate::profile::Lock;
use crate::schedule::CallId;
use crate::verdict::{Outcome, Refusal, Results, Scope, Verdict};
use crate::{Disturbance, PlanFile, Schedule};
use points::points;
use reduction::Holds;
use search::Search;

impl<P: Player> Campaign<'_, P> {
    /// Adds the outcomes of the user's checks to `results`, whose profile has all keys that may be locks. Returns the
    /// patterns of those that have turned a copy away.
    pub(super) fn schedules(&self, logs: &[Log], results: &mut Results) -> Vec<String> {
        let is_checked = match &self.options.task {
            Task::Replay(files) => files.iter().any(|file| file.hazard.is_users_check()),
            Task::Scenarios | Task::Explore(_) => self.options.harness.has_check(),
        };
        let ([first, .., second], true, None) = (logs, is_checked, &results.refusal) else {
            return Vec::new();
        };
        if results.profile.locks.is_empty() {
            // A play and a finding have a lock, but a schedule needs none.
            results.profile.locks.push(Lock { is_opaque: true, ..Lock::default() });
        }
        let mut search = Search::new(self, results.profile.clone());
        let holds = self.serial_runs(&mut search, first, second, &mut results.output);
        results.refusal = holds.and_then(|mut it| self.decide(&mut search, &mut it, results)).err();
        results.coverage = results.refusal.is_none().then_some(search.coverage);
        search.contended.iter().map(|lock| search.profile.locks[*lock].pattern.clone()).collect()
    }

    fn decide(
        &self,
        search: &mut Search<'_, P>,
        holds: &mut Holds,
        results: &mut Results,
    ) -> Result<(), Refusal> {
        let harness = &self.options.harness;
        // A lost key lets the copies meet in their sections, as the control does.
        let needs_control =
            |search: &Search<'_, P>| search.coverage.disturbed[&Disturbance::LoseLock] == 0;
        let Task::Replay(files) = &self.options.task else {
            if !search.is_over() {
                search.play_all(holds, &harness.disturbances, &self.options.keys);
            }
            if needs_control(search) {
                search.control(holds, harness.hazards());
            }
            for hazard in harness.hazards() {
                let outcome = search.outcome(hazard)?;
                if outcome.verdict == Verdict::Clean && !outcome.is_in_doubt {
                    search.show(Progress::Passed(hazard));
                }
                results.add([(hazard, outcome)]);
            }
            results.add(search.seen.clone());
            return Ok(());
        };
        let mut files = Vec::from_iter(files.iter().enumerate());
        files.retain(|(_, file)| file.hazard.is_users_check());
        let mut open = Vec::new();
        for &(index, file) in &files {
            match self.replay_schedule(search, file, holds) {
                Some(found) => {
                    drop(results.outcomes.insert((file.hazard, Scope::Plan(index)), found))
                }
                None => open.push((file.hazard, Scope::Plan(index))),
            }
        }
        let checks = Vec::from_iter(
            harness.hazards().into_iter().filter(|it| open.iter().any(|(open, _)| open == it)),
        );
        if needs_control(search) {
            search.control(holds, checks);
        }
        for key @ (hazard, _) in open {
            results.outcomes.insert(key, search.outcome(hazard)?);
        }
        // A fix for one check may have broken the other.
        search.seen.retain(|hazard, _| files.iter().all(|(_, file)| file.hazard != *hazard));
        results.add(search.seen.clone());
        Ok(())
    }

    /// Learns what each command does alone, and returns its holds. After a refusal, `output` has the lines that tell.
    fn serial_runs(
        &self,
        search: &mut Search<'_, P>,
        first: &Log,
        second: &Log,
        output: &mut Vec<String>,
    ) -> Result<Holds, Refusal> {
        let harness = &self.options.harness;
        if calls(&first.entries).all(|call| call.server != REDIS) {
            return Err(Refusal::NoRequest);
        }
        let leaders = 0..=usize::from(harness.has_other);
        self.runner.player.show(Progress::Phase("serial runs", leaders.clone().count()));
        search.profile.baselines.fill(Baseline::new(&search.profile.locks, second, second));
        let (mut holds, mut used) = (Holds::default(), BTreeSet::new());
        for leader in leaders.rev() {
            let serial = Schedule::new(Admission::Serial, leader);
            let mut rehearsal = (leader == 1).then(|| search.play_once(serial.clone()));
            let earlier = rehearsal.as_ref().map_or(second, |trial| &trial.log);
            let mut trial = search.play(&serial);
            if let Some(end) = failure(&trial.log, leader) {
                *output =
                    telling_output(&[Log { entries: solo(&trial.log).to_vec(), ..trial.log }]);
                return Err(Refusal::Failed(end));
            }
            let refusal = match leader {
                0 => repeatable::refusal(harness, first, [second, &trial.log]),
                _ => repeatable::repetition(harness, [earlier, &trial.log]),
            };
            refusal.map_or(Ok(()), Err)?;
            let baseline = Baseline::new(&search.profile.locks, earlier, &trial.log);
            let commands = leader..=if harness.has_other { leader } else { 1 };
            search.profile.baselines[commands.clone()].fill(baseline);
            search.solo_runs[commands]
                .fill(vec![solo(earlier).to_vec(), solo(&trial.log).to_vec()]);
            if let Some(void) = trial.void.filter(|void| *void != Void::NoMatch) {
                return Err(Refusal::NoSchedule(
                    format!("{} ({serial})", void.reason()),
                    void.hint(),
                ));
            }
            search.confirm(&mut trial, ROUNDS);
            search.coverage.notes.extend(later_failure(&trial.log));
            used.extend(calls(&trial.log.entries).map(|call| call.server.clone()));
            let (earlier, latest) = (solo(earlier), solo(&trial.log));
            let points = points(leader, earlier, latest, search.profile.is_service());
            holds.add(leader, points, sent(latest), &calls(earlier).map(Call::kind).collect());
            rehearsal.iter().chain([&trial]).for_each(|trial| holds.learn(trial));
            rehearsal.iter_mut().for_each(|trial| search.confirm(trial, ROUNDS));
            self.runner.player.show(Progress::Done);
        }
        search.gaps.extend(harness.via.iter().filter(|it| !used.contains(*it)).map(|variable| {
            let hint =
                "let the program take the address from that variable, or leave out its --via";
            (format!("no request went through {variable}"), hint)
        }));
        if search.profile.is_service() {
            search.coverage.notes.insert("a service is held only in its first round".to_owned());
        }
        Ok(holds)
    }

    /// Returns the outcome if the plan has shown its hazard again. A fix changes the requests, so a plan acquits by
    /// itself only if its message is readable, and is still there. It must also leave no order to chance, or the
    /// failure may just have stayed away this time. So the only other copy must end during the hold.
    fn replay_schedule(
        &self,
        search: &mut Search<'_, P>,
        file: &PlanFile,
        holds: &mut Holds,
    ) -> Option<Outcome> {
        let schedule = file.plan().schedule.filter(|_| !search.is_over())?;
        let is_there = |id: &CallId| holds.has(schedule.leader, id);
        if schedule.rules.iter().take(1).filter_map(|rule| rule.target.call()).all(is_there) {
            let mut trial = search.play(&schedule);
            if let Some(outcome) = trial.tally.replayed(file.hazard) {
                return Some(outcome);
            }
            search.confirm(&mut trial, ROUNDS);
            if trial.void.is_none()
                && trial.schedule.copies == 2
                && trial.hold_end == Some(HoldEnd::Ended)
                && trial.have_met
                && trial.has_follower_acted
                && schedule.rules.len() == 1
                && schedule.call().is_some_and(|id| is_readable(&id.request))
                && trial.disturbance == schedule.disturbance()
            {
                search.coverage.disturbed.extend(trial.disturbance.map(|by| (by, 1)));
                return None;
            }
        }
        let note = "the plan alone could not decide this, so all schedules were played";
        search.coverage.notes.insert(note.to_owned());
        match schedule.disturbance() {
            Some(disturbance) => search.play_all(holds, &[disturbance], &schedule.keys),
            None => search.play_all(holds, &self.options.harness.disturbances, &self.options.keys),
        }
        None
    }
}

/// Says so if a copy has failed that ran after another.
fn later_failure(serial: &Log) -> Option<String> {
    serial.entries.iter().skip(solo(serial).len()).find_map(|entry| {
        let Event::Exited(code @ (None | Some(1..))) = entry.event else { return None };
        let is_stopped =
            serial.of_copy(entry.copy).time_of(|it| matches!(it, Event::Shutdown)).is_some();
        let end = code.map_or("a signal".to_owned(), |code| format!("exit code {code}"));
        (!is_stopped)
            .then(|| format!("copy {} ended with {end} when it ran after another", entry.copy + 1))
    })
}

/// How the leader of a serial run has ended, unless it has succeeded.
fn failure(log: &Log, leader: usize) -> Option<End> {
    let end = log
        .of_copy(leader)
        .events()
        .find(|(_, event)| matches!(event, Event::Exited(_) | Event::Shutdown));
    match end {
        Some((_, Event::Exited(code))) if *code != Some(0) => Some(End::Exited(*code)),
        Some(_) => None,
        None => Some(log.end),
    }
}
