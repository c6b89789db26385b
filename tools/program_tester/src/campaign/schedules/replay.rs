//! Replays saved schedules. One run can convict, but only a search acquits: half a fix may only move the race to another
//! message.

use std::collections::BTreeSet;

use super::reduction::Holds;
use super::search::Search;
use crate::campaign::tally::ROUNDS;
use crate::results::{Outcome, Refusal, Results, Scope};
use crate::{PlanFile, Timeline};

impl Search<'_> {
    /// Replays the plans of races, and adds an outcome for each to `results`. A plan that does not fail again gets the
    /// outcome of a whole search, with the disturbances of such plans or else those of the options.
    pub(super) fn replay_plans(
        &mut self,
        files: &[PlanFile],
        holds: &mut Holds,
        results: &mut Results,
    ) -> Result<(), Refusal> {
        let options = self.campaign.options;
        let mut files = Vec::from_iter(files.iter().enumerate());
        files.retain(|(_, file)| file.is_race());
        let mut not_reproduced = Vec::new();
        let mut claims = BTreeSet::new();
        for &(index, file) in &files {
            let key = (file.hazard, Scope::Plan(index));
            let mut timeline = None;
            if let Some(found) = self.replay_plan(file, holds, &mut timeline) {
                results.outcomes.insert(key, found);
                continue;
            }
            not_reproduced.push((key, timeline));
            let own = file.plan().schedule.and_then(|it| Some([(it.disturbance()?, it.keys)]));
            claims.extend(own.map_or_else(|| self.claims_of_options(), BTreeSet::from));
        }
        self.has_own_instances &= not_reproduced.is_empty();
        if !not_reproduced.is_empty() && !self.is_over() {
            let note = "the plan no longer failed, so all schedules were played";
            self.coverage.notes.insert(note.to_owned());
            self.play_all(holds, claims);
        }
        let mut checks = options.harness.hazards();
        checks.retain(|check| not_reproduced.iter().any(|((hazard, _), _)| hazard == check));
        if self.needs_control() {
            self.control(holds, checks);
        }
        self.account_for_branch_requests(holds);
        for (key @ (hazard, _), timeline) in not_reproduced {
            results.outcomes.insert(key, Outcome { timeline, ..self.outcome(hazard)? });
        }
        // A fix for one check may have broken the other, so hazards that no plan names are reported too.
        self.seen.retain(|hazard, _| files.iter().all(|(_, file)| file.hazard != *hazard));
        results.add(self.findings());
        Ok(())
    }

    /// Plays the schedule of a plan, and returns the outcome if that shows the plan's hazard again. It is not played if
    /// the program no longer sends its message, or needs instances that no longer run side by side. A run that
    /// counts and shows nothing leaves its `timeline`.
    fn replay_plan(
        &mut self,
        file: &PlanFile,
        holds: &Holds,
        timeline: &mut Option<Box<Timeline>>,
    ) -> Option<Outcome> {
        self.has_own_instances = false;
        let schedule = file.plan().schedule.filter(|_| !self.is_over())?;
        let held_request = schedule.rules.first().and_then(|rule| rule.target.call());
        if held_request.is_some_and(|id| !holds.is_sent(schedule.leader, id)) {
            return None;
        }
        if schedule.has_own_instances && !self.scale_out(holds) {
            return None;
        }
        let mut execution = self.play(&schedule);
        let Some(outcome) = execution.tally.replayed(file.hazard) else {
            *timeline = execution.tally.timeline.take().map(Box::new);
            self.confirm(&mut execution, ROUNDS);
            return None;
        };
        Some(self.with_instances_named(file.hazard, outcome))
    }
}
