//! Replays saved schedules, to tell whether their races are fixed.

use super::execution::Execution;
use super::reduction::Holds;
use super::search::Search;
use crate::campaign::runner::Player;
use crate::campaign::tally::ROUNDS;
use crate::log::{HoldEnd, is_readable};
use crate::results::{Outcome, Refusal, Results, Scope};
use crate::{PlanFile, Schedule};

impl<P: Player> Search<'_, P> {
    /// Replays the plans of races, and adds an outcome for each to `results`. A plan that does not fail again gets the
    /// outcome of the search as a whole, so its pass needs a control like any other.
    pub(super) fn replay_plans(
        &mut self,
        files: &[PlanFile],
        holds: &mut Holds,
        results: &mut Results,
    ) -> Result<(), Refusal> {
        let mut files = Vec::from_iter(files.iter().enumerate());
        files.retain(|(_, file)| file.hazard.is_users_check());
        let mut not_reproduced = Vec::new();
        for &(index, file) in &files {
            let key = (file.hazard, Scope::Plan(index));
            match self.replay_plan(file, holds) {
                Some(found) => drop(results.outcomes.insert(key, found)),
                None => not_reproduced.push(key),
            }
        }
        let mut checks = self.campaign.options.harness.hazards();
        checks.retain(|check| not_reproduced.iter().any(|(hazard, _)| hazard == check));
        if self.needs_control() {
            self.control(holds, checks);
        }
        for key @ (hazard, _) in not_reproduced {
            results.outcomes.insert(key, self.outcome(hazard)?);
        }
        // A fix for one check may have broken the other, so hazards that no plan names are reported too.
        self.seen.retain(|hazard, _| files.iter().all(|(_, file)| file.hazard != *hazard));
        results.add(self.seen.clone());
        Ok(())
    }

    /// Plays the schedule of a plan, and returns the outcome if that shows the plan's hazard again. Otherwise all
    /// schedules are played, unless this one run is conclusive. For example, a wrong fix may only have renamed the key,
    /// so that the plan's message is gone while the race is not.
    fn replay_plan(&mut self, file: &PlanFile, holds: &mut Holds) -> Option<Outcome> {
        let schedule = file.plan().schedule.filter(|_| !self.is_over())?;
        let held_request = schedule.rules.first().and_then(|rule| rule.target.call());
        if held_request.is_none_or(|id| holds.is_sent(schedule.leader, id)) {
            let mut execution = self.play(&schedule);
            if let Some(outcome) = execution.tally.replayed(file.hazard) {
                return Some(outcome);
            }
            self.confirm(&mut execution, ROUNDS);
            if is_conclusive(&schedule, &execution) {
                self.coverage.disturbed.extend(execution.disturbance.map(|by| (by, 1)));
                return None;
            }
        }
        let note = "the plan alone could not decide this, so all schedules were played";
        self.coverage.notes.insert(note.to_owned());
        let options = self.campaign.options;
        match schedule.disturbance() {
            Some(disturbance) => self.play_all(holds, &[disturbance], &schedule.keys),
            None => self.play_all(holds, &options.harness.disturbances, &options.keys),
        }
        None
    }
}

/// Whether one run of a saved schedule without its failure shows that the race is fixed. The run must have gone as
/// planned, and must have left no order to chance: a follower that outlives the hold runs beside the leader, and the
/// race may just have stayed away this time. An unreadable request, as over TLS, may be another one after the fix.
fn is_conclusive(schedule: &Schedule, execution: &Execution) -> bool {
    let went_as_planned =
        execution.void.is_none() && execution.disturbance == schedule.disturbance();
    let has_raced = execution.have_copies_overlapped && execution.has_follower_acted;
    let is_deterministic = execution.schedule.copies == 2
        && schedule.rules.len() == 1
        && execution.hold_end == Some(HoldEnd::Ended);
    let is_same_request = schedule.call().is_some_and(|id| is_readable(&id.request));
    went_as_planned && has_raced && is_deterministic && is_same_request
}
