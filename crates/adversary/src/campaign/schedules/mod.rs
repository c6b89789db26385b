//! The part of a test that the user's own checks decide: serial runs, and then a `search` of the `points`.

mod points;
mod repeatable;
mod search;
mod trial;

use std::collections::BTreeSet;

use leasehold_world::counted;

use super::refusal::telling_output;
use super::runner::{Player, Progress};
use super::tally::{ROUNDS, interrupted};
use super::{Campaign, Task};
use crate::inference::baseline::{Baseline, calls, solo};
use crate::log::{Admission, End, Event, Events, Log, REDIS, is_readable};
use crate::oracles::once::once_matches;
use crate::oracles::void::Void;
use crate::profile::Lock;
use crate::schedule::CallId;
use crate::verdict::{Outcome, Refusal, Results, Scope};
use crate::{Hazard, PlanFile, Schedule};
use points::{HoldPoint, points};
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
        let points = self.serial_runs(&mut search, first, second, &mut results.output);
        results.refusal = points.and_then(|it| self.decide(&mut search, &it, results)).err();
        results.coverage = results.refusal.is_none().then_some(search.coverage);
        search.contended.iter().map(|lock| search.profile.locks[*lock].pattern.clone()).collect()
    }

    fn decide(
        &self,
        search: &mut Search<'_, P>,
        points: &[HoldPoint],
        results: &mut Results,
    ) -> Result<(), Refusal> {
        let Task::Replay(files) = &self.options.task else {
            if !search.is_over() {
                search.play_all(points, &self.options.harness.disturbances, &self.options.keys);
            }
            for hazard in self.options.harness.hazards() {
                results.add([(hazard, self.outcome_of(search, hazard)?)]);
            }
            return Ok(());
        };
        for (index, file) in files.iter().enumerate().filter(|(_, it)| it.hazard.is_users_check()) {
            let outcome = self.replay_schedule(search, file, points)?;
            results.outcomes.insert((file.hazard, Scope::Plan(index)), outcome);
        }
        // A fix for one check may have broken the other.
        search.seen.retain(|hazard, _| files.iter().all(|file| file.hazard != *hazard));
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
    ) -> Result<Vec<HoldPoint>, Refusal> {
        let harness = &self.options.harness;
        if calls(&first.entries).all(|call| call.server != REDIS) {
            return Err(Refusal::NoRequest);
        }
        let leaders = 0..=usize::from(harness.has_other);
        self.runner.player.show(Progress::Phase("serial runs", leaders.clone().count()));
        search.profile.baselines.fill(Baseline::new(&search.profile.locks, second, second));
        let mut all = Vec::new();
        for leader in leaders.rev() {
            let serial = Schedule::new(Admission::Serial, leader);
            let earlier = (leader == 1).then(|| search.run(serial.clone()).log);
            let earlier = earlier.as_ref().unwrap_or(second);
            let mut trial = search.play(&serial);
            if let Some(end) = failure(&trial.log, leader) {
                *output =
                    telling_output(&[Log { entries: solo(&trial.log).to_vec(), ..trial.log }]);
                return Err(Refusal::Failed(end));
            }
            if leader == 0
                && let Some(sign) =
                    repeatable::work_already_done(harness, first, [second, &trial.log])
            {
                return Err(Refusal::WorkDone(sign));
            }
            if leader == 0
                && harness.once.is_some()
                && once_matches(harness, &trial.log.entries).is_empty()
            {
                return Err(Refusal::NoMatch);
            }
            let baseline = Baseline::new(&search.profile.locks, earlier, &trial.log);
            search.profile.baselines[leader..=if harness.has_other { leader } else { 1 }]
                .fill(baseline);
            if let Some(void) = trial.void.filter(|void| *void != Void::NoMatch) {
                return Err(Refusal::NoSchedule(
                    format!("{} ({serial})", void.reason()),
                    void.hint(),
                ));
            }
            search.confirm(&mut trial, ROUNDS);
            all.extend(points(leader, earlier, &trial.log));
            self.runner.player.show(Progress::Done);
        }
        let is_used = |variable: &&String| {
            all.iter().filter_map(|point| point.schedule.call()).any(|id| id.server == **variable)
        };
        let unused = harness.via.iter().filter(|variable| !is_used(variable));
        search.coverage.notes.extend(unused.map(|variable| {
            format!("no request went through {variable}; does the program read that variable?")
        }));
        all.sort_by_key(|point| (point.rank, point.schedule.leader));
        if search.profile.is_service() {
            // Each of its runs takes all of --for.
            let mut leaders = BTreeSet::new();
            all.retain(|point| leaders.insert(point.schedule.leader));
            search
                .coverage
                .notes
                .insert("a service is held only before its first attempt".to_owned());
        }
        Ok(all)
    }

    fn outcome_of(&self, search: &Search<'_, P>, hazard: Hazard) -> Result<Outcome, Refusal> {
        if let Some(outcome) = search.seen.get(&hazard) {
            return Ok(outcome.clone());
        }
        match &search.gaps[..] {
            _ if self.runner.is_stopped() => Ok(interrupted()),
            [] if search.coverage.servers.is_empty() => {
                Err(Refusal::NoSchedule("no hold was reached".to_owned(), Void::NotReached.hint()))
            }
            [] => Ok(Outcome::clean()),
            [(gap, hint), ..] if search.coverage.servers.is_empty() && search.seen.is_empty() => {
                Err(Refusal::NoSchedule(gap.clone(), hint))
            }
            gaps @ [(gap, hint), ..] => Ok(Outcome::not_checked(
                format!("{} left out, the first because {gap}", counted(gaps.len(), "schedule")),
                hint,
            )),
        }
    }

    /// A fix changes the requests. So a plan acquits by itself only if its message is readable, and is still there.
    fn replay_schedule(
        &self,
        search: &mut Search<'_, P>,
        file: &PlanFile,
        points: &[HoldPoint],
    ) -> Result<Outcome, Refusal> {
        let Some(schedule) = file.plan().schedule.filter(|_| !search.is_over()) else {
            return self.outcome_of(search, file.hazard);
        };
        let is_there = |id: &CallId| points.iter().any(|point| point.schedule.call() == Some(id));
        if schedule.call().is_none_or(is_there) {
            let mut trial = search.play(&schedule);
            if let Some(outcome) = trial.tally.replayed(file.hazard) {
                return Ok(outcome);
            }
            search.confirm(&mut trial, ROUNDS);
            let is_readable = schedule.call().is_some_and(|id| is_readable(&id.request));
            if trial.void.is_none()
                && trial.has_follower_acted
                && is_readable
                && trial.disturbance == schedule.disturbance()
            {
                return self.outcome_of(search, file.hazard);
            }
        }
        search.coverage.notes.insert(
            "the plan alone could not decide this, so all schedules were played".to_owned(),
        );
        match schedule.disturbance() {
            Some(disturbance) => search.play_all(points, &[disturbance], &schedule.keys),
            None => search.play_all(points, &self.options.harness.disturbances, &self.options.keys),
        }
        self.outcome_of(search, file.hazard)
    }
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
