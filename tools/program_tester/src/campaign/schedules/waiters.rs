//! Schedules about the copies that wait for the lock: what they do when they give up, and when it is free again.

use std::collections::BTreeMap;

use leasehold_history::words::duration;

use super::execution::Execution;
use super::holds::ExploredHold;
use super::points::{HoldPoint, hold_points};
use super::reduction::Holds;
use super::search::Search;
use crate::Schedule;
use crate::analysis::footprint::Footprint;
use crate::campaign::runner::Progress;
use crate::campaign::tally::ROUNDS;
use crate::log::{Entry, Event, HoldEnd, REDIS, Scheduling, Until, rounded};
use crate::oracles::void::Void;
use crate::profile::marks::Marks;

impl Search<'_> {
    /// Looks for waiters that go on together once the lock is free, which takes more than two copies. The leader is
    /// held under its lease until all others wait, and then one waiter of each command is held, at one message per run,
    /// while the rest run. One run with only the first hold shows which messages a waiter sends after it. Nothing is
    /// played if a schedule has already been left out, or if the copies have no gates.
    pub(super) fn hold_one_waiter(&mut self, explored: &[ExploredHold]) {
        let harness = self.profile.harness.clone();
        if harness.copies() == 2 || self.is_over() || !self.left_out.is_empty() {
            return;
        }
        let has_waiters = |hold: &&ExploredHold| {
            hold.was_played && hold.is_held_under_lease && hold.hold_end != Some(HoldEnd::Ended)
        };
        let Some(ExploredHold { point: first, .. }) = explored.iter().rfind(has_waiters) else {
            let note = "no single waiter was held, since no copy waited for a lock";
            self.coverage.notes.insert(note.to_owned());
            return;
        };
        if !harness.has_gates() {
            let note = "no single waiter was held, since the other waiters cannot be kept back";
            self.coverage.notes.insert(note.to_owned());
            return;
        }
        let mut sample = self.play_once(first.schedule.clone());
        self.confirm(&mut sample, ROUNDS);
        if sample.void.is_some() {
            return self.account_for_void(&Execution { is_in_every_run: true, ..sample });
        }
        let is_end =
            |entry: &Entry| matches!(entry.event, Event::Scheduled(Scheduling::HoldEnded(_)));
        let later = sample.log.entries.iter().skip_while(|entry| !is_end(entry));
        for waiter in next_holders(later.clone(), first.schedule.leader, harness.has_other) {
            let own = Vec::from_iter(later.clone().filter(|entry| entry.copy == waiter).cloned());
            self.hold_each_message(&first.schedule, waiter, &own);
        }
    }

    /// Plays the hold `first` followed by a second hold, at each of the [`hold_points`] in the waiter's `entries`. No
    /// run can show that a second hold has fired a timeout of the program, so it is short if any first hold had to be
    /// shortened.
    fn hold_each_message(&mut self, first: &Schedule, waiter: usize, entries: &[Entry]) {
        let until = if self.has_shortened { Until::OthersWait } else { Until::AllWait };
        let mut points = hold_points(waiter, &[], entries, self.profile.is_service());
        for point in &mut points {
            let rules = [&first.rules[..], &point.schedule.rules].concat();
            point.schedule = Schedule { rules, ..first.clone() }.with(|rule| rule.until = until);
        }
        self.play_and_confirm("schedules with a held waiter", &points);
    }

    /// Looks for a waiter that goes on without the lock when its wait times out, by holding the lock's owner until
    /// then. Such a hold is slow, so one is played for each lock and each leader. Only if the waiter goes on is the
    /// owner held at its other messages too, because the damage may show at just one: at all of them if the waiter
    /// does its whole job, and otherwise at those on the lock and those that conflict with what it has done.
    pub(super) fn outlast_waiters(&mut self, holds: &Holds, explored: &[ExploredHold]) {
        let mut groups: BTreeMap<(usize, usize), Vec<&HoldPoint>> = BTreeMap::new();
        for hold in explored {
            let is_reachable = hold.was_played || hold.point.is_in_every_run;
            if let Some(HoldEnd::Denied(lock)) = hold.hold_end
                && hold.is_held_under_lease
                && is_reachable
            {
                groups.entry((lock, hold.point.schedule.leader)).or_default().push(&hold.point);
            }
        }
        if groups.is_empty() && explored.iter().any(|hold| hold.hold_end == Some(HoldEnd::Waits)) {
            let note = "a copy waited, but not for a known lock; what it does when it gives up was not tested";
            self.coverage.notes.insert(note.to_owned());
        }
        for ((lock, leader), mut points) in groups {
            if self.outlasted.contains(&(lock, leader)) {
                continue;
            }
            if self.profile.harness.has_instances() {
                // A web server cannot be paused, so its timeouts run during the hold. Those of its queries tend to be
                // longer than those of its requests to Redis, so the queries come first.
                points.sort_by_key(|point| holds.call(point).server == REDIS);
            }
            if self.is_over() {
                return;
            }
            self.show(Progress::Phase("holds until the waiter gives up", 1));
            let first = self.outlast_waiter(lock, &points.remove(0).schedule);
            self.note_harmless_waiter(lock, &first);
            if has_gone_on(&first) {
                self.outlast_at_conflicts(holds, lock, points, first.footprint_of_waiters);
            }
        }
    }

    /// Repeats the long hold at those `points` that are on the lock, or conflict with what the waiter was seen to use. A waiter
    /// may take another branch during another hold, so each run adds to that `footprint`. With `None`, it may use anything.
    fn outlast_at_conflicts(
        &mut self,
        holds: &Holds,
        lock: usize,
        mut points: Vec<&HoldPoint>,
        footprint: Option<Footprint>,
    ) {
        let mut footprint = footprint.filter(|_| self.reduces());
        for played in 1.. {
            let matters = |point: &&HoldPoint| {
                let call = holds.call(point);
                call.role.is_some() || footprint.as_ref().is_none_or(|it| it.conflicts_with(call))
            };
            let Some(next) = points.iter().position(matters).filter(|_| !self.is_over()) else {
                break;
            };
            self.show(Progress::Tasks(played + points.iter().copied().filter(matters).count()));
            let schedule = &points.remove(next).schedule;
            if played >= self.most_holds() {
                self.leave_out(schedule);
                continue;
            }
            match (&mut footprint, self.outlast_waiter(lock, schedule).footprint_of_waiters) {
                (Some(all), Some(new)) => all.join(&new),
                _ => footprint = None,
            }
        }
    }

    /// Spares later parts of the test the wait for a copy that has not gone on without the lock.
    fn note_harmless_waiter(&mut self, lock: usize, execution: &Execution) {
        // A waiter that is still trying, or has simply left, would do the same on an instance of its own. One that has
        // fallen silent may have gone on without the lock, and wait for a mutex of the holder's instance. And one
        // that has left its own instance may have changed what it would share with the holder on one.
        let is_harmless = match execution.hold_end {
            Some(HoldEnd::Ended) => !execution.may_have_ignored_denial && !self.has_own_instances,
            Some(_) | None => execution.is_waiter_still_trying,
        };
        let leader = execution.schedule.leader;
        if is_harmless {
            self.outlasted.insert((lock, leader));
        }
        // Faults are only played against the main command.
        let is_main_command = !self.profile.harness.has_other || leader == 1;
        let has_only_tried = execution.is_waiter_still_trying && !execution.may_have_ignored_denial;
        self.profile.locks[lock].outwaits_patience |=
            is_main_command && has_only_tried && execution.time_denied >= self.profile.patience;
    }

    /// Plays a hold until the copy that waits for `lock` gives up. Two limits are only noted: a waiter that never gives up,
    /// and a critical section that sends and prints nothing, so that we could not see a waiter enter it.
    fn outlast_waiter(&mut self, lock: usize, schedule: &Schedule) -> Execution {
        let long = schedule.with(|rule| rule.until = Until::WaitersGiveUp);
        let mut execution = Execution { is_in_every_run: true, ..self.play(&long) };
        self.confirm(&mut execution, ROUNDS);
        self.show(Progress::Done);
        if execution.hold_end == Some(HoldEnd::TimeUp) {
            self.coverage.played += usize::from(execution.void != Some(Void::Timeout));
            let time = duration(rounded(execution.hold_length));
            let note = format!(
                "a denied copy still waited after {time}; what it does later was not tested"
            );
            self.coverage.notes.insert(note);
            return execution;
        }
        self.account_for_void(&execution);
        let waiter = self.profile.baseline(usize::from(schedule.leader == 0));
        if waiter.sections.get(&lock).is_none_or(Marks::is_empty) {
            let note = "not checked: whether a waiter that gives up goes on, since nothing is sent or printed under \
                        the lock";
            self.coverage.notes.insert(note.to_owned());
        }
        execution
    }
}

/// Whether a waiter has given up within its time, and may then have gone on without the lock.
fn has_gone_on(execution: &Execution) -> bool {
    execution.may_have_ignored_denial && execution.hold_end != Some(HoldEnd::TimeUp)
}

/// For each of the two commands, the follower that got the lock first after the leader's hold. We take the one that
/// exits first among the entries `after_hold`. With `--other`, copy 1 runs the second command.
fn next_holders<'a>(
    after_hold: impl Iterator<Item = &'a Entry>,
    leader: usize,
    has_other: bool,
) -> Vec<usize> {
    let mut by_command = BTreeMap::new();
    for Entry { copy, event, .. } in after_hold {
        if matches!(event, Event::Exited(_)) && *copy != leader {
            by_command.entry(has_other && *copy == 1).or_insert(*copy);
        }
    }
    by_command.into_values().collect()
}
