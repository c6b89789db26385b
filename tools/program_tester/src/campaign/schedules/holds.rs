//! Plays the holds that the `reduction` leaves, and accounts for the others.

use super::execution::Execution;
use super::points::HoldPoint;
use super::reduction::{Holds, Priority, Status};
use super::search::Search;
use crate::campaign::runner::Progress;
use crate::log::HoldEnd;

/// A hold whose run has counted, or that is equivalent to such a run. The later stages play variants of these.
pub(super) struct ExploredHold {
    pub(super) point: HoldPoint,
    pub(super) was_played: bool,
    /// This field and the next come from the [`Execution`] of the hold or of its representative, if there is one.
    pub(super) is_held_under_lease: bool,
    pub(super) hold_end: Option<HoldEnd>,
}

fn count_pending(statuses: &[Status]) -> usize {
    statuses.iter().filter(|status| matches!(status, Status::Pending(_))).count()
}

/// The hold to play next, among the pending ones up to the priority `last`.
fn next_hold(holds: &Holds, statuses: &[Status], last: Priority) -> Option<usize> {
    let pending = statuses.iter().enumerate().filter_map(|(index, status)| match status {
        Status::Pending(priority) if *priority <= last => Some((*priority, index)),
        Status::Pending(_)
        | Status::Played
        | Status::Idle
        | Status::Poll
        | Status::Queued
        | Status::EquivalentTo(_) => None,
    });
    let (best, index) = pending.clone().min()?;
    if !holds.have_passed_on_several {
        return Some(index);
    }
    // The limit of runs must not be spent on the holds that only fill spare room.
    let needed = pending.filter(|(priority, _)| *priority <= best.max(Priority::Other));
    holds.next_end_of_turn(&Vec::from_iter(needed.map(|(_, index)| index)))
}

impl Search<'_> {
    /// Announces the phase of the holds.
    pub(super) fn announce_holds(&self, holds: &Holds) {
        let count = count_pending(&holds.statuses(&self.profile, self.reduces()));
        self.show(Progress::Phase("schedules", count.min(self.most_holds())));
    }

    /// Plays the pending holds in the order of their priority, up to the priority `last` and the limit of runs, and
    /// adds each run to `executions` with the index of its hold. Where that may save holds, it first tests whether the
    /// leader waits for its requests. The reduction is repeated after each run, which may have shown new conflicts or
    /// equivalences. The first hold in which the other copy is stuck lets several instances go first.
    pub(super) fn play_holds(
        &mut self,
        holds: &mut Holds,
        last: Priority,
        executions: &mut Vec<(usize, Execution)>,
    ) {
        let mut statuses = holds.statuses(&self.profile, self.reduces());
        while !self.is_over() && executions.len() < self.most_holds() {
            let Some(index) = next_hold(holds, &statuses, last) else { break };
            let point = holds.points[index].clone();
            if self.reduces() && holds.should_test_awaits(&point, &self.profile) {
                self.test_awaits(holds, point.schedule.leader);
            } else {
                let mut execution = self.play_point(&point);
                execution.is_in_every_run &= !self.comes_from_timer(&execution, holds.call(&point));
                holds.mark_played(index, &execution, &self.profile);
                let was_stuck = execution.was_stuck && execution.void.is_none();
                executions.push((index, self.finish_task(execution)));
                if was_stuck && self.play_on_own_instances(holds) {
                    self.announce_holds(holds);
                    executions.iter().for_each(|_| self.show(Progress::Done));
                }
            }
            statuses = holds.statuses(&self.profile, self.reduces());
            let tasks = executions.len() + count_pending(&statuses);
            self.show(Progress::Tasks(tasks.min(self.most_holds())));
        }
    }

    /// Accounts for the holds that were not played, and returns those on which the later stages can build. Holds that
    /// were still pending at the limit of runs weaken a pass: to "not checked" if one was needed, and to "Partly
    /// checked" if they looked equivalent to others but the requests may not show all data.
    pub(super) fn explored_holds(
        &mut self,
        holds: &Holds,
        executions: &[(usize, Execution)],
    ) -> Vec<ExploredHold> {
        let statuses = holds.statuses(&self.profile, self.reduces());
        if !self.is_over() && statuses.contains(&Status::Pending(Priority::IfThereIsRoom)) {
            let reason = format!(
                "there are more than {} holds, and the requests do not show which of them matter",
                self.most_holds()
            );
            let hint = "name the database with --via, or test a smaller part of the program";
            self.partly_checked.push((None, (reason, hint)));
        }
        let mut explored = Vec::new();
        for (index, (point, &status)) in holds.points.iter().zip(&statuses).enumerate() {
            match status {
                Status::Played => explored.extend(ExploredHold::played(point, index, executions)),
                Status::EquivalentTo(representative) => {
                    self.coverage.skipped += 1;
                    let representative =
                        representative.filter(|it| statuses[*it] != Status::Queued);
                    explored.extend(ExploredHold::skipped(point, representative, executions));
                }
                Status::Pending(Priority::IfThereIsRoom) => {
                    explored.extend(ExploredHold::skipped(point, None, executions));
                }
                Status::Poll | Status::Queued => {
                    self.coverage.skipped += 1;
                    let is_in_every_run = point.is_in_every_run && status == Status::Queued;
                    explored.extend(ExploredHold::skipped(
                        &HoldPoint { is_in_every_run, ..point.clone() },
                        None,
                        executions,
                    ));
                }
                Status::Idle => self.coverage.idle += 1,
                Status::Pending(_) if self.is_over() => {}
                Status::Pending(_) => self.leave_out(&point.schedule),
            }
        }
        explored
    }
}

impl ExploredHold {
    /// The hold with this index, unless its run was void. It keeps the schedule that has counted, which may have a
    /// shorter hold or a later start of the followers than was planned.
    fn played(point: &HoldPoint, index: usize, runs: &[(usize, Execution)]) -> Option<Self> {
        let execution = counted_run(index, runs)?;
        Some(ExploredHold {
            point: HoldPoint { schedule: execution.schedule.clone(), ..*point },
            was_played: true,
            is_held_under_lease: execution.is_held_under_lease,
            hold_end: execution.hold_end,
        })
    }

    /// A hold that was not played, with the facts from the run of its `representative`. It is not explored if that hold
    /// has no run that counts. Without a representative, we assume a lease if the hold lies between an acquisition and
    /// a release.
    fn skipped(
        point: &HoldPoint,
        representative: Option<usize>,
        runs: &[(usize, Execution)],
    ) -> Option<Self> {
        let execution = match representative {
            Some(index) => Some(counted_run(index, runs)?),
            None => None,
        };
        Some(ExploredHold {
            point: point.clone(),
            was_played: false,
            is_held_under_lease: execution.map_or(point.is_locked, |it| it.is_held_under_lease),
            hold_end: execution.and_then(|it| it.hold_end),
        })
    }
}

/// The run of the hold with this index, unless it was not played or was void.
fn counted_run(index: usize, runs: &[(usize, Execution)]) -> Option<&Execution> {
    runs.iter().find(|(hold, run)| *hold == index && run.void.is_none()).map(|(_, run)| run)
}
