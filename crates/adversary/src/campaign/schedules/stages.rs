//! Which schedules are played, and in which order.

use super::execution::Execution;
use super::holds::ExploredHold;
use super::points::HoldPoint;
use super::reduction::{Holds, Priority};
use super::search::Search;
use crate::campaign::runner::{Player, Progress};
use crate::campaign::tally::ROUNDS;
use crate::log::{Admission, Until};
use crate::{Disturbance, Schedule};

impl<P: Player> Search<'_, P> {
    /// Plays the stages of the search, those likeliest to show a race first: the holds right before and after the
    /// lease, lockstep, and all other holds. Variants of these holds follow: with a held waiter, with each disturbance,
    /// and until the waiters give up. `keys` has the patterns of the keys that a disturbance may remove.
    pub(super) fn play_all(
        &mut self,
        holds: &mut Holds,
        disturbances: &[Disturbance],
        keys: &[String],
    ) {
        self.find_idle_requests();
        self.begin_holds(holds);
        let mut executions = Vec::new();
        self.play_holds(holds, Priority::AroundLease, &mut executions);
        if self.is_over() {
            return;
        }
        let mut lockstep = self.play(&Schedule::new(Admission::Lockstep, 0));
        // Lockstep need not be reached: copies cannot go in step if something other than Redis makes them take turns.
        self.account_for_void(&lockstep);
        holds.add_footprints(&lockstep);
        self.play_holds(holds, Priority::IfThereIsRoom, &mut executions);
        let explored = self.explored_holds(holds, &executions);
        let mut executions = Vec::from_iter(executions.into_iter().map(|(_, it)| it));
        // A finding of lockstep is confirmed only now, since a hold explains a race better and repeats it more surely.
        for execution in [&mut lockstep].into_iter().chain(&mut executions) {
            self.confirm(execution, ROUNDS);
        }
        executions.retain(|execution| execution.void.is_none());
        if !executions.is_empty() && !self.is_over() {
            self.require_overlap(&lockstep, &executions);
        }
        self.hold_one_waiter(&explored);
        for disturbance in disturbances {
            self.disturb(*disturbance, &explored, keys);
        }
        self.outlast_waiters(&explored);
    }

    /// Withholds a pass if the copies never ran at the same time, as behind a web server with one thread: no race could
    /// have shown. The server's requests may also share one connection, so that a hold stops them all. That hides no
    /// race on the data behind that connection, but one on any other. So it is only a note if requests show some data.
    fn require_overlap(&mut self, lockstep: &Execution, holds: &[Execution]) {
        let has_server = self.profile.harness.has_server;
        let have_overlapped = holds.iter().chain([lockstep]).any(|it| it.have_copies_overlapped);
        if !have_overlapped && has_server {
            // Without any server whose messages were held, the test is refused.
            self.coverage.servers.clear();
            let harness = &self.profile.harness;
            let task = if harness.has_worker { "job" } else { "request" };
            let reason = format!("the {} handles one {task} at a time", harness.server_name());
            let hint =
                "let it handle two at a time, with two threads or workers and two connections";
            self.left_out.insert(0, (reason, hint));
        } else if !have_overlapped {
            let hint = "something other than Redis makes them take turns; let two run side by side";
            self.not_checked.push(("the copies never met".to_owned(), hint));
        } else if has_server && !holds.iter().any(|execution| execution.has_follower_acted) {
            let shared = "both requests share one connection, so a hold stops them both".to_owned();
            if self.profile.baselines[0].marks.calls.is_empty() {
                self.not_checked
                    .push((shared, "hold the requests to its database too, with --via"));
            } else {
                self.coverage.notes.insert(shared);
            }
        }
    }

    /// Plays the schedules of one stage, up to the limit. A finding is repeated once right away, and more often only at
    /// the end, when no other schedule has confirmed its hazard.
    pub(super) fn play_and_confirm(&mut self, phase: &str, points: &[HoldPoint]) -> Vec<Execution> {
        let (points, rest) = points.split_at(points.len().min(self.most_holds()));
        rest.iter().for_each(|point| self.leave_out(&point.schedule));
        self.show(Progress::Phase(phase, points.len()));
        let mut executions = Vec::new();
        for point in points {
            if self.is_over() {
                break;
            }
            let execution = self.play_point(point);
            executions.push(self.finish_task(execution));
        }
        executions.iter_mut().for_each(|execution| self.confirm(execution, ROUNDS));
        executions
    }

    /// Plays a disturbance, such as a crash, at each explored hold to which it applies: `--lose-lock`, for example,
    /// needs a lease if the locks are known. That includes the skipped holds, which need not be equivalent once
    /// something else goes wrong. If the disturbance never happens, as when `--lose-lock` finds no key, the user's
    /// claim that the program survives it is not checked.
    fn disturb(&mut self, disturbance: Disturbance, explored: &[ExploredHold], keys: &[String]) {
        if self.is_over() {
            return;
        }
        let behaviour = disturbance.behaviour();
        let mut points = Vec::new();
        for ExploredHold { point, is_held_under_lease, .. } in explored {
            let held = &point.schedule.rules[0].target;
            for target in behaviour.targets(held, *is_held_under_lease, &self.profile, keys) {
                // The target may be the reply to the held request, and some requests have none.
                let is_in_every_run = point.is_in_every_run && target == *held;
                let mut schedule = point.schedule.with(|rule| {
                    rule.target = target;
                    rule.disturbance = Some(disturbance);
                    rule.until = disturbance.until();
                });
                schedule.keys = keys.to_vec();
                if disturbance.until() == Until::Lost {
                    schedule.admission = Admission::Serial;
                }
                points.push(HoldPoint { schedule, is_in_every_run, ..*point });
            }
        }
        let phase = format!("schedules with {}", disturbance.words().event);
        let mut executions = self.play_and_confirm(&phase, &points);
        executions.retain(|execution| execution.void.is_none() && execution.disturbance.is_some());
        self.coverage.disturbed.insert(disturbance, executions.len());
        if executions.is_empty() {
            let (reason, hint) = behaviour.without_effect(keys);
            self.not_checked.push((reason.to_owned(), hint));
        }
    }
}
